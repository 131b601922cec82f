"""A model's answer to `exercise compaction`, written from the stubs and the paper alone."""

from raft_threads import election, replication
from raft_threads.log import SnapshotMetadata
from raft_threads.messages import InstallSnapshot, InstallSnapshotReply
from raft_threads.state import IncomingSnapshot, Role, State

# Our own snapshots (Fig. 12)


def snapshot_is_due(state: State, threshold: int | None) -> bool:
    if threshold is None or state.log.size_bytes < threshold:
        return False
    start = state.log.start.last_included_index
    return 2 * (state.last_applied - start) > state.log.last_index - start


def has_too_many_entries(state: State, limit: int | None, snapshot_bytes: int) -> bool:
    if limit is None:
        return False
    entries = state.log.last_index - state.log.start.last_included_index
    return entries >= limit and snapshot_is_due(state, snapshot_bytes // 4)


def has_something_to_compact(state: State) -> bool:
    if state.last_applied <= state.log.start.last_included_index:
        return False
    return bool(state.log.configuration_at(state.last_applied).members)


def snapshot_metadata(state: State) -> SnapshotMetadata:
    return state.log.position_of(state.last_applied)


def discard_what_it_replaces(state: State, metadata: SnapshotMetadata) -> None:
    if metadata.last_included_index >= state.log.first_index:
        state.log.discard_up_to(metadata)


# The leader (Fig. 13)


def needs_snapshot(state: State, peer: str) -> bool:
    return state.role is Role.LEADER and state.next_index[peer] < state.log.first_index


def install_snapshot_request(
    state: State, metadata: SnapshotMetadata, offset: int, data: bytes, done: bool
) -> InstallSnapshot:
    return InstallSnapshot(
        state.current_term, state.id, metadata.last_included_index, metadata.last_included_term, offset, data, done
    )


def handle_install_snapshot_reply(
    state: State, peer: str, request: InstallSnapshot, reply: InstallSnapshotReply
) -> None:
    election.adopt_newer_term(state, reply.term)
    if replication.answers_our_leadership(state, request, reply) and reply.bytes_stored is None:
        replication.record_match(state, peer, request.last_included_index)
        replication.advance_commit_index(state)


# The follower (Fig. 13, "Receiver implementation")


def handle_install_snapshot(state: State, request: InstallSnapshot) -> InstallSnapshotReply:
    if election.is_stale(state, request.term):
        return InstallSnapshotReply(state.current_term, 0)
    election.adopt_newer_term(state, request.term)
    replication.recognize_leader(state, request.leader_id)
    if is_known_already(state, request):
        return InstallSnapshotReply(state.current_term, None)
    if begins_a_new_snapshot(state, request):
        begin_receiving(state, request)
    return InstallSnapshotReply(state.current_term, bytes_stored(state, request))


def is_known_already(state: State, request: InstallSnapshot) -> bool:
    return request.last_included_index <= state.commit_index


def begins_a_new_snapshot(state: State, request: InstallSnapshot) -> bool:
    if request.offset != 0:
        return False
    incoming = state.incoming
    if incoming is None or incoming.term != request.term:
        return True
    return request.last_included_index > incoming.last_included_index


def begin_receiving(state: State, request: InstallSnapshot) -> None:
    state.incoming = IncomingSnapshot(
        request.term, request.leader_id, request.last_included_index, request.last_included_term
    )


def belongs_to(incoming: IncomingSnapshot | None, request: InstallSnapshot) -> bool:
    return (
        incoming is not None
        and incoming.term == request.term
        and incoming.last_included_index == request.last_included_index
    )


def bytes_stored(state: State, request: InstallSnapshot) -> int:
    return state.incoming.bytes_stored if belongs_to(state.incoming, request) else 0


def wants_chunk(state: State, request: InstallSnapshot) -> bool:
    if election.is_stale(state, request.term) or is_known_already(state, request):
        return False
    incoming = state.incoming
    return belongs_to(incoming, request) and not incoming.installing and request.offset == incoming.bytes_stored


def record_chunk(state: State, request: InstallSnapshot) -> None:
    if request.done:
        state.incoming.installing = True
    else:
        state.incoming.bytes_stored = request.offset + len(request.data)


def stop_receiving(state: State, request: InstallSnapshot) -> None:
    if belongs_to(state.incoming, request):
        state.incoming = None


def was_abandoned(state: State) -> bool:
    incoming = state.incoming
    return incoming is not None and not incoming.installing and election.is_stale(state, incoming.term)


def install_snapshot(state: State, metadata: SnapshotMetadata) -> bool:
    retain = has_its_last_entry(state, metadata)
    if retain:
        state.log.discard_up_to(metadata)
    else:
        state.log.discard_all(metadata)
    state.commit_index = max(state.commit_index, metadata.last_included_index)
    return retain


def has_its_last_entry(state: State, metadata: SnapshotMetadata) -> bool:
    return state.log.term_at(metadata.last_included_index) == metadata.last_included_term


# The applier


def must_reset_state_machine(state: State) -> bool:
    return state.last_applied < state.log.start.last_included_index


def record_reset(state: State, metadata: SnapshotMetadata) -> None:
    state.last_applied = metadata.last_included_index
