"""The open connections of a port. Each costs a thread and a file descriptor, so their number and time are limited."""

import logging
import math
import socket
import threading
from collections.abc import Callable
from dataclasses import dataclass
from weakref import WeakSet

from raft_threads.configuration import MAX_SERVERS
from raft_threads.server.network.client_presence import RequestInProgress
from raft_threads.server.network.hello import WrongSender
from raft_threads.server.network.repeated_errors import RepeatedErrors
from raft_threads.server.network.sockets import hang_up
from raft_threads.server.network.transport import RequestRefused
from raft_threads.server.network.wire import Message
from raft_threads.server.system.platforms import ask_for_descriptors
from raft_threads.server.system.running_time import CLOCK

logger = logging.getLogger(__name__)

# A client asks about a request after twice this many seconds. If we have none that is even this old, it was lost.
SLOW_REQUEST = 0.3


def limit_for(wanted: int) -> int:
    """Return how many connections to accept: half of our file descriptors at most. The disk needs some, too."""
    limit = int(min(2 * wanted, ask_for_descriptors(2 * wanted))) // 2
    if limit < wanted:
        logger.warning("at most %d connections at a time: raise the limit of open files (ulimit -n)", limit)
    return limit


@dataclass
class Open:
    """One connection. Its thread sets the times without a lock. They are monotonic seconds, or infinite for none."""

    thread: threading.Thread
    # When the message that is arriving must be complete.
    deadline: float
    is_unknown: bool = True  # until it has sent its Hello
    is_client: bool = False
    # When the first byte of a client's request came, and that request once it has arrived.
    working_since: float = math.inf
    working_on: RequestInProgress | None = None

    def begin_message(self, timeout: float) -> None:
        """Note that the first byte of a request is there."""
        now = CLOCK.monotonic()
        self.deadline = now + timeout
        self.working_since = now if self.is_client else math.inf

    def end_message(self, request: Message) -> None:
        """Note that `request` has arrived."""
        self.deadline = math.inf
        self.working_on = RequestInProgress(request)

    def end_request(self) -> None:
        """Note that the reply was sent."""
        self.working_since = math.inf
        self.working_on = None


class Connections:
    """Admits connections, and closes those that take too long. Any thread may call its methods."""

    def __init__(self, server: str, limit: int, places_for_peers: int) -> None:
        self._server = server
        self._limit = limit
        self._most_clients = limit - min(places_for_peers, limit // 2)
        self._guard = threading.Lock()  # guards all below
        self.open: dict[socket.socket, Open] = {}  # the oldest first
        # The port's threads, which closing it waits for. A thread outlives its connection for a moment.
        self.threads: WeakSet[threading.Thread] = WeakSet()
        # The servers that we have warned about. They try again many times a second.
        self._warned_about: set[str] = set()
        self._errors = RepeatedErrors()

    def admit(self, connection: socket.socket, thread: threading.Thread, hello_timeout: float) -> bool:
        """Return whether there is room for a new connection. To make room, close the oldest one without a Hello."""
        with self._guard:
            if len(self.open) >= self._limit:
                oldest = next((each for each, known in self.open.items() if known.is_unknown), None)
                if oldest is None:
                    return False
                self.open[oldest].is_unknown = False  # its thread will remove it
                hang_up(oldest)
            self.open[connection] = Open(thread, CLOCK.monotonic() + hello_timeout)
            self.threads.add(thread)
            return True

    def replace(self, connection: socket.socket, wrap: Callable[[socket.socket], socket.socket]) -> socket.socket:
        """Put `wrap(connection)` in its place, and return that. We hang up with the guard held, so none is missed."""
        with self._guard:
            wrapped = wrap(connection)
            self.open[wrapped] = self.open.pop(connection)
            return wrapped

    def make_known(self, connection: socket.socket, is_client: bool) -> None:
        """Note that a connection has sent its Hello. Raises RequestRefused if there are too many clients."""
        with self._guard:
            known = self.open[connection]
            known.deadline = math.inf
            known.is_unknown = False
            known.is_client = is_client
            if is_client and sum(each.is_client for each in self.open.values()) > self._most_clients:
                raise RequestRefused("this server has too many clients; try another server, or try again later")

    def remove(self, connection: socket.socket) -> None:
        """Forget a connection that has ended."""
        with self._guard:
            self.open.pop(connection, None)

    def hang_up_late_ones(self) -> None:
        """Close the connections whose message takes too long, even if they are still sending."""
        now = CLOCK.monotonic()
        with self._guard:
            for connection, known in self.open.items():
                if known.deadline < now:
                    hang_up(connection)

    def hang_up_all(self) -> list[threading.Thread]:
        """Close all connections; return their threads."""
        with self._guard:
            for connection in self.open:
                hang_up(connection)
            return [known.thread for known in self.open.values()]

    def has_slow_request(self, checksum: int | None = None) -> bool:
        """Return whether we have had the request with this `checksum`, or else any client's request, for a while.

        A request that is still arriving over a slow link has no checksum yet, so it may be the one.
        """
        long_ago = CLOCK.monotonic() - SLOW_REQUEST
        with self._guard:
            slow = [known.working_on for known in self.open.values() if known.working_since <= long_ago]
        return any(checksum is None or request is None or request.checksum == checksum for request in slow)

    def log_refusal(self, host: str, refusal: Exception) -> None:
        """Log why we reject a connection from `host`. If that is a server in the wrong place, warn about it once."""
        sender = refusal.sender if isinstance(refusal, WrongSender) else None
        with self._guard:
            if sender is None:
                if self._errors.is_new(f"{host}: {refusal}", CLOCK.monotonic()):
                    logger.info("%s: rejected a connection from %s: %s", self._server, host, refusal)
            elif sender not in self._warned_about and len(self._warned_about) < MAX_SERVERS:
                self._warned_about.add(sender)
                logger.warning("%s rejects %s at %s: %s", self._server, sender, host, refusal)

    def log_lack_of_threads(self, error: RuntimeError) -> None:
        """Log that a connection was closed because no thread could start for it."""
        with self._guard:
            if self._errors.is_new(str(error), CLOCK.monotonic()):
                logger.error("%s: no thread for a connection: %s", self._server, error)
