"""§5.4.1: a candidate wins only if its log is at least as up-to-date as those of a majority."""

import pytest
from drawing import candidate, log_of, server

from raft_threads import election
from raft_threads.messages import RequestVote

# Paragraph 2: "the RPC includes information about the candidate's log, and the voter denies its vote if its own log is
# more up-to-date"


@pytest.mark.rule("F2.RequestVote.2", "F2.RequestVote.2.2")
def test_a_voter_denies_its_vote_to_a_candidate_with_an_older_log():
    """F2.RequestVote.2: A server denies its vote to a candidate whose log is less up-to-date than its own."""
    n1 = server(1, 2, current_term=2)
    request = RequestVote(term=3, candidate_id="n2", last_log_index=5, last_log_term=1)

    reply = election.handle_request_vote(n1, request)

    assert not reply.vote_granted
    assert n1.current_term == 3
    assert n1.voted_for is None


@pytest.mark.rule("F2.RequestVote.2.2")
def test_a_vote_request_carries_the_candidates_last_entry():
    """F2.RequestVote.2.2: To compare logs, a voter needs only the index and the term of the candidate's last entry."""
    n1 = candidate(1, 1, 4, current_term=5)

    request = election.vote_request(n1)

    assert request == RequestVote(term=5, candidate_id="n1", last_log_index=3, last_log_term=4)


# Paragraph 3: which of two logs is more up-to-date


@pytest.mark.rule("F2.RequestVote.2.2")
@pytest.mark.parametrize(
    "candidates_log, voters_log, is_up_to_date",
    [
        ((1, 1, 2), (1, 1, 1), True),
        ((2,), (1, 1, 1, 1), True),
        ((1, 1, 1, 1), (2,), False),
        ((1, 1), (1, 2), False),
        ((1, 1, 1), (1, 1), True),
        ((1, 1), (1, 1, 1), False),
        ((1, 2), (1, 2), True),
        ((), (), True),
        ((1,), (), True),
        ((), (1,), False),
    ],
)
def test_the_later_last_term_wins_and_then_the_longer_log(candidates_log, voters_log, is_up_to_date):
    """F2.RequestVote.2.2: The log with the later last term is more up-to-date. With the same one, the longer log is."""
    candidates, voters = log_of(*candidates_log), log_of(*voters_log)

    found = election.is_at_least_as_up_to_date(voters, candidates.last_index, candidates.last_term)

    assert found == is_up_to_date
