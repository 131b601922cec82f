"""What messages alone show of logs, votes and commits. Each mistake has a twin that is sound, and raises no alarm."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from planted_rafts import MISTAKES, without_states
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft.deletions import cause_of_deletion
from raft_threads.learn.your_raft.check_raft.recognize_rpcs import Messages
from raft_threads.learn.your_raft.check_raft.run_log import Record
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, SENT, Message


class Talk:
    """Three servers' messages. Unless a test says otherwise, each arrives at once."""

    def __init__(self, record: Record) -> None:
        self.record, self.messages = record, Messages()

    def send(self, sender: str, receiver: str, arrives: bool = True, **body: Any) -> Message:
        message = self.messages.describe(sender, receiver, body)
        self.record.write(str(body))
        self.record.note(SENT, message)
        if arrives:
            self.record.note(ARRIVED, message)
        return message

    def asks(self, candidate: str, voter: str, term: int, last: tuple[int, int]) -> None:
        self.send(candidate, voter, type="request_vote", term=term, last_log_index=last[0], last_log_term=last[1])

    def elect(self, candidate: str, voter: str, term: int, last: tuple[int, int], **more: Any) -> Message:
        self.asks(candidate, voter, term, last)
        return self.send(voter, candidate, type="vote_reply", term=term, vote_granted=True, **more)

    def append(self, leader: str, to: str, term: int, prev: tuple[int, int], terms: list[int], **more: Any) -> Message:
        fields = {"prev_log_index": prev[0], "prev_log_term": prev[1], "entries": [{"term": each} for each in terms]}
        return self.send(leader, to, type="append_entries", term=term, **{"leader_commit": 0, **fields, **more})

    def accept(self, follower: str, leader: str, term: int, **more: Any) -> None:
        self.send(follower, leader, type="append_reply", term=term, **{"success": True, **more})

    def replicate(self, leader: str, to: str, term: int, prev: tuple[int, int], terms: list[int]) -> None:
        self.append(leader, to, term, prev, terms)
        self.accept(to, leader, term)

    def rule(self) -> str:
        verdict = self.record.logs.verdict()
        return verdict.findings[0].rules[0] if verdict.findings else ""


@pytest.fixture(name="talk")
def n2_leads_term_2(tmp_path: Path) -> Iterator[Talk]:
    """All servers have entry 1 of term 1. n2 has sent entry 2 of term 2, but it was lost."""
    with (tmp_path / "run.log").open("w", encoding="utf-8") as log:
        talk = Talk(Record(["n1", "n2", "n3"], log))
        talk.elect("n1", "n2", 1, (0, 0))
        for follower in ("n2", "n3"):
            talk.replicate("n1", follower, 1, (0, 0), [1])
        talk.elect("n2", "n3", 2, (1, 1))
        talk.append("n2", "n3", 2, (1, 1), [2], arrives=False)
        yield talk


# Votes


@pytest.mark.parametrize(("has_accepted", "rule"), [(True, "F2.RequestVote.2.2"), (False, "")])
def test_a_server_must_not_vote_for_a_log_without_an_entry_that_it_has_accepted(
    talk: Talk, has_accepted: bool, rule: str
) -> None:
    talk.append("n2", "n3", 2, (1, 1), [2])
    talk.accept("n3", "n2", 2, success=has_accepted)
    talk.elect("n1", "n3", 3, (1, 1))
    assert talk.rule() == rule


@pytest.mark.parametrize(("arrives", "rule"), [(False, "F2.Candidates.2"), (True, "")])
def test_a_candidate_must_not_lead_before_a_vote_has_reached_it(talk: Talk, arrives: bool, rule: str) -> None:
    talk.elect("n1", "n3", 3, (1, 1), arrives=arrives)
    talk.append("n1", "n3", 3, (1, 1), [])
    assert talk.rule() == rule


@pytest.mark.parametrize("vote", [{"type": "ballot"}, {"type": "vote_reply", "term": 3, "ok": False, "yes": True}])
def test_a_message_that_we_do_not_understand_may_be_a_vote(talk: Talk, vote: dict) -> None:
    talk.asks("n1", "n3", 3, (1, 1))
    talk.send("n3", "n1", **vote)
    talk.append("n1", "n3", 3, (1, 1), [])
    assert talk.rule() == ""


# Logs


