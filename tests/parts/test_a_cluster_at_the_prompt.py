"""At Python's prompt, a cluster shows its servers, their roles and the time."""

import re

import pytest
from doubles import NEVER

from raft_threads import election
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.simulation.cluster import SimulatedCluster


@pytest.mark.parametrize("make", [SimulatedCluster, lambda: LocalCluster(timing=NEVER, first_port=0)])
def test_a_cluster_names_its_servers_before_while_and_after_it_runs(make):
    cluster = make()
    heading = rf"<{type(cluster).__name__} at \d+\.\d{{3}} s: "
    assert re.fullmatch(heading + "n1 down, n2 down, n3 down>", repr(cluster))
    with cluster:
        assert re.fullmatch(heading + "n1 follower, n2 follower, n3 follower>", repr(cluster))
        cluster.crash("n3")
        cluster.elect("n1")
        assert re.fullmatch(heading + "n1 leader, n2 follower, n3 down>", repr(cluster))
    assert re.fullmatch(heading + "n1 down, n2 down, n3 down>", repr(cluster))


def test_it_does_not_wait_for_the_lock_of_a_real_server():
    with LocalCluster(timing=NEVER, first_port=0) as cluster, cluster.node("n1").monitor.lock:
        assert "n1 follower" in repr(cluster)


def test_a_servers_thread_may_ask_in_the_middle_of_a_rule_and_without_its_lock(cluster, monkeypatch):
    shown = []

    def show():
        steps = cluster.scheduler.steps
        shown.append(repr(cluster).partition(": ")[2])
        assert cluster.scheduler.steps == steps

    cluster.scheduler.spawn("n1/curious", show, cluster.running["n1"].group)
    cluster.run_for(1.5)
    assert repr(cluster).startswith("<SimulatedCluster at 1.500 s: ")
    monkeypatch.setattr(election, "append_no_op", lambda state: show())
    cluster.elect("n1")
    assert shown == ["n1 follower, n2 follower, n3 follower>", "n1 leader, n2 follower, n3 follower>"]
