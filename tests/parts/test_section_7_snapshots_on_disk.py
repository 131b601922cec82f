"""Snapshots in a server's directory (§7, Fig. 12, 13): format, what counts and when, what is refused at the start."""

import errno
import json
import os
import re
import tracemalloc
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest
from drawing import entries_of
from snapshots import (
    CURRENT_TERM,
    anything,
    files_in,
    indexes,
    lay_out,
    log_from,
    metadata_of,
    opened,
    records_in,
    records_of,
    refusal,
    replace_log,
    saved_in,
    send_snapshot,
    server_file,
    snapshot_of,
    take_snapshot,
)

from raft_threads.entry_format import BadLine, add_checksum, check_and_strip
from raft_threads.log import LogEntry
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.interface import BadSnapshot, StorageError
from raft_threads.server.storage.snapshot_format import check_snapshot, read_metadata, read_records
from raft_threads.server.system.platforms import sync_file
from raft_threads.state import Unsaved

# The file


def test_a_snapshot_is_a_header_a_line_for_each_record_and_a_line_that_counts_them() -> None:
    """Fig. 12: last included index and term, the configuration there, the state machine's state."""
    lines = snapshot_of(2, 1).splitlines(keepends=True)
    header, first, second, end = map(check_and_strip, lines)
    assert json.loads(header) == {
        "format": 1,
        "last_included_index": 2,
        "last_included_term": 1,
        "configuration": {"servers": {"n1": "", "n2": "", "n3": ""}},
    }
    assert (first, end) == (b" key 0%0Avalue %25 %0D\xff 2", b"end 2")
    assert read_metadata(lines[0]) == metadata_of(2, 1)
    assert list(read_records(lines[1:])) == list(records_of(2))


def test_a_snapshot_that_is_cut_short_or_changed_anywhere_is_known_as_such() -> None:
    """docs/storage-format.md: each line has a checksum, and the last one says how many records there are."""
    whole = snapshot_of(3, 1)
    lines = whole.splitlines(keepends=True)
    assert check_snapshot(lines) == metadata_of(3, 1)
    spoiled = [whole[:at] for at in range(len(whole))]
    spoiled += [whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :] for at in range(len(whole))]
    spoiled += [b"".join(lines[:at] + lines[at + 1 :]) for at in range(len(lines))]
    spoiled += [b"".join(lines[:at] + lines[at - 1 :]) for at in range(1, len(lines) + 1)]
    spoiled += [whole + add_checksum(b" more"), whole + b"\n"]
    for data in spoiled:
        with pytest.raises(BadLine, match="line"):
            check_snapshot(data.splitlines(keepends=True))


@pytest.mark.parametrize(
    "changes",
    [
        {"format": 2},
        {"last_included_index": 0},
        {"last_included_term": True},
        {"last_included_index": "5"},
        {"configuration": None},
        {"configuration": {"servers": []}},
    ],
    ids=str,
)
def test_a_header_that_makes_no_sense_is_refused(changes: dict[str, object]) -> None:
    """It may come from another server."""
    header = json.loads(check_and_strip(snapshot_of(3, 1).splitlines(keepends=True)[0]))
    with pytest.raises(BadLine):
        read_metadata(add_checksum(json.dumps({**header, **changes}).encode()))


# Our own


def test_a_snapshot_that_was_written_counts_once_it_is_adopted(tmp_path: Path) -> None:
    """§7: the log is discarded only when the snapshot is complete. It may have no records at all."""
    lay_out(tmp_path, entries_of(1, 1, 1, 2))
    storage, saved = opened(tmp_path)
    assert saved.start is None
    storage.write_snapshot(metadata_of(1, 1), [])
    with pytest.raises(ValueError, match="there is no snapshot"):
        storage.open_snapshot()
    assert storage.adopt_written() and records_in(storage) == []
    take_snapshot(storage, 3, 1, log_from(4, 2))
    storage.save(Unsaved(entries=log_from(5, 2)))
    storage.close()
    storage, saved = opened(tmp_path)
    assert (saved.start, indexes(saved.entries), list(saved.notes)) == (metadata_of(3, 1), [4, 5], [])
    assert records_in(storage) == list(records_of(3))
    storage.close()


