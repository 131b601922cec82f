"""Texts name commands and pages as in the project's directory, on Linux and macOS.

Where the package is installed, both are elsewhere. And on Windows, commands have other names.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Callable

from raft_threads.cli.hints import is_project, pages
from raft_threads.server.system.platforms import NAMED_HERE

COMMANDS = (
    (r"-m pdb run_demo\.py", "-m pdb -m raft_threads"),
    (r"(python3 )?\brun_demo\.py", "raft-threads"),
)


@contextmanager
def texts_for_this_place() -> Iterator[None]:
    """Have everything that is printed name commands and pages that exist here."""
    changes = NAMED_HERE or not is_project()
    # A command that runs another one has done this already.
    streams = [stream for stream in (sys.stdout, sys.stderr) if changes and "write" not in vars(stream)]
    for stream in streams:
        setattr(stream, "write", partial(write, stream.write))
    try:
        yield
    finally:
        for stream in streams:
            delattr(stream, "write")


def write(write_as_it_is: Callable[[str], int], text: str) -> int:
    """Write `text` for this place."""
    return write_as_it_is(for_this_place(text))


def for_this_place(text: str) -> str:
    """Return `text` with the commands and pages that exist on this system, and where this package is."""
    if not is_project() and re.search(r"run_demo|docs/", text):
        for there, here in COMMANDS:
            text = re.sub(there, here, text)
        text = re.sub(r"(?<![\w/\\-])docs/(?=[\w-]+\.(md|py)\b|companion/)", lambda _: f"{pages()}/", text)
    for there, here in NAMED_HERE.items():
        text = re.sub(rf"(?<![\w./\\-]){re.escape(there)}(?!\S)", lambda _: here, text)
    return text
