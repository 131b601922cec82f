"""The lines of a snapshot (§7, Fig. 12).

    5b2c1a09 {"format":1,"last_included_index":5,"last_included_term":3,"configuration":{"servers":{...}}}
    0f3a7d11  ["x","0"]
    77c4e0b2 end 1

Each line has a checksum. The first line has the metadata. The state machine's records follow. The last line has their
number. `docs/storage-format.md` describes it for programs in other languages.
"""

import json
from collections.abc import Iterable, Iterator

from raft_threads.configuration import format_configuration, parse_configuration
from raft_threads.entry_format import BadLine, add_checksum, check_and_strip, escape, unescape
from raft_threads.log import SnapshotMetadata
from raft_threads.server.storage.interface import CheckRecords
from raft_threads.server.storage.state_format import parse_object, text, whole_number

FORMAT = 1
_END = b"end "


def snapshot_lines(metadata: SnapshotMetadata, records: Iterable[bytes]) -> Iterator[bytes]:
    """Return the lines of a snapshot with `metadata` and the state machine's `records`."""
    yield add_checksum(_header(metadata))
    count = 0
    for count, record in enumerate(records, 1):
        yield add_checksum(b" " + escape(record))
    yield add_checksum(_END + b"%d" % count)


def _header(metadata: SnapshotMetadata) -> bytes:
    value = {
        "format": FORMAT,
        "last_included_index": metadata.last_included_index,
        "last_included_term": metadata.last_included_term,
        "configuration": json.loads(format_configuration(metadata.configuration)),
    }
    if metadata.cluster_id:
        value["cluster_id"] = metadata.cluster_id
    return json.dumps(value, separators=(",", ":")).encode("ascii")


def read_metadata(line: bytes) -> SnapshotMetadata:
    """Return the metadata in a snapshot's first line. Raises BadLine."""
    try:
        value = parse_object(line)
        if whole_number(value, "format", least=1) != FORMAT:
            raise BadLine(f"its format must be {FORMAT}")
        index, term = (whole_number(value, key, least=1) for key in ("last_included_index", "last_included_term"))
        configuration = parse_configuration(json.dumps(value.get("configuration")).encode("ascii"))
        return SnapshotMetadata(index, term, configuration, text(value, "cluster_id") if "cluster_id" in value else "")
    except BadLine as error:
        raise BadLine(f"line 1 is not a snapshot's header: {error}") from error


def read_records(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Return the records in the `lines` after the first one.

    If a line is damaged or missing, the iterator raises BadLine with its number.
    """
    count, ended = 0, False
    for number, line in enumerate(lines, 2):
        try:
            content = check_and_strip(line)
        except BadLine as error:
            raise BadLine(f"line {number}: {error}") from error
        if ended:
            raise BadLine(f"line {number}: there is more after the snapshot's end")
        if content.startswith(b" "):
            count += 1
            yield unescape(content[1:])
        elif content == _END + b"%d" % count:
            ended = True
        else:
            raise BadLine(f"line {number}: this is neither a record nor the end after {count} of them")
    if not ended:
        raise BadLine(f"line {count + 2}: the snapshot ends after {count} records, without its last line")


def check_snapshot(lines: Iterable[bytes], check: CheckRecords = lambda records: None) -> SnapshotMetadata:
    """Check a whole snapshot; return its metadata.

    Raises BadLine if it is incomplete or damaged, and the exceptions of `check`, which gets the records.
    """
    lines = iter(lines)
    metadata = read_metadata(next(lines, b""))
    records = read_records(lines)
    check(records)
    for _ in records:  # read the records that `check` has not read
        pass
    return metadata
