"""The simulated network and clocks do what real ones do, and no more (§5.1, §5.5)."""

import bdb
import builtins
import gc
import io
import pdb
import random
from collections import Counter
from itertools import permutations
from typing import Any

import pytest

from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Network, Weather
from raft_threads.learn.simulation.policies import CALM, MILLISECOND, Policy, draw_tendencies
from raft_threads.learn.simulation.primitives import Clock
from raft_threads.learn.simulation.scheduler import SECOND, Scheduler
from raft_threads.messages import AppendEntries, RequestVote
from raft_threads.server.events.environment import Crashed, LinksCut, LinksHealed, MessageDelivered, MessageLost
from raft_threads.server.events.trace import TraceWriter, read_trace
from raft_threads.server.network.client_messages import Command, OutcomeUnknown
from raft_threads.state_machine import put_command

VOTE = RequestVote(1, "n1", 0, 0)


class Arrivals:
    """A network with two servers, and what arrives in it: each message's number, and when."""

    def __init__(self, weather: Weather) -> None:
        self.scheduler = Scheduler(Policy(CALM, random.Random(1)))
        self.network = Network(self.scheduler, ["n1", "n2"], random.Random(1))
        self.network.weather = weather
        self.fates: Counter[str] = Counter()
        self.network.tell = lambda fate, sender, receiver, number, message: self.fates.update([fate.__name__])
        self.arrived: list[tuple[int, int]] = []

    def send(self, *numbers: int, sender: str = "n1", receiver: str = "n2", message: Any = VOTE) -> None:
        """Send messages, all at once."""
        for number in numbers:
            arrive = lambda message, number=number: self.arrived.append((number, self.scheduler.now_ns))  # noqa: E731
            self.network.carry(sender, receiver, message, arrive)

    def after_a_second(self) -> list[int]:
        """Return which messages have arrived since the last call, a second later."""
        Clock(self.scheduler).sleep(1)
        numbers = [number for number, _ in self.arrived]
        self.arrived.clear()
        return numbers


def test_messages_take_as_long_as_the_weather_says_and_overtake_each_other() -> None:
    arrivals = Arrivals(Weather(2 * MILLISECOND, 9 * MILLISECOND))
    arrivals.send(*range(100))
    Clock(arrivals.scheduler).sleep(0.1)
    times = [when for _, when in arrivals.arrived]
    assert 2 * MILLISECOND <= min(times) < max(times) <= 9 * MILLISECOND
    numbers = arrivals.after_a_second()
    assert sorted(numbers) == list(range(100)) != numbers


def test_messages_are_lost_and_doubled_as_often_as_the_weather_says() -> None:
    """§5.5: and each fate is reported."""
    arrivals = Arrivals(Weather(loss=0.2, duplication=0.1))
    arrivals.send(*range(1000))
    arrived = len(arrivals.after_a_second())
    lost, doubled = arrivals.fates["MessageLost"], arrivals.fates["MessageDuplicated"]
    assert 150 < lost < 250 and 50 < doubled < 120
    assert arrived == 1000 - lost + doubled == arrivals.fates["MessageDelivered"]


def test_a_command_is_never_doubled() -> None:
    """TCP delivers it once. A copy could be executed after the client was told that the server does not lead (§8)."""
    arrivals = Arrivals(Weather(duplication=1.0))
    arrivals.send(1, sender="client-1", receiver="n1", message=Command(b"x", 1))
    arrivals.send(2, sender="client-1", receiver="n1", message=Command(b"x", 1, 7, 1, 1))
    assert sorted(arrivals.after_a_second()) == [1, 2]


def test_a_cut_link_loses_what_is_on_its_way_too_and_only_in_its_direction() -> None:
    arrivals = Arrivals(Weather())
    arrivals.send(1)
    arrivals.network.cut_one_way("n1", "n2")
    arrivals.send(2)
    arrivals.send(3, sender="n2", receiver="n1")
    assert arrivals.after_a_second() == [3] and arrivals.fates["MessageLost"] == 2
    arrivals.network.heal()
    arrivals.send(4)
    assert arrivals.after_a_second() == [4]


