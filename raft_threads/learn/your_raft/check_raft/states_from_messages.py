"""Derives the servers' logs and commits from their messages, as states for the checker. It judges nothing itself.

A RequestVote shows where a log ends. An AppendEntries shows the leader's commit_index and a part of its log. A follower
that accepts one must have its entries. All else is unknown, so each state has `Bounds`, which favor the program. At the
first message that we can't fit into this picture we stop, because a false alarm is worse than a miss.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Optional

from raft_threads.learn.checks.event_states import last_common_entry
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.logs import is_part
from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER, UNKNOWN, Bounds, Disk, Entry, ServerState
from raft_threads.learn.your_raft.check_raft.log_numbering import Numbering, NumberingLearner
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, KILLED, SENT, Message, Step
from raft_threads.learn.your_raft.states_from_lines import StatesOfLines
from raft_threads.learn.your_raft.verdicts import Verdict
from raft_threads.messages import AppendEntries, RequestVote

# A leader can't have created more entries than this without sending them.
MOST_UNSENT = 100_000


class NotUnderstood(Exception):
    """A message does not fit Fig. 2 as we read it. The text says in which way."""


class LogsInMessages:
    """Has the checker read the states that follow from the `traffic`, which grows as the run goes on."""

    def __init__(self, names: Sequence[str], traffic: Sequence[Step]) -> None:
        self._names, self._traffic = names, traffic
        self._learner, self._learned = NumberingLearner(), 0
        self._states: Optional[DerivedStates] = None
        self._verdict: Optional[Verdict] = None
        self._judged = 0
        # Where we have stopped, and why.
        self.doubt = ""

    def verdict(self) -> Optional[Verdict]:
        """Return the verdict on the run so far; None if its messages show no logs."""
        for step in self._traffic[self._learned :]:
            if step.what == SENT:
                self._learner.see(step.message)
        self._learned, numbering = len(self._traffic), self._learner.numbering()
        if numbering is None:
            return None
        if self._states is None or self._verdict is None or self._states.numbering != numbering:
            self._states, self._judged, self.doubt = DerivedStates(self._names, numbering), 0, ""
            self._verdict = Verdict("", Judge(self._names), StatesOfLines([]))
        while self._judged < len(self._traffic) and not self.doubt and not self._verdict.findings:
            step = self._traffic[self._judged]
            self._judged += 1
            try:
                for state in self._states.after(step):
                    self._verdict.kept.append(state)
                    self._verdict.see(state)
            except NotUnderstood as reason:
                self.doubt = f"{step.place}, where {reason}"
        return self._verdict


@dataclass
class Known:
    """What the messages have shown of one server."""

    state: ServerState
    # The log that it must have now, and the one that it has acknowledged, so that it must have it after a restart.
    log: Entry
    acknowledged: Entry
    was_killed: bool = False
    # By leader's term: the longest log that it can have. And entries that arrived before the one which they follow.
    may_have: dict[int, Entry] = field(default_factory=dict)
    early: dict[tuple[int, Entry], Entry] = field(default_factory=dict)
    # By candidate or leader: its latest term in a request that has arrived, and the highest index sent in that term.
    asked: dict[str, tuple[int, int]] = field(default_factory=dict)
    # The terms of the leaders whose AppendEntries have arrived.
    leaders: set[int] = field(default_factory=set)
    # By leader: the requests since the server last had answered all, and how many of them it has yet to answer.
    requests: dict[str, list[AppendEntries]] = field(default_factory=lambda: defaultdict(list))
    owed: dict[str, int] = field(default_factory=lambda: defaultdict(int))


class DerivedStates:
    """Turns each step of a run into the states that it shows. Its methods raise NotUnderstood."""

    def __init__(self, names: Sequence[str], numbering: Numbering) -> None:
        self.numbering, self._empty = numbering, Entry(numbering.empty)
        self._servers = {name: Known(ServerState(name, 0), self._empty, self._empty) for name in names}
        # By index and term.
        self._entries: dict[tuple[int, int], Entry] = {}
        # By term: its leader, and that leader's log as far as it has shown.
        self._leaders: dict[int, str] = {}
        self._leaders_logs: dict[int, Entry] = {}
        # By candidate and term: its log, if that is known; and what it may have heard from the others.
        self._elections: dict[tuple[str, int], Optional[Entry]] = {}
        self._heard: dict[tuple[str, int], dict[str, int]] = defaultdict(dict)
        # For each message in flight, the most that it can confirm: servers, each with a term and an index.
        self._confirms: dict[Message, list[tuple[str, int, int]]] = {}
        self._highest_commit = numbering.empty

    def after(self, step: Step) -> Iterator[ServerState]:
        """Yield the states that the next step shows."""
        message = step.message
        if message.is_for_clients or not {message.sender, message.receiver} <= self._servers.keys():
            return
        server = self._servers[message.sender]
        if step.what == ARRIVED:
            self._arrives(message, self._servers[message.receiver])
        elif step.what == KILLED:
            yield self._is_killed(step, server)
        elif message.has_unread_entries:
            raise NotUnderstood(f"{message.kind} carries entries or a snapshot in a form that we can't read")
        elif message.asks(AppendEntries):
            yield from self._leads(step, server, message.append_entries)
        elif message.asks(RequestVote):
            yield from self._runs(step, server, message.request_vote)
        else:
            self._note_what_it_confirms(message)
            if message.answers(AppendEntries):
                yield from self._answers_leader(step, server)
            elif message.answer and message.rpc is not None and message.rpc.shows():
                yield from self._votes(step, server)

    def _show(self, step: Step, server: Known, term: int, is_whole_log: bool = False, **fields: Any) -> ServerState:
        """Return the server's next state."""
        name = server.state.server
        heard = dict(self._heard[name, term]) if fields.get("role") == LEADER else {}
        server.state = ServerState(name, term, log=server.log, when=step.when, place=step.place)._replace(
            tells_vote="voted_for" in fields,
            disk=Disk(term, None, server.log) if server.was_killed else None,
            bounds=Bounds(is_whole_log, (*server.may_have.values(), self._empty), heard),
            **fields,
        )
        return server.state

    # What reaches a server

    def _note_what_it_confirms(self, message: Message) -> None:
        """Note that a yes may confirm all that its sender has received. An unknown message may speak for any server."""
        if message.answer is not False:
            speaks_for = self._servers if message.rpc is None else [message.sender]
            asked = ((name, self._servers[name].asked.get(message.receiver)) for name in speaks_for)
            self._confirms[message] = [(name, *latest) for name, latest in asked if latest is not None]

    def _arrives(self, message: Message, server: Known) -> None:
        for name, term, index in self._confirms.pop(message, ()):
            heard = self._heard[message.receiver, term]
            heard[name] = max(index, heard.get(name, index))
        if message.rpc is None or message.rpc.reply is not None:
            return
        end = self._empty
        if message.asks(AppendEntries):
            end = self._end_of(message.append_entries)
            self._may_append(server, message.append_entries, end)
            server.leaders.add(message.term)
            server.requests[message.sender].append(message.append_entries)
            server.owed[message.sender] += 1
        latest = message.term, end.index
        server.asked[message.sender] = max(latest, server.asked.get(message.sender, latest))

    def _may_append(self, server: Known, request: AppendEntries, end: Entry) -> None:
        """Extend what the server can have. Its threads may handle requests in any order, so early ones count later."""
        previous = self._entry(request.prev_log_index, request.prev_log_term) or self._empty
        if not any(is_part(previous, log) for log in (*reversed(server.may_have.values()), self._empty)):
            server.early[request.term, previous] = longer(end, server.early.get((request.term, previous)))
            return
        grown = [(request.term, end)]
        while grown:
            term, log = grown.pop()
            server.may_have[term] = longer(log, server.may_have.get(term))
            fitting = [key for key in server.early if key[0] >= term and is_part(key[1], log)]
            grown += [(key[0], server.early.pop(key)) for key in fitting]

    def _allow_for_new_leaders(self, server: Known) -> None:
        """Keep only what the server must still have. It may have deleted all that a newer leader lacks (§5.3)."""
        for term in server.leaders:
            if term >= server.state.term:
                server.log = last_common_entry(server.log, self._leaders_logs[term])

    def _is_killed(self, step: Step, server: Known) -> ServerState:
        """A server may lose what it has not acknowledged: a leader may send entries before it saves them."""
        self._allow_for_new_leaders(server)
        server.log, server.was_killed = last_common_entry(server.log, server.acknowledged), True
        server.requests.clear()
        server.owed.clear()
        return self._show(step, server, server.state.term)

    # What a server sends. A thread may be late with a message of an earlier term, which then shows no state.

    def _runs(self, step: Step, server: Known, request: RequestVote) -> Iterator[ServerState]:
        name, term = request.candidate_id, request.term
        if term <= server.state.term:
            self._elections.setdefault((name, term), None)
            return
        log = self._elections[name, term] = self._log_of_candidate(request)
        self._allow_for_new_leaders(server)
        before = server.state
        if before.log is not server.log and before.bounds is not None:
            disk = before.disk and before.disk._replace(log=server.log)
            bounds = before.bounds._replace(is_whole_log=False)
            yield before._replace(log=server.log, commit_index=None, restarted=False, disk=disk, bounds=bounds)
        restarted = server.was_killed and log is not None
        if log is not None:
            server.log, server.was_killed = log, False
        yield self._show(step, server, term, log is not None, role=CANDIDATE, voted_for=name, restarted=restarted)

    def _votes(self, step: Step, server: Known) -> Iterator[ServerState]:
        candidate, term = step.message.receiver, step.message.term
        if term > server.state.term and self._elections.get((candidate, term)) is not None:
            self._allow_for_new_leaders(server)
            yield self._show(step, server, term, voted_for=candidate)

    def _answers_leader(self, step: Step, server: Known) -> Iterator[ServerState]:
        """If a reply does not name its request, assume the one that asks least of the follower."""
        message, leader = step.message, step.message.receiver
        requests = [message.append_entries] if message.names_its_request else server.requests[leader]
        server.owed[leader] -= 1
        if server.owed[leader] < 0:
            raise NotUnderstood(f"{message.sender} sends more replies than it got requests")
        if server.owed[leader] == 0:
            del server.requests[leader]
        assert message.rpc is not None and message.rpc.reply is not None
        term = message.rpc.reply.term
        # Some programs accept every heartbeat, so a heartbeat proves nothing.
        if not (message.answer and requests and all(each.entries and each.term == term for each in requests)):
            return
        end = min(map(self._end_of, requests), key=lambda entry: entry.index)
        if term >= server.state.term and not is_part(end, server.acknowledged):
            self._allow_for_new_leaders(server)
            server.acknowledged = end
            if not is_part(end, server.log):
                server.log, server.was_killed = end, False
            yield self._show(step, server, term, role=FOLLOWER)

    def _leads(self, step: Step, server: Known, request: AppendEntries) -> Iterator[ServerState]:
        name, term, before = request.leader_id, request.term, server.state
        if (name, term) not in self._elections or self._leaders.setdefault(term, name) != name:
            raise NotUnderstood(f"{name} leads without an election that we have seen")
        log = server.may_have[term] = self._log_of_leader(request)
        commit = min(request.leader_commit - self.numbering.commit_offset, log.index)
        is_news, self._highest_commit = commit > self._highest_commit, max(commit, self._highest_commit)
        if before.term != term or before.role not in (CANDIDATE, LEADER):
            return
        is_first = before.role == CANDIDATE
        shows_commit = commit > self._empty.index if is_first else is_news and self._shows_a_commit(name, log, commit)
        if is_first or shows_commit or log is not server.log:
            server.log, commit_index = log, commit if shows_commit else before.commit_index
            is_whole_log = is_first and not before.may_have_more()
            yield self._show(step, server, term, is_whole_log, role=LEADER, voted_for=name, commit_index=commit_index)

    def _shows_a_commit(self, leader: str, log: Entry, commit: int) -> bool:
        """Return whether the leader has just committed this very entry.

        Some leaders tell a follower no more than it has. So an older entry may stand for a later one of the leader's
        term, or for a commit that it made when it led before. And an entry that all servers store is safe (§5.4.2).
        """
        term, entry = self._servers[leader].state.term, log.at(commit)
        if entry is None or entry.term == term:
            return True
        heard = self._heard[leader, term].values()
        has_own = any(each is not None and each.term == term for each in map(log.at, heard))
        is_on_all = sum(index >= commit for index in heard) == len(self._servers) - 1
        return not (has_own or is_on_all or self._leaders.get(entry.term) == leader)

    # Logs. By Log Matching (§5.3), an index and a term name an entry and all entries before it.

    def _entry(self, index: int, term: int) -> Optional[Entry]:
        return self._empty if index == self._empty.index and term <= 0 else self._entries.get((index, term))

    def _end_of(self, request: AppendEntries) -> Entry:
        """Return the last entry that a follower has if it accepts a request that was sent before."""
        term = request.entries[-1].term if request.entries else request.prev_log_term
        return self._entry(request.prev_log_index + len(request.entries), term) or self._empty

    def _append(self, log: Entry, term: int) -> Entry:
        entry = log.then(term)
        if term < max(1, log.term) or self._entries.setdefault((entry.index, term), entry) is not entry:
            raise NotUnderstood(f"entry {entry.index} of term {term} does not fit the entries before it")
        return entry

    def _unsent_entry(self, name: str, index: int, term: int) -> Optional[Entry]:
        """Return an entry that this server may have created without sending it; None if it has not led that term."""
        if (name, term) not in self._elections or self._leaders.get(term, name) != name:
            return None
        log = self._leaders_logs.get(term) or self._elections[name, term]
        if log is None and not self._entries:
            log = self._empty
        if log is None or not log.index < index < log.index + MOST_UNSENT:
            raise NotUnderstood(f"we can't tell what is before entry {index} of term {term}")
        while log.index < index:
            log = self._append(log, term)
        self._leaders_logs[term] = self._servers[name].may_have[term] = log
        return log

    def _log_of_candidate(self, request: RequestVote) -> Optional[Entry]:
        if self.numbering.last_index_offset is None:
            return None
        if request.last_log_term <= 0:
            return self._empty
        index, term = request.last_log_index - self.numbering.last_index_offset, request.last_log_term
        known = self._entry(index, term) or self._unsent_entry(request.candidate_id, index, term)
        return known or Entry(index - 1, UNKNOWN).then(term)

    def _log_of_leader(self, request: AppendEntries) -> Entry:
        name, term, index, of_term = request.leader_id, request.term, request.prev_log_index, request.prev_log_term
        entries = request.entries
        if entries and (entries[0].index, entries[0].term) == (self._empty.index, 0):  # many logs begin with a dummy
            index, of_term, entries = self._empty.index, 0, entries[1:]
        end = self._entry(index, of_term) or self._unsent_entry(name, index, of_term)
        if end is None:
            raise NotUnderstood(f"{name} refers to an entry {index} of term {of_term} that no message has carried")
        for entry in entries:
            end = self._append(end, entry.term)
        known = self._leaders_logs.get(term) or self._elections[name, term] or end
        if end.term > term or not (is_part(end, known) or is_part(known, end)):
            raise NotUnderstood(f"the entries that {name} sends contradict its earlier messages")
        self._leaders_logs[term] = longer(end, known)
        return self._leaders_logs[term]


def longer(log: Entry, other: Optional[Entry]) -> Entry:
    """Return the longer one of two logs, of which one is a part of the other."""
    return log if other is None or log.index > other.index else other
