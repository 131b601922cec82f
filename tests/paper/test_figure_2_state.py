"""Fig. 2, the "State" box: what a server starts with, and what it must save."""

import pytest
from drawing import log_of, server

from raft_threads.state import Role, State, Unsaved

# Persistent state on all servers: updated on stable storage before responding to RPCs


@pytest.mark.rule("F2.State.1")
def test_a_changed_term_or_vote_is_unsaved_until_the_disk_has_it():
    """F2.State.1, 2: A server may answer an RPC only when the disk stores its current term and vote."""
    n1 = server(1, current_term=2)
    assert n1.term_and_vote_are_saved()

    n1.voted_for = "n2"
    assert not n1.term_and_vote_are_saved()
    assert not n1.is_saved()

    n1.record_saved(Unsaved(term_and_vote=(2, "n2")))
    assert n1.is_saved()

    n1.current_term = 3
    assert not n1.term_and_vote_are_saved()


@pytest.mark.rule("F2.State.1")
def test_a_new_term_is_saved_before_the_reply_and_survives_a_restart():
    """F2.State.1: A server that has learned of a new term saves it before it replies, and restarts in that term."""
    n1 = server(1, current_term=2)
    n1.current_term = 3

    may_reply = n1.is_saved()
    assert not may_reply

    term, vote = n1.unsaved().term_and_vote
    restarted = State("n1", ("n1", "n2", "n3"), term, vote, n1.log)
    assert restarted.current_term == 3


@pytest.mark.rule("F2.State.3")
def test_a_changed_log_is_unsaved_until_the_disk_has_it():
    """F2.State.3: A server may acknowledge entries only when the disk stores them."""
    log = log_of(1)
    assert log.is_saved()

    log.append_new(2, "command", b"x")
    assert not log.is_saved()

    log.mark_saved(2, 2)
    assert log.is_saved()


def test_an_rpc_is_answered_only_when_the_log_is_saved_too():
    """F2.State.3: A server with an unsaved entry is not saved, though its term and vote are."""
    n1 = server(1)
    n1.log.append_new(1, "command", b"x")

    assert n1.term_and_vote_are_saved()
    assert not n1.is_saved()


@pytest.mark.rule("F2.State.1", "F2.State.4")
def test_a_new_server_is_a_follower_in_term_0_without_a_vote_or_a_log():
    """F2.State.1, 4: All numbers begin at 0, and all else is empty."""
    n1 = State("n1", ("n1", "n2", "n3"))

    assert n1.current_term == n1.commit_index == n1.last_applied == 0
    assert n1.voted_for is None
    assert (n1.log.last_index, n1.log.last_term) == (0, 0)
    assert n1.role is Role.FOLLOWER
    assert n1.next_index == n1.match_index == {}


@pytest.mark.parametrize("index, expected", [(-1, None), (0, 0), (1, 5), (2, 6), (3, None)])
def test_the_first_index_is_1_and_index_0_means_before_the_first_entry(index, expected):
    """F2.State.3: The first index is 1. Unlike in a list of Python, no index is negative."""
    log = log_of(5, 6)

    term = log.term_at(index)

    assert term == expected
    assert log.entry_at(1).term == 5
    assert (log.last_index, log.last_term) == (2, 6)


def test_all_that_is_not_on_disk_is_written_and_then_it_is_saved():
    """F2.State.1, 2, 3: The disk gets the term, the vote and the entries that it lacks."""
    n1 = State("n1", ("n1", "n2", "n3"), current_term=2, voted_for="n2")
    entry = n1.log.append_new(2, "command", b"x")

    unsaved = n1.unsaved()
    assert unsaved == Unsaved((2, "n2"), [entry])

    n1.record_saved(unsaved)
    assert n1.is_saved()
    assert n1.unsaved() == Unsaved(None, [])


# Volatile state on all servers


@pytest.mark.rule("F2.State.4")
def test_a_server_that_restarts_does_not_know_what_is_committed():
    """F2.State.4, 5: After a restart, commit_index and last_applied are 0, however many entries the disk stores."""
    log = log_of(1, 2)

    n1 = State("n1", ("n1", "n2", "n3"), current_term=2, log=log)

    assert n1.log.last_index == 2
    assert n1.commit_index == 0
    assert n1.last_applied == 0


# Ours, not the paper's


def test_a_state_is_made_for_a_server_of_a_cluster():
    """Ours, not the paper's: the id and the servers may come without their names. The values of the box have theirs."""
    n2 = State("n2", ("n1", "n2", "n3"), current_term=3)

    assert n2.id == "n2"
    assert n2.peers == ["n1", "n3"]
    assert n2.current_term == 3
    assert n2.voted_for is None
