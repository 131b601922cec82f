"""Many synchronous clients over sockets, each with one request at a time (§8).

One thread runs all of them with a selector, so that they take little CPU time from the servers.
"""

import os
import selectors
import socket
import time
from array import array
from collections.abc import Callable, Mapping

from raft_threads import state_machine
from raft_threads.learn.bench.rounds import BenchFailed, Round, measure
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.client_messages import Command, Hello, Query, Register, Registered
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.wire import Message, encode, read_message

PATIENCE = 20.0
MOST_BYTES = 65536


class SynchronousClient:
    """A client that sends its next request after the answer to the last one. Each program has a subclass."""

    def __init__(self, address: Address, key: ClusterKey | None = None) -> None:
        """Connect to the leader. Raises OSError."""
        self.connection = socket.create_connection(address, PATIENCE)
        self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if key is not None:
            self.connection = key.call(self.connection)
        self._answer = b""
        self._sent_at = 0.0

    def next_request(self) -> bytes:
        """Return what to send next."""
        raise NotImplementedError

    def is_whole(self, answer: bytes) -> bool:
        """Return whether `answer` is complete. Raises BenchFailed for an error."""
        raise NotImplementedError

    def send(self) -> None:
        """Send the next request."""
        request = self.next_request()
        self._sent_at = time.perf_counter()
        self.connection.sendall(request)

    def receive(self) -> float:
        """Read from the connection; return how many seconds the request took, or 0 if its answer is not complete."""
        data = self.connection.recv(MOST_BYTES)
        if not data:
            raise BenchFailed("the server closed the connection")
        self._answer += data
        if not self.is_whole(self._answer):
            return 0.0
        self._answer = b""
        return time.perf_counter() - self._sent_at


class OurClient(SynchronousClient):
    """A client of our leader. It puts in a session (§8), or reads without the log."""

    def __init__(
        self, address: Address, cluster: str, value: str, reads: bool = False, key: ClusterKey | None = None
    ) -> None:
        """Open a session. Raises BenchFailed and OSError."""
        super().__init__(address, key)
        self._exchange(Hello(cluster))
        registered = self._exchange(Register(PATIENCE))
        if not isinstance(registered, Registered):
            raise BenchFailed(f"the server did not open a session: {registered}")
        self._id, self._sequence = registered.client_id, 0
        name = f"key-{self._id}"
        self._query = state_machine.get_command(name) if reads else None
        self._put = state_machine.put_command(name, value)

    def _exchange(self, message: Message) -> Message:
        self.connection.sendall(encode(message))
        with self.connection.makefile("rb") as stream:
            return read_message(stream)

    def next_request(self) -> bytes:
        """Return a put, or a read."""
        if self._query is not None:
            return encode(Query(self._query, PATIENCE))
        self._sequence += 1
        return encode(Command(self._put, PATIENCE, self._id, self._sequence, self._sequence))

    def is_whole(self, answer: bytes) -> bool:
        """Return whether the answer has both lines: a header and the result. Raises BenchFailed for an error."""
        if not answer.startswith(b'{"type":"command_result"'[: len(answer)]):
            raise BenchFailed(answer[:200].decode("utf-8", "replace").strip())
        return answer.count(b"\n") == 2


def run_load(
    connect: Callable[[], SynchronousClient], clients: int, seconds: float, processes: Mapping[str, int]
) -> Round:
    """Run `clients` for `seconds`, after a quarter of that time to warm up. Raises BenchFailed.

    Measures the CPU time of `processes` (ids by name) and of this one.
    """
    connected: list[SynchronousClient] = []
    try:
        with selectors.DefaultSelector() as selector:
            for _ in range(clients):
                connected.append(connect())
                selector.register(connected[-1].connection, selectors.EVENT_READ, connected[-1])
            for client in connected:
                client.connection.settimeout(None)  # the selector waits: with a timeout, each call would, too
                client.send()
            _keep_busy(selector, seconds / 4)
            return measure(lambda: _keep_busy(selector, seconds), {**processes, "load": os.getpid()})
    except OSError as error:
        raise BenchFailed(f"the connection failed: {error}") from error
    finally:
        for client in connected:
            client.connection.close()


def _keep_busy(selector: selectors.BaseSelector, seconds: float) -> array[float]:
    """Send a new request after each reply. Return how long each request took, in seconds."""
    latencies = array("d")
    last_answer = now = time.perf_counter()
    end = now + seconds
    while now < end:
        for key, _ in selector.select(min(end - now, 1.0)):
            took = key.data.receive()
            if took:
                latencies.append(took)
                key.data.send()
            last_answer = now
        now = time.perf_counter()
        if now - last_answer > PATIENCE:
            raise BenchFailed(f"no answer for {PATIENCE:g} s")
    return latencies
