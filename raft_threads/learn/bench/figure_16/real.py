"""The same trial with five `serve` processes on this machine, and `kill -9` of the leader (§9.3).

What differs from the paper: a round trip over loopback takes some 0.1 ms instead of 15, votes are fsynced to a real
disk, five processes share the cores, and all logs are equally long, so that each of the four that are left may win.
"""

import queue
import random
import re
import sys
import time
from collections.abc import Sequence
from typing import NamedTuple

from raft_threads.cli.progress import Progress
from raft_threads.learn.bench.figure_16.lines import Line
from raft_threads.learn.bench.figure_16.results import Measured, NotMeasured, Results, Sample
from raft_threads.learn.clusters.process_cluster import ProcessCluster

SERVERS = ("n1", "n2", "n3", "n4", "n5")
# A leader stays if no server has logged anything for this long (seconds): no election, and no new leader to follow.
SETTLED = 0.5
PATIENCE = 20.0
_LOGGED = re.compile(r"(?P<server>\S+) (?:starts an election for|(?P<won>has won the election).*) term (?P<term>\d+)")


class Leadership(NamedTuple):
    """A server that won an election, its term, and when it logged that (monotonic seconds)."""

    leader: str
    term: int
    when: float


class Elections:
    """Follows the elections in the servers' logs. To ask the servers would take CPU time from their elections."""

    def __init__(self) -> None:
        self.newest = Leadership("", 0, 0.0)
        self.term = 0
        self._lines: queue.SimpleQueue[tuple[str, float]] = queue.SimpleQueue()

    def hear(self, server: str, line: str) -> None:
        """Take a line of a server's log, in the thread that reads it."""
        self._lines.put((line, time.monotonic()))

    def next_line(self, timeout: float) -> bool:
        """Look at the next line; return False if none arrives within `timeout` seconds."""
        try:
            line, when = self._lines.get(timeout=timeout)
        except queue.Empty:
            return False
        logged = _LOGGED.search(line)
        if logged is not None:
            self.term = max(self.term, int(logged["term"]))
            if logged["won"] and int(logged["term"]) > self.newest.term:
                self.newest = Leadership(logged["server"], int(logged["term"]), when)
        return True


def measure_real(lines: Sequence[Line], trials: int, limit: float) -> Results:
    """Measure `trials` of each line for which this machine is fast enough. Raises NotMeasured if there is none."""
    progress = Progress(trials * len(lines), "trials")
    measured = []
    for line in lines:
        elections = Elections()
        timing = ("--election-timeout", line.name, "--heartbeat-interval", f"{line.shortest / 2:g}")
        try:
            with ProcessCluster(SERVERS, "--no-pre-vote", *timing, hear=elections.hear) as cluster:
                samples = []
                for _ in range(trials):
                    samples.append(kill_leader(cluster, elections, line, limit))
                    progress.advance(1, f"{line.name} ms")
            measured.append(Measured(line, samples))
        except (NotMeasured, OSError) as error:
            progress.end_line()
            print(f"{line.name} ms: left out; {error}", file=sys.stderr)
    progress.end_line()
    if not measured:
        raise NotMeasured("no leader lasts half a second; is this machine busy?")
    conditions = f"{len(SERVERS)} real processes on this machine, kill -9, loopback, real fsync; all logs equally long"
    return Results(conditions, limit, measured)


def kill_leader(cluster: ProcessCluster, elections: Elections, line: Line, limit: float) -> Sample:
    """Kill a leader that stays, and return how long the others had none; then start it again. Raises NotMeasured."""
    give_up_at = time.monotonic() + PATIENCE
    while (
        elections.next_line(SETTLED)
        or elections.newest.leader not in cluster.running
        or elections.next_line(random.uniform(0.0, line.heartbeat_interval))
    ):
        if time.monotonic() > give_up_at:
            raise NotMeasured(f"no leader lasted {SETTLED:g} s within {PATIENCE:g} s")
    old = elections.newest
    killed_at = time.monotonic()
    cluster.kill(old.leader)
    while elections.newest == old and (left := killed_at + limit - time.monotonic()) > 0:
        elections.next_line(left)
    new = elections.newest
    cluster.restart(old.leader)
    if new == old:
        return Sample(None, elections.term - old.term)
    return Sample(new.when - killed_at, new.term - old.term)
