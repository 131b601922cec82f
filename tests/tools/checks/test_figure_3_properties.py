"""Fig. 3, and Fig. 2 as far as Fig. 3 rests on it: runs that break nothing, and the smallest things that break a rule.

All runs are made by hand: `tests/helpers/telling.py` has the verbs.
"""

import pickle
import sys
from collections.abc import Callable
from itertools import count
from typing import Any

import pytest
from drawing import FIVE, candidate, entries_of, leader, server
from systems import with_slashes
from telling import Telling, broken

from raft_threads.learn.checks.figure_3 import FigureThree
from raft_threads.learn.checks.invariants import InvariantWatch
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.checks.server_state import check_state
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.log import COMMAND, LogEntry
from raft_threads.messages import AppendEntries, RequestVote, RequestVoteReply
from raft_threads.server.events import events
from raft_threads.server.events.events import Event
from raft_threads.state import Role, State
from raft_threads.state_machine import KeyValueStore

# n1 leads term 1.
LED = "three; elect n1 1 n2"
# Entry 1 is on n1 and n2, and both know that it is committed.
COMMITTED = f"{LED}; append n1; replicate n1 n2; commit n1 1; replicate n1 n2"
# Fig. 8 (c): entry 2 of term 2 is on n1, n2 and n3; n5 has one of term 3 there.
FIGURE_8_C = (
    "five 1; elect n1 2 n2 n3; append n1; replicate n1 n2; restart n1; elect n5 3 n3 n4; append n5; restart n5; "
    "elect n1 4 n2 n3; replicate n1 n3; append n1"
)

SOUND = {
    "Fig. 8 (d): an entry on a majority is overwritten, as it was never committed": (
        f"{FIGURE_8_C}; restart n1; elect n5 5 n2 n3 n4; replicate n5 n1 n2 n3 n4; append n5; replicate n5 n1 n2; "
        "commit n5 3; replicate n5 n1 n2 n3 n4; apply n1 1; apply n1 2; apply n1 3; apply n4 1; apply n4 2; apply n4 3"
    ),
    "Fig. 8 (e): it is committed, with one of the leader's own term": (
        f"{FIGURE_8_C}; replicate n1 n2 n3; commit n1 3; elect n2 5 n3 n4; append n2; replicate n2 n1 n3 n4 n5"
    ),
    "an old leader learns late that its entry is committed": (
        f"{LED}; append n1; replicate n1 n2; elect n2 2 n3; append n2; commit n1 1"
    ),
    "after a restart, entries are applied again from the first on": (
        f"{COMMITTED}; apply n1 1; restart n1; elect n2 2 n3; append n2; replicate n2 n1; commit n2 2; "
        "replicate n2 n1; apply n1 1; apply n1 2"
    ),
    "Diss. §10.2.1: a leader whose disk was not needed for the majority may lose what it has committed": (
        f"{LED}; append n1; replicate n1 n2 n3; commit n1 1; back n1 1"
    ),
    "an entry that was not acknowledged may be lost": f"{LED}; append n1; take n1 n3; back n3 1; back n1 1",
}
# n2 deletes entries 1 and 2, and crashes.
DELETED = "five; elect n1 1 n2 n3; append n1 2; replicate n1 n2; elect n5 2 n3 n4; append n5; take n5 n2"
SOUND |= {
    f"the disk need not have got as far as the deletion: {terms}": f"{DELETED}; back n2 2 {terms}"
    for terms in ("1 1", "", "2")
}


@pytest.mark.parametrize("story", SOUND.values(), ids=SOUND)
def test_a_sound_run_breaks_nothing(story: str) -> None:
    Telling(story)


def test_what_one_server_deletes_may_be_committed_later_by_others() -> None:
    """n5 receives a late message of an old leader, while the entry that it deletes survives elsewhere."""
    told = Telling("five; elect n4 1 n2 n3; append n4; replicate n4 n5; elect n1 2 n2 n3; append n1")
    late = told.send("n1", "n5")
    told.go_on("elect n4 3 n2 n3; append n4; replicate n4 n2 n3; commit n4 2")
    told.accept("n5", late)
    told.go_on("replicate n4 n5 n1")


