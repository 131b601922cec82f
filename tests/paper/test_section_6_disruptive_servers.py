"""§6, the third issue: removed servers time out, and must not disrupt the cluster."""

import pytest
from drawing import THREE, candidate, configuration_entry, configured, joint, leader, request_vote, server

from raft_threads import election, membership
from raft_threads.configuration import Configuration
from raft_threads.messages import RequestVoteReply
from raft_threads.state import Role

WITHOUT_N1 = Configuration.of(("n2", "n3"))
LEAVING = joint(THREE, ("n2", "n3"))

# "Servers disregard RequestVote RPCs when they believe a current leader exists"


@pytest.mark.rule("S6.12")
@pytest.mark.parametrize("hears_from_leader", [True, False])
def test_a_server_that_hears_from_a_leader_disregards_requests_for_votes(hears_from_leader):
    """S6.12: A removed server starts elections, but the others ignore it as long as they hear from a leader."""
    request = request_vote("n9", term=9)

    disregards = membership.disregards(request, hears_from_leader)

    assert disregards == hears_from_leader


@pytest.mark.parametrize("told_to_stand", [True, False])
def test_a_server_that_the_leader_told_to_stand_is_not_disregarded(told_to_stand):
    """Diss. §4.2.3: The leader hands over, so the others answer although they hear from it."""
    n1 = server(1)

    election.begin_election(n1, told_to_stand=told_to_stand)
    request = election.vote_request(n1)

    assert membership.disregards(request, hears_from_leader=True) != told_to_stand


@pytest.mark.parametrize("draw", [server, leader], ids=["follower", "leader"])
def test_to_disregard_a_request_is_to_change_nothing(draw):
    """S6.12: The server does not update its term, and does not grant its vote. So it need not write to disk."""
    n1 = draw(1, current_term=2)
    before = (n1.current_term, n1.voted_for, n1.role, n1.leader_id)

    reply = membership.disregarding_reply(n1)

    assert reply == RequestVoteReply(term=2, vote_granted=False)
    assert (n1.current_term, n1.voted_for, n1.role, n1.leader_id) == before
    assert n1.is_saved()


def test_a_request_that_was_disregarded_counts_neither_for_nor_against_the_candidate_which_asks_again():
    """S6.12: If the leader is gone, the same server may grant its vote a little later."""
    n1, request = candidate(1, current_term=9), request_vote("n1", term=9)
    ignored, granted = RequestVoteReply(term=2, vote_granted=False), RequestVoteReply(term=9, vote_granted=True)

    election.handle_request_vote_reply(n1, "n2", request, ignored)
    assert n1.votes == {"n1": True}
    assert election.awaits_vote_of(n1, "n2")

    election.handle_request_vote_reply(n1, "n2", request, granted)
    assert n1.role is Role.LEADER


# The second point of joint consensus: any server from either configuration may serve as leader


@pytest.mark.rule("S6.3")
@pytest.mark.parametrize("id, may_start", [("n1", True), ("n4", True), ("n5", False)])
def test_a_server_of_either_configuration_may_start_an_election_in_joint_consensus(id, may_start):
    """S6.3: In joint consensus, n1 (only in C_old) and n4 (only in C_new) may start elections. An outsider may not."""
    state = configured(joint(THREE, ("n4",)), id=id)

    may_start_election = membership.may_start_election(state)

    assert may_start_election == may_start


# "These servers ... will time out and start new elections", unless they know that they were removed


@pytest.mark.parametrize(
    "commit_index, may_start", [(1, True), (2, False)], ids=["C_new may be rolled back", "removed"]
)
def test_a_server_that_knows_that_it_was_removed_starts_no_election(commit_index, may_start):
    """§6: Until C_new is committed, the removed server alone may have it. In a cluster of two, only it can win."""
    n1 = configured(LEAVING, WITHOUT_N1, commit_index=commit_index)

    may_start_election = membership.may_start_election(n1)

    assert may_start_election == may_start


def test_a_removed_server_starts_no_election_after_later_entries_are_committed():
    """§6: A leader that removes itself may commit a client's command together with C_new."""
    n1 = configured(LEAVING, WITHOUT_N1)
    n1.commit_index = n1.log.append_new(1, "command", b"x").index

    may_start_election = membership.may_start_election(n1)

    assert not may_start_election


def test_a_server_that_was_removed_before_its_snapshot_starts_no_election():
    """§7: A snapshot has only committed entries."""
    n1 = server(after=(7, 4), servers=("n2", "n3"))
    assert not membership.may_start_election(n1)

    n1.log.append(configuration_entry(8, 4, joint(("n2", "n3"), ("n3", "n4"))))
    assert not membership.may_start_election(n1)


@pytest.mark.parametrize(
    "draw, servers, may_start",
    [(server, THREE, True), (candidate, THREE, True), (leader, THREE, False), (server, (), False)],
    ids=["follower", "candidate", "leader", "a server that waits to be added"],
)
def test_servers_of_the_configuration_in_force_may_start_an_election_unless_they_lead(draw, servers, may_start):
    """F2.Followers.2, F2.Candidates.4: A server that waits to be added is in no configuration."""
    n1 = draw(1, current_term=2, servers=servers)

    may_start_election = membership.may_start_election(n1)

    assert may_start_election == may_start
