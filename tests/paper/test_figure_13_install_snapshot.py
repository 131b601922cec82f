"""Fig. 13: the InstallSnapshot RPC, rule by rule. Chunks may be lost, late or repeated, as all messages (§5.5)."""

import pytest
from drawing import (
    THREE,
    append_entries,
    candidate,
    configuration_entry,
    install_snapshot,
    joint,
    leader,
    receiving,
    server,
    snapshot_up_to,
)

from raft_threads import compaction, election, replication
from raft_threads.configuration import Configuration
from raft_threads.messages import InstallSnapshotReply
from raft_threads.server.safeguards.impossible_messages import SafetyViolation, refuse_the_impossible
from raft_threads.state import IncomingSnapshot, Role, State

C3, CHANGING = Configuration.of(THREE), joint(THREE, ("n3", "n4"))
# The chunks of the snapshot that n1 sends in term 3. They begin at the bytes 0, 5 and 11.
FIRST, SECOND, LAST = CHUNKS = [install_snapshot(number) for number in range(3)]


# Arguments and results


def test_the_request_has_what_the_figure_says():
    """Fig. 13: The request has the leader's term and id, the last included entry, and a chunk with its offset."""
    n1 = leader(1, current_term=3)

    request = compaction.install_snapshot_request(n1, snapshot_up_to(5, 2), offset=5, data=b"second", done=False)

    assert request == SECOND


def test_a_leader_steps_down_when_the_answer_has_a_newer_term():
    """Fig. 13: The result is the follower's current_term, for the leader to update itself."""
    n1 = leader(1, current_term=3)

    compaction.handle_install_snapshot_reply(n1, "n2", FIRST, InstallSnapshotReply(4, 0))
    assert n1.role is Role.FOLLOWER
    assert n1.current_term == 4

    compaction.handle_install_snapshot_reply(n1, "n2", FIRST, InstallSnapshotReply(4))
    assert n1.match_index == {}


# Receiver 1: reply immediately if term < current_term


@pytest.mark.rule("F13.1")
def test_a_chunk_of_a_deposed_leader_is_refused_although_it_is_the_next_one():
    """F13.1: A follower rejects a chunk of an older term, even if it has stored the chunk before."""
    n2 = receiving(1, bytes_stored=5, current_term=4)

    reply = compaction.handle_install_snapshot(n2, SECOND)

    assert reply == InstallSnapshotReply(term=4, bytes_stored=0)
    assert not compaction.wants_chunk(n2, SECOND)
    assert n2.leader_id is None


def test_a_candidate_follows_the_terms_leader_even_if_it_does_not_need_the_snapshot():
    """F2.Candidates.3: Like an AppendEntries, each chunk of the candidate's own term comes from the winner."""
    n2 = candidate(1, 1, 2, 2, 2, id="n2", current_term=3)
    n2.commit_index = 5

    compaction.handle_install_snapshot(n2, FIRST)

    assert n2.role is Role.FOLLOWER, "n1 leads this term, so the candidate must give up"


# Receiver 2 to 4: create the file, write the chunks, and wait for more


@pytest.mark.rule("F13.2", "F13.3", "F13.4")
def test_chunks_are_stored_one_after_the_other():
    """F13.2, 3, 4: The first chunk creates the snapshot, and each reply says how many bytes are stored."""
    n2 = server(1, id="n2", current_term=3)

    reply = compaction.handle_install_snapshot(n2, FIRST)
    assert reply == InstallSnapshotReply(term=3, bytes_stored=0)
    assert n2.incoming == IncomingSnapshot(3, "n1", 5, 2)
    assert compaction.wants_chunk(n2, FIRST)

    compaction.record_chunk(n2, FIRST)
    reply = compaction.handle_install_snapshot(n2, SECOND)
    assert reply == InstallSnapshotReply(term=3, bytes_stored=5)
    assert compaction.wants_chunk(n2, SECOND)

    compaction.record_chunk(n2, SECOND)
    assert n2.incoming == IncomingSnapshot(3, "n1", 5, 2, bytes_stored=11)
    assert compaction.bytes_stored(n2, LAST) == 11

    compaction.record_chunk(n2, LAST)
    assert n2.incoming.installing
    assert n2.log.last_index == 1


