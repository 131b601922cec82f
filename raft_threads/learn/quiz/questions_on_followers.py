"""Questions on what a follower does with an AppendEntries (Fig. 2, "Receiver implementation"; §5.3)."""

import random
from copy import deepcopy
from typing import NamedTuple

from raft_threads import election, replication
from raft_threads.learn.diagrams.log_drawing import LEGEND
from raft_threads.learn.quiz.question import LETTERS, Block, Question, one_of
from raft_threads.learn.quiz.random_states import MAX_BYTES, draw, random_states, terms_of
from raft_threads.learn.rules import RULES
from raft_threads.messages import AppendEntries
from raft_threads.state import Role, State

SERVERS = ("S1", "S2", "S3")
MOST_ENTRIES = 7
MOST_OPTIONS = 5
STALE, REFUSED, ACCEPTED = "F2.AppendEntries.1", "F2.AppendEntries.2", "F2.AppendEntries.3"
# Without one of these, a follower does something wrong: one of the options.
RECEIVER = [f"F2.AppendEntries.{number}" for number in range(1, 6)]


class Outcome(NamedTuple):
    """What the follower replies, and its log and commit_index afterwards."""

    success: bool
    terms: tuple[int, ...]
    commit_index: int

    def __str__(self) -> str:
        log = " ".join(map(str, self.terms)) or "empty"
        return f"success = {str(self.success).lower()}; log {log}; commit_index {self.commit_index}"


def what_a_follower_does(dice: random.Random) -> Question:
    """Ask what a follower does with one AppendEntries; each rule that may decide is as likely."""
    wanted = dice.choice((STALE, REFUSED, ACCEPTED))
    while True:
        states = random_states(dice, SERVERS, steps=13)
        leaders = [state for state in states.values() if state.role is Role.LEADER]
        if not leaders or max(state.log.last_index for state in states.values()) > MOST_ENTRIES:
            continue
        leader = dice.choice(leaders)
        follower = dice.choice([state for state in states.values() if state is not leader])
        # The message may be late, or sent again.
        leader.next_index[follower.id] = dice.randint(1, leader.log.last_index + 1)
        request = replication.append_entries_request(leader, follower.id, dice.choice((1, 2, 9)), MAX_BYTES)
        right, wrong = outcome_of(follower, request), wrong_outcomes(follower, request)
        if deciding_rule(follower, request) == wanted and right is not None and len(wrong) >= 2:
            break
    options = [right, *list(wrong)[: MOST_OPTIONS - 1]]
    dice.shuffle(options)
    why: list[Block] = [reason(follower, request)]
    why += [f"{letter} {wrong[outcome]}" for letter, outcome in zip(LETTERS, options) if outcome in wrong]
    return Question(
        [
            f"{leader.id} thinks it is the leader of term {leader.current_term}:",
            [*draw([leader, follower]), LEGEND],
            f"This AppendEntries from {leader.id} reaches {follower.id}:",
            [
                f"term {request.term}   prev_log_index {request.prev_log_index}   "
                f"prev_log_term {request.prev_log_term}",
                f"entries [{', '.join(str(entry.term) for entry in request.entries)}]   "
                f"leader_commit {request.leader_commit}",
            ],
            f"What does {follower.id} reply, and what are its log and commit_index afterwards? (A log is written as "
            "the terms of its entries.)",
        ],
        one_of([str(option) for option in options], str(right)),
        why,
        RECEIVER if wanted == ACCEPTED else [wanted],
    )


def deciding_rule(follower: State, request: AppendEntries) -> str:
    """Return the rule that refuses the message, or the one after those if it is accepted."""
    if election.is_stale(follower, request.term):
        return STALE
    matches = replication.matches_previous_entry(follower.log, request.prev_log_index, request.prev_log_term)
    return ACCEPTED if matches else REFUSED


def outcome_of(follower: State, request: AppendEntries) -> Outcome | None:
    """Return what a follower does with a message; None if it cannot continue, which may happen without a rule."""
    state = deepcopy(follower)
    try:
        reply = replication.handle_append_entries(state, request)
    except ValueError, IndexError, KeyError, AssertionError:
        return None
    return Outcome(reply.success, terms_of(state.log), state.commit_index)


def wrong_outcomes(follower: State, request: AppendEntries) -> dict[Outcome, str]:
    """Return what followers without one of the rules do, each with the mistake."""
    right = outcome_of(follower, request)
    assert right is not None
    wrong: dict[Outcome | None, str] = {}
    for rule in map(RULES.__getitem__, RECEIVER):
        with rule.left_out():
            wrong.setdefault(outcome_of(follower, request), f"comes from this mistake in {rule.id}: {rule.does}")
    if not right.success:
        cut = right._replace(terms=right.terms[: max(follower.commit_index, request.prev_log_index - 1)])
        wrong.setdefault(cut, "deletes entries, but a follower that rejects a request leaves its log alone.")
        accepted = right._replace(success=True)
        wrong.setdefault(accepted, "would tell the leader that the follower has accepted the request.")
    return {outcome: mistake for outcome, mistake in wrong.items() if outcome is not None and outcome != right}


def reason(follower: State, request: AppendEntries) -> str:
    """Return which of the receiver's rules decide, and how."""
    log, index, rule = follower.log, request.prev_log_index, deciding_rule(follower, request)
    if rule == STALE:
        return f"Rule 1: term {request.term} is older than the follower's term {follower.current_term}."
    if rule == REFUSED:
        term = log.term_at(index)
        held = f"has no entry {index}" if term is None else f"has an entry {index} of term {term}"
        return f"Rule 2: prev_log_index is {index}, prev_log_term {request.prev_log_term}, but {follower.id} {held}."
    conflict = replication.first_conflict(log, request.entries)
    appends = conflict or replication.last_new_index(request) > log.last_index
    return (
        f"Rule 2: {f'entry {index} matches' if index else 'no entry comes before the new ones'}. "
        f"Rule 3: {f'entry {conflict} conflicts: delete it, and all that follow it' if conflict else 'no conflict'}. "
        f"Rule 4: {'append the entries that are missing' if appends else 'no entry is missing'}. "
        f"Rule 5: {_effect_of_rule_5(follower.commit_index, request)}"
    )


def _effect_of_rule_5(commit_index: int, request: AppendEntries) -> str:
    """Return what becomes of `commit_index`, and say so if we deviate from the letter of Fig. 2 there."""
    reached = min(request.leader_commit, replication.last_new_index(request))
    minimum = f"min(leader_commit, index of last new entry) is {reached}"
    if reached > commit_index:
        return f"{minimum}, the new commit_index."
    if reached < commit_index < request.leader_commit:
        return (
            f"{minimum}. To the letter, the rule would lower commit_index from {commit_index} to {reached}, "
            "but commit_index never decreases."
        )
    return f"{minimum}, and commit_index is already {commit_index}."
