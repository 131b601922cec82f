"""Operators' requests (§6, §7; Diss. §3.10): a membership change, a leadership transfer, a snapshot.

Each public function takes the lock, calls the rule that begins the operation, and waits for its end. Call them without
the lock. `Node` documents what they return and raise.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Callable, Optional

from raft_threads import compaction, extensions, membership, reads
from raft_threads.configuration import Configuration, Members
from raft_threads.extensions import TransferRefused
from raft_threads.log import SnapshotMetadata
from raft_threads.membership import ChangeRefused
from raft_threads.server import _callers
from raft_threads.server._futile_waits import is_left_out
from raft_threads.server.events.events import TransferBegan, TransferGivenUp
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.network.transport import REFUSED_US
from raft_threads.server.operations.majority_check import MajorityCheck, Probe, roll_call
from raft_threads.server.operations.member_lists import CHANGE_UNDER_WAY
from raft_threads.server.peers import give_up_change
from raft_threads.server.safeguards.failures import outcome_of_stop
from raft_threads.server.waiting_clients import WakeUp
from raft_threads.state import Role, State

# After how many seconds to give up a membership change if a new server refuses us (§6). A silent one may be starting.
PATIENCE_WITH_LEARNERS = 5.0
# How often to check whether the operator still waits for a membership change (seconds).
CHECK_CLIENT_EVERY = 0.2

# A membership change (§6)


def change_members(
    monitor: Monitor,
    new_members: Members,
    timeout: float,
    based_on: Optional[Configuration] = None,
    client_has_left: Optional[Callable[[], bool]] = None,
    _probe: Optional[Probe] = None,
) -> Configuration:
    """Change the cluster's members (§6)."""
    deadline = monitor.now() + timeout
    needs_check = monitor.options.check_new_majority and bool(new_members)  # `begin_change` refuses an empty cluster
    check = MajorityCheck(monitor, new_members, deadline, _probe) if needs_check else None
    with monitor.lock:
        _wait_for_first_commit(monitor, deadline)
        change = WakeUp(monitor.runtime, monitor.lock)
    try:
        _begin_change(monitor, change, new_members, based_on, check)
        _wait_for_learners(monitor, change, deadline, client_has_left)
        if check is not None:
            _check_again(monitor, change, check)
        if change.wait(deadline - monitor.now()) is None:
            raise OutcomeUnknown("the change has begun, but is not complete yet; see `members list`")
    finally:
        _stop_waiting_for(monitor, change)
    return Configuration(tuple(new_members))


def _wait_for_first_commit(monitor: Monitor, deadline: float) -> None:
    """Wait until a new leader knows that the last change is complete. Call this with the lock held.

    It learns what is committed only by committing an entry of its own term (§5.4.2).
    """
    state = monitor.state

    def knows() -> bool:
        has_committed = state.log.term_at(state.commit_index) == state.current_term
        return has_committed or membership.latest_configuration_is_committed(state) or state.role is not Role.LEADER

    _callers.refuse_unless_leader(monitor)
    if not _callers.wait_until(monitor, knows, deadline) and not monitor.stopping:
        raise NotExecuted("the cluster has not changed: no majority has stored the new leader's first entry yet")


def _begin_change(
    monitor: Monitor,
    change: WakeUp,
    new_members: Members,
    based_on: Optional[Configuration],
    check: Optional[MajorityCheck],
) -> None:
    """Begin the change, unless the `check` objects. That comes first, so that a slip gets in no other change's way."""
    if check is not None:
        check.probe_new_addresses()
    with monitor.lock:
        _callers.refuse_unless_leader(monitor)
        if check is not None:
            objection = check.objection(have_caught_up=False)
            _callers.refuse_unless_leader(monitor)  # the roll call has released the lock
            if objection is not None:
                raise NotExecuted(objection)
        if based_on not in (None, monitor.state.configuration):
            raise NotExecuted(CHANGE_UNDER_WAY)  # this change would undo the other one
        _give_up_if_never_answered(monitor, "another change has arrived")
        try:
            membership.begin_change(monitor.state, new_members, monitor.now())
        except ChangeRefused as refusal:
            raise NotExecuted(str(refusal)) from refusal
        monitor.waiting.change = change
        monitor.waiting.change_needs_check = check is not None and bool(_lagging(monitor.state))
        monitor.react()


def _check_again(monitor: Monitor, change: WakeUp, check: MajorityCheck) -> None:
    """Let the leader append C_old,new, or give up the change. While new servers caught up, others may have failed."""

    def is_unchecked() -> bool:
        return monitor.waiting.change is change and monitor.waiting.change_needs_check

    with monitor.lock:
        if not is_unchecked():
            return
    check.probe_new_addresses()
    with monitor.lock:
        objection = check.objection(have_caught_up=True) if is_unchecked() else None
        if not is_unchecked():  # the change has ended with our leadership
            return
        if objection is None:
            monitor.waiting.change_needs_check = False
            monitor.react()
        else:
            give_up_change(monitor, objection)


