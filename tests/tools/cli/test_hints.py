"""The commands that we suggest run, and the pages that we name exist: in a checkout, and once installed."""

import ast
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from pages import ROOT
from systems import needs_a_posix_shell, quoted

from raft_threads.cli import hints

# A history that is not linearizable. Its key and its value look like our own texts.
HISTORY = [
    {"process": 1, "type": kind, "f": operation, "key": "docs/a.md", "value": value}
    for operation, value in (("write", "1"), ("read", "run_demo.py"))
    for kind in ("invoke", "ok")
]
# These suggest other commands, or name pages.
QUICK = [
    "rule F2.Leaders.4",
    "figure-2",
    "exercise raft my",
    "exercise F2.Leaders.4 copy",
    "check-trace wrong.jsonl -o run.trace",
    "check-history history.jsonl",
    "step F2.Leaders.4 --help",
    *(f"{name} --help" for name in ("exercise", "check-raft", "serve", "story", "bench", "figure-16")),
    "--help",
]
SLOW = ["break F2.Leaders.3", "figure-8", "story --pace fast --clock virtual", "check-raft --time 0 python3 raft.py"]
# Runs each of its arguments as `python -m raft_threads` would.
PROGRAM = """
import contextlib, io, json, runpy, sys
said = {}
for command in sys.argv[1:]:
    sys.argv[1:] = command.split()
    out = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True)
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(out), contextlib.suppress(SystemExit):
        runpy.run_module("raft_threads", run_name="__main__", alter_sys=True)
    said[command] = out.buffer.getvalue().decode("utf-8")
print(json.dumps(said))
"""
# A path as a shell takes it: in quotes if it contains a space or a quote.
PATH = r"""(?:'(?:[^'\n]|'"'"')*|\S*)"""
# How a suggested command starts, and its arguments up to the words around it.
SUGGESTED = re.compile(
    r"(?:^ +|(?<!usage): +)"
    rf"({PATH}python[\d.]*'?\s+(?:-m\s+pdb\s+)?(?:{PATH}run_demo\.py'?|-m\s+raft_threads)|raft-threads)"
    r"\s+(?!\[)(.+?)(?= {3}| names |\. |\.?$)",
    re.MULTILINE,
)


class Place(NamedTuple):
    """Where a user types commands. `start` is how they start ours."""

    folder: Path
    environment: dict[str, str]
    start: str

    def typed(self, line: str) -> subprocess.Popen[str]:
        """Start a line of the shell."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(f"exec {line}", shell=True, cwd=self.folder, env=self.environment, text=True, **pipes)

    def says(self, *commands: str) -> dict[str, str]:
        """Return what each command prints. They share an interpreter, which is quicker."""
        command = [sys.executable, "-c", PROGRAM, *commands]
        done = subprocess.run(command, cwd=self.folder, env=self.environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return dict(json.loads(done.stdout))


def place_in(folder: Path, start: str, **variables: str) -> Place:
    """Put the files that our commands read into `folder`."""
    shutil.copy(ROOT / "tests/tools/your_raft/printed/vote-forgotten/all.jsonl", folder / "wrong.jsonl")
    shutil.copy(ROOT / "docs/my_raft.py", folder / "raft.py")
    (folder / "history.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in HISTORY), encoding="utf-8")
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    return Place(folder, {**environment, "COLUMNS": "1000", "BROWSER": "true", **variables}, start)


@pytest.fixture(name="installed", scope="module")
def installed_as_pip_does_it(tmp_path_factory: pytest.TempPathFactory) -> Place:
    """The package and its pages below one prefix, whose name has a `%`. To build a wheel would need the network."""
    prefix = tmp_path_factory.mktemp("prefix") / "100%"
    shutil.copytree(ROOT / "raft_threads", prefix / "lib" / "raft_threads")
    if sys.pycache_prefix:  # otherwise the bytecode was copied along
        ours, theirs = (Path(sys.pycache_prefix, *each.parts[1:], "raft_threads") for each in (ROOT, prefix / "lib"))
        shutil.copytree(ours, theirs, ignore=shutil.ignore_patterns("*.pyc.*"))  # those are just being written
    shutil.copytree(ROOT / "docs", prefix / hints.DOCS)
    return place_in(prefix.parent, f"{quoted(sys.executable)} -m raft_threads", PYTHONPATH=str(prefix / "lib"))


@pytest.fixture(name="said", scope="module")
def said_once_installed(installed: Place) -> dict[str, str]:
    return installed.says(*QUICK, "step F2.Leaders.4")


def suggestions_in(text: str) -> list[tuple[str, str]]:
    """Return the commands that `text` suggests: how each starts, and its arguments."""
    return [(" ".join(start.split()), arguments) for start, arguments in SUGGESTED.findall(text)]


def missing_pages(text: str, folder: Path) -> list[str]:
    """Return the pages that `text` names, and that can't be found from `folder`."""
    known = "|".join(re.escape(str(each)) for each in (folder, ROOT))  # these may contain spaces and brackets
    names = re.findall(rf"(?:{known})?[^\s(]*/[\w.-]+\.md", " ".join(text.split()))  # a line may end at such a space
    return [name for name in names if not (folder / name).exists()]


