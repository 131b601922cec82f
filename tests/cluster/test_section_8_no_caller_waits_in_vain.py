"""When a leadership ends or begins, every caller is told the truth, and none waits in vain (§6, §7, §8)."""

import math

import pytest

from raft_threads import SERVER_OPTIONS, NotExecuted, NotLeader, OutcomeUnknown, Timing
from raft_threads.configuration import Member
from raft_threads.learn.simulation.network import Weather
from raft_threads.messages import AppendEntries, TimeoutNow
from raft_threads.server.events import events
from raft_threads.server.options import Options
from raft_threads.state import Role
from raft_threads.state_machine import get_command, put_command

PUT = put_command("x", "1")


def members(*servers):
    return tuple(Member(server, f"{server}:1") for server in servers)


def has_a_command(message):
    return isinstance(message, AppendEntries) and any(entry.kind == "command" for entry in message.entries)


def outcome_of(cluster, call):
    """Begin `call` in a thread. Return a list that gets its result or its exception."""
    outcomes = []

    def run():
        try:
            outcomes.append(call())
        except Exception as error:
            outcomes.append(error)

    cluster.begin(run)
    return outcomes


# Commands


def test_a_removed_leader_tells_its_clients_that_it_will_not_learn_their_outcome(cluster):
    n1 = cluster.node(cluster.elect("n1"))
    for follower in ("n2", "n3"):
        cluster.network.hold("n1", follower, has_a_command)
    cluster.begin_change("n2", "n3", via="n1")
    cluster.run_until_event(events.MessageSent, lambda event: n1.state.configuration.servers == ("n2", "n3"))
    cluster.run_for(0.0005)
    outcome = outcome_of(cluster, lambda: n1.propose(PUT, math.inf))
    cluster.run_for(1)
    assert n1.state.role is Role.FOLLOWER and [type(each) for each in outcome] == [OutcomeUnknown]


def test_a_leader_that_is_deposed_before_it_has_removed_itself_tells_its_clients_the_same(cluster):
    """The next leader goes on to C_new, and then sends nothing to n1."""
    n1 = cluster.node(cluster.elect("n1"))
    cluster.replicate("n1", "n2", "n3")
    cluster.cut_one_way([("n2", "n1"), ("n3", "n1")])
    cluster.begin_change("n2", "n3", via="n1")
    cluster.run_until(lambda: n1.state.configuration.is_joint, "n1 appends C_old,new")
    outcome = outcome_of(cluster, lambda: n1.propose(PUT, math.inf))
    cluster.run_until_log("n2", [1, 1, 1])
    cluster.elect("n2")
    cluster.run_for(1)
    cluster.heal()
    cluster.run_for(1)
    assert n1.state.role is Role.FOLLOWER and [type(each) for each in outcome] == [OutcomeUnknown]


def test_the_clients_of_a_leader_that_is_only_partitioned_off_keep_waiting_and_get_their_result(simulated):
    cluster = simulated(3, options=Options(check_quorum=True), timing=Timing(1.0, 2.0))
    n1 = cluster.node(cluster.elect("n1"))
    cluster.cut_one_way([("n2", "n1"), ("n3", "n1")])
    outcome = outcome_of(cluster, lambda: n1.propose(PUT, math.inf))
    cluster.run_until_event(events.SteppedDown)
    assert not outcome
    cluster.heal()
    cluster.run_for(10)
    assert outcome == [b'{"ok":true}']


def test_with_pre_vote_the_last_of_three_servers_knows_no_leader(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS, timing=Timing())
    leader = cluster.wait_for_leader_of(cluster.servers)
    other, survivor = (server for server in cluster.servers if server != leader)
    cluster.crash(leader)
    cluster.crash(other)
    cluster.run_for(1)
    with pytest.raises(NotLeader) as rejection:
        cluster.put("x", "1", via=survivor)
    assert cluster.status_of(survivor).leader is rejection.value.leader_id is None


@pytest.mark.parametrize("slow", ["apply", "query"])
def test_quick_reads_and_quick_commands_do_not_each_wait_for_a_slow_one_of_the_other_kind(cluster, slow):
    n1, store = cluster.node(cluster.elect("n1")), cluster.running["n1"].store
    calls = {"apply": lambda: n1.propose(PUT, 60), "query": lambda: n1.read(b"", 60)}
    setattr(store, slow, lambda request, method=getattr(store, slow): cluster.runtime.time.sleep(1) or method(request))
    keep_it_busy = calls.pop(slow)
    for _ in range(3):
        cluster.begin(lambda: [keep_it_busy() for _ in range(20)])
    cluster.run_for(0.5)
    outcomes = [outcome_of(cluster, *calls.values()) for _ in range(20)]
    cluster.run_for(5)
    assert all(outcomes)


# Changes of the members


