"""T1 to T7: `rule`, `break` and `step` work for them, and the pictures in docs/ are today's."""

import subprocess
import sys
from pathlib import Path

import pytest

from raft_threads.learn.rules.book.threads import FIRST_SERVER, THREAD_RULES
from raft_threads.learn.rules.thread_commands import run_without

ROOT = Path(__file__).parents[3]
each_rule = pytest.mark.parametrize("rule", THREAD_RULES.values(), ids=THREAD_RULES)


@each_rule
def test_the_seed_of_a_rule_gives_the_picture_in_the_docs(rule):
    """If not, give the rule the seed that `break` prints, and draw again with `break --diagram`."""
    text = FIRST_SERVER.read_text(encoding="utf-8")
    assert [text.count(each) for each in (*rule.edit, rule.stop)] == [1] * (len(rule.edit) + 1)
    seed, report = run_without(rule)
    assert (seed, report.rules) == (rule.seed, [rule.id]) and len(report.lines()) <= 25
    assert report.picture.svg(report.caption) == (ROOT / f"docs/pictures/{rule.id}.svg").read_text(encoding="utf-8")


def test_break_shows_the_edit_then_the_picture_and_then_the_same_seed_without_the_edit(say):
    code, out, _ = say("run_demo.py break t2")
    parts = ("98 + with self.changed:", "96  if role is not LEADER:", "between lines", "All checks pass")
    assert code == 0 and sorted(parts, key=out.index) == list(parts)


def test_rule_finds_them_by_a_word_and_shows_their_code(say):
    found = say("run_demo.py rule lock").out.splitlines()
    assert [line.split()[0] for line in found if "not in the paper" in line] == list(THREAD_RULES)
    assert "def ask_for_votes" in say("run_demo.py rule T3").out


@pytest.mark.soak
@each_rule
def test_step_stops_in_the_first_server_where_the_rule_matters(rule):
    command = [sys.executable, str(ROOT / "run_demo.py"), "step", rule.id]
    ended = subprocess.run(command, input="p 'holds', bool(" + rule.when + ")\nq\ny\n", capture_output=True, text=True)
    assert rule.stop in ended.stdout and "('holds', True)" in ended.stdout and ended.stderr == ""
