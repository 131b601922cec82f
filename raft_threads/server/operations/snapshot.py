"""An operator asks for a snapshot (§7). The apply thread captures it, and the snapshot thread writes it."""

from raft_threads import compaction
from raft_threads.log import SnapshotMetadata
from raft_threads.server.apply_thread import ApplyThread
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.safeguards.failures import outcome_of_stop


def take_snapshot(monitor: Monitor, applier: ApplyThread, timeout: float) -> SnapshotMetadata:
    """Compact the log up to the last applied entry. A leader's snapshot that arrives in the meantime counts, too."""
    deadline = monitor.now() + timeout
    with monitor.lock:
        log = monitor.state.log
        if monitor.stopping or not compaction.has_something_to_compact(monitor.state):
            return log.start
        index, earlier = monitor.state.last_applied, applier.why_no_snapshot
        ask_for_snapshot(monitor)
        monitor.wait_until(lambda: log.saved_start_index >= index or applier.why_no_snapshot is not earlier, deadline)
        if log.saved_start_index >= index:
            return log.start
        if applier.why_no_snapshot is not earlier:
            raise NotExecuted(f"{monitor.state.id} keeps its log, and takes no snapshot: {applier.why_no_snapshot}")
        if monitor.stopping:
            raise outcome_of_stop(monitor.waiting.why_stopped)
    raise OutcomeUnknown(f"the snapshot was not complete within {timeout:g} s; it may still succeed")


def ask_for_snapshot(monitor: Monitor) -> None:
    """Note that a snapshot is wanted, so that `react` wakes the apply thread. Call this with the lock held."""
    monitor.waiting.snapshot_index = monitor.state.last_applied
    monitor.react()
