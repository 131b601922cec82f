"""If a learner makes a mistake that a chapter calls tempting, the first failure explains it in Raft's terms."""

import io
import re
import sys

import pytest
from drawing import server
from lessons import picture_of
from scratch_copies import EXERCISES, WHOLE_CHECK, checked, copy_for

from raft_threads.learn.exercises.exercise import PROJECT, read_source
from raft_threads.learn.exercises.rule_or_module import run_tests
from raft_threads.learn.exercises.rule_or_module.failed_case import differences
from raft_threads.log import LogEntry
from raft_threads.messages import RequestVoteReply

# The exercise, a part of our answer, what the learner writes instead, and what the check must say.
MISTAKES = {
    "a denied vote restarts the timer": ("F2.Followers.2", " and reply.vote_granted", "", "we deny must not delay"),
    "any leader restarts the timer": ("F2.Followers.2", "reply.term == request_term", "True", "a deposed leader"),
    "always truncate": (
        "F2.AppendEntries.3",
        "first_conflict(log, entries)",
        "entries and entries[0].index",
        "n2 had acknowledged 4 entries, but a late AppendEntries left its log with 2",
    ),
    "always truncate in the handler": (
        "F2.AppendEntries.1",
        "delete_conflicting_entries(state.log, request.entries)",
        "state.log.delete_from(request.prev_log_index + 1)",
        "must not delete entries that n2 has acknowledged",
    ),
    "a heartbeat deletes entries of earlier terms": (
        "F2.AppendEntries.1",
        "delete_conflicting_entries(state.log, request.entries)",
        "delete_conflicting_entries(state.log, request.entries)\n"
        "    if not request.entries and request.prev_log_index and state.log.last_term < request.term:\n"
        "        state.log.delete_from(request.prev_log_index + 1)",
        "must not delete entries that n2 has acknowledged",
    ),
    "a rejection shortens a log that is only too short": (
        "F2.AppendEntries.1",
        "return refusal_with_conflict(state, request.prev_log_index)",
        "reply, log = refusal_with_conflict(state, request.prev_log_index), state.log\n"
        "        if log.last_index > state.commit_index and log.last_term != request.prev_log_term:\n"
        "            log.delete_from(min(request.prev_log_index, log.last_index))\n"
        "        return reply",
        "with the log [1] and commit_index 0, n2 must reject prev_log_index 2 of term 2",
    ),
    "the longer log wins": (
        "F2.RequestVote.2.2",
        "(last_log_term, last_log_index) >= (log.last_term, log.last_index)",
        "last_log_index >= log.last_index",
        "f follower, term 8    (2) (2) (2) (3) (3) (3) (3) (3)",
    ),
    "believe leader_commit": (
        "F2.AppendEntries.5",
        "min(leader_commit, last_new)",
        "leader_commit",
        "AppendEntries(term=3, leader_id=n1, prev_log_index=1, prev_log_term=1, entries=(),",
    ),
    "commit an entry of any term": (
        "F2.Leaders.4",
        " and state.log.term_at(n) == state.current_term",
        "",
        "can be overwritten even if a majority stores it (Fig. 8)",
    ),
    "one server at a time": (
        "S6.1",
        "Configuration(state.configuration.members, catch_up.new_members)",
        "Configuration(catch_up.new_members) if len(set(state.configuration.members) ^ set(catch_up.new_members)) == 1"
        " else Configuration(state.configuration.members, catch_up.new_members)",
        "majorities that don't overlap",
    ),
    "pool both configurations": ("S6.4", "for ids in self.sets])", "for ids in [set(self.servers)]])", "two leaders"),
    "a snapshot of the whole log": (
        "S7.1",
        "position_of(state.last_applied)",
        "position_of(state.log.last_index)",
        "assert SnapshotMetadata(last_included_index=7) == SnapshotMetadata(last_included_index=5)",
    ),
    "a reset to the newest snapshot": (
        "compaction",
        "state.last_applied = metadata.",
        "state.last_applied = state.log.start.",
        "lacks entries 6 to 8",
    ),
    "an empty answer is none": ("sessions", "if reply is None and", "if not reply and", "must not run twice"),
    "read before the no-op": (
        "S8.6",
        "state.log.term_at(state.commit_index) == state.current_term",
        "True",
        "to see all that may be committed",
    ),
    "a read waits for the whole log": (
        "S8.6",
        "return state.commit_index",
        "return state.log.last_index",
        "is safe, but slower",
    ),
    "read without heartbeats": (
        "S8.8",
        " and state.configuration.is_majority(answered | {state.id})",
        "",
        "may be deposed, and its data stale",
    ),
    "pool both configurations for a read": (
        "S8.8",
        "state.configuration.is_majority(answered | {state.id})",
        "2 * len({*answered, state.id} & {*state.configuration.servers}) > len(state.configuration.servers)",
        "1 of (n1 n2 n3) and 3 of (n1 n2 n3 n4 n5)",
    ),
    "half confirms a read": (
        "S8.8",
        "state.configuration.is_majority(answered | {state.id})",
        "all(len({*answered, state.id} & ids) >= (len(ids) + 1) // 2 for ids in state.configuration.sets)",
        "2 of (n1 n2 n3 n4)",
    ),
}


