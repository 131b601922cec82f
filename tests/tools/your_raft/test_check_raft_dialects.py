"""What `check-raft` makes of other programs' messages, lines and answers. When in doubt, it raises no alarm."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from raft_threads.learn.checks.linearizability import check
from raft_threads.learn.your_raft.check_raft.clients import Clients
from raft_threads.learn.your_raft.check_raft.recognize_rpcs import Messages
from raft_threads.learn.your_raft.check_raft.run_log import Record

Body = dict[str, Any]
ASKS = {"type": "request_vote", "term": 2, "last_log_index": 0, "last_log_term": 0}
GRANTS = {"type": "request_vote_res", "term": 2, "vote_granted": True}
APPENDS = {"type": "append_entries", "term": 2, "prev_log_index": -1, "entries": ["in some form"]}


@pytest.fixture(name="record")
def record_of_three_servers(tmp_path: Path) -> Iterator[Record]:
    with (tmp_path / "run.log").open("w", encoding="utf-8") as log:
        yield Record(["n1", "n2", "n3"], log)


def first_rules(record: Record, *sent: tuple[str, str, Body]) -> list[str]:
    """Return the rule that is broken first, if any, after these messages."""
    messages = Messages()
    for sender, receiver, body in sent:
        if rpc := messages.read(sender, receiver, body):
            record.deduce(sender, rpc.request.term, **rpc.shows())
    return [verdict.findings[0].rules[0] for verdict in record.verdicts() if verdict.findings]


def n3_answers_both(request: Body, reply: Body) -> list[tuple[str, str, Body]]:
    return [("n1", "n3", request), ("n2", "n3", request), ("n3", "n1", reply), ("n3", "n2", reply)]


@pytest.mark.parametrize(
    ("asks", "grants"),
    [
        (ASKS, GRANTS),
        ({**ASKS, "msg_id": 7}, {"type": "ok", "in_reply_to": 7, "term": 2, "success": True}),
        ({"type": "VoteRequest", "Term": 2, "lastLogIdx": 0}, {"type": "Vote", "Term": 2, "granted": True}),
        ({"type": "request-vote", "args": ASKS}, {"type": "request-vote-ok", "result": GRANTS}),
        ({**ASKS, "vote_granted": False, "in_reply_to": 0}, {"success": False, **ASKS, **GRANTS}),
    ],
)
def test_a_second_vote_shows_in_many_spellings(record: Record, asks: Body, grants: Body) -> None:
    assert first_rules(record, *n3_answers_both(asks, grants)) == ["F2.RequestVote.2.1"]


@pytest.mark.parametrize(
    "mark", [{"type": "pre_vote"}, {"type": "poll"}, {"preVote": True}, {"dry_run": True}, {"phase": "Pre"}]
)
def test_a_pre_vote_is_no_vote_even_if_its_reply_looks_like_one(record: Record, mark: Body) -> None:
    real = [("n1", "n3", ASKS), ("n2", "n3", ASKS)]
    assert first_rules(record, *real, *n3_answers_both({**ASKS, **mark}, GRANTS)) == []


@pytest.mark.parametrize("differs", [{"vote_granted": False, "ok": True}, {"term": 1}, {"group": 4}])
def test_a_refusal_or_a_vote_in_another_election_is_no_second_vote(record: Record, differs: Body) -> None:
    assert first_rules(record, *n3_answers_both(ASKS, {**GRANTS, **differs})) == []


def test_two_servers_that_send_entries_in_one_term_are_two_leaders(record: Record) -> None:
    assert first_rules(record, ("n1", "n3", APPENDS), ("n2", "n3", APPENDS)) == ["F2.Candidates.2"]


@pytest.mark.parametrize("differs", [{"type": "append_entries_ok"}, {"in_reply_to": 3}, {"leader_id": "n1"}])
def test_a_server_that_repeats_the_leaders_message_does_not_lead(record: Record, differs: Body) -> None:
    assert first_rules(record, ("n1", "n2", APPENDS), ("n2", "n1", {**APPENDS, **differs})) == []


def test_a_thread_may_be_late_with_a_message_of_an_earlier_term(record: Record) -> None:
    assert first_rules(record, *[("n1", "n2", {**ASKS, "term": term}) for term in (3, 4, 2)]) == []


# Standard error


def prints(record: Record, server: str, term: int, role: Any, vote: Any, **more: Any) -> None:
    record.hear(
        server, json.dumps({"server": server, "term": term, "role": role, "voted_for": vote, "log": [], **more})
    )


def test_a_loggers_line_and_a_state_before_init_are_no_states(record: Record) -> None:
    record.hear("n1", '{"node_id": "n1", "term": 1, "role": "leader", "voted_for": "n1", "msg": "won"}')
    record.hear("n1", '{"server": null, "term": 0, "role": "follower", "voted_for": null, "log": []}')
    assert record.printed == []


def test_servers_may_print_numbers_for_names_and_roles(record: Record) -> None:
    record.hear("n1", '{"me": 0, "term": 1, "role": 1, "votedFor": 0, "log": []}')
    record.hear("n2", '{"me": 1, "term": 1, "role": 0, "votedFor": 0, "log": []}')
    assert str(record.verdicts()[0].kept[-1]) == "n2: server in term 1, voted for n1, empty log"


def test_a_server_may_be_killed_right_after_its_log_was_repaired(record: Record) -> None:
    for log in ([1, 1], [1, 2]):
        prints(record, "n1", 2, "follower", None, log=log, commit_index=1)
    record.note_kill("n1")
    prints(record, "n1", 2, "follower", None, log=[1, 2], commit_index=0)
    assert first_rules(record) == []


@pytest.mark.parametrize("commit_index", [0, 1])
def test_a_server_that_was_not_killed_must_keep_even_its_latest_entry(record: Record, commit_index: int) -> None:
    for log, commit in (([1], 1), ([1, 1], 1), ([1], commit_index)):
        prints(record, "n1", 1, "follower", None, log=log, commit_index=commit, first_index=1)
    assert first_rules(record) == ["F2.AppendEntries.3"]


def test_a_late_message_may_lower_commit_index_as_figure_2_words_the_rule(record: Record) -> None:
    for commit_index in (2, 1):
        prints(record, "n1", 1, "follower", None, log=[1, 1], commit_index=commit_index)
    assert first_rules(record) == []


def test_of_two_leaders_the_one_that_did_not_step_down_is_the_cause(record: Record) -> None:
    for term, leader in ((1, "n1"), (2, "n2")):
        prints(record, "n3", term, "follower", leader)
        prints(record, leader, term, "leader", leader)
    prints(record, "n1", 2, "leader", None)
    assert first_rules(record) == [], "so far, that may be half a step"
    prints(record, "n1", 2, "leader", None, log=[2])
    assert first_rules(record) == ["F2.AllServers.2"]


def test_messages_alone_show_a_leader_that_did_not_step_down(record: Record) -> None:
    sent = [(name, "n3", {**body, "term": term}) for term, name in ((1, "n1"), (2, "n2")) for body in (ASKS, APPENDS)]
    assert first_rules(record, *sent, ("n1", "n3", APPENDS)) == ["F2.AllServers.2"]


def test_of_two_leaders_the_one_that_counted_a_vote_twice_is_the_cause(record: Record) -> None:
    for server, role, vote in (("n3", "follower", "n1"), ("n1", "leader", "n1"), ("n2", "leader", "n2")):
        prints(record, server, 1, role, vote)
    cause = "n2 leads term 1 with votes from only n2, but it needs a majority of n1, n2 and n3"
    assert record.verdicts()[0].findings[0].sentence == cause


def test_a_reply_that_is_counted_twice_is_the_cause_of_the_commit_that_follows(record: Record) -> None:
    for follower in ("n2", "n3"):
        prints(record, follower, 1, "follower", "n1", log=[1], commit_index=0)
    for index in (1, 2):
        prints(record, "n1", 1, "leader", "n1", log=[1, 1], commit_index=index, match_index={"n2": index})
    assert first_rules(record) == ["F2.State.7"]


# Answers


def is_linearizable(to_write: Body, to_read: Body) -> bool:
    """Return the verdict if a write of 0, and then a read, get these answers."""
    clients = Clients()
    for f, answer in (("write", to_write), ("read", to_read)):
        client, request = clients.ask(f, 0, 0.0)
        clients.answer(client, {**answer, "in_reply_to": request["msg_id"]}, 0.0)
    return check(clients.history().operations()).is_linearizable


@pytest.mark.parametrize(("code", "may"), [(0, True), (13, True), (1000, True), (None, True), (11, False), (14, False)])
def test_a_write_may_take_effect_after_an_error_unless_its_code_is_definite(code: int, may: bool) -> None:
    assert is_linearizable({"type": "error", "code": code}, {"type": "read_ok", "value": 0.0}) == may
    assert is_linearizable({"type": "error", "code": code}, {"type": "error", "code": 20})


@pytest.mark.parametrize("answer", [{"type": "error", "code": 20}, {"type": "read_ok", "value": [1]}])
def test_a_read_must_find_what_was_written(answer: Body) -> None:
    assert not is_linearizable({"type": "write_ok"}, answer)


@pytest.mark.parametrize(("read_afterwards", "is_kept"), [(0, True), (None, False)])
def test_a_failed_cas_counts_only_if_its_value_is_seen_before_and_afterwards(
    read_afterwards: Any, is_kept: bool
) -> None:
    clients = Clients()
    answers = {"write": {"type": "write_ok"}, "cas": {"type": "error", "code": 22}}
    for f, answer in {**answers, "read": {"type": "read_ok", "value": read_afterwards}}.items():
        client, request = clients.ask(f, 0, 0.0)
        clients.answer(client, {**answer, "in_reply_to": request["msg_id"]}, 0.0)
    assert ("cas" in [operation.f for operation in clients.history().operations()]) == is_kept
