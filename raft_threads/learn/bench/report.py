"""The results of a benchmark: a table of all loads, and a table of comparisons."""

from collections.abc import Iterator, Mapping, Sequence
from statistics import median

from raft_threads.learn.bench.measurements import OUTSTANDING, Finding
from raft_threads.learn.bench.rounds import Round

HEADINGS = ("", "/s", "+-%", "p50", "p99", "CPU", "/fsync")
LOADS_EXPLAINED = """\
Medians of all rounds. /s: operations per second; +-%: how far the slowest or
fastest round is from that. p50, p99: latency in ms. CPU: microseconds of the
leader for each operation. /fsync: log entries for each write to its disk."""
OTHERS_EXPLAINED = {
    "PySyncObj": "PySyncObj: as many commands, proposed in its leader's process, without fsync.",
    "etcd": "etcd: the same clients, through its JSON gateway.",
}
FLOOR = {
    "fsync": "an fsync of 100 bytes",
    "round_trip": "a round trip over loopback",
    "chain": "client, leader, follower, fsync; no Raft",
}
ONE_CLIENT = "put 10 B, 1 clients"
RATIOS = (
    ("put 10 B, 64 clients", "PySyncObj put 10 B, 64 outstanding in process"),
    ("put 10 B, 64 outstanding in process", "PySyncObj put 10 B, 64 outstanding in process"),
    ("put 10 B, 2000 outstanding in process", "PySyncObj put 10 B, 2000 outstanding in process"),
    ("put 10 B, 2000 outstanding in process, propose_many", "PySyncObj put 10 B, 2000 outstanding in process"),
    (ONE_CLIENT, "etcd put 10 B, 1 clients"),
    ("put 1024 B, 64 clients", "etcd put 1024 B, 64 clients"),
    ("put 1024 B, 256 clients", "etcd put 1024 B, 256 clients"),
)

Rounds = Mapping[str, Sequence[Round]]


def table_of_loads(works: Rounds, floor: Sequence[Mapping[str, Round]]) -> list[str]:
    """Return the table of all loads and of the floor."""
    measured = {FLOOR[name]: [each[name] for each in floor] for name in (FLOOR if floor else ())}
    rows = [row(name, rounds) for name, rounds in {**measured, **works}.items()]
    return [*aligned([HEADINGS, *rows]), *LOADS_EXPLAINED.splitlines()] if rows else []


def row(work: str, rounds: Sequence[Round]) -> tuple[str, ...]:
    """Return the cells of one line."""
    rates = [each.rate for each in rounds]
    rate = median(rates)
    cpu = [each.cpu["leader"] / each.operations for each in rounds if "leader" in each.cpu]
    entries = [each.entries_per_write for each in rounds if each.entries_per_write]
    return (
        work.replace(" outstanding", ""),
        f"{rate:,.0f}",
        f"{max(rate - min(rates), max(rates) - rate) / rate * 100:.0f}",
        *(f"{median(times) * 1000:.3g}" for times in ([each.p50 for each in rounds], [each.p99 for each in rounds])),
        f"{median(cpu) * 1e6:.0f}" if cpu else "",
        f"{median(entries):.0f}" if entries else "",
    )


def compared(works: Rounds, floor: Sequence[Mapping[str, Round]]) -> Iterator[Finding]:
    """Compare the medians with the floor and with other programs, as far as they were measured."""
    if floor and ONE_CLIENT in works:
        p50 = median([each.p50 for each in works[ONE_CLIENT]])
        least = median([each["fsync"].p50 + each["round_trip"].p50 for each in floor])
        yield Finding(f"{ONE_CLIENT}: p50 / (fsync + round trip)", p50 / least)
    for clients in ("put 10 B, 64 clients", "put 10 B, 256 clients"):
        if clients in works:
            yield Finding(f"{clients}: per second", median([each.rate for each in works[clients]]))
    for ours, theirs in RATIOS:
        if ours in works and theirs in works:
            rates = [median([each.rate for each in works[name]]) for name in (ours, theirs)]
            yield Finding(f"{ours.replace(' outstanding', '')} / {theirs.split()[0]}", rates[0] / rates[1])


def table_of_figures(findings: Sequence[Finding]) -> list[str]:
    """Return a line for each finding."""
    rows = [(each.what, f"{each.value:,.{0 if each.value >= 100 else 2}f}") for each in findings]
    notes = [note for other, note in OTHERS_EXPLAINED.items() if any(each.what.endswith(other) for each in findings)]
    return [*aligned(rows), *notes] if rows else []


def period_explained(period: float) -> list[str]:
    """Return the legend for PySyncObj's timer: each command in flight waits for the next send."""
    limits = ", and ".join(f"{count / period:,.0f}/s with {count:,}" for count in OUTSTANDING)
    return [
        f"PySyncObj sends every {period:g} s (--pysyncobj-period). That alone limits it to",
        f"{limits} commands in flight.",
    ]


def aligned(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return a table between two empty lines. The first column is aligned to the left, the others to the right."""
    widths = [max(map(len, column)) for column in zip(*rows)]
    lines = [f"{first:{widths[0]}}  " + "  ".join(map(str.rjust, others, widths[1:])) for first, *others in rows]
    return ["", *(line.rstrip() for line in lines), ""]
