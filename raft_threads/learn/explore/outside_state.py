"""Notices a rule that keeps state outside of `State`, as in a variable of its module.

The search goes back and forth between runs. It can't take such a variable along, so one run would leak into another.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from types import FunctionType, ModuleType
from typing import Any

from raft_threads import compaction, configuration, election, log, membership, messages, reads, replication, state

# The modules whose rules the search calls, and those that these build on.
SECTIONS = (election, replication, membership, compaction, reads)
MODULES = (*SECTIONS, configuration, log, state, messages)


class NoVerdict(Exception):
    """The search can't judge these rules. The text says why, and what to do."""


class OutsideState:
    """The variables of the rules' modules, as they were at first."""

    def __init__(self) -> None:
        self._at_first = _variables()

    def check(self) -> None:
        """Raise NoVerdict if a variable has changed."""
        for (file, name), contents in _variables().items():
            if contents != self._at_first.get((file, name)):
                raise NoVerdict(f"a rule changes `{name}` in {file}, which the search can't undo; keep it in `State`")


def _variables() -> dict[tuple[str, str], str]:
    return {
        (os.path.basename(module.__file__ or ""), name): contents
        for module in MODULES
        for name, contents in _contents(module, module.__name__)
    }


def _contents(owner: Any, module: str, prefix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the attributes of `owner` as text. Also look into the classes, objects and functions of its `module`."""
    for name, value in list(vars(owner).items()):
        if not name.startswith("__"):
            if isinstance(owner, ModuleType):
                # A `lazy import` changes its variable at the first use, so use it now. If that fails, so will a rule.
                with suppress(Exception):
                    value = getattr(owner, name)
            yield prefix + name, repr((value, value.__defaults__) if isinstance(value, FunctionType) else value)
            is_its_own = getattr(value, "__module__", None) == module and hasattr(value, "__dict__")
            if is_its_own and not prefix:
                yield from _contents(value, module, f"{name}.")