@pytest.mark.parametrize(("is_killed", "rule"), [(False, "F2.AppendEntries.3"), (True, "F2.State.3")])
def test_a_server_must_keep_what_it_has_accepted(talk: Talk, is_killed: bool, rule: str) -> None:
    talk.replicate("n2", "n3", 2, (1, 1), [2])
    if is_killed:
        talk.record.note_kill("n3")
    talk.asks("n3", "n1", 3, (1, 1))
    assert talk.rule() == rule


def test_a_leader_that_is_killed_may_lose_entries_that_it_has_only_sent(talk: Talk) -> None:
    talk.record.note_kill("n2")
    talk.asks("n2", "n1", 3, (1, 1))
    assert talk.rule() == ""


def test_a_server_may_delete_what_a_newer_leader_lacks_even_if_it_rejects_that_leaders_entries(talk: Talk) -> None:
    talk.elect("n1", "n3", 3, (1, 1))
    talk.append("n1", "n2", 3, (2, 3), [])
    talk.accept("n2", "n1", 3, success=False)
    talk.asks("n2", "n3", 4, (1, 1))
    assert talk.rule() == "" and not talk.record.logs.doubt


@pytest.mark.parametrize(("server", "rule"), [("n3", "F2.AppendEntries.4"), ("n2", "")])
def test_only_the_leader_of_a_term_may_have_entries_that_no_message_has_carried(
    talk: Talk, server: str, rule: str
) -> None:
    talk.asks(server, "n1", 3, (5, 2))
    assert talk.rule() == rule


@pytest.mark.parametrize(("fills_the_gap", "rule"), [(False, "F2.AppendEntries.2"), (True, "")])
def test_a_follower_must_not_accept_entries_after_a_gap_but_may_handle_requests_in_any_order(
    talk: Talk, fills_the_gap: bool, rule: str
) -> None:
    talk.append("n2", "n3", 2, (2, 2), [2], msg_id=8)
    talk.append("n2", "n3", 2, (1, 1), [2], msg_id=7, arrives=fills_the_gap)
    talk.accept("n3", "n2", 2, in_reply_to=8)
    assert talk.rule() == rule


@pytest.mark.parametrize("ids", [{}, {"msg_id": 1}])
def test_a_reply_that_does_not_tell_two_requests_apart_confirms_only_the_shorter_one(talk: Talk, ids: dict) -> None:
    talk.append("n2", "n3", 2, (1, 1), [2], **ids)
    talk.append("n2", "n3", 2, (1, 1), [2, 2], **ids)
    talk.accept("n3", "n2", 2, in_reply_to=ids.get("msg_id"))
    talk.asks("n3", "n1", 3, (2, 2))
    assert talk.rule() == ""


def test_an_accepted_heartbeat_proves_nothing(talk: Talk) -> None:
    talk.replicate("n2", "n3", 2, (2, 2), [])
    talk.asks("n3", "n1", 3, (1, 1))
    assert talk.rule() == ""


def test_a_leader_may_send_the_dummy_entry_at_the_start_of_its_log(talk: Talk) -> None:
    talk.replicate("n2", "n3", 2, (-1, 0), [0, 1, 2])
    talk.asks("n3", "n1", 3, (1, 1))
    assert talk.rule() == "F2.AppendEntries.3"


@pytest.mark.parametrize(
    ("prev", "terms", "is_wrong"),
    [((-1, 0), [0, 1], False), ((-1, -1), [], False), ((-1, 0), [1], True), ((-1, 2), [], True), ((-2, 0), [], True)],
)
def test_a_negative_index_is_a_mistake_unless_it_stands_for_no_entry(
    talk: Talk, prev: tuple[int, int], terms: list[int], is_wrong: bool
) -> None:
    talk.append("n2", "n3", 2, prev, terms)
    assert (talk.record.logs.first_impossible_request() is not None) == is_wrong
    assert is_wrong or (talk.rule(), talk.record.logs.doubt) == ("", "")


@pytest.mark.parametrize(
    "unread", [{"type": "install_snapshot"}, {"type": "catch_up", "log": [2]}, {"type": "x", "last_included_index": 5}]
)
def test_after_entries_in_an_unknown_form_nothing_is_judged_and_the_report_can_say_where(
    talk: Talk, unread: dict
) -> None:
    talk.send("n2", "n3", **unread)
    place = talk.record.place()
    talk.asks("n3", "n1", 3, (5, 2))
    assert talk.rule() == "" and talk.record.logs.doubt.startswith(f"{place}, where {unread['type']} carries")


# Commits


