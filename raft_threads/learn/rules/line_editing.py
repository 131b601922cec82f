"""The up arrow and Tab at pdb's prompt: the history outlasts `back`, and Tab knows `cluster` in every function."""

import builtins
import json
import os
import sys
from typing import Any

# `back` starts the program again, and passes the history on in this variable.
VARIABLE = "RAFT_THREADS_HISTORY"
# The most lines that it passes on, because the system limits the size of a variable.
MOST_LINES = 500


def _editor_of(debugger: Any) -> Any:
    """Return what keeps the history: `readline`, or pdb's own editor since Python 3.15. None if Python has neither."""
    own = getattr(debugger, "pyrepl_input", None)
    return sys.modules.get("readline") if own is None else own.readline_wrapper


def pass_history_on(debugger: Any) -> None:
    """Leave the history of the up arrow for the program that replaces this one."""
    editor = _editor_of(debugger)
    if editor is not None:
        lines = [editor.get_history_item(number + 1) for number in range(editor.get_current_history_length())]
        os.environ[VARIABLE] = json.dumps(lines[-MOST_LINES:])


def take_history_over(debugger: Any) -> None:
    """Give the up arrow the history of the program that this one has replaced, if there was one."""
    editor = _editor_of(debugger)
    if editor is not None:
        for line in json.loads(os.environ.pop(VARIABLE, "[]")):
            editor.add_history(line)


def completions_of_cluster(text: str) -> list[str]:
    """Return what `text` may become, if it is the beginning of `cluster` or of an attribute of it.

    At a prompt, `cluster` is one of the builtins, which pdb does not complete after a command such as `p`.
    """
    *path, last = text.split(".")
    if path[:1] != ["cluster"]:
        return ["cluster"] if text and "cluster".startswith(text) else []
    value: object = builtins
    for name in path:
        value = getattr(value, name, None)
    return [".".join([*path, name]) for name in dir(value) if name.startswith(last) and (last or name[0] != "_")]
