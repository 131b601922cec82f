"""Questions on votes and elections (§5.2, §5.4.1)."""

import random
from copy import deepcopy

from raft_threads import election
from raft_threads.learn.quiz.question import Choice, Question
from raft_threads.learn.quiz.random_states import draw, hold_election, random_states, terms_of
from raft_threads.log import Log
from raft_threads.state import Role, State

SERVERS = ("S1", "S2", "S3", "S4", "S5")
MOST_ENTRIES = 6


def who_can_win(dice: random.Random) -> Question:
    """Ask which of five servers could be elected next."""
    while True:
        states = random_states(dice, SERVERS, steps=16)
        votes = {server: votes_for(states, server) for server in SERVERS}
        winners = frozenset(server for server in SERVERS if len(votes[server]) >= 3)
        logs = {terms_of(state.log) for state in states.values()}
        if max(map(len, logs)) <= MOST_ENTRIES and len(winners) < len(SERVERS) and len(logs) >= 3:
            break
    return Question(
        [
            "Five servers are up and connected. There is no leader, and no server has voted in the next term.",
            draw(states.values(), SERVERS),
            "Which of them could win the next election, as its only candidate?",
        ],
        Choice(SERVERS, winners, several=True),
        [
            "Each voter compares its last entry with the candidate's: first by term, and then by index if the terms "
            "are equal. If the voter is ahead, its log is more up-to-date, so the candidate doesn't get that vote.",
            [
                f"{each.id}: last entry {last_entry(each.log)}; votes from {' '.join(votes[each.id])}"
                for each in states.values()
            ],
        ],
        ["F2.RequestVote.2.2", "F2.Candidates.2"],
    )


def votes_for(states: dict[str, State], candidate: str) -> list[str]:
    """Return the servers that vote for `candidate` if it alone starts an election."""
    states = deepcopy(states)
    states[candidate].current_term = max(state.current_term for state in states.values())
    others = [state for state in states.values() if state.id != candidate]
    return sorted([candidate, *hold_election(states[candidate], others)])


def last_entry(log: Log) -> str:
    """Return index and term of a log's last entry in words."""
    return f"{log.last_index} of term {log.last_term}" if log.last_index else "none"


def who_votes(dice: random.Random) -> Question:
    """Ask which servers vote for a candidate, when some have voted and some are in other terms."""
    while True:
        states = random_states(dice, SERVERS, steps=10)
        rival, voter, candidate, *_ = dice.sample(list(states.values()), 5)
        hold_election(rival, [voter])
        newest = max(state.current_term for state in states.values())
        longest = max(state.log.last_index for state in states.values())
        if candidate.role is not Role.LEADER and candidate.current_term >= newest - 1 and longest <= MOST_ENTRIES:
            break
    term, others = candidate.current_term + 1, [state for state in states.values() if state is not candidate]
    titles = [f"{each.id}  term {each.current_term}, voted for {each.voted_for or 'none'}" for each in states.values()]
    picture = draw(states.values(), titles)
    reasons = [f"{voter.id} {answer_of(voter, candidate)}" for voter in others]
    return Question(
        [
            "No server has heard from a leader recently.",
            picture,
            f"The election timeout of {candidate.id} elapses, and it starts an election in term {term}. Which "
            "other servers vote for it?",
        ],
        Choice(SERVERS, frozenset(hold_election(candidate, others)), several=True),
        [reasons],
        ["F2.RequestVote.1", "F2.RequestVote.2.1", "F2.RequestVote.2.2"],
    )


def answer_of(voter: State, candidate: State) -> str:
    """Return what `voter` does when `candidate` starts its next election, and which rule decides."""
    state, log, term = deepcopy(voter), candidate.log, candidate.current_term + 1
    if election.is_stale(state, term):
        return f"denies its vote: it is in a newer term, {state.current_term}"
    election.adopt_newer_term(state, term)
    if not election.has_not_voted_for_another(state, candidate.id):
        return f"denies its vote: it has voted for {state.voted_for} in term {term}"
    votes = election.is_at_least_as_up_to_date(state.log, log.last_index, log.last_term)
    if not state.log.last_index:
        logs = "its log is empty"
    elif state.log.last_term != log.last_term:
        logs = f"its last term is {state.log.last_term}, the candidate's is {log.last_term}"
    else:
        logs = f"same last term; its last index is {state.log.last_index}, the candidate's is {log.last_index}"
    return f"{'votes for it' if votes else 'denies its vote'}: {logs}"