def test_a_leader_may_lose_an_entry_that_arrives_after_its_crash() -> None:
    """Diss. §10.2.1: it sends entries while its own disk still writes them."""
    told = Telling(f"{LED}; append n1")
    late = told.send("n1", "n2")
    told.go_on("back n1 1")
    told.accept("n2", late)


# Each last step breaks a rule. The message names the property, these servers and these log indexes.
BROKEN = [
    # Election Safety (§5.2)
    (f"{LED}; campaign n3 1; win n3", "Election Safety: n1 n3"),
    ("five; campaign n1 1; vote n2 n1; win n1", "Election Safety: n1"),
    ("five; campaign n1 1; vote n2 n1; campaign n1 2; vote n3 n1; win n1", "Election Safety: n1"),
    # Votes (§5.2, §5.4.1)
    ("three; campaign n1 1; campaign n3 1; vote n2 n1; vote n2 n3", "One Vote per Term: n2"),
    (
        "unstarted; back n1 2 1 1 1; back n2 2 1 2; back n3 2; campaign n1 3; vote n3 n1; vote n2 n1",
        "Election Restriction: n1 n2 2 3",
    ),
    (
        "unstarted; back n1 2 2; back n2 2 1 2; back n3 2; campaign n1 3; vote n3 n1; vote n2 n1",
        "Election Restriction: n1 n2 2 1",
    ),
    # Commitment (§5.3, §5.4.2)
    (f"{FIGURE_8_C}; commit n1 2", "Commitment: n1 2"),
    ("five; elect n1 1 n2 n3; append n1; replicate n1 n2; commit n1 1", "Commitment: n1 n2 1"),
    (f"{LED}; append n1; replicate n1 n2; hear n1 n2 1 1; commit n2 1", "Commitment: n2 1"),
    # Persistence (Fig. 2, §5.5; Diss. §10.2.1: the leader needed itself for the majority)
    ("three 1; elect n1 2 n2; append n1; replicate n1 n2; back n2 2 1", "Persistence: n2 2"),
    ("three 1; elect n1 2 n2; append n1; replicate n1 n2; back n2 2 1 1", "Persistence: n2 2"),
    (f"{COMMITTED}; back n1 1", "Persistence: n1 1"),
    # Log Matching (§5.3): on disk is what no leader created
    ("three 1; back n1 1 1 1", "Log Matching: n1 2"),
    # State Machine Safety (§5.4.3): another result (§2), an entry too early, one again
    (f"{COMMITTED}; apply n1 1 one; apply n2 1 two", "State Machine Safety: n1 n2 1"),
    (f"{LED}; append n1 2; replicate n1 n2; commit n1 2; apply n1 2", "State Machine Safety: n1 2 0"),
    (f"{COMMITTED}; apply n1 1; apply n1 1", "State Machine Safety: n1 1"),
    # n3 has an entry of its own there
    (
        "unstarted; back n1 5; back n2 5; back n3 5 5; elect n1 6 n2; append n1; replicate n1 n2; commit n1 1; "
        "hear n1 n3 1 1; commit n3 1",
        "State Machine Safety: n3 1",
    ),
]


@pytest.mark.parametrize("story, found", BROKEN)
def test_a_rule_that_the_last_step_breaks_is_found(story: str, found: str) -> None:
    before, _, last = story.rpartition("; ")
    told = Telling(before)
    with broken(found):
        told.go_on(last)


# Events that no sound server reports


def event(kind: type[Event], server: str, now: dict[str, Any], **fields: Any) -> Callable[[Telling], None]:
    """Return what tells of an event; entries that it appends or deletes are put into the log, or taken out."""

    def tell(told: Telling) -> None:
        if kind is events.EntriesDeleted:
            del told.logs[server][fields["first_index"] - 1 :]
        if kind is events.EntriesAppended:
            told.logs[server][fields["entries"][0].index - 1 :] = fields["entries"]
        told.tell(kind, server, now, **fields)

    return tell


