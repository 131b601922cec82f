"""Lets the shell, the quiz and `--step` ask in Jupyter, where `sys.stdin` is empty, and only `input()` works."""

import sys
from typing import TextIO, cast


def typed_lines(prompt: str = "") -> TextIO:
    """Return the stream of what the user types. A notebook shows `prompt` before its field for input."""
    is_in_notebook = str(getattr(input, "__module__", "")).startswith("ipykernel")
    if is_in_notebook and sys.stdin is sys.__stdin__:  # otherwise a program supplies the lines
        return cast(TextIO, _NotebookInput(prompt))
    return sys.stdin


class _NotebookInput:
    def __init__(self, prompt: str) -> None:
        self._prompt = prompt

    def isatty(self) -> bool:
        """Return True: like a terminal, a notebook shows what was typed."""
        return True

    def readline(self) -> str:
        """Return the next line; nothing if the notebook runs without a user, as it does in nbconvert."""
        try:
            return input(self._prompt) + "\n"
        except EOFError, NotImplementedError:
            return ""