@pytest.mark.parametrize(("arrives", "rule"), [(False, "F2.Leaders.4"), (True, "")])
def test_a_leader_must_not_commit_before_a_reply_has_reached_it(talk: Talk, arrives: bool, rule: str) -> None:
    talk.append("n2", "n3", 2, (1, 1), [2])
    talk.accept("n3", "n2", 2, arrives=arrives)
    talk.append("n2", "n3", 2, (2, 2), [], leader_commit=2)
    assert talk.rule() == rule


@pytest.mark.parametrize(
    ("confirmed", "rule"), [({"n3": []}, "F2.Leaders.4"), ({"n3": [], "n1": []}, ""), ({"n3": [2]}, "")]
)
def test_an_entry_of_an_old_term_is_committed_only_with_a_new_one_or_on_all_servers(
    talk: Talk, confirmed: dict, rule: str
) -> None:
    for follower, terms in confirmed.items():
        talk.replicate("n2", follower, 2, (1, 1), terms)
    talk.append("n2", "n1", 2, (1, 1), [], leader_commit=1)
    assert talk.rule() == rule


# The request that has caused a deletion


def cause(talk: Talk) -> list[str]:
    """Let n3 run for election with entry 2 as its last one. Return what is said about its deletion."""
    talk.asks("n3", "n1", 3, (2, 2))
    assert talk.rule() == "F2.AppendEntries.3"
    said = cause_of_deletion(talk.record.logs.verdict().findings[0], talk.record.traffic)
    return [line.replace(talk.record.log.name, "run.log") for line in said]


def test_a_deletion_is_traced_to_a_request_that_a_longer_one_has_overtaken(talk: Talk) -> None:
    held = talk.append("n2", "n3", 2, (1, 1), [2], arrives=False)
    talk.replicate("n2", "n3", 2, (1, 1), [2, 2])
    talk.record.write("it arrives")
    talk.record.note(ARRIVED, held)
    talk.accept("n3", "n2", 2)
    assert cause(talk) == [
        "run.log:13  n3 gets an AppendEntries from n2 that ends at entry 2 of term 2, and accepts it.",
        "It came late: n2 sent it (run.log:10) before the one that ends at entry 3 (run.log:11), which arrived first.",
    ]


@pytest.mark.parametrize(("prev", "terms"), [((1, 1), [2]), ((2, 2), [])], ids=["entries", "a heartbeat"])
def test_a_request_that_came_in_order_is_not_called_late(talk: Talk, prev: tuple[int, int], terms: list[int]) -> None:
    talk.replicate("n2", "n3", 2, (1, 1), [2])  # this one has done no harm
    talk.replicate("n2", "n3", 2, (1, 1), [2, 2])
    talk.replicate("n2", "n3", 2, prev, terms)
    talk.replicate("n2", "n3", 2, prev, terms)
    assert cause(talk) == [
        "run.log:14  n3 gets an AppendEntries from n2 that ends at entry 2 of term 2, and accepts it."
    ]


@pytest.mark.parametrize(
    ("replies", "is_cited"),
    [
        ([{"success": False}, {}], False),
        ([{}], False),
        ([{}, {}], True),
        ([{"in_reply_to": 7, "success": False}, {"in_reply_to": 8}], False),
        ([{"in_reply_to": 8, "success": False}, {"in_reply_to": 7}], True),
    ],
)
def test_a_request_is_cited_only_if_it_was_certainly_accepted(talk: Talk, replies: list[dict], is_cited: bool) -> None:
    talk.replicate("n2", "n3", 2, (1, 1), [2, 2])
    talk.append("n2", "n3", 2, (1, 1), [2], msg_id=7)
    talk.append("n2", "n3", 2, (1, 1), [], msg_id=8)
    for reply in replies:
        talk.accept("n3", "n2", 2, **reply)
    assert bool(cause(talk)) == is_cited


@pytest.mark.parametrize("prints", [True, False])
def test_the_report_on_a_deletion_cites_the_line_on_which_that_request_arrives(prints: bool, tmp_path: Path) -> None:
    variant = MISTAKES["entries deleted without a conflict"]
    said = check_virtually(variant if prints else without_states(variant), tmp_path)
    cited = re.search(r"run.log:(\d+)  (n\d) gets an AppendEntries from (n\d) .*\n   It came late", said.out)
    assert cited, said.out
    number, follower, leader = cited.groups()
    line = (tmp_path / "run.log").read_text("utf-8").splitlines()[int(number) - 1]
    assert f"{follower} <- {leader}" in line and '"append_entries"' in line
