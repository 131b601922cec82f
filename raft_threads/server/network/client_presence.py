"""While a request takes long: whether its client still waits for the answer, and whether the server still has it."""

import socket
from collections.abc import Callable
from contextvars import ContextVar
from functools import cached_property

from raft_threads.server.network.wire import Message, checksum_of
from raft_threads.server.system.platforms import watch_input

# Each connection has a thread of its own, and so its own value here. It is None where a request came without a socket.
CLIENT_HAS_LEFT: ContextVar[Callable[[], bool] | None] = ContextVar("client_has_left", default=None)


def has_ended(connection: socket.socket) -> bool:
    """Return whether the other side has closed `connection`. Don't wait, and don't consume its input."""
    try:
        # An SSLSocket can't peek, but the end of a connection is not encrypted.
        return bool(watch_input(connection)()) and not socket.socket.recv(connection, 1, socket.MSG_PEEK)
    except OSError:
        return True


class RequestInProgress:
    """A request that the server is working on. Few take so long that a client asks for their checksum."""

    def __init__(self, request: Message) -> None:
        self._request = request

    @cached_property
    def checksum(self) -> int:
        return checksum_of(self._request)
