"""The picture of an interleaving, as text and as SVG: one lane for each thread, and time runs downwards."""

import math
import textwrap
from collections.abc import Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from raft_threads.learn.diagrams.style import CANDIDATE, LEADER
from raft_threads.learn.diagrams.svg import escaped

# The most characters in a lane. In the SVG: the width of a character, the height of a row, and the margin.
LANE = 49
LETTER, ROW, MARGIN = 7.9, 20, 16
_ARROW = 30
HOLDS = f'stroke="{LEADER}" stroke-width="7"'
WAITS = f'stroke="{CANDIDATE}" stroke-width="4" stroke-dasharray="3 4"'


class Row(NamedTuple):
    """A step: its thread, line number, code and our note. Then whether the thread holds the lock, and if it waits."""

    lane: int
    line: str
    code: str
    note: str
    holds: bool
    waits: bool


class Picture(NamedTuple):
    """The names of some threads, their steps in order, and an arrow from each lane to the one that it waits for."""

    lanes: list[str]
    rows: list[Row]
    arrows: Sequence[tuple[int, int]] = ()

    def wrapped(self) -> Iterator[Row]:
        """Yield the rows. A note that does not fit beside its code gets rows of its own."""
        for row in self.rows:
            if row.code and len(row.code + row.note) + 7 <= LANE:
                yield row
                continue
            if row.code:
                yield row._replace(note="")
            for number, part in enumerate(textwrap.wrap(row.note.replace(" = ", "_=_"), LANE - 7)):
                yield row._replace(
                    line="" if row.code or number else row.line, code="", note=part.replace("_=_", " = ")
                )

    def _columns(self) -> list[list[int]]:
        """Return the lanes of each column. The first lane's server has the left one, unless it is the only server."""
        lanes = list(range(len(self.lanes)))
        if len(lanes) <= 2:
            return [[lane] for lane in lanes]
        server = self.lanes[0].partition("/")[0]
        left = [lane for lane in lanes if self.lanes[lane].startswith(f"{server}/")]
        if left == lanes:
            left = lanes[: (len(lanes) + 1) // 2]
        return [left, [lane for lane in lanes if lane not in left]]

    def _rows_by_lane(self) -> list[list[Row | None]]:
        """Return each lane's rows. Two lanes share their time, so each has a gap where the other one takes a step."""
        rows = list(self.wrapped())
        lanes = range(len(self.lanes))
        if len(lanes) <= 2 and not self.arrows:
            return [[row if row.lane == lane else None for row in rows] for lane in lanes]
        return [[row for row in rows if row.lane == lane] for lane in lanes]

    def text(self) -> list[str]:
        """Return two threads side by side. More threads are stacked in two columns."""
        rows = self._rows_by_lane()
        blocks = [[name, *map(_cell, rows[lane]), ""] for lane, name in enumerate(self.lanes)]
        columns = [[cell for lane in lanes for cell in blocks[lane]][:-1] for lanes in self._columns()]
        width = 2 + max((len(cell) for column in columns[:1] for cell in column), default=0)
        return ["".join(cell.ljust(width) for cell in line).rstrip() for line in zip_longest(*columns, fillvalue="")]

    def svg(self, caption: str) -> str:
        """Return an SVG document, with `caption` below the lanes."""
        rows = self._rows_by_lane()
        boxes = self._boxes(rows)
        parts = [part for lane, name in enumerate(self.lanes) for part in _lane(name, rows[lane], boxes[lane])]
        parts += [_arrow(boxes[waiting], boxes[awaited]) for waiting, awaited in self.arrows]
        width = max([640, *(box.right for box in boxes.values())])
        end = max([MARGIN, *(box.bottom for box in boxes.values())])
        for x, style, meaning in ((MARGIN, HOLDS, "holds the lock"), (MARGIN + 180, WAITS, "waits")):
            parts += [f'<path d="M{x} {end + ROW}h24" {style}/>', _text(x + 32, end + ROW, meaning)]
        lines = [part for line in caption.splitlines() for part in textwrap.wrap(line, int(width / LETTER) - 4)]
        parts += [_text(MARGIN, end + ROW * (number + 2) + 8, line) for number, line in enumerate(lines)]
        height = end + ROW * (len(lines) + 2) + MARGIN
        size = f'width="{width}" height="{height}"'
        font = 'font-family="ui-monospace, Menlo, Consolas, monospace" font-size="13"'
        head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}" {font}>'
        return "\n".join([head, f'<title>{escaped(caption)}</title><rect {size} fill="#fff"/>', *parts, "</svg>\n"])

    def _boxes(self, rows: list[list[Row | None]]) -> dict[int, _Box]:
        """Return where each lane is in the SVG. Lanes are further apart if there are arrows to draw between them."""
        boxes: dict[int, _Box] = {}
        gap, left = _ARROW if self.arrows else 0, MARGIN + 6
        height = ROW * (max(map(len, rows), default=0) + 2)
        for lanes in self._columns():
            texts = [row.code + row.note + "  " for lane in lanes for row in rows[lane] if row]
            letters = max(map(len, [*texts, *(self.lanes[lane] for lane in lanes)]), default=0)
            right = left + round(letters * LETTER + 60)
            for place, lane in enumerate(lanes):
                top = MARGIN + place * (height + max(gap, ROW))
                boxes[lane] = _Box(left, top, right, top + height)
            left = right + gap
        return boxes


