"""Several runs in one Python: each has the functions that it has replaced, and no others (Fig. 2).

A rule that is left out, and a figure without the no-op, replace functions for as long as their run lives. Here they are
replaced only while that run goes on.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from raft_threads.learn.rules.rule import REPLACED, Replacement


class Worlds:
    """What each run has replaced."""

    def __init__(self) -> None:
        self._set_aside: dict[str, list[Replacement]] = {}

    @contextmanager
    def of(self, run: str) -> Iterator[None]:
        """Have the functions as `run` left them."""
        for each in self._set_aside.pop(run, ()):
            setattr(each.owner, each.name, each.new)
            REPLACED.append(each)
        try:
            yield
        finally:
            self._set_aside[run] = list(REPLACED)
            while REPLACED:
                each = REPLACED.pop()
                setattr(each.owner, each.name, each.original)
