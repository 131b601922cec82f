"""A red `exercise raft` names the function that is wrong, however the learner has written the others."""

import ast
import re
from pathlib import Path

import pytest
from raft_mistakes import MISTAKES, file_with

from raft_threads.learn.exercises.exercise import functions_in
from raft_threads.learn.exercises.section_5 import search
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, stages

SOLVED = SOLUTION.read_text(encoding="utf-8")
ANSWERS = {path.stem: path for path in sorted(Path(__file__).with_name("sound_answers").glob("*.py"))}
QUICK = [("literal", "truncates always"), ("unusual", "commit_index falls with a late request")]
PAIRS = [(answer, mistake) for answer in ANSWERS for mistake in MISTAKES]


def planted(text, *changes):
    """Return a file whose functions are replaced by those with these changes. A later definition wins."""
    for change in changes:
        changed = functions_in(file_with(change))
        name = MISTAKES[change][0]
        # These two must agree on the names in their dict.
        for each in ("to_save", "restart") if name in ("to_save", "restart") else [name]:
            text += f"\n\n{ast.unparse(changed[each])}\n"
    return text


@pytest.fixture
def blames(say):
    """Call it to check that a file is red at this function and its stage. It returns what was said."""

    def check(text, function):
        Path("raft.py").write_text(text, encoding="utf-8")
        code, out, _ = say("run_demo.py exercise check .")
        stage = next(stage for stage in stages() if function in stage.functions)
        assert code == 1 and f"With our {function} in place of yours" in out and f"{stage.title}: RED" in out, out
        return " ".join(out.split())

    return check


@pytest.mark.parametrize(
    "answer, mistake", [pair if pair in QUICK else pytest.param(*pair, marks=pytest.mark.soak) for pair in PAIRS]
)
def test_a_mistake_in_a_sound_answer_is_blamed_on_its_own_function(blames, answer, mistake):
    function = MISTAKES[mistake][0]
    said = blames(planted(ANSWERS[answer].read_text(encoding="utf-8"), mistake), function)
    assert set(re.findall(r"(\w+) (?:lowers|changes|sets) me\.", said)) <= {function}


def test_a_plain_way_to_back_up_is_not_blamed_for_a_follower_that_always_truncates(blames):
    text = planted(file_with("backs up by one, whatever the reply answers"), "truncates always")
    assert "The whole run" in blames(text, "append_entries")


def test_a_to_save_that_asserts_a_sane_server_is_not_blamed_for_restart(blames):
    blames(ANSWERS["defensive"].read_text(encoding="utf-8").replace('saved["vote"]', "None"), "restart")


def test_a_to_save_that_wraps_the_log_in_an_object_is_not_blamed_for_restart(blames):
    text = SOLVED.replace("me.log}", "Disk(me.log)}").replace('saved["log"]', 'saved["log"].log')
    text += "class Disk:\n    def __init__(self, log):\n        self.log = log\n"
    blames(text.replace('saved["voted_for"]', "None"), "restart")


def test_the_search_for_the_wrong_function_passes_over_prints_and_breakpoints(blames, monkeypatch):
    """Otherwise a learner would have to continue through thousands of cases. The run fails in term 1."""
    stops = []
    monkeypatch.setattr("sys.breakpointhook", stops.append)
    text = SOLVED.replace("    if term >", "    breakpoint(term); print(f'<{term}>')\n    if term >")
    said = blames(planted(text, "next_index starts at 0"), "become_leader")
    assert set(stops) == {1} and "<1>" in said and "<2>" not in said


def test_the_case_is_shown_if_our_function_would_not_mend_the_run(blames):
    """The run fails because of stage 2, but stage 1 is not green."""
    text = planted(SOLVED, "compares ids with is", "next_index starts at 0")
    said = blames(text, "request_vote")
    assert "this call of request_vote" in said and "The whole run" not in said


def test_a_stage_that_fails_only_in_a_run_comes_before_a_wrong_case_of_a_later_stage(blames):
    """In the small cases, the server is always n1."""
    text = SOLVED.replace("return reply.vote_granted", 'return reply.vote_granted and me.id == "n1"')
    blames(planted(text, "conflicts with its last term"), "restarts_timer")


def test_the_small_cases_come_before_the_random_faults(blames, monkeypatch):
    monkeypatch.setattr(search, "simulate", lambda seed: pytest.fail("random faults came first"))
    text = SOLVED.replace("prev_log_index > me.log.last_index", "prev_log_index not in (0, me.log.last_index)")
    assert "fits its log at prev_log_index, so n1 must accept" in blames(text, "append_entries")
