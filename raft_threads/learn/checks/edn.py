"""Reads EDN, the notation of Clojure's data, as far as Jepsen writes it in its histories.

Keywords and symbols become text: `:read` is "read". Lists, vectors and sets become lists. Tags such as
`#jepsen.history.Op` are skipped, and so is a value after `#_`.
"""

import json
import math
import re
from typing import Any

# Spaces, commas and comments.
_SPACE = re.compile(r"[\s,]*(?:;[^\n]*[\s,]*)*")
# Text, a bracket, `#_`, or a word. A character such as `\]` is a word, too.
_TOKEN = re.compile(
    r""""[^"\\]*(?:\\.[^"\\]*)*"|\#?\{|\#_|[\[\](){}]|(?:\\.|[^\s,;"\[\](){}])[^\s,;"\[\](){}]*""", re.DOTALL
)
_CLOSING = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_WORDS = {"nil": None, "true": True, "false": False, "##Inf": math.inf, "##-Inf": -math.inf, "##NaN": math.nan}


def read_value(text: str, start: int) -> tuple[Any, int]:
    """Return the value that begins at `start`, and where it ends. Raises ValueError."""
    token, end = _next_token(text, start)
    if token in _CLOSING:
        return _read_items(text, end, token)
    if token.startswith("#") and not token.startswith(("##", "#'")):
        return read_value(text, end)
    if token.startswith('"'):
        return json.loads(token, strict=False), end
    if token in _CLOSING.values():
        raise ValueError(f"unexpected {token}")
    return _word(token), end


def _read_items(text: str, end: int, opening: str) -> tuple[Any, int]:
    """Return the list or map whose first item begins at `end`, and where it ends."""
    items = []
    token, after = _next_token(text, end)
    while token != _CLOSING[opening]:
        item, end = read_value(text, end)
        items.append(item)
        token, after = _next_token(text, end)
    if opening != "{":
        return items, after
    if len(items) % 2:
        raise ValueError("a map with a key that has no value")
    return {str(key): value for key, value in zip(items[::2], items[1::2])}, after


def end_of_space(text: str, start: int) -> int:
    """Return where the spaces, commas and comments end that begin at `start`."""
    match = _SPACE.match(text, start)
    return match.end() if match else start


def _next_token(text: str, start: int) -> tuple[str, int]:
    while match := _TOKEN.match(text, end_of_space(text, start)):
        if match[0] != "#_":
            return match[0], match.end()
        _, start = read_value(text, match.end())
    raise ValueError("it ends too early")


def _word(token: str) -> Any:
    """Return a number, nil, true or false, or the name of a keyword or symbol."""
    if token in _WORDS:
        return _WORDS[token]
    if re.fullmatch(r"[+-]?\d+N?", token):
        return int(token.rstrip("N"))
    if re.fullmatch(r"[+-]?\d+(\.\d*)?([eE][+-]?\d+)?M?", token):
        return float(token.rstrip("M"))
    return token.removeprefix(":")
