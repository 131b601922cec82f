"""The trials in virtual time: a leader is elected, sends to all at once, and crashes; when does another lead (§9.3)?

As in the paper, there are five servers, and the leader's last message restarts all election timers together. The leader
crashes at a random moment before its next heartbeat. The logs have different lengths, so only two of the others can be
elected (§5.4.1). The trial ends when one of them wins, or after 20 s. A request and its reply take 12 to 18 ms, about
the paper's broadcast time of 15 ms.

Each trial has a cluster of its own, so that its seed alone decides what happens, in any number of processes.
"""

import random
from collections.abc import Sequence
from typing import NamedTuple

from raft_threads import state_machine
from raft_threads.cli.process_pools import results_of
from raft_threads.cli.progress import Progress
from raft_threads.learn.bench.figure_16.lines import Line
from raft_threads.learn.bench.figure_16.results import Measured, Results, Sample
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.log import COMMAND, Log, SnapshotMetadata
from raft_threads.state import Role, Unsaved

SERVERS = ("n1", "n2", "n3", "n4", "n5")
LEADER, FOLLOWERS = SERVERS[0], SERVERS[1:]
# The first leader is elected over a network with hardly any delay: all votes arrive at the same moment, so its first
# messages leave at the same moment, too.
AT_ONCE_NS = 1000
# Long enough for votes to be sent, too short for them to have arrived (seconds).
ON_THEIR_WAY = AT_ONCE_NS / 2 / SECOND
TRIALS_PER_BATCH = 10

Span = tuple[float, float]


class Conditions(NamedTuple):
    """How long things take, from the least to the most (seconds); each time is drawn from its range.

    A RequestVote arrives after `request`, its answer after another `answer`: together the paper's "broadcast time of
    roughly 15ms". A write to a disk takes `disk`. A trial ends without a leader after `limit` seconds.
    """

    request: Span = (0.002, 0.004)
    answer: Span = (0.010, 0.014)
    disk: Span = (0.0, 0.0)
    limit: float = 20.0

    def describe(self) -> str:
        """Return the conditions in words."""
        spans = ["-".join(dict.fromkeys(f"{end * 1000:g}" for end in span)) for span in self[:3]]
        return "simulated: requests take {} ms, answers {} ms, disk writes {} ms".format(*spans)


def in_ns(span: Span) -> tuple[int, int]:
    """Return a span in whole nanoseconds."""
    return round(span[0] * SECOND), round(span[1] * SECOND)


class Batch(NamedTuple):
    """Some trials of one line, for one process."""

    line: Line
    numbers: range
    seed: int
    conditions: Conditions


def measure(lines: Sequence[Line], trials: int, seed: int, conditions: Conditions, jobs: int) -> Results:
    """Run `trials` of each of the `lines`, or the share of them that a line gets, in `jobs` processes."""
    batches = [
        Batch(line, range(line.trials(trials))[first : first + TRIALS_PER_BATCH], seed, conditions)
        for line in lines
        for first in range(0, line.trials(trials), TRIALS_PER_BATCH)
    ]
    # The lines take turns: their trials differ in length, and the time left is estimated from those that are done.
    batches.sort(key=lambda batch: batch.numbers[0] / batch.line.trials(trials))
    progress = Progress(sum(len(batch.numbers) for batch in batches), "trials")
    found: dict[Line, dict[int, Sample]] = {line: {} for line in lines}
    for batch, samples in results_of(run_batch, batches, jobs):
        found[batch.line].update(zip(batch.numbers, samples))
        progress.advance(len(samples), f"{batch.line.name} ms")
    progress.end_line()
    measured = [Measured(line, [found[line][number] for number in sorted(found[line])]) for line in lines]
    return Results(f"{conditions.describe()}; seed {seed}", conditions.limit, measured)


def run_batch(batch: Batch) -> list[Sample]:
    """Run the trials of `batch`."""
    return [run_trial(batch.line, number, batch.seed, batch.conditions) for number in batch.numbers]


def run_trial(line: Line, number: int, seed: object, conditions: Conditions) -> Sample:
    """Crash a leader, and return how long the others had none. `line`, `number` and `seed` decide all chance."""
    name = f"{seed} figure 16 {line.name} {number}"
    cluster = SimulatedCluster(SERVERS, seed=name, timing=line.timing(), remember=False)
    give_logs_of_different_lengths(cluster)
    with cluster:
        send_to_all_at_once(cluster, conditions)
        cluster.run_for(random.Random(f"{name} crash").uniform(0.0, line.heartbeat_interval))
        return crash_leader(cluster, conditions.limit)


def give_logs_of_different_lengths(cluster: SimulatedCluster) -> None:
    """Have the disks hold 5 to 1 entries: of the four that are left, only two can win a majority (§5.4.1, §9.3)."""
    for length, server in enumerate(reversed(SERVERS), start=1):
        log = Log([], SnapshotMetadata(configuration=cluster.bootstrap))
        for index in range(length):
            log.append_new(1, COMMAND, state_machine.put_command("entry", str(index)))
        storage = cluster.disks[server].open()
        storage.load()
        storage.save(Unsaved((1, None), log.all_entries()))


def send_to_all_at_once(cluster: SimulatedCluster, conditions: Conditions) -> None:
    """Make the first server leader, and return when it has sent AppendEntries to all others, all at this moment.

    That restarts all election timers, and leaves the logs as they are: the consistency check fails, and the answers,
    which would tell the leader, are held back.
    """
    network = cluster.network
    network.weather = Weather(AT_ONCE_NS, AT_ONCE_NS)
    cluster.run_until(lambda: all(cluster.stream.is_up(each) for each in SERVERS), "all servers are up")
    cluster.time_out(LEADER)
    cluster.run_until(lambda: all(cluster.state(each).voted_for == LEADER for each in SERVERS), "all have voted")
    cluster.run_for(ON_THEIR_WAY)
    network.weather = Weather(*in_ns(conditions.request))
    network.weather_of_answers = Weather(*in_ns(conditions.answer))
    for disk in cluster.disks.values():
        disk.behaviour = DiskBehaviour(*in_ns(conditions.disk))
    cluster.run_until(lambda: cluster.state(LEADER).role is Role.LEADER, "the first server leads")
    cluster.run_for(ON_THEIR_WAY)
    sent_to = {flight.receiver for flight in network.under_way() if flight.sender == LEADER}
    if sent_to != set(FOLLOWERS):  # all votes arrive at the same moment
        raise RuntimeError(f"the new leader has sent its first entry only to {sent_to}")
    for follower in FOLLOWERS:
        network.hold(follower, LEADER)


def crash_leader(cluster: SimulatedCluster, limit: float) -> Sample:
    """Crash the leader, and return when the next one was elected: within `limit` seconds, or never."""
    term, crashed_at = cluster.state(LEADER).current_term, cluster.now
    cluster.crash(LEADER)
    states = [cluster.state(each) for each in FOLLOWERS]
    try:
        cluster.run_until(lambda: any(each.role is Role.LEADER for each in states), "another leader is elected", limit)
    except TimeoutError:
        return Sample(None, max(each.current_term for each in states) - term)
    leader = next(each for each in states if each.role is Role.LEADER)
    return Sample(cluster.now - crashed_at, leader.current_term - term)