@needs_a_posix_shell
def test_once_installed_a_suggested_command_starts_this_python(installed: Place, said: dict[str, str]) -> None:
    found = {arguments: start for text in said.values() for start, arguments in suggestions_in(text)}
    assert {"break F2.Leaders.4", "exercise check my", "exercise raft my", "rule F2.Leaders.4"} <= set(found)
    (start,) = set(found.values())
    assert installed.typed(f"{start} --version").communicate()[0].startswith("raft-threads ")


def test_once_installed_we_name_only_pages_and_programs_that_exist(installed: Place, said: dict[str, str]) -> None:
    ours = "\n".join(text for command, text in said.items() if not command.startswith("check-history"))
    assert "/production.md" in ours and missing_pages(ours, installed.folder) == []
    assert "run_demo" not in ours


def test_once_installed_a_users_keys_and_values_are_printed_as_they_are(said: dict[str, str]) -> None:
    assert "docs/a.md" in said["check-history history.jsonl"] and "run_demo.py" in said["check-history history.jsonl"]


@pytest.mark.parametrize(
    "command",
    ["--help", "step F2.Leaders.4 --help", "exercise --help", "step F2.Leaders.4", "exercise F2.Leaders.4 copy"],
)
def test_once_installed_what_needs_a_checkout_says_so(said: dict[str, str], command: str) -> None:
    assert "needs a checkout" in " ".join(said[command].split())


@needs_a_posix_shell
def test_a_hint_in_a_checkout_works_from_any_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    assert hints.hint("lab", "trace", Path("my run")) == "python3 run_demo.py lab trace 'my run'"
    assert hints.hint("figure-8", pdb=True) == "python3 -m pdb run_demo.py figure-8"
    assert hints.page("lab.md") == "docs/lab.md"
    monkeypatch.chdir(tmp_path)
    assert subprocess.check_output(hints.hint("--version"), shell=True).startswith(b"raft-threads ")
    assert Path(hints.page("lab.md")).is_file()


@needs_a_posix_shell
@pytest.mark.parametrize("name", ["python3", f"python3.{sys.version_info.minor}", None])
def test_a_hint_starts_this_python_even_if_the_systems_is_too_old(name, tmp_path, monkeypatch):
    """`name` is what the shell calls this Python, if it finds it at all."""
    ours, systems = tmp_path / "ours", tmp_path / "systems"
    for folder in ours, systems:
        folder.mkdir()
    (systems / "python3").write_text("#!/bin/sh\necho too old", encoding="utf-8")
    (systems / "python3").chmod(0o755)
    if name:
        (ours / name).symlink_to(os.path.realpath(sys.executable))
    monkeypatch.setenv("PATH", f"{ours}:{systems}")
    line = hints.hint("--version")
    assert subprocess.check_output(line, shell=True).startswith(b"raft-threads ")
    assert line.startswith(f"{name or quoted(sys.executable)} ")


@needs_a_posix_shell
def test_raft_threads_is_suggested_only_if_the_shell_finds_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "raft-threads").touch(0o755)
    monkeypatch.setattr(hints, "is_project", lambda: False)
    monkeypatch.setattr(sys, "argv", [str(tmp_path / "raft-threads")])
    assert hints.hint("lab").endswith(" -m raft_threads lab")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert hints.hint("lab") == "raft-threads lab"