def test_a_new_leader_waits_for_its_first_commit_before_it_begins_a_change(simulated):
    """Until then, it can't know that the change which removed its predecessor is complete."""
    cluster = simulated(4, bootstrap=["n1", "n2", "n3"])
    cluster.elect("n1")
    cluster.remove("n1")
    n2 = cluster.node(cluster.elect("n2"))
    assert n2.state.commit_index < n2.state.log.configuration_index
    assert n2.change_members(members("n2", "n3", "n4"), 10).servers == ("n2", "n3", "n4")


def test_a_change_whose_entry_a_new_leader_has_deleted_here_may_still_happen(simulated):
    """Fig. 8: n2 has C_old,new, so n1 must not say that the change never began."""
    cluster = simulated(5)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.replicate("n1", "n2", "n3", "n4", "n5")
    cluster.partition(["n1", "n2"], ["n3", "n4", "n5"])
    outcome = outcome_of(cluster, lambda: n1.change_members(members("n1", "n2", "n4", "n5"), math.inf))
    cluster.run_until_log("n2", [1, 1])
    cluster.network.hold("n3", "n4", lambda message: isinstance(message, AppendEntries))
    cluster.network.hold("n3", "n5", lambda message: isinstance(message, AppendEntries))
    cluster.elect("n3")
    cluster.heal()
    cluster.cut_one_way([("n3", "n2"), ("n1", "n3"), ("n1", "n4"), ("n1", "n5")])
    cluster.run_until_log("n1", [1, 2])
    cluster.run_for(0.1)
    assert [type(each) for each in outcome] == [OutcomeUnknown]

    cluster.crash("n3")
    cluster.heal()
    cluster.elect("n2")
    cluster.run_for(1)
    assert cluster.members() == ("n1", "n2", "n4", "n5"), "and it does happen"