@pytest.mark.rule("F13.3", "F13.5")
@pytest.mark.parametrize(
    "bytes_stored, number, is_next",
    [(0, 0, True), (0, 1, False), (5, 0, False), (5, 1, True), (5, 2, False), (11, 0, False), (11, 1, False)]
    + [(11, 2, True)],
)
def test_after_a_lost_or_repeated_chunk_the_follower_says_where_to_continue(bytes_stored, number, is_next):
    """F13.3: A follower stores only the chunk that comes next, and tells the leader where to continue."""
    n2, request = receiving(1, bytes_stored=bytes_stored), CHUNKS[number]

    reply = compaction.handle_install_snapshot(n2, request)
    wants = compaction.wants_chunk(n2, request)

    assert reply == InstallSnapshotReply(3, bytes_stored)
    assert wants == is_next


@pytest.mark.rule("F13.2")
def test_a_follower_that_has_restarted_asks_for_the_first_chunk():
    """F13.2: Only the first chunk creates a snapshot. A restarted follower has forgotten the one that it received."""
    n2 = server(1, id="n2", current_term=3)

    reply = compaction.handle_install_snapshot(n2, SECOND)

    assert reply == InstallSnapshotReply(3, bytes_stored=0)
    assert n2.incoming is None
    assert not compaction.wants_chunk(n2, SECOND)


def test_a_follower_with_a_long_log_of_other_entries_needs_the_snapshot():
    """Fig. 13: The snapshot ends with entry 5 of term 2. The follower has an entry 5, but from a deposed leader."""
    n2 = server(1, 1, 1, 1, 1, 1, id="n2", current_term=3, commit_index=1)

    reply = compaction.handle_install_snapshot(n2, FIRST)

    assert reply.bytes_stored == 0, "or the leader counts n2 for entries that n2 lacks"
    assert compaction.wants_chunk(n2, FIRST)


def test_a_follower_that_is_installing_a_snapshot_asks_for_the_last_chunk_again():
    """F13.4: To install it may take longer than a leader waits for an answer. The transfer does not start again."""
    n2 = receiving(1, bytes_stored=11)

    compaction.record_chunk(n2, LAST)
    reply = compaction.handle_install_snapshot(n2, LAST)

    assert reply.bytes_stored == LAST.offset
    assert not compaction.wants_chunk(n2, LAST)


# Receiver 5: save the snapshot, and discard any existing or partial one with a smaller index


@pytest.mark.rule("F13.5")
def test_a_newer_snapshot_of_the_same_leader_takes_the_place_of_an_earlier_one():
    """F13.5: The follower discards a partial snapshot when the leader sends a newer one."""
    n2, newer = receiving(1, bytes_stored=5), install_snapshot(0, last_included=(8, 2))

    reply = compaction.handle_install_snapshot(n2, newer)

    assert reply == InstallSnapshotReply(3, bytes_stored=0)
    assert n2.incoming == IncomingSnapshot(3, "n1", 8, 2)
    assert compaction.wants_chunk(n2, newer)


@pytest.mark.rule("F13.5")
@pytest.mark.parametrize("late", CHUNKS, ids=["first", "second", "last"])
def test_a_late_chunk_of_an_earlier_snapshot_does_not_take_the_place_of_a_newer_one(late):
    """F13.5: The follower discards only a snapshot with a smaller index."""
    n2 = receiving(1, bytes_stored=5, last_included=(8, 2))

    reply = compaction.handle_install_snapshot(n2, late)

    assert reply == InstallSnapshotReply(3, bytes_stored=0)
    assert n2.incoming == IncomingSnapshot(3, "n1", 8, 2, bytes_stored=5)
    assert not compaction.wants_chunk(n2, late)


