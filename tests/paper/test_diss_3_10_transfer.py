"""Diss. §3.10: a leader hands over to a server of its choice."""

import pytest
from drawing import THREE, candidate, handing_over, leader, server

from raft_threads import election, extensions, membership
from raft_threads.configuration import Configuration
from raft_threads.messages import TimeoutNow, TimeoutNowReply
from raft_threads.state import Role

NOW, RECEIVED = TimeoutNow(term=3, leader_id="n1"), TimeoutNowReply(term=3)
C_NEW, WITHOUT_N2 = Configuration.of(("n2", "n4")), Configuration.of(("n1", "n3"))

# Step 1: the prior leader stops accepting new client requests


@pytest.mark.parametrize("draw, takes", [(leader, True), (handing_over, False), (server, False)])
def test_a_leader_that_hands_over_takes_no_commands(draw, takes):
    """Diss. §3.10, step 1: A leader stops accepting commands. Otherwise the target might never catch up."""
    n1 = draw(1)

    accepts = extensions.takes_commands(n1)

    assert accepts == takes


def test_a_leader_that_may_choose_takes_the_server_with_most_of_its_log():
    """Diss. §3.10: That server has the fewest entries to wait for."""
    n1 = leader(1, 1, 1, match_index={"n2": 1, "n3": 2})

    target = extensions.begin_transfer(n1, None)

    assert target == "n3"
    assert n1.extensions.transfer_target == "n3"


def test_a_leader_chooses_among_the_servers_of_the_latest_configuration():
    """Ours, not the paper's: once C_new is in the log, only its servers may take over."""
    n1 = leader(1, 1, 1, match_index={"n2": 1, "n3": 2}, latest=C_NEW)

    target = extensions.begin_transfer(n1, None)

    assert target == "n2"


# Step 2: the prior leader fully updates the target server's log to match its own


@pytest.mark.parametrize("match_index, is_due", [(1, False), (2, False), (3, True)])
def test_the_target_gets_timeout_now_once_it_has_all_of_the_leaders_log(match_index, is_due):
    """Diss. §3.10, step 2: The target must store the whole log, committed or not."""
    n1 = handing_over(1, 3, 3, match_index={"n2": match_index, "n3": 3})

    due = extensions.timeout_now_is_due(n1, "n2")

    assert due == is_due
    assert not extensions.timeout_now_is_due(n1, "n3")


# Step 3: the prior leader sends a TimeoutNow request, and the target starts an election


def test_the_request_has_the_leaders_term_and_id():
    """Diss. §3.10, step 3: As all requests, TimeoutNow has the sender's term."""
    n1 = handing_over(1, 3, 3)

    request = extensions.timeout_now_request(n1)

    assert request == NOW


def test_the_target_starts_an_election_at_once_and_says_why():
    """Diss. §3.10, step 3: The target does not wait for its timer. The others don't ignore its request (S6.12)."""
    n2 = server(1, 3, 3, id="n2")

    reply = extensions.handle_timeout_now(n2, NOW)
    assert reply == RECEIVED
    assert extensions.should_start_election(n2, NOW)

    election.begin_election(n2, told_to_stand=True)
    request = election.vote_request(n2)
    assert not membership.disregards(request, hears_from_leader=True)


def test_a_candidate_of_an_older_term_becomes_a_follower_and_starts_its_election_again():
    """F2.AllServers.2: The request of a newer term ends the old election first."""
    n2 = candidate(1, id="n2", current_term=2)

    reply = extensions.handle_timeout_now(n2, NOW)

    assert reply == RECEIVED
    assert n2.role is Role.FOLLOWER
    assert n2.voted_for is None
    assert extensions.should_start_election(n2, NOW)


