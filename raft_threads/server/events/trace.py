"""Writes and reads traces: files with one JSON line per record, in the order of events (docs/trace-format.md).

A trace has all that a drawing of the run needs: whole messages, and each server's state after every step. The same
records always give the same bytes.
"""

import codecs
import json
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from raft_threads.server.events.environment import EnvironmentEvent, MessageFate, Record
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.events.trace_values import WrongValue, object_writer, read_object
from raft_threads.server.system.text_files import LineTooLong, lines_of

FORMAT = 1
# The first key of the first line. It distinguishes a trace from other files.
HEADER_KEY = "raft_threads_trace"
RECORD_KINDS: dict[str, type[Any]] = {
    kind.__name__: kind
    for base in (Event, EnvironmentEvent, MessageFate)
    for kind in base.__subclasses__()
    if kind is not MessageFate
}
_write_record = object_writer("event", RECORD_KINDS)


class BadTrace(ValueError):
    """A file is not a complete trace. The text says which line is wrong, and why."""


@dataclass(frozen=True)
class Header:
    """The first line: the cluster's servers, and any facts about the run (seed, profile, ...)."""

    servers: tuple[str, ...]
    metadata: Mapping[str, Any] = field(default_factory=dict)


class Trace(NamedTuple):
    """The contents of a trace."""

    header: Header
    records: list[Record]


class Writable(Protocol):
    """A text file, or its like. Open a file with `newline="\\n"`, for the same bytes on all systems."""

    def write(self, text: str, /) -> object:
        """Write `text`, which is ASCII."""


def header_line(header: Header) -> str:
    """Return the first line of a trace, with its newline. Raises TypeError for metadata that JSON cannot represent."""
    servers = json.dumps(header.servers, separators=(",", ":"))
    metadata = json.dumps(dict(header.metadata), sort_keys=True, separators=(",", ":"), allow_nan=False)
    return f'{{"{HEADER_KEY}":{FORMAT},"servers":{servers},"metadata":{metadata}}}\n'


def record_line(record: Record) -> str:
    """Return the line for `record`, with its newline."""
    return _write_record(record) + "\n"


class TraceWriter:
    """An observer that writes a line for each event. `observe` also accepts the environment's events.

    It has no lock: threads must take turns.
    """

    kinds: EventKinds | None = None

    def __init__(self, file: Writable, servers: Sequence[str], metadata: Mapping[str, Any] | None = None) -> None:
        """Write the header: the cluster's `servers`, and `metadata`, any JSON object."""
        self._write = file.write
        self._write(header_line(Header(tuple(servers), metadata or {})))

    def observe(self, event: Record) -> None:
        """Write what happened."""
        self._write(_write_record(event) + "\n")


def read_trace(source: str | os.PathLike[str] | Iterable[str]) -> Trace:
    """Return the trace in a file, or in lines. Raises BadTrace if it is damaged, OSError if it cannot be read."""
    name = os.fspath(source) if isinstance(source, (str, os.PathLike)) else "trace"
    try:
        if not isinstance(source, (str, os.PathLike)):
            return _read((line.encode("utf-8", "surrogatepass") for line in source), name)
        with open(source, "rb") as file:
            if json.detect_encoding(file.peek(4)) == "utf-16":
                raise BadTrace(f"{name}: it is in UTF-16; save it as UTF-8")
            return _read(lines_of(file), name)
    except LineTooLong as error:
        raise BadTrace(f"{name}:{error.number}: {error}") from error


def _read(lines: Iterator[bytes], name: str) -> Trace:
    header: Header | None = None
    records: list[Record] = []
    for number, line in enumerate(lines, 1):
        try:
            if header is None:
                header = _read_header(line.removeprefix(codecs.BOM_UTF8))
            elif line.strip() or any(later.strip() for later in lines):  # editors leave empty lines at the end
                records.append(read_object("event", RECORD_KINDS, _decode(line)))
        except WrongValue as error:
            hint = (
                ""
                if line.endswith((b"\n", b"\r"))
                else " (the last line is cut short; without it the rest can be read)"
            )
            raise BadTrace(f"{name}:{number}: {error}{hint}") from error
    if header is None:
        raise BadTrace(f"{name}: it is empty; a trace begins with a header")
    return Trace(header, records)


def _decode(line: bytes) -> Any:
    """Return the JSON value in a line. Raises WrongValue."""
    try:
        return json.loads(line.decode("utf-8"))
    except (ValueError, RecursionError) as error:
        if not line.strip():
            raise WrongValue("this line is empty; delete it") from error
        if b"}\r{" in line:
            raise WrongValue("the lines end in CR; save the file with LF or CR LF") from error
        raise WrongValue(f"this is not JSON: {error}") from error


def _read_header(line: bytes) -> Header:
    """Return what the first line says. Raises WrongValue."""
    if not line.startswith(b'{"%s":' % HEADER_KEY.encode()):
        raise WrongValue(f'this is not a trace: its first line should begin with {{"{HEADER_KEY}":{FORMAT}')
    value = _decode(line)
    if value[HEADER_KEY] != FORMAT:
        raise WrongValue(f"trace format {value[HEADER_KEY]} is not supported; this version reads format {FORMAT}")
    servers, metadata = value.get("servers"), value.get("metadata")
    if not isinstance(servers, list) or not all(isinstance(server, str) for server in servers):
        raise WrongValue("servers: should be a list of names")
    if not isinstance(metadata, dict):
        raise WrongValue("metadata: should be an object")
    return Header(tuple(servers), metadata)
