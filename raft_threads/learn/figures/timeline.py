"""Lines along which time runs, as in Fig. 5, 10 and 11: what each server was, or what held, from when to when."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.events import ConfigurationChanged

COLUMNS = 70
# The axis has no more marks than this.
MOST_MARKS = 8
# Marks may be so many milliseconds apart.
STEPS = [digit * 10**power for power in range(8) for digit in (1, 2, 5)]
C_OLD, C_OLD_NEW, C_NEW = "o", "b", "n"


class Span(NamedTuple):
    """From `begin` to `end` (seconds), drawn with `fill` over and over, and `text` in its middle if there is room."""

    begin: float
    end: float
    fill: str
    text: str = ""


class Track(NamedTuple):
    """One line: its title, and what is drawn along it. Later spans cover earlier ones."""

    title: str
    spans: Sequence[Span] = ()
    note: str = ""


def draw_timeline(tracks: Sequence[Track], end: float, columns: int = COLUMNS) -> list[str]:
    """Return the lines of a picture of `tracks` from 0 to `end` (seconds), with an axis in milliseconds below."""
    title = max(len(track.title) for track in tracks)
    lines = []
    for track in tracks:
        cells = [" "] * columns
        for span in track.spans:
            first, last = round(span.begin * columns / end), round(span.end * columns / end)
            cells[first:last] = filled(span, last - first)
        lines.append(f"{track.title:<{title}}  {''.join(cells)}  {track.note}".rstrip())
    return [*lines, *(f"{'':<{title}}  {line}".rstrip() for line in axis(end * 1000, columns))]


def filled(span: Span, width: int) -> str:
    """Return the characters of a span of so many columns."""
    text = f" {span.text} "
    if span.text and len(text) <= width:
        return text.center(width, span.fill[0])
    return (span.fill * width)[:width]


def axis(end_ms: float, columns: int) -> list[str]:
    """Return a line with marks, and one with their times in milliseconds."""
    step = next(each for each in STEPS if end_ms / each <= MOST_MARKS)
    marks, numbers = ["-"] * columns, [" "] * (columns + 10)
    for when in range(0, int(end_ms) + 1, step):
        position = min(columns - 1, round(when * columns / end_ms))
        marks[position] = "+"
        text = str(when) if when else "0 ms"
        numbers[position : position + len(text)] = text
    return ["".join(marks) + "> time", "".join(numbers)]


# Which configuration each server uses (Fig. 10, Fig. 11)


def legend_of(old: Sequence[str], new: Sequence[str]) -> list[str]:
    """Return what the letters mean in a change from `old` to `new`."""
    return [
        f"C_old = {' '.join(old)}   C_new = {' '.join(new)}",
        f"{C_OLD} the server uses C_old   {C_OLD_NEW} C_old,new (both)   {C_NEW} C_new",
    ]


def configurations(cluster: SimulatedCluster, notes: Mapping[str, str] = {}) -> list[Track]:
    """Return a line for each server: which configuration it used when."""
    tracks = []
    for server in cluster.servers:
        spans = [] if server in cluster.newcomers else [Span(0.0, cluster.now, C_OLD)]
        for event in cluster.stream.events(ConfigurationChanged, server):
            new = C_OLD if event.configuration == cluster.bootstrap else C_NEW
            spans.append(Span(event.when, cluster.now, C_OLD_NEW if event.configuration.is_joint else new))
        tracks.append(Track(server, spans, notes.get(server, "")))
    return tracks
