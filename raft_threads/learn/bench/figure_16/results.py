"""What trials came to: samples, their statistics, and the file that keeps them (§9.3)."""

import json
import math
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from raft_threads.learn.bench.figure_16.lines import LINES, Line
from raft_threads.server.system.streams import printable
from raft_threads.server.system.text_files import whole_content

FORMAT = "raft_threads figure 16, 1"


class NotMeasured(Exception):
    """There are no results: a file holds none, or they cannot be measured here. The text says why in one line."""


class Sample(NamedTuple):
    """One trial: the seconds from the crash until another server led, None if none did while the trial lasted.

    `elections` is how many terms were begun for that; all but the last had no winner.
    """

    downtime: float | None
    elections: int


@dataclass(frozen=True)
class Measured:
    """All trials of one line, in their order."""

    line: Line
    samples: Sequence[Sample]

    def sorted_ms(self) -> list[float]:
        """Return the times without a leader in milliseconds, the shortest first; infinite where there was no other."""
        return sorted(math.inf if each.downtime is None else each.downtime * 1000 for each in self.samples)

    def not_elected(self) -> int:
        """Return how many trials ended without a leader."""
        return sum(each.downtime is None for each in self.samples)

    def quantile_ms(self, fraction: float) -> float:
        """Return the time that `fraction` of the trials did not exceed (nearest rank), in milliseconds."""
        return self.sorted_ms()[max(0, math.ceil(fraction * len(self.samples)) - 1)]


class Results(NamedTuple):
    """A whole run: `conditions` says in words how it was measured, `limit` how many seconds a trial lasted at most."""

    conditions: str
    limit: float
    measured: Sequence[Measured]


def write_results(results: Results, path: Path) -> None:
    """Write `results` to a JSON file, every sample in microseconds. Raises OSError."""
    lines = {}
    for measured in results.measured:
        times, elections = zip(*measured.samples)
        lines[measured.line.name] = {
            "downtime_us": [None if time is None else round(time * 1_000_000) for time in times],
            "elections": elections,
        }
    document = {"format": FORMAT, "conditions": results.conditions, "limit_s": results.limit, "lines": lines}
    path.write_text(json.dumps(document) + "\n", encoding="ascii")


def read_results(path: Path) -> Results:
    """Read what `write_results` wrote. Raises NotMeasured and OSError."""
    try:
        with path.open("rb") as file:
            document = json.loads(whole_content(file))
        if document["format"] != FORMAT:
            raise ValueError(document["format"])
        lines = {line.name: line for line in LINES}
        measured = [Measured(lines[name], samples_in(part)) for name, part in document["lines"].items()]
        return Results(printable(str(document["conditions"])), float(document["limit_s"]), measured)
    except (ValueError, KeyError, TypeError, AttributeError, OverflowError, RecursionError) as error:
        raise NotMeasured(f"{path} does not contain results of figure-16; create them with --json") from error


def samples_in(part: Any) -> list[Sample]:
    """Return the samples of one line. Raises ValueError, KeyError or TypeError for anything else."""
    times, elections = part["downtime_us"], part["elections"]
    if not times or len(times) != len(elections):
        raise ValueError("each trial has a time and a number of elections")
    return [
        Sample(None if time is None else int(time) / 1_000_000, int(count)) for time, count in zip(times, elections)
    ]
