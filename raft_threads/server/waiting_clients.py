"""Waiting callers: for their command to be applied (§5.3), for a read (§8), for an operator's request."""

from __future__ import annotations

import math
from collections import deque
from typing import Any, Optional

from raft_threads.log import LogEntry
from raft_threads.server.network.call_arguments import LONGEST_TIMEOUT
from raft_threads.server.network.client_messages import NotExecuted, SessionExpired
from raft_threads.server.system.runtime import Runtime

# So little time may seem to be left after a whole timeout (seconds).
ROUNDING = 0.001


class WakeUp:
    """The outcome that one caller waits for.

    It is a lock that is held until the outcome is known. That is faster than an Event or a Future, and wakes only this
    caller.
    """

    def __init__(self, runtime: Runtime) -> None:
        self._result: Optional[bytes] = None
        self._failure: Optional[Exception] = None
        self._outcome_known: Any = runtime.threading.Lock()
        self._outcome_known.acquire()
        self._clock = runtime.time

    def succeed(self, result: bytes) -> None:
        """Wake the caller with a result. Call either this or `fail`, once."""
        self._result = result
        self._outcome_known.release()

    def fail(self, failure: Exception) -> None:
        """Wake the caller with an exception. Call either this or `succeed`, once."""
        self._failure = failure
        self._outcome_known.release()

    def wait(self, timeout: float) -> Optional[bytes]:
        """Return the result, or None after `timeout` seconds. Raises the exception given to `fail`."""
        timeout = min(timeout, LONGEST_TIMEOUT)
        deadline = self._clock.monotonic() + timeout
        while not self._outcome_known.acquire(True, timeout if timeout > 0 else 0.0):
            # The lock's timeout also counts the time while this process was suspended, and our clock may not.
            timeout = deadline - self._clock.monotonic()
            if timeout < ROUNDING:
                return None
        # The caller may wait again after a timeout.
        self._outcome_known.release()
        if self._failure is not None:
            raise self._failure
        return self._result


class Proposal(WakeUp):
    """A command that a caller waits for, and the index and term of its entry."""

    def __init__(self, entry: LogEntry, runtime: Runtime) -> None:
        super().__init__(runtime)
        self.index = entry.index
        self.term = entry.term


class WaitingRead(WakeUp):
    """A read that waits until `index` is applied, and a majority has answered heartbeats of `read_round` (§8)."""

    def __init__(self, query: bytes, index: int, read_round: int, runtime: Runtime) -> None:
        super().__init__(runtime)
        self.query = query
        self.index = index
        self.read_round = read_round


class Proposals:
    """The waiting proposals of a node, by log index. The node's lock guards them."""

    def __init__(self) -> None:
        self.waiting: dict[int, list[Proposal]] = {}

    def add(self, proposal: Proposal) -> None:
        """Add `proposal`. Several can wait for the same index, with different terms."""
        self.waiting.setdefault(proposal.index, []).append(proposal)

    def discard(self, proposal: Proposal) -> None:
        """Remove `proposal`, if it is still here: its caller no longer waits."""
        waiting = self.waiting.get(proposal.index, [])
        if proposal in waiting:
            waiting.remove(proposal)
            if not waiting:
                del self.waiting[proposal.index]

    def take(self, index: int) -> list[Proposal]:
        """Remove and return the proposals that wait for `index`."""
        return self.waiting.pop(index, [])

    def take_range(self, first: int = 0, last: float = math.inf) -> list[Proposal]:
        """Remove and return the proposals that wait for an index from `first` to `last`."""
        indexes = sorted(index for index in self.waiting if first <= index <= last)
        return [proposal for index in indexes for proposal in self.waiting.pop(index)]


class WaitingCallers:
    """All callers that wait for a node. The node's lock guards them."""

    def __init__(self) -> None:
        self.proposals = Proposals()  # §5.3
        self.reads: deque[WaitingRead] = deque()  # the oldest first (§8)
        self.being_answered: list[WaitingRead] = []  # the reads that wait only for the state machine
        self.change: Optional[WakeUp] = None  # of the members (§6)
        self.transfer: Optional[WakeUp] = None  # of the leadership (Diss. §3.10)
        self.next_leader: list[WakeUp] = []
        self.snapshot: list[WakeUp] = []  # §7

    def fail(self, failure: Exception) -> None:
        """Wake all of them."""
        operators = [self.change, self.transfer, *self.next_leader, *self.snapshot]
        for waiting in [*self.proposals.take_range(), *self.reads, *self.being_answered, *filter(None, operators)]:
            waiting.fail(failure)


def settle(proposal: Proposal, applied: LogEntry, result: Optional[bytes]) -> None:
    """Wake the caller of `proposal`: `applied` is the committed entry at its index.

    If that has another term, it is another leader's entry, and by State Machine Safety (Fig. 3) the command will never
    be executed. It is not enough that our log has lost the command's entry: other logs may still have it (Fig. 8).
    """
    if applied.term != proposal.term:
        proposal.fail(NotExecuted("another leader has replaced the command's entry in the log"))
    elif result is None:
        proposal.fail(
            SessionExpired("the session has expired, or holds too many answers; the command was not executed this time")
        )
    else:
        proposal.succeed(result)
