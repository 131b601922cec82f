"""Programs give the clusters methods of their own, and change their limits."""

from bdb import BdbQuit
from unittest.mock import Mock

import pytest
from processes import ROOT, run_code

from raft_threads import SERVER_OPTIONS, NotExecuted, NotLeader, OutcomeUnknown, Timing
from raft_threads.learn.clusters.cluster import NotRunning, check_running
from raft_threads.learn.clusters.leader_search import Searchable, find_leader
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.simulation.client import client_of
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.timings import PATIENT
from raft_threads.learn.simulation.world import World
from raft_threads.state_machine import KeyValueStore


class OnAnyPorts(LocalCluster):
    """Leaves the default ports to others, since tests run at the same time."""

    def __init__(self, **details):
        super().__init__(first_port=0, **details)


@pytest.mark.parametrize("kind", [SimulatedCluster, OnAnyPorts])
def test_a_cluster_does_not_call_a_programs_own_methods_that_have_obvious_names(kind):
    class Mine(kind):
        find_leader = ask_leader = leadership = check_known = check_running = Mock(side_effect=AssertionError)

    with Mine() as cluster:
        cluster.elect("n1")
        cluster.restart("n3")
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        assert cluster.read("x") == "1"
        assert cluster.wait_for_leader() in cluster.members()


def own_cluster(base, cluster, names):
    """Return an object of a program's own class, which has only these names of `cluster`."""
    members = {name: property(lambda _, name=name: getattr(cluster, name)) for name in names.split()}
    return type("Mine", (base,), members)()


@pytest.mark.parametrize("base", [object, Searchable])
def test_the_search_for_a_leader_times_out_in_a_cluster_that_has_only_the_names_of_0_8_1(simulated, base):
    cluster = simulated()
    mine = own_cluster(base, cluster, "servers timing patience election statuses look delivers run_until")
    cluster.crash("n1")
    cluster.crash("n2")
    with pytest.raises(TimeoutError, match="A majority must be running"):
        find_leader(mine)


@pytest.mark.parametrize("base", [object, World])
def test_a_client_works_in_a_world_that_has_only_the_names_of_0_8_1(simulated, base):
    cluster = simulated()
    mine = own_cluster(base, cluster, "servers scheduler network running dice address_of")
    cluster.elect("n3")
    cluster.crash("n1")
    client = client_of(mine)
    client.put("x", "1")
    assert client.get("x") == "1"

    cluster.crash("n2")
    with pytest.raises((NotExecuted, OutcomeUnknown)):
        client.put("x", "2")
    with pytest.raises(NotRunning, match="n1 is down"):
        check_running(mine, "n1")


def test_a_program_can_limit_how_often_a_leader_is_asked(simulated, monkeypatch):
    cluster = simulated()
    leader = cluster.node(cluster.elect("n1"))
    leader.transfer_leadership = Mock(side_effect=NotLeader(None))
    monkeypatch.setattr("raft_threads.learn.clusters.cluster.ATTEMPTS", 3)
    with pytest.raises(NotLeader):
        cluster.transfer("n2")
    assert leader.transfer_leadership.call_count == 3

    cluster.execute = Mock(side_effect=NotLeader(None))
    with pytest.raises(NotLeader):
        cluster.get("x")
    assert cluster.execute.call_count == 3


def test_the_functions_of_a_cluster_can_still_be_called_as_methods(simulated):
    cluster = simulated()
    cluster.elect("n1")
    assert cluster.leadership().leaders() == ["n1"]
    assert cluster.ask_leader(str.upper, may_repeat=True) == "N1"
    for check in (cluster.check_known, cluster.check_running):
        with pytest.raises(KeyError, match="there is no server 'n9'"):
            check("n9")


def test_by_default_one_time_out_still_wins_against_a_live_leader_and_without_pre_votes():
    with SimulatedCluster(options=SERVER_OPTIONS) as cluster:
        cluster.put("x", "1", cluster.elect("n1"))
        cluster.wait_until_applied_everywhere()
        cluster.time_out("n2")
        cluster.run_for(0.003)
        assert cluster.state("n2").extensions.told_to_stand and cluster.status_of("n2").role == "leader"


