"""Copies states, and recognises them again, whatever fields they have: a learner may add some to `State`."""

from __future__ import annotations

import copy
from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from enum import Enum
from functools import cache
from typing import Any

from raft_threads.configuration import Configuration
from raft_threads.log import Log, LogEntry, SnapshotMetadata
from raft_threads.state import Extensions, ReadRounds, Role, State

# For each server, another name.
Renaming = Mapping[str, str]

# Values that never change, and single out no server.
_CONSTANTS = {int, bool, float, bytes, type(None), Role, LogEntry, Configuration, SnapshotMetadata}
_RECORDS = {State, Log, ReadRounds, Extensions}


def copied(value: Any) -> Any:
    """Return a deep copy. `copy.deepcopy` would do, but is much slower for the types that a State has."""
    kind = type(value)
    if kind in _CONSTANTS or kind is str:
        return value
    if kind is dict:
        return {key: copied(item) for key, item in value.items()} if value else {}
    if kind is list or kind is tuple:
        return kind(map(copied, value))
    if kind in _RECORDS:
        other = object.__new__(kind)
        other.__dict__ = {
            name: item if type(item) in _CONSTANTS else copied(item) for name, item in vars(value).items()
        }
        return other
    return copy.deepcopy(value)


def frozen(value: Any, names: Renaming) -> Any:
    """Return a key that is the same for values with the same contents, after the servers have got other `names`."""
    kind = type(value)
    if kind in _CONSTANTS:
        return value
    if kind is str:
        return names.get(value, value)
    if isinstance(value, (list, tuple, deque, bytearray)):
        return tuple([item if type(item) in _CONSTANTS else frozen(item, names) for item in value])
    if isinstance(value, dict):
        return frozenset([(frozen(key, names), frozen(item, names)) for key, item in value.items()]) if value else ()
    if isinstance(value, (set, frozenset)):
        return frozenset([frozen(item, names) for item in value])
    if hasattr(value, "__dict__") and not isinstance(value, Enum):
        fields = vars(value)
        return *fields, *[item if type(item) in _CONSTANTS else frozen(item, names) for item in fields.values()]
    return repr(value)


class Numbering:
    """Gives each distinct value a number. A cluster is then five numbers, which are quick to compare and to store."""

    def __init__(self, renamings: Sequence[Renaming]) -> None:
        self.values: dict[int, Any] = {}
        # Many values never become part of a cluster, and so need no other names.
        self.renamed = cache(self._renamed)
        self._renamings = renamings
        self._numbers: dict[Hashable, int] = {}

    def number_of(self, value: Any) -> int:
        """Return the number of `value`, which must not change any more."""
        number = self._number_of_key(frozen(value, {}))
        self.values.setdefault(number, value)
        return number

    def _renamed(self, number: int) -> list[int]:
        """Return `number`, and the numbers of what the renamings make of its value."""
        value = self.values[number]
        return [number, *(self._number_of_key(frozen(value, names)) for names in self._renamings)]

    def _number_of_key(self, key: Hashable) -> int:
        return self._numbers.setdefault(key, len(self._numbers))
