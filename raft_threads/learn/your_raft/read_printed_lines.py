"""Reads what servers print, in any language: one JSON object for each step, with the State box of Fig. 2 after it.

    {"server":1,"term":3,"role":"leader","voted_for":1,"commit_index":4,"log":[1,1,2,3],"time":12.034}

docs/your-own-raft.md describes the fields. Other lines are skipped, and so is text around the objects. Files are read
once, from the beginning to the end, so that their length doesn't matter.
"""

import heapq
import io
import json
import os
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import date, datetime
from enum import Enum
from functools import lru_cache
from typing import Any, NamedTuple

from raft_threads.cli.hints import page
from raft_threads.learn.your_raft.go_test_output import LAB_TITLE, ONE_AT_A_TIME, GoTests, Runs
from raft_threads.server.events.trace import HEADER_KEY
from raft_threads.server.events.trace_values import LONGEST_TIME
from raft_threads.server.system.streams import printable
from raft_threads.server.system.text_files import LineTooLong, lines_of

# What `go test -v` prints before a test, and what the tests of MIT's labs print. A state may lack its line end.
TITLE = re.compile(r"\s*(?:=== RUN\s+([^\s{]+)|(Test \([^)]*\): .*?)\.\.\.)")
OBJECT = re.compile(r'\{\s*"')
NAME = re.compile(r'"(\w+)"\s*:')
# Text in quotes, which stays as it is, or the comma that a loop prints after the last item.
TRAILING_COMMA = re.compile(r'("[^"\\]*(?:\\.[^"\\]*)*"?)|,(?=\s*[}\]])')
# Each object that is not JSON costs a pass over its line. After this many, the rest of the line counts as one of them.
MOST_INVALID_OBJECTS = 100
FIELDS = {
    **dict.fromkeys(("server", "id", "me", "serverid", "nodeid"), "server"),
    **dict.fromkeys(("term", "currentterm"), "term"),
    **dict.fromkeys(("role", "state"), "role"),
    "votedfor": "voted_for",
    "commitindex": "commit_index",
    "lastapplied": "last_applied",
    "log": "log",
    "firstindex": "first_index",
    "matchindex": "match_index",
    "time": "time",
}
# Numbers for times may count smaller units, if they are since 1970.
UNITS = (1e9, 1e6, 1e3)
# ISO 8601, and what loggers make of it. `datetime.fromisoformat` rejects slashes, and the names of zones.
DATE_AND_TIME = re.compile(
    r"""(?P<year>\d{4}) [-/]? (?: (?P<month>\d\d) [-/]? | W (?P<week>\d\d) -? ) (?P<day>\d\d?)
    (?: \D (?P<hour>\d\d) :? (?P<minute>\d\d)? :? (?P<second>\d\d)? (?: [.,] (?P<fraction>\d+) )?
        \s? (?P<zone> Z | UTC | (?P<hours>[+-]\d\d) :? (?P<minutes>\d\d)? (?: :?00 )? )?
        (?(zone) (?: [\s\[] .* )? )  # Go and Java add the zone's name
    )?""",
    re.VERBOSE | re.IGNORECASE,
)
# Some languages print 1 as 1.0, also if it names a server.
_decode = json.JSONDecoder(
    parse_float=lambda text: int(value) if (value := float(text)).is_integer() else value
).raw_decode


class BadLines(ValueError):
    """The files can't be judged. The text says why in one line, and what to print instead."""


class Damage(Enum):
    """Why a state could not be read."""

    PART = "a part of a state, as when its server was killed while it printed"
    WHOLE = "a whole state that is not JSON"


class Place(NamedTuple):
    """Where a state is, and how many lines without a state are before it. `column` is 0 for a line's first state."""

    file: str
    number: int
    others: int = 0
    column: int = 0

    def __str__(self) -> str:
        return f"{printable(self.file)}:{self.number}" + (f":{self.column}" if self.column else "")


class Line(NamedTuple):
    """A printed state. `run` counts the runs in its file; `fields` have the names that we use."""

    run: int
    run_name: str
    when: float | None
    place: Place
    fields: dict[str, Any]

    def number(self, name: str) -> Any:
        """Return a field to compare with a number, even if it was printed in quotes; None if there is no such field."""
        return unquoted(self.fields.get(name))


