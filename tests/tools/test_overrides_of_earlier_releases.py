"""Programs override our public methods. We still call those, with the arguments of earlier releases."""

from functools import partial

import pytest
from shells import shell_on

from raft_threads import NotExecuted, Timing
from raft_threads.learn.simulation.client import SimulatedConnection
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.server.client.leader_requests import Deadline, LeaderRequests
from raft_threads.server.network.addresses import parse_address
from raft_threads.server.network.client_messages import Command, CommandResult


def test_a_programs_own_back_off_gets_four_arguments_and_keeps_its_error(cluster):
    class GivesUp(LeaderRequests):
        def back_off(self, failures, deadline, problem, doubt=None):
            raise NotExecuted("one try is enough")

    connect = partial(SimulatedConnection, cluster, "client", None, None)
    requests = GivesUp({"n1": parse_address(cluster.address_of("n1"))}, connect, cluster.runtime)
    cluster.crash("n1")
    with pytest.raises(NotExecuted, match="^one try is enough$"):
        requests.ask(CommandResult, partial(Command, b"x"), Deadline(5, cluster.runtime))


def test_a_weather_that_draws_its_own_delays_needs_no_longest_one(cluster):
    class Exponential(Weather):
        def delay_ns(self, dice):
            return int(dice.expovariate(1 / MILLISECOND))

    cluster.network.weather = Exponential(longest_delay_ns=None)
    cluster.elect("n1")
    cluster.put("x", "1")
    assert cluster.get("x") == "1"


def test_a_disk_needs_no_longest_sync(cluster):
    cluster.disks["n1"].behaviour.longest_sync_ns = None
    assert cluster.elect("n1") == "n1"


@pytest.mark.parametrize("method", ["remove", "change_members"])
def test_the_shell_calls_a_programs_own_method_even_if_a_removal_cannot_be_committed(method):
    def refuse(*servers):
        raise ValueError("n2 must stay")

    with shell_on() as (cluster, type_in):
        setattr(cluster, method, refuse)
        cluster.elect("n1")
        cluster.crash("n3")
        assert "n2 must stay" in type_in("remove 2")


def test_a_programs_own_allow_for_gets_the_round_trips_of_a_slow_peer():
    with SimulatedCluster(timing=Timing(15, 30, 1)) as cluster:
        round_trips = []
        cluster.node(cluster.elect("n1")).monitor.peers["n2"].allow_for = round_trips.append
        cluster.network.weather = Weather(1000 * MILLISECOND, 1000 * MILLISECOND)
        cluster.run_for(30)
        assert pytest.approx(2, abs=0.1) in round_trips
