"""What our rules do beyond the paper. The exercises call it optional, and run these tests to say what an answer lacks.

So each test asserts one thing, which `learn/rules/optional_parts.py` puts into words.
"""

import pytest
from drawing import (
    FIVE,
    THREE,
    append_entries,
    asking,
    candidate,
    handing_over,
    leader,
    log_of,
    request_vote,
    server,
    store_with,
)

from raft_threads import compaction, election, membership, replication
from raft_threads.log import NO_OP
from raft_threads.messages import AppendEntriesReply, PreVoteReply, RequestVoteReply
from raft_threads.state import State
from raft_threads.state_machine import LazyRecords

pytestmark = pytest.mark.beyond_the_paper

# Counting votes


def test_the_first_answer_of_a_voter_counts():
    """§5.2: A voter never takes its vote back within a term, so the candidate keeps it, whatever follows."""
    n1, request = candidate(1, servers=FIVE, current_term=2), request_vote("n1", term=2)

    election.handle_request_vote_reply(n1, "n2", request, RequestVoteReply(term=2, vote_granted=True))
    election.handle_request_vote_reply(n1, "n2", request, RequestVoteReply(term=2, vote_granted=False))

    assert n1.votes == {"n1": True, "n2": True}


def test_a_voter_that_denies_an_earlier_request_is_asked_again():
    """§5.2: n2 is in term 3, so it denies the late request of term 2. It may still vote for n1 in term 3."""
    n1, late = candidate(1, current_term=3), request_vote("n1", term=2)

    election.handle_request_vote_reply(n1, "n2", late, RequestVoteReply(term=3, vote_granted=False))

    assert election.awaits_vote_of(n1, "n2")


# Backing up


@pytest.mark.parametrize("prev", [(4, 1), (1, 1)])
def test_a_rejection_of_an_earlier_request_changes_nothing(prev):
    """§5.3: The leader has moved next_index since it sent the request, down or up."""
    n1 = leader(1, 1, 1, 1, next_index={"n2": 4})

    replication.back_up_next_index(n1, "n2", append_entries(term=1, prev=prev), AppendEntriesReply(1, False, None, 1))

    assert n1.next_index["n2"] == 4


def test_next_index_stays_above_match_index():
    """§5.3: A follower rejects an entry that it has acknowledged. The leader does not go back past it."""
    n1 = leader(1, 1, 1, 1, match_index={"n2": 4})

    replication.back_up_next_index(n1, "n2", append_entries(term=1, prev=(4, 1)), AppendEntriesReply(1, False, None, 1))

    assert n1.next_index["n2"] > 4


@pytest.mark.parametrize("terms, next_index", [((1, 4, 4, 4, 4, 4), 2), ((1, 2, 2, 4, 4, 4), 4)])
def test_next_index_skips_the_conflicting_term(terms, next_index):
    """§5.3: The follower's entries 2 to 6 are of term 2. The leader skips those that its own log lacks."""
    n1 = leader(*terms)

    replication.back_up_next_index(n1, "n2", append_entries(term=4, prev=(6, 4)), AppendEntriesReply(4, False, 2, 2))

    assert n1.next_index["n2"] == next_index


@pytest.mark.parametrize("rejected, conflict_index", [(3, 9), (3, 0), (0, None)])
def test_the_index_to_try_next_is_in_range_whatever_the_follower_answers(rejected, conflict_index):
    """§5.3: No sound follower points ahead, points to index 0, or rejects index 0."""
    index = replication.index_to_try_next(log_of(1, 1, 1), rejected, AppendEntriesReply(1, False, None, conflict_index))

    assert 1 <= index <= max(1, rejected)


def test_a_rejection_says_where_the_conflict_begins():
    """§5.3: The follower's entry 3 is of term 2, which begins at index 2."""
    n2 = server(1, 2, 2, 3, id="n2", current_term=4)

    reply = replication.handle_append_entries(n2, append_entries(term=4, prev=(3, 4)))

    assert (reply.conflict_term, reply.conflict_index) == (2, 2)


# The dissertation's extensions


@pytest.mark.parametrize("was_asked", [True, False])
def test_a_candidate_says_that_the_leader_asked_it_to_take_over(was_asked):
    """Diss. §4.2.3: Otherwise the voters would ignore it, because they still hear from that leader."""
    n1 = server(1)
    n1.extensions.told_to_stand = not was_asked

    election.begin_election(n1, was_asked)

    assert election.vote_request(n1).told_to_stand == was_asked


def test_an_election_ends_a_pre_vote():
    """Diss. §9.6: The answers have served their purpose."""
    n1 = asking(1)

    election.begin_election(n1)

    assert n1.extensions.pre_votes is None


def test_a_leader_ends_a_pre_vote():
    """Diss. §9.6: A server that hears from a leader needs no election."""
    n1 = asking(1)

    replication.recognize_leader(n1, "n2")

    assert n1.extensions.pre_votes is None


def test_a_newer_term_ends_a_pre_vote():
    """Diss. §9.6: The answers were about a term that has now begun."""
    n1 = asking(1, current_term=2)

    election.adopt_newer_term(n1, 3)

    assert n1.extensions.pre_votes is None


def test_a_pre_vote_does_not_restart_the_election_timer():
    """Diss. §9.6: It is only a question, and not a vote."""
    assert not election.restarts_election_timer(PreVoteReply(2, True), request_term=3)


def test_a_newer_term_ends_a_transfer():
    """Diss. §3.10: A deposed leader has nothing to hand over."""
    n1 = handing_over(1)

    election.adopt_newer_term(n1, 2)

    assert n1.extensions.transfer_target is None


@pytest.mark.parametrize("target, afterwards", [("n2", "n2"), ("n9", None)])
def test_a_transfer_ends_if_its_target_is_removed(target, afterwards):
    """Diss. §3.10: Only a server of the configuration can take over."""
    n1 = handing_over(1)
    n1.extensions.transfer_target = target

    membership.follow_configuration(n1)

    assert n1.extensions.transfer_target == afterwards


# The cluster's id, and the key-value store


def test_the_no_op_carries_the_clusters_id():
    """§8: The very first entry of our clusters is not blank."""
    n1 = leader(current_term=1)
    n1.no_op = b"cluster-7"

    election.append_no_op(n1)

    assert n1.log.cluster_id == "cluster-7"


def test_a_snapshot_carries_the_clusters_id():
    """§7: The snapshot replaces the entry that has the id."""
    n1 = State("n1", THREE, current_term=1, commit_index=1, last_applied=1)
    n1.log.append_new(1, NO_OP, b"cluster-7")

    assert compaction.snapshot_metadata(n1).cluster_id == "cluster-7"


def test_the_store_leaves_its_records_to_another_thread():
    """§7: The server reads any other kind of records at once, and applies no command meanwhile."""
    assert isinstance(store_with(x="1").capture(), LazyRecords)
