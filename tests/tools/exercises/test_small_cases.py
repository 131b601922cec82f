"""`exercise raft` calls each function on all small cases. That finds what no run meets, and accuses no sound answer.

A model wrote the files in `sound_answers` from the paper and the docstrings, without a look at our solution.
"""

from pathlib import Path

import pytest
from raft_mistakes import MISTAKES, RIGHT, file_with

from raft_threads.learn.exercises.section_5 import check_stages
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile
from raft_threads.learn.exercises.section_5.search import first_trouble
from raft_threads.learn.exercises.section_5.try_cases import first_wrong_case

SOLVED = SOLUTION.read_text(encoding="utf-8")
SOUND = [SOLUTION, *sorted(Path(__file__).with_name("sound_answers").glob("*.py"))]


def wrong_case_in(text, directory, *names):
    """Return the first wrong case of the functions `names`, or of all; or nothing."""
    (directory / "raft.py").write_text(text, encoding="utf-8")
    functions = Functions(RaftFile(directory))
    functions.use(functions.file.written)
    found = first_wrong_case(functions, names or functions.file.written)
    return "" if found is None else found[1].detail


@pytest.fixture
def check_with(say, monkeypatch):
    """Call it to check a mistake, without the runs with faults. The long tests make the whole check of each."""
    monkeypatch.setattr(check_stages, "first_trouble", lambda at_random, schedules=(): first_trouble(False, schedules))

    def check(mistake):
        Path("raft.py").write_text(file_with(mistake), encoding="utf-8")
        code, out, _ = say("run_demo.py exercise check .")
        assert code == 1 and f"With our {MISTAKES[mistake][0]} in place of yours" in out
        return " ".join(out.split())

    return check


@pytest.mark.parametrize(
    "mistake, log", [("conflicts with the request's term", "[1/1 2/1]"), ("conflicts with its last term", "[1/1 2/2]")]
)
def test_a_late_request_that_deletes_an_entry_is_shown_with_state_message_result_and_rule(check_with, mistake, log):
    said = check_with(mistake)
    assert f"role=FOLLOWER, current_term=2, voted_for=None, log={log}" in said
    assert "AppendEntries(term=2, leader_id=n2, prev_log_index=0, prev_log_term=0, entries=[1/1]" in said
    assert "returns True changes log=[1/1] " in said
    assert "F2.AppendEntries.3: no entry conflicts" in said


def test_a_candidate_must_win_if_each_vote_of_a_bare_majority_arrives_once(check_with):
    said = check_with("looks for a majority before it adds the vote")
    assert "each message arrives once" in said and "n1, which has the votes of a majority, becomes leader" in said
    assert said.index("The whole run") < said.index("can make this call"), "the story of a run comes first"


@pytest.mark.parametrize("mistake", [each for each in MISTAKES if each != "endless loop"])
def test_the_cases_alone_find_each_typical_mistake(tmp_path, mistake):
    function = MISTAKES[mistake][0]
    assert wrong_case_in(file_with(mistake), tmp_path, "restart" if function == "to_save" else function)


@pytest.mark.parametrize("choice", RIGHT)
def test_no_case_accuses_another_choice(tmp_path, choice):
    function = RIGHT[choice][0]
    assert not wrong_case_in(file_with(choice), tmp_path, "restart" if function == "to_save" else function)


def test_a_vote_that_is_not_granted_again_gets_a_hint_about_equal_ids(tmp_path):
    said = wrong_case_in(file_with("compares ids with is"), tmp_path, "request_vote")
    assert "compare ids with `==`, not `is`" in " ".join(said.split())


def test_a_follower_that_voted_for_the_loser_is_shown_in_a_cluster_where_that_can_happen(check_with):
    said = check_with("rejects a leader that it voted against")
    assert "voted_for=n3, log=[]" in said and "servers=[n1 n2 n3 n4 n5]" in said and "so n1 must accept" in said


def test_a_second_vote_is_shown_after_a_vote_for_another_server(tmp_path):
    assert "voted_for=n3" in wrong_case_in(file_with("votes for every candidate"), tmp_path, "request_vote")


def test_a_candidate_that_fills_next_index_is_told_to_set_its_role_first(tmp_path):
    text = SOLVED.replace("me.role = LEADER", 'me.next_index["n2"] = 1')
    assert "set me.role first" in " ".join(wrong_case_in(text, tmp_path, "become_leader").split())


def test_become_leader_gets_a_candidate_even_if_its_caller_has_set_the_role(tmp_path):
    text = SOLVED.replace("me.role = LEADER", "assert me.role is CANDIDATE; me.role = LEADER")
    text = text.replace("    become_leader(me)", "    me.role = LEADER; become_leader(me)")
    assert not wrong_case_in(text, tmp_path, "request_vote_reply")


@pytest.mark.parametrize("before", ["", "me.role = LEADER; "])
def test_a_leader_must_not_be_elected_twice(tmp_path, before):
    text = SOLVED.replace("me.role is CANDIDATE and", "me.role is not FOLLOWER and")
    text = text.replace("    become_leader(me)", f"    {before}become_leader(me)")
    assert "but becomes leader again" in wrong_case_in(text, tmp_path, "request_vote_reply")


@pytest.mark.parametrize(
    "entry, advice", [("[-1]", "use me.log.last_index and me.log.last_term"), (".pop()", "this log is empty")]
)
def test_a_log_that_is_taken_for_a_list_says_what_is_wrong(tmp_path, entry, advice):
    text = SOLVED.replace("(me.log.last_term,", f"(me.log{entry}.term,")
    assert advice in " ".join(wrong_case_in(text, tmp_path, "is_up_to_date").split())


def test_a_function_may_rely_on_what_the_learners_own_election_has_left(tmp_path):
    notes = "me.role = LEADER; me.votes = set(); FIRST[me] = me.log.last_index + 1"
    text = SOLVED.replace("me.role = LEADER", notes) + "FIRST = {}\n"
    text = text.replace("me.log[n].term == me.current_term", "n >= FIRST[me]")
    text = text.replace("if me.role is CANDIDATE and", "if me.votes and me.role is not FOLLOWER and")
    assert not wrong_case_in(text, tmp_path, "request_vote_reply", "advance_commit_index")


@pytest.mark.parametrize("field, rule", [("role", "must restart as a follower"), ("last_applied", "F2.State.5")])
def test_volatile_state_must_not_survive_a_restart(tmp_path, field, rule):
    text = SOLVED.replace("me.log}", f'me.log, "more": me.{field}}}') + f'    me.{field} = saved["more"]\n'
    assert rule in wrong_case_in(text, tmp_path, "restart")


@pytest.mark.parametrize("answer", SOUND, ids=lambda path: path.stem)
def test_no_case_accuses_a_sound_answer(tmp_path, answer):
    """The assertions in defensive.py also fail on a case that a correct cluster can't reach."""
    assert not wrong_case_in(answer.read_text(encoding="utf-8"), tmp_path)


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("answer", SOUND, ids=lambda path: path.stem)
def test_a_sound_answer_passes_the_whole_check(say, answer):
    Path("raft.py").write_bytes(answer.read_bytes())
    code, out, _ = say("run_demo.py exercise check .")
    assert code == 0 and "This is Raft." in out
