"""§7: when a server takes a snapshot, and what the rules of §5 do with a log that begins after one."""

import pytest
from drawing import (
    THREE,
    append_entries,
    configuration_entry,
    configured,
    entries_of,
    joint,
    leader,
    log_of,
    server,
    snapshot_up_to,
    terms_of,
)

from raft_threads import compaction, election, reads, replication
from raft_threads.configuration import Configuration
from raft_threads.log import COMMAND, NO_OP, Log, LogEntry
from raft_threads.messages import AppendEntriesReply, RequestVote
from raft_threads.server.safeguards.impossible_messages import SafetyViolation, refuse_the_impossible
from raft_threads.state import State

C3, LATER = Configuration.of(THREE), joint(THREE, ("n4",))

# Paragraph 4: "Each server takes snapshots independently, covering just the committed entries in its log"


@pytest.mark.rule("S7.1", "S7.2")
def test_a_snapshot_covers_just_what_was_applied():
    """S7.1, 2: A snapshot ends with the last entry that the server has applied, and has that entry's term."""
    n1 = server(1, 1, 2, 2, current_term=9, commit_index=4, last_applied=3)

    metadata = compaction.snapshot_metadata(n1)

    assert metadata == snapshot_up_to(3, 2, C3)


@pytest.mark.parametrize("last_applied, has_something", [(2, False), (3, True)])
def test_a_server_has_something_to_compact_when_it_has_applied_entries_since_the_last_snapshot(
    last_applied, has_something
):
    """§7: Otherwise a new snapshot would be the same."""
    n1 = server(1, 2, 2, after=(2, 1), commit_index=4, last_applied=last_applied)

    has_something_to_compact = compaction.has_something_to_compact(n1)

    assert has_something_to_compact == has_something


def test_a_snapshot_that_is_older_than_the_last_one_discards_nothing():
    """§7: The leader may have sent a newer one while ours was written."""
    n1 = server(3, after=(5, 2))

    compaction.discard_what_it_replaces(n1, snapshot_up_to(4, 2, C3))

    assert n1.log.start == snapshot_up_to(5, 2, C3)
    assert terms_of(n1.log) == [3]


# "... to support the AppendEntries consistency check for the first log entry following the snapshot, since that entry
# needs a previous log index and term"


@pytest.mark.rule("S7.2")
def test_the_consistency_check_succeeds_at_the_last_included_entry():
    """S7.2: The server has discarded that entry, but knows its term."""
    n2 = server(after=(5, 3), id="n2", current_term=9)
    request = append_entries(4, 4, term=9, prev=(5, 3))

    reply = replication.handle_append_entries(n2, request)

    assert reply.success
    assert terms_of(n2.log) == [4, 4]
    assert not replication.matches_previous_entry(n2.log, 5, 2), "the last included entry has term 3, and not 2"


@pytest.mark.parametrize(
    "prev, sent, kept",
    [((3, 2), (2, 3, 3, 4, 4), [3, 4, 4]), ((1, 1), (1, 2), [3, 3]), ((0, 0), (), [3, 3]), ((4, 3), (3, 3, 4), [3, 4])],
    ids=["they reach beyond", "they end before", "a heartbeat", "a conflict after it"],
)
def test_entries_that_the_snapshot_has_replaced_are_skipped(prev, sent, kept):
    """§7: A late AppendEntries begins before the snapshot. It matches there, since a snapshot has committed entries."""
    n2 = server(3, 3, after=(5, 3), id="n2", current_term=9)
    request = append_entries(*sent, term=9, prev=prev)

    reply = replication.handle_append_entries(n2, request)

    assert reply.success
    assert terms_of(n2.log) == kept
    assert n2.commit_index == 5


@pytest.mark.rule("S7.2")
@pytest.mark.parametrize("index, term, is_up_to_date", [(5, 3, True), (4, 3, False), (9, 2, False), (1, 4, True)])
def test_a_server_with_an_empty_log_votes_by_the_last_included_entry(index, term, is_up_to_date):
    """S7.2: The snapshot's last entry counts as the last one of the log (§5.4.1)."""
    log = log_of(after=(5, 3))

    found = election.is_at_least_as_up_to_date(log, index, term)

    assert found == is_up_to_date


@pytest.mark.rule("S7.2")
def test_without_entries_in_its_log_a_server_campaigns_by_the_last_included_entry():
    """S7.2: The server's request has the index and the term of that entry."""
    n2 = server(after=(5, 3), id="n2", current_term=4)

    request = election.vote_request(n2)

    assert request == RequestVote(term=4, candidate_id="n2", last_log_index=5, last_log_term=3)


