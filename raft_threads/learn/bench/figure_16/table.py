"""The table: what was measured, line by line, above what the paper found (§9.3)."""

import math

from raft_threads.learn.bench.figure_16.results import Measured, Results

HEADINGS = ("timeout", "trials", "least", "median", "mean", "p99", "worst", "elections", "no leader")
NOTES = """\
Times without a leader in ms. `elections`: the average per trial; only the last one had a winner.
`no leader`: trials in which no server was elected within {limit:g} s.
The paper's numbers are read off its graphs."""


def table(results: Results) -> str:
    """Return the table of `results`, times in milliseconds."""
    rows: list[tuple[str, ...]] = [HEADINGS]
    for measured in results.measured:
        paper = measured.line.paper
        times = (paper.least, paper.median, paper.mean, paper.p99, paper.worst)
        rows += [cells(measured, results.limit), ("  paper", "", *map(in_ms, times), "", "")]
    lines = [
        (f"{first:9}{trials:>7}" + "".join(f"{cell:>8}" for cell in times) + f"{elections:>11}{none:>11}").rstrip()
        for first, trials, *times, elections, none in rows
    ]
    stated = [f"  {measured.line.paper.stated}" for measured in results.measured if measured.line.paper.stated]
    return "\n".join(
        [
            results.conditions,
            "",
            *lines,
            "",
            NOTES.format(limit=results.limit),
            *(["The paper's text says:", *stated] if stated else []),
        ]
    )


def cells(measured: Measured, limit: float) -> tuple[str, ...]:
    """Return what was measured of one line; a time that is longer than a trial may last is `>` that."""
    least, median, p99, worst = (in_ms(measured.quantile_ms(part), limit) for part in (0.0, 0.5, 0.99, 1.0))
    downtimes = [limit if each.downtime is None else each.downtime for each in measured.samples]
    mean = sum(downtimes) / len(downtimes) * 1000
    elections = sum(each.elections for each in measured.samples) / len(measured.samples)
    none = measured.not_elected()
    return (
        measured.line.name,
        str(len(downtimes)),
        least,
        median,
        f"{'>' if none else ''}{in_ms(mean)}",
        p99,
        worst,
        f"{elections:.1f}",
        str(none or "-"),
    )


def in_ms(milliseconds: float, limit: float = math.inf) -> str:
    """Return a time with three digits at least; one that is not known is more than `limit` seconds."""
    if math.isinf(milliseconds):
        return f">{limit * 1000:.0f}"
    return f"{milliseconds:.1f}" if milliseconds < 100 else f"{milliseconds:.0f}"