@WHOLE_CHECK
@pytest.mark.parametrize("name, ours, theirs, explanation", MISTAKES.values(), ids=list(MISTAKES))
def test_the_first_failure_says_what_goes_wrong(tmp_path, monkeypatch, name, ours, theirs, explanation):
    monkeypatch.chdir(tmp_path)
    answer = read_source(PROJECT / EXERCISES[name].path).replace(ours, theirs)
    copy_for(name).write_text(answer, encoding="utf-8")
    is_green, said = checked(name)
    assert not is_green
    first_failure = said.split("      test_")[1]
    assert explanation in first_failure and " ..." not in first_failure


@WHOLE_CHECK
@pytest.mark.parametrize(
    "name",
    [
        "replication",
        "F13.1",
        *(pytest.param(each, marks=pytest.mark.soak) for each in ("F2.AppendEntries.1", "compaction")),
    ],
)
def test_a_handler_that_recognizes_the_leader_too_late_is_red(tmp_path, monkeypatch, name):
    monkeypatch.chdir(tmp_path)
    ours = read_source(PROJECT / EXERCISES[name].path)
    answer = re.sub(r"(.*recognize_leader\(state, request.*\n)(    if .*\n.*\n)", r"\2\1", ours)
    copy_for(name).write_text(answer, encoding="utf-8")
    is_green, said = checked(name)
    assert not is_green and "so the candidate must give up" in said and "F2.Candidates.3" in said


def test_a_violated_property_is_told_in_a_whole_sentence(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(run_tests, "MOST_FAILURES", 1)
    ours = read_source(PROJECT / EXERCISES["F2.Candidates.3"].path)
    answer = ours.replace("state.leader_id = leader_id", "state.leader_id, state.voted_for = leader_id, None")
    copy_for("F2.Candidates.3").write_text(answer, encoding="utf-8")
    tests, out = ["tests/cluster/test_section_5_2_elections_on_servers.py"], io.StringIO()
    run_tests.print_failures(run_tests.run(sys.executable, tmp_path / "copy", tests).failures, out)
    said = " ".join(out.getvalue().split())
    assert " InvariantViolation: One Vote per Term: " in said and "forgets its vote in the same term" in said


@pytest.mark.parametrize(
    "left, right, shown",
    [
        (RequestVoteReply(1, True), RequestVoteReply(2, True), "RequestVoteReply(term=1) == RequestVoteReply(term=2)"),
        ([LogEntry(1, 1), LogEntry(2, 1)], [LogEntry(1, 1), LogEntry(2, 3)], "LogEntry(term=1) == LogEntry(term=3)"),
        ([1, 2], [1, 3], ""),
        (None, LogEntry(1, 1), ""),
    ],
)
def test_of_two_records_only_the_fields_that_differ_are_shown(left, right, shown):
    assert differences(left, right) == shown


def test_the_picture_of_a_failed_test_numbers_the_entries_after_a_snapshot():
    indexes, boxes, *_ = picture_of([server(3, 3, after=(4, 2))])
    assert indexes.split() == ["index", "1", "2", "3", "4", "5", "6"]
    assert "[=] [=] [=] [=] (3) (3)" in boxes
