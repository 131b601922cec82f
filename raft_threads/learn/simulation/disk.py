"""A disk in virtual time, with the files of a real server in memory (Fig. 2).

The server's own `FileStorage` reads and writes them. A crash is a power failure: what was not synced may be lost, which
may be the end of a write, or the new name of a file.
"""

import errno
import io
import itertools
import os
import random
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from raft_threads.entry_format import BadLine
from raft_threads.learn.simulation.durations import whole_nanoseconds
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.scheduler import Scheduler
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.server.storage.durable_files import Directory
from raft_threads.server.storage.file_names import NEW_TERM_AND_VOTE
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.log_file import NEW_LOG
from raft_threads.server.storage.log_format import entries_after, read_log
from raft_threads.server.storage.snapshot_files import WRITTEN
from raft_threads.server.storage.snapshot_format import read_metadata
from raft_threads.server.storage.state_format import parse_term_and_vote

WRITE, SYNC = 30, 31


@dataclass
class DiskBehaviour:
    """How fast a disk is, and whether it fails. A test or chaos may change it at any time."""

    shortest_sync_ns: int = 0
    longest_sync_ns: int = 0
    full: bool = False
    failing: bool = False


class SimulatedFile:
    """The contents of a file, as programs read them and as they are on disk."""

    def __init__(self) -> None:
        self.contents = bytearray()
        self.on_disk = bytearray()
        # What was written since the last sync, and where. None stands for a truncation.
        self.unsynced: list[tuple[int, bytes | None]] = []

    def change(self, offset: int, data: bytes | None) -> None:
        """Write `data` at `offset`, or delete what comes after `offset`."""
        if data or offset < len(self.contents):
            _change(self.contents, offset, data)
            self.unsynced.append((offset, data))

    def sync(self) -> None:
        """Bring all changes to the disk."""
        for offset, data in self.unsynced:
            _change(self.on_disk, offset, data)
        self.unsynced.clear()

    def crash(self, dice: random.Random, bytes_written: int | None = None) -> None:
        """Lose what was not synced: any part of each write may survive, and each truncation or not."""
        for offset, data in self.unsynced:
            if data is not None:
                survive = dice.choice([0, len(data), dice.randint(0, len(data))])
                _change(self.on_disk, offset, data[: survive if bytes_written is None else bytes_written])
            elif dice.choice((True, False)):
                _change(self.on_disk, offset, None)
        self.contents = bytearray(self.on_disk)
        self.unsynced.clear()


def _change(contents: bytearray, offset: int, data: bytes | None) -> None:
    if data is None:
        del contents[offset:]
    elif data:
        contents.extend(bytes(max(0, offset - len(contents))))  # an earlier write was lost
        contents[offset : offset + len(data)] = data


class SimulatedDisk:
    """One server's disk, which survives crashes. `open` returns the storage for each start."""

    def __init__(self, scheduler: Scheduler, server: str, dice: random.Random) -> None:
        self.scheduler = scheduler
        self.server = server
        self.dice = dice
        self.behaviour = DiskBehaviour()
        # The directory, as programs see it and as it is on disk.
        self.files: dict[str, SimulatedFile] = {}
        self.files_on_disk: dict[str, SimulatedFile] = {}

    def open(self) -> FileStorage:
        """Return the storage of a server that starts."""
        return FileStorage(SimulatedDirectory(self), "simulated", self.server)

    def crash(self, bytes_written: int | None = None) -> None:
        """Lose unsynced data: any part of what was written, and any change of a name since the directory was synced.

        Of the entries that were being written, the first `bytes_written` bytes survive; None leaves that to chance.
        """
        before, after = self.files_on_disk, self.files
        self.files = {}
        for name in {**before, **after}:
            file = self.dice.choice((before.get(name), after.get(name)))
            if file is not None:
                file.crash(self.dice, bytes_written if name == "log" else None)
                self.files[name] = file
        self.files_on_disk = dict(self.files)

    # What is on disk

    def read(self, name: str) -> bytes:
        """Return what the file `name` has on disk, nothing if there is none."""
        return bytes(self.files_on_disk[name].on_disk) if name in self.files_on_disk else b""

    @property
    def term_and_vote(self) -> tuple[int, str | None]:
        """The saved current_term and voted_for."""
        return parse_term_and_vote(self.read("term_and_vote") or NEW_TERM_AND_VOTE)

    def start(self) -> SnapshotMetadata | None:
        """Return the metadata of the snapshot, None if there is none."""
        snapshot = self.read("snapshot")
        return read_metadata(io.BytesIO(snapshot).readline()) if snapshot else None

    def entries(self) -> list[LogEntry]:
        """Return the entries after the snapshot, up to the first damaged line. Of a log that is no use, return none."""
        log = io.BytesIO(self.read("log") or NEW_LOG)
        try:
            return entries_after(self.start(), read_log(log, self.term_and_vote[0]))
        except BadLine:
            return []


