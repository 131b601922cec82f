"""A failed test ends with its servers, its rule and the commands to try. The run names the rule that was edited."""

import os
import shutil
import subprocess
import sys

import pytest
from processes import ROOT

from raft_threads.learn.rules import RULES

BROKEN = """
from raft_threads.learn.rules import RULES

left_out = RULES["F2.Leaders.4"].left_out()
left_out.__enter__()
"""


def test_a_failed_test_teaches_its_rule(tmp_path):
    """Here the rule of §5.4.2 is left out."""
    (tmp_path / "broken.py").write_text(BROKEN, encoding="utf-8")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "broken", "-p", "no:cacheprovider"]
        + ["tests/paper/test_section_5_4_2_committing_from_previous_terms.py"],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": f"{ROOT}{os.pathsep}{tmp_path}"},
        capture_output=True,
        text=True,
    )

    assert "\nn1 leader, term 4  [1] [2]  commit_index 2\n" in done.stdout
    assert "run_demo.py step F2.Leaders.4\n" in done.stdout
    assert "run_demo.py break F2.Leaders.4\n" in done.stdout


SLIPS = {
    "F2.RequestVote.2.2": ("election.py", "last_log_index) >= (log", "last_log_index) > (log"),
    "F2.Leaders.4": ("replication.py", " and state.log.term_at(n) == state.current_term:", ":"),
    "no rule": ("log.py", "last_term = entry.index, entry.term", "last_term = entry.index, 0"),
}


@pytest.mark.skipif(not shutil.which("git"), reason="without git, a run names no rule")
@pytest.mark.parametrize(
    "rule", [*list(SLIPS)[:1], *(pytest.param(each, marks=pytest.mark.repeats) for each in list(SLIPS)[1:])]
)
def test_a_run_that_fails_names_the_rule_that_was_edited_or_none(tmp_path, rule):
    """After the first slip, all tests of "increment currentTerm" fail, and only some of the edited rule's."""
    for folder in ("raft_threads", "tests/helpers", "tests/paper"):
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns("__pycache__"))
    for file in ("setup.cfg", "tests/conftest.py"):
        shutil.copy(ROOT / file, tmp_path / file)
    file, right, wrong = SLIPS[rule]
    path = tmp_path / "raft_threads" / file
    git = ["git", "-c", "user.name=A", "-c", "user.email=a@example.com", "-c", "commit.gpgsign=false"]
    for words in (["init", "-q"], ["add", str(path)], ["commit", "-qm", "Begin"]):
        subprocess.run([*git, *words], cwd=tmp_path, check=True, capture_output=True)
    path.write_bytes(path.read_bytes().replace(right.encode(), wrong.encode()))  # the other lines keep their ends

    tests = [str(each) for each in (tmp_path / "tests" / "paper").glob("test_section_5_[24]*.py")]
    done = subprocess.run([sys.executable, "-m", "pytest", "-q", *tests], cwd=tmp_path, capture_output=True, text=True)

    named = [name for name in RULES if f", {name}: " in done.stdout.partition("Look first")[2]]
    assert done.returncode == 1 and named == [rule] * (rule in RULES)
