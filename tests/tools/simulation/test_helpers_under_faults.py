"""On sound servers, the methods of a scenario work under the faults of each profile (docs/simulation.md)."""

import io
import random
from contextlib import suppress
from dataclasses import replace

import pytest

from raft_threads import SERVER_OPTIONS, OutcomeUnknown, Timing, replication
from raft_threads.learn.clusters.servers import NotRunning
from raft_threads.learn.simulation import chaos
from raft_threads.learn.simulation.chaos import PROFILES, Chaos
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Weather
from raft_threads.messages import TimeoutNow
from raft_threads.server.events import events
from raft_threads.server.events.environment import links_between
from raft_threads.server.events.trace import TraceWriter, read_trace
from raft_threads.server.options import Options
from raft_threads.state import Role


def put_and_read(cluster):
    for value in "abcdefgh":
        cluster.put("x", value)
        assert cluster.read("x") == value


def put_and_read_in_three_threads(cluster):
    def count(key):
        return [cluster.put(key, value) or cluster.read(key) for value in "123"]

    threads = [cluster.begin(lambda key=key: count(key)) for key in "xyz"]
    assert [thread.result() for thread in threads] == [["1", "2", "3"]] * 3


def wait_for_all(cluster):
    for value in "abc":
        cluster.put("x", value)
        cluster.wait_until_applied_everywhere()
        assert [cluster.running[server].store.items for server in cluster.servers] == [{"x": value}] * 3


def transfer(cluster):
    for target in (None, "n1", "n2", "n2", None):
        leader = cluster.transfer(target)
        assert target in (None, leader)


def change_members(cluster):
    cluster.join("n4")
    for servers in (("n1", "n2", "n3", "n4"), ("n2", "n3", "n4")):
        assert cluster.change_members(*servers).servers == servers


def find_leaders_and_take_snapshots(cluster):
    for value in "ab":
        cluster.time_out("n1")
        assert cluster.state(cluster.find_leader()).role is cluster.state(cluster.wait_for_leader()).role
        cluster.put("x", value)
        assert cluster.get("x") == value
        cluster.take_snapshot("n2")


def elect(cluster):
    for server in ("n1", "n2", "n3", "n1"):
        cluster.put("x", server)
        assert cluster.state(cluster.elect(server)).role is Role.LEADER


def add_and_remove(cluster):
    cluster.join("n4")
    assert cluster.add("n4").servers == ("n1", "n2", "n3", "n4") == cluster.members()
    assert cluster.remove("n1").servers == ("n2", "n3", "n4") == cluster.members()


SCENARIOS = [put_and_read, put_and_read_in_three_threads, wait_for_all, transfer, change_members]
SCENARIOS += [find_leaders_and_take_snapshots, elect, add_and_remove]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seeds", [3, pytest.param(100, marks=pytest.mark.soak)])
@pytest.mark.parametrize("profile", PROFILES)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_sound_servers_pass_a_scenario_under_faults(scenario, profile, seeds):
    first = random.SystemRandom().randrange(1_000_000)
    for seed in range(first, first + seeds):
        print("seed", seed)
        options = SERVER_OPTIONS if seed % 2 else Options()
        with SimulatedCluster(timing=Timing(), seed=seed, options=options, remember=False) as cluster:
            with cluster.faults(profile):
                scenario(cluster)


@pytest.fixture
def led():
    """A cluster with real timers, in which n1 has written x."""
    with SimulatedCluster(timing=Timing()) as cluster:
        cluster.elect("n1")
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        yield cluster


def crash_n1_before_it_hears_a_reply(cluster):
    cluster.crash_after(events.MessageSent, lambda event: event.server == "n1")


def test_a_read_at_a_leader_that_crashes_goes_to_the_next_leader_without_waiting_for_the_dead_one(led):
    crash_n1_before_it_hears_a_reply(led)
    assert led.read("x") == "1" and "n1" not in led.running and led.now < 5


@pytest.mark.parametrize("in_a_thread", [False, True])
def test_a_read_via_a_server_that_crashes_says_so_and_its_caller_goes_on(led, in_a_thread):
    def read_twice():
        with pytest.raises(OutcomeUnknown, match="n1 has crashed before it answered"):
            led.read("x", via="n1")
        return led.read("x")

    crash_n1_before_it_hears_a_reply(led)
    assert (led.begin(read_twice).result() if in_a_thread else read_twice()) == "1"


def test_a_server_may_crash_in_the_very_step_of_the_caller(led):
    led.crash_after(events.TransferBegan)
    with pytest.raises(OutcomeUnknown, match="n1 has crashed"):
        led.transfer("n2")
    assert led.read("x") == "1"