@pytest.mark.rule("F13.2", "F13.5")
@pytest.mark.parametrize("index", [4, 5])
def test_a_new_leaders_snapshot_begins_with_its_first_chunk_whatever_its_index(index):
    """F13.5: Each leader sends its own snapshot. Two snapshots of the same entry may have different bytes."""
    n2 = receiving(1, bytes_stored=11)
    first, last = install_snapshot(0, 4, "n3", (index, 2)), install_snapshot(2, 4, "n3", (index, 2))

    reply = compaction.handle_install_snapshot(n2, last)
    assert reply == InstallSnapshotReply(4, bytes_stored=0)
    assert not compaction.wants_chunk(n2, last)

    reply = compaction.handle_install_snapshot(n2, first)
    assert reply == InstallSnapshotReply(4, bytes_stored=0)
    assert n2.incoming == IncomingSnapshot(4, "n3", index, 2)
    assert compaction.wants_chunk(n2, first)


def test_a_follower_that_receives_no_snapshot_has_none_to_continue_or_to_abandon():
    """Fig. 13: Before the first chunk, there is no partial snapshot."""
    n2 = server(1, id="n2", current_term=3)

    assert not compaction.belongs_to(n2.incoming, CHUNKS[1])
    assert not compaction.was_abandoned(n2)


def test_a_partial_snapshot_is_forgotten_when_it_is_installed_or_damaged():
    """F13.5: Only that snapshot is forgotten, and not another one that arrives by now."""
    n2 = receiving(1, bytes_stored=5)

    compaction.stop_receiving(n2, install_snapshot(2, last_included=(4, 2)))
    assert n2.incoming is not None

    compaction.stop_receiving(n2, LAST)
    assert n2.incoming is None


# Receiver 6 to 8: the log, and the state machine


@pytest.mark.rule("F13.6")
def test_entries_after_the_snapshot_are_kept_when_its_last_entry_is_in_the_log():
    """F13.6: A follower installs a snapshot up to entry 5, which its log contains, and keeps entries 6 and 7."""
    n2 = server(1, 1, 2, 2, 2, 2, 3, id="n2", commit_index=2)

    retained = compaction.install_snapshot(n2, snapshot_up_to(5, 2))

    assert retained
    assert [(entry.index, entry.term) for entry in n2.log.all_entries()] == [(6, 2), (7, 3)]
    assert n2.commit_index == 5


@pytest.mark.rule("F13.7")
@pytest.mark.parametrize(
    "terms",
    [(1, 1, 1, 1, 1, 1), (1, 2), (), (1, 1, 2, 2, 3, 3)],
    ids=["another term", "too short", "empty", "a later term"],
)
def test_the_entire_log_is_discarded_when_it_lacks_the_snapshots_last_entry(terms):
    """F13.7: A follower discards its entire log if that lacks the snapshot's last entry."""
    n2 = server(*terms, id="n2", current_term=3)

    retained = compaction.install_snapshot(n2, snapshot_up_to(5, 2))

    assert not retained
    assert (n2.log.first_index, n2.log.last_index, n2.log.last_term) == (6, 5, 2)
    assert n2.commit_index == 5


@pytest.mark.rule("F13.8")
@pytest.mark.parametrize("last_applied, is_reset", [(3, True), (5, False), (6, False)])
def test_the_state_machine_is_reset_unless_it_has_seen_all_of_the_snapshot(last_applied, is_reset):
    """F13.8: The state machine needs the snapshot's contents if it lacks some of its entries. It never goes back."""
    n2 = server(1, 1, 2, 2, 2, 2, id="n2", commit_index=6, last_applied=last_applied)

    compaction.install_snapshot(n2, snapshot_up_to(5, 2))
    must_reset = compaction.must_reset_state_machine(n2)

    assert must_reset == is_reset
    assert n2.commit_index == 6


