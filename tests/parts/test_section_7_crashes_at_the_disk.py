"""A crash at any point while files are written, adopted or converted loses nothing that was promised (§7, §5.5)."""

from dataclasses import replace
from pathlib import Path

import pytest
from power_failures import Killed, PowerFailures, disk_with, storage_on
from snapshots import CURRENT_TERM, files_in, log_from
from storage_lives import Promised, check, live

from raft_threads.learn.simulation.disk import SimulatedDisk
from raft_threads.log import COMMAND, LogEntry
from raft_threads.state import Unsaved

RELEASED = Path(__file__).resolve().parent.parent / "released"


def check_on(disk: SimulatedDisk, promised: Promised) -> None:
    """Start from `disk`, and see that nothing is lost."""
    storage = storage_on(disk)
    check(storage, storage.load(), promised)


def check_every_power_failure() -> int:
    """Go through a server's life; return after how many different power failures nothing was lost."""
    failures = PowerFailures(disk_with({}))
    live(failures.open(), failures.promise)
    for files, promised in failures.left:
        disk = disk_with(dict(files))
        check_on(disk, promised)
        assert disk.files.keys() - {"log.torn"} == {"server", "term_and_vote", "log"} | (
            {"snapshot"} & dict(files).keys()
        )
    return len(failures.left)


@pytest.mark.rule("S7.4")
def test_a_power_failure_between_any_two_steps_loses_nothing_that_was_promised() -> None:
    """§7: each file is written, synced, renamed, and its name synced, in this order; then the log is cut.

    docs/storage-format.md: the next start removes unfinished files, which may be large.
    """
    assert check_every_power_failure() > 50


def test_a_power_failure_while_entries_are_replaced_leaves_no_half_of_an_old_one() -> None:
    """§5.3: the conflicting entries are deleted on disk, too, before the new ones are written."""
    old = [LogEntry(index, 1, COMMAND, b"long" * 20) for index in (1, 2, 3)]
    disk = disk_with({})
    storage = storage_on(disk)
    storage.load()
    storage.save(Unsaved((CURRENT_TERM, None), entries=old))
    failures = PowerFailures(disk)
    storage = failures.open()
    storage.load()
    storage.save(Unsaved(entries=log_from(2, 2)))
    entries = [storage_on(disk_with(dict(files))).load().entries for files, _ in failures.left]
    assert {len(each) for each in entries} == {1, 2, 3}
    assert all(each[0] == old[0] and each[1:] in ([], old[1:], [*log_from(2, 2)]) for each in entries)


def kill_and_restart(steps: int) -> PowerFailures:
    """Kill the server after `steps` steps of its life, and start it again with the files as they are.

    Returns what a power failure during the new start may leave. If its life was shorter than that, that is nothing.
    """
    failures = PowerFailures(disk_with({}), steps)
    try:
        live(failures.open(), failures.promise)
    except Killed:
        storage = failures.open()
        check(storage, storage.load(), failures.promised)
    return failures


@pytest.mark.parametrize("stride", [17, pytest.param(1, marks=pytest.mark.soak)])
def test_a_power_failure_during_the_start_after_a_kill_loses_nothing_either(stride: int) -> None:
    """§5.5: what the killed server did may not be durable yet when the log is cut; the repair may be cut short, too."""
    met, steps = {}, 0
    while (failures := kill_and_restart(steps)).left:
        steps += stride
        for files, promised in failures.left.keys() - met.keys():
            check_on(disk_with(dict(files)), promised)
        met.update(failures.left)
    assert steps > 100 and len(met) > 100 / stride


@pytest.mark.parametrize(
    "directory, more",
    [
        ("format-2-before-a-snapshot", {}),
        ("format-2", {}),
        ("format-2", {"failed": b""}),
        ("format-3", {"log.new": b"half a", "snapshot.written": b"half a snapshot"}),
    ],
)
def test_a_power_failure_while_a_start_converts_or_repairs_files_loses_nothing(
    directory: str, more: dict[str, bytes]
) -> None:
    """docs/storage-format.md: an older format, a write that failed, files that were not finished, a torn last line."""
    files = {**files_in(RELEASED / directory), **more}
    whole = storage_on(disk_with(files)).load()
    files["log"] += b"1234abcd "
    failures = PowerFailures(disk_with(files))
    failures.open().load()
    for left, _ in failures.left:
        saved = storage_on(disk_with(dict(left))).load()
        assert replace(saved, notes=()) == replace(whole, notes=())
    assert len(failures.left) > 10
