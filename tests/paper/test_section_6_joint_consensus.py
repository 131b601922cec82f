"""§6, in the order of its text: what the leader does when the cluster changes from C_old to C_new."""

import pytest
from drawing import configuration_entry, joint, leader, members

from raft_threads import membership, replication
from raft_threads.configuration import Configuration, Member
from raft_threads.entry_format import BadLine
from raft_threads.log import CONFIGURATION, Log
from raft_threads.state import Role

OLD = ("n1", "n2", "n3")
NEW = ("n1", "n4", "n5")
C_OLD_NEW, C_NEW = joint(OLD, NEW), Configuration.of(NEW)
WITHOUT_N1 = Configuration.of(("n2", "n3", "n4"))
WITHOUT_N3, WITH_N4, WITH_N5 = members("n1", "n2"), members(*OLD, "n4"), members(*OLD, "n5")


# The first point of joint consensus: log entries are replicated to all servers in both configurations


@pytest.mark.rule("S6.2")
def test_a_leader_replicates_to_all_servers_of_both_configurations():
    """S6.2: From C_old,new on, the leader sends entries to the servers of C_old and to those of C_new.

    With a new server, it begins at the end of its own log, as after an election (F2.State.6).
    """
    n1 = leader(1, 1, match_index={"n2": 2, "n3": 1})

    membership.append_configuration(n1, C_OLD_NEW)

    assert n1.peers == ["n2", "n3", "n4", "n5"]
    assert n1.match_index == {"n1": 2, "n2": 2, "n3": 1, "n4": 0, "n5": 0}
    assert n1.next_index == {"n2": 3, "n3": 3, "n4": 4, "n5": 4}

    replication.append_command(n1, b"x")
    for peer in n1.peers:
        request = replication.append_entries_request(n1, peer, max_entries=10, max_bytes=10_000)
        assert request.entries[-1].index == 4


# "Cluster configurations are stored and communicated using special entries in the replicated log"


@pytest.mark.rule("S6.5")
def test_a_configuration_is_an_entry_of_the_leaders_term():
    """S6.5: A configuration is an entry in the log, and is replicated like any other entry."""
    n1 = leader(1, 2, current_term=5)

    membership.append_configuration(n1, C_NEW)

    entry = n1.log.entry_at(3)
    assert (entry.index, entry.term, entry.kind) == (3, 5, CONFIGURATION)
    assert entry == configuration_entry(3, 5, C_NEW)


@pytest.mark.rule("S6.5")
def test_a_change_that_only_removes_servers_begins_joint_consensus_at_once():
    """S6.5: The leader stores C_old,new as an entry. Here, no new server has to catch up first (S6.9)."""
    n1 = leader(1)

    membership.begin_change(n1, WITHOUT_N3, now=0.0)
    membership.begin_joint_consensus_if_caught_up(n1)

    assert n1.configuration == joint(OLD, ("n1", "n2"))
    assert n1.catch_up is None


# "Once C_old,new has been committed ... it is now safe for the leader to create a log entry describing C_new"


@pytest.mark.rule("S6.7")
@pytest.mark.parametrize("commit_index, latest", [(1, C_OLD_NEW), (2, C_NEW)], ids=["not committed", "committed"])
def test_the_leader_creates_c_new_once_c_old_new_is_committed(commit_index, latest):
    """S6.7: The leader appends C_new when C_old,new is committed, and not earlier."""
    n1 = leader(1, commit_index=commit_index, latest=C_OLD_NEW)

    membership.leave_joint_consensus_if_committed(n1)

    assert n1.configuration == latest


def test_a_leader_that_is_alone_in_c_new_completes_the_change_when_its_disk_stores_it():
    """S6.7: Once C_old,new is committed, the leader appends C_new. Its own disk is then a majority of C_new."""
    n1 = leader(1, commit_index=2, latest=joint(("n1", "n2"), ("n1",)))

    membership.advance_change(n1)
    assert n1.configuration == Configuration.of(("n1",))
    assert membership.change_is_under_way(n1)

    replication.record_saved(n1, n1.unsaved())
    assert not membership.change_is_under_way(n1)


# "Servers not in the new configuration can be shut down"


def test_a_leader_forgets_what_it_knew_of_a_removed_server():
    """§6: A removed server may come back with another disk. A removed leader still knows what its own disk stores."""
    n1, only_n2 = leader(1, 1, match_index={"n3": 2}), Configuration.of(("n2",))
    n1.reads.answered.update(n2=4, n3=4)

    membership.append_configuration(n1, only_n2)

    assert n1.peers == ["n2"]
    assert n1.match_index == {"n1": 2, "n2": 0}
    assert set(n1.next_index) == {"n2"}
    assert n1.reads.answered == {"n2": 4}


# The second issue: the cluster leader may not be part of the new configuration


