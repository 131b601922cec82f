"""How the key-value store's commands, results and snapshots are written down. Nothing here is in the paper.

They are JSON. Every server must read a command in the same way, whichever Python it runs, or their states would differ
(§2). So this file has its own limits. It also has the words for each operation in pictures and on the command line.
"""

import json
import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

# A command or a result.
Fields = dict[str, Any]
# The value of a key after an operation, and the result.
Change = tuple[str | None, Fields]
Effect = Callable[[str | None, Fields], Change]
# What reading a command may raise if it is invalid.
PARSE_ERRORS = (ValueError, KeyError, TypeError, RecursionError)

# Commands, results and snapshots

_to_json = json.JSONEncoder(separators=(",", ":"), ensure_ascii=False).encode


def format_command(command: Fields) -> bytes:
    """Return `command` as JSON. Raises ValueError for text that is not valid Unicode."""
    try:
        return _to_json(command).encode("utf-8")
    except UnicodeEncodeError as error:
        raise ValueError("keys and values must be valid Unicode text") from error


def parse_command(command: bytes) -> Any:
    """Return the value in `command`, or raise ValueError. The outcome is the same on every Python."""
    text = command.decode()
    _check_nesting(text)
    return _from_json(text)


def format_result(result: Any) -> bytes:
    """Return `result` as JSON, even if it is not valid Unicode."""
    return _to_json(result).encode("utf-8", "backslashreplace")


def format_record(item: tuple[str, str]) -> bytes:
    """Return a snapshot's record of a key and its value. It preserves invalid Unicode exactly."""
    return _to_json(item).encode("utf-8", "surrogatepass")


def parse_record(record: bytes) -> tuple[str, str]:
    """Return the key and the value in `record`. Raises ValueError if it is invalid."""
    try:
        key, value = json.loads(record)
        return require_text(key), require_text(value)
    except (ValueError, TypeError, RecursionError) as error:
        raise ValueError(f"not a record of the key-value store: {record[:100]!r}") from error


def require_text(value: Any) -> str:
    """Return `value`. Raises TypeError if it is not text."""
    if not isinstance(value, str):
        raise TypeError("keys and values must be text")
    return value


# Limits

# A counter is a number from -MAX_COUNTER to MAX_COUNTER, which fits into 64 bits.
MAX_COUNTER = 2**63 - 1
# How deeply a command may be nested, and how many digits its numbers may have. Python's own limits differ between its
# versions.
_MOST_NESTING, _MOST_DIGITS = 900, 4300
_STRING_OR_BRACKET = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"?|[][{}]', re.DOTALL)


def counter_plus(number: str, by: Any) -> str | None:
    """Return the sum, or None if `number` or the sum is not a valid counter. Raises TypeError if `by` is invalid."""
    if type(by) is not int or abs(by) > MAX_COUNTER:
        raise TypeError("an increment must be a whole number")
    if not re.fullmatch("-?[0-9]{1,19}", number) or abs(int(number) + by) > MAX_COUNTER:
        return None
    return str(int(number) + by)


def not_a_counter(key: str, number: str) -> Fields:
    """Return the result of an increment that `counter_plus` has rejected."""
    holds = f"'{key[:50]}' holds '{number[:50]}'"  # `repr` depends on Python's version of Unicode
    return {"ok": False, "error": f"{holds}; a counter is a whole number of at most {MAX_COUNTER}"}


def _whole_number(digits: str) -> int:
    """Return the number. For a very long one, return a shorter one that is also too large for a counter."""
    if len(digits.lstrip("-")) > _MOST_DIGITS:
        raise ValueError("the number is too long")
    return int(digits) if len(digits) <= 20 else MAX_COUNTER + 1


_from_json = json.JSONDecoder(parse_int=_whole_number).decode


def _check_nesting(command: str) -> None:
    """Raise ValueError if `command` is nested too deeply."""
    if command.count("[") + command.count("{") <= _MOST_NESTING:
        return
    depth = 0
    for token in _STRING_OR_BRACKET.finditer(command):
        depth += (token[0] in "[{") - (token[0] in "]}")
        if depth > _MOST_NESTING:
            raise ValueError("the command is nested too deeply")


# The words for each operation


class Operation(NamedTuple):
    """An operation of the store: what it does, and how logs and the command line describe it.

    `Client` has a method for each. Commands, logs, the simulator's clients and the linearizability checker need no more
    than this record.
    """

    effect: Effect
    # What a picture of a log shows, with the command's fields in braces.
    in_log: str
    # Its line in the list of all commands, and in its own help.
    listed: str
    purpose: str
    # The command's fields besides the key, in the order in which they are typed, with their explanations.
    fields: Mapping[str, str] = {}
    # Whether the simulator's clients use it. With one more operation, each seed gives a different run.
    is_simulated: bool = True


# By name, all fields of an Operation after its effect.
_WORDS: dict[str, tuple[Any, ...]] = {
    "put": ("{key}={value}", "set a key to a value", "set KEY to VALUE", {"value": "the value, any text"}),
    "get": ("get {key}", "print the value of a key", "print the value of KEY; exit with 1 if there is none"),
    "append": (
        "{key}+={value}",
        "append to the value of a key",
        "append VALUE to the value of KEY",
        {"value": "the text to append"},
    ),
    "cas": (
        "{key}:={value}?",
        "set a key if it has the value that you expect",
        "set KEY to NEW if its value is EXPECTED; otherwise exit with 1",
    ),
    "delete": ("del {key}", "remove a key", "remove KEY; exit with 1 if there is none"),
    "increment": (
        "{key}{by:+}",
        "add to the number in a key",
        "add BY to the whole number in KEY, or to 0 if KEY is absent; print the sum",
        {"by": "the number to add (default: 1)"},
        False,
    ),
}


def operations(**effects: Effect) -> dict[str, Operation]:
    """Return the store's operations by name, each with its effect and its words."""
    return {name: Operation(effect, *_WORDS[name]) for name, effect in effects.items()}
