"""Questions on how far a leader commits (§5.3, §5.4.2; Fig. 8)."""

import random
from copy import deepcopy

from raft_threads import election, replication
from raft_threads.learn.diagrams.log_drawing import LEGEND
from raft_threads.learn.quiz.question import Number, Question
from raft_threads.learn.quiz.random_states import MAX_BYTES, draw, entries_of, save
from raft_threads.log import Log
from raft_threads.messages import AppendEntriesReply
from raft_threads.state import State

SERVERS = ("S1", "S2", "S3", "S4", "S5")


def how_far_a_leader_commits(dice: random.Random) -> Question:
    """Ask for a leader's commit_index after a follower's reply."""
    state = random_leader(dice)
    follower = dice.choice(SERVERS[1:])
    before = deepcopy(state)
    state.next_index[follower] = dice.randint(state.match_index[follower] + 1, state.log.last_index)
    request = replication.append_entries_request(state, follower, dice.choice((1, 9)), MAX_BYTES)
    replication.handle_append_entries_reply(state, follower, request, AppendEntriesReply(state.current_term, True))
    return Question(
        [
            f"S1 leads term {state.current_term}. Its commit_index is {before.commit_index}.",
            [*draw([before]), LEGEND, "", matches(before)],
            f"Now {follower} replies that it stores all entries up to {replication.last_new_index(request)}. What is "
            "S1's commit_index afterwards?",
        ],
        Number(state.commit_index),
        [reason(before, state), [matches(state)]],
        ["F2.Leaders.4"],
    )


def random_leader(dice: random.Random) -> State:
    """Return the leader S1 of five servers, with some entries of earlier terms, and some replies of its followers."""
    terms = sorted(dice.choices(range(1, 4), k=dice.randint(1, 4)))
    state = State("S1", SERVERS, terms[-1] + dice.randint(0, 1), "S1", Log(entries_of(terms)))
    election.begin_election(state)
    state.votes = dict.fromkeys(SERVERS, True)
    state.commit_index = dice.randint(0, len(terms) - 1)
    election.become_leader_if_elected(state)
    for _ in range(dice.randint(0, 2)):
        replication.append_command(state, b"")
    save(state)
    for follower in SERVERS[1:]:
        state.match_index[follower] = dice.randint(0, state.log.last_index - 1)
    replication.advance_commit_index(state)
    return state


def matches(state: State) -> str:
    """Return match_index in a line."""
    return "match_index  " + "  ".join(f"{server}={state.match_index[server]}" for server in SERVERS)


def reason(before: State, after: State) -> str:
    """Return how the rule comes to its result."""
    stored = replication.index_stored_on_majority(after)
    term = after.log.term_at(stored)
    if stored == 0:
        return "As far as S1 knows, no entry is stored on three of the five servers yet."
    if stored <= before.commit_index:
        return f"S1 knows that three of five servers store the entries up to {stored}. These were already committed."
    if term == after.current_term:
        return (
            f"S1 knows that three of five servers store the entries up to {stored}, and entry {stored} is from "
            "its current term. So S1 commits it, and all entries before it."
        )
    return (
        f"S1 knows that three of five servers store the entries up to {stored}. But entry {stored} is from term "
        f"{term}, not {after.current_term}, so S1 does not commit it. A leader never commits an older entry by "
        "counting replicas, because in some cases a later leader could still replace it (Fig. 8)."
    )
