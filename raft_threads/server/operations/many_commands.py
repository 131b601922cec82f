"""`Node.propose_many`: appends a long list of commands without holding up the heartbeats."""

from collections.abc import Sequence

from raft_threads import replication
from raft_threads.server import redirect
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.waiting_clients import Proposal
from raft_threads.state import Role

# Append for this many seconds at a time. Then pause, so that other threads get the lock.
LONGEST_SLICE, PAUSE_AFTER_SLICE = 0.005, 0.002


def propose_many(monitor: Monitor, commands: Sequence[bytes], timeout: float) -> list[bytes]:
    """Return the results of all `commands`. Call this without the lock."""
    deadline = monitor.now() + timeout
    proposals: list[Proposal] = []
    with monitor.lock:
        redirect.refuse_unless_leader(monitor)
        term = monitor.state.current_term
        _append_slice(monitor, commands, proposals)
    obstacle = None
    while len(proposals) < len(commands) and obstacle is None:
        monitor.runtime.time.sleep(PAUSE_AFTER_SLICE)
        with monitor.lock:
            obstacle = _obstacle(monitor, term, deadline)
            if obstacle is None:
                _append_slice(monitor, commands, proposals)
    results = _results_of(monitor, proposals, deadline, timeout)
    if obstacle is not None:
        raise OutcomeUnknown(f"only the first {len(results)} commands were executed: {obstacle}")
    return results


def _append_slice(monitor: Monitor, commands: Sequence[bytes], proposals: list[Proposal]) -> None:
    """Append the next commands, and add their `proposals`."""
    pause_at = monitor.now() + LONGEST_SLICE
    while len(proposals) < len(commands):
        entry = replication.append_command(monitor.state, commands[len(proposals)])
        proposals.append(Proposal(entry, monitor.runtime, monitor.lock))
        monitor.waiting.proposals.add(proposals[-1])
        if monitor.now() > pause_at:
            break
    monitor.react()


def _obstacle(monitor: Monitor, term: int, deadline: float) -> str | None:
    """Return why we may append no more. In a later term, an earlier command may have been lost, and leave a gap."""
    state = monitor.state
    if monitor.stopping:
        return "this server has stopped"
    if state.role is not Role.LEADER or state.current_term != term:
        return "this server has lost its leadership"
    if state.extensions.transfer_target is not None:
        return f"this server began to hand its leadership over to {state.extensions.transfer_target}"
    if monitor.now() >= deadline:
        return "the request timed out"
    return None


def _results_of(monitor: Monitor, proposals: list[Proposal], deadline: float, timeout: float) -> list[bytes]:
    results: list[bytes] = []
    for proposal in proposals:
        try:
            result = proposal.wait(deadline - monitor.now())
        except NotExecuted as error:  # by Log Matching, nor are the commands after it
            if not results:
                raise
            raise OutcomeUnknown(f"only the first {len(results)} commands were executed: {error}") from error
        if result is None:
            done = f"{len(results)} commands were executed within {round(timeout, 3):g} s"
            raise OutcomeUnknown(f"{done}; the next {len(proposals) - len(results)} may still be, and no others")
        results.append(result)
    return results