class SimulatedDirectory(Directory):
    """The files of a server between its start and a crash."""

    def __init__(self, disk: SimulatedDisk) -> None:
        super().__init__(Path(disk.server), self._sync_file)
        self._disk = disk
        self._scheduler = disk.scheduler
        self._numbers = itertools.count()
        self._open: dict[int, SimulatedFile] = {}
        # What threads sync now: `snapshot.written`, or another file.
        self._syncing: list[bool] = []

    def __truediv__(self, name: str) -> str:
        return f"{self.path}/{name}"  # also on Windows: a run is the same everywhere

    def write(self, name: str, pieces: Iterable[bytes]) -> None:
        """Write a new file. Other threads may run between its pieces."""
        super().write(name, map(self._after_a_point, pieces))

    def _after_a_point(self, piece: bytes) -> bytes:
        if not self._is_starting():
            self._scheduler.point(WRITE)
        return piece

    # The single steps

    def acquire(self) -> None:
        """Do nothing: a simulated server has its disk to itself."""

    def make_private(self, name: str) -> None:
        """Do nothing: a simulated disk has no other users."""

    def has(self, name: str) -> bool:
        return name in self._disk.files

    def read(self, name: str) -> BinaryIO:
        return io.BytesIO(self._find(name).contents)

    def open(self, name: str, flags: int = 0) -> int:
        if flags & os.O_TRUNC or (flags & os.O_CREAT and not self.has(name)):
            self._disk.files[name] = SimulatedFile()
        descriptor = next(self._numbers)
        self._open[descriptor] = self._find(name)
        return descriptor

    def write_at(self, descriptor: int, data: bytes | bytearray, offset: int) -> None:
        if self._disk.behaviour.full and not self._is_starting():
            raise OSError(errno.ENOSPC, "the disk is full")
        self._open[descriptor].change(offset, bytes(data))

    def truncate(self, descriptor: int, size: int) -> None:
        self._open[descriptor].change(size, None)

    def close(self, descriptor: int) -> None:
        del self._open[descriptor]

    def append(self, name: str, data: bytes) -> None:
        file = self._disk.files.setdefault(name, SimulatedFile())
        file.change(len(file.contents), data)

    def move(self, name: str, new_name: str) -> None:
        self._disk.files[new_name] = self._disk.files.pop(name)

    def remove(self, name: str) -> None:
        self._disk.files.pop(name, None)

    def sync(self) -> None:
        self._wait_for_disk()
        self._disk.files_on_disk = dict(self._disk.files)

    def _sync_file(self, descriptor: int) -> None:
        file = self._open[descriptor]
        name = next(name for name, each in self._disk.files.items() if each is file)
        if not name.endswith(".new"):  # its contents and its next name count as one write, which waits in `sync`
            self._wait_for_disk(name == WRITTEN)
        file.sync()

    def _find(self, name: str) -> SimulatedFile:
        if name not in self._disk.files:
            raise FileNotFoundError(errno.ENOENT, "there is no such file", self / name)
        return self._disk.files[name]

    # What a disk does

    def _is_starting(self) -> bool:
        """Return whether the server has no threads yet. The one that starts it must not wait, nor meet a bad disk."""
        return self._scheduler.current.group is None

    def _wait_for_disk(self, for_written_snapshot: bool = False) -> None:
        """Take the time that a disk takes, and fail if it does. Check that only one thread writes, or two (§7)."""
        if self._is_starting():
            return
        behaviour = self._disk.behaviour
        if for_written_snapshot in self._syncing:
            self._scheduler.fail(AssertionError(f"two threads of {self._disk.server} write to its disk at once"))
        self._syncing.append(for_written_snapshot)
        if behaviour.longest_sync_ns:
            shortest, longest = whole_nanoseconds("sync", behaviour.shortest_sync_ns, behaviour.longest_sync_ns)
            duration = self._disk.dice.randint(shortest, longest)
            self._scheduler.park("its disk", duration)
        self._scheduler.point(SYNC)
        self._syncing.remove(for_written_snapshot)
        if self._disk.behaviour.failing:
            raise OSError(errno.EIO, "fsync failed")


def draw_disk_behaviour(dice: random.Random) -> DiskBehaviour:
    """Draw how fast a disk is."""
    longest = dice.choice([0, 1, 5, 20]) * MILLISECOND
    return DiskBehaviour(longest // 4, longest)
