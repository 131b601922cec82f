"""Finds a Python that can run the project's tests."""

import importlib.util
import subprocess
import sys

from raft_threads.cli.hints import PROJECT, for_this_place, this_python
from raft_threads.server.system.platforms import PYTHON_IN_VENV, to_type

# Commands for every shell: PowerShell may not know `&&`.
INSTALL = ("python3 -m venv .venv", ".venv/bin/python -m pip install -q pytest pytest-timeout")


class ExerciseError(Exception):
    """The command can't continue. The text says in one line why, and what to do."""


class PytestMissing(ExerciseError):
    """No Python here has pytest. The text says how to install it."""


def python_with_pytest() -> str:
    """Return a Python that has pytest: this one, or that of the project's .venv. Raises PytestMissing."""
    if importlib.util.find_spec("pytest") is not None and importlib.util.find_spec("pytest_timeout") is not None:
        return sys.executable
    other = PROJECT / PYTHON_IN_VENV
    if (
        other.exists()
        and subprocess.run([other, "-c", "import pytest, pytest_timeout"], capture_output=True).returncode == 0
    ):
        return str(other)
    make_venv, install = INSTALL
    lines = make_venv.replace("python3", to_type([this_python()])), for_this_place(install)
    raise PytestMissing("\n   ".join([f"pytest is missing; in {PROJECT}, run:", *lines]))
