"""One round of a benchmark: the latency of each operation, and the CPU time of each process."""

import os
import time
from array import array
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from raft_threads.server.network.client_messages import ServerStatus

# The unit of times in /proc, whatever the kernel's own clock is.
TICKS_PER_SECOND = 100
PROC = Path("/proc")  # only Linux has it


class BenchFailed(Exception):
    """The benchmark can't continue. The text says why in one line."""


@dataclass(frozen=True)
class Round:
    """One round: its operations, their latencies in seconds, and the CPU seconds of each process."""

    operations: int
    seconds: float
    p50: float
    p99: float
    longest: float
    cpu: Mapping[str, float] = field(default_factory=dict)
    # The share of all cores that other programs used, or the virtual machine's host; None if unknown.
    others: float | None = None
    entries_per_write: float | None = None
    entries_per_message: float | None = None

    @property
    def rate(self) -> float:
        """Operations per second."""
        return self.operations / self.seconds

    def with_counters(self, before: ServerStatus, after: ServerStatus, peers: int) -> Round:
        """Return this round with the leader's counters: entries per disk write, and per request to a peer."""
        entries = after.last_log_index - before.last_log_index
        writes = after.disk_writes - before.disk_writes
        messages = after.requests_answered - before.requests_answered
        return replace(
            self, entries_per_write=entries / max(1, writes), entries_per_message=entries * peers / max(1, messages)
        )


def measure(load: Callable[[], array[float]], processes: Mapping[str, int]) -> Round:
    """Run `load`, which returns the latency of each operation. Measure the CPU time of `processes` (ids by name).

    Raises BenchFailed if no operation was completed.
    """
    began, all_before, before = time.perf_counter(), busy_seconds(), cpu_seconds(processes)
    latencies = load()
    seconds, all_after, after = time.perf_counter() - began, busy_seconds(), cpu_seconds(processes)
    if not latencies:
        raise BenchFailed("no operation was completed; is there a leader?")
    cpu = {name: after[name] - before[name] for name in processes}
    others = max(0.0, all_after - all_before - sum(cpu.values())) / (seconds * (os.cpu_count() or 1))
    ordered, count = sorted(latencies), len(latencies)
    p50, p99 = ordered[count // 2], ordered[count * 99 // 100]
    return Round(count, seconds, p50, p99, ordered[-1], cpu, others if all_after else None)


def cpu_seconds(processes: Mapping[str, int]) -> dict[str, float]:
    """Return how many seconds of CPU time each process has used. Without /proc, only this process is known."""
    used = {}
    for name, pid in processes.items():
        if pid == os.getpid():
            used[name] = time.process_time()
        elif PROC.exists():
            fields = (PROC / str(pid) / "stat").read_text("utf-8").rpartition(")")[2].split()
            used[name] = (int(fields[11]) + int(fields[12])) / TICKS_PER_SECOND
        else:
            used[name] = 0.0
    return used


def busy_seconds() -> float:
    """Return how many seconds all cores have been busy, or used by the virtual machine's host; 0 without /proc."""
    if not PROC.exists():
        return 0.0
    user, nice, system, _idle, _wait, *interrupts_and_stolen = map(int, (PROC / "stat").read_text("utf-8").split()[1:9])
    return (user + nice + system + sum(interrupts_and_stolen)) / TICKS_PER_SECOND
