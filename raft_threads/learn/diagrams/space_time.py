"""Decides what a space-time diagram shows, row by row: lanes, arrows, marks, partitions. `layout.py` decides where.

A row is one record of the trace that has something to show. Rows are in the order of the trace. Messages without effect
are left out: most are idle heartbeats.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raft_threads.learn.diagrams.labels import describe_record, label_of
from raft_threads.learn.diagrams.run import Run, is_heartbeat, parts_left, server_of, text_of_cut
from raft_threads.messages import InstallSnapshot, PreVote, RequestVote, TimeoutNow
from raft_threads.server.events.deliveries import Delivery
from raft_threads.server.events.environment import Crashed, Link, Stalled
from raft_threads.server.events.events import Event, Restarted, Stopped
from raft_threads.state import Role

# What one picture holds. More would be slow to draw, and unreadable.
MOST_ROWS = 2000


class Window(NamedTuple):
    """Which part of a run to show, in seconds since its first record. None: from the beginning, or to the end."""

    first: float | None = None
    last: float | None = None

    def holds(self, second: float) -> bool:
        """Return whether `second` is in this part."""
        return (self.first is None or second >= self.first) and (self.last is None or second <= self.last)


class Stretch(NamedTuple):
    """A server's role and term from `row` on. It has no role while it is down. `new_term`: its term has changed."""

    row: int
    role: Role | None
    term: int
    new_term: bool


class Arrow(NamedTuple):
    """A message. `first` and `last` are rows, or None if that end is outside the picture, or does not exist.

    `kind` is vote, append, heartbeat or snapshot. `fate` is received, lost, or under way (when the picture ends).
    """

    delivery: Delivery
    first: int | None
    last: int | None
    kind: str
    fate: str


class Mark(NamedTuple):
    """Something that one server did, or that happened to it. `label` may be empty. `text` has all details."""

    row: int
    server: str
    kind: str
    label: str
    text: str


class Band(NamedTuple):
    """Rows `first` to `last`, during which the same `links` were cut.

    `groups` are the parts of the cluster that remain connected, if the cut is that clean.
    """

    first: int
    last: int
    links: frozenset[Link]
    groups: tuple[tuple[str, ...], ...]
    label: str


class Pause(NamedTuple):
    """A thread of `server` stood still from row `first` to row `last`."""

    server: str
    first: int
    last: int
    text: str


@dataclass
class SpaceTime:
    """A picture's contents. `rows` has the time of each row, in seconds since the run began.

    `moments` is how many rows there would be if they all fitted.
    """

    run: Run
    moments: int
    rows: list[float]
    lanes: dict[str, list[Stretch]] = field(default_factory=dict)
    arrows: list[Arrow] = field(default_factory=list)
    marks: list[Mark] = field(default_factory=list)
    bands: list[Band] = field(default_factory=list)
    pauses: list[Pause] = field(default_factory=list)

    @property
    def servers(self) -> list[str]:
        """The servers that have a lane, from left to right."""
        return self.run.servers


def draw_up(run: Run, window: Window = Window(), most_rows: int = MOST_ROWS) -> SpaceTime:
    """Return what a diagram of `window` shows: its first `most_rows` moments."""
    shown = [
        position
        for position, record in enumerate(run.records)
        if window.holds(run.seconds[position])
        and (position in run.cuts or label_of(record) is not None or _shows_a_message(run, position))
    ]
    rows = {position: row for row, position in enumerate(shown[:most_rows])}
    picture = SpaceTime(run, len(shown), [run.seconds[position] for position in rows])
    picture.lanes = _lanes(run, rows)
    picture.arrows = list(_arrows(run, rows))
    picture.marks = _marks(run, rows)
    picture.bands = list(_bands(run, rows))
    picture.pauses = list(_pauses(run, rows, picture.rows))
    return picture


def _shows_a_message(run: Run, position: int) -> bool:
    return not all(map(run.is_quiet, run.message_ends.get(position, ())))


def _lanes(run: Run, rows: dict[int, int]) -> dict[str, list[Stretch]]:
    """Return each server's roles and terms. The first stretch is the server as the picture begins.

    A change is drawn at the first row that shows it. Until its first record, a server counts as down.
    """
    lanes: dict[str, list[Stretch]] = {server: [] for server in run.servers}
    now: dict[str, tuple[Role | None, int]] = dict.fromkeys(run.servers, (None, 0))
    down: set[str] = set()
    begun = False
    for position, record in enumerate(run.records):
        if position in rows and not begun:
            begun = True
            for server, (role, term) in now.items():
                lanes[server].append(Stretch(0, role, term, role is not None))
        acting = server_of(record)
        if acting is None or (begun and position not in rows):
            continue
        before = now[acting]
        now[acting] = after = _role_after(record, before, acting in down)
        if isinstance(record, (Stopped, Crashed)):
            down.add(acting)
        elif isinstance(record, Restarted):
            down.discard(acting)
        if begun and after != before:
            new_term = after[0] is not None and (after[1] != before[1] or before[0] is None)
            lanes[acting].append(Stretch(rows[position], *after, new_term))
    return lanes


def _role_after(record: object, before: tuple[Role | None, int], down: bool) -> tuple[Role | None, int]:
    """Return role and term after `record`. A server that is `down` remains so until it restarts."""
    if isinstance(record, (Stopped, Crashed)):
        return None, before[1]
    if isinstance(record, Restarted) or (isinstance(record, Event) and not down):
        return record.state.role, record.state.term
    return before


def _arrows(run: Run, rows: dict[int, int]) -> Iterator[Arrow]:
    for delivery in run.deliveries:
        first = None if delivery.sent is None else rows.get(delivery.sent)
        last = None if delivery.received is None else rows.get(delivery.received)
        if (first is not None or last is not None) and not run.is_quiet(delivery):
            fate = "lost" if delivery.lost is not None else "received" if last is not None else "in flight"
            yield Arrow(delivery, first, last, kind_of(delivery.message), fate)


def kind_of(message: Any) -> str:
    """Return which RPC a request is. An AppendEntries without entries is a heartbeat (§5.2)."""
    if isinstance(message, (RequestVote, PreVote, TimeoutNow)):
        return "vote"
    if isinstance(message, InstallSnapshot):
        return "snapshot"
    return "heartbeat" if is_heartbeat(message) else "append"


def _marks(run: Run, rows: dict[int, int]) -> list[Mark]:
    marks: list[Mark] = []
    for position, row in rows.items():
        record = run.records[position]
        label, server = label_of(record), server_of(record)
        if label is not None and server is not None and position not in run.stops_before_crashes:
            marks.append(Mark(row, server, label.kind, label.text, describe_record(record, run.seconds[position])))
    return marks


def _bands(run: Run, rows: dict[int, int]) -> Iterator[Band]:
    if not rows:
        return
    first_position, last_position = min(rows), max(rows)
    changes = [(position, cut) for position, cut in run.cuts.items() if position <= last_position]
    ends = [position for position, _ in changes[1:]] + [last_position]
    for (position, cut), end in zip(changes, ends):
        if cut and end >= first_position:
            first, last = rows.get(position, 0), rows[end]
            yield Band(first, last, cut, parts_left(cut, run.servers), text_of_cut(cut, run.servers))


def _pauses(run: Run, rows: dict[int, int], moments: list[float]) -> Iterator[Pause]:
    for position, row in rows.items():
        record = run.records[position]
        if isinstance(record, Stalled):
            end = run.seconds[position] + record.duration
            last = max(later for later in range(row, len(moments)) if later == row or moments[later] <= end)
            yield Pause(record.server, row, last, describe_record(record, run.seconds[position]))