@pytest.mark.rule("F13.5")
def test_a_snapshot_that_reaches_no_farther_than_the_one_that_counts_is_thrown_away(tmp_path: Path) -> None:
    """Fig. 13: our own, if a leader's came in between; and a leader's."""
    lay_out(tmp_path, entries_of(1, 1, 1, 2))
    storage, _ = opened(tmp_path)
    storage.write_snapshot(metadata_of(3, 1), records_of(3))
    assert send_snapshot(storage, snapshot_of(4, 2)) == metadata_of(4, 2)
    assert storage.adopt_written() is False
    assert records_in(storage) == list(records_of(4))
    before = files_in(tmp_path)
    assert "snapshot.written" not in before
    assert send_snapshot(storage, snapshot_of(3, 2)) is send_snapshot(storage, snapshot_of(4, 2)) is None
    assert files_in(tmp_path) == before
    storage.close()


def test_only_a_snapshot_that_was_written_can_be_adopted(tmp_path: Path) -> None:
    """Also not twice, nor when writing it failed, nor ahead of the saved term (§5.1)."""
    lay_out(tmp_path, entries_of(1, 1, 1))
    storage, _ = opened(tmp_path)
    take_snapshot(storage, 1, 1, log_from(2, 1, 1))

    def broken_records() -> Iterator[bytes]:
        yield b"one"
        raise KeyError("a state machine's error")

    with pytest.raises(ValueError, match="no snapshot was written"):
        storage.adopt_written()
    with pytest.raises(KeyError):
        storage.write_snapshot(metadata_of(2, 1), broken_records())
    with pytest.raises(ValueError, match="no snapshot was written"):
        storage.adopt_written()
    storage.write_snapshot(metadata_of(2, CURRENT_TERM + 1), [])
    with pytest.raises(ValueError, match="later than the saved term"):
        storage.adopt_written()
    storage.save(Unsaved((CURRENT_TERM + 1, None)))
    take_snapshot(storage, 2, CURRENT_TERM + 1, [])
    storage.close()


def test_entries_are_saved_while_a_snapshot_is_written(tmp_path: Path) -> None:
    """§7: the server continues to serve commands."""
    lay_out(tmp_path, entries_of(1, 1))
    storage, _ = opened(tmp_path)

    def records_while_others_write() -> Iterator[bytes]:
        for index in range(3, 6):
            storage.save(Unsaved(entries=log_from(index, 1)))
            storage.save(Unsaved((CURRENT_TERM, "n3")))
            storage.store_chunk(0, b"chunk")
            yield b"record"

    storage.write_snapshot(metadata_of(2, 1), records_while_others_write())
    storage.adopt_written()
    replace_log(storage, log_from(3, 1, 1, 1))
    storage.close()
    storage, saved = opened(tmp_path)
    assert (saved.voted_for, indexes(saved.entries)) == ("n3", [3, 4, 5])
    assert records_in(storage) == [b"record"] * 3
    storage.close()


def test_a_snapshot_is_written_in_large_pieces_and_never_held_whole(tmp_path: Path) -> None:
    """§7: it may be larger than memory, and a system call for each record would take its time."""
    lay_out(tmp_path, entries_of(1))
    storage, _ = opened(tmp_path)
    sizes: set[int] = set()

    def many_records() -> Iterator[bytes]:
        for _ in range(2_000):
            sizes.add((tmp_path / "snapshot.written").stat().st_size)
            yield b"x" * 5000

    tracemalloc.start()
    try:
        storage.write_snapshot(metadata_of(1, 1), many_records())
        storage.adopt_written()
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (tmp_path / "snapshot").stat().st_size > 10_000_000
    assert peak < 3_000_000
    assert 5 < len(sizes) < 20
    storage.close()


# A leader's


