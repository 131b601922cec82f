"""§5.2, paragraph by paragraph: how an election begins, and the three ways in which it ends."""

import pytest
from drawing import FIVE, THREE, append_entries, candidate, leader, request_vote, server, subsets_of

from raft_threads import election, replication
from raft_threads.messages import AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.state import Role

FOUR, SIX = FIVE[:4], (*FIVE, "n6")

# Paragraph 1: a server remains a follower while it hears from a leader or votes for a candidate


@pytest.mark.rule("F2.Followers.2")
@pytest.mark.parametrize(
    "reply, restarts, why",
    [
        (AppendEntriesReply(term=3, success=True), True, "the leader is alive, so no election is needed"),
        (AppendEntriesReply(term=3, success=False), True, "the leader is alive, even if its entries don't fit our log"),
        (AppendEntriesReply(term=4, success=False), False, "a deposed leader must not delay the next election"),
        (RequestVoteReply(term=3, vote_granted=True), True, "the candidate that has our vote needs time to win"),
        (RequestVoteReply(term=3, vote_granted=False), False, "a candidate that we deny must not delay our election"),
    ],
    ids=["entries appended", "entries do not fit the log", "an old leader", "vote granted", "vote denied"],
)
def test_the_current_leader_and_a_candidate_that_gets_the_vote_restart_the_election_timer(reply, restarts, why):
    """F2.Followers.2: A follower that hears from the current leader, or grants its vote, starts no election."""
    restarted = election.restarts_election_timer(reply, request_term=3)

    assert restarted == restarts, why


# Paragraph 2: to begin an election


@pytest.mark.rule("F2.Candidates.1.1", "F2.Candidates.1.2")
@pytest.mark.parametrize("role", [Role.FOLLOWER, Role.CANDIDATE])
def test_to_begin_an_election_a_server_increments_its_term_and_votes_for_itself(role):
    """F2.Candidates.1.1, 1.2: A server enters a new term, becomes a candidate, and votes for itself.

    So does a candidate whose election ended without a winner (F2.Candidates.4).
    """
    n1 = server(1, current_term=3, role=role, voted_for="n3")
    n1.leader_id, n1.votes = "n3", {"n1": True, "n2": True}

    election.begin_election(n1)

    assert n1.current_term == 4
    assert n1.role is Role.CANDIDATE
    assert n1.voted_for == "n1"
    assert n1.votes == {"n1": True}
    assert n1.leader_id is None


@pytest.mark.rule("F2.Candidates.1.4")
@pytest.mark.parametrize("peer, is_asked", [("n2", False), ("n3", True), ("n4", True), ("n5", True)])
def test_a_candidate_asks_every_other_server_for_its_vote_until_it_has_an_answer(peer, is_asked):
    """F2.Candidates.1.4: A candidate sends RequestVote to all other servers, again and again until they answer."""
    n1 = candidate(1, 2, servers=FIVE, current_term=3, votes={"n2": False})

    awaits = election.awaits_vote_of(n1, peer)

    assert awaits == is_asked
    assert n1.peers == ["n2", "n3", "n4", "n5"]


@pytest.mark.rule("F2.Candidates.1.4")
def test_a_vote_request_has_the_candidates_term_and_its_last_entry():
    """F2.Candidates.1.4: The RequestVote says who asks, in which term, and how its log ends (§5.4.1 needs that)."""
    n1 = candidate(1, 2, servers=FIVE, current_term=3)

    request = election.vote_request(n1)

    assert request == RequestVote(term=3, candidate_id="n1", last_log_index=2, last_log_term=2)


@pytest.mark.rule("F2.Candidates.1.4")
@pytest.mark.parametrize("role", [Role.FOLLOWER, Role.LEADER])
def test_only_a_candidate_asks_for_votes(role):
    """F2.Candidates.1.4: Followers and leaders send no RequestVote."""
    n1 = server(1, role=role)

    awaits = election.awaits_vote_of(n1, "n2")

    assert not awaits


# Paragraph 3: (a) the candidate wins the election


@pytest.mark.rule("F2.Candidates.2")
@pytest.mark.parametrize(
    "servers, granted, wins",
    [(1, 0, True), (2, 0, False), (2, 1, True), (3, 0, False), (3, 1, True), (4, 1, False), (4, 2, True)]
    + [(5, 1, False), (5, 2, True), (6, 2, False), (6, 3, True)],
)
def test_a_candidate_wins_with_the_votes_of_a_majority_of_the_full_cluster(servers, granted, wins):
    """F2.Candidates.2: A candidate with votes from a majority of all servers becomes leader. Its own vote counts."""
    votes = dict.fromkeys(SIX[1:servers], False) | dict.fromkeys(SIX[1 : granted + 1], True)
    n1 = candidate(1, servers=SIX[:servers], current_term=2, votes=votes)

    election.become_leader_if_elected(n1)

    assert (n1.role is Role.LEADER) == wins


