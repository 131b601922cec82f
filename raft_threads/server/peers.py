"""What a server knows of the other servers: who leads (§5.1), who answers (§5.5), and which peers come and go (§6).

`membership.py` has the rules, and `monitor.link_peers` starts the threads. Call everything here with the lock held.
"""

from __future__ import annotations

from raft_threads import extensions, membership
from raft_threads.server.events.events import MembershipChangeGivenUp, PeerReachable, PeerUnreachable
from raft_threads.server.monitor import Monitor, Worker, link_peers
from raft_threads.server.network.client_messages import NotExecuted, NotLeader
from raft_threads.state import Role


def refuse_unless_leader(monitor: Monitor) -> None:
    """Raise NotLeader, which names the leader, unless this server accepts commands (§5.1)."""
    if monitor.stopping:
        raise NotLeader(None, monitor.waiting.why_stopped)
    if not extensions.takes_commands(monitor.state):
        raise NotLeader(monitor.state.extensions.transfer_target or monitor.state.leader_id)


def hears_from_leader(monitor: Monitor) -> bool:
    """Return whether this server has heard from a current leader within the minimum election timeout.

    For a leader, a majority must have answered it within that time.
    """
    since = monitor.now() - monitor.timing.election_timeout_min
    if monitor.state.role is Role.LEADER:
        return extensions.hears_from_majority(monitor.state, monitor.answered_at, since)
    return monitor.state.leader_id is not None and monitor.heard_from_leader_at > since


def note_reachable(monitor: Monitor, peer: str) -> None:
    """Note that `peer` has replied. Tell the observers if that is news."""
    if monitor.unreachable.pop(peer, None) is not None:
        monitor.back_at[peer] = monitor.now()
        monitor.emitter.emit(PeerReachable, peer=peer)


def note_unreachable(monitor: Monitor, peer: str, sent_at: float, reason: str) -> None:
    """Note that a request got no reply. Tell the observers if that is news."""
    if sent_at < monitor.back_at.get(peer, sent_at):  # it was lost in an outage that is over
        return
    if peer not in monitor.unreachable:
        monitor.emitter.emit(PeerUnreachable, peer=peer, reason=reason)
    monitor.unreachable[peer] = reason


def give_up_change(monitor: Monitor, reason: str) -> None:
    """Give up a change that is in no log yet, and tell the operator why."""
    membership.give_up_change(monitor.state)
    monitor.emitter.emit(MembershipChangeGivenUp, reason=reason)
    monitor.waiting.end_change(NotExecuted(reason))
    monitor.react()


def peer_thread_ended(monitor: Monitor, thread: Worker, peer: str) -> None:
    """Forget the thread of a removed peer. Start another one if the peer was added back in the meantime."""
    monitor.workers.remove(thread)
    if monitor.peers.get(peer) is thread:
        del monitor.peers[peer], monitor.answered_at[peer]
        monitor.unreachable.pop(peer, None)
        monitor.lost_entries.discard(peer)
        link_peers(monitor)
