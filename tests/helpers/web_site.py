"""The web site, written once for all tests, with the runs that they play; and a server for it on this machine."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from pages import ROOT

from raft_threads.learn.lab.web import LocalServer, serving
from raft_threads.learn.site import preview

# `.ci/run` installs Pyodide there. $PYODIDE can name another folder.
PYODIDE = Path(os.environ.get("PYODIDE", ROOT / ".venv-dev" / "node_modules" / "pyodide"))
HAS_PYODIDE = (PYODIDE / "pyodide.mjs").is_file()
# A test clicks at once, so it needs no later ones.
PLAYED = re.compile(r"front(-[a-z-]+-[23]\d{5})?$|figure-[89]$|leader-crash$|F2\.(RequestVote\.2\.1|Leaders\.4)\b")


class Files(preview.Files):
    """Serves files, perhaps with a policy, with other types than browsers need, or without one of them."""

    def __init__(self, *arguments: Any, policy: str, types: dict[str, str], missing: str, **more: Any) -> None:
        self.policy, self.missing = policy, missing
        self.extensions_map = {**self.extensions_map, **types}
        super().__init__(*arguments, **more)

    def translate_path(self, path: str) -> str:
        return super().translate_path("/nowhere" if path == self.missing else path)

    def end_headers(self) -> None:
        self.send_header("Content-Security-Policy", self.policy)
        super().end_headers()


def write_site(directory: Path, all_of_it: bool = False) -> None:
    """Write the site with the runs that tests play, or with all, and Pyodide if it is here."""
    pytest.importorskip("markdown_it", reason="the site needs markdown-it-py: pip install '.[site]'")
    from raft_threads.learn.site.command import PYODIDE as ELSEWHERE
    from raft_threads.learn.site.command import write
    from raft_threads.learn.site.recordings import all_runs

    runs = [each for each in all_runs() if all_of_it or PLAYED.match(each.name)]
    write(directory, "https://raft.example/", str(PYODIDE) if HAS_PYODIDE else ELSEWHERE, runs, jobs=1)


@contextmanager
def served(directory: Path, policy: str = "", types: dict[str, str] = {}, missing: str = "") -> Iterator[str]:
    """Serve a folder on this machine, and return its address."""
    server = LocalServer(0, partial(Files, directory=str(directory), policy=policy, types=types, missing=missing))
    with serving(server):
        yield server.url


@contextmanager
def local_lab() -> Iterator[str]:
    """Start `run_demo.py lab`, and return its address."""
    command = [sys.executable, "run_demo.py", "lab", "--port", "0"]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as lab:
        assert lab.stdout is not None
        try:
            yield lab.stdout.readline().split()[0]
        finally:
            lab.terminate()
