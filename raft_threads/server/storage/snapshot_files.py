"""Snapshots on disk (§7, Fig. 12): the current one, a new one while we write it, and one while a leader sends it."""

import os
from collections.abc import Iterable, Iterator
from typing import BinaryIO

from raft_threads.entry_format import BadLine
from raft_threads.log import SnapshotMetadata
from raft_threads.server.storage.durable_files import Directory, reason
from raft_threads.server.storage.interface import RESTORE_OR_REJOIN, BadSnapshot, CheckRecords, StorageError
from raft_threads.server.storage.snapshot_format import check_snapshot, read_metadata, read_records, snapshot_lines

NAME = "snapshot"
WRITTEN = "snapshot.written"
RECEIVED = "snapshot.received"


class SnapshotFiles:
    """The three files. Methods may raise OSError. `write` and `open` may run at the same time as others."""

    def __init__(self, directory: Directory) -> None:
        self._directory = directory
        # The metadata of the current snapshot, and of a new one that `adopt_written` will make the current one.
        self.current: SnapshotMetadata | None = None
        self._written: SnapshotMetadata | None = None
        self._received = -1
        self._received_bytes = 0

    def load(self, current_term: int) -> SnapshotMetadata | None:
        """Check the whole snapshot; return its metadata, or None if there is no snapshot.

        Raises StorageError, with file and line, if it is damaged.
        """
        try:
            with self._directory.read(NAME) as lines:
                metadata = check_snapshot(lines)
            _refuse_later_term(metadata, current_term)
        except FileNotFoundError:
            return None
        except BadLine as error:
            raise StorageError(f"{self._directory / NAME} is damaged ({error}); {RESTORE_OR_REJOIN}") from error
        self.current = metadata
        return metadata

    def write(self, metadata: SnapshotMetadata, records: Iterable[bytes]) -> None:
        """Write and sync a new snapshot. It reads the `records` one by one."""
        self._written = None
        self._directory.write(WRITTEN, snapshot_lines(metadata, records))
        self._written = metadata

    def adopt_written(self, current_term: int) -> bool:
        """Replace the current snapshot by the written one if that is newer; return whether it is."""
        metadata, self._written = self._written, None
        if metadata is None:
            raise ValueError("no snapshot was written")
        _refuse_later_term(metadata, current_term)
        return self._adopt(WRITTEN, metadata)

    def store_chunk(self, offset: int, data: bytes) -> None:
        """Store a chunk of a leader's snapshot at byte `offset`. Raises ValueError if there is a gap before it."""
        if offset == 0:
            self.close()
            self._received = self._directory.open(RECEIVED, os.O_CREAT)
        if self._received < 0 or offset > self._received_bytes:
            raise ValueError(f"a chunk at byte {offset} would leave a gap after byte {self._received_bytes}")
        self._directory.truncate(self._received, offset)
        self._directory.write_at(self._received, data, offset)
        self._received_bytes = offset + len(data)

    def adopt_received(self, current_term: int, check: CheckRecords) -> SnapshotMetadata | None:
        """Check and sync the received snapshot, and replace the current one if it is newer.

        Return its metadata then, otherwise None. Raises BadSnapshot.
        """
        if self._received < 0:
            raise BadSnapshot("no chunk of it was received")
        try:
            metadata = self._check_received(current_term, check)
            self._directory.sync_file(self._received)
        finally:
            self.close()
        return metadata if self._adopt(RECEIVED, metadata) else None

    def open(self) -> SnapshotFile:
        """Open the current snapshot. Raises ValueError if there is none."""
        if self.current is None:
            raise ValueError("there is no snapshot")
        return SnapshotFile(self._directory / NAME, self._directory.read(NAME))

    def close(self) -> None:
        """Close the snapshot that a leader is sending, and forget its chunks."""
        if self._received >= 0:
            self._directory.close(self._received)
        self._received, self._received_bytes = -1, 0

    def _check_received(self, current_term: int, check: CheckRecords) -> SnapshotMetadata:
        try:
            with self._directory.read(RECEIVED) as lines:
                metadata = check_snapshot(lines, check)
            _refuse_later_term(metadata, current_term)
        except ValueError as error:
            self.close()
            self._directory.remove(RECEIVED)
            raise BadSnapshot(str(error)) from error
        return metadata

    def _adopt(self, name: str, metadata: SnapshotMetadata) -> bool:
        if self.current is not None and self.current.last_included_index >= metadata.last_included_index:
            self._directory.remove(name)
            return False
        self._directory.rename(name, NAME)
        self.current = metadata
        return True


class SnapshotFile:
    """A `SnapshotReader`. Its file stays open and unchanged when another one gets its name."""

    def __init__(self, path: str, file: BinaryIO) -> None:
        """Read the open `file` at `path`. Raises OSError, or StorageError if its first line is damaged."""
        self._path = path
        self._file = file
        self.size_bytes = self._file.seek(0, os.SEEK_END)
        self._file.seek(0)
        try:
            self.metadata = read_metadata(self._file.readline())
        except BadLine as error:
            self._file.close()
            raise self._damaged(error) from error

    def read(self, offset: int, max_bytes: int) -> bytes:
        """Return up to `max_bytes` of the file, starting at `offset`."""
        try:
            self._file.seek(offset)
            return self._file.read(max_bytes)
        except OSError as error:
            raise StorageError(f"cannot read {self._path}: {reason(error)}") from error

    def records(self) -> Iterator[bytes]:
        """Return the state machine's records, one by one. Call this only once."""
        try:
            self._file.seek(0)
            self._file.readline()
            yield from read_records(self._file)
        except BadLine as error:
            raise self._damaged(error) from error
        except OSError as error:
            raise StorageError(f"cannot read {self._path}: {reason(error)}") from error

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _damaged(self, error: BadLine) -> StorageError:
        return StorageError(f"{self._path} is damaged ({error}); {RESTORE_OR_REJOIN}")


def _refuse_later_term(metadata: SnapshotMetadata, current_term: int) -> None:
    """Raise BadLine if the last included term is later than `current_term` (§5.1)."""
    if metadata.last_included_term > current_term:
        raise BadLine(
            f"its last entry has term {metadata.last_included_term}, later than the saved term {current_term}"
        )