def test_without_entries_in_its_log_a_new_leader_continues_after_the_last_included_entry():
    """F2.State.6, 7: The leader's own disk stores all that is in the snapshot."""
    n2 = server(after=(5, 3), id="n2", current_term=5)

    election.become_leader(n2)

    assert n2.log.entry_at(6).term == 5
    assert n2.next_index["n1"] == 6
    assert n2.match_index["n2"] == 5


# "... the latest configuration in the log as of last included index"


@pytest.mark.rule("S7.3")
@pytest.mark.parametrize(
    "last_applied, latest",
    [(5, C3), (6, LATER), (7, LATER)],
    ids=["before the change", "at the change", "after the change"],
)
def test_a_snapshot_has_the_configuration_that_was_the_latest_there(last_applied, latest):
    """S7.3: A snapshot stores the configuration as of its last entry, not an earlier or a later one."""
    n1 = configured(LATER, after=(5, 1), commit_index=last_applied)
    n1.log.append(entries_of(1, first_index=7)[0])
    n1.last_applied = last_applied

    metadata = compaction.snapshot_metadata(n1)

    assert metadata.configuration == latest


def test_a_new_server_takes_no_snapshot_before_it_knows_which_configuration_belongs_to_it():
    """S7.3: The first entries come from a time before the log has any configuration (S6.8)."""
    n4 = server(1, 1, id="n4", servers=(), commit_index=2, last_applied=2)
    assert not compaction.has_something_to_compact(n4)

    n4.log.append(configuration_entry(3, 1, LATER))
    assert not compaction.has_something_to_compact(n4)

    n4.last_applied = 3
    assert compaction.has_something_to_compact(n4)


# Paragraph 5: "The leader must occasionally send snapshots to followers that lag behind"


@pytest.mark.rule("S7.5")
@pytest.mark.parametrize(
    "draw, next_index, needs", [(leader, 5, True), (leader, 6, False), (leader, 7, False), (server, 5, False)]
)
def test_a_follower_needs_the_snapshot_when_its_next_entry_is_discarded(draw, next_index, needs):
    """S7.5: A leader whose log starts at entry 6 sends its snapshot to a follower that needs entry 5."""
    n1 = draw(3, after=(5, 3))
    n1.next_index = {"n2": next_index}

    needs_snapshot = compaction.needs_snapshot(n1, "n2")

    assert needs_snapshot == needs


@pytest.mark.parametrize(
    "conflict_term, conflict_index, next_index, needs", [(3, 3, 6, False), (None, 4, 4, True)], ids=["up to", "past"]
)
def test_a_leader_backs_up_to_its_snapshot_and_past_it_if_the_follower_is_that_far_behind(
    conflict_term, conflict_index, next_index, needs
):
    """S7.5: The logs may agree up to the snapshot's end. Otherwise the follower needs the snapshot."""
    n1, request = leader(9, 9, after=(5, 3), next_index={"n2": 8}), append_entries(term=9, prev=(7, 9))
    refusal = AppendEntriesReply(9, False, conflict_term, conflict_index)

    replication.handle_append_entries_reply(n1, "n2", request, refusal)

    assert n1.next_index["n2"] == next_index
    assert compaction.needs_snapshot(n1, "n2") == needs


# The paragraph before the last: "take a snapshot when the log reaches a fixed size in bytes"


@pytest.mark.rule("S7.6")
@pytest.mark.parametrize("more, is_due", [(0, True), (1, False)])
def test_a_snapshot_is_due_when_the_log_reaches_a_fixed_size_in_bytes(more, is_due):
    """S7.6: A log that has grown to the set number of bytes calls for a snapshot. With one byte less, it does not."""
    n1 = server(1, 1, 1, commit_index=3, last_applied=3)
    threshold = n1.log.size_bytes + more

    due = compaction.snapshot_is_due(n1, threshold)

    assert due == is_due


def test_without_a_fixed_size_no_snapshot_is_due():
    """Ours, not the paper's: then only an operator takes snapshots."""
    n1 = server(1, 1, 1, commit_index=3, last_applied=3)

    due = compaction.snapshot_is_due(n1, None)

    assert not due


@pytest.mark.rule("S7.6")
@pytest.mark.parametrize("last_applied, is_due", [(2, False), (3, True)])
def test_a_snapshot_is_not_due_while_it_would_leave_most_of_the_log(last_applied, is_due):
    """S7.6: Most entries are not applied yet. Snapshot after snapshot would not make the log shorter."""
    n1 = server(1, 1, 1, 1, commit_index=3, last_applied=last_applied)

    due = compaction.snapshot_is_due(n1, 1)

    assert due == is_due


