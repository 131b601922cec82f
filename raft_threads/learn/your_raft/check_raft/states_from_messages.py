"""Derives the servers' logs and commits from their messages, as states for the checker. It judges nothing itself.

A RequestVote shows where a log ends. An AppendEntries shows the leader's commit_index and a part of its log. A follower
that accepts one must have its entries. All else is unknown, so each state has `Bounds`, which favor the program. At the
first message that we can't fit into this picture we stop, because a false alarm is worse than a miss.

This file follows each server. `known_logs.py` puts the logs together, and `confirmations.py` counts the replies.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from raft_threads.learn.checks.event_states import last_common_entry
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.logs import is_part
from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER, Bounds, Disk, Entry, ServerState
from raft_threads.learn.your_raft.check_raft.confirmations import Confirmation, Confirmations
from raft_threads.learn.your_raft.check_raft.known_logs import KnownLogs, NotUnderstood, longer
from raft_threads.learn.your_raft.check_raft.log_numbering import Numbering, NumberingLearner
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, KILLED, SENT, Message, Step
from raft_threads.learn.your_raft.states_from_lines import StatesOfLines
from raft_threads.learn.your_raft.verdicts import Verdict
from raft_threads.messages import AppendEntries, RequestVote


class LogsInMessages:
    """Has the checker read the states that follow from the `traffic`, which grows as the run goes on."""

    def __init__(self, names: Sequence[str], traffic: Sequence[Step]) -> None:
        self._names = names
        self._traffic = traffic
        self._learner = NumberingLearner()
        self._states: DerivedStates | None = None
        self._verdict: Verdict | None = None
        # How many steps of the traffic the learner has seen, and how many the checker has.
        self._steps_learned = 0
        self._steps_checked = 0
        # Where we have stopped, and why.
        self.doubt = ""

    def verdict(self) -> Verdict | None:
        """Return the verdict on the run so far; None if its messages show no logs."""
        numbering = self._learn_numbering()
        if numbering is None:
            return None
        if self._states is None or self._verdict is None or self._states.numbering != numbering:
            # With another numbering, earlier messages mean something else. So start again at the first one.
            self._states = DerivedStates(self._names, numbering)
            self._verdict = Verdict("", Judge(self._names), StatesOfLines([]))
            self._steps_checked = 0
            self.doubt = ""
        self._check_new_steps(self._states, self._verdict)
        return self._verdict

    def first_impossible_request(self) -> Step | None:
        """Return the first AppendEntries whose prev_log_index is negative, and before the start of the log."""
        numbering = self._learn_numbering()
        start = 0 if numbering is not None and numbering.empty >= 0 else -1
        requests = (step for step in self._traffic if step.what == SENT and step.message.asks(AppendEntries))
        return next((step for step in requests if _is_before(start, step.message.append_entries)), None)

    def _learn_numbering(self) -> Numbering | None:
        for step in self._traffic[self._steps_learned :]:
            if step.what == SENT:
                self._learner.see(step.message)
        self._steps_learned = len(self._traffic)
        return self._learner.numbering()

    def _check_new_steps(self, states: DerivedStates, verdict: Verdict) -> None:
        """Go on to the end of the traffic, or to the first step that is wrong or that we don't understand."""
        for step in self._traffic[self._steps_checked :]:
            if self.doubt or verdict.findings:
                return
            self._steps_checked += 1
            try:
                for state in states.after(step):
                    verdict.kept.append(state)
                    verdict.see(state)
            except NotUnderstood as reason:
                self.doubt = f"{step.place}, where {reason}"


