"""Measures the figures of docs/performance.md that compare a server with a changed one. It needs an idle Linux machine.

python3 tests/helpers/performance_tables.py
"""

import multiprocessing
import os
import resource
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from raft_threads import Client, Timing  # noqa: E402
from raft_threads.learn.bench.load import OurClient, run_load  # noqa: E402
from raft_threads.learn.clusters.free_ports import choose_addresses  # noqa: E402
from raft_threads.server import monitor  # noqa: E402
from raft_threads.server.events import events  # noqa: E402
from raft_threads.server.network.users_secret import UsersSecret  # noqa: E402
from raft_threads.server.process import one_core  # noqa: E402
from raft_threads.server.process.raft_server import KeyValueServer  # noqa: E402
from raft_threads.server.system.garbage import freeze_survivors  # noqa: E402

ROUNDS, SECONDS = 5, 2.0
HOME = tempfile.TemporaryDirectory()
PROCESSES = multiprocessing.get_context("fork")
# What each column of the table leaves out.
WITHOUT = {
    "neither": ("use_cores", "take_long_turns"),
    "one core": ("take_long_turns",),
    "batch threads": ("use_cores",),
    "both": (),
}


class Stopwatch:
    """Notes when each step happens for each entry. All processes of a machine have the same monotonic clock."""

    kinds = frozenset(
        {events.EntriesAppended, events.MessageSent, events.ReplySent, events.CommitAdvanced, events.Applied}
    )

    def __init__(self):
        self.times = []

    def observe(self, event):
        entries = getattr(getattr(event, "message", event), "entries", ())
        if isinstance(event, events.CommitAdvanced):
            self.times.append((event.previous + 1, "CommitAdvanced", event.when))
        elif isinstance(event, events.Applied) or entries:
            self.times.append(((entries[0] if entries else event.entry).index, type(event).__name__, event.when))


def key_of(variant):
    """Return the secret that a system needs if it can't tell users apart."""
    return UsersSecret.made_if_needed(HOME.name) if variant == "secret" else None


def serve(name, addresses, directory, pipe, variant):
    """Run a server as `serve` does, apart from `variant`, and answer the parent's questions."""
    for function in WITHOUT.get(variant, ()):
        setattr(one_core, function, lambda thread, choice: None)
    if variant == "one condition":
        monitor.Monitor.sleepers_with_work = lambda self: [worker for worker in self.workers if worker.sleeps_until]
    freeze_survivors()
    stopwatch = Stopwatch()
    observers = [one_core.LeaderOnOneCore(), *[stopwatch] * (variant == "timed")]
    with KeyValueServer(
        name, addresses, directory / name, timing=Timing(1, 2), observers=observers, key=key_of(variant)
    ) as server:
        if name == "n1":
            server.node.expire_election_timer()
        while pipe.recv():
            usage = resource.getrusage(resource.RUSAGE_SELF)
            pipe.send((usage.ru_nvcsw + usage.ru_nivcsw, server.node.status().last_applied, stopwatch.times))


@contextmanager
def cluster(variant):
    """Run three servers, of which n1 leads; yield their addresses, their pids, and a function that asks one."""
    addresses = choose_addresses(["n1", "n2", "n3"], 0, print)
    pipes = {name: PROCESSES.Pipe() for name in addresses}

    def ask(name):
        pipes[name][0].send(True)
        return pipes[name][0].recv()

    with tempfile.TemporaryDirectory() as directory:
        processes = {}
        for name in reversed(addresses):
            arguments = name, addresses, Path(directory), pipes[name][1], variant
            processes[name] = PROCESSES.Process(target=serve, args=arguments)
            processes[name].start()
            ask(name)
        try:
            with Client(addresses, key=key_of(variant), timeout=20) as client:
                client.put("x", "")
            yield addresses, {name: process.pid for name, process in processes.items()}, ask
        finally:
            for name, process in processes.items():
                pipes[name][0].send(False)
                process.join()


def way_of_one_write():
    """Print the median time of each step, from the client's call on."""
    calls, steps = {}, defaultdict(lambda: defaultdict(list))
    with cluster("timed") as (addresses, _, ask), Client(addresses) as client:
        client.put("x", "")
        first = ask("n1")[1] + 1
        for index in range(first, first + 2000):
            calls[index] = time.monotonic()
            client.put("x", "v" * 10)
            steps["the client has its answer"][index].append(time.monotonic())
        for name in addresses:
            for index, step, when in ask(name)[2]:
                steps[f"{'leader' if name == 'n1' else 'follower'}: {step}"][index].append(when)
    for step, times in steps.items():
        first, last = (median(pick(times[at]) - calls[at] for at in calls if at in times) * 1000 for pick in (min, max))
        print(f"{first:5.2f} to {last:5.2f} ms  {step}")


def keep_busy(core):
    os.sched_setaffinity(0, core)
    while True:
        pass


def loads(variant, clients):
    """Yield the figures of one round."""
    with cluster(variant) as (addresses, pids, ask):
        other = PROCESSES.Process(target=keep_busy, args=(os.sched_getaffinity(pids["n1"]),), daemon=True)
        if variant == "busy core":
            other.start()
        key = key_of(variant)
        for count in clients:
            before = ask("n1")
            measured = run_load(lambda: OurClient(addresses["n1"], "raft", "v" * 1024, key=key), count, SECONDS, pids)
            switches, writes = (after - was for after, was in zip(ask("n1")[:2], before))
            yield f"{count} clients, writes per second", measured.rate
            yield f"{count} clients, median ms", measured.p50 * 1000
            yield f"{count} clients, the leader's ms of CPU time", measured.cpu["n1"] / measured.operations * 1000
            yield f"{count} clients, the leader's context switches", switches / writes
        if variant == "busy core":
            other.terminate()


def main():
    way_of_one_write()
    figures = defaultdict(list)
    for _ in range(ROUNDS):
        for variant in [*WITHOUT, "secret", "one condition", "busy core"]:
            for what, value in loads(variant, (1, 64) if variant in (*WITHOUT, "secret") else (1,)):
                figures[what, variant].append(value)
    for (what, variant), values in sorted(figures.items()):
        print(f"{what:45} {variant:15} {median(values):8.2f}")


if __name__ == "__main__":
    main()
