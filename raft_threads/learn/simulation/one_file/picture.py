"""The picture of an interleaving, as text and as SVG: one lane for each thread, and time runs downwards."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator
from itertools import accumulate, zip_longest
from typing import NamedTuple

from raft_threads.learn.diagrams.style import CANDIDATE, LEADER
from raft_threads.learn.diagrams.svg import escaped

# The most characters in a lane. In the SVG: the width of a character, the height of a row, and the margin.
LANE = 49
LETTER, ROW, MARGIN = 7.9, 20, 16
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
    """The names of some threads, and their steps in order."""

    lanes: list[str]
    rows: list[Row]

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

    def text(self) -> list[str]:
        """Return two threads side by side. With more threads, the first one's server has the left column."""
        cells = [
            (row.lane, f"{row.line:3} {row.code}{'   ' * bool(row.code)}{row.note}".rstrip()) for row in self.wrapped()
        ]
        columns = [[name, *(cell * (at == lane) for at, cell in cells)] for lane, name in enumerate(self.lanes)]
        if len(columns) > 2:
            here = self.lanes[0].partition("/")[0] + "/"
            stacks = ([each for each in columns if each[0].startswith(here) == is_here] for is_here in (True, False))
            columns = [[cell for each in stack for cell in (*filter(None, each), "")][:-1] for stack in stacks]
        width = 2 + max((len(cell) for column in columns[:1] for cell in column), default=0)
        return ["".join(cell.ljust(width) for cell in line).rstrip() for line in zip_longest(*columns, fillvalue="")]

    def svg(self, caption: str) -> str:
        """Return an SVG document, with `caption` below the lanes."""
        rows = list(self.wrapped())
        widths = (
            max(len(name), *(len(row.code + row.note) + 2 for row in rows if row.lane == lane)) * LETTER + 60
            for lane, name in enumerate(self.lanes)
        )
        lefts = list(accumulate(map(round, widths), initial=MARGIN + 6))
        end, width = MARGIN + ROW * (len(rows) + 2), max(lefts[-1], 640)
        parts = []

        def write(x: int, y: int, text: str, style: str = "") -> None:
            parts.append(f'<text x="{x}" y="{y + 4}" {style}>{escaped(text)}</text>')

        for lane, name in enumerate(self.lanes):
            x = lefts[lane]
            write(x - 6, MARGIN, name, 'font-weight="bold"')
            parts.append(f'<path d="M{x} {MARGIN + 12}V{end}" stroke="#ccc"/>')
            ours = [(MARGIN + ROW * number + ROW + 6, row) for number, row in enumerate(rows) if row.lane == lane]
            for (y, row), until in zip(ours, [*(y for y, _ in ours[1:]), end]):
                bars = ((x, HOLDS, row.holds), (x + 8 * row.holds, WAITS, row.waits))
                parts += [f'<path d="M{at} {y}V{until}" {style}/>' for at, style, is_drawn in bars if is_drawn]
                write(x + 16, y, row.line, 'fill="#666"')
                write(x + 46, y, row.code)
                after_code = round(LETTER * (len(row.code) + 2)) if row.code else 0
                write(x + 46 + after_code, y, row.note, 'fill="#555" font-style="italic"')
        for x, style, meaning in ((MARGIN, HOLDS, "holds the lock"), (MARGIN + 180, WAITS, "waits")):
            parts.append(f'<path d="M{x} {end + ROW}h24" {style}/>')
            write(x + 32, end + ROW, meaning)
        lines = [part for line in caption.splitlines() for part in textwrap.wrap(line, int(width / LETTER) - 4)]
        for number, line in enumerate(lines):
            write(MARGIN, end + ROW * (number + 2) + 8, line)
        height = end + ROW * (len(lines) + 2) + MARGIN
        size = f'width="{width}" height="{height}"'
        font = 'font-family="ui-monospace, Menlo, Consolas, monospace" font-size="13"'
        head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} viewBox="0 0 {width} {height}" {font}>'
        return "\n".join([head, f'<title>{escaped(caption)}</title><rect {size} fill="#fff"/>', *parts, "</svg>\n"])
