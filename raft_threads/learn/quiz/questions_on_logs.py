"""Questions on which logs can occur (§5.3, §5.4.1; Fig. 7), decided by trying everything that can happen.

Three servers take every possible step, up to three terms and three entries. A step is an election that is won, a
command that a leader appends, or entries that a follower accepts. The rules work out each of them. Lost messages, lost
elections and crashes lead to no other logs, so they are left out.
"""

import random
from collections.abc import Iterator
from contextlib import nullcontext
from functools import cache
from itertools import combinations, combinations_with_replacement, permutations, product
from typing import NamedTuple

from raft_threads import election, replication
from raft_threads.learn.diagrams.log_drawing import Row, draw_rows
from raft_threads.learn.quiz.question import LETTERS, Block, Choice, Question
from raft_threads.learn.quiz.random_states import MAX_BYTES, entries_of, hold_election, terms_of
from raft_threads.learn.rules import RULES
from raft_threads.log import Log
from raft_threads.state import Role, State

SERVERS = ("S1", "S2", "S3")
MOST_TERMS = MOST_ENTRIES = 3
OPTIONS = 4
# Fewer entries in all three logs are too easy.
FEWEST_ENTRIES = 4
ONE_VOTE, RESTRICTION = "F2.RequestVote.2.1", "F2.RequestVote.2.2"
CONSISTENCY_CHECK, OWN_TERM = "F2.AppendEntries.2", "F2.Leaders.2"

Terms = tuple[int, ...]
Logs = tuple[Terms, ...]


class Server(NamedTuple):
    """What decides about the next steps of a server."""

    current_term: int
    leads: bool
    log: Terms


class Way(NamedTuple):
    """Three servers, and the steps that have led to them."""

    servers: tuple[Server, ...]
    steps: tuple[str, ...]

    @property
    def logs(self) -> Logs:
        """Return the logs of S1, S2 and S3."""
        return tuple(server.log for server in self.servers)


def state_of(server: Server, id: str) -> State:
    """Return the state behind `server`. It has voted in its term."""
    state = State(id, SERVERS, server.current_term, id, Log(entries_of(server.log)))
    if server.leads:
        state.role = Role.CANDIDATE
        election.become_leader(state)
        state.log.delete_from(state.log.last_index)  # the no-op of a second beginning
    return state


def seen(state: State) -> Server:
    """Return what decides about the next steps of `state`."""
    return Server(state.current_term, state.role is Role.LEADER, terms_of(state.log))


@cache
def elect(candidate: Server, voter: Server, term: int) -> tuple[Server, Server] | None:
    """Return both servers after the candidate has won the election of `term` with this vote; None if it does not."""
    state, voting = state_of(candidate._replace(current_term=term - 1, leads=False), "S1"), state_of(voter, "S2")
    hold_election(state, [voting])
    return (seen(state), seen(voting)) if state.role is Role.LEADER else None


@cache
def append(leader: Server) -> Server:
    """Return a leader after it has appended a command."""
    state = state_of(leader, "S1")
    replication.append_command(state, b"")
    return seen(state)


@cache
def send(leader: Server, follower: Server, first: int, last: int) -> Server | None:
    """Return a follower after it has accepted the entries `first` to `last`; None if it refuses them."""
    leading, following = state_of(leader, "S1"), state_of(follower, "S2")
    leading.next_index["S2"] = first
    request = replication.append_entries_request(leading, "S2", last - first + 1, MAX_BYTES)
    return seen(following) if replication.handle_append_entries(following, request).success else None


def steps_from(servers: tuple[Server, ...]) -> Iterator[tuple[str, dict[int, Server]]]:
    """Yield each step that is possible next, with the servers that it changes."""
    for one, other in permutations(range(3), 2):
        first, second = servers[one], servers[other]
        if len(first.log) < MOST_ENTRIES:
            for term in range(max(first.current_term, second.current_term) + 1, MOST_TERMS + 1):
                elected = elect(first, second, term)
                if elected is not None:
                    step = f"S{one + 1} is elected leader of term {term} with S{other + 1}'s vote."
                    yield step, {one: elected[0], other: elected[1]}
            if first.leads:
                yield f"S{one + 1} appends a command as entry {len(first.log) + 1}.", {one: append(first)}
        if first.leads:
            for begin, last in combinations_with_replacement(range(1, len(first.log) + 1), 2):
                accepted = send(first, second, begin, last)
                if accepted is not None:
                    yield f"S{one + 1} replicates its log up to entry {last} to S{other + 1}.", {other: accepted}


def in_order(logs: Logs) -> Logs:
    """Return the logs in an order that does not depend on the servers' names."""
    return tuple(sorted(logs))


