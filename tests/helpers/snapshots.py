"""Snapshots and directories for the tests of §7: what stands in them follows from the last included index."""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

import pytest
from drawing import entries_of

from raft_threads.configuration import Configuration
from raft_threads.entry_format import add_checksum
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.interface import SavedState, Storage, StorageError
from raft_threads.server.storage.log_format import log_lines
from raft_threads.server.storage.snapshot_format import snapshot_lines
from raft_threads.server.system.platforms import sync_file
from raft_threads.state import Unsaved

CURRENT_TERM = 9


def metadata_of(index: int, term: int) -> SnapshotMetadata:
    """Return what a snapshot of all up to entry `index`, of `term`, says of the log."""
    return SnapshotMetadata(index, term, Configuration.of(["n1", "n2", "n3"]))


def records_of(index: int) -> Iterator[bytes]:
    """Return the records of the state after entry `index`, with all that needs to be escaped."""
    return (b"key %d\nvalue %% \r\xff %d" % (number, index) for number in range(index))


def snapshot_of(index: int, term: int) -> bytes:
    """Return the file of that snapshot."""
    return b"".join(snapshot_lines(metadata_of(index, term), records_of(index)))


def opened(directory: Path, sync: Callable[[int], None] = sync_file) -> tuple[FileStorage, SavedState]:
    """Open the directory as server n1 of cluster raft, and load it."""
    storage = FileStorage(directory, "raft", "n1", sync)
    try:
        return storage, storage.load()
    except StorageError:
        storage.close()
        raise


def saved_in(directory: Path) -> SavedState:
    """Return what a server that starts from this directory loads."""
    storage, saved = opened(directory)
    storage.close()
    return saved


def lay_out(
    directory: Path, entries: Sequence[LogEntry], snapshot: bytes = b"", prev: tuple[int, int] = (0, 0)
) -> None:
    """Make a directory hold these files: a log whose `entries` follow on `prev`, and a snapshot if one is given."""
    if not directory.exists() or not (directory / "server").exists():
        storage, _ = opened(directory)
        storage.save(Unsaved((CURRENT_TERM, "n2")))
        storage.close()
    (directory / "log").write_bytes(b"".join([*log_lines(*prev, ()), *(entry.line for entry in entries)]))
    if snapshot:
        (directory / "snapshot").write_bytes(snapshot)


def server_file(number: int, server: str = "n1") -> bytes:
    """Return what `server` says in a directory of format `number`, without an identity."""
    return add_checksum(json.dumps({"format": number, "cluster": "raft", "id": server}).encode())


def take_snapshot(storage: Storage, index: int, term: int, kept: Sequence[LogEntry]) -> None:
    """Do with a server's own snapshot what the server does: write it, let it count, keep only the entries after it."""
    storage.write_snapshot(metadata_of(index, term), records_of(index))
    adopted = storage.adopt_written()
    assert adopted
    replace_log(storage, kept)


def replace_log(storage: Storage, entries: Sequence[LogEntry]) -> None:
    """Have the disk hold only `entries`, which follow on the snapshot that counts."""
    try:
        reader = storage.open_snapshot()
    except ValueError, StorageError:
        start = SnapshotMetadata()
    else:
        start = reader.metadata
        reader.close()
    storage.save(Unsaved(entries=entries, start=start))


def anything(records: Iterable[bytes]) -> None:
    """Find nothing wrong with the records of a snapshot."""


def send_snapshot(storage: Storage, data: bytes, chunk_bytes: int = 50) -> SnapshotMetadata | None:
    """Bring a leader's snapshot in chunks; return what `adopt_received` does."""
    for offset in range(0, len(data), chunk_bytes):
        storage.store_chunk(offset, data[offset : offset + chunk_bytes])
    return storage.adopt_received(anything)


def records_in(storage: Storage) -> list[bytes]:
    reader = storage.open_snapshot()
    try:
        return list(reader.records())
    finally:
        reader.close()


def files_in(directory: Path) -> dict[str, bytes]:
    """Return all files but the one that servers lock, which is always empty."""
    return {path.name: path.read_bytes() for path in directory.iterdir() if path.name != "lock"}


def refusal(directory: Path) -> str:
    """Return with what words the directory is refused: one line, and nothing has been changed."""
    before = files_in(directory)
    with pytest.raises(StorageError) as error:
        opened(directory)
    assert "\n" not in str(error.value)
    assert files_in(directory) == before
    return str(error.value)


def indexes(entries: Sequence[LogEntry]) -> list[int]:
    return [entry.index for entry in entries]


def log_from(first_index: int, *terms: int) -> tuple[LogEntry, ...]:
    """Return entries of these terms from `first_index` on."""
    return entries_of(*terms, first_index=first_index)
