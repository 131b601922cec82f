"""A simulated disk has the files of a real server, and a crash takes from it what was not synced (§5.5, §7)."""

import random
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from bare_simulation import simulation
from snapshots import (
    CURRENT_TERM,
    files_in,
    indexes,
    log_from,
    metadata_of,
    records_of,
    replace_log,
    take_snapshot,
)
from storage_lives import Promised, check, live

from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour, SimulatedDisk
from raft_threads.learn.simulation.policies import CALM, MILLISECOND, Policy, Tendencies
from raft_threads.learn.simulation.scheduler import Group, Scheduler
from raft_threads.server.events import events
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.storage.log_format import read_log
from raft_threads.state import Unsaved


def new_disk(seed: int = 1) -> tuple[SimulatedDisk, FileStorage]:
    """Return a disk whose server has started with this thread only, and has saved its term."""
    disk = SimulatedDisk(Scheduler(Policy(CALM, random.Random(1))), "n1", random.Random(seed))
    storage = disk.open()
    storage.load()
    disk.scheduler.main.group = Group("n1")
    storage.save(Unsaved((CURRENT_TERM, None)))
    return disk, storage


def test_a_crash_at_any_time_loses_nothing_that_was_promised() -> None:
    """§5.5: the server crashes in the midst of its life, and again while it starts."""
    starts: set[int] = set()
    for seed in range(120):
        with simulation(seed) as world:
            disk = SimulatedDisk(world.scheduler, "n1", random.Random(seed))
            disk.behaviour = DiskBehaviour(0, 5 * MILLISECOND)
            promises = [Promised()]
            for step, longest in (
                (lambda: live(disk.open(), promises.append), 0.2),
                (lambda: disk.open().load(), 0.02),
            ):
                world.mortal.Thread(target=step, name="n1").start()
                world.time.sleep(random.Random(f"{seed} {longest}").uniform(0, longest))
                world.scheduler.kill(world.group)
                disk.crash()
            storage = disk.open()
            saved = storage.load()
            assert disk.entries() == list(saved.entries)
            check(storage, saved, promises[-1])
            starts.add(saved.start.last_included_index if saved.start is not None else 0)
    assert starts == {0, 4, 6, 10, 11, 12}


def test_a_real_directory_has_the_same_files(tmp_path: Path) -> None:
    """Whatever was saved, there and here."""
    disk = SimulatedDisk(Scheduler(Policy(CALM, random.Random(1))), "n1", random.Random(1))
    live(disk.open(), lambda promised: None)
    storage = FileStorage(tmp_path, "raft", "n1")
    live(storage, lambda promised: None)
    storage.close()
    real = files_in(tmp_path)
    real["server"] = disk.read("server")  # it names another cluster
    assert {name: disk.read(name) for name in disk.files} == real


def killed_during(step: Callable[[FileStorage], object], seed: int) -> tuple[bool, list[int]]:
    """Return whether there is a snapshot, and which entries the log holds, if the server crashes in `step`'s midst.

    It had entries 1 to 3, and a snapshot up to 2 that was written, but did not count yet.
    """
    with simulation(seed) as world:
        disk = SimulatedDisk(world.scheduler, "n1", random.Random(seed))
        storage = disk.open()
        storage.load()
        storage.save(Unsaved((CURRENT_TERM, None), entries=log_from(1, 1, 1, 1)))
        storage.write_snapshot(metadata_of(2, 1), records_of(2))
        disk.behaviour = DiskBehaviour(MILLISECOND, MILLISECOND)
        world.mortal.Thread(target=step, args=(storage,)).start()
        world.time.sleep(0.0005)
        world.scheduler.kill(world.group)
        disk.crash()
        log = read_log(disk.read("log").splitlines(keepends=True), CURRENT_TERM)
        return disk.start() is not None, indexes(log.entries)


def test_a_rename_that_a_crash_interrupts_has_happened_or_not() -> None:
    """docs/storage-format.md: of a snapshot that is adopted, and of a log that is replaced."""
    adopted = {str(killed_during(lambda storage: storage.adopt_written(), seed)) for seed in range(20)}
    assert adopted == {"(False, [1, 2, 3])", "(True, [1, 2, 3])"}
    replaced = {str(killed_during(lambda storage: replace_log(storage, log_from(1, 1)), seed)) for seed in range(20)}
    assert replaced == {"(False, [1, 2, 3])", "(False, [1])"}


