"""An installed program names commands and pages that exist where it is installed."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from pages import ROOT

from raft_threads.cli import hints, installed
from raft_threads.cli.installed import for_this_place


@pytest.fixture(name="site", scope="module")
def installed_package(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with what pip installs: the package, its record, and the pages in their place."""
    prefix = tmp_path_factory.mktemp("prefix")
    site, pages = prefix / "lib", prefix / hints.DOCS
    shutil.copytree(ROOT / "raft_threads", site / "raft_threads", ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copytree(ROOT / "docs", pages)
    record = site / "raft_threads-0.dist-info"
    record.mkdir()
    (record / "METADATA").write_text("Metadata-Version: 2.1\nName: raft-threads\nVersion: 0\n")
    (record / "RECORD").write_text(f"../{hints.DOCS}/companion/README.md,,\n../{hints.DOCS}/README.md,,\n")
    return site


# What commands print, and a part of it.
SAID = {
    "rule F2.Leaders.4": "\n   raft-threads break F2.Leaders.4\n",
    "rule --help": "{docs}/rules.md lists the ids",
    "serve --help": "({docs}/production.md)",
    "story --help": "usage: raft-threads ",
    "--list": "For a first visit:\n  story ",
    "quiz --topic paxos": "raft-threads quiz: error: ",
}
# Runs each of its arguments as `python -m raft_threads` would.
PROGRAM = """
import contextlib, io, json, runpy, sys
said = {}
for command in sys.argv[1:]:
    sys.argv[1:] = command.split()
    out, err = (io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True) for _ in range(2))
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err), contextlib.suppress(SystemExit):
        runpy.run_module("raft_threads", run_name="__main__", alter_sys=True)
    said[command] = (out.buffer.getvalue() + err.buffer.getvalue()).decode("utf-8")
print(json.dumps(said))
"""


@pytest.fixture(name="said_by_all", scope="module")
def what_the_installed_program_prints(site: Path) -> dict[str, str]:
    """Run all commands in one new interpreter, in a directory of its own."""
    environment = {**os.environ, "PYTHONPATH": str(site), "COLUMNS": "300"}
    command = [sys.executable, "-c", PROGRAM, *SAID]
    done = subprocess.run(command, cwd=site.parent, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return dict(json.loads(done.stdout))


@pytest.mark.parametrize("command", SAID)
def test_commands_and_pages_are_those_of_this_place(site: Path, said_by_all: dict[str, str], command: str) -> None:
    said, says = said_by_all[command], SAID[command]
    assert says.replace("{docs}", str(site.parent.resolve() / hints.DOCS)) in said, said
    assert "run_demo" not in said


def test_texts_are_as_they_are_in_the_project_and_complete_elsewhere(monkeypatch: pytest.MonkeyPatch) -> None:
    text = "python3 -m pdb run_demo.py figure-4; run_demo.py --list; python3 run_demo.py lab (docs/lab.md); mydocs/x"
    assert installed.for_this_place(text) == text
    monkeypatch.setattr(installed, "is_project", lambda: False)
    monkeypatch.setattr(installed, "pages", lambda: "/pages")
    assert installed.for_this_place(text) == (
        "python3 -m pdb -m raft_threads figure-4; raft-threads --list; raft-threads lab (/pages/lab.md); mydocs/x"
    )


def test_texts_are_changed_only_while_a_command_prints_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """What `get` prints is a user's."""
    monkeypatch.setattr(installed, "is_project", lambda: False)
    out = sys.stdout
    with installed.texts_for_this_place():
        with installed.texts_for_this_place():  # `exercise run DIR lab` runs another command
            assert "write" in vars(out)
        assert "write" in vars(out)
    assert "write" not in vars(out)


def test_the_source_distribution_has_what_its_readme_begins_with() -> None:
    """The demo, and the tests with all files that they read."""
    lines = (ROOT / "MANIFEST.in").read_text().split()
    assert {"run_demo.py", "docs", "tests", ".ci/run", ".vscode/launch.json"} <= set(lines)
    folders = {path.parent.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("*.md")}
    assert all(f"= {folder}/*.md" in (ROOT / "setup.cfg").read_text() for folder in folders)


def test_a_users_own_folder_named_docs_keeps_its_name(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raft_threads.cli.installed.is_project", lambda: False)
    monkeypatch.setattr("raft_threads.cli.installed.pages", lambda: "/share")
    paths = "docs/run.trace /home/me/docs/notes.md"
    for ours in ("lab.md", "companion/", "my_raft.py"):
        assert for_this_place(f"{paths} (docs/{ours})") == f"{paths} (/share/{ours})"
