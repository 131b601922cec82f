"""An operator asks the leader to hand its leadership over (Diss. §3.10). `extensions.py` has the rules."""

from collections.abc import Callable, Collection

from raft_threads import extensions, reads
from raft_threads.extensions import TransferRefused
from raft_threads.server import redirect
from raft_threads.server.events.events import TransferBegan, TransferGivenUp
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.operations.majority_check import roll_call
from raft_threads.server.safeguards.failures import outcome_of_stop
from raft_threads.server.waiting_clients import is_left_out
from raft_threads.state import Role

_SEE_STATUS = "see `status`"


def transfer_leadership(monitor: Monitor, target: str | None, timeout: float) -> str:
    """Hand leadership over (Diss. §3.10)."""
    state, deadline = monitor.state, monitor.now() + timeout
    with monitor.lock:
        redirect.refuse_unless_leader(monitor)
        term = state.current_term
        chosen = _hand_over(monitor, target or _best_follower_that_answers(monitor, deadline), deadline)
        if monitor.stopping:
            raise outcome_of_stop(monitor.waiting.why_stopped)
        if state.role is Role.LEADER and state.current_term == term:
            raise _failed_transfer(monitor, chosen)
    leader = wait_for_next_leader(monitor, deadline)
    if leader is None:
        raise OutcomeUnknown(f"this server has stepped down for {chosen}, but knows of no new leader yet", _SEE_STATUS)
    if leader == state.id or target not in (None, leader):
        raise NotExecuted(f"{chosen} did not take over; the leader is now {leader}")
    return leader


def _best_follower_that_answers(monitor: Monitor, deadline: float) -> str | None:
    """Return the most up-to-date follower that is running, or None. Call this with the lock held."""
    state = monitor.state

    def best_of(servers: Collection[str]) -> str | None:
        followers = [server for server in state.configuration.servers if server != state.id and server in servers]
        return max(followers, key=lambda server: state.match_index[server], default=None)

    def no_silent_one_is_better(answering: set[str]) -> bool:
        """Return whether waiting is pointless. A follower that has been suspended may be silent for a long time."""
        best, best_possible = best_of(answering), best_of(set(state.peers) - monitor.contacts.unreachable().keys())
        return best_possible is None or best is not None and state.match_index[best] >= state.match_index[best_possible]

    answering = roll_call(monitor, no_silent_one_is_better, deadline)
    redirect.refuse_unless_leader(monitor)
    return best_of(answering)


def _hand_over(monitor: Monitor, target: str | None, deadline: float) -> str:
    """Accept no commands until the target has taken over. Return the target. Call this with the lock held.

    The target has an election timeout to answer a heartbeat, and then another one to take over.
    """
    state = monitor.state
    try:
        chosen = extensions.begin_transfer(state, target)
    except TransferRefused as refusal:
        raise NotExecuted(str(refusal)) from refusal

    def is_over() -> bool:
        return state.extensions.transfer_target != chosen  # we have stepped down, or the target was removed

    def wait_for(holds: Callable[[], bool]) -> bool:
        return monitor.wait_until(holds, min(deadline, monitor.now() + monitor.timing.election_timeout_max))

    try:
        reads.begin_read(state)  # a round of heartbeats: only a target that answers it gets TimeoutNow
        monitor.waiting.timeout_now_was_sent = False
        monitor.react(TransferBegan, target=chosen)
        if wait_for(lambda: is_over() or not reads.owes_heartbeat(state, chosen)):
            wait_for(is_over)
    finally:  # also after Ctrl-C, or this leader would never accept a command again
        if not is_over() and not monitor.stopping:
            extensions.give_up_transfer(state)
            monitor.react(TransferGivenUp, target=chosen)
    return chosen


def _failed_transfer(monitor: Monitor, target: str) -> Exception:
    """Return the error for a transfer after which this server still leads. Call this with the lock held."""
    was_removed = target not in monitor.state.peers
    why = "was removed from the cluster" if was_removed else "did not take over in time"
    failed = f"{target} {why}; this server remains the leader"
    if monitor.waiting.timeout_now_was_sent:
        return OutcomeUnknown(f"{failed} for now, but it has asked {target} to start an election", _SEE_STATUS)
    is_silent = target in monitor.contacts.unreachable() and not was_removed
    return NotExecuted(f"{failed}, and {target} does not answer" if is_silent else failed)


def wait_for_next_leader(monitor: Monitor, deadline: float) -> str | None:
    """Return the leader as soon as one is known. Return None at the `deadline`, or if we will hear of none."""
    state = monitor.state
    with monitor.lock:
        monitor.wait_until(lambda: state.leader_id is not None or is_left_out(state), deadline)
        return state.leader_id
