"""An exercise tells what it needs, runs the tests of other rules too, and accepts what the paper says."""

import io
import textwrap

import pytest

from raft_threads.learn.exercises.exercise import PROJECT, all_exercises, emptied, functions_in, missing_in, read_source
from raft_threads.learn.exercises.rule_or_module.run_tests import check, stages_of
from raft_threads.learn.exercises.rule_or_module.scratch_copy import make_scratch
from raft_threads.learn.exercises.rule_or_module.stub_comments import with_comments

EXERCISES = all_exercises()
# Right answers of a reader who knows neither our optimizations, nor anything that comes after the rule's figure.
PLAIN_ANSWERS = {
    "F2.State.6": """
        state.role, state.leader_id, state.votes = Role.LEADER, state.id, {}
        for peer in state.peers:
            state.next_index[peer] = state.log.last_index + 1
            state.match_index[peer] = 0
        state.match_index[state.id] = state.log.saved_index
        append_no_op(state)
    """,
    "F2.AppendEntries.1": """
        election.adopt_newer_term(state, request.term)
        if request.term < state.current_term:
            return AppendEntriesReply(state.current_term, False)
        recognize_leader(state, request.leader_id)
        if state.log.term_at(request.prev_log_index) != request.prev_log_term:
            return AppendEntriesReply(state.current_term, False)
        delete_conflicting_entries(state.log, request.entries)
        append_new_entries(state.log, request.entries)
        follow_leader_commit(state, request.leader_commit, last_new_index(request))
        return AppendEntriesReply(state.current_term, True)
    """,
    "F2.AppendEntries.2": """
        if prev_log_index > log.last_index:
            return False
        return prev_log_index == 0 or log.entry_at(prev_log_index).term == prev_log_term
    """,
    "F2.AppendEntries.3": """
        for entry in entries:
            if entry.index <= log.last_index and log.entry_at(entry.index).term != entry.term:
                log.delete_from(entry.index)
    """,
    "F2.AppendEntries.4": """
        for entry in entries:
            if log.term_at(entry.index) is None:
                log.append(entry)
    """,
    "F2.AllServers.1": "return state.log.all_entries()[state.last_applied : state.commit_index][:max_entries]",
    "F2.Followers.2": """
        if isinstance(reply, AppendEntriesReply):
            return reply.term == request_term
        return reply.vote_granted
    """,
    "F2.Candidates.1.1": """
        state.current_term += 1
        state.role, state.leader_id = Role.CANDIDATE, None
        state.voted_for, state.votes = state.id, {state.id: True}
    """,
    "F2.Candidates.2": """
        if state.role is Role.CANDIDATE and sum(state.votes.values()) > len(state.servers) // 2:
            become_leader(state)
    """,
    "F2.Candidates.3": "state.role, state.leader_id, state.votes = Role.FOLLOWER, leader_id, {}",
    "F2.Leaders.3.2": "state.next_index[peer] -= 1",
    "F2.Leaders.4": """
        for n in range(state.commit_index + 1, state.log.last_index + 1):
            stored = sum(state.match_index[server] >= n for server in state.servers)
            if stored > len(state.servers) // 2 and state.log.entry_at(n).term == state.current_term:
                state.commit_index = n
    """,
    "F13.Followers.1": """
        if isinstance(reply, (AppendEntriesReply, InstallSnapshotReply)):
            return reply.term == request_term
        return reply.vote_granted
    """,
}


def stubs_of(name):
    exercise = EXERCISES[name]
    text = read_source(PROJECT / exercise.path)
    return with_comments(emptied(text, exercise.functions), text, exercise.functions)


def test_a_stub_tells_what_our_function_sets_and_calls(tmp_path):
    exercise = EXERCISES["F2.Candidates.3"]
    make_scratch(exercise, tmp_path)
    assert (
        "    # Ours sets: state.extensions.pre_votes, state.leader_id\n"
        "    # Ours calls: election.become_follower\n"
        '    raise NotImplementedError("to be written: recognize_leader")\n'
    ) in read_source(tmp_path / exercise.path)


@pytest.mark.parametrize(
    ("name", "line"),
    [
        ("F2.Leaders.3.1", "    # Ours sets: state.match_index, state.next_index"),
        ("S6.9", "    # Ours sets: catch_up.caught_up"),
        ("F2.AllServers.1", "    # Ours calls: state.log.entries_between"),
        ("sessions", "        # Ours sets: self._table"),
    ],
    ids=["an item of a dictionary", "a member of a set", "not Python's own min", "in a method"],
)
def test_the_comment_is_derived_from_our_code(name, line):
    assert line in stubs_of(name).splitlines()


@pytest.mark.parametrize("name", EXERCISES)
def test_a_stub_with_its_comment_is_not_written_yet(name):
    names = EXERCISES[name].functions
    assert missing_in(functions_in(stubs_of(name)), names) == list(names)


@pytest.mark.parametrize(
    ("name", "pattern"), [("F2.AllServers.1", "test_section_5*.py"), ("S8.5", "test_section_*.py")]
)
def test_the_last_stage_has_the_tests_of_other_rules_and_of_whole_servers(name, pattern):
    _, last = stages_of(EXERCISES[name], EXERCISES[name].functions)[-1]
    expected = {*PROJECT.glob(f"tests/paper/{pattern}"), *PROJECT.glob(f"tests/cluster/{pattern}")}
    assert expected <= {PROJECT / path for path in last}


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", PLAIN_ANSWERS)
def test_an_answer_that_only_follows_the_paper_is_green(name, tmp_path):
    exercise, said = EXERCISES[name], io.StringIO()
    make_scratch(exercise, tmp_path)
    body = textwrap.indent(textwrap.dedent(PLAIN_ANSWERS[name]), "    ")
    text = emptied(read_source(PROJECT / exercise.path), exercise.functions, "BODY")
    (tmp_path / exercise.path).write_text(text.replace("    BODY", body), encoding="utf-8")
    assert check(exercise, tmp_path, said), said.getvalue()
