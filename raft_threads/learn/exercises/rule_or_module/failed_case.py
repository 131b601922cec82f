"""Shows what a failed test was about, because `assert 4 == 1` alone tells a learner nothing."""

import inspect
import textwrap
from dataclasses import fields, is_dataclass
from traceback import walk_tb
from types import TracebackType
from typing import Any

from raft_threads.learn.rules.describe_stop import text_of
from raft_threads.log import Log, LogEntry

# The section of pytest's report in which tests/helpers/lessons.py draws a test's servers.
SERVERS = "The servers now"
WIDTH = 100


def case_of(test: Any, traceback: TracebackType, report: Any) -> list[str]:
    """Return the sentence of the function `test`, its messages and plain values, and the picture of its servers."""
    sentence = (inspect.getdoc(test) or "").partition("\n\n")[0]
    lines = textwrap.wrap(sentence, WIDTH, break_on_hyphens=False)
    variables = next((frame.f_locals for frame, _ in walk_tb(traceback) if frame.f_code is test.__code__), {})
    for name, value in variables.items():
        is_of_assert = name.startswith("@") or name == "why"  # pytest's own, and the reason that is shown already
        if isinstance(value, (int, float, str, tuple, Log, LogEntry)) and not is_of_assert:
            lines += textwrap.wrap(f"{name} = {_text_of(value)}", WIDTH, subsequent_indent="   ", max_lines=3)
    picture = dict(report.sections).get(SERVERS)
    if picture:
        lines += ["", f"{SERVERS}:", *picture.splitlines()]
    return lines


def differences(left: Any, right: Any) -> str:
    """Return `left == right` with only the fields that differ; nothing unless they are records of one kind.

    Of two sequences of the same length, compare the first items that differ.
    """
    if type(left) is not type(right) or left == right:
        return ""
    names = [name for name in _fields_of(left) if getattr(left, name) != getattr(right, name)]
    if names:
        return f"{_with_only(names, left)} == {_with_only(names, right)}"
    if isinstance(left, (tuple, list)) and len(left) == len(right):
        return next(differences(one, other) for one, other in zip(left, right) if one != other)
    return ""


def _fields_of(record: Any) -> list[str]:
    if is_dataclass(record):
        return [field.name for field in fields(record) if field.compare]
    return list(getattr(record, "_fields", ()))


def _with_only(names: list[str], record: Any) -> str:
    values = ", ".join(f"{name}={getattr(record, name)!r}" for name in names)
    return f"{type(record).__name__}({values})"


def _text_of(value: Any) -> str:
    """Return a value in the paper's notation. Of a message, leave out the fields that still have their default."""
    if not hasattr(value, "_fields"):
        return text_of(value)
    shown = [field for field in value._asdict().items() if field not in value._field_defaults.items()]
    return f"{type(value).__name__}({', '.join(f'{name}={text_of(each)}' for name, each in shown)})"
