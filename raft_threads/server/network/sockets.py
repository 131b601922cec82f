"""What TCP needs so that a connection ends cleanly, and what to say if the port can't be opened."""

from __future__ import annotations

import errno
import socket
from contextlib import suppress

from raft_threads.server.network.addresses import Address
from raft_threads.server.network.client_messages import ErrorReply
from raft_threads.server.network.wire import encode
from raft_threads.server.system.platforms import KEEPALIVE, SHUTDOWN_WAKES


def how_to_listen(address: Address, error: Exception) -> str:
    """Return what to do about the `error` that keeps a server from `address`."""
    code = getattr(error, "errno", None)
    if code == errno.EADDRINUSE:
        return "is another server running there?"
    if code == errno.EMFILE:
        return "raise the limit of open files (ulimit -n)"
    if not isinstance(error, PermissionError):
        return "name an address of this machine with --listen"
    if address.port < 1024:
        return "ports below 1024 need privileges; use a higher one"
    return "the system reserves this port; use another one"


def detect_half_open(connection: socket.socket) -> None:
    """Let the kernel detect that the other machine has disappeared."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in KEEPALIVE:
        with suppress(OSError):  # an old Windows does not let us choose
            connection.setsockopt(socket.IPPROTO_TCP, option, value)


def send_error_and_linger(connection: socket.socket, text: str, most_bytes: int, seconds: float) -> None:
    """Send an error as the last message, and read the remaining input.

    Closing with unread input would make TCP reset the connection before the other side has read the error.
    """
    connection.sendall(encode(ErrorReply(text)))
    socket.socket.shutdown(connection, socket.SHUT_WR)
    connection.settimeout(seconds)
    swallowed = 0
    while swallowed < most_bytes:
        data = connection.recv(65536)
        if not data:
            break
        swallowed += len(data)


def hang_up(connection: socket.socket) -> None:
    """Shut `connection` down: the thread that uses it wakes up, and finds it closed."""
    try:
        socket.socket.shutdown(connection, socket.SHUT_RDWR)  # SSLSocket.shutdown would remove the encryption
        if not SHUTDOWN_WAKES:
            socket.close(socket.socket.detach(connection))
    except OSError:
        pass  # it is closed already
