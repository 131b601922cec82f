"""Answers two questions about a user's state machine from its code, where a wrong guess would lose its state (§7)."""

from __future__ import annotations

import gc
from collections.abc import Iterator, MappingView
from functools import partial
from types import BuiltinMethodType, FunctionType, GeneratorType, MethodType
from typing import Any

# An iterator keeps the iterators that it draws from in a tuple. A longer tuple or list holds the user's data.
_MOST_SOURCES = 8


def is_stub(method: Any) -> bool:
    """Return whether `method` only says `pass` or raises NotImplementedError: its code names nothing else."""
    code = getattr(method, "__code__", None)
    return code is not None and {*code.co_names, *code.co_freevars} <= {"NotImplementedError"}


def reads_live_state(records: Iterator[bytes], machine: Any) -> bool:
    """Return whether `records` visibly draw on the machine's state, and not on a copy of it.

    The state is in the attributes that `apply` or `restore` name. `(encode(item) for item in self.items)` loops over
    one of them, and `(self.items[key] for key in sorted(self.items))` looks into one.
    """
    names = _names_in(machine.apply) | _names_in(getattr(machine, "restore", None))
    attributes = {name: getattr(machine, name) for name in names & set(dir(machine))}
    state = {name: value for name, value in attributes.items() if not callable(value)}
    parts = _parts_of(records)
    if any(id(value) in parts for value in state.values() if _can_change(value)):
        return True
    return id(machine) in parts and any(_names_in(part) & state.keys() for part in parts.values())


def _can_change(value: Any) -> bool:
    return not isinstance(value, (int, float, str, bytes, tuple, frozenset, type(None)))


def _names_in(function: Any) -> set[str]:
    """Return the attributes and globals that a function or a generator names."""
    code = function.gi_code if isinstance(function, GeneratorType) else getattr(function, "__code__", None)
    return set(getattr(code, "co_names", ()))


def _parts_of(records: Iterator[bytes]) -> dict[int, Any]:
    """Return the iterators, functions and collections that `records` are made from, by `id`."""
    parts: dict[int, Any] = {}
    waiting: list[Any] = [records]
    while waiting:
        part = waiting.pop()
        if id(part) not in parts:
            parts[id(part)] = part
            waiting += _sources_of(part)
    return parts


def _sources_of(part: Any) -> list[Any]:
    if isinstance(part, GeneratorType):
        return list(part.gi_frame.f_locals.values()) if part.gi_frame else []
    if isinstance(part, FunctionType):
        return gc.get_referents(*part.__closure__ or ())
    if isinstance(part, (tuple, list)):
        return list(part) if len(part) <= _MOST_SOURCES else []
    return (
        gc.get_referents(part)
        if isinstance(part, (Iterator, MappingView, MethodType, BuiltinMethodType, partial))
        else []
    )