@pytest.mark.rule("F13.8")
def test_a_state_machine_that_was_reset_has_applied_the_snapshot():
    """F13.8: After that, the server applies the entries that follow the snapshot."""
    n2 = server(after=(5, 2), id="n2")
    n2.last_applied = 0
    assert compaction.must_reset_state_machine(n2)

    compaction.record_reset(n2, n2.log.start)

    assert n2.last_applied == 5
    assert not compaction.must_reset_state_machine(n2)


@pytest.mark.rule("F13.8")
def test_a_snapshot_that_arrives_during_a_reset_needs_another_reset():
    """F13.8: While the state machine loaded a snapshot up to entry 5, one up to entry 8 has replaced the log."""
    n2, loaded = server(after=(8, 2), id="n2"), snapshot_up_to(5, 2)
    n2.last_applied = 0

    compaction.record_reset(n2, loaded)

    assert n2.last_applied == 5, "the state machine still lacks entries 6 to 8"
    assert compaction.must_reset_state_machine(n2)


@pytest.mark.rule("F13.8")
def test_the_snapshots_configuration_is_loaded():
    """F13.8: The server uses the snapshot's configuration."""
    n4 = State("n4", current_term=3)

    compaction.install_snapshot(n4, snapshot_up_to(5, 2, CHANGING))

    assert n4.configuration == CHANGING
    assert n4.log.configuration_index == 5


@pytest.mark.rule("F13.8")
def test_a_configuration_after_the_snapshot_counts_more():
    """F13.8: If the log keeps a later configuration, the server uses that one (S6.6)."""
    n2 = server(1, 1, 2, 2, 2, id="n2", current_term=3)
    n2.log.append(configuration_entry(6, 3, CHANGING))

    compaction.install_snapshot(n2, snapshot_up_to(5, 2, C3))

    assert n2.configuration == CHANGING
    assert n2.log.configuration_index == 6


# §7, the paragraphs about the figure: the leader, and snapshots that a follower does not need


@pytest.mark.parametrize("bytes_stored, matches", [(None, 5), (0, 0), (5, 0)])
def test_the_leader_continues_after_the_snapshot_once_the_follower_has_it(bytes_stored, matches):
    """§7: A follower that has the snapshot stores all entries up to its last one."""
    n1 = leader(3, after=(7, 3), next_index={"n2": 1})  # it has taken a newer snapshot in the meantime
    request, reply = install_snapshot(2, last_included=(5, 3)), InstallSnapshotReply(3, bytes_stored)

    compaction.handle_install_snapshot_reply(n1, "n2", request, reply)

    assert n1.match_index["n2"] == matches
    assert n1.next_index["n2"] == matches + 1


@pytest.mark.parametrize("request_term, reply_term", [(2, 2), (2, 3), (3, 2)])
def test_an_answer_of_an_earlier_term_to_a_snapshot_changes_nothing(request_term, reply_term):
    """§5.5: As with AppendEntries, a leader uses a reply only if it and its request have the current term."""
    n1, request = leader(3, 3, 3), install_snapshot(2, term=request_term, last_included=(2, 2))

    compaction.handle_install_snapshot_reply(n1, "n2", request, InstallSnapshotReply(reply_term))

    assert n1.match_index["n2"] == 0


def test_a_late_answer_to_a_snapshot_changes_nothing():
    """F2.State.7: match_index never decreases."""
    n1 = leader(3, 3, 3, 3, 3, 3, match_index={"n2": 6})

    compaction.handle_install_snapshot_reply(n1, "n2", LAST, InstallSnapshotReply(3))

    assert n1.match_index["n2"] == 6
    assert n1.next_index["n2"] == 7


@pytest.mark.parametrize("commit_index", [5, 6])
def test_a_snapshot_of_what_is_committed_here_is_not_needed(commit_index):
    """§7: A snapshot may describe a prefix of the log, by retransmission or by mistake. The log stays as it is."""
    n2 = server(1, 1, 2, 2, 2, 2, id="n2", current_term=3, commit_index=commit_index)

    reply = compaction.handle_install_snapshot(n2, FIRST)

    assert reply == InstallSnapshotReply(term=3)
    assert (n2.log.first_index, n2.log.last_index) == (1, 6)
    assert n2.incoming is None