def test_a_server_that_fails_while_a_new_one_catches_up_no_longer_counts_for_the_majority(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    cluster.elect("n1")
    cluster.put("x", "1")
    change = cluster.begin(lambda: cluster.change_members("n2", "n4"))
    cluster.run_for(1)
    cluster.crash("n2")
    cluster.join("n4")
    with pytest.raises(NotExecuted, match="no answer from n2, no majority of n2, n4"):
        change.result()
    cluster.put("x", "2")


def test_a_change_that_will_be_rejected_does_not_hold_up_the_corrected_one(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")
    cluster.crash("n2")
    slip = outcome_of(cluster, lambda: n1.change_members(members("n1", "n2"), 10))
    cluster.run_for(0.5)
    assert slip == [], "n1 is still waiting for n2's answer"
    assert n1.change_members(members("n1", "n3"), 0.5).servers == ("n1", "n3")
    cluster.run_for(2)
    assert [type(each) for each in slip] == [NotExecuted]
    assert cluster.members() == ("n1", "n3")


def test_a_rejected_change_does_not_end_one_that_waits_for_its_new_server(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")
    cluster.crash("n2")
    change = cluster.begin(lambda: n1.change_members(members("n1", "n2", "n3", "n4"), 60))
    cluster.run_for(0.5)
    with pytest.raises(NotExecuted, match="no answer from n2"):
        n1.change_members(members("n1", "n2"), 10)
    cluster.join("n4")
    assert change.result().servers == ("n1", "n2", "n3", "n4")


def test_a_change_that_lacks_a_majority_is_rejected_without_waiting_for_its_new_server(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.crash("n2")
    with pytest.raises(NotExecuted, match="no answer from n2, no majority of n2, n4"):
        n1.change_members(members("n2", "n4"), 60)


def test_an_addition_waits_for_present_members_that_are_silent_for_a_while(simulated):
    """They can't commit without it, either, so it costs no majority."""
    cluster = simulated(4, bootstrap=["n1", "n2", "n3"], options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")
    cluster.partition(["n1", "n4"], ["n2", "n3"])
    change = cluster.begin(lambda: n1.change_members(members("n1", "n2", "n3", "n4"), 60))
    cluster.run_for(3)
    cluster.heal()
    assert change.result().servers == ("n1", "n2", "n3", "n4")


def test_an_addition_is_rejected_if_so_many_new_servers_fail_again_that_it_would_cost_the_majority(simulated):
    cluster = simulated(3, bootstrap=["n1"], options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    change = cluster.begin(lambda: n1.change_members(members("n1", "n2", "n3", "n4"), 60))
    cluster.run_for(1)
    cluster.crash("n2")
    cluster.crash("n3")
    cluster.join("n4")
    with pytest.raises(NotExecuted, match="no answer from n2, n3"):
        change.result()
    cluster.put("x", "1")


def test_a_transfer_that_fails_does_not_end_a_change(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS, timing=Timing(1.0, 2.0))
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")
    cluster.crash("n3")
    change = cluster.begin(lambda: n1.change_members(members("n1", "n2", "n3", "n4"), 60))
    cluster.run_for(0.2)
    transfer = outcome_of(cluster, lambda: n1.transfer_leadership("n3", 10))
    cluster.run_for(0.1)
    cluster.join("n4")
    assert change.result().servers == ("n1", "n2", "n3", "n4")
    cluster.run_for(2)
    assert [type(each) for each in transfer] == [NotExecuted]


# Transfers


@pytest.mark.beyond_the_paper
def test_a_transfer_whose_timeout_now_is_still_in_flight_may_still_happen(cluster):
    n1 = cluster.node(cluster.elect("n1"))
    cluster.network.hold("n1", "n2", lambda message: isinstance(message, TimeoutNow))
    with pytest.raises(OutcomeUnknown, match="it has asked n2 to start an election"):
        n1.transfer_leadership("n2", 1)
    cluster.network.release("n1", "n2")
    cluster.run_for(1)
    assert cluster.wait_for_leader() == "n2"


def test_a_target_that_has_answered_no_heartbeat_is_not_asked_to_take_over(cluster):
    """So "not executed" is certain, although the target may only be slow."""
    n1 = cluster.node(cluster.elect("n1"))
    cluster.replicate("n1", "n2", "n3")
    cluster.network.hold("n1", "n2")
    with pytest.raises(NotExecuted, match="this server remains the leader"):
        n1.transfer_leadership("n2", 1)
    cluster.network.release("n1", "n2")
    cluster.run_for(1)
    assert cluster.wait_for_leader() == "n1"


@pytest.mark.beyond_the_paper
def test_the_heartbeat_before_a_transfer_does_not_use_up_its_time_on_a_slow_link(simulated):
    """Each round trip takes 140 ms, and the election timeout is at most 300."""
    cluster = simulated(3, timing=Timing())
    leader = cluster.wait_for_leader_of(cluster.servers)
    target = next(server for server in cluster.servers if server != leader)
    cluster.network.weather = Weather(70_000_000, 70_000_000)
    cluster.run_for(1)
    assert cluster.node(leader).transfer_leadership(target, 10) == target


@pytest.mark.beyond_the_paper
def test_a_transfer_ends_when_its_target_is_removed(cluster):
    n1 = cluster.node(cluster.elect("n1"))
    cluster.crash("n3")
    cluster.begin_change("n1", "n2", via="n1")
    cluster.run_until(lambda: n1.state.configuration.is_joint, "n1 appends C_old,new")
    outcome = outcome_of(cluster, lambda: n1.transfer_leadership("n3", math.inf))
    cluster.run_for(1)
    assert [type(each) for each in outcome] == [NotExecuted]
    assert str(outcome[0]) == "n3 was removed from the cluster; this server remains the leader"


def test_a_leader_that_is_removed_during_a_transfer_does_not_wait_to_hear_of_the_next_one(cluster):
    n1 = cluster.node(cluster.elect("n1"))
    cluster.network.hold("n1", "n3", lambda message: isinstance(message, TimeoutNow))
    cluster.begin_change("n2", "n3", via="n1")
    cluster.run_until(lambda: n1.state.configuration.is_joint, "n1 appends C_old,new")
    outcome = outcome_of(cluster, lambda: n1.transfer_leadership("n3", math.inf))
    cluster.run_for(1)
    assert [type(each) for each in outcome] == [OutcomeUnknown]


# Snapshots


def test_a_snapshot_that_is_asked_for_while_another_is_written_has_all_applied_entries(cluster):
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")
    write = n1.monitor.storage.write_snapshot
    n1.monitor.storage.write_snapshot = lambda *snapshot: cluster.runtime.time.sleep(1) or write(*snapshot)
    cluster.begin(lambda: cluster.take_snapshot("n1"))
    cluster.put("x", "2")
    assert cluster.take_snapshot("n1").last_included_index == n1.state.last_applied == 3


def test_a_leaders_snapshot_ends_the_wait_for_a_followers_own(cluster):
    """It leaves the follower nothing to compact."""
    cluster.elect("n1")
    cluster.put("x", "1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n3")
    cluster.put("x", "2")
    cluster.take_snapshot("n1")
    n3, store = cluster.node("n3"), cluster.running["n3"].store
    store.capture = lambda capture=store.capture: cluster.runtime.time.sleep(1) or capture()
    outcome = outcome_of(cluster, lambda: n3.take_snapshot(math.inf).last_included_index)
    cluster.run_for(0.1)
    cluster.heal()
    cluster.run_for(5)
    assert outcome == [3]


@pytest.mark.beyond_the_paper
def test_a_read_that_needs_no_heartbeats_is_answered_once_the_read_before_it_is_given_up(cluster, monkeypatch):
    """With a reader's lease, a later read may be ready before an earlier one."""
    n1 = cluster.node(cluster.elect("n1"))
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    first = outcome_of(cluster, lambda: n1.read(get_command("x"), 0.1))
    cluster.run_for(0.01)
    monkeypatch.setattr("raft_threads.reads.begin_read", lambda state: 0)
    second = outcome_of(cluster, lambda: n1.read(get_command("x"), 5))
    cluster.run_for(0.1)
    assert isinstance(first[0], NotExecuted) and isinstance(second[0], bytes)
