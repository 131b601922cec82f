"""§5.3, paragraph 3: when an entry is committed, how followers learn of it, and which entries a server applies."""

import pytest
from drawing import FIVE, THREE, append_entries, leader, log_of, server, subsets_of

from raft_threads import replication
from raft_threads.messages import AppendEntriesReply
from raft_threads.state import State

# "A log entry is committed once the leader that created the entry has replicated it on a majority of the servers"


@pytest.mark.rule("F2.Leaders.4")
@pytest.mark.parametrize("followers, commit_index", [((), 0), (("n2",), 0), (("n2", "n3"), 1), (FIVE[1:], 1)])
def test_an_entry_is_committed_once_a_majority_stores_it(followers, commit_index):
    """F2.Leaders.4: The leader commits an entry of its term when a majority stores it. The leader is one of them."""
    n1 = leader(1, servers=FIVE, match_index=dict.fromkeys(followers, 1))

    replication.advance_commit_index(n1)

    assert n1.commit_index == commit_index


@pytest.mark.rule("F2.Leaders.4")
def test_every_majority_commits_an_entry_and_no_other_set_of_servers_does():
    """F2.Leaders.4: More than half must store the entry. The leader is one of them only if its own disk does."""
    for servers in (THREE, FIVE[:4], FIVE):
        for storing in subsets_of(*servers):
            n1 = leader(1, servers=servers, match_index={each: int(each in storing) for each in servers})
            n1.log.saved_index = n1.match_index["n1"]

            replication.advance_commit_index(n1)

            why = f"of {len(servers)} servers, {storing} store entry 1"
            if "n1" not in storing:
                why += "; the leader n1 has it in its log, but not yet on its own disk, so match_index['n1'] is 0"
            assert n1.commit_index == (1 if len(storing) > len(servers) / 2 else 0), why


@pytest.mark.rule("F2.Leaders.4")
def test_the_answer_that_completes_a_majority_commits_the_entry():
    """F2.Leaders.4: The leader looks again after each answer. It does not wait for slow followers."""
    n1 = leader(1, servers=FIVE, match_index={"n2": 1}, next_index={"n3": 1})
    request, reply = append_entries(1, term=1), AppendEntriesReply(term=1, success=True)

    replication.handle_append_entries_reply(n1, "n3", request, reply)

    assert n1.commit_index == 1


def test_a_leader_counts_itself_only_up_to_what_its_own_disk_holds():
    """Diss. §10.2.1: The leader sends an entry while its own disk writes it. A majority of others may be faster."""
    n1 = leader(current_term=1)
    request, reply = append_entries(1, term=1), AppendEntriesReply(term=1, success=True)

    replication.append_command(n1, b"x")
    replication.handle_append_entries_reply(n1, "n2", request, reply)
    assert n1.match_index["n1"] == 0
    assert n1.commit_index == 0

    replication.handle_append_entries_reply(n1, "n3", request, reply)
    assert n1.match_index["n1"] == 0
    assert n1.commit_index == 1


def test_a_leader_whose_disk_completes_the_majority_commits():
    """Diss. §10.2.1: When the leader's disk stores the entry, the leader counts itself."""
    n1 = leader(current_term=1)
    request, reply = append_entries(1, term=1), AppendEntriesReply(term=1, success=True)

    replication.append_command(n1, b"x")
    replication.handle_append_entries_reply(n1, "n2", request, reply)
    replication.record_saved(n1, n1.unsaved())

    assert n1.match_index["n1"] == 1
    assert n1.commit_index == 1


def test_a_follower_does_not_count_its_own_disk():
    """Diss. §10.2.1: Only a leader has a match_index, and commits by counting."""
    n2 = server(1, id="n2")

    replication.record_own_disk(n2)

    assert (n2.match_index, n2.commit_index) == ({}, 0)


# "It includes that index in future AppendEntries RPCs ... so that the other servers eventually find out"


@pytest.mark.rule("F2.AppendEntries.5")
@pytest.mark.parametrize(
    "prev, leader_commit, commit_index",
    [((4, 2), 2, 2), ((1, 1), 4, 1), ((4, 9), 4, 0)],
    ids=["matching logs", "leftover entries", "a rejected message"],
)
def test_a_follower_commits_what_its_leader_has_committed_up_to_the_last_new_entry(prev, leader_commit, commit_index):
    """F2.AppendEntries.5: A follower commits only as far as it knows that its log matches the leader's."""
    n2 = server(1, 2, 2, 2, id="n2", current_term=3)
    request = append_entries(term=3, prev=prev, leader_commit=leader_commit)

    replication.handle_append_entries(n2, request)

    assert n2.commit_index == commit_index


@pytest.mark.rule("F2.State.4")
@pytest.mark.parametrize("prev, leader_commit", [((3, 1), 1), ((1, 1), 3), ((0, 0), 3), ((1, 1), 4)])
def test_a_late_heartbeat_never_takes_the_commit_index_back(prev, leader_commit):
    """F2.State.4: commit_index never decreases. F2.AppendEntries.5, read literally, would lower it in the last case."""
    n2 = server(1, 1, 1, id="n2", current_term=1, commit_index=3)
    request = append_entries(term=1, prev=prev, leader_commit=leader_commit)

    replication.handle_append_entries(n2, request)

    assert n2.commit_index == 3


# "Once a follower learns that a log entry is committed, it applies the entry to its local state machine (in log order)"


@pytest.mark.rule("F2.State.5", "F2.AllServers.1")
def test_committed_entries_are_applied_in_log_order_and_each_once():
    """F2.State.5, F2.AllServers.1: A server applies the entries up to commit_index, in log order, each once."""
    n1 = State("n1", THREE, current_term=2, log=log_of(1, 1, 2, 2), commit_index=3)

    entries = replication.entries_to_apply(n1, max_entries=2)
    assert [entry.index for entry in entries] == [1, 2]

    replication.record_applied(n1, 2)
    entries = replication.entries_to_apply(n1, max_entries=2)
    assert [entry.index for entry in entries] == [3]

    replication.record_applied(n1, 3)
    entries = replication.entries_to_apply(n1, max_entries=2)
    assert entries == []
