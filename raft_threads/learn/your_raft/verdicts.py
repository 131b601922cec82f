"""Judges what servers have printed: one verdict for each run in the files."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, groupby

from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.states import FOLLOWER, ServerState
from raft_threads.learn.your_raft.half_steps import WholeSteps
from raft_threads.learn.your_raft.hidden_snapshots import HiddenSnapshots
from raft_threads.learn.your_raft.read_printed_lines import BadLines, Place, Reader
from raft_threads.learn.your_raft.server_lifetimes import Lifetimes
from raft_threads.learn.your_raft.states_from_lines import StatesOfLines


class Verdict:
    """What is wrong with a run, the first finding first; and what it has tried."""

    def __init__(self, name: str, judge: Judge, states: StatesOfLines) -> None:
        self.name, self.judge, self.states = name, judge, states
        self.count = 0
        self.servers: set[str] = set()
        self.lifetimes = Lifetimes()
        # How often a follower's commit_index has risen, by whether that step has also changed what the follower saves.
        self.follower_commits: Counter[bool] = Counter()
        # The first state that could not be read.
        self.damaged: Place | None = None
        # What to tell the user if findings were withdrawn because a snapshot would explain them.
        self.needs_first_index = ""
        # All states, if they are needed to draw the run.
        self.kept: list[ServerState] = []
        # The first finding of each kind.
        self._findings: dict[tuple[str, ...], Finding] = {}

    @property
    def findings(self) -> list[Finding]:
        """What is wrong, in the order in which it happened; in one state, the cause before its consequences."""
        return sorted(self._findings.values(), key=causes_first)

    def see(self, state: ServerState) -> None:
        """Judge the next state."""
        self.count += 1
        self.servers.add(state.server)
        self.lifetimes.see(self.count, state)
        before = self.judge.facts.latest.get(state.server, state)
        if state.role == FOLLOWER and (state.commit_index or 0) > (before.commit_index or 0):
            self.follower_commits[_saved_in(state) != _saved_in(before)] += 1
        self.add(self.judge.see(state))

    def add(self, findings: Sequence[Finding]) -> None:
        """Note what the judge has found."""
        for finding in findings:
            kind = (finding.property, *finding.rules)
            if kind not in self._findings or finding.number < self._findings[kind].number:
                self._findings[kind] = finding

    def allow_for(self, snapshots: HiddenSnapshots) -> None:
        """Withdraw the findings that a snapshot would explain."""
        for kind, finding in list(self._findings.items()):
            state = snapshots.explanation_of(finding)
            if state is not None:
                del self._findings[kind]
                self.needs_first_index = (
                    f"{state.place}: the log of {state.server} loses entries, either to a snapshot or by mistake; "
                    'to have logs checked from there on, print "first_index", the index of the first entry in "log"'
                )


def _saved_in(state: ServerState) -> tuple[object, ...]:
    return state.term, state.voted_for, state.log, state.first_index


def causes_first(finding: Finding) -> tuple[int, bool, bool]:
    """A property is lost because a rule is broken, and a leader commits because of what its match_index says."""
    return finding.number, finding.is_lost, finding.rules[0] != "F2.State.7"


def verdicts(
    reader: Reader,
    roles: list[str] | None = None,
    size: int | None = None,
    slack: float = 0.05,
    keep: bool = False,
) -> Iterator[Verdict]:
    """Yield a verdict for each run. `size` is how many servers the cluster has. Raises BadLines and OSError."""
    is_any_wrong = False
    needs_first_index = ""
    old_leaders: set[tuple[int, str]] = set()
    for number, (_, lines) in enumerate(groupby(reader.lines(), key=lambda line: line.run)):
        first = next(lines)
        states = StatesOfLines(chain([first], lines), roles, is_first=number == 0, old_leaders=old_leaders)
        judge = Judge(exact=False, in_order=reader.in_order, slack=slack)
        verdict = verdict_of(states.run_name, states, judge, size, keep)
        verdict.damaged = reader.damaged.get(first.run)
        is_any_wrong = is_any_wrong or bool(verdict.findings)
        needs_first_index = needs_first_index or verdict.needs_first_index
        old_leaders = _possible_leaders(judge)
        yield verdict
    if needs_first_index and not is_any_wrong:
        raise BadLines(needs_first_index)


def verdict_of(
    name: str, states: StatesOfLines, judge: Judge, size: int | None, keep: bool, is_printed: bool = True
) -> Verdict:
    """Judge one run. A state that `is_printed` may be half a step, unlike one that a message shows. Raises BadLines."""
    verdict = Verdict(name, judge, states)
    known: frozenset[str] = frozenset()
    snapshots = HiddenSnapshots()
    for state in WholeSteps(states) if is_printed else states:
        if len(states.servers) != len(known):
            known = states.servers
            judge.facts.sets = (known | _others(size, len(known)),)
        if keep:
            verdict.kept.append(state)
        verdict.see(state)
        snapshots.see(verdict.count, state)
    verdict.add(judge.end())
    if "first_index" not in states.fields:
        verdict.allow_for(snapshots)
    return verdict


def first_wrong_run(runs: Iterable[Verdict]) -> Verdict:
    """Return the first run that is wrong, or else the first one. Forget the states of all others."""
    shown: Verdict | None = None
    for verdict in runs:
        if shown is None or (verdict.findings and not shown.findings):
            shown = verdict
        else:
            verdict.kept.clear()
    assert shown is not None  # a reader without lines raises BadLines
    return shown


def _possible_leaders(judge: Judge) -> set[tuple[int, str]]:
    """Return each term with its leader. If no line shows one, each of its candidates may still have won."""
    leaders = judge.facts.leaders
    undecided = {term: servers for term, servers in judge.votes.candidates.items() if term not in leaders}
    candidates = {(term, server) for term, servers in undecided.items() for server in servers}
    return candidates | {(term, state.server) for term, state in leaders.items()}


def _others(size: int | None, known: int) -> frozenset[str]:
    """Return names for servers that have not printed anything."""
    if size is None:
        return frozenset()
    if size < known:
        raise BadLines(f"--servers is {size}, but the lines name {known} servers; print one name for each server")
    return frozenset(f"unknown server {number}" for number in range(known, size))
