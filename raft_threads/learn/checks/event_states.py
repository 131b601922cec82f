"""Turns the events of this project's servers, and so recorded traces, into the states that the judge reads."""

from collections.abc import Callable, Sequence
from typing import Any

from raft_threads.configuration import Configuration, parse_configuration
from raft_threads.learn.checks.properties import SERVER_STATE, InvariantViolation
from raft_threads.learn.checks.states import Disk, Entry, ServerState, Sets
from raft_threads.log import CONFIGURATION, NO_OP, LogEntry, SnapshotMetadata
from raft_threads.messages import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshotReply,
    PreVote,
    RequestVote,
    RequestVoteReply,
)
from raft_threads.server.events import events
from raft_threads.server.events.entry_text import member_sets
from raft_threads.server.events.events import Event, StateSummary
from raft_threads.state import Role

ROLES = {role: role.value for role in Role}
# Before these, a server has reported all changes of its log.
AFTER_A_STEP = frozenset({events.MessageSent, events.ReplySent, events.CommitAdvanced, events.Applied})


def sets_of(configuration: Configuration) -> Sets:
    """Return the sets of which a majority is needed (§6)."""
    return tuple(frozenset(member.id for member in members) for members in member_sets(configuration))


def _contents(entry: LogEntry) -> tuple[str, bytes]:
    """Return what tells entries apart. For Fig. 3 a no-op is blank (§8), although the first holds the cluster's id."""
    return entry.kind, b"" if entry.kind == NO_OP else entry.command


class StatesOfEvents:
    """Follows the log of each server. A state is ready once the events of a step have told all that it changed."""

    def __init__(self, servers: Sequence[str], strict: bool = True) -> None:
        """Begin with empty logs on the `servers`. `strict`: raise InvariantViolation if events are missing."""
        self._strict = strict
        self._first = Entry()
        self._first.sets = sets_of(Configuration.of(servers))
        # By index and term: what a snapshot may replace.
        self._entries: dict[tuple[int, int], Entry] = {(0, 0): self._first}
        self._logs: dict[str, Entry] = {}
        self._disks: dict[str, Disk] = {}
        self._seen: dict[str, StateSummary] = {}
        self._restored: dict[str, int] = {}
        self._changes: dict[type[Event], Callable[[Any, Entry], Entry]] = {
            events.EntriesAppended: lambda event, log: self._append(log, event.entries),
            events.EntriesDeleted: lambda event, log: log.at(event.first_index - 1) or self._first,
            events.Restarted: lambda event, log: self._append(self._snapshot(event.start), event.entries),
            events.SnapshotInstalled: self._install_snapshot,
        }

    def state_after(self, event: Event) -> ServerState | None:
        """Return the state after `event`, unless nothing has changed or another event of this step follows."""
        server, state, kind = event.server, event.state, type(event)
        log = self._logs.get(server, self._first)
        if kind is events.StateMachineReset or kind is events.Restarted:
            self._restored[server] = 0 if kind is events.Restarted else state.last_applied
        change = self._changes.get(kind)
        if change is not None:
            log = self._logs[server] = change(event, log)
            disk = self._disks.get(server)
            if disk is not None and not log.has(disk.log):  # a leader has had it deleted
                self._disks[server] = disk._replace(log=last_common_entry(disk.log, log))
        is_new = (kind is events.MessageSent or kind is events.ReplySent) and self._note_promise(event, log)
        is_new = is_new or kind is events.Applied or kind is events.Restarted
        if not is_new and state == self._seen.get(server):
            return None
        if log.index != state.last_log_index or log.term != state.last_log_term:
            if self._strict and kind in AFTER_A_STEP:
                ends = f"ends with entry {state.last_log_index} of term {state.last_log_term}"
                told = f"according to its events, it ends with entry {log.index} of term {log.term}"
                raise InvariantViolation(SERVER_STATE, f"the log of {server} {ends}; {told}", is_departure=True)
            return None
        return self._state(event, log)

    def forget(self, server: str) -> None:
        """Note that a removed server has lost its disk."""
        self._logs.pop(server, None)
        self._disks.pop(server, None)
        self._seen.pop(server, None)

    def _state(self, event: Any, log: Entry) -> ServerState:
        server, state, applied = event.server, event.state, None
        restarted = type(event) is events.Restarted
        self._seen[server] = state
        if restarted or server not in self._disks:
            self._disks[server] = Disk(state.term, state.voted_for, log)
        if type(event) is events.Applied:
            entry, what = log.at(event.entry.index), _contents(event.entry)
            if entry is None or (entry.term, entry.what) != (event.entry.term, what):
                entry = Entry(event.entry.index, event.entry.term, None, what)
            applied = entry, event.result
        return ServerState(
            server,
            state.term,
            ROLES[state.role],
            state.voted_for,
            state.commit_index,
            log,
            last_applied=state.last_applied,
            applied=applied,
            restored=self._restored.get(server, 0),
            installed=type(event) is events.SnapshotInstalled,
            leader_id=state.leader_id,
            disk=self._disks[server],
            restarted=restarted,
            when=event.when,
            place=event,
        )

    # Logs

    def _append(self, log: Entry, entries: Sequence[LogEntry]) -> Entry:
        for entry in entries:
            log = log.then(entry.term, _contents(entry))
            if entry.kind == CONFIGURATION:
                log.sets = sets_of(parse_configuration(entry.command))
            self._entries[log.index, log.term] = log
        return log

    def _snapshot(self, start: SnapshotMetadata) -> Entry:
        """Return the last entry that a snapshot replaces (§7). Its log begins with all of them."""
        place = start.last_included_index, start.last_included_term
        if place == (0, 0) and start.configuration.servers:
            self._first.sets = sets_of(start.configuration)
        return self._entries.get(place) or Entry(*place)

    def _install_snapshot(self, event: events.SnapshotInstalled, log: Entry) -> Entry:
        kept = log.since(event.metadata.last_included_index) if event.retained else []
        log = self._snapshot(event.metadata)
        for entry in kept:
            log = log.then(entry.term, entry.what)
            if entry.what[0] == CONFIGURATION:
                log.sets = entry.sets
        return log

    # Disks

    def _note_promise(self, event: Any, log: Entry) -> bool:
        """Note what a message says about this server's disk. Return whether that is new."""
        server, message, reply = event.server, event.message, getattr(event, "reply", None)
        if isinstance(message, PreVote):
            return False
        before = self._disks.get(server) or Disk(0, None, self._first)
        # Not the server's term: a reply that ignores a candidate (§6) may leave while a newer one is still unsaved.
        term = max(before.term, (reply or message).term)
        vote = before.voted_for if before.term == term else None
        stored = before.log
        if reply is None:
            vote = server if isinstance(message, RequestVote) else vote
        elif isinstance(reply, RequestVoteReply):
            vote = event.peer if reply.vote_granted else vote
        elif isinstance(reply, AppendEntriesReply) and reply.success and isinstance(message, AppendEntries):
            stored = log.at(message.prev_log_index + len(message.entries)) or log
        elif isinstance(reply, InstallSnapshotReply) and reply.bytes_stored is None:
            stored = log.at(getattr(message, "last_included_index", log.index)) or log
        if stored.index <= before.log.index:
            stored = before.log
        if (term, vote) == before[:2] and stored is before.log:
            return False
        self._disks[server] = Disk(term, vote, stored)
        return True


def last_common_entry(one: Entry, other: Entry) -> Entry:
    """Return the last entry that two logs share."""
    while one is not other:
        if one.index >= other.index and one.before is not None:
            one = one.before
        elif other.before is not None:
            other = other.before
        else:
            break
    return one