@pytest.mark.rule("F2.Candidates.2")
def test_every_majority_elects_a_candidate_and_no_other_set_of_voters_does():
    """F2.Candidates.2: It does not matter which servers vote. Those that have not answered are servers, too."""
    for servers in (THREE, FOUR, FIVE):
        for voters in subsets_of(*servers[1:]):
            n1 = candidate(1, servers=servers, current_term=2)
            request, granted = request_vote("n1", term=2), RequestVoteReply(term=2, vote_granted=True)

            for voter in voters:
                election.handle_request_vote_reply(n1, voter, request, granted)

            why = f"of {len(servers)} servers, n1 has its own vote and those of {voters}"
            assert (n1.role is Role.LEADER) == (1 + len(voters) > len(servers) / 2), why


@pytest.mark.rule("F2.Candidates.2")
def test_the_vote_that_completes_a_majority_makes_the_candidate_leader():
    """F2.Candidates.2: A candidate becomes leader with the third of five votes, without waiting for the others."""
    n1 = candidate(1, servers=FIVE, current_term=2)
    request, granted = request_vote("n1", term=2), RequestVoteReply(term=2, vote_granted=True)

    election.handle_request_vote_reply(n1, "n2", request, granted)
    assert n1.votes == {"n1": True, "n2": True}

    election.handle_request_vote_reply(n1, "n3", request, granted)
    assert n1.role is Role.LEADER


@pytest.mark.rule("F2.Candidates.2")
def test_a_vote_counts_once_however_often_its_reply_arrives():
    """F2.Candidates.2: A majority of servers must vote, not a majority of messages."""
    n1, request = candidate(1, servers=FIVE, current_term=2), request_vote("n1", term=2)
    granted = RequestVoteReply(term=2, vote_granted=True)

    election.handle_request_vote_reply(n1, "n2", request, granted)
    election.handle_request_vote_reply(n1, "n2", request, granted)

    assert n1.role is Role.CANDIDATE
    assert n1.votes == {"n1": True, "n2": True}


@pytest.mark.rule("F2.Candidates.2")
def test_a_vote_of_an_earlier_election_does_not_count():
    """F2.Candidates.2: The votes of a majority must be for the same term."""
    n1 = candidate(1, current_term=3)
    request, reply = request_vote("n1", term=2), RequestVoteReply(term=2, vote_granted=True)

    election.handle_request_vote_reply(n1, "n2", request, reply)

    assert n1.role is Role.CANDIDATE
    assert n1.votes == {"n1": True}


@pytest.mark.parametrize("request_term", [2, 3], ids=["of an earlier request", "of this request"])
def test_a_denial_is_not_a_vote(request_term):
    """F2.Candidates.2: The reply carries the candidate's term, but only a granted vote counts for the majority."""
    n1 = candidate(1, current_term=3)
    request, reply = request_vote("n1", term=request_term), RequestVoteReply(term=3, vote_granted=False)

    election.handle_request_vote_reply(n1, "n2", request, reply)

    assert n1.role is Role.CANDIDATE


@pytest.mark.parametrize("first, second", [("n2", "n3"), ("n3", "n2")])
def test_the_names_of_two_candidates_do_not_decide_the_vote(first, second):
    """F2.RequestVote.2.1: The second candidate gets no vote, whether its id is larger or smaller."""
    n1 = server(1, current_term=2, voted_for=first)

    assert not election.has_not_voted_for_another(n1, second)


@pytest.mark.rule("F2.RequestVote.2", "F2.RequestVote.2.1")
def test_a_server_votes_for_the_first_candidate_that_asks_in_a_term():
    """F2.RequestVote.2.1: A server votes for at most one candidate in a term: first come, first served."""
    n1 = server(1, current_term=2)
    from_n2, from_n3, next_term = request_vote("n2", term=2), request_vote("n3", term=2), request_vote("n3", term=3)

    reply = election.handle_request_vote(n1, from_n2)
    assert reply == RequestVoteReply(term=2, vote_granted=True)

    reply = election.handle_request_vote(n1, from_n3)
    assert reply == RequestVoteReply(term=2, vote_granted=False)

    reply = election.handle_request_vote(n1, from_n2)  # again, since our reply was lost (§5.5)
    assert reply == RequestVoteReply(term=2, vote_granted=True)

    reply = election.handle_request_vote(n1, next_term)
    assert reply == RequestVoteReply(term=3, vote_granted=True)
    assert n1.voted_for == "n3"