class Reader:
    """Reads files, of one server each or of all servers. Counts the lines that say nothing."""

    def __init__(self, names: Sequence[str]) -> None:
        self.names = names
        # Whether all servers print into one file: then its order is that in which things happened.
        self.in_order = len(names) == 1
        self.skipped = 0
        # By run: the first line with a state that isn't JSON, as when two threads print at once.
        self.damaged: dict[int, Place] = {}
        # The first line with a whole state that isn't JSON. That state may be the one that is wrong.
        self.unreadable: Place | None = None
        # A line that has only one of the two fields that each line needs.
        self._incomplete: tuple[Place, str] | None = None

    def lines(self) -> Iterator[Line]:
        """Yield the lines of all files, in the order of time. Raises BadLines and OSError."""
        found = False
        for line in self._merged():
            found = True
            yield line
        if found:
            return
        if self.damaged:
            raise BadLines(f"{min(self.damaged.values())}: this state is not valid JSON; print it on one line")
        if self._incomplete is not None:
            place, missing = self._incomplete
            raise BadLines(f'{place}: this line has no "{missing}"; each needs "server" and "term"')
        raise BadLines(
            f'no line has a JSON object with "server" and "term"; print one per line ({page("your-own-raft.md")})'
        )

    def _merged(self) -> Iterator[Line]:
        if self.in_order:
            return _with_starts_in_their_test(self._as_it_happened(self.names[0]))
        return heapq.merge(*map(self._with_times, self.names), key=lambda line: (line.run, line.when))

    def _with_times(self, name: str) -> Iterator[Line]:
        """Yield the lines of one of several files. Their clock may have been set back."""
        run, latest = 0, 0.0
        for line in self._read(name):
            if line.when is None:
                raise BadLines(
                    f'{line.place}: several files need "time" in each line, so that we can put the lines in order'
                )
            latest = max(latest, line.when) if line.run == run else line.when
            run = line.run
            yield line._replace(when=latest)

    def _as_it_happened(self, name: str) -> Iterator[Line]:
        """Yield the lines of the only file. Raises BadLines at the end if it holds one server after the other."""
        servers: dict[Any, float] = {}
        latest, changes, steps_back = "", 0, 0
        for line in self._read(name):
            server, when = str(line.fields["server"]), line.when or 0.0
            if server != latest:
                changes += 1
                steps_back += when < servers.get(latest, 0.0)
            latest = server
            servers[server] = when
            yield line
        if 1 < len(servers) == changes == steps_back + 1:
            raise BadLines(f"{name}: this file lists the servers one after another; give each server a file of its own")

    def _read(self, name: str) -> Iterator[Line]:
        shown = "standard input" if name == "-" else name
        others, go_tests, runs = 0, GoTests(), Runs()
        for number, text in numbered_lines(name, shown):
            has_state, is_other = False, bool(text.strip())
            runs.see_text(text)
            continued = go_tests.see(text)
            if continued is not None and printable(continued) != runs.name:
                runs.begin(printable(continued))
                is_other = False
            for start, part in parts_of(text):
                place = Place(shown, number, others, start + 1 if has_state else 0)
                if isinstance(part, str):
                    runs.see_title(printable(part))
                    is_other = False
                elif isinstance(part, Damage):
                    self.damaged.setdefault(runs.number, place)
                    if part is Damage.WHOLE and self.unreadable is None:
                        self.unreadable = place
                elif is_state(part):
                    if both := go_tests.see_state():
                        raise BadLines(f"{place}: {' and '.join(both)} print at the same time; {ONE_AT_A_TIME}")
                    has_state, is_other = True, False
                    runs.see_term(unquoted(part["term"]), str(part["server"]))
                    yield Line(runs.number, runs.name, seconds(part.get("time"), place), place, part)
                elif self._incomplete is None and ("server" in part or "term" in part):
                    self._incomplete = place, "term" if "server" in part else "server"
            others, self.skipped = others + is_other, self.skipped + is_other


def _with_starts_in_their_test(lines: Iterator[Line]) -> Iterator[Line]:
    """Move the states of term 0 that come just before an MIT test's title into that test, which has started them.

    Without -v, Go prints nothing at the end of a subtest or a skipped test. So only the title shows whose they are.
    """
    starts: list[Line] = []
    for line in lines:
        if starts and line.run != starts[0].run and line.run_name.startswith(LAB_TITLE):
            starts = [start._replace(run=line.run, run_name=line.run_name) for start in starts]
        is_start = line.number("term") == 0
        if not is_start or (starts and line.run != starts[0].run):
            yield from starts
            starts = []
        if is_start:
            starts.append(line)
        else:
            yield line
    yield from starts


def numbered_lines(name: str, shown: str) -> Iterator[tuple[int, str]]:
    """Yield the lines of the file `name`, which messages call `shown`. Raises BadLines and OSError."""
    with open_text(name) as file:
        try:
            for number, text in enumerate(lines_of(file), 1):
                if f'"{HEADER_KEY}":' in text:  # some events of a trace would pass for states
                    advice = f'save it as a file whose first line begins with {{"{HEADER_KEY}"'
                    raise BadLines(f"{Place(shown, number)}: this is the header of a recorded trace; {advice}")
                yield number, text
        except LineTooLong as error:
            raise BadLines(f"{Place(shown, error.number)}: {error}") from error


def open_text(name: str) -> io.TextIOWrapper:
    """Open a file, or standard input for `-`, in the encoding that its first bytes tell."""
    file: Any = sys.stdin.buffer if name == "-" else open(name, "rb")  # noqa: SIM115
    beginning = beginning_of(file, 4).lstrip(b"\0")  # a log that was emptied while its server ran begins with zeros
    return io.TextIOWrapper(file, encoding=json.detect_encoding(beginning), errors="replace")