def sends(sender: str, message: Any, **now: Any) -> Callable[[Telling], None]:
    return event(events.MessageSent, sender, now, peer="n2", message=message)


def replies(server: str, peer: str, message: Any, reply: Any, **now: Any) -> Callable[[Telling], None]:
    return event(events.ReplySent, server, now, peer=peer, message=message, reply=reply)


def appends(server: str, *entries: LogEntry, **now: Any) -> Callable[[Telling], None]:
    return event(events.EntriesAppended, server, now, entries=entries)


def deletes(server: str, first_index: int, last_index: int, **now: Any) -> Callable[[Telling], None]:
    return event(events.EntriesDeleted, server, now, first_index=first_index, last_index=last_index)


def applies(server: str, entry: LogEntry, **now: Any) -> Callable[[Telling], None]:
    return event(events.Applied, server, now, entry=entry, result=b"done")


def looks_like(server: str, **now: Any) -> Callable[[Telling], None]:
    return event(events.ElectionTimerSet, server, now, timeout=1.0)


ANOTHER = LogEntry(1, 1, COMMAND, b"another")
(FIRST,) = entries_of(1)
APPLIED = f"{COMMITTED}; apply n1 1"
# States that a server cannot get into (Fig. 2, Fig. 4): n1 has applied its one entry, n3 knows of nothing.
IMPOSSIBLE: list[tuple[str, str, dict[str, Any]]] = [
    ("Server State", "n1", {"term": 0}),
    ("Server State", "n1", {"commit_index": 0}),
    ("Server State", "n1", {"commit_index": 2}),
    ("State Machine Safety", "n1", {"last_applied": 2}),
    ("Server State", "n1", {"last_applied": 0}),
    ("Server State", "n1", {"role": Role.FOLLOWER}),
    ("Server State", "n3", {"last_log_term": 9}),
    ("Election Safety", "n3", {"leader_id": "n2"}),
    ("Server State", "n3", {"role": Role.CANDIDATE, "voted_for": "n3"}),
    ("Election Safety", "n3", {"role": Role.LEADER, "voted_for": "n3", "leader_id": "n3"}),
    ("Election Safety", "n3", {"term": 2, "role": Role.LEADER, "voted_for": "n3", "leader_id": "n2"}),
    ("One Vote per Term", "n3", {"term": 2, "role": Role.LEADER, "voted_for": "n1", "leader_id": "n3"}),
    ("One Vote per Term", "n3", {"term": 2, "role": Role.CANDIDATE, "voted_for": "n1"}),
    ("Election Safety", "n3", {"term": 2, "role": Role.CANDIDATE, "voted_for": "n3", "leader_id": "n1"}),
]
# Where the events below come after.
CAMPAIGN = "three; campaign n1 1"
TWO_ENTRIES = "three 1 1; elect n1 2 n2"
N3_DIFFERS = "unstarted; back n1 2 1; back n2 2 1; back n3 2 2; elect n1 3 n2; append n1"
N2_HAS_NOT_HEARD = f"{LED}; append n1; replicate n1 n2; commit n1 1"
HEARTBEAT, LATER = AppendEntries(1, "n1", 0, 0, (), 0), AppendEntries(1, "n1", 1, 1, (), 1)
# n2 follows another leader in a newer term, or none yet.
FOLLOWS_N3: dict[str, Any] = {"term": 2, "leader_id": "n3", "voted_for": None}
FOLLOWS_NONE: dict[str, Any] = {"term": 2, "leader_id": None, "voted_for": None}
WRONG = [
    (CAMPAIGN, "Election Safety: n1", sends("n1", HEARTBEAT, role=Role.LEADER, leader_id="n1")),
    (LED, "Election Safety: n2 n3", event(events.LeaderRecognized, "n3", {"term": 1, "leader_id": "n2"}, leader="n2")),
    (COMMITTED, "Election Safety: n1 n2 n3", looks_like("n2", leader_id="n3")),
    (TWO_ENTRIES, "Leader Append-Only: n1 2", deletes("n1", 2, 2)),
    (f"{LED}; append n1", "Log Matching: n1 n3 1", appends("n3", ANOTHER, term=9)),
    (N3_DIFFERS, "Log Matching: n1 n3 2", appends("n3", *entries_of(3, first_index=2), term=9)),
    ("three 2", "Log Matching: n3 2 1", appends("n3", *entries_of(1, first_index=2), term=9)),
    ("three 2", "Log Matching: n3 2", appends("n3", *entries_of(7, first_index=2), term=9)),
    ("three 1; elect n1 2 n2", "Log Matching: n1 2", appends("n1", *entries_of(1, first_index=2))),
    # Whether or not the follower knows that the entry is committed
    (COMMITTED, "State Machine Safety: n2 1", deletes("n2", 1, 1, **FOLLOWS_NONE)),
    (N2_HAS_NOT_HEARD, "Leader Completeness: n2 1", deletes("n2", 1, 1, **FOLLOWS_NONE)),
    (APPLIED, "State Machine Safety: n2 1", applies("n2", ANOTHER, last_applied=1)),
    (COMMITTED, "State Machine Safety: n1 1", applies("n1", ANOTHER, last_applied=1)),
    (COMMITTED, "State Machine Safety: n2 1 0", applies("n2", FIRST)),
    (f"{LED}; append n1", "Commitment: n1 1", applies("n1", FIRST, commit_index=1, last_applied=1)),
    *[(APPLIED, f"{property}: {name}", looks_like(name, **now)) for property, name, now in IMPOSSIBLE],
]


