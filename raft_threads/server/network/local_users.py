"""Keeps the other users of this machine away from a server without a key file.

Any user can connect to a port on loopback, and TCP doesn't say who has. But both ends of such a connection are sockets
of this machine, and Linux tells who owns a socket, as it does for `ss -e`: see `man 7 sock_diag`.
"""

from __future__ import annotations

import errno
import socket
import struct
from typing import Any, Optional

from raft_threads.server.system.platforms import NETLINK, is_us_or_root

ONLY_ITS_USER = (
    "without a key file, a server serves only its own user and root; run your own servers on other ports, or have "
    "this one started with --key-file or --allow-anyone"
)
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_NO_COOKIE = b"\xff" * 8


def can_tell_users(listening: socket.socket) -> bool:
    """Return whether this system knows even the owner of our own socket. Some Linuxes don't, such as WSL 1."""
    try:
        return NETLINK is not None and _owner(listening.family, listening.getsockname()) is not None
    except OSError as error:
        if error.errno in (errno.EMFILE, errno.ENFILE):  # that may pass, and we would then serve anyone
            raise
        return False


def caller_is_stranger(accepted: socket.socket) -> bool:
    """Return whether another user may have made this connection. Raises OSError if the caller has closed it."""
    return not is_us_or_root(_owner(accepted.family, accepted.getpeername(), accepted.getsockname()))


def listener_is_stranger(connected: socket.socket) -> bool:
    """Return whether another user may listen at the port that we have connected to. Raises OSError."""
    return not is_us_or_root(_owner(connected.family, connected.getpeername()))


def _owner(family: int, address: Any, connected_to: Any = None) -> Optional[int]:
    """Return the user whose socket has `address`, and listens or is `connected_to` there. None if there is none."""
    ends = (address, connected_to or (address[0], 0))
    ports = struct.pack("!HH", *(end[1] for end in ends))
    hosts = b"".join(socket.inet_pton(family, end[0].partition("%")[0]).ljust(16, b"\0") for end in ends)
    # An `inet_diag_req_v2` for TCP in any state. The answer is an `inet_diag_msg`; each has a header of 16 bytes.
    question = struct.pack("=BBxxi36sI8s", family, socket.IPPROTO_TCP, -1, ports + hosts, 0, _NO_COOKIE)
    with socket.socket(NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHH8x", 16 + len(question), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST) + question)
        answer = kernel.recv(4096)
    # Compare the ports, because Linux describes a listening socket if it finds no such connection.
    if struct.unpack_from("=H", answer, 4)[0] != _SOCK_DIAG_BY_FAMILY or answer[20:24] != ports:
        return None
    user, inode = struct.unpack_from("=II", answer, 80)
    if not inode:  # a closed socket may seem to be root's
        raise ConnectionAbortedError("the other side has closed it")
    return int(user)