def is_recorded(name: str) -> bool:
    """Return whether a file is a trace of this project's own servers (docs/trace-format.md)."""
    if name == "-":
        start = beginning_of(sys.stdin.buffer, 100)
    elif os.path.isfile(name):
        with open(name, "rb") as file:
            start = file.read(100)
    else:
        return False  # a pipe, as from the shell's <(...), would lose what we read here
    return start.decode(json.detect_encoding(start), "replace").startswith(f'{{"{HEADER_KEY}"')


def beginning_of(file: Any, length: int) -> bytes:
    """Return the first bytes of a file, and leave them there."""
    return bytes(file.peek(length)[:length])


def parts_of(text: str) -> Iterator[tuple[int, dict[str, Any] | str | Damage]]:
    """Yield the parts of a line with their starts: an object's fields, a new run's name, or a damaged state.

    A logger may write something around the objects, and a program may print no line ends.
    """
    end, failures, is_mended = 0, 0, False
    # What is not JSON, from the first invalid object on. Valid objects inside that one, like entries, are left out.
    invalid: list[str] = []
    while True:
        if title := TITLE.match(text, end):
            yield end, title[1] or title[2].rstrip()
        found = OBJECT.search(text, end)
        if invalid:
            invalid.append(text[end : found.start() if found else None])
        if not found:
            break
        start = found.start()
        try:
            value, end = _decode(text, start)
        except ValueError, RecursionError:
            if not is_mended:
                text, end, is_mended = text[:start] + without_trailing_commas(text[start:]), start, True
                continue
            failures += 1
            following = OBJECT.search(text, start + 1) if failures < MOST_INVALID_OBJECTS else None
            end = following.start() if following else len(text)
            invalid.append(text[start:end])
            if {"server", "term"} & fields_named_in(invalid[-1]):
                yield start, Damage.PART
            continue
        fields = fields_of(value)
        yield start, str(value["run"]) if next(iter(value)) == "run" and not is_state(fields) else fields
    if invalid and has_whole_state("".join(invalid)):
        yield 0, Damage.WHOLE


def without_trailing_commas(text: str) -> str:
    """Return `text` with a space for each comma before a closing bracket, so that all columns stay the same."""
    return TRAILING_COMMA.sub(lambda found: found[1] or " ", text)


def fields_named_in(text: str) -> set[str | None]:
    """Return the fields that a text names, although it is not JSON."""
    return set(map(field_named, NAME.findall(text)))


def has_whole_state(text: str) -> bool:
    """Return whether a text that is not JSON has the fields of a state, and a closing brace after them."""
    return {"server", "term"} <= fields_named_in(text.rpartition("}")[0])


def states_in(text: str) -> list[dict[str, Any]]:
    """Return the fields of each state in a line."""
    return [part for _, part in parts_of(text) if isinstance(part, dict) and is_state(part)]


def is_state(fields: dict[str, Any]) -> bool:
    """Return whether an object has the two fields that each state needs."""
    return "server" in fields and "term" in fields


def fields_of(value: dict[str, Any]) -> dict[str, Any]:
    """Return the fields that we know, by our names. Beside "server", an "id" means something else."""
    known: dict[str, Any] = {}
    for name, each in value.items():
        field = field_named(name)
        if field is not None and (field not in known or field == name):
            known[field] = each
    return known


@lru_cache(maxsize=1000)
def field_named(name: str) -> str | None:
    """Return our name for a field: `votedFor`, `VotedFor` and `voted_for` are one."""
    return FIELDS.get(name.replace("_", "").lower())


def unquoted(value: Any) -> Any:
    """Return the whole number in a text like "-1", and any other value as it is."""
    if isinstance(value, str):
        with suppress(ValueError):
            if float(value).is_integer():
                return int(float(value))
    return value


def seconds(value: Any, place: Place) -> float | None:
    """Return a time in seconds. It may be a number, or text as in ISO 8601."""
    if value is None or (type(value) is float and abs(value) < UNITS[-1]):
        return value
    with suppress(TypeError, ValueError, OverflowError, OSError):
        if isinstance(value, str) and not value.replace(".", "", 1).isdigit():
            if written := DATE_AND_TIME.fullmatch(value.strip()):
                return seconds_since_1970(written)
        if abs(number := float(value)) < LONGEST_TIME:
            return number / next((unit for unit in UNITS if number > 1e8 * unit), 1.0)
    raise BadLines(f"{place}: time is {value!r:.40}; print it in seconds")


def seconds_since_1970(written: re.Match[str]) -> float:
    """Return the time that DATE_AND_TIME has found. Without a zone, it is local time. Raises ValueError."""
    part = written.groupdict("00")
    year, month, week, day = (int(part[name]) for name in ("year", "month", "week", "day"))
    on = date.fromisocalendar(year, week, day) if week else date(year, month, day)
    zone = f"{written['hours'] or '+00'}:{part['minutes']}" if written["zone"] else ""
    whole = datetime.fromisoformat(f"{on}T{part['hour']}:{part['minute']}:{part['second']}{zone}")
    return whole.timestamp() + float(f"0.{part['fraction']}")