@pytest.mark.parametrize("before, found, tell", WRONG)
def test_an_event_that_no_sound_server_reports_is_found(
    before: str, found: str, tell: Callable[[Telling], None]
) -> None:
    told = Telling(before)
    with broken(found):
        tell(told)


def test_a_change_of_the_log_without_a_word_is_found() -> None:
    """A follower has an entry, and a leader lacks one, that no event has reported."""
    told = Telling(LED)
    told.logs["n2"] += entries_of(1)
    with broken("Server State: n2 1 0"):
        told.go_on("vote n2 n1")
    told = Telling("three 1 1; elect n1 2 n2")
    del told.logs["n1"][1:]
    with broken("Server State: n1 1 2"):
        sends("n1", AppendEntries(2, "n1", 1, 1, (), 0))(told)


@pytest.mark.parametrize(
    "disk", [{"term": 0, "voted_for": None}, {"voted_for": None}, {"voted_for": "n3"}], ids=["term", "vote", "other"]
)
@pytest.mark.parametrize("server", ["n1", "n2"])
def test_a_disk_that_forgets_a_vote_is_found(server: str, disk: dict[str, Any]) -> None:
    """n1 voted for itself when it asked for votes, and n2 for n1."""
    told = Telling(LED)
    with broken(f"Persistence: {server}"):
        told.restart(server, **disk)


def test_a_server_of_the_cluster_must_keep_its_disk_and_its_promises() -> None:
    """§6: only a removed server may lose them. The refusal does not make the checker forget n2's vote."""
    told = Telling(LED)
    with broken("Persistence: n2"):
        told.invariants.forget("n2")
    with broken("Persistence: n2 voted for n1"):
        told.restart("n2", voted_for="n3")


def test_a_restart_in_a_state_that_no_server_can_be_in_is_found() -> None:
    told = Telling(LED)
    with broken("State Machine Safety: n1"):
        told.restart("n1", last_applied=1)


def test_a_candidacy_that_no_server_was_told_of_may_be_lost() -> None:
    told = Telling(LED)
    told.tell(events.BecameCandidate, "n3", {"term": 7, "role": Role.CANDIDATE, "voted_for": "n3", "leader_id": None})
    told.restart("n3", term=1, voted_for=None)


