"""What §6 to §8 add to the rules of Fig. 2. The exercises on that figure call it optional, and run these tests to say
what an answer lacks.

So each test asserts one thing, which `learn/rules/optional_parts.py` puts into words.
"""

import pytest
from drawing import (
    JOINT_CONFIGURATIONS,
    are_most_of_each,
    candidate,
    catching_up,
    configured,
    count_in,
    entries_of,
    leader,
    log_of,
    receiving,
    request_vote,
    server,
    snapshot_up_to,
    subsets_of,
    terms_of,
)

from raft_threads import election, replication
from raft_threads.log import SESSION_COMMAND
from raft_threads.messages import InstallSnapshotReply, RequestVoteReply
from raft_threads.state import Role

# §6


def test_a_newer_term_ends_the_catching_up():
    """§6: Only a leader brings new servers up to date."""
    n1 = catching_up("n4")

    election.adopt_newer_term(n1, 2)

    assert n1.catch_up is None


def test_a_candidate_needs_both_majorities():
    """§6: For example, n1, n2 and n3 are three of five servers, but only one of a C_new of n3, n4 and n5."""
    for configuration in JOINT_CONFIGURATIONS:
        for others in subsets_of(*configuration.servers[1:]):
            n1, voters = configured(configuration), ("n1", *others)
            n1.role, n1.votes = Role.CANDIDATE, dict.fromkeys(voters, True)

            election.become_leader_if_elected(n1)

            why = f"{voters} have voted for n1: {count_in(voters, configuration)}"
            assert n1.role is (Role.LEADER if are_most_of_each(voters, configuration) else Role.CANDIDATE), why


def test_a_commit_needs_both_majorities():
    """§6: For example, n1, n2 and n3 are three of five servers, but only one of a C_new of n3, n4 and n5."""
    for configuration in JOINT_CONFIGURATIONS:
        for storing in subsets_of(*configuration.servers):
            n1 = leader(current_term=1, latest=configuration, match_index=dict.fromkeys(storing, 1))
            n1.log.saved_index = n1.match_index["n1"]

            replication.advance_commit_index(n1)

            why = f"{storing} store entry 1: {count_in(storing, configuration)}"
            assert n1.commit_index == (1 if are_most_of_each(storing, configuration) else 0), why


def test_a_voter_that_disregards_the_request_is_asked_again():
    """§6: n2 still hears from the leader of term 2, and stays in that term. It may vote for n1 a little later."""
    n1, request = candidate(1, current_term=3), request_vote("n1", term=3)

    election.handle_request_vote_reply(n1, "n2", request, RequestVoteReply(term=2, vote_granted=False))

    assert election.awaits_vote_of(n1, "n2")


# §7


def test_a_new_leader_drops_a_partial_snapshot():
    """§7: No server will send it the rest."""
    n2 = receiving(1, bytes_stored=5)

    election.become_leader(n2)

    assert n2.incoming is None


def test_a_chunk_restarts_the_election_timer():
    """§7: A chunk from the current leader is a sign of life."""
    assert election.restarts_election_timer(InstallSnapshotReply(term=3, bytes_stored=5), request_term=3)


@pytest.mark.parametrize("prev", [(2, 1), (5, 2)])
def test_an_entry_in_the_snapshot_passes_the_consistency_check(prev):
    """§7: That entry was committed, so the leader has the same one."""
    assert replication.matches_previous_entry(log_of(2, after=(5, 2)), *prev)


def test_entries_in_the_snapshot_do_not_conflict():
    """§7: The leader sends entries 4 to 6 to a follower whose snapshot ends with entry 5."""
    log = log_of(2, 2, after=(5, 2))

    replication.delete_conflicting_entries(log, entries_of(2, 2, 2, first_index=4))

    assert terms_of(log) == [2, 2]


def test_entries_in_the_snapshot_are_not_new():
    """§7: Of entries 4 to 6, the follower appends only the one after its snapshot."""
    log = log_of(after=(5, 2))

    replication.append_new_entries(log, entries_of(2, 2, 3, first_index=4))

    assert terms_of(log) == [3]


def test_a_log_is_not_saved_while_the_disk_has_discarded_entries():
    """§7: The log on disk must be written again without them."""
    log = log_of(1, 1)

    log.discard_up_to(snapshot_up_to(1, 1))

    assert not log.is_saved()


def test_the_entries_to_apply_follow_the_snapshot():
    """§7: The first entry in this log has index 6."""
    n1 = server(2, 2, 2, after=(5, 2), commit_index=7)

    entries = replication.entries_to_apply(n1, max_entries=10)

    assert [entry.index for entry in entries] == [6, 7]


# §8


def test_an_entry_has_the_kind_of_its_command():
    """§8: The kind tells the servers that the command has a serial number."""
    entry = replication.append_command(leader(1), b"7 1 1 x", SESSION_COMMAND)

    assert entry.kind == SESSION_COMMAND


def test_a_deposed_leader_forgets_who_has_answered_it():
    """§8: Those answers confirmed a leadership that has ended."""
    n1 = leader(1, current_term=1)
    n1.reads.newest, n1.reads.answered = 1, {"n2": 1}

    election.adopt_newer_term(n1, 2)

    assert n1.reads.answered == {}
