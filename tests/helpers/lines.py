"""A line to a server, as slow as a test wants, and cut where it says: it forwards what comes, piece by piece."""

import json
import math
import socketserver
import threading
import time
from collections.abc import Iterable
from contextlib import suppress
from socket import SHUT_RDWR, SO_RCVBUF, SOL_SOCKET, create_connection
from typing import Any

from raw_sockets import free_addresses

from raft_threads.server.network.addresses import Address

PIECE = 4096


class Line(socketserver.ThreadingTCPServer):
    """Forwards connections to `target`; all of them share `bytes_per_second` towards it. A context manager.

    The others have to know the target by this line's `address`. While the line is cut, nothing gets through; when it is
    whole again, everything does, as with TCP.
    """

    daemon_threads = True
    allow_reuse_address = True

    def __init__(self, target: Address, bytes_per_second: float = math.inf, delay: float = 0.0) -> None:
        self.target = target
        self.delay = delay  # seconds, in each direction
        self.bytes_per_second = bytes_per_second
        self.bytes_sent = 0
        self._guard = threading.Lock()  # guards all here
        self._free_at = 0.0
        # Predicate: "the line is whole again for one side".
        self._repaired = threading.Condition(self._guard)
        self._cut: set[str | None] = set()
        self.address = free_addresses("line")["line"]
        super().__init__(self.address, Forwarder)
        # Little may wait here in the kernel; but with less than this, loopback itself becomes slow.
        self.socket.setsockopt(SOL_SOCKET, SO_RCVBUF, 128 * 1024)

    def __enter__(self) -> Line:
        threading.Thread(target=self.serve_forever, args=(0.01,), name="test/line").start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.cut(())
        self.shutdown()
        self.server_close()

    def cut(self, callers: Iterable[str | None]) -> None:
        """Let nothing through from and to these servers (None: clients), and everything else."""
        with self._guard:
            self._cut = set(callers)
            self._repaired.notify_all()

    def wait_until_whole(self, caller: str | None) -> None:
        """Wait until the line is not cut for `caller`."""
        with self._guard:
            self._repaired.wait_for(lambda: caller not in self._cut)

    def seconds_until_sent(self, size: int) -> float:
        """Send `size` bytes behind all that is on the line. What a busy machine sleeps too long is made up for."""
        with self._guard:
            now = time.monotonic()
            self._free_at = max(self._free_at, now - 0.1) + size / self.bytes_per_second
            self.bytes_sent += size
            return max(0.0, self._free_at - now)


class Forwarder(socketserver.StreamRequestHandler):
    """One connection through the line."""

    server: Line

    def handle(self) -> None:
        """Carry bytes there slowly, and back with only the delay, until one side hangs up."""
        with suppress(OSError), create_connection(self.server.target) as there:
            hello = self.rfile.readline()
            caller = json.loads(hello).get("sender") if hello.startswith(b"{") else None
            threading.Thread(target=self._carry_back, args=(there, caller), daemon=True).start()
            data = hello
            while data:
                time.sleep(self.server.delay + self.server.seconds_until_sent(len(data)))
                self.server.wait_until_whole(caller)
                there.sendall(data)
                data = self.rfile.read1(PIECE)

    def _carry_back(self, there: Any, caller: str | None) -> None:
        with suppress(OSError):
            while data := there.recv(65536):
                time.sleep(self.server.delay)
                self.server.wait_until_whole(caller)
                self.request.sendall(data)
            self.request.shutdown(SHUT_RDWR)
