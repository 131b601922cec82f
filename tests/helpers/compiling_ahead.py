"""Uses a second core while pytest collects: half of that time goes into compiling files that have no bytecode yet."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path
from typing import NoReturn

import pytest
from all_cores import needs_one_process, usual_processes


@contextmanager
def compiling_ahead(config: pytest.Config) -> Iterator[None]:
    """If all tests are to run, let another process import them from the last file backwards, during the block."""
    runs_all_tests = config.args == config.getini("testpaths")
    processes = config.option.processes or usual_processes()
    if not runs_all_tests or processes < 2 or needs_one_process(config):
        yield
        return
    child = os.fork()
    if child == 0:
        import_and_exit(sorted(Path(config.args[0]).resolve().rglob("test_*.py"), reverse=True))
    try:
        yield
    finally:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)


def import_and_exit(files: list[Path]) -> NoReturn:
    """Import the `files`. pytest's hook rewrites their assertions, and leaves the bytecode for the first process."""
    try:
        for file in files:
            sys.path.insert(0, str(file.parent))
            with suppress(Exception, pytest.skip.Exception):  # the first process reports it
                import_module(file.stem)
            del sys.path[0]
    finally:
        os._exit(0)
