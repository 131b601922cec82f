"""docs/debugging.md can be followed literally: what it types into pdb is typed, and the answers are compared."""

import doctest
import json
import re
import shlex
import sys
from pathlib import PurePosixPath

import pytest
from processes import ROOT
from terminals import Terminal

PAGE = (ROOT / "docs" / "debugging.md").read_text(encoding="utf-8")
# A command that is typed into a shell, and the sessions with pdb that follow it.
STARTS = re.findall(
    r"^```\n(?:python3|\.venv/bin/python) (-m pdb .*|-m pytest .*|run_demo\.py step .*)\n```$"
    r"((?:(?!^```\n(?:python3|\.venv)).*\n)*)",
    PAGE,
    flags=re.MULTILINE,
)
LEAVE_OUT = doctest.ELLIPSIS | doctest.NORMALIZE_WHITESPACE
LAUNCH = json.loads((ROOT / ".vscode" / "launch.json").read_text(encoding="utf-8"))["configurations"]


def without_what_changes(answer: str) -> str:
    """Return an answer without line numbers, which every change of the code moves, and without pytest's own lines."""
    answer = re.sub(r"^>{3,} PDB .* >{3,}$", "", answer, flags=re.MULTILINE)
    return re.sub(r"(?<=\.py)(\([\d.]+\)|:\d+)", "", answer)


def session(command: str, text: str):
    """test_stepping_commands.py also starts a figure in pdb, and runs `step`."""
    name = command.split()[-1]
    return pytest.param(command, text, id=name, marks=[pytest.mark.repeats] * (name in ("figure-8", "F2.Leaders.4")))


@pytest.mark.parametrize("command, text", [session(*start) for start in STARTS])
def test_what_the_page_says_can_be_typed_and_is_answered_as_it_says(command: str, text: str) -> None:
    """From an election to Fig. 8, and to the rule that forbids to commit by counting (§5.4.2)."""
    sessions = "".join(re.findall(r"^```pdb\n(.*?)^```$", text, re.DOTALL | re.MULTILINE))
    exchanges = re.findall(r"^\(Pdb\) (.*)\n((?:(?!\(Pdb\)).*\n)*)", sessions, re.MULTILINE)
    assert len(exchanges) > 3 and exchanges[-1][0] == "q"
    with Terminal([sys.executable, *shlex.split(command)]) as terminal:
        first, before = without_what_changes(terminal.prompt()), without_what_changes(sessions.partition("(Pdb)")[0])
        assert doctest.OutputChecker().check_output(before or "...", first, LEAVE_OUT), f"it begins with:\n{first}"
        for typed, expected in exchanges:
            if typed == "q":
                terminal.type(typed)
                is_a_test = "pytest" in command or " step " in command
                assert terminal.end() == (2 if is_a_test else 0), "it was left"
                assert "Traceback" not in terminal.text or is_a_test
                break
            answer, expected = without_what_changes(terminal.ask(typed)), without_what_changes(expected)
            assert doctest.OutputChecker().check_output(expected, answer, LEAVE_OUT), f"{typed} says:\n{answer}"


def test_the_page_begins_with_the_readmes_command() -> None:
    assert f"\n.venv/bin/python {STARTS[0][0]}\n" in (ROOT / "README.md").read_text(encoding="utf-8")


def test_the_page_names_the_entries_of_launch_json() -> None:
    """Each entry for the simulator starts what exists, shows what is printed, and leaves out the machinery."""
    entries = [entry for entry in LAUNCH if entry["name"].startswith(("Figure", "Simulator"))]
    assert len(entries) == 4
    for entry in entries:
        assert f'"{entry["name"]}"' in " ".join(PAGE.split())
        folders = {PurePosixPath(rule["path"]).parent for rule in entry["rules"]}
        assert folders == {PurePosixPath("${workspaceFolder}/raft_threads/learn/simulation")}
        if entry.get("module") == "pytest":
            assert {"-s", "--timeout"} <= set(entry["args"])
        for argument in entry["args"]:
            assert not argument.endswith(".py") or (ROOT / argument).exists()


def test_the_entries_of_launch_json_work_on_every_system() -> None:
    """The chosen interpreter runs them, and no path is one of Linux."""
    assert not re.search(r'"python"|"/|\.venv', json.dumps(LAUNCH))
