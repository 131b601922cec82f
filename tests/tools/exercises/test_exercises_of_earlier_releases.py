"""The exercise folders that an earlier release has made can still be checked."""

import shutil
from pathlib import Path

import pytest
from commands_in_process import Say
from processes import run_code
from scratch_copies import EXERCISES, WHOLE_CHECK, run_only_stage

from raft_threads.learn.exercises.earlier_folders import RULE_OF_EXERCISE
from raft_threads.learn.exercises.rule_or_module.scratch_copy import exercise_in
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile

# Solutions in the files of an earlier release, which had other names for modules, fields and methods.
OF_AN_EARLIER_RELEASE = {
    "begin-election": (
        "election",
        """
from raft_threads.state import Role, State

def begin_election(state: State, told_to_stand: bool = False) -> None:
    state.current_term += 1
    state.role, state.leader_id, state.voted_for = Role.CANDIDATE, None, state.id
    state.votes = {state.id: True}
    state.pre_votes, state.told_to_stand = None, told_to_stand
""",
    ),
    "append-entries-request": (
        "replication",
        """
from __future__ import annotations
from typing import Optional
from raft_threads.state import Role, SafetyViolation, State

def append_entries_request(state, peer, max_entries: Optional[int], max_bytes):
    previous = state.next_index[peer] - 1
    entries = entries_to_send(state.log, previous + 1, max_entries, max_bytes)
    term = state.log.term_at(previous)
    return AppendEntries(state.current_term, state.id, previous, term, entries, state.commit_index)
""",
    ),
    "majority": (
        "configuration",
        """
class Configuration:
    def is_majority(self, agreeing):
        return all(2 * sum(each.id in agreeing for each in members) > len(members) for members in self._sets())

    def _sets(self):
        return (self.members,) if self.new_members is None else (self.members, self.new_members)
""",
    ),
}
NOT_WRITTEN_THEN = """
def begin_election(state, told_to_stand=False):
    \"\"\"Begin an election.\"\"\"
    raise NotImplementedError("begin_election: begin an election; see §5.2")
"""


@pytest.mark.parametrize("name", RULE_OF_EXERCISE)
def test_a_copy_may_have_an_earlier_name_of_its_exercise(name: str, tmp_path: Path) -> None:
    (tmp_path / "exercise.json").write_text(f'{{"exercise": "{name}", "functions": ["any"]}}', "utf-8")
    assert exercise_in(tmp_path) == EXERCISES[RULE_OF_EXERCISE[name]]


def test_a_raft_py_of_0_3_0_loads_and_stays_as_it_is(tmp_path: Path) -> None:
    text = SOLUTION.read_text("utf-8").replace("exercises.section_5.learner_api", "companion.own_raft.figure_2")
    (tmp_path / "raft.py").write_text(text, encoding="utf-8")
    assert "own_raft" in text and Functions(RaftFile(tmp_path)).file.written
    assert (tmp_path / "raft.py").read_text(encoding="utf-8") == text


def test_outside_of_an_exercise_a_state_has_no_servers_rather_than_an_empty_list_of_them() -> None:
    done = run_code("from raft_threads.state import State; State(id='n1', servers=['n1']).servers")
    assert "AttributeError: 'State' object has no attribute 'servers'" in done.stderr


def copy_of_then(name: str, module: str, text: str) -> None:
    """Write those files of an earlier release's copy that `check` reads."""
    (Path("copy") / "raft_threads").mkdir(parents=True)
    (Path("copy") / "exercise.json").write_text(f'{{"exercise": "{name}", "project": "/its/project"}}', "utf-8")
    (Path("copy") / "raft_threads" / f"{module}.py").write_text(text, encoding="utf-8")


@WHOLE_CHECK
@pytest.mark.parametrize("name", OF_AN_EARLIER_RELEASE)
def test_what_was_written_in_a_copy_of_then_is_still_right(
    name: str, say: Say, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy_of_then(name, *OF_AN_EARLIER_RELEASE[name])
    run_only_stage(1, monkeypatch)
    code, said, _ = say("run_demo.py", "exercise", "check", "copy")
    assert code == 0 and "All green." in said, said


def test_what_was_not_written_in_a_copy_of_then_is_still_to_be_written(say: Say) -> None:
    """Of a module, only the functions that it had then."""
    for name in ("begin-election", "election"):
        copy_of_then(name, "election", NOT_WRITTEN_THEN)
        code, said, _ = say("run_demo.py", "exercise", "check", "copy")
        assert code == 1 and "Not written yet: 1 of 1. Next:\n   begin_election, " in said
        shutil.rmtree("copy")


MAY_START_ELECTION = """
def may_start_election(state):
    log = state.log
    if state.role is Role.LEADER{}:
        return False
    was_member = log.configuration_index > state.commit_index and state.id in log.configurations[-2][1]
    return state.id in log.configuration or was_member

def ends_before_we_joined(state, last_log_index, last_log_term):
    return (last_log_term, last_log_index) < state.joined_at
"""


@WHOLE_CHECK
@pytest.mark.parametrize("uses", ["ends_before_we_joined(state, 0, 0)", "(log.last_term, 0) < state.joined_at"])
def test_a_function_that_uses_joined_at_gets_one_line_and_is_right_without_that_condition(uses, say, monkeypatch):
    copy_of_then("membership", "membership", MAY_START_ELECTION.format(f" or {uses}"))
    code, _, complaint = say("run_demo.py", "exercise", "check", "copy")
    assert code == 2 and len(complaint.splitlines()) == 1
    assert "membership.py, line 4: " in complaint and "delete that condition" in complaint

    Path("copy/raft_threads/membership.py").write_text(MAY_START_ELECTION.format(""), encoding="utf-8")
    run_only_stage(1, monkeypatch)
    code, said, _ = say("run_demo.py", "exercise", "check", "copy")
    assert code == 0, said
