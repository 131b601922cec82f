"""Detects what can't happen in the paper: an impossible message, and a peer whose disk has lost data."""

from __future__ import annotations

from raft_threads.messages import AppendEntries, AppendEntriesReply, Reply, Request
from raft_threads.replication import answers_our_leadership
from raft_threads.state import State

# A message whose term is this far beyond ours is refused: elections would need years to get there. A server that
# adopted the highest possible term could never start another election.
MOST_TERMS_AHEAD = 1_000_000_000


class SafetyViolation(Exception):
    """A message shows that a property of Fig. 3 was violated.

    Possible causes are two clusters with the same name, a data directory restored from an old backup, or a bug. The
    rules don't act on such a message, so that the damage does not spread.
    """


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
