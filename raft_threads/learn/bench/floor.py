"""Measures what no implementation can beat on this machine: an fsync, a round trip over loopback, and a chain of both.

The chain is replication without threads, JSON or rules: a leader sends a client's bytes to a follower. Both append them
to a file and fsync it. Then the answers return.
"""

import os
import socket
import tempfile
import time
from array import array
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from multiprocessing import get_context
from pathlib import Path
from typing import Any

from raft_threads.learn.bench.rounds import Round, measure
from raft_threads.learn.clusters.free_ports import HOST
from raft_threads.server.system.platforms import sync_file
from raft_threads.server.system.signals import ALL_SIGNALS, ignore_signals

RECORD = b"c4e39522 12 3 command " + b"x" * 77 + b"\n"
TIMES = 300


def measure_floor(directory: Path) -> dict[str, Round]:
    """Return one round of each. `directory` must be on the disk that the servers use."""
    with ExitStack() as stack:
        own, leaders, followers = (
            stack.enter_context(tempfile.NamedTemporaryFile(dir=directory, buffering=0)).fileno() for _ in range(3)
        )
        echo = stack.enter_context(answering())
        follower = stack.enter_context(answering(followers))
        leader = stack.enter_context(answering(leaders, follower))
        return {
            "fsync": measure(lambda: repeat(lambda: append(own)), {}),
            "round_trip": measure(lambda: repeat(lambda: ask(echo)), {}),
            "chain": measure(lambda: repeat(lambda: ask(leader)), {}),
        }


def repeat(operation: Callable[[], object]) -> array[float]:
    """Repeat `operation`; return how long each time took, in seconds."""
    latencies = array("d")
    for _ in range(TIMES):
        began = time.perf_counter()
        operation()
        latencies.append(time.perf_counter() - began)
    return latencies


def append(file: int) -> None:
    """Write and sync a record."""
    os.write(file, RECORD)
    sync_file(file)


def ask(connection: socket.socket) -> None:
    """Send a record, and wait for the answer."""
    connection.sendall(RECORD)
    receive(connection)


def receive(connection: socket.socket) -> bool:
    """Wait for a complete record. Return False if the connection has ended."""
    return len(connection.recv(len(RECORD), socket.MSG_WAITALL)) == len(RECORD)


@contextmanager
def answering(file: int | None = None, follower: socket.socket | None = None) -> Iterator[socket.socket]:
    """Run a process that answers records; yield a connection to it.

    It first appends each record to `file`, and sends it to `follower`. Both ends are connected before the process
    begins, so the process ends when we are killed.
    """
    with socket.create_server((HOST, 0)) as listening:
        ours = socket.create_connection(listening.getsockname())
        theirs, _ = listening.accept()

    def answer() -> None:
        ignore_signals(ALL_SIGNALS)  # only the parent process handles Ctrl-C
        ours.close()
        while receive(theirs):
            if follower is not None:
                follower.sendall(RECORD)
            if file is not None:
                append(file)  # while the follower does the same
            if follower is not None:
                receive(follower)
            theirs.sendall(RECORD)

    with ours, theirs:
        for end in (ours, theirs):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        forking: Any = get_context("fork")  # Windows lacks it
        process = forking.Process(target=answer)
        process.start()
        theirs.close()
        try:
            yield ours
        finally:
            process.kill()
            process.join()
