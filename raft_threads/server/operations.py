"""Operators' requests (§6, §7; Diss. §3.10): a membership change, a leadership transfer, a snapshot.

Each function takes the lock, calls the rule that begins the operation, and releases the lock while it waits for the
end. `Node` documents what they return and raise.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Callable, Optional

from raft_threads import compaction, extensions, membership, reads
from raft_threads.configuration import Configuration, Members
from raft_threads.extensions import TransferRefused
from raft_threads.log import SnapshotMetadata
from raft_threads.membership import ChangeRefused
from raft_threads.server.events.events import TransferBegan, TransferGivenUp
from raft_threads.server.member_changes import CHANGE_UNDER_WAY
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.network.transport import REFUSED_US
from raft_threads.server.waiting_clients import WakeUp

# After how many seconds to give up a membership change if a new server refuses us (§6). A silent one may be starting.
PATIENCE_WITH_LEARNERS = 5.0
# How often to check whether the operator still waits for a membership change (seconds).
CHECK_CLIENT_EVERY = 0.2
# For how many seconds a server may be silent before an operation counts it as down, and how often to look.
_PATIENCE_WITH_MEMBERS, _CHECK_ANSWERS_EVERY = 2.0, 0.005


def change_members(
    monitor: Monitor,
    new_members: Members,
    timeout: float,
    based_on: Optional[Configuration] = None,
    client_has_left: Optional[Callable[[], bool]] = None,
) -> Configuration:
    """Change the cluster's members (§6). Call this without the lock."""
    state, deadline = monitor.state, monitor.now() + timeout
    with monitor.lock:
        monitor.refuse_unless_leader()
        if monitor.options.check_new_majority:
            _reject_unless_majority_answers(monitor, new_members, timeout)
        if based_on not in (None, state.configuration):
            raise NotExecuted(CHANGE_UNDER_WAY)  # this change would undo the other one
        _give_up_if_never_answered(monitor, "another change has arrived")
        try:
            membership.begin_change(state, new_members, monitor.now())
        except ChangeRefused as refusal:
            raise NotExecuted(str(refusal)) from refusal
        waiting = monitor.waiting.change = WakeUp(monitor.runtime)
        monitor.react()
    _wait_for_change(monitor, waiting, deadline - monitor.now(), client_has_left)
    with monitor.lock:
        return state.configuration


def _reject_unless_majority_answers(monitor: Monitor, new_members: Members, timeout: float) -> None:
    """Raise NotExecuted if most of `new_members` are down. Call this with the lock held; it releases it while it waits.

    A server uses C_old,new as soon as it has the entry (§6). Without a majority of C_new, nothing could be committed
    from then on, and no leader elected, so not even the change could be undone.
    """
    present, new = monitor.state.configuration, Configuration(new_members)
    if not new_members or set(present.servers) <= set(new.servers):
        return  # new servers count only once they have caught up, so adding them can't cost the majority
    joining = {server for server in new.servers if server not in present}
    answering = _roll_call(monitor, lambda answering: new.is_majority(answering | joining), timeout) | joining
    if not new.is_majority(answering):
        down = ", ".join(server for server in new.servers if server not in answering)
        raise NotExecuted(
            f"the cluster has not changed: with no answer from {down}, no majority of {', '.join(new.servers)} would "
            f"be running; first start or remove {down}"
        )


def _roll_call(monitor: Monitor, is_enough: Callable[[set[str]], bool], timeout: float) -> set[str]:
    """Send heartbeats, as for a read (§8); return the servers that answer, as soon as `is_enough` accepts them.

    Earlier answers don't count, because a server may have been killed a moment ago. Nor does a server that has lost
    entries: it can't acknowledge new ones. Call this with the lock held; it releases it while it waits.
    """
    state, deadline = monitor.state, monitor.now() + min(timeout, _PATIENCE_WITH_MEMBERS)
    heartbeat_round = reads.begin_read(state)
    monitor.react()
    while True:
        answered = {peer for peer, newest in state.reads.answered.items() if newest >= heartbeat_round}
        answering = (answered - monitor.lost_entries) | {state.id}
        if is_enough(answering) or monitor.now() >= deadline:
            return answering
        with monitor.unlocked:
            monitor.runtime.time.sleep(_CHECK_ANSWERS_EVERY)
        monitor.refuse_unless_leader()