@pytest.mark.parametrize(
    "draw, servers, current_term",
    [(server, THREE, 4), (leader, THREE, 3), (server, (), 3)],
    ids=["a newer term", "a leader", "a server in no configuration"],
)
def test_only_the_leader_of_the_term_makes_a_server_start_an_election_and_only_one_that_could_win(
    draw, servers, current_term
):
    """§5.1, §6: A late request, or one to a server that can't be elected, has no effect."""
    n2 = draw(1, id="n2", servers=servers, current_term=current_term)

    should_start = extensions.should_start_election(n2, NOW)

    assert not should_start


def test_a_server_in_a_newer_term_tells_it_to_the_old_leader():
    """§5.1: The reply has the receiver's current_term."""
    n2 = server(1, id="n2", current_term=4)

    reply = extensions.handle_timeout_now(n2, NOW)

    assert reply == TimeoutNowReply(term=4)


# The leader waits for an answer


@pytest.mark.parametrize(
    "peer, request_, is_due",
    [("n2", NOW, False), ("n3", NOW, True), ("n2", TimeoutNow(2, "n1"), True)],
    ids=["the target's answer", "another server's", "of an earlier term"],
)
def test_the_target_gets_timeout_now_until_it_answers(peer, request_, is_due):
    """§5.5: The leader repeats a request without an answer. After the answer, another election would cost a term."""
    n1 = handing_over(1, 3, 3, match_index={"n2": 3})

    extensions.handle_timeout_now_reply(n1, peer, request_, TimeoutNowReply(request_.term))

    assert extensions.timeout_now_is_due(n1, "n2") == is_due


def test_an_answer_with_a_newer_term_deposes_the_leader():
    """F2.AllServers.2: The target may have been elected before its answer arrives."""
    n1 = handing_over(1, 3, 3)

    extensions.handle_timeout_now_reply(n1, "n2", NOW, TimeoutNowReply(term=4))

    assert n1.role is Role.FOLLOWER
    assert n1.current_term == 4
    assert n1.extensions.transfer_target is None


# If the target does not take over within about an election timeout, the leader gives up the transfer


def test_a_leader_whose_target_does_not_take_over_remains_the_leader():
    """Diss. §3.10: The leader accepts commands again. Later it may try again, and sends TimeoutNow again."""
    n1 = handing_over(1, 3, 3, match_index={"n2": 3}, target_told=True)

    extensions.give_up_transfer(n1)
    assert extensions.takes_commands(n1)
    assert not extensions.timeout_now_is_due(n1, "n2")

    extensions.begin_transfer(n1, "n2")
    assert extensions.timeout_now_is_due(n1, "n2")


def test_a_server_that_is_removed_cannot_take_over():
    """§6: When the leader removes the target, it accepts commands again."""
    n1 = handing_over(1)

    membership.append_configuration(n1, WITHOUT_N2)

    assert extensions.takes_commands(n1)
    assert not extensions.timeout_now_is_due(n1, "n2")


# Not in the dissertation: what is refused, and changes nothing


@pytest.mark.parametrize(
    "servers, target, reason",
    [
        (THREE, "n1", "is already the leader"),
        (THREE, "n9", "not one of the cluster's servers: n1, n2, n3"),
        (("n1",), None, "no other server"),
    ],
)
def test_leadership_is_handed_over_only_to_a_server_that_can_take_it(servers, target, reason):
    """Ours, not the paper's: the leader says why it does not hand over, and continues to accept commands."""
    n1 = leader(1, servers=servers)

    with pytest.raises(extensions.TransferRefused, match=reason):
        extensions.begin_transfer(n1, target)

    assert extensions.takes_commands(n1)


@pytest.mark.parametrize("target", ["n2", "n3", None])
def test_during_a_transfer_the_leader_begins_no_other(target):
    """Ours, not the paper's: the leader hands over to one server at a time."""
    n1 = handing_over(1)

    with pytest.raises(extensions.TransferRefused, match="being handed over to n2"):
        extensions.begin_transfer(n1, target)

    assert n1.extensions.transfer_target == "n2"


def test_a_follower_sends_no_timeout_now():
    """Ours, not the paper's: a follower has no target."""
    n1 = server(1)

    due = extensions.timeout_now_is_due(n1, "n2")

    assert not due
