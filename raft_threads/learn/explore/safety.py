"""The five properties of Fig. 3. They speak of the whole run, so a `History` keeps what the servers have forgotten."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations

from raft_threads.learn.checks import properties
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.log import COMMAND, LogEntry
from raft_threads.state import Role


@dataclass(frozen=True, eq=False)
class View:
    """What the checks need of a server."""

    name: str
    role: Role
    term: int
    log: tuple[LogEntry, ...]
    committed: tuple[LogEntry, ...]
    applied: tuple[LogEntry, ...]


@dataclass(frozen=True, eq=False)
class History:
    """Which server has led which term; each committed entry, and the term in which it was; each applied entry."""

    leaders: frozenset[tuple[int, str]] = frozenset()
    committed: tuple[tuple[LogEntry, int], ...] = ()
    applied: frozenset[LogEntry] = frozenset()
    last_write: int = 0  # the index of the last command that is committed


def check_change(before: View, after: View) -> None:
    """Raise InvariantViolation if a rule has taken an entry out of a log that must keep it."""
    lost = [entry for entry in before.log if entry not in after.log]
    if lost and before.role is after.role is Role.LEADER and before.term == after.term:
        text = f"{after.name} leads term {after.term}, and deletes its own {_named(lost[0])}"
        raise InvariantViolation(properties.LEADER_APPEND_ONLY, text)
    if lost and lost[0] in before.committed:
        text = f"{after.name} deletes {_named(lost[0])}, although it has committed that entry"
        raise InvariantViolation(properties.COMMITMENT, text)


def check_cluster(servers: Sequence[View], history: History) -> History:
    """Return the history, with what `servers` show now. Raises InvariantViolation."""
    leaders = [server for server in servers if server.role is Role.LEADER]
    history = extended(history, servers)
    _check_election_safety(history)
    for one, other in combinations(servers, 2):
        _check_log_matching(one, other)
    for leader in leaders:
        _check_leader_completeness(leader, history)
    _check_state_machine_safety(servers, history)
    # A term that all servers have left gets no other leader. Forgetting its leader makes more states equal.
    lowest_term = min(server.term for server in servers)
    recent_leaders = frozenset(each for each in history.leaders if each[0] >= lowest_term)
    return History(recent_leaders, history.committed, history.applied, history.last_write)


def extended(history: History, servers: Sequence[View]) -> History:
    """Return the history, with the leaders and the committed and applied entries of `servers`."""
    leaders, committed, applied = history.leaders, history.committed, history.applied
    for server in servers:
        if server.role is Role.LEADER:
            leaders |= {(server.term, server.name)}
        committed += tuple((entry, server.term) for entry in server.committed[len(committed) :])
        applied |= set(server.applied)
    last_write = max((entry.index for entry, _ in committed if entry.kind == COMMAND), default=0)
    return History(leaders, committed, applied, last_write)


def _check_election_safety(history: History) -> None:
    for (term, one), (other_term, other) in combinations(sorted(history.leaders), 2):
        if term == other_term:
            text = f"Both {one} and {other} have been the leader of term {term}"
            raise InvariantViolation(properties.ELECTION_SAFETY, text)


def _check_log_matching(one: View, other: View) -> None:
    differ_at = 0
    for ours, theirs in zip(one.log, other.log):
        if ours != theirs:
            differ_at = differ_at or ours.index
        if differ_at and ours.term == theirs.term:
            text = f"{one.name} and {other.name} both have {_named(ours)}, but their logs differ at index {differ_at}"
            raise InvariantViolation(properties.LOG_MATCHING, text)


def _check_leader_completeness(leader: View, history: History) -> None:
    for entry, term in history.committed:
        if leader.term > term and entry not in leader.log:
            was = f"Entry {entry.index} of term {entry.term} was committed in term {term}"
            text = f"{was}, but {leader.name} leads term {leader.term} without it"
            raise InvariantViolation(properties.LEADER_COMPLETENESS, text)


def _check_state_machine_safety(servers: Sequence[View], history: History) -> None:
    for server in servers:
        for index, ours in enumerate(server.applied, 1):
            if ours.index != index:
                text = f"{server.name} has applied {_named(ours)} instead of entry {index}"
                raise InvariantViolation(properties.STATE_MACHINE_SAFETY, text)
            for other in history.applied:
                if ours.index == other.index and ours != other:
                    text = f"{server.name} has applied {_named(ours)}, but {_named(other)} was applied, too"
                    raise InvariantViolation(properties.STATE_MACHINE_SAFETY, text)


def _named(entry: LogEntry) -> str:
    return f"entry {entry.index} of term {entry.term}"
