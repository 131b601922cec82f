"""Simulated clusters for tests of scenarios: each run is traced, and is left behind as a drawing when a test fails."""

import tempfile
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from raft_threads.learn.diagrams.command import NothingToDraw, write_svg
from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import RequestVote
from raft_threads.server.events.environment import Record
from raft_threads.server.events.events import MessageSent
from raft_threads.server.events.trace import Header, Trace, header_line, record_line

# pytest leaves this module out of its tracebacks, and pdb's `s` passes through it.
__tracebackhide__ = True


def transfer_flags_in(records: Sequence[Record]) -> set[bool]:
    """Return the values of `told_to_stand` in all RequestVotes that were sent."""
    sent = [record.message for record in records if isinstance(record, MessageSent)]
    return {message.told_to_stand for message in sent if isinstance(message, RequestVote)}


class SimulatedRuns:
    """Makes the simulated clusters of one test, and knows how each of them ran. A context manager: it ends them."""

    def __init__(self, title: str) -> None:
        """Draw runs under `title`, the name of the test."""
        self._title = title
        self._clusters: list[tuple[SimulatedCluster, Trace]] = []
        self._open = ExitStack()

    def __enter__(self) -> SimulatedRuns:
        return self

    def __exit__(self, *details: Any) -> None:
        self._open.close()

    def __call__(self, servers: int | Sequence[str] = 3, **settings: Any) -> SimulatedCluster:
        """Start a cluster of `servers` (n1, n2, ... if it is a number); the `settings` are SimulatedCluster's."""
        names = [f"n{number + 1}" for number in range(servers)] if isinstance(servers, int) else list(servers)
        records: list[Record] = []
        cluster = SimulatedCluster(names, **{"ordinary_elections": True, **settings})
        cluster.stream.record = records.append
        facts = {"test": self._title, "seed": cluster.seed}
        self._clusters.append((cluster, Trace(Header(tuple(names), facts), records)))
        return self._open.enter_context(cluster)

    def leave_behind(self) -> str:
        """Write trace and diagram of each run to a new directory; return where, and the last picture of logs."""
        directory = Path(tempfile.mkdtemp(prefix="raft-test-"))
        report: list[str] = []
        for number, (cluster, trace) in enumerate(self._clusters, 1):
            file, diagram = directory / f"run-{number}.jsonl", directory / f"run-{number}.svg"
            file.write_text(header_line(trace.header) + "".join(map(record_line, trace.records)), encoding="utf-8")
            report.append(f"trace: {file}")
            with suppress(NothingToDraw):
                write_svg(Run(trace), diagram, self._title)
                report.append(f"diagram: {diagram}")
            report += [f"the logs at {cluster.now:.6f} s:", cluster.picture()]
        return "\n".join(report)