def _wait_for_learners(
    monitor: Monitor, change: WakeUp, deadline: float, client_has_left: Optional[Callable[[], bool]]
) -> None:
    """Wait until the new servers have caught up. Give up the change if they don't."""
    patience_ends = monitor.now() + PATIENCE_WITH_LEARNERS

    def is_over() -> bool:
        return monitor.waiting.change is not change or not _lagging(monitor.state)

    while True:
        has_left = client_has_left is not None and client_has_left()
        with monitor.lock:
            if _callers.wait_until(monitor, is_over, min(deadline, monitor.now() + CHECK_CLIENT_EVERY)):
                return
            lacking = _what_learners_lack(monitor)
            is_rejected = REFUSED_US in lacking and monitor.now() >= patience_ends
            if is_rejected or monitor.now() >= deadline:
                give_up_change(monitor, f"the cluster has not changed: {lacking}")
            elif has_left:
                _give_up_if_never_answered(monitor, "the client has left")


def _lagging(state: State) -> list[str]:
    """Return the new servers that have not caught up yet."""
    if state.catch_up is None:
        return []
    return [member.id for member in state.catch_up.learners if member.id not in state.catch_up.caught_up]


def _what_learners_lack(monitor: Monitor) -> str:
    """Return why new servers have not caught up. Call this with the lock held."""
    lagging = _lagging(monitor.state)
    silent = [f"{name} does not answer ({why})" for name, why in monitor.unreachable.items() if name in lagging]
    return "; ".join(silent) or f"{', '.join(lagging)} did not catch up in time"


def _give_up_if_never_answered(monitor: Monitor, occasion: str) -> None:
    """Give up the present change if one of its new servers has never answered. Call this with the lock held.

    Its address may be a typo, which must not block the corrected command. No log has the change yet, so this is safe.
    """
    state = monitor.state
    silent = [name for name in _lagging(state) if name not in state.reads.answered]  # any answer is noted there
    if silent:
        give_up_change(monitor, f"the cluster has not changed: no answer from {', '.join(silent)}, and {occasion}")


def _stop_waiting_for(monitor: Monitor, change: WakeUp) -> None:
    """Let a change continue if it is in the log. Otherwise give it up: after Ctrl-C, it would block all others."""
    with monitor.lock:
        if monitor.waiting.change is not change:
            return
        if monitor.state.catch_up is not None:
            give_up_change(monitor, "the cluster has not changed: the request was interrupted")
        monitor.waiting.change = None


# A transfer of leadership (Diss. §3.10)


def transfer_leadership(monitor: Monitor, target: Optional[str], timeout: float) -> str:
    """Hand leadership over (Diss. §3.10)."""
    state, deadline = monitor.state, monitor.now() + timeout
    with monitor.lock:
        _callers.refuse_unless_leader(monitor)
        term = state.current_term
        chosen = _hand_over(monitor, target or _best_follower_that_answers(monitor, deadline), deadline)
        if monitor.stopping:
            raise outcome_of_stop(monitor.waiting.why_stopped)
        if state.role is Role.LEADER and state.current_term == term:
            raise _failed_transfer(monitor, chosen)
    leader = wait_for_next_leader(monitor, deadline)
    if leader is None:
        raise OutcomeUnknown(f"this server has stepped down for {chosen}, but knows of no new leader yet; see `status`")
    if leader == state.id or target not in (None, leader):
        raise NotExecuted(f"{chosen} did not take over; the leader is now {leader}")
    return leader


def _best_follower_that_answers(monitor: Monitor, deadline: float) -> Optional[str]:
    """Return the most up-to-date follower that is running, or None. Call this with the lock held."""
    state = monitor.state

    def best_except(down: Collection[str]) -> Optional[str]:
        followers = [server for server in state.configuration.servers if server != state.id and server not in down]
        return max(followers, key=lambda server: state.match_index[server], default=None)

    answering = roll_call(monitor, lambda answering: best_except(monitor.unreachable) in {None, *answering}, deadline)
    _callers.refuse_unless_leader(monitor)
    return best_except(set(state.configuration.servers) - answering)


def _hand_over(monitor: Monitor, target: Optional[str], deadline: float) -> str:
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
        return _callers.wait_until(monitor, holds, min(deadline, monitor.now() + monitor.timing.election_timeout_max))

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
    failed = f"{target} did not take over in time; this server remains the leader"
    if monitor.waiting.timeout_now_was_sent:
        return OutcomeUnknown(f"{failed} for now, but it has asked {target} to start an election; see `status`")
    return NotExecuted(f"{failed}, and {target} does not answer" if target in monitor.unreachable else failed)


def wait_for_next_leader(monitor: Monitor, deadline: float) -> Optional[str]:
    """Return the leader as soon as one is known. Return None at the `deadline`, or if we will hear of none."""
    state = monitor.state
    with monitor.lock:
        _callers.wait_until(monitor, lambda: state.leader_id is not None or is_left_out(state), deadline)
        return state.leader_id


# A snapshot (§7)


def take_snapshot(monitor: Monitor, timeout: float) -> SnapshotMetadata:
    """Compact the log up to the last applied entry. A leader's snapshot that arrives in the meantime counts, too."""
    deadline = monitor.now() + timeout
    with monitor.lock:
        log = monitor.state.log
        if monitor.stopping or not compaction.has_something_to_compact(monitor.state):
            return log.start
        index = monitor.waiting.snapshot_index = monitor.state.last_applied
        monitor.react()
        if _callers.wait_until(monitor, lambda: log.saved_start_index >= index, deadline):
            return log.start
        if monitor.stopping:
            raise outcome_of_stop(monitor.waiting.why_stopped)
    raise OutcomeUnknown(f"the snapshot was not complete within {timeout:g} s; it may still succeed")