@pytest.mark.parametrize("chunk_bytes", [7, 10_000])
def test_a_snapshot_that_is_read_in_chunks_arrives_as_it_was(tmp_path: Path, chunk_bytes: int) -> None:
    """Fig. 13: offset and data; the last chunk may be shorter."""
    lay_out(tmp_path / "n1", entries_of(1, 1), snapshot_of(2, 1))
    lay_out(tmp_path / "n2", ())
    ours, _ = opened(tmp_path / "n1")
    theirs, _ = opened(tmp_path / "n2")
    reader = ours.open_snapshot()
    assert (reader.metadata, reader.size_bytes) == (metadata_of(2, 1), len(snapshot_of(2, 1)))
    offset = 0
    while offset < reader.size_bytes:
        data = reader.read(offset, chunk_bytes)
        theirs.store_chunk(offset, data)
        offset += len(data)
    assert reader.read(offset, chunk_bytes) == b""
    assert theirs.adopt_received(anything) == metadata_of(2, 1)
    assert records_in(theirs) == list(records_of(2))
    assert files_in(tmp_path / "n1")["snapshot"] == files_in(tmp_path / "n2")["snapshot"]
    reader.close()
    ours.close()
    theirs.close()


def test_a_snapshot_that_is_open_stays_what_it_is_when_a_newer_one_replaces_it(tmp_path: Path) -> None:
    """Fig. 13: a transfer goes on with the file that it began with."""
    lay_out(tmp_path, entries_of(1, 1, 1), snapshot_of(2, 1))
    storage, _ = opened(tmp_path)
    reader = storage.open_snapshot()
    take_snapshot(storage, 3, 1, [])
    assert records_in(storage) == list(records_of(3))
    assert reader.read(0, 10**6) == snapshot_of(2, 1)
    assert list(reader.records()) == list(records_of(2))
    reader.close()
    storage.close()


def test_chunks_may_come_again_but_leave_no_gap(tmp_path: Path) -> None:
    """Fig. 13, rules 2 and 3: after a lost answer the same comes again; offset 0 begins a new snapshot."""
    lay_out(tmp_path, ())
    storage, _ = opened(tmp_path)
    data = snapshot_of(4, 2)
    with pytest.raises(ValueError, match="gap"):
        storage.store_chunk(10, data[10:])
    storage.store_chunk(0, b"of another snapshot, which is longer" * 100)
    storage.store_chunk(0, data[:20])
    storage.store_chunk(20, data[20:60])
    storage.store_chunk(20, data[20:60])
    with pytest.raises(ValueError, match="gap"):
        storage.store_chunk(61, data[61:])
    storage.store_chunk(60, data[60:])
    assert storage.adopt_received(anything) == metadata_of(4, 2)
    with pytest.raises(ValueError, match="gap"):
        storage.store_chunk(10, data[10:])
    storage.close()


@pytest.mark.parametrize(
    "data, words",
    [
        (b"", "line 1"),
        (snapshot_of(4, 2)[:-1], "line 6: the line is cut short"),
        (snapshot_of(4, 2).replace(b"key 2", b"key 3"), "line 4: the checksum does not match"),
        (snapshot_of(4, CURRENT_TERM + 1), "later than the saved term"),
    ],
    ids=["empty", "cut short", "changed", "of a later term"],
)
def test_a_received_snapshot_that_is_damaged_changes_nothing(tmp_path: Path, data: bytes, words: str) -> None:
    """The one that counts stays, and the same one may come again."""
    lay_out(tmp_path, log_from(3, 1, 1), snapshot_of(2, 1), prev=(2, 1))
    storage, _ = opened(tmp_path)
    before = files_in(tmp_path)
    with pytest.raises(BadSnapshot, match="received"):
        storage.adopt_received(anything)
    storage.store_chunk(0, data)
    with pytest.raises(BadSnapshot, match=words) as error:
        storage.adopt_received(anything)
    assert "\n" not in str(error.value)
    assert files_in(tmp_path) == before
    assert send_snapshot(storage, snapshot_of(4, 2)) == metadata_of(4, 2)
    storage.close()


# A disk that fails


@pytest.mark.parametrize(
    "step",
    [
        lambda storage: storage.save(Unsaved(entries=log_from(4, 1))),
        lambda storage: storage.write_snapshot(metadata_of(3, 1), records_of(3)),
        lambda storage: send_snapshot(storage, snapshot_of(3, 1)),
        lambda storage: replace_log(storage, log_from(3, 1)),
    ],
    ids=["save", "write", "receive", "replace the log"],
)
def test_after_a_failed_fsync_nothing_is_ever_saved_again(
    tmp_path: Path, step: Callable[[FileStorage], object | None]
) -> None:
    """The kernel may report the next fsync as a success although the data is gone."""
    lay_out(tmp_path, log_from(3, 1), snapshot_of(2, 1), prev=(2, 1))
    fails = False

    def sync(descriptor: int) -> None:
        if fails:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        sync_file(descriptor)

    storage, _ = opened(tmp_path, sync)
    fails = True
    with pytest.raises(StorageError, match="Input/output error"):
        step(storage)
    fails = False
    with pytest.raises(StorageError, match="Input/output error"):
        storage.save(Unsaved(entries=log_from(4, 1)))
    with pytest.raises(StorageError, match="Input/output error"):
        storage.adopt_written()
    storage.close()