@dataclass
class Known:
    """What the messages have shown of one server."""

    state: ServerState
    # The log that it must have now.
    log: Entry
    # The log that it has acknowledged, so that it must have it after a restart.
    acknowledged: Entry
    # Whether it was killed, and no message has shown its log since.
    was_killed: bool = False
    # By leader's term: the longest log that it can have.
    may_have: dict[int, Entry] = field(default_factory=dict)
    # By leader's term and previous entry: the end of the entries that arrived before that previous one.
    early: dict[tuple[int, Entry], Entry] = field(default_factory=dict)
    # By candidate or leader: its latest term in a request that has arrived, and the highest index sent in that term.
    asked: dict[str, tuple[int, int]] = field(default_factory=dict)
    # The terms of the leaders whose AppendEntries have arrived.
    leaders: set[int] = field(default_factory=set)
    # By leader: the requests since the server last had answered all.
    requests: dict[str, list[AppendEntries]] = field(default_factory=lambda: defaultdict(list))
    # By leader: how many of these requests it has yet to answer.
    owed: dict[str, int] = field(default_factory=lambda: defaultdict(int))


class DerivedStates:
    """Turns each step of a run into the states that it shows. Its methods raise NotUnderstood."""

    def __init__(self, names: Sequence[str], numbering: Numbering) -> None:
        self.numbering = numbering
        self._logs = KnownLogs(numbering)
        self._confirmations = Confirmations()
        empty = self._logs.empty
        self._servers = {name: Known(ServerState(name, 0), log=empty, acknowledged=empty) for name in names}
        self._highest_commit = empty.index

    def after(self, step: Step) -> Iterator[ServerState]:
        """Yield the states that the next step shows."""
        message = step.message
        is_between_servers = message.sender in self._servers and message.receiver in self._servers
        if message.is_for_clients or not is_between_servers:
            return
        if step.what == ARRIVED:
            self._receives(self._servers[message.receiver], message)
        elif step.what == KILLED:
            yield self._is_killed(step, self._servers[message.sender])
        else:
            yield from self._sends(step, self._servers[message.sender])

    def _next_state(
        self, step: Step, server: Known, term: int, is_whole_log: bool = False, **fields: Any
    ) -> ServerState:
        """Give the server its next state, with these `fields` of the State box, and return that state."""
        name = server.state.server
        heard = self._confirmations.heard_by(name, term) if fields.get("role") == LEADER else {}
        possible_logs = (*server.may_have.values(), self._logs.empty)
        server.state = ServerState(
            name,
            term,
            log=server.log,
            tells_vote="voted_for" in fields,
            disk=Disk(term, None, server.log) if server.was_killed else None,
            bounds=Bounds(is_whole_log, possible_logs, heard),
            when=step.when,
            place=step.place,
            **fields,
        )
        return server.state

    # What happens to a server

    def _receives(self, server: Known, message: Message) -> None:
        self._confirmations.see_arrival(message)
        if message.asks(RequestVote):
            _note_request(server, message, self._logs.empty.index)
        elif message.asks(AppendEntries):
            request = message.append_entries
            self._may_append(server, request)
            server.leaders.add(request.term)
            server.requests[message.sender].append(request)
            server.owed[message.sender] += 1
            _note_request(server, message, self._logs.end_of(request).index)

    def _may_append(self, server: Known, request: AppendEntries) -> None:
        """Extend what the server can have. Its threads may handle requests in any order, so early ones count later."""
        previous = self._logs.previous_of(request)
        end = self._logs.end_of(request)
        possible_logs = (*reversed(server.may_have.values()), self._logs.empty)
        if any(is_part(previous, log) for log in possible_logs):
            _extend_possible_logs(server, request.term, end)
        else:
            earlier_end = server.early.get((request.term, previous))
            server.early[request.term, previous] = longer(end, earlier_end)

    def _allow_for_new_leaders(self, server: Known) -> None:
        """Keep only what the server must still have. It may have deleted all that a newer leader lacks (§5.3)."""
        for term in server.leaders:
            if term >= server.state.term:
                server.log = last_common_entry(server.log, self._logs.of_leaders[term])

    def _is_killed(self, step: Step, server: Known) -> ServerState:
        """A server may lose what it has not acknowledged: a leader may send entries before it saves them."""
        self._allow_for_new_leaders(server)
        server.log = last_common_entry(server.log, server.acknowledged)
        server.was_killed = True
        server.requests.clear()
        server.owed.clear()
        return self._next_state(step, server, server.state.term)

    # What a server sends. A thread may be late with a message of an earlier term, which then shows no state.

    def _sends(self, step: Step, server: Known) -> Iterator[ServerState]:
        message = step.message
        if message.has_unread_entries:
            raise NotUnderstood(f"{message.kind} carries entries or a snapshot in a form that we can't read")
        if message.asks(AppendEntries):
            yield from self._leads(step, server, message.append_entries)
        elif message.asks(RequestVote):
            yield from self._runs(step, server, message.request_vote)
        else:
            self._note_what_it_confirms(message)
            if message.answers(AppendEntries):
                yield from self._answers_leader(step, server)
            elif message.answer and message.rpc is not None and message.rpc.shows():
                yield from self._votes(step, server)

    def _note_what_it_confirms(self, message: Message) -> None:
        """Note that a yes may confirm all that its sender has received. An unknown message may speak for any server."""
        if message.answer is False:
            return
        speaks_for = list(self._servers) if message.rpc is None else [message.sender]
        confirmations = []
        for name in speaks_for:
            latest_request = self._servers[name].asked.get(message.receiver)
            if latest_request is not None:
                term, last_index = latest_request
                confirmations.append(Confirmation(name, term, last_index))
        self._confirmations.see_sent(message, confirmations)

    def _runs(self, step: Step, server: Known, request: RequestVote) -> Iterator[ServerState]:
        name, term = request.candidate_id, request.term
        if term <= server.state.term:
            self._logs.of_candidates.setdefault((name, term), None)
            return
        log = self._logs.see_candidate(request, server.may_have)
        self._allow_for_new_leaders(server)
        # What a newer leader may have deleted gets a state of its own, so that the election is not blamed for it.
        if server.state.log is not server.log and server.state.bounds is not None:
            yield _with_shorter_log(server.state, server.state.bounds, server.log)
        if log is None:
            yield self._next_state(step, server, term, role=CANDIDATE, voted_for=name)
            return
        restarted = server.was_killed
        server.log = log
        server.was_killed = False
        yield self._next_state(
            step, server, term, is_whole_log=True, role=CANDIDATE, voted_for=name, restarted=restarted
        )

    def _votes(self, step: Step, server: Known) -> Iterator[ServerState]:
        candidate, term = step.message.receiver, step.message.term
        log_of_candidate = self._logs.of_candidates.get((candidate, term))
        if term > server.state.term and log_of_candidate is not None:
            self._allow_for_new_leaders(server)
            yield self._next_state(step, server, term, voted_for=candidate)

    def _answers_leader(self, step: Step, server: Known) -> Iterator[ServerState]:
        message = step.message
        assert message.rpc is not None and message.rpc.reply is not None
        term = message.rpc.reply.term
        requests = _take_requests_for(message, server)
        if not message.answer or term < server.state.term:
            return
        end = self._least_accepted(requests, term)
        if end is None or is_part(end, server.acknowledged):
            return
        self._allow_for_new_leaders(server)
        server.acknowledged = end
        if not is_part(end, server.log):
            server.log = end
            server.was_killed = False
        yield self._next_state(step, server, term, role=FOLLOWER)

    def _least_accepted(self, requests: list[AppendEntries], term: int) -> Entry | None:
        """Return the log that a follower must have if it accepts one of these requests in this term, or None."""
        for request in requests:
            # Some programs accept every heartbeat, so a heartbeat proves nothing.
            if not request.entries or request.term != term:
                return None
        ends = [self._logs.end_of(request) for request in requests]
        return min(ends, key=lambda end: end.index, default=None)

    def _leads(self, step: Step, server: Known, request: AppendEntries) -> Iterator[ServerState]:
        name, term, before = request.leader_id, request.term, server.state
        log = self._logs.see_leader(request, server.may_have)
        commit = min(request.leader_commit - self.numbering.commit_offset, log.index)
        is_highest_commit = commit > self._highest_commit
        self._highest_commit = max(commit, self._highest_commit)
        if before.term != term or before.role not in (CANDIDATE, LEADER):
            return
        is_just_elected = before.role == CANDIDATE
        if is_just_elected:
            shows_commit = commit > self._logs.empty.index
        else:
            shows_commit = is_highest_commit and self._has_just_committed(name, log, commit)
        if not (is_just_elected or shows_commit or log is not server.log):
            return
        server.log = log
        commit_index = commit if shows_commit else before.commit_index
        is_whole_log = is_just_elected and not before.may_have_more()
        yield self._next_state(step, server, term, is_whole_log, role=LEADER, voted_for=name, commit_index=commit_index)

    def _has_just_committed(self, leader: str, log: Entry, commit: int) -> bool:
        """Return whether the leader has just committed this very entry.

        Some leaders tell a follower no more than it has. So an older entry may stand for a later one of the leader's
        term, or for a commit that it made when it led before. And an entry that all servers store is safe (§5.4.2).
        """
        term = self._servers[leader].state.term
        entry = log.at(commit)
        if entry is None or entry.term == term:
            return True
        acknowledged_indexes = self._confirmations.heard_by(leader, term).values()
        for index in acknowledged_indexes:
            acknowledged = log.at(index)
            if acknowledged is not None and acknowledged.term == term:
                return False
        followers_with_entry = sum(index >= commit for index in acknowledged_indexes)
        is_on_all_servers = followers_with_entry == len(self._servers) - 1
        is_from_its_earlier_term = self._logs.leaders.get(entry.term) == leader
        return not is_on_all_servers and not is_from_its_earlier_term


