"""How a variant of Raft has lost a committed entry (§5.4): who stored it, and which departure from Fig. 2 came last.

A variant departs from Figure 2 all the time, so its first departure says nothing about the entry.
"""

from raft_threads.learn.checks.event_states import StatesOfEvents
from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.properties import COMMITMENT, ELECTION_RESTRICTION, ELECTION_SAFETY
from raft_threads.learn.checks.states import ServerState
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.events.sentences import listed


class LostEntry:
    """Observes a replay of the run. Only then do we know the entry, and reading all disks at each commit is slow."""

    kinds: EventKinds | None = None

    def __init__(self, cluster: SimulatedCluster, index: int, term: int) -> None:
        self._cluster = cluster
        self._index, self._term = index, term
        self._states = StatesOfEvents(cluster.servers, strict=False)
        self._judge = Judge(cluster.servers)
        # Lines for the report.
        self.first_commit: list[str] = []
        self.last_departure: list[str] = []

    def observe(self, event: Event) -> None:
        """Note the entry's first commit, and each departure that concerns it."""
        now = self._states.state_after(event)
        if now is None:
            return
        commits = self._has_committed(now) and not self._has_committed(self._judge.facts.latest.get(now.server))
        for finding in self._judge.see(now):
            if finding.is_departure() and self._concerns_it(finding, commits):
                heading = f"The last departure from Figure 2 that concerns this entry, at {self._cluster.now:.6f} s:"
                self.last_departure = [heading, f"   {finding.property}: {finding.sentence}"]
        if commits and not self.first_commit:
            entry = f"Entry {self._index} of term {self._term} was first committed by {now.server}"
            self.first_commit = [f"{entry}, at {self._cluster.now:.6f} s. {self._who_stores_it()}."]

    def _concerns_it(self, finding: Finding, commits: bool) -> bool:
        """Return whether a server commits the entry, loses it, or is elected without it."""
        earlier, later = finding.earlier, finding.later
        if finding.property == COMMITMENT:
            return commits
        if finding.property == ELECTION_RESTRICTION:  # the candidate, and its voter
            return self._has(later) and not self._has(earlier)
        if finding.property == ELECTION_SAFETY:
            return bool(self.first_commit) and later.leads() and not self._has(later)
        is_about_the_log = "F2.State.3" in finding.rules or "F2.AppendEntries.3" in finding.rules
        return is_about_the_log and self._has(earlier) and not self._has(later)

    def _who_stores_it(self) -> str:
        cluster, latest = self._cluster, self._judge.facts.latest
        on_disk = [server for server in cluster.servers if self._is_on_disk(server)]
        up = filter(cluster.stream.is_up, cluster.servers)
        in_memory = [server for server in up if server not in on_disk and self._has(latest.get(server))]
        stored = f"It was then on disk at {listed(on_disk) or 'no server'}"
        return f"{stored}, and only in memory at {listed(in_memory)}" if in_memory else stored

    def _is_on_disk(self, server: str) -> bool:
        return (self._index, self._term) in [(each.index, each.term) for each in self._cluster.disks[server].entries()]

    def _has(self, state: ServerState | None) -> bool:
        entry = None if state is None or state.log is None else state.log.at(self._index)
        return entry is not None and entry.term == self._term

    def _has_committed(self, state: ServerState | None) -> bool:
        return state is not None and (state.commit_index or 0) >= self._index and self._has(state)