class _Box(NamedTuple):
    left: int
    top: int
    right: int
    bottom: int


def _cell(row: Row | None) -> str:
    return f"{row.line:3} {row.code}{'   ' * bool(row.code)}{row.note}".rstrip() if row else ""


def _text(x: int, y: int, text: str, style: str = "") -> str:
    return f'<text x="{x}" y="{y + 4}" {style}>{escaped(text)}</text>'


def _lane(name: str, rows: list[Row | None], box: _Box) -> Iterator[str]:
    """Yield a thread's name, its line of life, and its steps. A bar goes from each step to the next one."""
    x = box.left
    yield _text(x - 6, box.top, name, 'font-weight="bold"')
    yield f'<path d="M{x} {box.top + 12}V{box.bottom}" stroke="#ccc"/>'
    steps = [(box.top + ROW * (number + 1) + 6, row) for number, row in enumerate(rows) if row]
    for (y, row), until in zip(steps, [*(y for y, _ in steps[1:]), box.bottom]):
        if row.holds:
            yield f'<path d="M{x} {y}V{until}" {HOLDS}/>'
        if row.waits:
            yield f'<path d="M{x + 8 * row.holds} {y}V{until}" {WAITS}/>'
        after_code = round(LETTER * (len(row.code) + 2)) if row.code else 0
        yield _text(x + 16, y, row.line, 'fill="#666"')
        yield _text(x + 46, y, row.code)
        yield _text(x + 46 + after_code, y, row.note, 'fill="#555" font-style="italic"')


def _arrow(start: _Box, end: _Box) -> str:
    """Return an arrow across the gap between two lanes."""
    if start.left == end.left:
        x1 = x2 = start.left + 120
        y1, y2 = (start.bottom - ROW, end.top - 14) if start.top < end.top else (start.top - 14, end.bottom - ROW)
    else:
        x1, x2 = (start.right - ROW, end.left - 14) if start.left < end.left else (start.left - 14, end.right - ROW)
        y1, y2 = start.top + 2 * ROW, end.top + 2 * ROW
    angle = math.degrees(math.atan2(y2 - y1, x2 - x1))
    head = f'<path d="M0 0l-11 -6v12z" transform="translate({x2} {y2}) rotate({angle:.0f})" fill="{CANDIDATE}"/>'
    return f'<path d="M{x1} {y1}L{x2} {y2}" stroke="{CANDIDATE}" stroke-width="2"/>{head}'