def test_the_end_of_the_cluster_ends_a_thread_whose_server_has_just_crashed(cluster):
    cluster.elect("n1")
    cluster.isolate("n1")
    went_on = []

    def read():
        with suppress(OutcomeUnknown):
            cluster.read("x", via="n1")
        went_on.append(True)

    cluster.begin(read)
    cluster.run_for(0.01)
    cluster.crash("n1")
    cluster.stop()
    assert not went_on


@pytest.mark.parametrize("call", [lambda cluster: cluster.read("x"), lambda cluster: cluster.put("x", "2")])
def test_a_request_waits_for_the_end_of_a_transfer(led, call):
    led.network.hold("n1", "n2", lambda message: isinstance(message, TimeoutNow))
    transferring = led.begin(lambda: led.transfer("n2"))
    led.run_until_event(events.TransferBegan)
    call(led)
    assert isinstance(transferring.exception(), OutcomeUnknown)


def test_a_crashed_server_is_not_accused_of_a_forgotten_wake_up(led):
    led.run_for(0.01)
    node = led.node("n1")
    led.crash("n1")
    with node.monitor.lock:
        replication.append_command(node.state, b"x")  # work for threads that have died in their sleep


def test_without_faults_a_wait_for_a_server_that_the_scenario_has_crashed_says_so(led):
    led.crash("n3")
    led.wait_until_applied_everywhere()
    with pytest.raises(NotRunning, match="n3 is down"):
        led.wait_until_applied_everywhere(["n1", "n2", "n3"])


def test_a_server_that_the_faults_have_crashed_is_named_as_such_and_can_still_be_crashed(led):
    with led.faults():
        led.run_until(lambda: led.random_faults.to_be_restarted, "a server crashes")
        (down,) = led.random_faults.to_be_restarted
        with pytest.raises(NotRunning, match=f"the faults have crashed {down}, and will restart it"):
            led.state(down)
        led.crash(down)
        assert down not in led.running and not led.random_faults.to_be_restarted


@pytest.mark.parametrize("call", [lambda cluster: cluster.transfer("n9"), lambda cluster: cluster.change_members("n9")])
def test_a_mistyped_name_is_rejected_at_once_under_faults(led, call):
    with led.faults(), pytest.raises(NotRunning, match="there is no server 'n9'"):
        call(led)


@pytest.fixture
def no_fault_comes(monkeypatch):
    """Leave it to the test to cause the faults in a block."""
    monkeypatch.setattr(Chaos, "start", lambda chaos: None)


def test_under_faults_elect_outlasts_a_long_partition(led, no_fault_comes):
    with led.faults():
        led.cut_one_way(links_between([["n1"], ["n2"], ["n3"]]))
        led.begin(lambda: led.run_for(led.patience / 2) or led.heal())
        assert led.elect("n2") == "n2"


def test_under_faults_a_write_spends_no_patience_on_a_server_that_has_crashed(led, no_fault_comes):
    with led.faults("mixed"):
        crash_n1_before_it_hears_a_reply(led)
        began = led.now
        led.put("x", "2")
        assert "n1" not in led.running and led.now - began < 3


def crashes_in(cluster, seconds):
    before = cluster.stream.counts["Crashed"]
    cluster.run_for(seconds)
    return cluster.stream.counts["Crashed"] - before


NO_PROGRESS = {
    "crashes": {"between_crashes": 0.001, "longest_downtime": 0.001},
    "losses": {"between_crashes": 0.05, "weather": replace(chaos.HOSTILE_PROFILE.weather, loss=1.0)},
}


@pytest.mark.timeout(300)
@pytest.mark.parametrize("faults", NO_PROGRESS)
@pytest.mark.parametrize("call", [lambda cluster: cluster.put("x", "2"), lambda cluster: cluster.elect("n2")])
def test_faults_that_allow_no_progress_pause_until_the_method_has_its_result(led, monkeypatch, faults, call):
    """§5.6."""
    monkeypatch.setattr(chaos, "HOSTILE_PROFILE", replace(chaos.HOSTILE_PROFILE, **NO_PROGRESS[faults]))
    led.patience = 4
    with led.faults():
        assert crashes_in(led, 0.5)
        began = led.now
        call(led)
        assert led.now - began > led.patience / 2
        assert crashes_in(led, 0.5) and led.network.weather == chaos.HOSTILE_PROFILE.weather


def test_a_cluster_that_makes_no_progress_without_faults_either_still_fails_and_the_faults_go_on(led):
    for sender, receiver in links_between([["n1"], ["n2"], ["n3"]]):
        led.network.hold(sender, receiver)
    led.patience = 4
    with led.faults():
        with pytest.raises(TimeoutError):
            led.elect("n2")
        assert crashes_in(led, 10)


def make_a_method_late(cluster):
    cluster.patience = 2
    with pytest.raises(TimeoutError):
        cluster.keep_trying(lambda attempt: cluster.run_until(lambda: False, "never", attempt.timeout))
    cluster.run_for(1)


