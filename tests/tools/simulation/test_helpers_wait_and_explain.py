"""`put` and `elect` wait long enough on slow links (§5.6), and a call that can't succeed gives its true reason."""

import pytest

from raft_threads import NotExecuted, OutcomeUnknown, Timing
from raft_threads.learn.clusters.servers import NotRunning
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.timings import PATIENT


@pytest.mark.parametrize("timing", [Timing(15, 30), Timing(15, 30, 5), Timing(100, 200), PATIENT], ids=str)
@pytest.mark.parametrize("delay, sync", [(240, 0), (300, 0), (1000, 0), (1, 400), (500, 300)])
def test_without_faults_an_election_is_one_term_and_a_put_one_entry(simulated, timing, delay, sync):
    cluster = simulated(3, timing=timing)
    cluster.network.weather = Weather(delay * MILLISECOND, delay * MILLISECOND)
    for disk in cluster.disks.values():
        disk.behaviour = DiskBehaviour(sync * MILLISECOND, sync * MILLISECOND)
    cluster.elect("n1")
    cluster.put("x", "1")
    cluster.put("x", "2")
    assert cluster.terms_of("n1") == [1, 1, 1]


@pytest.mark.parametrize(
    "call", ["put('x', '1')", "get('x')", "read('x')", "remove('n3')", "reach('n2', commit_index=1)"]
)
def test_a_patience_that_is_too_short_for_the_network_is_named(cluster, call):
    cluster.elect("n1")
    cluster.network.weather = Weather(10**10, 10**10)
    cluster.patience = 2
    with pytest.raises((TimeoutError, NotExecuted, OutcomeUnknown), match="patience of 2 s is too short"):
        eval(f"cluster.{call}")


def test_a_patience_that_is_too_short_for_the_election_timeout_is_named(simulated):
    with pytest.raises(TimeoutError, match="patience of 60 s is too short for this timing, which may need 200 s"):
        simulated(3, timing=Timing(100, 200)).wait_for_leader()


def test_a_put_survives_as_many_lost_requests_on_a_slow_network_as_on_a_quick_one(cluster):
    cluster.network.weather = Weather(300 * MILLISECOND, 300 * MILLISECOND)
    cluster.elect("n1")
    losses = iter([True] * 15)
    cluster.network.hold("main", "n1", lambda message: next(losses, False))
    cluster.put("x", "1")
    assert not list(losses)


def test_slow_answers_count_too(cluster):
    cluster.network.weather_of_answers = Weather(3000 * MILLISECOND, 3000 * MILLISECOND)
    cluster.elect("n1")
    cluster.put("x", "1")
    assert cluster.terms_of("n1") == [1, 1]


@pytest.mark.parametrize("timing, crashed", [(PATIENT, []), (Timing(100, 200), ["n1", "n2"])])
def test_the_patience_is_not_blamed_if_no_election_is_to_be_expected(simulated, timing, crashed):
    cluster = simulated(3, timing=timing)
    for server in crashed:
        cluster.crash(server)
    with pytest.raises(TimeoutError) as raised:
        cluster.wait_for_leader()
    assert "patience" not in str(raised.value)


def test_the_patience_is_not_blamed_for_a_partition(cluster):
    cluster.isolate(cluster.elect("n1"))
    with pytest.raises(OutcomeUnknown, match=r"not committed within 60 s$"):
        cluster.put("x", "1", via="n1")


@pytest.mark.parametrize("times, reason", [((0.1, 1.5), "whole nanoseconds"), ((9, 1), "is above the longest")])
def test_impossible_delays_get_a_clear_error(times, reason):
    with pytest.raises(ValueError, match=reason):
        Weather(*times)


@pytest.mark.parametrize("times, reason", [((0.1, 1.5), "whole nanoseconds"), ((9, 1), "is above the longest")])
def test_impossible_times_of_a_disk_get_a_clear_error(cluster, times, reason):
    cluster.disks["n1"].behaviour = DiskBehaviour(*times)
    with pytest.raises(Exception, match=reason):
        cluster.elect("n1")


def test_a_whole_number_may_be_written_as_a_float(cluster):
    cluster.network.weather = Weather(1e6, 2e6)
    assert cluster.elect("n1") == "n1"


@pytest.mark.parametrize(
    "call, before, after",
    [
        ("elect('n2')", NotRunning, TimeoutError),
        ("put('x', '1')", TimeoutError, OutcomeUnknown),
        ("read('x')", TimeoutError, NotExecuted),
        ("remove('n3')", TimeoutError, OutcomeUnknown),
        ("transfer('n2')", TimeoutError, NotExecuted),
        ("take_snapshot('n1')", NotRunning, OutcomeUnknown),
        ("wait_until_applied_everywhere()", TimeoutError, TimeoutError),
        ("client().put('x', '1')", NotExecuted, NotExecuted),
    ],
)
def test_a_cluster_says_that_it_is_used_outside_of_its_with_block(call, before, after):
    cluster = SimulatedCluster()
    with pytest.raises(before, match="this cluster has not been started"):
        eval(f"cluster.{call}")
    with cluster:
        cluster.put("x", "0", via=cluster.elect("n1"))
    with pytest.raises(after, match="this cluster has stopped"):
        eval(f"cluster.{call}")
    cluster.stop()