def test_no_text_spells_out_how_we_are_started() -> None:
    """Use `hint` or `prog`. Pages that we write, for the repository or the web, are about a checkout."""
    spelled = re.compile(r"run_demo\.py (?!in )[\w{-]|python3? -m (pdb|raft_threads)\b|^python3? run_demo")
    found = []
    for path in sorted((ROOT / "raft_threads").rglob("[!.]*.py")):
        source = path.read_text(encoding="utf-8")
        if path.stem in ("hints", "programs") or path.stem.startswith("write_") or "site" in path.parts[-3:]:
            continue
        if "run_demo" in source or " -m " in source:
            nodes = list(ast.walk(ast.parse(source)))
            docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
            texts = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
            found += [f"{path}:{text.lineno}" for text in texts if spelled.search(str(text.value))]
    assert found == []


@needs_a_posix_shell
@pytest.mark.soak
@pytest.mark.timeout(900)
@pytest.mark.parametrize("how", ["checkout", "wheel on the PATH", "wheel"])
def test_every_command_that_we_suggest_runs(how: str, tmp_path: Path) -> None:
    """Each in a shell of its own. pip builds the wheel, so this needs a package index."""
    place = place_in(tmp_path, f"python3 {quoted(ROOT / 'run_demo.py')}")
    if how != "checkout":
        programs = install_wheel(tmp_path)
        path = os.pathsep.join([*[str(programs)] * (how != "wheel"), os.environ["PATH"]])
        place = place_in(tmp_path, quoted(programs / "raft-threads"), PATH=path)
    ours = [command for command in (*QUICK, *SLOW) if not command.startswith("check-history")]
    said = "\n".join(place.typed(f"{place.start} {command}").communicate()[0] for command in ours)
    assert missing_pages(said, tmp_path) == []
    shutil.rmtree(tmp_path / "my")  # the refusal of other exercises suggests to make it
    lines = sorted({" ".join(each) for each in suggestions_in(said) if "./my-raft" not in each[1]}, reverse=True)
    assert len(lines) >= 10 and any(" pdb " in line for line in lines), said
    for line in lines:
        if line.endswith("exercise check my") and not (tmp_path / "my").exists():
            place.typed(f"{place.start} exercise raft my").communicate()
        there = place._replace(folder=ROOT) if f"{line}   (in {ROOT})" in said else place
        with there.typed(line.replace(" check-raft ", " check-raft --time 0 ")) as process:
            if " lab " in line:  # it serves until it is ended
                assert any("http://" in printed for printed in process.stdout), line
                process.terminate()
                continue
            printed = process.communicate("q\n")[0]
        is_not_written_yet = process.returncode == 1 and " exercise check " in line and "Traceback" not in printed
        assert process.returncode == 0 or is_not_written_yet or " step " in line and "(Pdb)" in printed, (line, printed)


# Taken before the tests get an empty home directory: pip may find its index only through the reader's.
FOR_PIP = dict(os.environ)


def install_wheel(folder: Path) -> Path:
    """Install the project in a new virtual environment, and return the directory with its programs."""
    source, programs = folder / "source", folder / "venv" / "bin"
    shutil.copytree(ROOT, source, ignore=shutil.ignore_patterns(".*", "build", "tests", "*.egg-info"))
    subprocess.run([sys.executable, "-m", "venv", programs.parent], check=True)
    subprocess.run([programs / "pip", "install", "-q", source], check=True, env=FOR_PIP)
    shutil.rmtree(source)
    return programs


def test_a_saved_page_names_the_installed_program_without_a_path(monkeypatch: pytest.MonkeyPatch) -> None:
    text = "python3 -m pdb run_demo.py lab; python3 run_demo.py lab"
    monkeypatch.setattr(hints, "NAMED_HERE", {})
    assert hints.for_this_place(text) == text
    monkeypatch.setattr(hints, "is_project", lambda: False)
    assert hints.for_this_place(text) == "python3 -m pdb -m raft_threads lab; raft-threads lab"


def test_the_source_distribution_has_what_its_readme_begins_with() -> None:
    """The demo, and the tests with all files that they read."""
    lines = (ROOT / "MANIFEST.in").read_text(encoding="utf-8").split()
    assert {"run_demo.py", "docs", "tests", ".ci/run", ".vscode/launch.json"} <= set(lines)
    folders = {path.parent.relative_to(ROOT).as_posix() for path in (ROOT / "docs").rglob("[!.]*.md")}
    assert all(f"= {folder}/*.md" in (ROOT / "setup.cfg").read_text(encoding="utf-8") for folder in folders)
