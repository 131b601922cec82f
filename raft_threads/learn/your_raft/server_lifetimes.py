"""Notices what printed lines can't say: that a server has a new name, or that a new run has begun.

The judge treats both as mistakes of the program. So its answer needs a note.
"""

from itertools import accumulate

from raft_threads.learn.checks.states import CANDIDATE, ServerState


class Lifetimes:
    """Knows from when to when each name prints."""

    def __init__(self) -> None:
        # By server: the number of its first state; the number of its latest state, and that state.
        self._first: dict[str, int] = {}
        self._latest: dict[str, tuple[int, ServerState]] = {}
        # The first state that looks like the beginning of another run.
        self.second_beginning: ServerState | None = None

    def see(self, number: int, now: ServerState) -> None:
        """Note the next state."""
        if now.server not in self._latest:
            self._first[now.server] = number
        elif self.second_beginning is None and begins_again(self._latest[now.server][1], now):
            self.second_beginning = now
        self._latest[now.server] = number, now

    def most_at_once(self) -> int:
        """Return how many names print at the same time, at most."""
        changes = [(first, 1) for first in self._first.values()] + [(last + 1, -1) for last, _ in self._latest.values()]
        return max(accumulate(change for _, change in sorted(changes)), default=0)


def begins_again(before: ServerState, now: ServerState) -> bool:
    """Return whether a server is back before or in the first election, or its clock has started again."""
    if now.when is not None and before.when is not None and now.when < before.when / 2:
        return True
    if now.term > 1 or now.term > before.term:
        return False
    is_emptied = before.log is not None and now.log is not None and now.log.term == 0 < before.log.term
    return now.term < before.term or is_emptied or now.role == CANDIDATE != before.role
