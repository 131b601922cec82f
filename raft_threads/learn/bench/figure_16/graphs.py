"""The two graphs of Fig. 16, cumulative percent over the time without a leader: as text, and as SVG (§9.3)."""

import importlib
import math
from bisect import bisect_right
from collections.abc import Sequence
from pathlib import Path
from string import ascii_lowercase
from typing import Any, NamedTuple

from raft_threads.learn.bench.figure_16.lines import LOWER, UPPER, Line
from raft_threads.learn.bench.figure_16.results import Measured, Results

WIDTH, HEIGHT = 72, 21
INCHES = (7.0, 3.2)
# The same run gives the same SVG: no date, and no random names.
_SVG_SETTINGS = {"svg.hashsalt": "figure 16", "svg.fonttype": "none", "font.size": 9}
# An SVG shows at most 200 points per line, and all of its slowest trials: 1000 points would make large files.
MOST_POINTS, SLOWEST = 200, 20


class Graph(NamedTuple):
    """One of the two: its `lines`, and the times that its axis shows, in milliseconds."""

    name: str
    lines: Sequence[Line]
    logarithmic: bool
    least: float
    most: float
    marks: Sequence[int]

    def drawn(self, results: Results) -> list[Measured]:
        """Return what there is to draw in this graph, in the order of its key."""
        by_line = {each.line.name: each for each in results.measured}
        return [by_line[line.name] for line in self.lines if line.name in by_line]

    def time_at(self, share: float) -> float:
        """Return the time in milliseconds at a place on the axis: 0 is its beginning, 1 its end."""
        if self.logarithmic:
            return self.least * math.exp(share * math.log(self.most / self.least))
        return self.least + share * (self.most - self.least)


GRAPHS = (
    Graph("upper", UPPER, True, 70.0, 100_000.0, (100, 1_000, 10_000, 100_000)),
    Graph("lower", LOWER, False, 0.0, 600.0, (0, 100, 200, 300, 400, 500, 600)),
)


def percent_by(sorted_ms: Sequence[float], milliseconds: float) -> float:
    """Return what percentage of the trials had a leader again by then; `sorted_ms` are all their times."""
    return 100.0 * bisect_right(sorted_ms, milliseconds) / len(sorted_ms)


def text_plot(graph: Graph, results: Results) -> str:
    """Return `graph` for the terminal, with a letter for each line. Empty if it has no lines."""
    drawn = graph.drawn(results)
    if not drawn:
        return ""
    times = [graph.time_at((column + 1) / WIDTH) for column in range(WIDTH)]
    grid = [[" "] * WIDTH for _ in range(HEIGHT)]
    for letter, measured in zip(ascii_lowercase, drawn):
        below = 0
        for column, percent in enumerate(percent_by(measured.sorted_ms(), time) for time in times):
            height = round(percent / 100 * (HEIGHT - 1))
            for level in range(min(below + 1, height), height + 1) if percent else ():
                grid[HEIGHT - 1 - level][column] = letter
            below = height
            if percent == 100:
                break
    percents = [f"{100 - 5 * row}% " if row % 4 == 0 else "" for row in range(HEIGHT)]
    rows = [f"{percent:>6}|{''.join(cells).rstrip()}" for percent, cells in zip(percents, grid)]
    axis, below_it = ["-"] * WIDTH, [" "] * (WIDTH + 6)
    for mark in graph.marks:
        column = min(WIDTH - 1, bisect_right(times, mark))
        axis[column] = "+"
        begin = max(0, column - len(str(mark)) // 2)
        below_it[begin : begin + len(str(mark))] = str(mark)
    rows += [f"{'+':>7}{''.join(axis)}", f"{'':7}{''.join(below_it).rstrip()}"]
    key = ", ".join(f"{letter} {measured.line.name}" for letter, measured in zip(ascii_lowercase, drawn))
    return "\n".join(["cumulative percent over ms without a leader", *rows, "", f"   {key} ms"])


def write_plots(results: Results, directory: Path) -> list[Path]:
    """Draw the graphs that have lines to SVG files in `directory`, by matplotlib; return the files. Raises OSError."""
    directory.mkdir(parents=True, exist_ok=True)
    drawn = [graph for graph in GRAPHS if graph.drawn(results)]
    return [write_plot(graph, results, directory / f"figure-16-{graph.name}.svg") for graph in drawn]


def write_plot(graph: Graph, results: Results, path: Path) -> Path:
    """Draw `graph` of `results` to `path`, and return that. Raises OSError."""
    matplotlib: Any = importlib.import_module("matplotlib")
    figures: Any = importlib.import_module("matplotlib.figure")
    with matplotlib.rc_context(_SVG_SETTINGS):
        figure = figures.Figure(figsize=INCHES, layout="constrained")
        axes = figure.add_subplot()
        for measured in graph.drawn(results):
            axes.plot(*points_of(measured), drawstyle="steps-post", linewidth=1.2, label=f"{measured.line.name} ms")
        if graph.logarithmic:
            axes.set_xscale("log")
        axes.set_xlim(graph.least, graph.most)
        axes.set_xticks(graph.marks, [str(mark) for mark in graph.marks])
        axes.set_ylim(-4, 104)
        axes.set_yticks(range(0, 101, 20), [f"{percent}%" for percent in range(0, 101, 20)])
        axes.set_xlabel("time without leader (ms)")
        axes.set_ylabel("cumulative percent")
        axes.grid(True, color="0.87", linewidth=0.6)
        axes.legend(loc="lower right", fontsize=8)
        figure.savefig(path, format="svg", metadata={"Date": None})
    return path


def points_of(measured: Measured) -> tuple[list[float], list[float]]:
    """Return the points of a line: times in milliseconds, and the percentage of trials that were over by then."""
    times = measured.sorted_ms()
    count, elected = len(times), len(times) - measured.not_elected()
    step = max(1, count // MOST_POINTS)
    drawn = [number for number in range(elected) if number % step == 0 or number >= elected - SLOWEST]
    return [times[number] for number in drawn], [100.0 * (number + 1) / count for number in drawn]