def _wait_for_change(
    monitor: Monitor, waiting: WakeUp, timeout: float, client_has_left: Optional[Callable[[], bool]]
) -> None:
    """Wait until a change is complete; give it up if new servers don't catch up. Call this without the lock."""
    deadline, patience_ends = monitor.now() + timeout, monitor.now() + PATIENCE_WITH_LEARNERS
    interval = PATIENCE_WITH_LEARNERS if client_has_left is None else CHECK_CLIENT_EVERY
    while waiting.wait(min(interval, deadline - monitor.now())) is None:
        has_left = client_has_left is not None and client_has_left()
        with monitor.lock:
            if monitor.waiting.change is not waiting:
                continue  # the outcome has just arrived
            time_is_up = monitor.now() >= deadline
            lacking = _what_learners_lack(monitor)
            is_rejected = REFUSED_US in lacking and monitor.now() >= patience_ends
            if monitor.state.catch_up is not None and (time_is_up or is_rejected):
                monitor.give_up_change(f"the cluster has not changed: {lacking}")
            elif time_is_up:
                monitor.waiting.change = None
                raise OutcomeUnknown("the change has begun, but is not complete yet; see `members list`")
            elif has_left:
                _give_up_if_never_answered(monitor, "the client has left")


def _give_up_if_never_answered(monitor: Monitor, occasion: str) -> None:
    """Give up the present change if one of its new servers has never answered. Call this with the lock held.

    Its address may be a typo, which must not block the corrected command. No log has the change yet, so this is safe.
    """
    state = monitor.state
    learners = () if state.catch_up is None else state.catch_up.learners
    silent = [member.id for member in learners if member.id not in state.reads.answered]  # any answer is noted there
    if silent:
        monitor.give_up_change(f"the cluster has not changed: no answer from {', '.join(silent)}, and {occasion}")


def _what_learners_lack(monitor: Monitor) -> str:
    """Return why new servers have not caught up. Call this with the lock held."""
    catch_up = monitor.state.catch_up
    learners = [] if catch_up is None else [member.id for member in catch_up.learners]
    silent = [f"{name} does not answer ({why})" for name, why in monitor.unreachable.items() if name in learners]
    return "; ".join(silent) or f"{', '.join(learners)} did not catch up in time"


def transfer_leadership(monitor: Monitor, target: Optional[str], timeout: float) -> str:
    """Hand leadership over (Diss. §3.10). Call this without the lock."""
    state, deadline = monitor.state, monitor.now() + timeout
    with monitor.lock:
        monitor.refuse_unless_leader()
        try:
            chosen = extensions.begin_transfer(state, target or _best_follower_that_answers(monitor, timeout))
        except TransferRefused as refusal:
            raise NotExecuted(str(refusal)) from refusal
        waiting = monitor.waiting.transfer = WakeUp(monitor.runtime)
        monitor.emitter.emit(TransferBegan, target=chosen)
        monitor.react()
    if waiting.wait(min(deadline - monitor.now(), monitor.timing.election_timeout_max)) is None:
        with monitor.lock:
            if monitor.waiting.transfer is waiting:
                monitor.waiting.transfer = None
                extensions.give_up_transfer(state)
                monitor.emitter.emit(TransferGivenUp, target=chosen)
                why = f", and {chosen} does not answer" if chosen in monitor.unreachable else ""
                raise NotExecuted(f"{chosen} did not take over in time; this server remains the leader{why}")
    leader = wait_for_next_leader(monitor, deadline)
    if leader is None:
        raise OutcomeUnknown(f"this server has stepped down for {chosen}, but knows of no new leader yet; see `status`")
    if leader == state.id or target not in (None, leader):
        raise NotExecuted(f"{chosen} did not take over; the leader is now {leader}")
    return leader


def _best_follower_that_answers(monitor: Monitor, timeout: float) -> Optional[str]:
    """Return the most up-to-date follower that is running, or None. Call this with the lock held, as `_roll_call`."""
    state = monitor.state

    def best_except(down: Collection[str]) -> Optional[str]:
        followers = [server for server in state.configuration.servers if server != state.id and server not in down]
        return max(followers, key=lambda server: state.match_index[server], default=None)

    answering = _roll_call(monitor, lambda answering: best_except(monitor.unreachable) in {None, *answering}, timeout)
    return best_except(set(state.configuration.servers) - answering)


def wait_for_next_leader(monitor: Monitor, deadline: float) -> Optional[str]:
    """Return the leader as soon as one is known, or None at the `deadline`. Call this without the lock."""
    waiting = WakeUp(monitor.runtime)
    with monitor.lock:
        monitor.waiting.next_leader.append(waiting)
        monitor.react()  # it may be known already
    waiting.wait(deadline - monitor.now())
    with monitor.lock:
        if waiting in monitor.waiting.next_leader:
            monitor.waiting.next_leader.remove(waiting)
        return monitor.state.leader_id


def take_snapshot(monitor: Monitor, timeout: float) -> SnapshotMetadata:
    """Compact the log now (§7). Call this without the lock."""
    with monitor.lock:
        if monitor.stopping or not compaction.has_something_to_compact(monitor.state):
            return monitor.state.log.start
        waiting = WakeUp(monitor.runtime)
        monitor.waiting.snapshot.append(waiting)
        monitor.react()
    if waiting.wait(timeout) is None:
        raise OutcomeUnknown(f"the snapshot was not complete within {timeout:g} s; it may still succeed")
    with monitor.lock:
        return monitor.state.log.start