def test_a_pause_leaves_the_weather_that_the_scenario_has_set_in_the_block(led):
    led.patience = 4
    with led.faults():
        weather = led.network.weather = Weather(loss=1.0)
        with pytest.raises((OutcomeUnknown, TimeoutError)):
            led.put("x", "2")
        led.run_for(1)
        assert led.network.weather is weather
    assert led.network.weather == Weather()


def test_a_pause_and_its_end_are_events_in_a_trace_that_can_be_drawn_and_checked(say, tmp_path):
    lines, servers = io.StringIO(), ["n1", "n2", "n3"]
    with SimulatedCluster(timing=Timing(), trace=TraceWriter(lines, servers)) as cluster, cluster.faults():
        make_a_method_late(cluster)
    (tmp_path / "paused.trace").write_bytes(lines.getvalue().encode())
    records = read_trace(tmp_path / "paused.trace").records
    paused, resumed = (record for record in records if type(record).__name__.startswith("Faults"))
    assert (type(paused).__name__, type(resumed).__name__) == ("FaultsPaused", "FaultsResumed")
    assert 1 <= paused.when < 2 <= resumed.when
    commands = ["check-trace paused.trace", "diagram paused.trace", "diagram paused.trace --text"]
    assert [say(command).code for command in commands] == [0, 0, 0]


def settings_of(cluster):
    return cluster.network.weather, cluster.scheduler.policy.tendencies, cluster.disks["n1"].behaviour


def test_after_a_pause_the_inner_of_two_blocks_has_its_settings_again(led, no_fault_comes):
    with led.faults():
        led.run_for(0.01)  # the outer block then notices the end of the pause later or sooner, by chance
        for _ in range(5):
            with led.faults("mixed"):
                inner = settings_of(led)
                make_a_method_late(led)
                assert settings_of(led) == inner


def test_a_block_that_begins_during_a_pause_does_not_leave_the_outer_one_calm(led, no_fault_comes):
    with led.faults():
        outer, late = settings_of(led), led.begin(lambda: make_a_method_late(led))
        led.run_for(1.5)
        with led.faults("mixed"):
            late.result()
        led.run_for(1)
        assert settings_of(led) == outer


def test_an_inner_block_restores_the_weather_that_the_scenario_has_set_in_the_outer_one(led, no_fault_comes):
    with led.faults():
        weather = led.network.weather = Weather(loss=0.5)
        with led.faults():
            pass
        assert led.network.weather is weather


def test_of_two_blocks_that_overlap_the_later_one_keeps_its_settings_and_then_restores_the_first(led, no_fault_comes):
    def first_block():
        with led.faults():
            led.run_for(1)

    before, first = settings_of(led), led.begin(first_block)
    led.run_for(0.5)
    with led.faults("mixed"):
        later = settings_of(led)
        first.result()
        assert settings_of(led) == later
    assert settings_of(led) == before


def test_a_short_timeout_does_not_pause_the_faults(led):
    for sender, receiver in links_between([["n1"], ["n2"], ["n3"]]):
        led.network.hold(sender, receiver)
    for server in led.servers:
        led.restart(server)
    with led.faults():
        led.begin(lambda: led.read("x", timeout=1))  # it waits longer than that for a leader
        led.run_for(1)
        assert crashes_in(led, 10)


def test_a_failed_election_blames_the_log_only_if_another_one_is_more_up_to_date(cluster):
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n3")
    with pytest.raises(TimeoutError, match="n3 is candidate in term") as raised:
        cluster.elect("n3")
    assert "up-to-date" not in str(raised.value)
    cluster.put("x", "1")
    with pytest.raises(TimeoutError, match="n3 was not elected; its log is less up-to-date than that of n1 and n2"):
        cluster.elect("n3")


def run_until_n1_is_down(cluster):
    while "n1" in cluster.running:  # a crash is no event of a server, so `run_until` may miss it
        cluster.run_for(0.001)


def test_a_cluster_of_one_keeps_its_server_if_that_is_down_when_another_is_added():
    with SimulatedCluster(["n1"], timing=Timing()) as cluster:
        cluster.join("n2")
        with cluster.faults():
            run_until_n1_is_down(cluster)
            assert cluster.add("n2").servers == ("n1", "n2")


def test_it_also_keeps_a_server_that_the_scenario_has_crashed():
    with SimulatedCluster(["n1"], timing=Timing()) as cluster:
        cluster.join("n2")
        cluster.crash("n1")
        cluster.begin(lambda: cluster.run_for(1) or cluster.restart("n1"))
        assert cluster.add("n2").servers == ("n1", "n2")


def test_the_members_include_a_server_that_the_faults_have_crashed():
    with SimulatedCluster(["n1"], timing=Timing()) as cluster, cluster.faults():
        run_until_n1_is_down(cluster)
        assert cluster.members() == ("n1",)
