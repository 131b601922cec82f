"""The helpers mean the same in each kind of cluster, and a slip gets an error that names it (docs/simulation.md)."""

import pytest
from doubles import NEVER

from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.clusters.process_cluster import ProcessCluster
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.client.client import RefusedByStore
from raft_threads.state_machine import KeyValueStore


@pytest.fixture(name="cluster", params=["simulated", "real"])
def cluster_that_n1_leads(request):
    with SimulatedCluster() if request.param == "simulated" else LocalCluster(first_port=0, timing=NEVER) as cluster:
        cluster.put("x", "1", cluster.elect("n1"))
        cluster.wait_until_applied_everywhere()
        yield cluster
        cluster.check_figure_3()


def test_an_isolated_candidate_keeps_no_helper_from_the_leader(cluster):
    cluster.isolate("n3")
    cluster.time_out("n3")
    cluster.run_until(lambda: cluster.status_of("n3").role == "candidate", "n3 has a newer term")
    cluster.put("x", "2")
    assert (cluster.read("x"), cluster.members(), cluster.transfer("n2")) == ("2", ("n1", "n2", "n3"), "n2")


@pytest.mark.parametrize("via", [None, "n1"])
def test_what_the_store_rejects_is_an_error_and_is_not_repeated(cluster, via):
    with pytest.raises(RefusedByStore, match=r'"value":2}.* must be strings'):
        cluster.put("x", 2, via)
    with pytest.raises(RefusedByStore, match="must be strings"):
        cluster.read(7, via)
    assert cluster.read("x") == "1" and len(cluster.log_of("n1")) < 20


def test_restart_of_a_running_server_crashes_it_first(cluster):
    cluster.restart("n1")
    assert cluster.status_of("n1").role == "follower"
    cluster.put("x", "2", cluster.elect("n2"))
    cluster.wait_until_applied_everywhere()
    cluster.check_same_state()


def test_restart_of_a_running_process_kills_it_first():
    with ProcessCluster(["n1"]) as cluster, cluster.running["n1"] as first:
        cluster.restart("n1")
        assert first.process.poll() is not None and cluster.running["n1"].process.poll() is None


def test_a_server_that_is_down_or_unknown_is_named_as_such(cluster):
    cluster.crash("n2")
    for method in (getattr(cluster, "state", cluster.node), cluster.crash, cluster.elect, cluster.take_snapshot):
        with pytest.raises(KeyError, match=r"^n2 is down.* restart\('n2'\)") as error:
            method("n2")
        assert error.value.args == ("n2",)
    for method in (cluster.node, cluster.crash, cluster.restart):
        with pytest.raises(KeyError, match=r"^there is no server 'S2'; there are n1, n2, n3"):
            method("S2")


def test_an_answer_of_another_state_machine_is_not_taken_for_a_rejection():
    class Mine(KeyValueStore):
        def query(self, query):
            return b'{"ok": false, "value": null}'

    with SimulatedCluster(state_machine=Mine) as cluster:
        assert cluster.read("x", cluster.elect("n1")) is None