@pytest.mark.rule("F2.RequestVote.2.1", "F2.Candidates.1.2")
@pytest.mark.parametrize("draw", [candidate, leader])
def test_a_candidate_or_leader_denies_its_vote_to_a_rival_of_its_term(draw):
    """F2.RequestVote.2.1: A candidate has voted for itself, so it votes for no other server in that term."""
    n1 = draw(1, current_term=2)
    request = request_vote("n2", term=2)

    reply = election.handle_request_vote(n1, request)

    assert not reply.vote_granted


@pytest.mark.rule("F2.State.6", "F2.State.7")
def test_a_new_leader_expects_followers_to_match_and_knows_of_nothing_that_does():
    """F2.State.6, 7: A new leader sets each next_index to its own last index + 1, and each match_index to 0."""
    n1 = candidate(1, 1, 2, current_term=3, votes={"n2": True})

    election.become_leader_if_elected(n1)

    assert n1.next_index == {"n2": 4, "n3": 4}
    assert n1.match_index == {"n1": 3, "n2": 0, "n3": 0}
    assert n1.leader_id == "n1"
    assert n1.votes == {}


def test_a_new_leader_begins_its_term_with_a_no_op_entry():
    """§5.4.2, §8: Only with an entry of its own term can a leader commit those of earlier terms."""
    n1 = candidate(1, current_term=3)

    election.become_leader(n1)

    assert (n1.log.last_index, n1.log.last_term) == (2, 3)


@pytest.mark.parametrize("draw", [server, leader], ids=["follower", "leader"])
def test_a_vote_after_the_end_of_the_election_changes_nothing(draw):
    """§5.2: Only a candidate counts votes. One more vote does not elect the leader again."""
    n1 = draw(1, current_term=2)
    before = (n1.role, n1.log.last_index, dict(n1.next_index), dict(n1.votes))
    request, reply = request_vote("n1", term=2), RequestVoteReply(term=2, vote_granted=True)

    election.handle_request_vote_reply(n1, "n2", request, reply)

    assert (n1.role, n1.log.last_index, n1.next_index, n1.votes) == before


# Paragraph 4: (b) another server establishes itself as leader


@pytest.mark.rule("F2.Candidates.3")
def test_a_candidate_that_hears_of_the_terms_leader_becomes_its_follower():
    """F2.Candidates.3: An AppendEntries of the candidate's own term comes from the winner. The candidate follows it."""
    n1 = candidate(1, current_term=2)
    request = append_entries(term=2, prev=(1, 1), leader_id="n3")

    reply = replication.handle_append_entries(n1, request)

    assert reply.success
    assert n1.role is Role.FOLLOWER
    assert n1.leader_id == "n3"
    assert n1.votes == {}
    assert n1.current_term == 2


@pytest.mark.rule("F2.Candidates.3")
def test_a_candidate_follows_the_terms_leader_even_if_their_logs_differ():
    """F2.Candidates.3: A request that fails the consistency check still comes from the winner of this term."""
    n1 = candidate(1, current_term=2)
    request = append_entries(term=2, prev=(2, 1), leader_id="n3")

    reply = replication.handle_append_entries(n1, request)

    assert not reply.success
    assert n1.role is Role.FOLLOWER, "n3 leads this term, so the candidate must give up"


# Paragraph 5: (c) a period of time goes by with no winner


def test_votes_that_are_split_elect_no_leader():
    """§5.2: If two candidates get half of the votes each, neither wins, and both stay candidates."""
    n1 = candidate(1, id="n1", servers=FOUR, current_term=2, votes={"n2": False, "n4": False})
    n2 = candidate(1, id="n2", servers=FOUR, current_term=2, votes={"n1": False, "n3": False})
    from_n1, from_n2, granted = request_vote("n1", term=2), request_vote("n2", term=2), RequestVoteReply(2, True)

    election.handle_request_vote_reply(n1, "n3", from_n1, granted)
    election.handle_request_vote_reply(n2, "n4", from_n2, granted)

    assert n1.role is Role.CANDIDATE
    assert n2.role is Role.CANDIDATE


@pytest.mark.rule("F2.Candidates.1.1")
def test_after_a_split_vote_the_next_election_has_a_new_term():
    """F2.Candidates.1.1: After a split vote, n1 starts a new term, in which even its rival n2 can vote for it."""
    n1 = candidate(1, id="n1", servers=FOUR, current_term=2, votes={"n2": False, "n3": True, "n4": False})
    n2 = candidate(1, id="n2", servers=FOUR, current_term=2, votes={"n1": False, "n3": False, "n4": True})

    election.begin_election(n1)
    request = election.vote_request(n1)
    reply = election.handle_request_vote(n2, request)

    assert request.term == 3
    assert reply.vote_granted
