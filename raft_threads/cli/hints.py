"""Commands and pages that our texts suggest, spelled so that they work here: in a checkout, installed, on Windows."""

from __future__ import annotations

import os
import shutil
import sys
from functools import lru_cache
from pathlib import Path

from raft_threads.server.system.platforms import NAMED_HERE, to_type

PROJECT = Path(__file__).resolve().parents[2]
DOCS = "share/doc/raft-threads"  # setup.cfg installs the pages there


def hint(*words: object, pdb: bool = False) -> str:
    """Return what to type to run one of our commands, like `python3 run_demo.py rule S6.4`; with `pdb`, in pdb."""
    in_pdb = ["-m", "pdb"] if pdb else []
    if is_project():
        script = "run_demo.py" if os.path.realpath(os.curdir) == str(PROJECT) else str(PROJECT / "run_demo.py")
        start = [NAMED_HERE.get("python3", "python3"), *in_pdb, script]
    elif not pdb and is_on_the_path(sys.argv[0], "raft-threads"):
        start = ["raft-threads"]
    else:  # only this Python has the package
        start = ["python3" if is_on_the_path(sys.executable, "python3") else sys.executable]
        start += [*in_pdb, "-m", "raft_threads"]
    return to_type([*start, *map(str, words)])


def prog(command: str) -> str:
    """Return the name of a command for its usage and its error messages, like `run_demo.py rule`."""
    return f"{'run_demo.py' if is_project() else 'raft-threads'} {command}"


def page(name: str) -> str:
    """Return where a file of the docs is, like `docs/lab.md` for `lab.md`."""
    return f"{'docs' if is_project() else pages()}/{name}"


def is_on_the_path(file: str, name: str) -> bool:
    """Return whether the shell finds a program `name`, in the folder of `file`."""
    found = shutil.which(name)
    return found is not None and Path(found).parent == Path(file).parent


def is_project() -> bool:
    """Return whether this package is in the project's directory, and not installed elsewhere."""
    return (PROJECT / "run_demo.py").exists()


@lru_cache(maxsize=None)
def pages() -> str:
    """Return the directory with the installed pages, or `docs` if there is none."""
    from importlib import metadata  # slow, and rarely needed

    try:
        files = metadata.files("raft-threads") or []
    except metadata.PackageNotFoundError:
        files = []
    found = (Path(str(file.locate())).resolve().parent for file in files if str(file).endswith(f"{DOCS}/README.md"))
    return str(next(found, "docs"))