@cache
def possible(without: str = "") -> dict[Logs, Way]:
    """Return a shortest way to all logs that can occur, in sorted order; perhaps `without` a rule."""
    start = Way((Server(0, False, ()),) * 3, ())
    # Servers that differ only by their names count as one.
    found = {tuple(sorted(start.servers)): start}
    ways = [start]
    with RULES[without].left_out() if without else nullcontext():
        for way in ways:
            for step, changed in steps_from(way.servers):
                servers = tuple(changed.get(place, server) for place, server in enumerate(way.servers))
                key = tuple(sorted(servers))
                if key not in found:
                    found[key] = Way(servers, (*way.steps, step))
                    ways.append(found[key])
    for worked_out in (elect, append, send):
        worked_out.cache_clear()
    logs: dict[Logs, Way] = {}
    for way in ways:
        logs.setdefault(in_order(way.logs), way)
    return logs


@cache
def impossible() -> list[Logs]:
    """Return all other logs; only a few of them have terms that decrease, which is easy to see."""
    all_logs = [log for length in range(4) for log in product(range(1, MOST_TERMS + 1), repeat=length)]
    increasing = [log for log in all_logs if not decreases(log)]
    others: list[Logs] = [(*pair, log) for pair, log in zip(combinations(increasing, 2), filter(decreases, all_logs))]
    return others + [logs for logs in combinations_with_replacement(sorted(increasing), 3) if logs not in possible()]


def which_logs_occur(dice: random.Random) -> Question:
    """Ask which of four pictures can be seen."""
    pictures: list[Logs] = []
    while len(pictures) < OPTIONS:
        if dice.random() < 0.5:
            logs = possible()[dice.choice(sorted(possible()))].logs
        else:
            logs = dice.choice(impossible())
            way = possible(RESTRICTION).get(in_order(logs))
            logs = tuple(dice.sample(logs, 3)) if way is None else way.logs
        if sum(map(len, logs)) >= FEWEST_ENTRIES and logs not in pictures:
            pictures.append(logs)
    reasons = [reason(logs) for logs in pictures]
    why: list[Block] = []
    for letter, (text, steps, _) in zip(LETTERS, reasons):
        why += [f"{letter} {text}", *([[f"   {step}" for step in steps]] if steps else [])]
    right = frozenset(letter for letter, (_, _, rule) in zip(LETTERS, reasons) if not rule)
    options = [draw_rows([Row(*row) for row in zip(SERVERS, map(entries_of, logs))]) for logs in pictures]
    return Question(
        [
            "Each picture shows the logs of three servers, with the term of each entry. A new leader appends a no-op.",
            "Which of these pictures can occur?",
        ],
        Choice(LETTERS[:OPTIONS], right, several=True, options=options),
        why,
        sorted({rule for _, _, rule in reasons if rule}) or [RESTRICTION],
    )


def reason(logs: Logs) -> tuple[str, tuple[str, ...], str]:
    """Return why these logs can or cannot occur: in words, the steps to them, and the rule that prevents it, if any."""
    key = in_order(logs)
    if key in possible():
        return "can occur:", possible()[key].steps, ""
    for server, log in zip(SERVERS, logs):
        if decreases(log):
            return f"cannot occur: the terms in {server}'s log decrease, which never happens.", (), OWN_TERM
    for one, other in combinations(zip(SERVERS, logs), 2):
        clash = clash_of(one, other)
        if clash is not None:
            return f"cannot occur: {clash[0]}", (), clash[1]
    text = "cannot occur. Only the election restriction prevents it; if voters did not compare logs, this could happen:"
    return text, possible(RESTRICTION)[key].steps, RESTRICTION


def decreases(log: Terms) -> bool:
    """Return whether a term is followed by an older one."""
    return list(log) != sorted(log)


def clash_of(one: tuple[str, Terms], other: tuple[str, Terms]) -> tuple[str, str] | None:
    """Return why two servers cannot have these logs, and the rule: the entries before a term must be the same."""
    (first, log), (second, another) = one, other
    for term in sorted(set(log) & set(another)):
        before, others_before = log[: log.index(term)], another[: another.index(term)]
        if before != others_before:
            if any(mine == theirs == term for mine, theirs in zip(log, another)):
                index = max(index for index, pair in enumerate(zip(log, another), 1) if pair == (term, term))
                text = f"{first} and {second} have the same entry {index} of term {term}, but differ before it."
                return text, CONSISTENCY_CHECK
            text = f"term {term} begins at different places in {first} and {second}, so it would need two leaders."
            return text, ONE_VOTE
    return None