@pytest.mark.parametrize("kind", [SimulatedCluster, OnAnyPorts])
def test_a_subclass_may_elect_a_leader_when_it_is_asked_to_wait_for_one(kind):
    class OnDemand(kind):
        def wait_for_leader(self, among=None, timeout=None):
            return self.elect(next(iter(self.running)))

    with OnDemand(timing=PATIENT) as cluster:
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        cluster.crash("n1")
        assert cluster.read("x") == "1"


def test_a_subclass_that_only_wraps_wait_for_leader_is_still_served_by_a_majority():
    class Wrapping(SimulatedCluster):
        def wait_for_leader(self, among=None, timeout=None):
            return super().wait_for_leader(among, timeout)

    with Wrapping(timing=Timing()) as cluster:
        cluster.isolate("n3")
        cluster.run_for(2)
        cluster.restart(cluster.find_leader())
        cluster.put("x", "1")
        assert cluster.read("x") == "1"


def test_a_programs_own_store_may_call_an_absent_key_an_error(simulated):
    class Strict(KeyValueStore):
        def query(self, query):
            return b'{"ok": false, "error": "no such key", "value": null}'

        apply = query

    cluster = simulated(state_machine=Strict)
    cluster.elect("n1")
    assert cluster.read("x") is None and cluster.get("x") is None


def writes_after_waiting(self, among=None, timeout=None):
    leader = SimulatedCluster.wait_for_leader(self, among, timeout)
    self.put("x", "1")
    return leader


@pytest.mark.parametrize("method", [writes_after_waiting, Mock(side_effect=AssertionError), lambda self, among: None])
def test_a_wait_for_leader_that_expects_no_call_from_us_does_no_harm(method):
    with type("Mine", (SimulatedCluster,), {"wait_for_leader": method})(timing=Timing()) as cluster:
        cluster.put("x", "1")
        cluster.isolate(cluster.find_leader())
        assert cluster.read("x") == "1"


@pytest.mark.parametrize("kind", [SimulatedCluster, OnAnyPorts])
@pytest.mark.parametrize("error", [RuntimeError, pytest.fail.Exception, SystemExit])
def test_a_write_succeeds_however_a_programs_own_wait_for_leader_gives_up(kind, error):
    class Impatient(kind):
        wait_for_leader = Mock(side_effect=error("there is no leader"))

    with Impatient(timing=Timing()) as cluster:
        cluster.put("x", "1")
        assert cluster.read("x") == "1"


@pytest.mark.parametrize("error", [KeyboardInterrupt, BdbQuit])
def test_the_user_can_leave_during_a_programs_own_wait_for_leader(error):
    class Interrupted(SimulatedCluster):
        wait_for_leader = Mock(side_effect=error)

    with Interrupted(timing=Timing()) as cluster, pytest.raises(error):
        cluster.put("x", "1")


def test_a_failure_of_the_simulation_is_not_lost_in_a_programs_own_wait_for_leader():
    class Wrapping(SimulatedCluster):
        def wait_for_leader(self, among=None, timeout=None):
            return super().wait_for_leader(among, timeout)

    with Wrapping(timing=Timing()) as cluster:
        cluster.scheduler.spawn("faulty", lambda: 1 / 0)
        with pytest.raises(ZeroDivisionError):
            cluster.put("x", "1")


def test_a_programs_own_shell_neither_waits_for_a_pipe_nor_loses_its_help():
    code = """
import os, sys
sys.path.insert(0, {helpers!r})
reader, writer = os.pipe()
os.dup2(reader, 0)
from shells import *

class Mine(ClusterShell):
    def help_put(self):
        print("my help")

with ExitStack() as cleanup:
    show = StillShow(StillStage("fast"), 3, 1, cleanup)
    cleanup.callback(show.stage.close)
    show.stage.open()
    shell = Mine(show, show.start_cluster(show.timing))
    shell.use_rawinput = True
    shell.cmdqueue = ["help put", "quit"]
    shell.cmdloop()
"""
    assert "my help" in run_code(code.format(helpers=str(ROOT / "tests" / "helpers"))).stdout
