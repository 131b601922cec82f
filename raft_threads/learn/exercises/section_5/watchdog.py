"""Ends a function of the learner that does not return."""

from contextlib import AbstractContextManager

from raft_threads.learn.simulation.watchdog import INTERVAL, Calls

# A function takes some microseconds. After this many seconds in one call, it is in an endless loop.
PATIENCE = 2.0


class Watchdog:
    """Watches the calls of the functions in the learner's file `path`."""

    def __init__(self, path: str) -> None:
        self._calls = Calls()

    def watching(self) -> AbstractContextManager[None]:
        """Mark a call. One function may call another."""
        return self._calls

    def on_duty(self) -> AbstractContextManager[None]:
        """Watch as long as the context is open."""
        return self._calls.watched(PATIENCE, INTERVAL)