def test_a_reply_promises_the_term_that_it_carries_and_not_one_that_has_begun_since() -> None:
    """§6: n2 ignores a candidate. While that reply waits for the disk, n2 hears of term 7. Then it crashes."""

    def after_a_reply_of(term: int) -> Telling:
        told = Telling(LED)
        now = {"term": 7, "voted_for": None, "leader_id": None}
        reply = RequestVoteReply(term, False)
        told.tell(events.ReplySent, "n2", now, peer="n3", message=RequestVote(7, "n3", 0, 0), reply=reply)
        return told

    after_a_reply_of(1).restart("n2", term=1, voted_for="n1")
    with broken("Persistence: n2 was in term 7, but restarts in term 1"):
        after_a_reply_of(7).restart("n2", term=1, voted_for="n1")


def test_a_leader_that_believes_a_follower_to_have_more_than_it_has_is_found() -> None:
    """Fig. 2, matchIndex: n2 has two entries."""
    told = Telling("five; elect n1 1 n2 n3; append n1 2; replicate n1 n2; elect n1 2 n2 n3; append n1; replicate n1 n3")
    believes = leader(1, 1, 2, servers=FIVE)
    believes.match_index["n3"] = 3
    told.invariants.check_match_index(believes)
    believes.match_index["n2"] = 3
    with broken("Commitment: n1 n2 3"):
        told.invariants.check_match_index(believes)


# The checker for runs without a rule says nothing until a property is lost; test_rules_left_out.py shows the others


def test_a_leader_that_deletes_entries_loses_leader_append_only() -> None:
    """A follower may delete them."""
    told = Telling(f"{LED}; append n1 3; replicate n1 n2", lambda _: FigureThree())
    deletes("n2", 2, 3)(told)
    with broken("Leader Append-Only: n1 2 3"):
        deletes("n1", 2, 3)(told)


def calls_for_one_more_entry(length: int) -> int:
    """Return how many functions the checker calls when three servers append one more entry, and n1 commits it."""
    told = Telling(f"{LED}; append n1 {length}; replicate n1 n2 n3; commit n1 {length}", lambda _: FigureThree())
    calls = 0

    def count(frame: Any, event: str, _: Any) -> None:
        nonlocal calls
        calls += "/checks/" in with_slashes(frame.f_code.co_filename)

    sys.setprofile(count)
    try:
        told.go_on(f"append n1; replicate n1 n2 n3; commit n1 {length + 1}")
    finally:
        sys.setprofile(None)
    return calls


def test_an_event_takes_as_many_steps_with_long_logs_as_with_short_ones() -> None:
    """A call for each entry would add a thousand. On Python 3.14, the count varies by one or two with earlier tests."""
    assert 0 < calls_for_one_more_entry(1000) < calls_for_one_more_entry(10) + 10


# What no event carries


def leading(**changes: Any) -> State:
    """Return a leader of term 2 with three entries, of which its disk holds two, and n2 and n3 one."""
    state = leader(1, 1, 2)
    state.log.saved_index = 2
    state.match_index = {"n1": 2, "n2": 1, "n3": 1}
    state.next_index = {"n2": 4, "n3": 2}
    return changed(state, **changes)


def changed(state: State, **changes: Any) -> State:
    """Return `state` with other values in these fields."""
    for name, value in changes.items():
        setattr(state.log if name == "saved_index" else state, name, value)
    return state


@pytest.mark.parametrize(
    "state", [server(1, 1), candidate(1, current_term=2), leading(), leader(servers=("n1",))], ids=lambda _: ""
)
def test_a_state_as_it_should_be_passes(state: State) -> None:
    """Fig. 2's State box."""
    check_state(state)


