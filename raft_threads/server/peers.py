"""What a server concludes from its peers' answers (§6): whether it has a leader, and that a new server is no use.

`membership.py` has the rules, and `Monitor.link_peers` starts the threads. Call everything here with the lock held.
"""

from __future__ import annotations

from raft_threads import extensions, membership
from raft_threads.server.events.events import MembershipChangeGivenUp
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted
from raft_threads.state import Role


def hears_from_leader(monitor: Monitor) -> bool:
    """Return whether this server has heard from a current leader within the minimum election timeout.

    For a leader, a majority must have answered it within that time.
    """
    since = monitor.now() - monitor.timing.election_timeout_min
    if monitor.state.role is Role.LEADER:
        return extensions.hears_from_majority(monitor.state, monitor.answered_at, since)
    return monitor.state.leader_id is not None and monitor.heard_from_leader_at > since


def give_up_change(monitor: Monitor, reason: str) -> None:
    """Give up a change that is in no log yet, and tell the operator why."""
    membership.give_up_change(monitor.state)
    monitor.emitter.emit(MembershipChangeGivenUp, reason=reason)
    monitor.waiting.end_change(NotExecuted(reason))
    monitor.react()
