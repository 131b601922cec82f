"""Makes a trace (docs/trace-format.md) of printed states, so that diagrams and the lab can show the run.

The events follow from what has changed. So do the arrows: a server that votes has received a RequestVote, and one whose
log or commit_index grows has received an AppendEntries. They begin where the sender first had all that they bring.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from raft_threads.configuration import Configuration
from raft_threads.learn.checks.event_states import last_common_entry
from raft_threads.learn.checks.states import CANDIDATE, LEADER, UNKNOWN, Entry, ServerState
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.messages import AppendEntries, Request, RequestVote
from raft_threads.server.events import events
from raft_threads.server.events.events import StateSummary
from raft_threads.server.events.trace import Header, Trace
from raft_threads.state import Role

ROLES = {CANDIDATE: Role.CANDIDATE, LEADER: Role.LEADER}
# The metadata of such a trace. Its messages are deduced, so it can be drawn, but not judged.
ORIGIN = {"from": "printed states"}
Change = tuple[Callable[..., Any], tuple[Any, ...]]


def trace_of(states: Sequence[ServerState]) -> Trace:
    """Return a run as a trace. Its indexes are those that were printed. Its times begin at 0."""
    servers = sorted({state.server for state in states})
    drawing = Drawing(states, servers)
    for number, state in enumerate(states):
        drawing.add(number, state)
    records = [record for _, _, record in sorted(drawing.records, key=lambda each: each[:2])]
    return Trace(Header(tuple(servers), ORIGIN), records)


class Drawing:
    """Collects records. Each has the number of its state, and its place among the records of that state."""

    def __init__(self, states: Sequence[ServerState], servers: Sequence[str]) -> None:
        self.records: list[tuple[int, int, Any]] = []
        self._configuration = Configuration.of(servers)
        self._begins = min((state.when or 0.0 for state in states), default=0.0)
        self._origin = origin_of(states)
        self._leaders: dict[int, str] = {}
        self._history: defaultdict[str, list[tuple[int, ServerState]]] = defaultdict(list)
        # By server: where its history begins anew, because it has lost its term. Later terms are in order.
        self._in_order_since: dict[str, int] = {}

    def add(self, number: int, state: ServerState) -> None:
        """Add the events of one state."""
        if state.leads():
            self._leaders[state.term] = state.server
        history = self._history[state.server]
        before = history[-1][1] if history else None
        for place, (kind, fields) in enumerate(self._changes(before, state)):
            self.records.append(
                (number, place, kind(state.server, self._when(number, state), self._summary(state), *fields))
            )
        if before is not None and state.term < before.term:
            self._in_order_since[state.server] = len(history)
        history.append((number, state))

    def _when(self, number: int, state: ServerState) -> float:
        return number / 1000 if state.when is None else state.when - self._begins

    def _summary(self, state: ServerState) -> StateSummary:
        commit = self._origin if state.commit_index is None else max(self._origin, state.commit_index)
        role = ROLES.get(state.role or "", Role.FOLLOWER)
        leader = {Role.LEADER: state.server, Role.FOLLOWER: self._leaders.get(state.term)}.get(role)
        last = state.log if state.log is not None and state.log.term > 0 else None
        end = (last.index, last.term) if last is not None else (self._origin, 0)
        start = self._start(state.log).last_included_index
        return StateSummary(state.term, role, state.voted_for, leader, commit, commit, *end, start)

    def _start(self, log: Entry | None) -> SnapshotMetadata:
        """Return what stands before the log: nothing, or a snapshot with entries that we have never seen."""
        origin = None if log is None else log.origin()
        if origin is None or origin.term != UNKNOWN:
            return SnapshotMetadata(self._origin, 0, self._configuration)
        return SnapshotMetadata(origin.index, 1, self._configuration)

    def _entries(self, log: Entry | None, after: Entry | None = None) -> tuple[LogEntry, ...]:
        found = [] if log is None else log.since(-1 if after is None else after.index)
        return tuple(
            LogEntry(entry.index, entry.term, command=command_of(entry.what))
            for entry in found
            if entry.term > 0 and entry.index > self._origin
        )

    # Events

    def _changes(self, before: ServerState | None, state: ServerState) -> Iterator[Change]:
        if before is None or (state.commit_index or 0) < (before.commit_index or 0) or state.term < before.term:
            yield events.Restarted, (self._entries(state.log), self._start(state.log))
            return
        role, was = self._summary(state).role, self._summary(before)
        if role is Role.FOLLOWER is not was.role:
            yield events.SteppedDown, (was.role,)
        yield from self._vote(before, state)
        log, old = state.log, before.log
        shared = last_common_entry(old, log) if old is not None and log is not None else log
        appended = self._entries(log, shared)
        if role is not Role.LEADER and (appended or (state.commit_index or 0) > (before.commit_index or 0)):
            yield from self._append_entries(state, appended, shared)
        if role is Role.CANDIDATE and (was.role, was.term) != (role, state.term):
            yield events.BecameCandidate, ()
        if role is Role.LEADER is not was.role:
            yield events.BecameLeader, ()
        deleted = self._entries(old, shared)
        if deleted:
            yield events.EntriesDeleted, (deleted[0].index, deleted[-1].index)
        if appended:
            yield events.EntriesAppended, (appended,)
        if self._summary(state).commit_index > was.commit_index:
            yield events.CommitAdvanced, (was.commit_index,)

    def _vote(self, before: ServerState, state: ServerState) -> Iterator[Change]:
        candidate = state.voted_for
        if candidate in (None, state.server) or (before.voted_for, before.term) == (candidate, state.term):
            return
        message = self._send(
            state,
            candidate or "",
            lambda sender: sender.role in (CANDIDATE, LEADER),
            lambda end: RequestVote(state.term, candidate or "", end.last_log_index, end.last_log_term),
        )
        if message is not None:
            yield events.MessageReceived, (candidate, message)
        yield events.VoteGranted, (candidate,)

    def _append_entries(
        self, state: ServerState, entries: tuple[LogEntry, ...], previous: Entry | None
    ) -> Iterator[Change]:
        """Note the AppendEntries that a follower's new entries need, or its higher commit_index."""
        commit = state.commit_index or 0
        last = (self._origin, 0) if previous is None or previous.term < 1 else (previous.index, previous.term)
        for leader in list(self._history):
            if leader == state.server:
                continue
            message = self._send(
                state,
                leader,
                lambda sender: (
                    sender.leads()
                    and (sender.commit_index or 0) >= commit
                    and (not entries or sender.log is None or state.log is None or sender.log.has(state.log))
                ),
                lambda end, leader=leader: AppendEntries(  # type: ignore[misc]
                    state.term, leader, *last, entries, max(self._origin, commit)
                ),
            )
            if message is not None:
                yield events.MessageReceived, (leader, message)
                return

    def _send(
        self,
        state: ServerState,
        sender: str,
        could: Callable[[ServerState], bool],
        message_of: Callable[[StateSummary], Request],
    ) -> Request | None:
        """Note that `sender` has sent a message to the server of `state`, in the first state in which it `could`."""
        history = self._history.get(sender, [])

        def is_late_enough(position: int) -> bool:
            then = history[position][1]
            return then.term > state.term or (then.term == state.term and could(then))

        first = start_of_last(self._in_order_since.get(sender, 0), len(history), is_late_enough)
        if first == len(history) or history[first][1].term != state.term:
            return None
        number, earlier = history[first]
        message = message_of(self._summary(earlier))
        sent = events.MessageSent(sender, self._when(number, earlier), self._summary(earlier), state.server, message)
        self.records.append((number, 100 + len(self.records), sent))
        return message


def start_of_last(lowest: int, end: int, holds: Callable[[int], bool]) -> int:
    """Return the position from which on `holds` is true, between `lowest` and `end`. Mostly that is near the end.

    The steps back double, and then halve: a follower that is far behind would otherwise take quadratic time.
    """
    start, step = end, 1
    while start - step >= lowest and holds(start - step):
        start, step = start - step, 2 * step
    while step := step // 2:
        if start - step >= lowest and holds(start - step):
            start -= step
    return start


def origin_of(states: Sequence[ServerState]) -> int:
    """Return the index before the first entry: 0, or -1 if entries begin at 0. A placeholder is no entry."""
    for log in (state.log for state in states if state.log is not None):
        origin = log.origin()
        if origin.term != UNKNOWN and (first := log.at(origin.index + 1)):
            return origin.index + (first.term == 0)
    return 0


def command_of(what: str | None) -> bytes:
    """Return a printed command as it was before it became JSON."""
    values = [] if what is None else json.loads(what)
    text = values[0] if len(values) == 1 and isinstance(values[0], str) else json.dumps(values) if values else ""
    return str(text).encode("utf-8", "replace")