@pytest.mark.parametrize(
    "state",
    [
        leading(match_index={"n1": 2, "n2": 1}),
        leading(next_index={"n1": 4, "n2": 4, "n3": 2}),
        leading(match_index={"n1": 3, "n2": 1, "n3": 1}),
        leading(match_index={"n1": 2, "n2": 1, "n3": 2}),
        leading(next_index={"n2": 5, "n3": 2}),
        leading(match_index={"n1": 2, "n2": 1, "n3": -1}),
        leading(votes={"n1": True}),
        leading(saved_term_and_vote=(3, "n1")),
        leading(saved_term_and_vote=(2, "n2")),
        changed(server(1, 1), saved_index=3),
        changed(server(1), next_index={"n2": 1}),
        changed(server(1), match_index={"n2": 1}),
        changed(candidate(1, current_term=2), votes={"n2": True}),
        changed(candidate(1, current_term=2), votes={"n1": True, "n9": True}),
    ],
    ids=lambda _: "",
)
def test_a_state_as_it_should_not_be_is_found(state: State) -> None:
    with broken("Server State: n1"):
        check_state(state)


def test_a_leader_that_does_not_commit_what_a_majority_stores_is_found() -> None:
    with broken("Commitment: n1"):
        check_state(leading(match_index={"n1": 2, "n2": 3, "n3": 3}, next_index={"n2": 4, "n3": 4}))


# Watching real servers


def test_the_watch_keeps_the_first_violation_and_lets_the_servers_go_on() -> None:
    """The server that tells may be innocent."""
    told = Telling(LED)
    watch = InvariantWatch(list(told.states))
    told.invariants = watch
    watch.check()
    for name in ("n3", "n2"):
        told.tell(events.BecameLeader, name, {"term": 5, "role": Role.LEADER, "voted_for": name, "leader_id": name})
    with broken("Election Safety: n3"):
        watch.check()


def test_a_violation_on_real_servers_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """A state machine that is not deterministic (§2)."""
    numbers = count()
    monkeypatch.setattr(KeyValueStore, "apply", lambda store, command: b'{"ok":%d}' % next(numbers))
    with LocalCluster(first_port=0) as cluster:
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        with pytest.raises(InvariantViolation, match="State Machine Safety: the state machines differ: entry 2 "):
            cluster.check_figure_3()


def test_a_violation_can_be_handed_to_another_process() -> None:
    violation = InvariantViolation("Log Matching", "n1 and n2 differ at 3")
    again = pickle.loads(pickle.dumps(violation))
    assert (str(again), again.property) == (str(violation), "Log Matching")


@pytest.mark.parametrize("unconfirmed", ["a=1", "a=1 b=2 c=3 d=4"])
def test_a_server_may_restart_with_a_snapshot_that_has_just_replaced_its_conflicting_entries(simulated, unconfirmed):
    """Fig. 13, rule 7. n2 has acknowledged entries that were never committed, and crashes once the file is in place."""
    cluster = simulated(5)
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.partition(["n1", "n2"], ["n3", "n4", "n5"])
    cluster.replicate("n1", "n2", new=unconfirmed)
    cluster.crash("n1")
    cluster.elect("n3")
    cluster.put("x", "1", via="n3")
    cluster.take_snapshot("n3")
    storage = cluster.node("n2").monitor.storage
    adopt = storage.adopt_received
    storage.adopt_received = lambda check: (adopt(check), cluster.crash("n2"))
    cluster.heal()
    cluster.run_until(lambda: cluster.disks["n2"].start() is not None, "n2 has the snapshot on its disk")
    cluster.restart("n2")
    cluster.wait_until_applied_everywhere()
    assert cluster.state("n2").log.start.last_included_term == 2


def test_a_snapshot_does_not_excuse_the_loss_of_acknowledged_entries_that_follow_it(cluster):
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.take_snapshot("n2")
    log = cluster.disks["n2"].read("log")
    cluster.put("x", "1")
    cluster.wait_until_applied_everywhere()
    cluster.crash("n2")
    cluster.disks["n2"].files["log"].contents = bytearray(log)
    with pytest.raises(InvariantViolation, match="stores entry 2 of term 1, but restarts without it"):
        cluster.restart("n2")
        cluster.run_for(0.1)
