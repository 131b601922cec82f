"""A scenario that has failed in the background, or has checked something else than it says, does not pass."""

import pytest

from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.network.client_messages import NotExecuted, NotLeader, OutcomeUnknown


def fail(error=None):
    raise error or AssertionError("two holders")


def test_an_exception_that_nobody_has_looked_at_is_raised_at_the_end_of_the_block():
    with pytest.raises(AssertionError, match="two holders"), SimulatedCluster() as cluster:
        cluster.begin(fail)
        cluster.run_for(1)


def test_that_holds_for_real_threads_too():
    with pytest.raises(AssertionError, match="two holders"), LocalCluster([]) as cluster:
        cluster.begin(fail)._thread.join()


def test_an_exception_that_was_looked_at_is_not_raised_again():
    with SimulatedCluster() as cluster:
        assert isinstance(cluster.begin(fail).exception(), AssertionError)


def test_the_blocks_own_exception_is_not_replaced():
    with pytest.raises(ZeroDivisionError), SimulatedCluster() as cluster:
        cluster.begin(fail)
        cluster.partition(["n1", "alcie"], ["n2"])
        cluster.run_for(1)
        raise ZeroDivisionError


@pytest.mark.parametrize("error", [NotExecuted("no"), OutcomeUnknown("maybe"), NotLeader(None)])
def test_a_request_may_fail_or_be_unfinished(error):
    with SimulatedCluster() as cluster:
        cluster.begin(lambda: fail(error))
        cluster.begin(lambda: cluster.client(timeout=60).put("x", "1"))
        cluster.run_for(1)


def test_a_wait_that_times_out_in_a_begun_function_is_raised_at_the_end_of_the_block():
    with pytest.raises(TimeoutError, match="the job is done"), SimulatedCluster() as cluster:
        cluster.begin(lambda: cluster.run_until(lambda: False, "the job is done", timeout=0.5))
        cluster.run_for(1)


@pytest.mark.parametrize("groups", [[], ["n1"], [["n1"]], [["n1", "n2"]], [["n1"], []]])
def test_a_partition_that_would_cut_nothing_is_rejected(cluster, groups):
    with pytest.raises(ValueError, match="would cut nothing; name both sides"):
        cluster.partition(*groups)


def test_the_only_server_may_be_isolated_and_all_servers_may_be_connected():
    with SimulatedCluster(["n1"]) as cluster:
        cluster.isolate("n1")
        cluster.connect_only("n1")
        assert cluster.elect("n1") == "n1"


@pytest.mark.parametrize("group", [["n1", "alcie"], "alcie"])
def test_a_misspelt_name_in_a_partition_is_raised_at_the_end_of_the_block(group):
    with pytest.raises(ValueError, match="no server or client is named 'alcie'"), SimulatedCluster() as cluster:
        cluster.client(name="alice")
        cluster.partition(group, ["n2", "n3"])
        cluster.heal()


def test_a_client_or_a_server_may_be_made_after_its_partition():
    with SimulatedCluster() as cluster:
        cluster.partition("alice", ["n1", "n4", "main"])
        assert not cluster.delivers("alice", "n1")
        cluster.client(name="alice")
        cluster.join("n4")


def test_a_wait_for_a_leader_that_fails_in_real_time_says_so_in_whole_sentences():
    with LocalCluster([]) as cluster, pytest.raises(TimeoutError, match=r"a leader is elected\.\nNow "):
        cluster.wait_for_leader(timeout=0)
