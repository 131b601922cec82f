"""A copy of the project with an edit in its files, which other processes get too, unlike an `Edit` in place."""

import shutil
import subprocess
import sys

from processes import ROOT, environment


def copy_project(folder):
    shutil.copytree(ROOT / "raft_threads", folder / "raft_threads", ignore=shutil.ignore_patterns("*.pyc", "site"))
    shutil.copy(ROOT / "run_demo.py", folder)


def edit_copy(folder, file, old, new):
    path = folder / "raft_threads" / file
    assert old in path.read_text(encoding="utf-8")
    path.write_text(path.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")


def edited_copy(folder, file, old, new):
    copy_project(folder)
    edit_copy(folder, file, old, new)


def python_in(folder, *arguments, typed=None):
    settings = {**environment(), "PYTHONPATH": "", "PYTHONIOENCODING": "utf-8"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, env=settings, input=typed, capture_output=True, encoding="utf-8")


def run_in(folder, command, typed=None):
    """Run a command of the copy's `run_demo.py`."""
    return python_in(folder, "run_demo.py", *command.split(), typed=typed)