@pytest.mark.rule("S6.10")
@pytest.mark.parametrize("commit_index, role", [(1, Role.LEADER), (2, Role.FOLLOWER)], ids=["not yet", "committed"])
def test_a_leader_that_is_not_in_c_new_steps_down_once_that_is_committed(commit_index, role):
    """S6.10: A leader that C_new removes keeps leading until C_new is committed, and then steps down."""
    n1 = leader(1, commit_index=commit_index, latest=WITHOUT_N1)

    membership.step_down_if_removed(n1)

    assert n1.role is role
    assert n1.leader_id == ("n1" if role is Role.LEADER else None)


def test_a_leader_that_is_in_the_committed_configuration_keeps_leading():
    """§6: Only a leader that was removed steps down."""
    n1 = leader(1, commit_index=1)

    membership.step_down_if_removed(n1)

    assert n1.role is Role.LEADER


@pytest.mark.rule("S6.11")
@pytest.mark.parametrize(
    "stored, commit_index", [({"n1": 2, "n2": 2}, 0), ({"n2": 2, "n3": 2}, 2)], ids=["the leader and n2", "n2 and n3"]
)
def test_a_leader_that_is_not_in_c_new_does_not_count_itself(stored, commit_index):
    """S6.11: A leader that C_new removes replicates entries, but does not count its own copy of them."""
    n1 = leader(1, latest=WITHOUT_N1, match_index=stored)
    n1.log.saved_index = n1.match_index["n1"]

    replication.advance_commit_index(n1)

    assert n1.commit_index == commit_index


# Not in the paper: one change at a time, and what a change is


def test_a_change_is_refused_while_the_servers_of_another_one_catch_up(our_words):
    """Ours, not the paper's: the leader makes one change at a time. After it gives up, it may begin another."""
    n1 = leader(1)

    membership.begin_change(n1, WITH_N4, now=0.0)
    with pytest.raises(membership.ChangeRefused, match=our_words("in progress")):
        membership.begin_change(n1, WITH_N5, now=0.0)

    membership.give_up_change(n1)
    membership.begin_change(n1, WITH_N5, now=0.0)
    assert n1.peers == ["n2", "n3", "n5"]


@pytest.mark.parametrize(
    "latest, commit_index, under_way",
    [(C_OLD_NEW, 1, True), (C_OLD_NEW, 2, True), (C_NEW, 1, True), (C_NEW, 2, False)],
    ids=["C_old,new", "C_old,new committed", "C_new", "C_new committed"],
)
def test_a_change_is_refused_until_c_new_of_the_one_before_is_committed(latest, commit_index, under_way):
    """Ours, not the paper's: a change is complete when C_new is committed, and not earlier."""
    n1 = leader(1, commit_index=commit_index, latest=latest)

    is_under_way = membership.change_is_under_way(n1)

    assert is_under_way == under_way


def test_a_change_of_an_address_alone_is_a_change():
    """Ours, not the paper's: a server moves to another address. It has the log, and need not catch up."""
    n1, moved = leader(1, commit_index=1), (Member("n1"), Member("n2", "a:1"), Member("n3"))

    membership.begin_change(n1, moved, now=0.0)
    membership.begin_joint_consensus_if_caught_up(n1)

    assert n1.configuration.addresses["n2"] == "a:1"
    assert n1.configuration.is_joint


@pytest.mark.parametrize(
    "new_members, reason",
    [
        ((), "at least one server"),
        (members("n1", "n2", "n2"), "named twice"),
        ((Member("n1", "a:1"), Member("n1", "b:2")), "named twice"),
        (members(*OLD), "already has these servers"),
        (members("n3", "n1", "n2"), "already has these servers"),
        (members("n1", ""), "id"),
        (members("n1", "n" * 256), "id"),
        ((Member("n1"), Member("n2", "a\n1")), "address"),
        (tuple(Member(f"n{number}") for number in range(1001)), "servers"),
    ],
)
def test_a_change_that_makes_no_cluster_or_no_change_is_refused(new_members, reason, our_words):
    """Ours, not the paper's: the leader appends no entry that the other servers could not read."""
    n1 = leader(1)

    with pytest.raises(membership.ChangeRefused, match=our_words(reason)):
        membership.begin_change(n1, new_members, now=0.0)

    assert n1.catch_up is None
    assert n1.log.last_index == 1
    assert set(n1.match_index) == set(OLD)


def test_an_entry_that_is_no_configuration_is_not_added_to_the_log():
    """Ours, not the paper's: the log stays as it was."""
    log = Log()

    with pytest.raises(BadLine):
        log.append_new(1, CONFIGURATION, b"nonsense")

    assert (log.last_index, log.last_term, log.size_bytes, log.configuration_index) == (0, 0, 0, 0)
