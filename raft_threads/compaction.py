"""Log compaction by snapshots (§7), as small functions. Read it beside Fig. 12 and Fig. 13.

Each server takes its own snapshots, of the entries that it has applied. Once a snapshot is on disk, the server discards
those entries. A leader sends its snapshot to a follower that needs discarded entries.

Every function works on plain state, never blocks, and is called with the lock held. The threads read, send and write
the bytes.

Chapter: docs/companion/7-log-compaction.md.
"""

from operator import attrgetter

from raft_threads import election, replication
from raft_threads.log import SnapshotMetadata
from raft_threads.messages import InstallSnapshot, InstallSnapshotReply
from raft_threads.state import IncomingSnapshot, Role, State

# The fields that tell one leader's snapshot from another. An InstallSnapshot and an IncomingSnapshot both have them.
_which_snapshot = attrgetter("term", "leader_id", "last_included_index", "last_included_term")

# Our own snapshots (Fig. 12)


def snapshot_is_due(state: State, threshold: int | None) -> bool:
    """Return whether the log has reached `threshold` bytes, and a snapshot would discard most entries (§7).

    If `threshold` is None, no snapshot is ever due.
    """
    return (
        threshold is not None
        and state.log.size_bytes >= threshold
        and (state.last_applied - state.log.start.last_included_index > state.log.last_index - state.last_applied)
    )


