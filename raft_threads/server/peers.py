"""§6 in a running server: it talks to the servers of its latest configuration, and a leader advances a change.

`membership.py` has the rules. Call everything here with the lock held.
"""

from __future__ import annotations

from typing import Optional

from raft_threads import extensions, membership
from raft_threads.configuration import Configuration
from raft_threads.server.events.events import MembershipChangeGivenUp
from raft_threads.server.monitor import Monitor, Worker
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.safeguards import cluster_identity
from raft_threads.state import CatchUp, Role


class Members:
    """Keeps a server in step with the members of its cluster."""

    def __init__(self, monitor: Monitor) -> None:
        self._monitor = monitor
        self._state = monitor.state
        # What the state had after the last step.
        self._configuration: Optional[Configuration] = None
        self._catch_up: Optional[CatchUp] = None

    def follow(self) -> None:
        """Act on what the last step has changed. `Monitor.react` calls this."""
        monitor, state = self._monitor, self._state
        if monitor.identity.cluster_id is None:
            monitor.identity = cluster_identity.learned(monitor.identity, state)
        if monitor.waiting.change is not None:
            self._answer_operator()
        if self._configuration is not state.configuration or self._catch_up is not state.catch_up:
            self._connect_to_members()
        if state.role is Role.LEADER and not monitor.waiting.change_needs_check and membership.advance_change(state):
            monitor.react()

    def _answer_operator(self) -> None:
        """Tell the operator if the change is complete, or if this server can no longer complete it."""
        lost = "this server lost its leadership before the membership change was complete"
        if self._state.role is Role.LEADER:
            if not membership.change_is_under_way(self._state):
                _end_change(self._monitor, None)
        elif self._catch_up is not None:
            _end_change(self._monitor, NotExecuted(f"{lost}; it never began"))
        else:  # we have appended C_old,new. Even if our log no longer has it, other logs may (Fig. 8)
            _end_change(self._monitor, OutcomeUnknown(lost))

    def _connect_to_members(self) -> None:
        """Connect to the servers of the latest configuration, and to new servers that are catching up."""
        state = self._state
        learners = () if state.catch_up is None else state.catch_up.learners
        self._monitor.transport.use_addresses({**state.configuration.addresses, **dict(learners)})
        link_peers(self._monitor)
        self._configuration, self._catch_up = state.configuration, state.catch_up


def link_peers(monitor: Monitor) -> None:
    """Start two threads for each new peer. The threads of a removed peer end after their last request."""
    peers = monitor.state.peers
    for worker in monitor.workers:
        if worker.peer is not None and worker.peer not in peers:
            worker.end()
    for name in peers:
        if name not in monitor.peers:
            monitor.answered_at[name] = monitor.now()
            for thread in monitor.threads_for(name):
                monitor.peers.setdefault(name, thread)
                monitor.start_thread(thread)


def peer_thread_ended(monitor: Monitor, thread: Worker, peer: str) -> None:
    """Forget the thread of a removed peer. Start another one if the peer was added back in the meantime."""
    monitor.workers.remove(thread)
    if monitor.peers.get(peer) is thread:
        del monitor.peers[peer], monitor.answered_at[peer]
        monitor.unreachable.pop(peer, None)
        monitor.lost_entries.discard(peer)
        link_peers(monitor)


def give_up_change(monitor: Monitor, reason: str) -> None:
    """Give up a change that is in no log yet, and tell the operator why."""
    membership.give_up_change(monitor.state)
    monitor.emitter.emit(MembershipChangeGivenUp, reason=reason)
    _end_change(monitor, NotExecuted(reason))
    monitor.react()


def _end_change(monitor: Monitor, failure: Optional[Exception]) -> None:
    """Wake the operator who waits for a membership change, if there is one."""
    change, monitor.waiting.change = monitor.waiting.change, None
    monitor.waiting.change_needs_check = False
    if change is None:
        return
    if failure is None:
        change.succeed(b"")
    else:
        change.fail(failure)


def hears_from_leader(monitor: Monitor) -> bool:
    """Return whether this server has heard from a current leader within the minimum election timeout.

    For a leader, a majority must have answered it within that time.
    """
    since = monitor.now() - monitor.timing.election_timeout_min
    if monitor.state.role is Role.LEADER:
        return extensions.hears_from_majority(monitor.state, monitor.answered_at, since)
    return monitor.state.leader_id is not None and monitor.heard_from_leader_at > since
