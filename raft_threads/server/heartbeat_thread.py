"""The second thread for each peer, which has a connection of its own. It is not in the paper.

The first one, in `peer_thread.py`, sends nothing while it waits for a reply. So a large message on a slow link, or one
lost packet, would hold up the heartbeats and cause an election. This thread fills such gaps: a leader's sends
a heartbeat, and a candidate's asks for the vote again.

If the first thread's requests time out, this thread also sends copies of them, and waits longer for the reply.
`peer_patience.py` explains why, and decides when.
"""

from __future__ import annotations

from typing import Optional

from raft_threads.messages import AppendEntries, InstallSnapshot, Reply, Request
from raft_threads.server.monitor import NEVER, Monitor
from raft_threads.server.peer_patience import has_timed_out, longest_silence
from raft_threads.server.peer_thread import PeerThread
from raft_threads.state import Role, State

# While all is well, the first thread's heartbeat must come before ours. So we wait at least this many of its intervals.
HEARTBEAT_INTERVALS = 1.1


class HeartbeatThread(PeerThread):
    """Sends requests and handles their replies as `first` does, but at other times, and entries only in copies."""

    def __init__(self, monitor: Monitor, first: PeerThread) -> None:
        super().__init__(monitor, first.peer)
        self.name = f"heartbeat-{first.peer}"
        self._first = first
        self.peer_patience = first.peer_patience  # the two threads share it
        self._timeout = self._choose_timeout()
        # How long the peer may go without a message from either thread.
        self._silence = max(longest_silence(monitor.timing), monitor.timing.heartbeat_interval * HEARTBEAT_INTERVALS)

    def due_at(self) -> float:
        """Return when we will have sent the peer nothing for too long, or when a copy is due, if that is earlier."""
        if self._state.role is not Role.LEADER and not self.asks_for_vote():
            return NEVER
        heartbeat_at = max(self._first.sent_at, self.sent_at, self._monitor.pre_vote_began_at) + self._silence
        if self.peer_patience.is_measuring():  # §5.6
            return min(heartbeat_at, max(self.peer_patience.copy_due_at(self._monitor.timing), self.retry_at))
        return heartbeat_at

    def next_request(self) -> Optional[Request]:
        """Return a request for the peer's vote; or, from a leader, a copy or a heartbeat that matches any log."""
        if self._state.role is not Role.LEADER:
            return super().next_request()
        return self._copy() or bare_heartbeat(self._state)

    def _copy(self) -> Optional[Request]:
        """Return the request that has timed out, if a copy is due. Unlike a heartbeat, it measures the disk too."""
        missed = self.peer_patience.missed
        if missed is None or not _could_send_now(self._state, missed):
            return None
        is_due = self.peer_patience.copy_due_at(self._monitor.timing) <= self._monitor.now()
        return missed if is_due else None

    # The inherited `work` calls these, before and after each request

    def _choose_timeout(self) -> float:
        return self.peer_patience.timeout_of_heartbeat_thread(self._monitor.timing, self.sent_at)

    def _note_round_trip(self, seconds: float) -> None:
        """Pass the measurement on, if one is wanted."""
        if self.peer_patience.is_measuring():
            self._first.allow_for(seconds)

    def _note_vain_wait(self, request: Request, seconds: float, reason: str) -> None:
        """After a timeout, let the next copy follow at once: the wait was enough of a pause.

        Only the first thread reports that the peer is unreachable. Our heartbeats wait too briefly to show that, and
        our copies so long that the outage may be over.
        """
        if has_timed_out(seconds, self._timeout):
            self.retry_at = 0.0

    def _pause_if_refused(self, request: Request, reply: Reply) -> None:
        """Do nothing. The first thread may have repaired the log since, so a rejection shows no lost entries."""


def _could_send_now(state: State, request: Request) -> bool:
    """Return whether an earlier `request` is of this leader's term, and no snapshot has replaced its contents (§7)."""
    if request.term != state.current_term:
        return False
    discarded_up_to = state.log.start.last_included_index
    if isinstance(request, InstallSnapshot):  # a transfer that has begun is completed
        return request.offset > 0 or request.last_included_index >= discarded_up_to
    return isinstance(request, AppendEntries) and request.prev_log_index >= discarded_up_to


def bare_heartbeat(state: State) -> AppendEntries:
    """Return a heartbeat that passes the consistency check on every server: it begins before the first entry (§5.2).

    It moves no index: a follower commits only up to the last entry that a request covers, and matchIndex never falls.
    """
    return AppendEntries(state.current_term, state.id, 0, 0, (), state.commit_index)
