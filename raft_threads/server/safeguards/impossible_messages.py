"""Detects what can't happen in the paper: an impossible message, and a peer whose disk has lost data."""

from raft_threads.entry_format import BadLine
from raft_threads.messages import AppendEntries, AppendEntriesReply, InstallSnapshot, Reply, Request
from raft_threads.replication import answers_our_leadership, first_conflict
from raft_threads.server.network.transport import PeerDidNotAnswer, RequestRefused
from raft_threads.server.storage.snapshot_format import read_metadata
from raft_threads.state import Role, State

# A message whose term is this far beyond ours is refused: elections would need years to get there. A server that
# adopted the highest possible term could never start another election.
MOST_TERMS_AHEAD = 1_000_000_000


class SafetyViolation(Exception):
    """A message shows that a property of Fig. 3 was violated.

    Possible causes are two clusters with the same name, a data directory restored from an old backup, or a bug. The
    rules don't act on such a message. But we can miss one, because we need commit_index, which a restart forgets.
    """


def refuse_the_impossible(state: State, request: Request) -> None:
    """Raise SafetyViolation for a request that no server of our cluster can send (Fig. 3).

    Its term is impossible, or it claims to lead the term that we lead, or it would replace committed entries. Only a
    leader notices a second leader: a follower accepts both.
    """
    if request.term > state.current_term + MOST_TERMS_AHEAD:
        raise SafetyViolation(f"term {request.term} is impossibly far ahead of ours, {state.current_term}")
    conflict = 0
    if isinstance(request, AppendEntries):
        if request.prev_log_index < state.commit_index and request.term >= state.current_term:
            conflict = first_conflict(state.log, request.entries)
    elif isinstance(request, InstallSnapshot):
        if state.log.term_at(request.last_included_index) not in (None, request.last_included_term):
            conflict = request.last_included_index
    else:
        return
    if request.term == state.current_term and state.role is Role.LEADER:
        problem = f"{request.leader_id} claims to lead term {request.term}, which {state.id} leads"
        raise SafetyViolation(f"Election Safety: {problem}")
    if 0 < conflict <= state.commit_index:
        problem = f"{request.leader_id} would replace {state.id}'s committed entry {conflict}"
        raise SafetyViolation(f"Leader Completeness: {problem}")


def check_term_of_reply(state: State, reply: Reply) -> None:
    """Raise PeerDidNotAnswer if the reply's term is impossible, so that we don't adopt it."""
    if reply.term > state.current_term + MOST_TERMS_AHEAD:
        raise PeerDidNotAnswer(f"its term {reply.term} is impossibly far ahead of ours")


def refuse_wrong_header(request: InstallSnapshot) -> None:
    """Raise RequestRefused if the snapshot's first chunk has other metadata than the request."""
    header, newline, _ = request.data.partition(b"\n")
    if request.offset != 0 or not newline:
        return
    try:
        metadata = read_metadata(header + newline)
    except BadLine as error:
        raise RequestRefused(f"the snapshot's first line is invalid: {error}") from error
    if (metadata.last_included_index, metadata.last_included_term) != (
        request.last_included_index,
        request.last_included_term,
    ):
        raise RequestRefused(f"the snapshot ends with entry {metadata.last_included_index}, unlike the request")


def has_lost_entries(state: State, peer: str, request: Request, reply: Reply) -> bool:
    """Return whether `peer` lacks an entry that it has acknowledged, so its disk has lost data.

    We don't send the entry again: the peer may also have forgotten its vote, and committed entries may have lost their
    majority.
    """
    return (
        isinstance(request, AppendEntries)
        and isinstance(reply, AppendEntriesReply)
        and not reply.success
        and answers_our_leadership(state, request, reply)
        and request.prev_log_index <= state.match_index[peer]
    )
