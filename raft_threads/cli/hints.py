"""Commands and pages that our texts suggest, spelled so that they work here: in a checkout, installed, on Windows."""

import os
import re
import shutil
import sys
from pathlib import Path

from raft_threads.server.system.platforms import NAMED_HERE, to_type

PROJECT = Path(__file__).resolve().parents[2]
NEEDS_CHECKOUT = "needs a checkout of the project's repository, because it runs the tests, which pip does not install"
DOCS = "share/doc/raft-threads"  # setup.cfg installs the pages there
COMMANDS = ((r"-m pdb run_demo\.py", "-m pdb -m raft_threads"), (r"(python3 )?\brun_demo\.py", "raft-threads"))
# By command: the words that must come before it. To repeat `figure-8` with a learner's code takes `exercise run DIR`.
WORDS_BEFORE: dict[str, tuple[str, ...]] = {}


def hint(*words: object, pdb: bool = False) -> str:
    """Return what to type to run one of our commands, like `python3 run_demo.py rule S6.4`; with `pdb`, in pdb."""
    in_pdb = ["-m", "pdb"] if pdb else []
    if is_project():
        start = [this_python(), *in_pdb, from_here("run_demo.py")]
    elif not pdb and is_on_the_path(sys.argv[0], "raft-threads"):
        start = ["raft-threads"]
    else:  # only this Python has the package
        start = ["python3" if is_on_the_path(sys.executable, "python3") else sys.executable]
        start += [*in_pdb, "-m", "raft_threads"]
    before = WORDS_BEFORE.get(str(words[0]), ()) if words else ()
    return to_type([*start, *before, *map(str, words)])


def this_python() -> str:
    """Return the shortest thing to type for this Python, or for the one behind its venv. `python3` may be too old."""
    ours = os.path.realpath(sys.executable)
    names = "python3", f"python3.{sys.version_info.minor}"
    found = (name for name in names if os.path.realpath(shutil.which(name) or os.devnull) == ours)
    return NAMED_HERE.get("python3") or next(found, sys.executable)


def runs_learners_code(command: str) -> bool:
    """Return whether `exercise run` has started `command`."""
    return command in WORDS_BEFORE


def prog(command: str) -> str:
    """Return the name of a command for its usage and its error messages, like `run_demo.py rule`."""
    return f"{'run_demo.py' if is_project() else 'raft-threads'} {command}"


def page(name: str) -> str:
    """Return where a file of the docs is, like `docs/lab.md` for `lab.md`."""
    return f"{pages()}/{name}"


def page_in_help(name: str) -> str:
    """Return the same for the help of an option, where argparse takes a `%` in the path for a placeholder."""
    return page(name).replace("%", "%%")


def for_this_place(text: str) -> str:
    """Return a fixed text of ours, like a script of the lab's page, with the names that commands and pages have here.

    It names no path to a command, so it can be saved and passed on. Never call it on a text with a user's data in it.
    """
    if not is_project():
        for there, here in COMMANDS:
            text = re.sub(there, here, text)
    text = re.sub(r"(?<![\w/\\-])docs/(?=[\w-]+\.(md|py)\b|companion/)", lambda _: page(""), text)
    for there, here in NAMED_HERE.items():
        text = re.sub(rf"(?<![\w./\\-]){re.escape(there)}(?!\S)", lambda _: here, text)
    return text


def is_on_the_path(file: str, name: str) -> bool:
    """Return whether typing `name` starts `file`. The folder counts, too: a venv's Python is a link to another."""
    found, ours = Path(shutil.which(name) or os.devnull), Path(file)
    return found.parent == ours.parent and found.resolve() == ours.resolve()


def is_project() -> bool:
    """Return whether this package is in a checkout of the project, and not installed elsewhere."""
    return os.path.exists(PROJECT / "run_demo.py")  # `Path.exists` raises if this user may not enter the folder


def pages() -> str:
    """Return the directory with the pages. pip puts them below the same prefix as the package."""
    if is_project():
        return from_here("docs")
    return str(next(filter(os.path.isdir, (prefix / DOCS for prefix in (PROJECT, *PROJECT.parents))), "docs"))


def from_here(path: str) -> str:
    """Return a path in the checkout so that it is found from the working directory."""
    return path if os.path.samefile(os.curdir, PROJECT) else str(PROJECT / path)