def test_a_crash_tears_the_entries_that_are_being_written_at_any_byte() -> None:
    """§5.5: none, some or all of them survive, and those that were saved before always do."""
    outcomes: Counter[str] = Counter()
    for seed in range(60):
        with simulation(seed) as world:
            disk = SimulatedDisk(world.scheduler, "n1", random.Random(seed))
            storage = disk.open()
            storage.load()
            storage.save(Unsaved((CURRENT_TERM, None), entries=log_from(1, 1)))
            disk.behaviour = DiskBehaviour(MILLISECOND, MILLISECOND)
            world.mortal.Thread(target=storage.save, args=(Unsaved(entries=log_from(2, 1, 1)),)).start()
            world.time.sleep(0.0005)
            world.scheduler.kill(world.group)
            disk.crash()
            saved = disk.open().load()
        assert saved.entries[0] == log_from(1, 1)[0]
        outcomes[f"{len(saved.entries)} entries{', and a torn one' if saved.notes else ''}"] += 1
    assert set(outcomes) == {"1 entries", "1 entries, and a torn one", "2 entries, and a torn one", "3 entries"}


def test_entries_are_saved_while_a_snapshot_is_written() -> None:
    """§7: other threads run between its records."""
    with simulation(1, Tendencies(preempt=0.3)) as world:
        disk = SimulatedDisk(world.scheduler, "n1", random.Random(1))
        storage = disk.open()
        storage.load()
        storage.save(Unsaved((CURRENT_TERM, None)))
        seen: set[int] = set()

        def records() -> Iterator[bytes]:
            for record in records_of(200):
                seen.add(len(disk.entries()))
                yield record

        def save() -> None:
            for index in range(1, 31):
                storage.save(Unsaved(entries=log_from(index, 1)))

        def write() -> None:
            storage.write_snapshot(metadata_of(200, 1), records())

        threads = [world.mortal.Thread(target=each) for each in (save, write)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(seen) > 5 and len(disk.entries()) == 30
        assert storage.adopt_written()


@pytest.mark.parametrize(
    "behaviour, words", [(DiskBehaviour(full=True), "the disk is full"), (DiskBehaviour(failing=True), "fsync failed")]
)
def test_a_full_or_broken_disk_fails_for_good(behaviour: DiskBehaviour, words: str) -> None:
    """After a failed fsync no server knows what the disk holds. A restarted server tries again."""
    disk, storage = new_disk()
    disk.behaviour = behaviour
    with pytest.raises(StorageError, match=words):
        storage.write_snapshot(metadata_of(3, 1), records_of(3))
    with pytest.raises(StorageError, match=words):
        storage.save(Unsaved(entries=log_from(1, 1)))
    disk.behaviour = DiskBehaviour()
    with pytest.raises(StorageError, match=words):
        storage.save(Unsaved(entries=log_from(1, 1)))
    storage = disk.open()
    storage.load()
    take_snapshot(storage, 3, 1, [])


def test_a_slow_disk_takes_its_time() -> None:
    """Once for entries that are appended, and once for a file that is replaced."""
    disk, storage = new_disk()
    disk.behaviour = DiskBehaviour(5 * MILLISECOND, 5 * MILLISECOND)
    storage.save(Unsaved(entries=log_from(1, 1)))
    assert disk.scheduler.now_ns == 5 * MILLISECOND
    storage.save(Unsaved((CURRENT_TERM + 1, None)))
    assert disk.scheduler.now_ns == 10 * MILLISECOND


def test_a_server_whose_fsync_fails_stops_for_good_and_the_others_go_on() -> None:
    """Fig. 2; until it is started again with a good disk."""
    with SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.disks["n3"].behaviour = DiskBehaviour(failing=True)
        cluster.put("x", "1")
        stopped = cluster.run_until_event(events.Stopped)
        assert (stopped.server, stopped.failure) == ("n3", "cannot write to data directory n3: fsync failed")
        cluster.put("x", "2")
        cluster.disks["n3"].behaviour = DiskBehaviour()
        cluster.crash("n3")
        cluster.restart("n3")
        cluster.wait_until_applied_everywhere()
        assert cluster.running["n3"].store.items == {"x": "2"}
