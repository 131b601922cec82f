"""Runs many seeds on several cores, and prints progress, failures and a summary."""

import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from textwrap import indent

from raft_threads.cli.process_pools import results_of
from raft_threads.cli.progress import Progress
from raft_threads.learn.simulation.run import TRY_PROPERTIES_ONLY, Plan, Result, run

# What is told of at the end, by the names of the events.
EXPLORED = {
    "elections": "BecameCandidate",
    "leaders": "BecameLeader",
    "commits": "CommitAdvanced",
    "crashes": "Crashed",
    "partitions": "LinksCut",
    "messages sent": "MessageSent",
    "lost": "MessageLost",
    "duplicated": "MessageDuplicated",
}


class Summary:
    """The sums over all runs of a sweep."""

    def __init__(self) -> None:
        self.seeds = 0
        self.operations = 0
        self.steps = 0
        self.virtual_seconds = 0.0
        self.counts: Counter[str] = Counter()
        self.schedules: Counter[str] = Counter()
        self.failures: list[Result] = []

    def add(self, result: Result) -> None:
        """Count one run."""
        self.seeds += 1
        self.operations += result.operations
        self.steps += result.steps
        self.virtual_seconds += result.virtual_seconds
        self.counts.update(result.counts)
        self.schedules[result.schedule] += 1
        if result.failure is not None:
            self.failures.append(result)

    def lines(self, real_seconds: float) -> list[str]:
        """Return what was explored."""
        explored = ", ".join(f"{self.counts[event]} {name}" for name, event in EXPLORED.items())
        schedules = ", ".join(f"{count} {kind}" for kind, count in self.schedules.most_common())
        speed = self.virtual_seconds / max(real_seconds, 1e-9)
        time_run = f"{self.virtual_seconds:.0f} virtual seconds in {real_seconds:.1f} s, {speed:.0f} per second"
        return [
            f"{self.seeds} seeds: {time_run}",
            f"explored: {explored}",
            f"schedules: {schedules}; {self.steps} steps",
            f"{self.operations} client operations checked for linearizability",
            f"{len(self.failures)} seeds failed",
            *([TRY_PROPERTIES_ONLY] if self.failures and all(each.is_departure for each in self.failures) else []),
        ]


def sweep(plans: Sequence[Plan], jobs: int, exit_first: bool = False) -> Summary:
    """Run all `plans`, or with `exit_first`, up to the first that fails. Print each failure, and what was explored."""
    began = time.monotonic()
    summary = Summary()
    progress = Progress(len(plans), "seeds")
    ended = 0
    try:
        with closing(results_of(run, plans, jobs)) as results:
            for ended, (plan, result) in enumerate(results, 1):
                summary.add(result)
                if result.failure is not None:
                    progress.end_line()
                    print(f"seed {plan.seed} failed: {result.failure}\n{indent(result.report, '  ')}", flush=True)
                    if exit_first:
                        break
                progress.advance(1, f"{len(summary.failures)} failed")
    except KeyboardInterrupt:
        progress.end_line()
        for plan in plans[ended : ended + 1]:
            advice = "If it hangs, run it alone, where Ctrl-C shows the line"
            print(f"Seed {plan.seed} has not ended. {advice}:\n  {plan.command()}", file=sys.stderr)
        raise
    progress.end_line()
    print("\n".join(summary.lines(time.monotonic() - began)))
    return summary