# The log after a snapshot


def test_a_log_that_begins_after_a_snapshot_is_written_as_any_other(tmp_path: Path) -> None:
    """§5.3: entries are appended, and replaced by a leader's, also the first one; also again after a restart."""
    lay_out(tmp_path, (), snapshot_of(10, 2), prev=(10, 2))
    storage, _ = opened(tmp_path)
    storage.save(Unsaved(entries=log_from(11, 2, 2, 2)))
    storage.save(Unsaved(entries=log_from(13, 3, 3)))
    storage.close()
    storage, saved = opened(tmp_path)
    assert list(saved.entries) == list(log_from(11, 2, 2, 3, 3))
    storage.save(Unsaved(entries=log_from(11, 4)))
    storage.save(Unsaved(entries=log_from(12, 4)))
    for index in (10, 14):
        with pytest.raises(ValueError, match=f"entry {index}"):
            storage.save(Unsaved(entries=log_from(index, 4)))
    with pytest.raises(ValueError, match="can't follow"):
        replace_log(storage, log_from(12, 4))
    storage.close()
    assert (tmp_path / "log").read_bytes().startswith(add_checksum(b"10 2 snapshot ") + log_from(11, 4)[0].line)
    saved = saved_in(tmp_path)
    assert list(saved.entries) == list(log_from(11, 4, 4))


@pytest.mark.parametrize(
    "entries, prev, kept",
    [
        (log_from(1, 1, 1, 1, 2, 2, 2, 3), (0, 0), [6, 7]),  # it reaches beyond
        (log_from(4, 2, 2, 2), (3, 1), [6]),  # it had been cut before
        (log_from(1, 1, 1, 1, 2, 2), (0, 0), []),  # it ends there
        (log_from(1, 1, 1), (0, 0), []),  # it ends before
        ((), (0, 0), []),  # it is empty
        ((), (3, 1), []),  # it had been cut and is empty
        (log_from(1, 1, 1, 1, 1, 1, 1, 1), (0, 0), []),  # an older entry stands there
        (log_from(1, 1, 1, 3, 3, 3, 3), (0, 0), []),  # a newer entry stands there
    ],
)
def test_a_log_that_a_crash_left_behind_its_snapshot_is_cut_at_the_start(
    tmp_path: Path, entries: Sequence[LogEntry], prev: tuple[int, int], kept: list[int]
) -> None:
    """Fig. 13, rules 6 and 7: what follows the snapshot's last entry stays, if the log has that entry."""
    lay_out(tmp_path, entries, snapshot_of(5, 2), prev)
    storage, saved = opened(tmp_path)
    assert (saved.start, indexes(saved.entries)) == (metadata_of(5, 2), kept)
    assert len(saved.notes) == 1 and f"removed {len(entries) - len(kept)} entries" in saved.notes[0]
    storage.save(Unsaved(entries=log_from(6 + len(kept), 5)))
    storage.close()
    saved = saved_in(tmp_path)
    assert (saved.start, indexes(saved.entries)) == (metadata_of(5, 2), [*kept, 6 + len(kept)])
    assert list(saved.notes) == []


# Damage and loss


