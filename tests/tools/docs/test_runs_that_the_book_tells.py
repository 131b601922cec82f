"""Runs that the chapters tell, and that are too long for `explore`: each is harmless with our rule, and not without."""

import inspect

import pytest
from drawing import members, terms_of
from edited_rules import ONE_AT_A_TIME_SAFELY
from pages import ROOT, Page

from raft_threads import Timing, election, membership, replication
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.network.client_messages import NotExecuted
from raft_threads.server.options import Options
from raft_threads.state import Role, State


def save(state):
    replication.record_saved(state, state.unsaved())


def elect(candidate, term, *voters):
    while candidate.current_term < term:
        election.begin_election(candidate)
    for voter in voters:
        request = election.vote_request(candidate)
        election.handle_request_vote_reply(candidate, voter.id, request, election.handle_request_vote(voter, request))
    assert candidate.role is Role.LEADER
    save(candidate)


def send(leader, follower, entries=1000):
    """Send entries until the follower accepts them. Return a function that delivers its reply."""
    request = replication.append_entries_request(leader, follower.id, entries)
    reply = replication.handle_append_entries(follower, request)

    def deliver():
        replication.handle_append_entries_reply(leader, follower.id, request, reply)

    if reply.success:
        return deliver
    deliver()
    return send(leader, follower, entries)


@pytest.mark.parametrize("believes_it", [False, True])
def test_three_servers_are_enough_for_a_reply_from_an_earlier_term_to_do_harm(believes_it, monkeypatch):
    """Step 2 of §5.4.3. n2 gives every vote."""
    if believes_it:
        monkeypatch.setattr(replication, "answers_our_leadership", lambda state, *_: state.role is Role.LEADER)
    n1, n2, n3 = (State(name, ["n1", "n2", "n3"]) for name in ("n1", "n2", "n3"))
    elect(n1, 1, n2)
    replication.append_command(n1, b"x=1")
    elect(n3, 2, n2)
    elect(n1, 3, n2)
    late_reply = send(n1, n2, entries=2)
    elect(n3, 4, n2)
    send(n3, n1, entries=1)
    elect(n1, 5, n2)
    assert (terms_of(n1.log), terms_of(n2.log)) == ([2, 5], [1, 1])

    late_reply()
    elect(n3, 6, n2)

    assert terms_of(n3.log) == [2, 4, 6]
    assert n1.commit_index == (2 if believes_it else 0), "the new leader lacks n1's entry 2"


def change(leader, *servers):
    """Append C_old,new at once. Catching up first is only about availability."""
    membership.begin_change(leader, members(*servers), now=0.0)
    leader.catch_up.caught_up.update(servers)
    membership.begin_joint_consensus_if_caught_up(leader)
    save(leader)


@pytest.mark.parametrize("one_at_a_time", [True, False])
def test_a_second_change_before_the_first_is_complete_lets_two_groups_commit(one_at_a_time, monkeypatch):
    """§6. n1 changes the cluster to n4, n5 and n6. Its successor n2 has only C_old,new, and wants n2 and n3."""
    n1, n2, n3, n4, n5, n6 = (State(f"n{number}", ["n1", "n2", "n3"]) for number in range(1, 7))
    elect(n1, 1, n2)
    change(n1, "n4", "n5", "n6")
    for follower in (n2, n4, n5, n6):
        send(n1, follower)()
    membership.leave_joint_consensus_if_committed(n1)
    send(n1, n4)()
    elect(n2, 2, n3, n5, n6)
    if one_at_a_time:
        with pytest.raises(membership.ChangeRefused, match="another membership change is in progress"):
            change(n2, "n2", "n3")
        return
    monkeypatch.setattr(membership, "change_is_under_way", lambda state: False)

    change(n2, "n2", "n3")
    send(n2, n3)()
    elect(n4, 3, n5)
    send(n4, n5)()

    assert (n2.commit_index, n4.commit_index) == (4, 4)
    assert terms_of(n2.log) != terms_of(n4.log)


@pytest.mark.parametrize("remedy", ["none", "Pre-Vote", "an empty disk"])
def test_a_new_server_of_an_abandoned_change_deposes_the_leader_at_each_try(remedy):
    """§6. Only n1 and n4 get C_old,new, and the next leader overwrites it."""
    servers, options = ["n1", "n2", "n3", "n4"], Options(pre_vote=remedy == "Pre-Vote")
    with SimulatedCluster(servers, bootstrap=servers[:3], timing=Timing(), options=options) as cluster:
        cluster.elect("n1")
        cluster.put("x", "1")
        cluster.connect_only("n1", "n4")
        cluster.begin_change(*servers, via="n1")
        cluster.run_until(lambda: cluster.state("n4").configuration.is_joint, "n4 has C_old,new")
        cluster.crash("n1")
        cluster.heal()
        cluster.isolate("n4")
        cluster.wait_for_leader(among=["n2", "n3"])
        cluster.restart("n1")
        cluster.run_for(1)
        cluster.heal()
        if remedy == "an empty disk":
            cluster.crash("n4")
            cluster.wipe("n4")
            cluster.restart("n4")

        if remedy != "none":
            cluster.change_members(*servers)
            return
        for _ in range(3):
            cluster.run_for(1)
            with pytest.raises(NotExecuted, match="lost its leadership"):
                cluster.change_members(*servers)


def test_the_two_diffs_of_the_tempting_shortcut_together_are_the_edit_in_which_explore_finds_nothing():
    """test_explore_search.py runs that search, which is long."""
    original = source = inspect.getsource(membership.begin_joint_consensus_if_caught_up)
    diffs = [box for language, box in Page(ROOT / "docs/companion/6-membership.md").boxes if language == "diff"]
    for diff in diffs:
        *added, following = (line[2:] for line in diff.splitlines(keepends=True)[1:])
        assert source.count(following) == 1
        source = source.replace(following, "".join([*added, following]))
    assert len(diffs) == 2 and source == original.replace(ONE_AT_A_TIME_SAFELY.old, ONE_AT_A_TIME_SAFELY.new)