@pytest.mark.parametrize("request_", [FIRST, LAST, install_snapshot(0, last_included=(5, 1))])
def test_a_snapshot_that_ends_before_our_own_is_not_needed(request_):
    """§7: This is so when the last chunk arrives again, after the snapshot was installed."""
    n2 = server(after=(8, 2), id="n2", current_term=3)

    reply = compaction.handle_install_snapshot(n2, request_)

    assert reply == InstallSnapshotReply(term=3)
    assert not compaction.wants_chunk(n2, request_)


def test_a_snapshot_is_not_wanted_any_more_when_its_entries_have_come_and_are_committed():
    """§7: The same leader may have sent an AppendEntries with those entries."""
    n2, entries = receiving(1, 1, bytes_stored=5), append_entries(2, 2, 2, term=3, prev=(2, 1), leader_commit=5)

    replication.handle_append_entries(n2, entries)
    reply = compaction.handle_install_snapshot(n2, SECOND)

    assert reply == InstallSnapshotReply(term=3)
    assert not compaction.wants_chunk(n2, SECOND)


def test_a_server_that_becomes_leader_forgets_the_snapshot_that_was_half_here():
    """§7: A leader has all committed entries, and no other server sends it any."""
    n2 = receiving(1, 2, bytes_stored=5)

    election.become_leader(n2)

    assert n2.incoming is None
    assert not compaction.wants_chunk(n2, SECOND)


@pytest.mark.parametrize("current_term, installing, abandoned", [(3, False, False), (4, False, True), (4, True, False)])
def test_a_partial_snapshot_is_abandoned_when_a_newer_term_has_begun(current_term, installing, abandoned):
    """§7: Its leader was deposed, and won't send the rest. A complete one is installed in any term."""
    n2 = receiving(1, bytes_stored=5, current_term=current_term)
    n2.incoming.installing = installing

    was_abandoned = compaction.was_abandoned(n2)

    assert was_abandoned == abandoned


# All RPCs of a leader (§5.1, §5.2)


@pytest.mark.rule("F13.Followers.1")
@pytest.mark.parametrize(
    "reply, restarts",
    [(InstallSnapshotReply(3, 5), True), (InstallSnapshotReply(3), True), (InstallSnapshotReply(4, 0), False)],
    ids=["more to come", "complete", "an old leader"],
)
def test_each_chunk_restarts_the_election_timer(reply, restarts):
    """F13.Followers.1: Each chunk shows the follower that its leader is alive."""
    restarted = election.restarts_election_timer(reply, request_term=3)

    why = "the current leader's chunks must delay an election, and a deposed one's must not"
    assert restarted == restarts, why


def test_a_candidate_gives_up_its_election_when_the_leader_of_its_term_sends_a_snapshot():
    """F2.Candidates.3: A snapshot, too, comes only from the winner of the election."""
    n2 = candidate(1, id="n2", current_term=3)

    compaction.handle_install_snapshot(n2, FIRST)

    assert n2.role is Role.FOLLOWER
    assert n2.leader_id == "n1"
    assert n2.voted_for == "n2"


# Not in the paper: a message that breaks Fig. 3 is refused, and changes nothing


def test_a_snapshot_from_a_second_leader_of_our_term_is_refused():
    """Fig. 3, Election Safety: A term has at most one leader."""
    n2 = leader(1, id="n2", current_term=3)

    with pytest.raises(SafetyViolation, match="Election Safety"):
        refuse_the_impossible(n2, FIRST)


def test_a_snapshot_that_contradicts_a_committed_entry_is_refused():
    """Fig. 3, Leader Completeness: A committed entry is in the logs of all later leaders."""
    n2 = server(1, 1, 1, 1, 1, id="n2", current_term=2, commit_index=5)

    with pytest.raises(SafetyViolation, match="committed entry 5"):
        refuse_the_impossible(n2, FIRST)

    assert n2.current_term == 2
    assert n2.incoming is None
    assert n2.log.last_index == 5
