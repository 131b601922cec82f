"""`with cluster.faults():` gives a scenario the faults of a seed, and repairs them at its end."""

import random
from contextlib import suppress

import pytest

from raft_threads import NotExecuted, OutcomeUnknown, Timing
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.network import Weather

FAULTS = ("Crashed", "LinksCut", "DiskFault", "SnapshotTaken", "MessageLost", "Stalled", "TransferBegan")


class Tickets:
    """Not a key-value store."""

    def __init__(self):
        self.last = 0

    def apply(self, command):
        self.last += 1
        return b"%d" % self.last

    def capture(self):
        return [b"%d" % self.last]

    def restore(self, records):
        (self.last,) = map(int, records)

    def check(self, records):
        pass


class Forgetful(Tickets):
    snapshots_are_tested = True  # or the server itself would notice that nothing is left

    def restore(self, records):
        super().restore(records)
        self.last = 0


class OnlyApplies:
    def apply(self, command):
        return command


def cluster_of(machine, seed=None):
    seed = random.SystemRandom().randrange(1_000_000) if seed is None else seed
    print("seed", seed)
    return SimulatedCluster(state_machine=machine, timing=Timing(), seed=seed, remember=False)


def faults_so_far(cluster):
    return [cluster.stream.counts[kind] for kind in FAULTS]


def take_tickets(cluster, until):
    client, tickets = cluster.client(), []
    while not until():
        with suppress(NotExecuted, OutcomeUnknown):
            tickets.append(client.execute(b"take"))
    return tickets


def is_whole(cluster):
    is_up = all(server in cluster.running and cluster.node(server).failure is None for server in cluster.servers)
    return is_up and not cluster.network.cut_links()


def test_the_block_has_every_kind_of_fault_and_none_comes_after_it():
    with cluster_of(Tickets) as cluster:
        weather = cluster.network.weather = Weather(2_000_000, 2_000_000)
        behaviour = cluster.disks["n1"].behaviour = DiskBehaviour(1000, 1000)
        with cluster.faults():
            tickets = take_tickets(cluster, until=lambda: all(faults_so_far(cluster)))
        before = faults_so_far(cluster)
        assert is_whole(cluster) and len(set(tickets)) == len(tickets)
        cluster.run_for(10)
        assert faults_so_far(cluster) == before and cluster.members() == ("n1", "n2", "n3")
        assert cluster.network.weather is weather and cluster.disks["n1"].behaviour is behaviour


def test_the_faults_find_a_restore_that_forgets():
    with pytest.raises(InvariantViolation, match="the state machines differ"), cluster_of(Forgetful) as cluster:
        with cluster.faults():
            take_tickets(cluster, until=lambda: cluster.now > 200)


@pytest.mark.parametrize("profile", ["hostile", "mixed", "figure-2"])
def test_a_state_machine_needs_only_apply_and_the_seed_decides_the_faults(profile):
    def fingerprint(seed):
        with cluster_of(OnlyApplies, seed) as cluster:
            with cluster.faults(profile):
                take_tickets(cluster, until=lambda: cluster.now > 2)
            assert cluster.client(timeout=60).execute(b"echo") == b"echo"
            return cluster.scheduler.fingerprint

    assert fingerprint(1) == fingerprint(1) != fingerprint(2)


def test_the_blocks_own_exception_is_followed_by_the_repair_too():
    with cluster_of(Tickets) as cluster:
        with pytest.raises(ZeroDivisionError), cluster.faults():
            cluster.run_until(lambda: not is_whole(cluster), "there is a fault")
            raise ZeroDivisionError
        assert is_whole(cluster)


def test_a_cluster_that_could_never_replace_a_leader_is_rejected(cluster):
    with pytest.raises(ValueError, match=r"pass timing=raft_threads.Timing\(\)"), cluster.faults():
        pass


@pytest.mark.parametrize("profile", ["aimed", "hostil"])
def test_a_profile_that_a_block_cannot_have_is_rejected(profile):
    with cluster_of(Tickets) as cluster, pytest.raises(ValueError, match="the faults of mixed, hostile, figure-2"):
        with cluster.faults(profile):
            pass
