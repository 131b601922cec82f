"""§5.3, its last page: after a failed consistency check the leader backs up, a whole term at a time."""

import random

import pytest
from drawing import append_entries, leader, log_of, server, terms_of

from raft_threads import replication
from raft_threads.messages import AppendEntriesReply

# Paragraph 8: the leader decrements next_index and retries


@pytest.mark.rule("F2.Leaders.3.2")
def test_the_leader_retries_with_earlier_entries_until_the_follower_agrees():
    """F2.Leaders.3.2: After a rejection, the leader decrements next_index, and sends entries from there."""
    n1, n2 = leader(1, 1, 1, 4, 4), server(1, 1, 1, 4, id="n2")
    request, refusal = append_entries(term=4, prev=(5, 4)), AppendEntriesReply(4, False, None, 5)

    replication.handle_append_entries_reply(n1, "n2", request, refusal)
    assert n1.next_index["n2"] == 5

    request = replication.append_entries_request(n1, "n2")
    reply = replication.handle_append_entries(n2, request)
    assert reply.success
    assert terms_of(n2.log) == [1, 1, 1, 4, 4]

    replication.handle_append_entries_reply(n1, "n2", request, reply)
    assert n1.match_index["n2"] == 5
    assert n1.next_index["n2"] == 6


@pytest.mark.beyond_the_paper  # an answer may rely on conflict_index, which our followers always send
def test_the_leader_backs_up_again_after_a_second_rejection():
    """F2.Leaders.3.2: Each rejection lowers next_index, also if the reply has only the two fields of Fig. 2."""
    n1 = leader(1, 1, 1, 4, next_index={"n2": 3})
    request, refusal = append_entries(1, 4, term=4, prev=(2, 1)), AppendEntriesReply(term=4, success=False)

    replication.handle_append_entries_reply(n1, "n2", request, refusal)

    assert 1 <= n1.next_index["n2"] < 3


@pytest.mark.beyond_the_paper
@pytest.mark.rule("F2.Leaders.3.2")
@pytest.mark.parametrize("conflict_index", [None, 0])
def test_next_index_never_falls_below_the_first_entry(conflict_index):
    """F2.Leaders.3.2: All logs match at index 0, so no sound follower rejects it. next_index is at least 1."""
    n1 = leader(1, 1, current_term=2, next_index={"n2": 1})
    request, refusal = append_entries(term=2), AppendEntriesReply(2, False, None, conflict_index)

    replication.handle_append_entries_reply(n1, "n2", request, refusal)

    assert n1.next_index["n2"] == 1


@pytest.mark.beyond_the_paper
@pytest.mark.rule("F2.Leaders.3.2")
def test_a_refusal_of_an_earlier_probe_is_ignored():
    """F2.Leaders.3.2: If next_index has changed since the request, a late rejection does not change it again."""
    n1 = leader(1, 1, 1, 1, next_index={"n2": 2})
    late, refusal = append_entries(term=1, prev=(4, 1)), AppendEntriesReply(1, False, None, 1)

    replication.handle_append_entries_reply(n1, "n2", late, refusal)

    assert n1.next_index["n2"] == 2


@pytest.mark.beyond_the_paper
@pytest.mark.parametrize("match_index", [2, 4])
def test_next_index_never_falls_to_what_is_known_to_match(match_index):
    """F2.State.7: match_index never decreases. So next_index stays above it, whatever a follower answers."""
    n1 = leader(1, 1, 1, 1, match_index={"n2": match_index})
    request, refusal = append_entries(term=1, prev=(4, 1)), AppendEntriesReply(1, False, None, 1)

    replication.handle_append_entries_reply(n1, "n2", request, refusal)

    assert n1.match_index["n2"] == match_index
    assert n1.next_index["n2"] == match_index + 1


# Paragraph 9: "the protocol can be optimized to reduce the number of rejected AppendEntries RPCs"


@pytest.mark.parametrize("refused, conflict_term, conflict_index", [(5, 2, 3), (7, None, 6)])
def test_a_refusal_has_the_term_in_conflict_and_its_first_index(refused, conflict_term, conflict_index):
    """§5.3: The follower answers with the conflicting entry's term, and the first index of that term in its log.

    If it has no entry there, it answers with the index after its last one.
    """
    n2 = server(1, 1, 2, 2, 2, id="n2", current_term=4)

    reply = replication.refusal_with_conflict(n2, refused)

    assert reply == AppendEntriesReply(4, False, conflict_term, conflict_index)


