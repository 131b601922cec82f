"""Tells the checks of Fig. 3 a story: hand-made events, in the order in which servers report them."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

import pytest
from drawing import FIVE, THREE, entries_of

from raft_threads.configuration import Configuration
from raft_threads.learn.checks.invariants import Invariants
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, StateSummary
from raft_threads.state import Role

NEW_SERVER = StateSummary(0, Role.FOLLOWER, None, None, 0, 0, 0, 0)


class Telling:
    """A cluster of which there is nothing but what is told. Its verbs are sound steps; `tell` tells of anything.

    A story is a text of verbs: "three; elect n1 1 n2; append n1; replicate n1 n2; commit n1 1". Leaders append no no-op
    by themselves, so that the logs are those of the figures.
    """

    def __init__(self, story: str, checker: Callable[[Sequence[str]], Any] = Invariants) -> None:
        self.invariants: Any
        self._checker = checker
        self.states: dict[str, StateSummary]
        self.logs: dict[str, list[LogEntry]]
        self.go_on(story)

    def go_on(self, story: str) -> None:
        for step in filter(None, story.split("; ")):
            verb, *words = step.split()
            getattr(self, verb)(*(int(word) if word.isdigit() else word for word in words))

    def tell(self, kind: type[Event], server: str, now: dict[str, Any] | None = None, **fields: Any) -> None:
        """Tell of one event; `now` is what has changed in the state of `server`, all else being as it was."""
        log = self.logs[server]
        last = log[-1] if log else LogEntry(0, 0)
        changes = {"last_log_index": last.index, "last_log_term": last.term, **(now or {})}
        self.states[server] = self.states[server]._replace(**changes)
        self.invariants.observe(kind(server, 0.0, self.states[server], **fields))

    def unstarted(self, *servers: str) -> None:
        """There are `servers`, by default n1 to n3, which have never started."""
        self.invariants = self._checker(servers or THREE)
        self.states = dict.fromkeys(servers or THREE, NEW_SERVER)
        self.logs = {server: [] for server in self.states}

    def three(self, *terms: int, servers: Sequence[str] = THREE) -> None:
        """Three servers start for the first time, with entries of these terms on their disks."""
        self.unstarted(*servers)
        for server in servers:
            self.back(server, max(terms, default=0), *terms)

    def five(self, *terms: int) -> None:
        """Five servers start for the first time."""
        self.three(*terms, servers=FIVE)

    def back(self, server: str, term: int, *terms: int) -> None:
        """`server` restarts in `term` with entries of these terms."""
        self.restart(server, entries_of(*terms), term=term)

    def restart(self, server: str, log: Sequence[LogEntry] | None = None, **disk: Any) -> None:
        """`server` crashes and is back with `log` and `disk`: by default with all that it had."""
        before = self.states[server]
        self.states[server] = NEW_SERVER._replace(term=before.term, voted_for=before.voted_for)
        self.logs[server] = list(self.logs[server] if log is None else log)
        start = SnapshotMetadata(configuration=Configuration.of(self.states))
        self.tell(events.Restarted, server, disk, entries=tuple(self.logs[server]), start=start)

    # Elections (§5.2)

    def campaign(self, server: str, term: int) -> None:
        now = {"term": term, "role": Role.CANDIDATE, "voted_for": server, "leader_id": None}
        self.tell(events.BecameCandidate, server, now)
        for peer in self.states:
            if peer != server:
                self.tell(events.MessageSent, server, peer=peer, message=self.vote_request(server))

    def vote_request(self, candidate: str) -> RequestVote:
        state = self.states[candidate]
        return RequestVote(state.term, candidate, state.last_log_index, state.last_log_term)

    def vote(self, voter: str, candidate: str) -> None:
        """`voter` grants `candidate` its vote, and the answer arrives."""
        request = self.vote_request(candidate)
        now = {"term": request.term, "role": Role.FOLLOWER, "voted_for": candidate}
        if self.states[voter].term < request.term:
            now["leader_id"] = None
        self.tell(events.MessageReceived, voter, now, peer=candidate, message=request)
        self.tell(events.VoteGranted, voter, candidate=candidate)
        reply = RequestVoteReply(request.term, True)
        self.tell(events.ReplySent, voter, peer=candidate, message=request, reply=reply)
        self.tell(events.VoteReceived, candidate, voter=voter, granted=True)

    def win(self, server: str) -> None:
        self.tell(events.BecameLeader, server, {"role": Role.LEADER, "leader_id": server})

    def elect(self, server: str, term: int, *voters: str) -> None:
        self.campaign(server, term)
        for voter in voters:
            self.vote(voter, server)
        self.win(server)

    # Replication (§5.3)

    def append(self, leader: str, count: int = 1) -> None:
        log, term = self.logs[leader], self.states[leader].term
        entries = entries_of(*[term] * count, first_index=len(log) + 1)
        log += entries
        self.tell(events.EntriesAppended, leader, entries=entries)

    def send(self, leader: str, follower: str) -> AppendEntries:
        """`leader` sends `follower` all entries that it does not have; return the message."""
        ours, state = self.logs[leader], self.states[leader]
        same = 0
        while same < min(len(ours), len(self.logs[follower])) and ours[same] == self.logs[follower][same]:
            same += 1
        prev_log_term = ours[same - 1].term if same else 0
        message = AppendEntries(state.term, leader, same, prev_log_term, tuple(ours[same:]), state.commit_index)
        self.tell(events.MessageSent, leader, peer=follower, message=message)
        return message

    def hear(self, leader: str, follower: str, prev_log_index: int, leader_commit: int) -> None:
        """`follower` receives a heartbeat of `leader`, which need not have sent it."""
        state, prev = self.states[leader], self.logs[leader][prev_log_index - 1]
        message = AppendEntries(state.term, leader, prev.index, prev.term, (), leader_commit)
        self.tell(events.MessageReceived, follower, peer=leader, message=message)

    def take(self, leader: str, follower: str) -> None:
        """`follower` gets what it lacks of the leader's log; its disk does not hold it yet."""
        self.handle(follower, self.send(leader, follower))

    def handle(self, follower: str, message: AppendEntries) -> None:
        """`follower` does what the message asks for, and has not replied yet."""
        before, log = self.states[follower], self.logs[follower]
        old_length = len(log)
        last_new = message.prev_log_index + len(message.entries)
        conflict = next((entry.index for entry in message.entries if log[entry.index - 1 : entry.index] != [entry]), 0)
        appended = message.entries[conflict - 1 - message.prev_log_index :] if conflict else ()
        if conflict:
            log[conflict - 1 :] = appended
        now = {
            "term": message.term,
            "role": Role.FOLLOWER,
            "voted_for": before.voted_for if before.term == message.term else None,
            "leader_id": message.leader_id,
            "commit_index": max(before.commit_index, min(message.leader_commit, last_new)),
        }
        self.tell(events.MessageReceived, follower, now, peer=message.leader_id, message=message)
        if (before.term, before.leader_id) != (message.term, message.leader_id):
            self.tell(events.LeaderRecognized, follower, leader=message.leader_id)
        if 0 < conflict <= old_length:
            self.tell(events.EntriesDeleted, follower, first_index=conflict, last_index=old_length)
        if appended:
            self.tell(events.EntriesAppended, follower, entries=appended)
        if now["commit_index"] != before.commit_index:
            self.tell(events.CommitAdvanced, follower, previous=before.commit_index)

    def accept(self, follower: str, message: AppendEntries) -> None:
        """`follower` does what the message asks for, and replies."""
        self.handle(follower, message)
        reply = AppendEntriesReply(message.term, True)
        self.tell(events.ReplySent, follower, peer=message.leader_id, message=message, reply=reply)

    def replicate(self, leader: str, *followers: str) -> None:
        """`leader` brings `followers` up to its own log and commit_index."""
        for follower in followers:
            self.accept(follower, self.send(leader, follower))

    def commit(self, leader: str, index: int) -> None:
        previous = self.states[leader].commit_index
        self.tell(events.CommitAdvanced, leader, {"commit_index": index}, previous=previous)

    def apply(self, server: str, index: int, result: str = "done") -> None:
        entry = self.logs[server][index - 1]
        self.tell(events.Applied, server, {"last_applied": index}, entry=entry, result=str(result).encode())


@contextmanager
def broken(expected: str) -> Iterator[None]:
    """Expect that a property is found broken. The message names it first, and the other words somewhere."""
    property, _, words = expected.partition(": ")
    with pytest.raises(InvariantViolation) as found:
        yield
    message = str(found.value)
    assert message.startswith(f"{property}: ") and "\n" not in message
    assert all(word in message for word in words.split()), message