def _is_before(start: int, request: AppendEntries) -> bool:
    """Return whether a request begins before the log does. One place is allowed for a dummy entry, or for "none"."""
    terms = [request.prev_log_term, *(entry.term for entry in request.entries[:1])]
    return request.prev_log_index < (start if max(terms) > 0 else start - 1)


def _note_request(server: Known, request: Message, last_index: int) -> None:
    """Note how far a yes of this server can reach from now on. A request that was overtaken changes nothing."""
    reach = request.term, last_index
    reach_before = server.asked.get(request.sender, reach)
    server.asked[request.sender] = max(reach, reach_before)


def _extend_possible_logs(server: Known, term: int, log: Entry) -> None:
    """Note that the server may have this log of a leader, and with it the early entries that fit now."""
    new_logs = [(term, log)]
    while new_logs:
        term, log = new_logs.pop()
        server.may_have[term] = longer(log, server.may_have.get(term))
        for early_term, previous in list(server.early):
            if early_term >= term and is_part(previous, log):
                early_end = server.early.pop((early_term, previous))
                new_logs.append((early_term, early_end))


def _take_requests_for(reply: Message, server: Known) -> list[AppendEntries]:
    """Count a follower's reply, and return the requests that it may answer: all open ones, unless it names one."""
    leader = reply.receiver
    if server.owed[leader] == 0:
        raise NotUnderstood(f"{reply.sender} sends more replies than it got requests")
    open_requests = server.requests[leader]
    server.owed[leader] -= 1
    if server.owed[leader] == 0:
        del server.requests[leader]
    if reply.names_its_request:
        return [reply.append_entries]
    return open_requests


def _with_shorter_log(state: ServerState, bounds: Bounds, log: Entry) -> ServerState:
    """Return a state in which the server must have only this log, and may have more."""
    disk = None if state.disk is None else state.disk._replace(log=log)
    bounds = bounds._replace(is_whole_log=False)
    return state._replace(log=log, commit_index=None, restarted=False, disk=disk, bounds=bounds)
