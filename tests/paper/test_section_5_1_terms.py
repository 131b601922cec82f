"""§5.1, its last two paragraphs: terms are a logical clock. A newer term wins, and an older one is refused."""

import pytest
from drawing import append_entries, candidate, leader, request_vote, server

from raft_threads import election, reads, replication
from raft_threads.messages import AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.state import Role

# Each draws server n1 in one of the three roles.
IN_ANY_ROLE = pytest.mark.parametrize("draw", [server, candidate, leader], ids=["follower", "candidate", "leader"])


# If one server's current term is smaller than the other's, then it updates its current term to the larger value


@pytest.mark.rule("F2.AllServers.2")
@IN_ANY_ROLE
def test_a_server_in_any_state_adopts_a_newer_term_and_becomes_a_follower(draw):
    """F2.AllServers.2: A server that hears of a newer term adopts it, and becomes a follower. It has not voted yet."""
    n1 = draw(1, current_term=3)

    election.adopt_newer_term(n1, 4)

    assert n1.current_term == 4
    assert n1.role is Role.FOLLOWER
    assert n1.voted_for is None
    assert n1.leader_id is None
    assert n1.votes == {}


@pytest.mark.rule("F2.AllServers.2")
@IN_ANY_ROLE
@pytest.mark.parametrize("term", [2, 3])
def test_a_term_that_is_not_newer_changes_nothing(draw, term):
    """F2.AllServers.2: A server adopts only a larger term. It keeps its role, and the vote of its term."""
    n1 = draw(1, current_term=3)
    n1.voted_for, role = "n1", n1.role

    election.adopt_newer_term(n1, term)

    assert n1.current_term == 3
    assert n1.role is role
    assert n1.voted_for == "n1"


@pytest.mark.rule("F2.AllServers.2")
@IN_ANY_ROLE
def test_a_newer_term_is_adopted_from_a_request(draw):
    """F2.AllServers.2: A RequestVote with a newer term makes any server a follower in that term."""
    n1, request = draw(1, current_term=3), request_vote("n2", term=4)

    reply = election.handle_request_vote(n1, request)

    assert reply.term == 4
    assert n1.current_term == 4
    assert n1.role is Role.FOLLOWER


@pytest.mark.rule("F2.AllServers.2")
def test_a_denied_vote_carries_the_term_that_was_just_adopted():
    """F2.AllServers.2: A reply carries currentTerm. After a request with a newer term, that is the newer term."""
    n1 = server(1, current_term=3)
    with_an_empty_log = RequestVote(term=4, candidate_id="n2", last_log_index=0, last_log_term=0)

    reply = election.handle_request_vote(n1, with_an_empty_log)

    assert not reply.vote_granted
    assert reply.term == 4


@pytest.mark.rule("F2.AllServers.2")
@pytest.mark.parametrize("prev", [(2, 1), (1, 2)], ids=["the entry is missing", "it has another term"])
def test_a_rejection_of_entries_carries_the_term_that_was_just_adopted(prev):
    """F2.AllServers.2: A reply carries currentTerm, so adopt a newer term first, even if the logs don't match."""
    n1, request = server(1, current_term=3), append_entries(term=4, prev=prev, leader_id="n2")

    reply = replication.handle_append_entries(n1, request)

    assert not reply.success
    assert reply.term == 4


@pytest.mark.rule("F2.AllServers.2")
@IN_ANY_ROLE
def test_a_newer_term_is_adopted_from_a_new_leader(draw):
    """F2.AllServers.2: An AppendEntries with a newer term makes any server a follower in that term."""
    n1, request = draw(1, current_term=3), append_entries(term=4, leader_id="n2")

    reply = replication.handle_append_entries(n1, request)

    assert reply.term == 4
    assert n1.current_term == 4
    assert n1.role is Role.FOLLOWER


# If a candidate or leader discovers that its term is out of date, it immediately reverts to follower state


@pytest.mark.rule("F2.AllServers.2")
def test_a_newer_term_is_adopted_from_a_reply():
    """F2.AllServers.2: A candidate that gets a reply with a newer term gives up its election."""
    n1 = candidate(1, current_term=3)
    request, reply = request_vote("n1", term=3), RequestVoteReply(term=5, vote_granted=False)

    election.handle_request_vote_reply(n1, "n2", request, reply)

    assert n1.current_term == 5
    assert n1.role is Role.FOLLOWER


@pytest.mark.rule("F2.AllServers.2")
def test_a_leader_steps_down_when_a_reply_has_a_newer_term():
    """F2.AllServers.2: A leader that gets a reply with a newer term steps down."""
    n1 = leader(1, current_term=3)
    request, reply = append_entries(term=3, prev=(1, 1)), AppendEntriesReply(term=5, success=False)

    replication.handle_append_entries_reply(n1, "n2", request, reply)

    assert n1.current_term == 5
    assert n1.role is Role.FOLLOWER


@pytest.mark.parametrize("draw", [candidate, leader])
def test_stepping_down_within_a_term_keeps_the_vote_and_forgets_the_followers(draw):
    """§5.1: A server that becomes a follower has still voted for itself. next_index and match_index are for leaders."""
    n1 = draw(1, current_term=3)

    election.become_follower(n1)

    assert n1.role is Role.FOLLOWER
    assert n1.voted_for == "n1"
    assert n1.votes == {}
    assert n1.next_index == {}
    assert n1.match_index == {}


def test_a_leader_that_is_elected_again_does_not_rely_on_answers_from_its_earlier_term():
    """§5.1, §8: A server that steps down may keep those answers, as long as the numbers of its read rounds go on."""
    n1 = leader(1, current_term=1)
    n1.reads.newest, n1.reads.answered = 5, {"n2": 5, "n3": 5}

    election.adopt_newer_term(n1, 2)
    election.begin_election(n1)
    election.become_leader(n1)
    read_round = reads.begin_read(n1)

    why = "no server has answered n1 in this term, so the read may be stale; don't reset state.reads.newest"
    assert not reads.leadership_is_confirmed(n1, read_round), why


# If a server receives a request with a stale term number, it rejects the request


@pytest.mark.rule("F2.RequestVote.1")
def test_a_vote_request_with_a_stale_term_is_rejected_with_the_current_one():
    """F2.RequestVote.1: A server rejects a candidate of an older term, and tells it the newer one."""
    n1, request = server(1, current_term=3), request_vote("n3", term=2)

    reply = election.handle_request_vote(n1, request)

    assert reply == RequestVoteReply(term=3, vote_granted=False)
    assert n1.voted_for is None


@pytest.mark.rule("F2.AppendEntries.1")
def test_a_request_with_a_stale_term_is_rejected_with_the_current_one():
    """F2.AppendEntries.1: A server rejects a leader of an older term, and tells it the newer one."""
    n1, request = server(1, current_term=3), append_entries(2, term=2, prev=(1, 1))

    reply = replication.handle_append_entries(n1, request)

    assert reply == AppendEntriesReply(term=3, success=False)
    assert n1.log.last_index == 1
    assert n1.leader_id is None


@pytest.mark.parametrize("term, is_stale", [(2, True), (3, False), (4, False)])
def test_only_an_older_term_is_stale(term, is_stale):
    """§5.1: A newer term is not stale: the server adopts it."""
    assert election.is_stale(server(1, current_term=3), term) == is_stale


def test_a_reply_answers_no_leadership_of_a_server_that_does_not_lead():
    """§5.1: The terms are equal, but this server is a follower."""
    request, reply = append_entries(term=3), AppendEntriesReply(3, True)

    assert not replication.answers_our_leadership(server(1, current_term=3), request, reply)
