"""Each seed checks the promise of §2: any majority is enough, and the other servers catch up when they return."""

import math
import re
from itertools import islice

import pytest
from edited_rules import FLEXIBLE_QUORUMS, MAJORITY, WRONG, Edit

from raft_threads import reads
from raft_threads.learn.simulation import recovery
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.learn.simulation.workload import Workload
from raft_threads.server import redirect
from raft_threads.server.election_thread import ElectionThread
from raft_threads.server.node import Node
from raft_threads.server.peer_thread import PeerThread
from raft_threads.state import Role
from raft_threads.timing import Timing

pytestmark = pytest.mark.timeout(600)
IDLE = "the cluster was idle, and then"
ONE_CRASH = "can't survive one crash"


def results(servers=5, properties_only=True):
    """Yield seeds that end before their first fault, so that only the checks at the end can fail them."""
    return (run(Plan(seed, servers, 0.001, "aimed", properties_only)) for seed in range(20))


def first_failure(**plan):
    """Leave out the later check that cuts off a leader: it finds some of these mistakes, too, with its own report."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(recovery, "check_failover_without_a_write", lambda cluster: None)
        return next((result for result in results(**plan) if result.failure is not None), None)


@pytest.fixture
def sleepy_followers(monkeypatch):
    """A safe variant: a follower that knows a leader times out only after a client has asked it."""
    due_at, refuse = ElectionThread.due_at, redirect.refuse_unless_leader

    def due_at_if_asked(thread):
        sleeps = thread._state.leader_id and getattr(thread._monitor, "asked_in", None) != thread._state.current_term
        return math.inf if sleeps else due_at(thread)

    def wake_and_refuse(monitor):
        monitor.asked_in = monitor.state.current_term
        monitor.react()
        refuse(monitor)

    monkeypatch.setattr(ElectionThread, "due_at", due_at_if_asked)
    monkeypatch.setattr(redirect, "refuse_unless_leader", wake_and_refuse)
    return refuse


def test_followers_may_sleep_until_a_read_or_a_write_wakes_them(sleepy_followers):
    assert [result.report for result in islice(results(), 6) if result.failure] == []


def test_followers_that_no_client_wakes_cannot_survive_one_crash(sleepy_followers, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(redirect, "refuse_unless_leader", sleepy_followers)
        failed = first_failure()
    assert re.match(rf"{IDLE} n\d, the leader, was cut off: no leader answered within 20 s", failed.report)
    assert failed.failure == "NoProgress" and ONE_CRASH in failed.report and not failed.is_departure
    assert run(failed.plan).failure is None


def test_a_follower_that_has_missed_a_write_must_get_it_without_another_one(sleepy_followers, monkeypatch):
    due_at = PeerThread.due_at

    def give_up_until_the_next_entry(thread):
        state = thread._state
        if state.role is not Role.LEADER:
            return due_at(thread)
        if getattr(thread, "last_index", None) != state.log.last_index:
            thread.last_index, thread.gives_up_at = state.log.last_index, thread._monitor.now() + 0.5
        is_behind = state.match_index.get(thread.peer, 0) < state.log.last_index
        return math.inf if is_behind and thread.retry_at > thread.gives_up_at else due_at(thread)

    monkeypatch.setattr(SimulatedCluster, "patience", 5.0)
    with monkeypatch.context() as patch:
        patch.setattr(PeerThread, "due_at", give_up_until_the_next_entry)
        failed = first_failure()
    assert re.match(rf"{IDLE} n\d.* was cut off, missed a write, and returned, with no write since", failed.report)
    assert failed.failure == "NoProgress" and ONE_CRASH not in failed.report
    assert run(failed.plan).failure is None


def test_an_idle_leader_that_is_cut_off_must_not_answer_with_the_old_value(monkeypatch):
    read, is_confirmed, idle = Node.read, reads.leadership_is_confirmed, set()

    def read_alone_if_idle(node, query, timeout):
        now = node.monitor.now()
        if now > getattr(node, "read_at", math.inf) + 1:
            idle.add(node.monitor)
        node.read_at = now
        return read(node, query, timeout)

    def is_confirmed_or_idle(state, read_round):
        return any(monitor.state is state for monitor in idle) or is_confirmed(state, read_round)

    monkeypatch.setattr(Node, "read", read_alone_if_idle)
    monkeypatch.setattr(reads, "leadership_is_confirmed", is_confirmed_or_idle)
    failed = first_failure()
    stale = rf"{IDLE} (n\d), the leader, was cut off: a read returns 'made', .*; answered by \1 \(leader"
    assert failed.failure == "NotLinearizable" and re.match(stale, failed.report), failed.report


@pytest.mark.parametrize("properties_only", [True, False])
def test_a_variant_that_needs_every_server_is_told_that_it_cannot_survive_one_crash(properties_only):
    with Edit(
        "election.become_leader_if_elected", "state.configuration.is_majority(voters)", "len(voters) == 3"
    ).in_place():
        failed = first_failure(servers=3, properties_only=properties_only)
    assert f"cluster of n1, n2 and n3 {ONE_CRASH}" in failed.report and not failed.is_departure


def test_a_seed_ends_although_a_client_never_does(monkeypatch):
    monkeypatch.setattr(SimulatedCluster, "patience", 5.0)
    monkeypatch.setattr(Workload, "is_running", lambda workload: workload._cluster.now < 60 or pytest.fail("it hangs"))
    assert next(results()).failure is None


def test_a_variant_that_needs_four_of_five_servers_fails_only_without_the_option():
    with FLEXIBLE_QUORUMS["four of five elect"].in_place():
        failed = first_failure(properties_only=False)
        assert run(Plan(failed.plan.seed, 5, 0.001, "aimed", properties_only=True)).failure is None
    assert re.match(rf"{IDLE} n\d and n\d, the leader, were cut off: no leader answered", failed.report)
    assert failed.is_departure and ONE_CRASH not in failed.report


def test_the_search_for_a_first_departure_cuts_off_the_same_server(monkeypatch):
    monkeypatch.setattr(recovery, "RECOVERY", 2.0)
    monkeypatch.setattr("raft_threads.learn.checks.commitment.Commitment.see", lambda *states: None)  # no earlier one
    with Edit(*MAJORITY, "min(state.match_index.values())").in_place():
        reports = [result.report for result, _ in zip(results(), range(6))]
    assert all(ONE_CRASH in report and "were cut off" not in report for report in reports), reports


def test_a_cluster_that_fails_with_all_servers_up_is_not_blamed_on_a_missing_one():
    with WRONG["a read waits for a later round"].in_place():
        failed = first_failure()
    assert failed.failure == "NoProgress" and "cut off" not in failed.report


@pytest.mark.parametrize("servers, sizes", [(1, {0}), (2, {0}), (3, {1}), (4, {1}), (5, {1, 2}), (7, {1, 2, 3})])
def test_the_seeds_draw_any_minority_often_with_the_leader_or_only_one_server(servers, sizes):
    with SimulatedCluster([f"n{number}" for number in range(1, servers + 1)], timing=Timing()) as cluster:
        cluster.elect("n1")
        drawn = []
        for cluster.seed in range(200):
            drawn.append(recovery.draw_missing(cluster, only_one=False))
            assert recovery.draw_missing(cluster, only_one=True) == drawn[-1][:1]
    assert set(map(len, drawn)) == sizes
    assert servers < 3 or 80 < sum("n1" in missing for missing in drawn) < 140


def test_no_server_is_cut_off_while_a_change_of_members_is_incomplete():
    with WRONG["joint consensus never ends"].in_place(), SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.put("x", "1")
        cluster.begin_change("n1", "n2", via="n1")
        cluster.run_for(1)
        assert recovery.draw_missing(cluster, only_one=True) == []
