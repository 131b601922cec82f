"""A red `exercise raft` names the function that is wrong, however the learner has written the others."""

import ast
import re
from bdb import BdbQuit
from pathlib import Path
from unittest.mock import Mock

import pytest
from raft_mistakes import MISTAKES, file_with

from raft_threads.learn.exercises.exercise import functions_in
from raft_threads.learn.exercises.section_5 import check_stages, search
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, stages

pytestmark = pytest.mark.timeout(600)  # a check makes many runs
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


SENDS, LEARNS = "append_entries_for", "append_entries_reply"
ENTRIES, MATCH = "me.log[previous + 1 :]", "max(me.match_index[peer], match)"
# The function, our text, the learner's, and what the report says.
WRONG_TYPES = {
    "no colon": (SENDS, ENTRIES, "me.log[previous + 1]", r"entries=LogEntry\(.*must be a tuple or list"),
    "no term": (SENDS, "[previous].term", "[previous]", r"prev_log_term=LogEntry\(.*must be an int"),
    "a comma": (LEARNS, MATCH, f"{MATCH},", r"match_index\['n.'\] to \(1,\), but it must be an int"),
    "all entries at once": (
        "append_entries",
        "me.log.append(entry)",
        "me.log.append(request.entries)",
        r"me.log needs a LogEntry, but got the tuple \(LogEntry\(.*use me.log.extend",
    ),
    "only the command": (
        "apply",
        "[me.last_applied])",
        "[me.last_applied].command)",
        "needs a LogEntry, but got the bytes b'",
    ),
    "an index for an entry": (
        "append_entries",
        "g.append(entry)\n",
        "g.append(entry.index)\n",
        "LogEntry, but got the int 1 ",
    ),
    "a log of tuples": ("restart", 'saved["log"]', '[tuple(saved["log"])]', "needs a LogEntry, but got the tuple"),
    "no id": (SENDS, "me.id, previous", "me, previous", "leader_id=<n.*must be a server's id"),
    "None for a heartbeat": (SENDS, ENTRIES, f"{ENTRIES} or None", "entries=None, but"),
    "a generator": (SENDS, ENTRIES, f"(each for each in {ENTRIES})", "entries=<generator"),
    "a negative term": (SENDS, "[previous].term", "[previous].term or -1", "prev_log_term=-1, but .* 0 or more"),
    "a division": (LEARNS, "max(me.next_index[peer] - 1", "max(me.next_index[peer] / 2", r"next_index\S+ to 1\.\d"),
    "None for unknown": ("become_leader", "peer: 0", "peer: None", r"match_index\S+ to None, but it must be an int"),
}


@pytest.mark.parametrize(
    "slip", [*list(WRONG_TYPES)[:5], *(pytest.param(each, marks=pytest.mark.soak) for each in list(WRONG_TYPES)[5:])]
)
def test_a_value_of_the_wrong_type_is_named_with_its_field_and_what_it_must_be(blames, slip):
    function, ours, theirs, says = WRONG_TYPES[slip]
    said = blames(SOLVED.replace(ours, theirs), function)
    assert re.search(says, said) and set(re.findall(r"(\w+)\.py:", said)) == {"raft"}, said


@pytest.mark.soak
def test_other_types_that_do_no_harm_are_green(say):
    text = SOLVED.replace("peer: 0", "peer: 0.0").replace(ENTRIES, f"list({ENTRIES})")
    Path("raft.py").write_text(text, encoding="utf-8")
    assert say("run_demo.py exercise check .").code == 0


NEVER_GRANTS = SOLVED.replace("candidate_id\n        return True", "candidate_id")


def test_the_run_is_reported_if_the_search_for_the_wrong_function_fails(blames, monkeypatch):
    monkeypatch.setattr(check_stages, "first_wrong_function", Mock(side_effect=TypeError))
    assert "Liveness is violated" in blames(NEVER_GRANTS, "request_vote")


def test_leaving_the_debugger_during_that_search_ends_the_check(say, monkeypatch):
    monkeypatch.setattr(check_stages, "first_wrong_function", Mock(side_effect=BdbQuit))
    Path("raft.py").write_text(NEVER_GRANTS, encoding="utf-8")
    assert "stopped in the debugger" in say("run_demo.py exercise check .").err


MOVES_BOTH = SOLVED.replace("match = request.prev_log_index + len(request.entries)", "match = me.log.last_index")
COUNTS_ITSELF = SOLVED.replace("for server in me.servers)", "for server in me.peers) + 1")


@pytest.mark.parametrize(
    "text, function, says",
    [
        (NEVER_GRANTS, "request_vote", "so n2 gets the vote"),
        (SOLVED.replace(MATCH, "me.log.last_index"), LEARNS, "only up to the request's last entry"),
        pytest.param(MOVES_BOTH, LEARNS, "its match_index must be 1", marks=pytest.mark.soak),
        pytest.param(COUNTS_ITSELF, "advance_commit_index", "its own disk", marks=pytest.mark.soak),
    ],
    ids=["no return True", "match_index from our own log", "next_index, too", "the leader always counts"],
)
def test_the_small_case_is_shown_below_the_run(blames, text, function, says):
    assert re.search(f"The whole run: .* this call of {function}: .*{says}.* With our", blames(text, function))


@pytest.mark.soak
def test_a_next_index_of_0_is_forbidden_by_the_docstring_below_it(blames):
    text = SOLVED.replace("elif request.prev_log_index == me.next_index[peer] - 1:", "else:")
    said = blames(text.replace("= max(me.next_index[peer] - 1, me.match_index[peer] + 1)", "-= 1"), LEARNS)
    assert "] to 0, but" in said and "next_index must stay at least 1" in said