@pytest.mark.parametrize(
    "refused, conflict_term, conflict_index", [(1, 2, 1), (3, 2, 2), (3, None, 1), (3, None, None)]
)
def test_the_index_to_try_next_is_smaller_and_at_least_1(refused, conflict_term, conflict_index):
    """§5.3: next_index was one more than the index that the follower has rejected. It goes back by at least one."""
    refusal = AppendEntriesReply(4, False, conflict_term, conflict_index)

    index = replication.index_to_try_next(log_of(1, 1, 4), refused, refusal)

    assert 1 <= index <= refused


@pytest.mark.beyond_the_paper
@pytest.mark.parametrize(
    "terms, refused, conflict_term, conflict_index, next_index",
    [
        ((1, 1, 4, 4, 4), 5, 2, 3, 3),
        ((1, 2, 2, 4, 4, 4), 6, 2, 2, 4),
        ((1, 1, 1, 3, 3), 3, 3, 2, 2),
        ((1, 1, 1), 3, None, None, 3),
        ((1, 1, 1), 3, None, 9, 3),
        ((1, 1, 1), 3, None, 0, 1),
        ((1, 1, 1), 0, None, None, 1),
        ((1, 1, 1), 0, None, 0, 1),
    ],
    ids=["bypass a term that it lacks", "up to its own last entry of the term", "never forward"]
    + ["no hint: down by one", "a useless hint", "never below 1", "index 0, no hint", "index 0"],
)
def test_the_leader_bypasses_all_conflicting_entries_of_a_term(
    terms, refused, conflict_term, conflict_index, next_index
):
    """§5.3: The leader skips a whole term, unless its own log has entries of it. Without a hint, it skips one entry."""
    log, refusal = log_of(*terms), AppendEntriesReply(5, False, conflict_term, conflict_index)

    index = replication.index_to_try_next(log, refused, refusal)

    assert index == next_index


def legal_logs(dice):
    """Return the terms of two logs that can exist together: each entry of a term follows the same entries before it.

    Terms have a leader each, which extends a copy of one of the logs so far; so equal (index, term) means equal prefix.
    """
    logs = [[] for _ in range(5)]
    for term in range(1, dice.randint(2, 9)):
        leads = dice.randrange(5)
        logs[leads] = logs[leads] + [term] * dice.randint(0, 4)
        for follower in range(5):
            if dice.random() < 0.3:
                logs[follower] = logs[leads][: dice.randint(0, len(logs[leads]))]
    best, other = dice.sample(range(5), 2)
    return logs[best], logs[other]


def logs_that_can_exist(seed):
    """Return a leader with an entry of its own term that it has not sent yet, and a follower."""
    theirs, ours = legal_logs(random.Random(f"logs {seed}"))
    term = max([0, *theirs, *ours]) + 1
    n1 = leader(*theirs, term, current_term=term, next_index={"n2": len(theirs) + 1})
    return n1, server(*ours, id="n2", current_term=term)


any_two_logs = pytest.mark.parametrize(
    "seed", [*range(20), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(20, 200))]
)


@any_two_logs
def test_any_two_logs_that_can_exist_become_equal(seed):
    """§5.3: The follower's log becomes the leader's."""
    n1, n2 = logs_that_can_exist(seed)

    for _ in range(n1.log.last_index + 1):
        request = replication.append_entries_request(n1, "n2")
        reply = replication.handle_append_entries(n2, request)
        replication.handle_append_entries_reply(n1, "n2", request, reply)

    assert reply.success
    assert terms_of(n2.log) == terms_of(n1.log)
    assert not replication.has_entries_for(n1, "n2")


@pytest.mark.beyond_the_paper
@any_two_logs
def test_each_term_in_conflict_costs_one_refusal(seed):
    """§5.3: A log that is too short costs one more."""
    n1, n2 = logs_that_can_exist(seed)
    terms_in_conflict = len(set(terms_of(n2.log)))

    for _ in range(terms_in_conflict + 2):
        request = replication.append_entries_request(n1, "n2")
        reply = replication.handle_append_entries(n2, request)
        replication.handle_append_entries_reply(n1, "n2", request, reply)

    assert reply.success
    assert terms_of(n2.log) == terms_of(n1.log)
