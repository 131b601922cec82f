"""VS Code and pytest-xdist collect the tests in one process, and run them by their ids in another."""

import json
import subprocess
import sys

import pytest
from processes import ROOT


@pytest.mark.timeout(300)
def test_two_processes_collect_the_same_ids():
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "", "-p", "no:cacheprovider"]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE) as one:
        other = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE).stdout
        outputs = one.communicate()[0], other
    first, second = ([line for line in output.splitlines() if b"::" in line] for output in outputs)
    assert len(first) > 4000 and first == second


def test_vs_code_knows_that_the_tests_are_pytests():
    settings = json.loads((ROOT / ".vscode" / "settings.json").read_text(encoding="utf-8"))
    assert settings["python.testing.pytestEnabled"] is True


def test_vs_code_finds_the_helpers_that_tests_import():
    settings = json.loads((ROOT / ".vscode" / "settings.json").read_text(encoding="utf-8"))
    assert any((ROOT / folder / "by_hand.py").is_file() for folder in settings["python.analysis.extraPaths"])


def test_the_files_that_vs_code_is_to_skip_exist():
    entries = json.loads((ROOT / ".vscode" / "launch.json").read_text(encoding="utf-8"))["configurations"]
    paths = {rule["path"].removeprefix("${workspaceFolder}/") for entry in entries for rule in entry.get("rules", ())}
    assert [path for path in paths if not (ROOT / path.removesuffix("/**")).exists()] == []
