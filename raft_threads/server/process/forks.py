"""Keeps a server in the one process that has started it, even if the program forks (`system/forks.py`)."""

import os
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

from raft_threads.server.node import Node
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system.forks import OfOneProcess, Ticket, keep_from_children, let_go
from raft_threads.server.system.platforms import CAN_FORK


class ForkGuard:
    """Knows which process runs `node`. `descriptors` returns those of its port and its directory."""

    def __init__(self, node: Node, descriptors: Callable[[], list[int]]) -> None:
        self._node = node
        self._descriptors = descriptors
        self._started_in: int | None = None  # the process
        self._runs_elsewhere = False
        # Held during `start` and `stop`. Nothing waits on it: it is a Condition only for `is_held`.
        self.starting_or_stopping = threading.Condition()
        try:
            self._right_to_start = Ticket()
        except OSError as error:
            raise StorageError(f"{error.strerror}: raise the limit of open files (ulimit -n)") from error

    def claim(self, server: OfOneProcess) -> None:
        """Make this the process that runs `server`. Raises RuntimeError if another one was first."""
        if not self._right_to_start.take():
            server.leave_to_parent()
            raise RuntimeError(
                f"another process has started server {self._node.state.id}; make each server in only one"
            )
        self._started_in = os.getpid()
        keep_from_children(server)

    def runs_elsewhere(self, server: OfOneProcess) -> bool:
        """Return whether this process has only a copy of `server`."""
        if self._started_in not in (None, os.getpid()):  # programs that fork in C don't tell Python
            server.leave_to_parent()
        return self._runs_elsewhere

    def give_up_claim(self) -> None:
        """Let a forked process run a server that this one stops without having started it."""
        self._right_to_start.close()
        if CAN_FORK and not self._node.has_started and not self._node.monitor.stopping:
            let_go(self._descriptors())  # the other process needs the directory locked

    def disarm_copy(self) -> None:
        """Let this copy hold no port and no directory, and make the methods of its node raise RuntimeError."""
        monitor, server = self._node.monitor, self._node.state.id
        if not self._runs_elsewhere:  # after a second fork, these numbers may mean other files
            let_go(self._descriptors())
        self._runs_elsewhere = True
        self.starting_or_stopping = threading.Condition()  # a thread of the parent may have held it
        monitor.lock = LockOfAnotherProcess(server)
        for proposal in monitor.waiting.proposals.take_range():  # a wait would need the parent's lock
            with suppress(RuntimeError):  # nor can we notify without it, but no thread waits here
                proposal.fail(_in_another_process(server))


class LockOfAnotherProcess:
    """The lock of a node's forked copy. Each method of a node takes the lock first, so each one raises RuntimeError."""

    def __init__(self, server: str) -> None:
        self._server = server

    def __enter__(self) -> NoReturn:
        raise _in_another_process(self._server)

    def __exit__(self, *exception: object) -> None:
        """Do nothing: it is never taken."""


def _in_another_process(server: str) -> RuntimeError:
    return RuntimeError(f"server {server} runs in another process; after a fork, reach it with a Client")