def test_messages_that_are_held_back_arrive_when_they_are_released_in_any_order() -> None:
    """Scripted schedules: nothing is lost, and other messages pass."""
    arrivals = Arrivals(Weather())
    arrivals.network.hold("n1", "n2", lambda message: isinstance(message, RequestVote))
    arrivals.send(0, 1, 2)
    arrivals.send(9, message=AppendEntries(1, "n1", 0, 0, (), 0))
    assert arrivals.after_a_second() == [9]
    assert arrivals.network.held("n1", "n2") == [VOTE] * 3
    arrivals.network.release("n1", "n2", position=1)
    arrivals.network.release("n1", "n2")
    arrivals.send(3)
    assert arrivals.after_a_second() == [1, 0, 2, 3]


def test_a_clock_may_be_ahead_and_fast_and_measures_with_itself() -> None:
    """Timeouts are rounded up, so that a thread that waits until a deadline finds it over."""
    scheduler = Scheduler(Policy(CALM, random.Random(1)))
    clock = Clock(scheduler, ahead_ns=7 * SECOND, drift=100)
    before = clock.monotonic()
    clock.sleep(1.1)
    assert clock.monotonic() >= before + 1.1
    assert scheduler.now_ns == pytest.approx(SECOND, abs=2)
    deadline = clock.monotonic() + 1e-10
    while clock.monotonic() < deadline:
        clock.sleep(deadline - clock.monotonic())


def test_a_cluster_runs_for_all_of_its_time_also_if_an_answer_comes_that_no_thread_waits_for() -> None:
    """`run_for`, after `propose`, whose answer comes some milliseconds later."""
    with SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.propose(put_command("x", "1"), "n1")
        before = cluster.now
        cluster.run_for(0.5)
        assert cluster.now - before == pytest.approx(0.5)


def test_each_kind_of_schedule_is_drawn_sometimes() -> None:
    kinds = {draw_tendencies(random.Random(seed)).name for seed in range(200)}
    assert kinds == {"calm", "preempting", "stalling", "slow threads", "PCT", "early clock", "everything"}


def test_what_happens_around_the_servers_stands_in_the_trace() -> None:
    lines = io.StringIO()
    names = ["n1", "n2", "n3"]
    with SimulatedCluster(names, trace=TraceWriter(lines, names)) as cluster:
        cluster.elect("n1")
        cluster.partition(["n1"], ["n2", "n3"])
        with pytest.raises(OutcomeUnknown):
            cluster.execute(b"{}", "n1", timeout=0.2)
        cluster.heal()
        cluster.crash("n3")
    records = read_trace(lines.getvalue().splitlines(keepends=True)).records
    kinds = [type(record) for record in records]
    assert kinds.count(LinksCut) == kinds.count(LinksHealed) == kinds.count(Crashed) == 1
    assert kinds.count(MessageLost) >= 2 and kinds.count(MessageDelivered) >= 4
    assert [record.when for record in records] == sorted(record.when for record in records)


@pytest.mark.parametrize("order", list(permutations(range(3))), ids=str)
def test_clusters_may_stop_in_any_order_and_leave_python_as_it_was(order):
    def what_they_change():
        return vars(builtins).get("cluster"), bdb.Bdb.stop_here, pdb.Pdb.interaction, gc.isenabled()

    before = what_they_change()
    running = {number: SimulatedCluster() for number in range(3)}
    try:
        for cluster in running.values():
            cluster.start()
        for number in order:
            assert builtins.cluster is running[max(running)]
            assert running[number].elect("n1") == "n1"
            running.pop(number).stop()
    finally:
        for cluster in reversed(running.values()):
            cluster.stop()
    assert what_they_change() == before
