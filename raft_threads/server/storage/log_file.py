"""The log on disk (Fig. 2, "log[]"; §5.3, §7). Entries are appended, and deleted at the end or at the beginning."""

from array import array
from collections.abc import Sequence

from raft_threads.entry_format import BadLine
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.server.storage.durable_files import Directory
from raft_threads.server.storage.interface import RESTORE_OR_REJOIN, StorageError
from raft_threads.server.storage.log_format import FoundLog, entries_after, log_lines, read_log
from raft_threads.server.storage.torn_writes import is_torn

NAME = "log"
TORN = "log.torn"
NEW_LOG = b"".join(log_lines(0, 0, []))


class LogFile:
    """The file `log`, and the position of each entry in it. Methods may raise OSError."""

    def __init__(self, directory: Directory) -> None:
        self._directory = directory
        self._descriptor = -1
        # The index of the entry before the first one; the byte at which each entry begins; the byte at which the last
        # one ends.
        self._prev_log_index = 0
        self._offsets = array("Q")
        self._end = 0

    def load(
        self, current_term: int, snapshot: SnapshotMetadata | None, moved_by: int = 0
    ) -> tuple[list[LogEntry], list[str]]:
        """Return the entries that follow `snapshot`, and notes on repairs. Delete other entries from the file.

        `moved_by` is the number of bytes that a conversion has just put before the entries. Raises StorageError, with
        file and line, if saved entries are damaged or lost.
        """
        self._open_at_start()
        try:
            with self._directory.read(NAME) as lines:
                found = read_log(lines, current_term)
                rest = lines.read()
            entries = entries_after(snapshot, found)
        except BadLine as error:
            raise StorageError(f"{self._path} line 1: {error}; entries are lost; {RESTORE_OR_REJOIN}") from error
        self._note(found.prev_log_index, found.prev_log_term, found.entries)
        notes = self._cut_torn_tail(found, rest, moved_by) if found.damage is not None else []
        # Entries of a killed server may only be in the page cache. Sync them: from now on they count as saved. Also
        # sync the names: the snapshot's must be on disk before we delete the entries that it replaces.
        self._directory.sync_file(self._descriptor)
        self._directory.sync()
        if snapshot is not None and found.prev_log_index < snapshot.last_included_index:
            notes.append(self._cut_beginning(snapshot, found, entries))
        return entries, notes

    def append(self, entries: Sequence[LogEntry]) -> None:
        """Replace the file's entries, starting at the index of the first new one, and sync it."""
        if entries[0].index != self._prev_log_index + len(self._offsets) + 1:
            self._truncate(entries[0].index)
        lines = bytearray()
        for entry in entries:
            self._offsets.append(self._end + len(lines))
            lines += entry.line
        self._directory.write_at(self._descriptor, lines, self._end)
        self._directory.sync_file(self._descriptor)
        self._end += len(lines)

    def replace(self, prev_log_index: int, prev_log_term: int, entries: Sequence[LogEntry]) -> None:
        """Replace all entries by `entries`, which follow the one at `prev_log_index`; atomically."""
        self.close()  # Windows does not replace an open file
        self._directory.replace(NAME, log_lines(prev_log_index, prev_log_term, entries))
        self._descriptor = self._directory.open(NAME)
        self._note(prev_log_index, prev_log_term, entries)

    def close(self) -> None:
        """Close the file."""
        if self._descriptor >= 0:
            self._directory.close(self._descriptor)
        self._descriptor = -1

    @property
    def _path(self) -> str:
        return self._directory / NAME

    def _open_at_start(self) -> None:
        """Open the saved log. Later, a missing one needs other advice, because its directory may have been renamed."""
        try:
            self._descriptor = self._directory.open(NAME)
        except FileNotFoundError as error:
            raise StorageError(
                f"{self._path} is missing; other servers may rely on its entries; {RESTORE_OR_REJOIN}"
            ) from error

    def _truncate(self, index: int) -> None:
        """Delete the entry at `index` and all that follow it. Sync, so that a crash can't bring them back."""
        position = index - self._prev_log_index - 1
        if position > len(self._offsets):
            raise ValueError(f"entry {index} would leave a gap after entry {self._prev_log_index + len(self._offsets)}")
        if position < 0:
            raise ValueError(f"entry {index} is in the snapshot, which goes up to {self._prev_log_index}")
        if position < len(self._offsets):
            self._end = self._offsets[position]
            del self._offsets[position:]
            self._directory.truncate(self._descriptor, self._end)
            self._directory.sync_file(self._descriptor)

    def _note(self, prev_log_index: int, prev_log_term: int, entries: Sequence[LogEntry]) -> None:
        """Note the positions of `entries`, which follow the file's first line."""
        self._prev_log_index = prev_log_index
        self._offsets = array("Q")
        self._end = len(log_lines(prev_log_index, prev_log_term, [])[0])
        for entry in entries:
            self._offsets.append(self._end)
            self._end += len(entry.line)

    def _cut_torn_tail(self, found: FoundLog, rest: bytes, moved_by: int) -> list[str]:
        """Cut off an incomplete last line: the server never acknowledged that entry. Refuse any other damage.

        Keep the line in another file, because a disk that loses the end of a file leaves the same.
        """
        where = f"{self._path} line {len(found.entries) + 2}"
        tail = found.damaged_line + rest
        if not is_torn(tail, self._end - moved_by, found.prev_log_index + len(found.entries) + 1):
            raise StorageError(
                f"{where} is damaged ({found.damage}), but not by an interrupted write; {RESTORE_OR_REJOIN}"
            )
        self._directory.append(TORN, tail)
        self._directory.truncate(self._descriptor, self._end)
        return [f"{where}: cut off an incomplete entry of {len(tail)} bytes ({found.damage}); {TORN} has it now"]

    def _cut_beginning(self, snapshot: SnapshotMetadata, found: FoundLog, entries: Sequence[LogEntry]) -> str:
        """Delete the entries that the snapshot replaces: a crash came before the server could do so (§7)."""
        self.replace(snapshot.last_included_index, snapshot.last_included_term, entries)
        removed, index = len(found.entries) - len(entries), snapshot.last_included_index
        return f"{self._path}: removed {removed} entries, which the snapshot up to entry {index} replaces"
