"""The second thread for each peer. It is not in the paper."""

from __future__ import annotations

from typing import Optional

from raft_threads.messages import AppendEntries, InstallSnapshot, Reply, Request
from raft_threads.server.monitor import NEVER, Monitor
from raft_threads.server.peer_thread import PeerThread
from raft_threads.state import Role, State


class HeartbeatThread(PeerThread):
    """Sends heartbeats and RequestVotes on a second connection while the first thread waits for an answer.

    This is not in the paper. Without it, a large message on a slow link would delay them, and a lost packet would
    often cause an election. It also finds out whether a peer that misses the first thread's timeouts is only slow.
    """

    def __init__(self, monitor: Monitor, first: PeerThread) -> None:
        super().__init__(monitor, first.peer)
        self.name = f"heartbeat-{first.peer}"
        self.patience /= 2
        self._first = first
        # How long the peer may go without a message: a third of the shortest election timeout, but longer than the
        # heartbeat interval of the first thread.
        self._silence = max(monitor.timing.election_timeout_min / 3, monitor.timing.heartbeat_interval * 1.1)

    def due_at(self) -> float:
        """Return when a heartbeat is due. That is when we have sent the peer nothing for too long."""
        if self._state.role is not Role.LEADER and not self.asks_for_vote():
            return NEVER
        heartbeat_at = max(self._first.sent_at, self.sent_at) + self._silence
        if self._first.misses_since != NEVER:  # §5.6
            return min(heartbeat_at, max(self._measure_at(), self.retry_at))
        return heartbeat_at

    def next_request(self) -> Optional[Request]:
        """Return a heartbeat that matches any log, or a request for the peer's vote."""
        if self._state.role is not Role.LEADER:
            return super().next_request()
        return self._copy_to_measure() or bare_heartbeat(self._state)

    # Beyond §5: is the peer only slow? (§5.6)

    def _measure_at(self) -> float:
        """Return when to measure the round trip: after timeouts for a hundredth of the election timeout.

        That delays no cluster much, and a test with timeouts of 1000 s sees no copies in its first seconds.
        """
        return self._first.misses_since + self._monitor.timing.election_timeout_min / 100

    def _copy_to_measure(self) -> Optional[Request]:
        """Return the request that has timed out, if it is time to measure. A heartbeat would not wait for the disk."""
        missed = self._first.missed
        if not isinstance(missed, (AppendEntries, InstallSnapshot)) or missed.term != self._state.current_term:
            return None
        return missed if self._measure_at() <= self._monitor.now() else None

    def _note_request(self, request: Request) -> None:
        """Also choose the patience. To measure, wait twice as long as the first thread has missed its answers."""
        if self._measure_at() <= self.sent_at:
            missed_for = self.sent_at - self._first.misses_since
            self.patience = min(2 * missed_for, self._monitor.timing.election_timeout_min / 2)
        else:
            self.patience = self._first.patience / 2  # even if this message is lost, the next one must arrive in time
        super()._note_request(request)

    def _note_vain_wait(self, request: Request, seconds: float) -> None:
        """Measure again at once: a timeout is enough of a pause."""
        if self._has_timed_out(seconds):
            self.retry_at = 0.0

    def _note_round_trip(self, seconds: float) -> None:
        """Tell the first thread how long an answer takes, if it still misses its own."""
        if self._first.misses_since != NEVER:
            self._first.allow_for(seconds)

    def _pause_if_refused(self, request: Request, reply: Reply) -> None:
        """Do nothing. The first thread may have repaired the log since, so a rejection shows no lost entries."""


def bare_heartbeat(state: State) -> AppendEntries:
    """Return a heartbeat that passes the consistency check on every server: it begins before the first entry (§5.2)."""
    return AppendEntries(state.current_term, state.id, 0, 0, (), state.commit_index)