@pytest.mark.parametrize(
    "limit, snapshot_per_log_byte, is_due",
    [(2, 0, True), (3, 0, True), (4, 0, False), (None, 0, False), (3, 4, True), (3, 5, False)],
)
def test_many_entries_call_for_a_snapshot_unless_that_is_much_larger_than_the_log(limit, snapshot_per_log_byte, is_due):
    """Ours, not the paper's: the garbage collector's pauses grow with the number of entries, not with their size."""
    n1 = server(1, 1, 1, commit_index=2, last_applied=2)

    due = compaction.has_too_many_entries(n1, limit, snapshot_per_log_byte * n1.log.size_bytes)

    assert due == is_due


def test_no_snapshot_is_due_right_after_another_one():
    """S7.6: The server counts only entries that it has applied since."""
    n1 = server(1, after=(3, 1))

    due = compaction.snapshot_is_due(n1, 1)

    assert not due


# Fig. 3 and §8 on a log that was compacted


def test_a_leader_that_would_replace_the_last_included_entry_contradicts_a_committed_one():
    """Fig. 3, Leader Completeness: A snapshot has only committed entries."""
    n2, request = server(3, after=(5, 3), current_term=9), append_entries(3, 4, term=9, prev=(3, 2))

    with pytest.raises(SafetyViolation, match="committed entry 5"):
        refuse_the_impossible(n2, request)

    assert terms_of(n2.log) == [3]
    assert n2.log.start.last_included_index == 5


def test_a_read_needs_no_more_than_is_committed_when_the_terms_no_op_is_in_the_snapshot():
    """S8.6: An entry of the leader's term is committed then. The first one that the log still has may not be."""
    n1 = leader(9, 9, after=(5, 9))

    index = reads.read_index(n1)

    assert index == 5


# Ours, not the paper's: the log that keeps all this


@pytest.mark.parametrize("index, expected", [(-1, None), (0, None), (4, None), (5, 3), (6, 3), (7, 4), (8, None)])
def test_a_log_after_a_snapshot_knows_the_term_of_the_last_included_entry_and_of_none_before(index, expected):
    """§7: The consistency check needs that term."""
    log = log_of(3, 4, after=(5, 3))

    term = log.term_at(index)

    assert term == expected
    assert (log.first_index, log.last_index, log.last_term) == (6, 7, 4)


@pytest.mark.parametrize("index", [0, 5, 8])
def test_a_log_after_a_snapshot_has_no_entry_outside_of_it(index):
    """§7: Entry 5 is in the snapshot, and entry 8 does not exist yet."""
    log = log_of(3, 4, after=(5, 3))

    with pytest.raises(IndexError):
        log.entry_at(index)


def test_a_log_continues_after_its_snapshot():
    """§7: When all entries are deleted, the last included entry is the last one."""
    log = log_of(3, 4, after=(5, 3))

    log.delete_from(6)
    assert (log.last_index, log.last_term, log.size_bytes, log.saved_index) == (5, 3, 0, 5)

    entry = log.append_new(4, COMMAND, b"x")
    assert entry.index == 6
    with pytest.raises(ValueError):
        log.append(entries_of(4, first_index=8)[0])


@pytest.mark.parametrize(
    "terms, term, first, last",
    [((3, 4, 4), 3, 6, 6), ((3, 4, 4), 4, 7, 8), ((3, 4, 4), 1, None, None), ((3, 4, 4), 2, None, None)]
    + [((3, 4, 4), 9, None, None), ((4,), 3, None, 5), ((), 3, None, 5)],
)
def test_first_and_last_index_of_a_term_are_looked_for_where_terms_are_known(terms, term, first, last):
    """§5.3, §7: The last included entry is the last one of its term, unless another follows."""
    log = log_of(*terms, after=(5, 3))

    found = log.first_index_of_term(term), log.last_index_of_term(term)

    assert found == (first, last)


@pytest.mark.parametrize("first, last, indexes", [(6, 7, [6, 7]), (8, 99, [8]), (9, 10, []), (6, 5, []), (6, 4, [])])
def test_entries_between_two_indexes_are_found_after_a_snapshot(first, last, indexes):
    """§7: An index is not a position in the log any more."""
    log = log_of(3, 4, 4, after=(5, 3))

    entries = log.entries_between(first, last)

    assert [entry.index for entry in entries] == indexes


