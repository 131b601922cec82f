"""New servers catch up before a change of members begins (§6; Diss. §4.2.1). Call this with the lock held."""

from raft_threads import membership
from raft_threads.server.events.events import CatchUpRoundEnded, MembershipChangeGivenUp
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted


class Unchanged(NotExecuted):
    """A change of members has failed for this `cause`, and is in no log."""

    def __init__(self, cause: str, advice: str = "") -> None:
        super().__init__(f"the cluster has not changed: {cause}", advice)
        self.cause = cause


def check_whether_caught_up(monitor: Monitor, peer: str) -> None:
    """After a reply of `peer`, end its round if it is a new server. Give up the change if it is too slow."""
    state = monitor.state
    if state.catch_up is None:
        return
    try:
        seconds = membership.record_catch_up(state, peer, monitor.now(), monitor.timing.election_timeout_min)
    except membership.ChangeRefused as refusal:
        give_up_change(monitor, Unchanged(str(refusal)))
        return
    if seconds >= 0 and state.catch_up is not None:
        monitor.emitter.emit(CatchUpRoundEnded, learner=peer, round=state.catch_up.rounds_ended(peer), seconds=seconds)


def give_up_change(monitor: Monitor, failure: Unchanged) -> None:
    """Give up a change that is in no log yet, and tell the operator why."""
    membership.give_up_change(monitor.state)
    monitor.emitter.emit(MembershipChangeGivenUp, reason=failure.cause)
    monitor.waiting.end_change(failure)
    monitor.react()
