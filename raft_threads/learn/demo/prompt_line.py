"""Keeps the shell's prompt, and what is being typed there, below the lines that other threads print.

The terminal is told to insert rows above the prompt. Erasing and redrawing the prompt would lose the cursor's place,
because Python's readline doesn't tell where that is.
"""

import math
import os
import re
import shutil
import sys
import unicodedata
from collections.abc import Callable
from importlib import import_module

from raft_threads.server.system.streams import is_terminal

# Controls of the VT102, which today's terminals imitate. DOWN keeps the column, and scrolls in the last row.
UP, DOWN = "\x1b[A", "\x1bD"
SAVE_CURSOR, RESTORE_CURSOR = "\x1b7", "\x1b8"
INSERT_ROW, ERASE_ROW = "\x1b[L", "\r\x1b[K"
_STYLE = re.compile(r"\x1b\[[0-9;]*m")


class PromptLine:
    """The line of a terminal in which the user types."""

    def __init__(self, prompt: str, typed: Callable[[], str]) -> None:
        self._prompt = prompt
        self._typed = typed
        self._is_shown = True

    def leave(self) -> None:
        """Note that a command runs. Readline still has its line, but the cursor is below that."""
        self._is_shown = False

    def begin(self) -> None:
        """Clear the row for the next prompt. If keys were typed there during a command, readline shows them again."""
        print(ERASE_ROW, end="", flush=True)
        self._is_shown = True

    def above(self, text: str) -> str:
        """Return what to write, so that `text` appears above the prompt, and the cursor keeps its place there."""
        columns = shutil.get_terminal_size().columns
        typed = self._typed().rpartition("\n")[2] if self._is_shown else ""  # on macOS, a finished line stays there
        wrapped_rows = _width(self._prompt + typed) // columns
        controls = []
        for line in text.split("\n"):
            rows = max(1, math.ceil(_width(line) / columns))
            room = rows + wrapped_rows  # or the end of the prompt could be pushed off the screen
            controls += [DOWN * room, UP * room, SAVE_CURSOR]
            controls += [UP * wrapped_rows, INSERT_ROW * rows, f"\r{line}\n"]
            controls += [RESTORE_CURSOR, DOWN * rows]
        return "".join(controls)


def prompt_line(prompt: str) -> PromptLine | None:
    """Return the line of `prompt`; None without readline, or without a terminal that can move its cursor."""
    if not (is_terminal(sys.stdin) and is_terminal(sys.stdout)) or os.environ.get("TERM", "dumb") == "dumb":
        return None
    try:
        return PromptLine(prompt, import_module("readline").get_line_buffer)
    except ImportError:
        return None


def _width(text: str) -> int:
    """Return how many columns `text` takes."""
    letters = [letter for letter in _STYLE.sub("", text) if not unicodedata.combining(letter)]
    return sum(2 if unicodedata.east_asian_width(letter) in ("W", "F") else 1 for letter in letters)
