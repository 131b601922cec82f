"""docs/your-own.md: lazy records may hold a lock or a transaction until the server has read or closed them (§7)."""

import errno
import random
import sqlite3
import threading
import weakref
from contextlib import suppress
from dataclasses import replace

import pytest
from doubles import Background, Gate
from own_programs import Counter, failure_of, serving
from processes import wait_until
from raw_sockets import PATIENCE

from raft_threads import SERVER_OPTIONS, LazyRecords, NotExecuted, OutcomeUnknown, Timing
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.primitives import Clock
from raft_threads.server.network.client_messages import TakeSnapshot
from raft_threads.server.safeguards.checked_machine import CheckedMachine, NoSnapshot, StateMachineError
from raft_threads.server.storage.interface import StorageError


class Exclusive(Counter):
    """It keeps its generators, so that only `close` or their end runs `finally`, and not the loss of a reference."""

    is_open = False

    def __init__(self, pause=lambda where: None, overlaps=None):
        self.pause, self.overlaps, self.generators = pause, [] if overlaps is None else overlaps, []

    def capture(self):
        self.overlaps += ["capture"] * self.is_open
        self.pause("capture")
        self.is_open = True
        self.generators.append(self.records(b"%d" % self.total))
        return LazyRecords(self.generators[-1])

    def records(self, total):
        try:
            yield total
            self.pause("records")
            yield b"the end"
        finally:
            self.is_open = False

    def restore(self, records):
        self.overlaps += ["restore"] * self.is_open
        super().restore(records)


class InATransaction(Exclusive):
    """SQLite rejects a second BEGIN."""

    def __init__(self, pause):
        super().__init__(pause)
        self.database = sqlite3.connect("", check_same_thread=False, isolation_level=None)
        weakref.finalize(self, self.database.close)

    def capture(self):
        self.database.execute("BEGIN")
        return super().capture()

    def records(self, total):
        try:
            yield from super().records(total)
        finally:
            self.database.execute("ROLLBACK")


@pytest.mark.parametrize("machine", [Exclusive, InATransaction])
@pytest.mark.parametrize("slow_part", ["capture", "records"])
def test_a_follower_survives_the_leaders_snapshot_in_the_middle_of_its_own(machine, slow_part):
    with SimulatedCluster(state_machine=lambda: machine(lambda where: None)) as cluster:
        cluster.elect("n1")
        client, n3 = cluster.client(), cluster.running["n3"].store
        client.execute(b"count")
        cluster.wait_until_applied_everywhere()
        cluster.partition(["n1", "n2"], ["n3"])
        client.execute(b"count")
        snapshot = cluster.take_snapshot("n1")
        n3.pause = lambda where: where == slow_part and Clock(cluster.scheduler).sleep(5)
        cluster.send(TakeSnapshot(60), "n3")
        cluster.run_for(0.1)
        n3.pause = lambda where: None

        cluster.heal()
        cluster.run_until(lambda: cluster.state("n3").log.start == snapshot, "n3 has the leader's snapshot", 4)
        cluster.wait_until_applied_everywhere()

        assert (n3.total, n3.overlaps, n3.is_open) == (2, [], False)


@pytest.mark.parametrize("run", range(6))
def test_in_any_schedule_records_are_closed_before_the_next_capture_or_restore(run):
    seed, overlaps = random.randrange(10**9), []
    print("seed", seed)
    dice = random.Random(seed)

    def machine():
        return Exclusive(lambda where: Clock(cluster.scheduler).sleep(dice.choice([0, 0.01, 0.5])), overlaps)

    options = replace(SERVER_OPTIONS, snapshot_entries=3)
    cluster = SimulatedCluster(state_machine=machine, timing=Timing(), options=options, seed=seed)
    with cluster:
        with cluster.faults():
            client = cluster.client(timeout=10)
            for _ in range(40):
                with suppress(NotExecuted, OutcomeUnknown):
                    client.execute(b"count")
        cluster.wait_until_applied_everywhere()
        cluster.run_for(10)
        assert overlaps == [] and not any(server.store.is_open for server in cluster.running.values())


def test_the_checks_close_the_records_that_they_read_only_in_part():
    machine = Exclusive()
    checked = CheckedMachine(machine)
    for step in lambda: checked.apply(b"count"), lambda: checked.restore([b"5", b"the end"]):
        step()
        assert not machine.is_open
    assert machine.overlaps == []


def test_an_error_in_closing_what_the_checks_have_read_does_not_stop_the_server():
    class Fussy(Exclusive):
        def records(self, total):
            try:
                yield from super().records(total)
            except GeneratorExit:
                raise ValueError("not at the end") from None

    assert CheckedMachine(Fussy()).apply(b"count") == b"1"


def test_a_plain_generator_is_closed_after_a_record_of_the_wrong_type():
    lock = threading.Lock()

    class Wrong(Counter):
        def capture(self):
            with lock:
                yield "text"

    checked = CheckedMachine(Wrong())
    checked.apply(b"count")
    with pytest.raises((NoSnapshot, StateMachineError), match="instead of bytes"):
        checked.capture()
    assert not lock.locked()


def test_records_are_closed_if_the_disk_fails_before_it_has_read_one(tmp_path):
    def disk_is_full(metadata, records):
        raise StorageError(errno.ENOSPC)

    with serving(tmp_path, machine := Exclusive()) as (server, client):
        client.execute(b"count")
        server.node.monitor.storage.write_snapshot = disk_is_full
        with pytest.raises(OutcomeUnknown):
            server.node.take_snapshot(PATIENCE)
        assert isinstance(failure_of(server.node), StorageError)
    assert len(machine.generators) > 3 and not machine.is_open


def test_records_are_closed_if_the_server_stops_during_capture(tmp_path):
    gate = Gate()
    with serving(tmp_path, machine := Exclusive(lambda where: gate.pass_through())) as (server, client):
        client.execute(b"count")
        gate.close()
        with pytest.raises(OutcomeUnknown):
            server.node.take_snapshot(0)
        gate.wait_until_held()
        stop = Background(server.stop)
        wait_until(lambda: server.node.monitor.stopping, "the server does not stop")
        gate.open()
        stop.result()
    assert not machine.is_open
