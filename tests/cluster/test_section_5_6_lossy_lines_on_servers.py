"""Availability on lines that lose messages or delay them (§5.6): whole servers, some virtual seconds each."""

import pytest

from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.timing import Timing


@pytest.mark.parametrize(
    "weather, most_elections",
    [
        (Weather(0, MILLISECOND, loss=0.01), 0),
        (Weather(0, MILLISECOND, tail=0.05, tail_factor=400), 5),
        (Weather(30 * MILLISECOND, 30 * MILLISECOND), 0),
    ],
    ids=["1 % of messages are lost", "5 % come up to 400 ms late", "a round trip takes 60 ms"],
)
@pytest.mark.parametrize("seconds", [5.0, pytest.param(300.0, marks=[pytest.mark.soak, pytest.mark.timeout(600)])])
def test_a_leader_stays_although_messages_are_lost_or_late(
    weather: Weather, most_elections: int, seconds: float
) -> None:
    """§5.2: One lost heartbeat starts no election: the next one arrives before the timeout elapses."""
    with SimulatedCluster([f"n{number}" for number in range(1, 6)], timing=Timing(), remember=False) as cluster:
        cluster.network.weather = weather
        cluster.run_for(2.0)
        term = cluster.state(cluster.wait_for_leader()).current_term
        cluster.run_for(seconds)
        assert max(cluster.state(server).current_term for server in cluster.servers) - term <= most_elections * max(
            1, seconds / 60
        )