def has_too_many_entries(state: State, limit: int | None, snapshot_bytes: int) -> bool:
    """Return whether a snapshot is due because the log has `limit` entries, however small they are.

    This is not in the paper. Python's garbage collector stops all threads while it examines every entry, and for a long
    log that takes longer than an election timeout. But writing a large state again and again to discard a small log
    would cost more, so the log must also have a quarter of the last snapshot's size (compare Diss. §5.1.2).
    """
    entries = state.log.last_index - state.log.start.last_included_index
    return limit is not None and entries >= limit and snapshot_is_due(state, snapshot_bytes // 4)


def has_something_to_compact(state: State) -> bool:
    """Return whether we have applied entries since the last snapshot, and know the configuration for a new one.

    At first a new server doesn't, because the entry with the configuration has not reached it yet (§6). Until it has
    applied that entry, its configuration as of last_applied is blank.
    """
    return state.last_applied > state.log.start.last_included_index and bool(
        state.log.configuration_at(state.last_applied).servers
    )


def snapshot_metadata(state: State) -> SnapshotMetadata:
    """Return the metadata for a snapshot of the state machine as it is now: up to last_applied (Fig. 12)."""
    return state.log.position_of(state.last_applied)


def discard_what_it_replaces(state: State, metadata: SnapshotMetadata) -> None:
    """Discard the log up to the last included entry: our snapshot is now on disk (§7).

    Do nothing if those entries are gone already: a leader's newer snapshot may have arrived while we wrote ours.
    """
    if metadata.last_included_index > state.log.start.last_included_index:
        state.log.discard_up_to(metadata)


# The leader (Fig. 13)


def needs_snapshot(state: State, peer: str) -> bool:
    """Return whether we lead, and have discarded the entry that `peer` needs next (§7)."""
    return state.role is Role.LEADER and state.next_index[peer] < state.log.first_index


def install_snapshot_request(
    state: State, metadata: SnapshotMetadata, offset: int, data: bytes, done: bool
) -> InstallSnapshot:
    """Return the InstallSnapshot with a chunk of the snapshot: `data`, which begins at byte `offset` (Fig. 13)."""
    return InstallSnapshot(
        term=state.current_term,
        leader_id=state.id,
        last_included_index=metadata.last_included_index,
        last_included_term=metadata.last_included_term,
        offset=offset,
        data=data,
        done=done,
    )


def handle_install_snapshot_reply(
    state: State, peer: str, request: InstallSnapshot, reply: InstallSnapshotReply
) -> None:
    """Update next_index and match_index for `peer` if it now has the snapshot: the next entry comes after it (§7)."""
    election.adopt_newer_term(state, reply.term)
    if replication.answers_our_leadership(state, request, reply) and reply.bytes_stored is None:
        replication.record_match(state, peer, request.last_included_index)
        replication.advance_commit_index(state)


# The follower (Fig. 13, "Receiver implementation")


def handle_install_snapshot(state: State, request: InstallSnapshot) -> InstallSnapshotReply:
    """Answer a leader that sends a snapshot: rule 1, and the offset that we want next (Fig. 13).

    If the request has the chunk that we want, the server stores it afterwards (rules 2 to 4). After the last chunk it
    calls `install_snapshot`.
    """
    election.adopt_newer_term(state, request.term)
    if election.is_stale(state, request.term):
        return InstallSnapshotReply(term=state.current_term, bytes_stored=0)
    replication.recognize_leader(state, request.leader_id)
    if is_known_already(state, request):
        return InstallSnapshotReply(term=state.current_term)
    if begins_a_new_snapshot(state, request):
        begin_receiving(state, request)
    return InstallSnapshotReply(term=state.current_term, bytes_stored=bytes_stored(state, request))


def is_known_already(state: State, request: InstallSnapshot) -> bool:
    """Return whether we already have all entries of the snapshot, and know that they are committed."""
    return request.last_included_index <= state.commit_index


def begins_a_new_snapshot(state: State, request: InstallSnapshot) -> bool:
    """Return whether this is the first chunk of a new snapshot (Fig. 13, rules 2 and 5).

    It replaces the snapshot that we are receiving. But if that one is from the same term and no older, the request is
    just late.
    """
    incoming = state.incoming
    return request.offset == 0 and (
        incoming is None or incoming.term != request.term or incoming.last_included_index < request.last_included_index
    )


def begin_receiving(state: State, request: InstallSnapshot) -> None:
    """Create a new snapshot, without any bytes yet (Fig. 13, rule 2)."""
    state.incoming = IncomingSnapshot(
        request.term, request.leader_id, request.last_included_index, request.last_included_term
    )


def belongs_to(incoming: IncomingSnapshot | None, request: InstallSnapshot) -> bool:
    """Return whether `request` carries a chunk of the snapshot that we are receiving.

    Another leader's snapshot may have different bytes, even if it ends with the same entry.
    """
    return incoming is not None and _which_snapshot(incoming) == _which_snapshot(request)


def bytes_stored(state: State, request: InstallSnapshot) -> int:
    """Return how many bytes we have of the snapshot in `request`. The leader continues from there."""
    incoming = state.incoming
    return incoming.bytes_stored if incoming is not None and belongs_to(incoming, request) else 0


def wants_chunk(state: State, request: InstallSnapshot) -> bool:
    """Return whether the chunk is the next one of the snapshot that we are receiving (Fig. 13, rule 3).

    We don't want one while we are installing the snapshot, after the leader was deposed (rule 1), or if we already
    have all entries of the snapshot.
    """
    incoming = state.incoming
    if incoming is None or incoming.installing or not belongs_to(incoming, request):
        return False
    return (
        incoming.bytes_stored == request.offset
        and not election.is_stale(state, request.term)
        and not is_known_already(state, request)
    )


def record_chunk(state: State, request: InstallSnapshot) -> None:
    """Record that we have stored the chunk. After the last one we install the snapshot (Fig. 13, rule 4).

    For the last chunk, only set `installing`, and leave `bytes_stored` as it is. A leader that asks in the meantime is
    then told to repeat that chunk, and not to continue past the end of its snapshot.
    """
    assert state.incoming is not None
    if request.done:
        state.incoming.installing = True
    else:
        state.incoming.bytes_stored = request.offset + len(request.data)


def stop_receiving(state: State, request: InstallSnapshot) -> None:
    """Forget the incoming snapshot: it is installed, or it is damaged and the leader must send it again.

    Do so only if `request` belongs to it, because another snapshot may have begun to arrive in the meantime.
    """
    if belongs_to(state.incoming, request):
        state.incoming = None


def was_abandoned(state: State) -> bool:
    """Return whether a newer term has begun, so that the leader won't send the rest of its snapshot.

    One that we are installing is not abandoned, because it is complete.
    """
    incoming = state.incoming
    return incoming is not None and not incoming.installing and election.is_stale(state, incoming.term)


def install_snapshot(state: State, metadata: SnapshotMetadata) -> bool:
    """Replace the log with the snapshot, which is now on disk; return whether our log had its last entry.

    These are rules 6 and 7 of Fig. 13. A snapshot has only committed entries, so raise commit_index to its last one, if
    it is lower. The apply thread does rule 8: see `must_reset_state_machine`.
    """
    retained = has_its_last_entry(state, metadata)
    if retained:
        state.log.discard_up_to(metadata)
    else:
        state.log.discard_all(metadata)
    state.commit_index = max(state.commit_index, metadata.last_included_index)
    return retained


def has_its_last_entry(state: State, metadata: SnapshotMetadata) -> bool:
    """Return whether our log has the snapshot's last included entry: then retain the entries that follow it.

    This is rule 6 of Fig. 13. By Log Matching, the snapshot then covers exactly our log up to and including it.
    """
    return state.log.term_at(metadata.last_included_index) == metadata.last_included_term


# The applier


def must_reset_state_machine(state: State) -> bool:
    """Return whether the state machine lacks entries that we have discarded: it needs the snapshot (Fig. 13, rule 8).

    This happens after an InstallSnapshot, and after a restart.
    """
    return state.last_applied < state.log.start.last_included_index


def record_reset(state: State, metadata: SnapshotMetadata) -> None:
    """Record in last_applied that the state machine now has the snapshot's contents."""
    state.last_applied = metadata.last_included_index
