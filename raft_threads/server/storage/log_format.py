"""The lines of the file `log` (Fig. 2, "log[]"; §7).

    9d2f14a5 10 3 snapshot
    d46bd0b5 11 3 command {"op":"put","key":"x","value":"1"}

Each line has one entry. The first line has the index and term of the snapshot's last entry, or `0 0`. So a server
notices if its snapshot or the log's beginning is lost.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from raft_threads.entry_format import BadLine, format_entry, parse_entry
from raft_threads.log import LogEntry, SnapshotMetadata

_IN_SNAPSHOT = "snapshot"


@dataclass
class FoundLog:
    """The contents of a log file: entries that follow the one at `prev_log_index`, or 0.

    `damage` says what is wrong with `damaged_line`, the first line that is not a valid entry. The lines after it were
    not read.
    """

    prev_log_index: int
    prev_log_term: int
    entries: list[LogEntry] = field(default_factory=list)
    damage: BadLine | None = None
    damaged_line: bytes = b""

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at `index`, which may be `prev_log_index`; None if there is none."""
        position = index - self.prev_log_index
        if position == 0:
            return self.prev_log_term
        return self.entries[position - 1].term if 0 < position <= len(self.entries) else None


def log_lines(prev_log_index: int, prev_log_term: int, entries: Sequence[LogEntry]) -> list[bytes]:
    """Return the lines of a log with `entries`, which follow the one at `prev_log_index`, or 0.

    Raises ValueError if they don't.
    """
    if entries and entries[0].index != prev_log_index + 1:
        raise ValueError(f"entry {entries[0].index} can't follow entry {prev_log_index}")
    return [format_entry(prev_log_index, prev_log_term, _IN_SNAPSHOT, b""), *(entry.line for entry in entries)]


def read_log(lines: Iterable[bytes], current_term: int) -> FoundLog:
    """Return the contents of `lines`, up to the first that is damaged or out of place.

    Raises BadLine if that is the file's first line.
    """
    lines = iter(lines)
    index, term = _read_first_line(next(lines, b""), current_term)
    found = FoundLog(index, term)
    for line in lines:
        try:
            found.entries.append(next_entry(line, index, term, current_term))
        except BadLine as error:
            found.damage, found.damaged_line = error, line
            break
        index, term = found.entries[-1].index, found.entries[-1].term
    return found


def _read_first_line(line: bytes, current_term: int) -> tuple[int, int]:
    if not line:
        raise BadLine("the file is empty")
    index, term, kind, _ = parse_entry(line)
    if kind != _IN_SNAPSHOT:
        raise BadLine("this is not a log's first line")
    if (index, term) != (0, 0) and not (index >= 1 and 1 <= term <= current_term):
        raise BadLine(f"the log follows entry {index} of term {term}, but the current term is {current_term}")
    return index, term


def next_entry(line: bytes, prev_log_index: int, prev_log_term: int, current_term: int) -> LogEntry:
    """Return the entry in `line`.

    Raises BadLine unless it can follow an entry with `prev_log_index` and `prev_log_term`.
    """
    entry = LogEntry.from_line(line)
    if entry.index != prev_log_index + 1:
        raise BadLine(f"its index is {entry.index}, not {prev_log_index + 1}")
    if not prev_log_term <= entry.term <= current_term:
        raise BadLine(
            f"its term is {entry.term}, but must be between {prev_log_term} and the current term {current_term}"
        )
    return entry


def entries_after(snapshot: SnapshotMetadata | None, found: FoundLog) -> list[LogEntry]:
    """Return the entries of a log file that follow `snapshot`, if there is one (§7).

    The server may have crashed after it saved the snapshot, but before it discarded those entries. If the log has the
    snapshot's last entry, retain the entries that follow it (Fig. 13, rule 6). Otherwise discard the entire log (rule
    7). Raises BadLine if there is a gap between snapshot and log.
    """
    snapshot = snapshot or SnapshotMetadata()
    index, term = snapshot.last_included_index, snapshot.last_included_term
    if found.prev_log_index > index:
        reaches = f"ends with entry {index}" if index else "is missing"
        raise BadLine(f"the log follows entry {found.prev_log_index}, but the snapshot {reaches}")
    if found.term_at(index) == term:
        return found.entries[index - found.prev_log_index :]
    if found.prev_log_index == index:
        raise BadLine(f"the log follows entry {index} of term {found.prev_log_term}, but the snapshot has term {term}")
    return []