@pytest.mark.parametrize(
    "entries, snapshot, prev, words",
    [
        (log_from(11, 3), b"", (10, 3), "line 1: the log follows entry 10, but the snapshot is missing"),
        ((), b"", (10, 3), "line 1: the log follows entry 10, but the snapshot is missing"),
        (log_from(11, 3), snapshot_of(5, 2), (10, 3), "line 1: .* but the snapshot ends with entry 5"),
        (
            log_from(6, 3),
            snapshot_of(5, 2),
            (5, 3),
            "line 1: .* follows entry 5 of term 3, but the snapshot has term 2",
        ),
        (log_from(11, 3), snapshot_of(10, 3), (0, 0), "line 2 is damaged .its index is 11, not 1"),
        (log_from(11, 3), snapshot_of(10, 3), (10, CURRENT_TERM + 1), "line 1: the log follows entry 10 of term 10"),
        ((), snapshot_of(10, CURRENT_TERM + 1), (0, 0), "snapshot is damaged .its last entry has term 10"),
    ],
)
def test_a_log_and_a_snapshot_that_do_not_belong_together_are_refused(
    tmp_path: Path, entries: Sequence[LogEntry], snapshot: bytes, prev: tuple[int, int], words: str
) -> None:
    """docs/storage-format.md: entries that were acknowledged are missing, or the saved term is."""
    lay_out(tmp_path, entries, snapshot, prev)
    with pytest.raises(StorageError, match=words):
        opened(tmp_path)
    assert "restore the directory" in refusal(tmp_path)
    assert "replace the server" in refusal(tmp_path)


def test_a_damaged_snapshot_is_refused_with_file_and_line(tmp_path: Path) -> None:
    """docs/storage-format.md: the log does not have what it held."""
    lines = snapshot_of(5, 2).splitlines(keepends=True)
    for number, line in enumerate(lines, 1):
        spoiled = b"".join([*lines[: number - 1], line[:-2] + b"?\n", *lines[number:]])
        lay_out(tmp_path, log_from(6, 2), spoiled, prev=(5, 2))
        words = refusal(tmp_path)
        assert re.search(re.escape(f"{tmp_path / 'snapshot'} is damaged (line {number}") + "[: ]", words)
        assert "an --id that the cluster has never used, --join and a new --data-dir" in words


def test_a_snapshot_that_is_damaged_after_the_start_is_noticed_when_it_is_read(tmp_path: Path) -> None:
    """Its reader gives no record of a damaged line."""
    lay_out(tmp_path, log_from(6, 2), snapshot_of(5, 2), prev=(5, 2))
    storage, _ = opened(tmp_path)
    (tmp_path / "snapshot").write_bytes(snapshot_of(5, 2).replace(b"key 4", b"key 5"))
    with pytest.raises(StorageError, match="line 6: the checksum does not match"):
        records_in(storage)
    (tmp_path / "snapshot").write_bytes(b"nonsense")
    with pytest.raises(StorageError, match="line 1"):
        storage.open_snapshot()
    storage.close()


def test_unfinished_files_of_a_crash_are_removed(tmp_path: Path) -> None:
    """docs/storage-format.md: it never counted, and may be large."""
    lay_out(tmp_path, log_from(6, 2), snapshot_of(5, 2), prev=(5, 2))
    before = files_in(tmp_path)
    for name in ("snapshot.written", "snapshot.received", "log.new", "term_and_vote.new", "server.new"):
        (tmp_path / name).write_bytes(b"half of a li")
    saved = saved_in(tmp_path)
    assert files_in(tmp_path) == before
    assert indexes(saved.entries) == [6] and list(saved.notes) == []


# Formats


@pytest.mark.parametrize("older", [1, 2])
@pytest.mark.parametrize("entries", [(), entries_of(1, 2)], ids=["empty", "with entries"])
def test_a_directory_of_an_older_format_is_read_and_raised(
    tmp_path: Path, older: int, entries: Sequence[LogEntry]
) -> None:
    """docs/storage-format.md: a program that knows only the older one would take the new one's log for damaged."""
    lay_out(tmp_path, entries)
    (tmp_path / "log").write_bytes(b"".join(entry.line for entry in entries))
    (tmp_path / "server").write_bytes(server_file(older))
    for _ in range(2):
        saved = saved_in(tmp_path)
        assert (saved.start, saved.identity, indexes(saved.entries)) == (None, None, indexes(entries))
        assert (tmp_path / "server").read_bytes() == server_file(3)


def test_a_directory_of_a_later_format_is_refused(tmp_path: Path) -> None:
    """This program does not know that format."""
    lay_out(tmp_path, entries_of(1, 2))
    (tmp_path / "server").write_bytes(server_file(4))
    assert "has format 4, which only a newer version" in refusal(tmp_path)