def test_a_prefix_is_discarded_for_a_snapshot_that_the_log_agrees_with():
    """§7: The server deletes all entries up through the last included index. The disk must do so, too."""
    log = log_of(2, 3, after=(3, 2))

    log.discard_up_to(snapshot_up_to(4, 2, C3))
    assert (log.first_index, log.last_index, log.size_bytes) == (5, 5, len(log.entry_at(5).line))
    assert log.unsaved_entries() == []
    assert not log.is_saved()

    log.saved_start_index = 4
    assert log.is_saved()


@pytest.mark.parametrize("index, term", [(4, 1), (2, 2), (6, 3)])
def test_nothing_is_discarded_for_a_snapshot_that_the_log_does_not_agree_with(index, term):
    """F13.7: `discard_up_to` keeps the later entries, so it needs the snapshot's last entry in the log."""
    log = log_of(2, 3, after=(3, 2))

    with pytest.raises(ValueError):
        log.discard_up_to(snapshot_up_to(index, term, C3))

    assert (log.first_index, log.last_index) == (4, 5)


def test_the_whole_log_can_be_discarded():
    """F13.7: The snapshot replaces all entries, and the configurations in them."""
    log = log_of(1, 1, 1)
    log.append(configuration_entry(4, 1, LATER))

    log.discard_all(snapshot_up_to(9, 2, C3))
    assert (log.first_index, log.last_index, log.last_term, log.size_bytes) == (10, 9, 2, 0)
    assert (log.configuration, log.configuration_index) == (C3, 9)
    assert log.saved_index == 9

    entry = log.append_new(2, COMMAND, b"x")
    assert log.unsaved_entries() == [entry]


def test_a_compacted_log_still_knows_which_entries_are_on_disk():
    """F2.State.3: The entries after the snapshot may not be on disk yet."""
    log = log_of(1, 1, 1)
    log.append(entries_of(1, first_index=4)[0])
    log.append(entries_of(1, first_index=5)[0])

    log.discard_up_to(snapshot_up_to(2, 1, C3))
    assert log.saved_index == 3
    assert [entry.index for entry in log.unsaved_entries()] == [4, 5]

    log.discard_up_to(snapshot_up_to(4, 1, C3))
    assert log.saved_index == 4
    assert [entry.index for entry in log.unsaved_entries()] == [5]

    log.mark_saved(3, 1)  # late: the snapshot has replaced that entry
    assert log.saved_index == 4

    log.mark_saved(5, 1)
    assert log.saved_index == 5


@pytest.mark.rule("S7.3")
def test_a_position_in_the_log_has_the_configuration_that_was_the_latest_there():
    """S7.3: This is still so after entries were discarded."""
    log = Log([*entries_of(1, 1), configuration_entry(3, 1, LATER), *entries_of(2, first_index=4)])
    log.begin_with(C3)

    assert log.position_of(2) == snapshot_up_to(2, 1, C3)
    assert log.position_of(3) == snapshot_up_to(3, 1, LATER)
    assert log.position_of(4) == snapshot_up_to(4, 2, LATER)

    log.discard_up_to(log.position_of(2))
    assert (log.configuration, log.configuration_index) == (LATER, 3)

    log.discard_up_to(log.position_of(4))
    assert (log.configuration, log.configuration_index) == (LATER, 4)
    assert log.position_of(4) == snapshot_up_to(4, 2, LATER)


@pytest.mark.parametrize("index", [3, 5])
def test_there_is_no_snapshot_up_to_an_entry_that_the_log_lacks(index):
    """S7.2: Its term is not known."""
    log = log_of(after=(4, 2))

    with pytest.raises(IndexError):
        log.position_of(index)


def test_a_compacted_log_still_knows_its_cluster():
    """Ours, not the paper's: the cluster's id is in the first entry, and then in the snapshot."""
    log = Log([LogEntry(1, 1, NO_OP, b"a1"), *entries_of(1, first_index=2), LogEntry(3, 2, NO_OP)])
    assert log.cluster_id == "a1"

    log.discard_up_to(log.position_of(2))
    assert log.cluster_id == "a1"


@pytest.mark.parametrize("terms", [(), (1,)])
def test_a_log_without_the_clusters_id_has_a_blank_one(terms):
    """Ours, not the paper's: an older program wrote no id into the first entry."""
    log = log_of(*terms)

    cluster_id = log.cluster_id

    assert cluster_id == ""


def test_a_restarted_server_keeps_the_configuration_of_its_snapshot():
    """S7.3: The servers that it was started with don't matter any more."""
    log = log_of(after=(5, 3))

    n1 = State("n1", ("n1",), current_term=3, log=log)

    assert n1.configuration == C3
