"""One simulated run: it plays a seed with faults and clients, and checks everything (Fig. 3, §8)."""

import random
import time
import traceback
from bdb import BdbQuit
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import takewhile
from pathlib import Path
from typing import Any

import raft_threads
from raft_threads.cli.hints import hint
from raft_threads.learn.checks.properties import STATEMENTS, InvariantViolation
from raft_threads.learn.simulation.aimed import AIMED, AIMED_SECONDS, Rounds, draw_aimed_profile, draw_state_machine
from raft_threads.learn.simulation.chaos import Chaos, profile_named
from raft_threads.learn.simulation.client import client_of
from raft_threads.learn.simulation.client_history import NotLinearizable, describe_origin
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.reports import DEEPEST, describe_busy_threads, describe_place, is_idle
from raft_threads.learn.simulation.run_quietly import unlogged
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.learn.simulation.stream import ONLY_A_DEPARTURE, is_departure
from raft_threads.learn.simulation.workload import Workload
from raft_threads.server.events.trace import TraceWriter, Writable
from raft_threads.server.network.client_messages import NoResult
from raft_threads.server.safeguards.impossible_messages import SafetyViolation

# How soon after the last fault a new command must be applied everywhere, in virtual seconds.
RECOVERY = 20.0
# The mean time between a client's operations after the last fault, in virtual seconds.
PAUSE_AFTERWARDS = 0.1
# How long all clients are silent at the end, in virtual seconds.
QUIET = 1.5
TRY_PROPERTIES_ONLY = f"{ONLY_A_DEPARTURE} add --properties-only."
ALL = "all"
# The profiles that the seeds of `all` get in turn. An aimed seed costs a third of the others, and its rarest findings
# need the most seeds. tests/helpers/course_projects.py measures what these shares find, and what they cost.
TURNS_OF_ALL = ("aimed", "hostile", "aimed", "mixed", "aimed")


class NoProgress(Exception):
    """No command is committed, although the faults are over, and a majority is up and connected (§5.4.3, §5.6)."""

    def __init__(self, report: str, is_departure: bool = False) -> None:
        super().__init__(report)
        self.is_departure = is_departure


@dataclass(frozen=True)
class Plan:
    """What to run."""

    seed: int
    servers: int = 3
    seconds: float = 10.0
    profile: str = "mixed"
    properties_only: bool = False

    def facts(self) -> dict[str, Any]:
        """Return the plan as what stands in the header of a trace."""
        return {"seed": self.seed, "profile": self.profile, "seconds": self.seconds}

    def command(self) -> str:
        """Return the command line that replays it."""
        options = f"--seed {self.seed} --servers {self.servers} --seconds {self.seconds:g} --profile {self.profile}"
        return hint("simulate", *options.split(), *["--properties-only"] * self.properties_only)


def plan_of(seed: int, servers: int, seconds: float | None, profile: str, properties_only: bool) -> Plan:
    """Return the plan for a command line, which may leave the profile to the seed, and the seconds to the profile."""
    if profile == ALL:
        profile = TURNS_OF_ALL[seed % len(TURNS_OF_ALL)]
    usual = AIMED_SECONDS if profile == AIMED else Plan.seconds
    return Plan(seed, servers, seconds or usual, profile, properties_only)


@dataclass
class Result:
    """The result of a run: plain data that can be sent to another process."""

    plan: Plan
    weather: str = ""
    schedule: str = ""
    fingerprint: int = 0
    steps: int = 0
    operations: int = 0
    virtual_seconds: float = 0.0
    real_seconds: float = 0.0
    counts: dict[str, int] = field(default_factory=dict)
    # The name of the lost property, and a report.
    failure: str | None = None
    report: str = ""
    # Whether `properties_only` leaves out the check that has failed.
    is_departure: bool = False


def run(plan: Plan, trace: Writable | None = None) -> Result:
    """Run `plan` and check everything. Write all events to `trace`."""
    began = time.perf_counter()
    dice = random.Random(f"{plan.seed} profile")
    profile = draw_aimed_profile(dice) if plan.profile == AIMED else profile_named(plan.profile, dice)
    bootstrap = [f"n{number}" for number in range(1, plan.servers + 1)]
    names = [f"n{number}" for number in range(1, plan.servers + profile.spare_servers + 1)]
    cluster = SimulatedCluster(
        names,
        bootstrap=bootstrap,
        options=profile.options,
        max_sessions=profile.max_sessions,
        seed=plan.seed,
        timing=profile.timing,
        tendencies=profile.tendencies,
        trace=TraceWriter(trace, names, plan.facts()) if trace is not None else None,
        remember=False,
        properties_only=plan.properties_only,
    )
    result = Result(plan, profile.describe(), profile.tendencies.name)
    chaos = Chaos(cluster, profile, dice)
    chaos.skew_clocks()
    if plan.profile == AIMED:
        cluster.new_state_machine = draw_state_machine(cluster, dice)
    try:
        with unlogged(), cluster:
            workload = Workload(cluster, profile.clients, profile.pause, dice)
            chaos.start(workload.kill_a_client)
            if plan.profile == AIMED:
                Rounds(cluster, workload.history, dice).play(plan.seconds)
            else:
                cluster.run_for(plan.seconds)
            chaos.stop()
            check_recovery(cluster, workload, plan.properties_only)
        result.operations = len(workload.history.operations())
        workload.history.check()
    except BdbQuit:  # `q` at a breakpoint is no failure of the seed
        raise
    except Exception as failure:
        result.failure, result.is_departure = name_of(failure), is_departure(failure)
        result.report = report(plan, cluster, failure)
    result.fingerprint = cluster.scheduler.fingerprint
    result.steps = cluster.scheduler.steps
    result.counts = dict(cluster.stream.counts)
    result.virtual_seconds = cluster.now
    result.real_seconds = time.perf_counter() - began
    return result


def check_recovery(cluster: SimulatedCluster, workload: Workload, properties_only: bool) -> None:
    """Raise unless the cluster works after the faults: with other clients, without them, and after a restart."""
    workload.pause = max(workload.pause, PAUSE_AFTERWARDS)
    check_progress(cluster)
    workload.stopping = True
    cluster.run_for(QUIET)
    if not properties_only:
        check_logs_are_saved_and_applied(cluster)
    check_no_thread_is_forgotten(cluster)
    check_progress(cluster)  # again, because other clients' commands may have pushed the first one through
    check_read_after_restart(cluster)


def check_progress(cluster: SimulatedCluster) -> None:
    """Raise NoProgress unless a new command is soon applied by all servers, and a read is answered."""
    try:
        client = client_of(cluster, timeout=RECOVERY)
        client.put("progress", "made")
        cluster.wait_until_applied_everywhere(cluster.members())
        client.get("progress")
    except (NoResult, TimeoutError) as error:
        raise NoProgress(describe_busy_threads(cluster.scheduler, str(error))) from error


def check_read_after_restart(cluster: SimulatedCluster) -> None:
    """Raise unless a new leader answers a read with what `check_progress` wrote, though no client writes again (§8)."""
    cluster.restart_all(cluster.options)
    problem = "after a restart of all servers, with no write since, a read"
    try:
        value = client_of(cluster, timeout=RECOVERY).get("progress")
    except NoResult as error:
        raise NoProgress(describe_busy_threads(cluster.scheduler, f"{problem} is not answered: {error}")) from error
    if value != "made":
        server = describe_origin(cluster.network.origins[cluster.scheduler.current.name])
        raise NotLinearizable(f"{problem} returns {value!r}, although 'made' was written before; answered by {server}")


def check_logs_are_saved_and_applied(cluster: SimulatedCluster) -> None:
    """Raise NoProgress if the servers have unfinished work although all clients are silent."""
    members = cluster.members()
    for server in cluster.servers:
        state = cluster.state(server)
        is_done = state.last_applied == state.commit_index == state.log.last_index
        if server in members and not (state.is_saved() and is_done):
            problem = f"{server} has not saved and applied all of its log"
            raise NoProgress(describe_busy_threads(cluster.scheduler, problem), is_departure=True)


def check_no_thread_is_forgotten(cluster: SimulatedCluster) -> None:
    """Raise NoProgress if a thread has long been waiting in the middle of its work, without a timeout."""
    long_ago = cluster.scheduler.now_ns - SECOND
    for task in cluster.scheduler.tasks:
        if task.parked and not (task.wakes_by_itself or is_idle(task)) and task.parked_since_ns < long_ago:
            raise NoProgress(
                describe_busy_threads(cluster.scheduler, f"{task.name} waits for {task.why} and is not woken")
            )


def name_of(failure: Exception) -> str:
    """Return the property that `failure` is about, or else the kind of error."""
    if isinstance(failure, SafetyViolation) and str(failure).startswith(tuple(STATEMENTS)):  # a server noticed it first
        return str(failure).partition(": ")[0]
    return failure.property if isinstance(failure, InvariantViolation) else type(failure).__name__


def evidence_of(failure: Exception, cluster: SimulatedCluster) -> Sequence[str]:
    """Return the two states that show `failure`, or else all states, after the lines of a server that raised it."""
    if isinstance(failure, InvariantViolation) and failure.evidence:
        return failure.evidence
    if isinstance(failure, NotLinearizable):  # its text has the answers, and the states at the end don't explain them
        return ()
    return [*_where_it_was_raised(failure), *cluster.stream.latest_states()]


def _where_it_was_raised(failure: Exception) -> list[str]:
    """Return the innermost lines of an exception of a rule or a server. Those of our own checks would say nothing."""
    package = Path(raft_threads.__file__).parent
    frames = [each for each in traceback.extract_tb(failure.__traceback__) if package in Path(each.filename).parents]
    of_the_server = list(takewhile(lambda each: package / "learn" not in Path(each.filename).parents, frames[::-1]))
    places = map(describe_place, [] if isinstance(failure, SafetyViolation) else of_the_server[:DEEPEST])
    return [f"{'called from' if depth else 'raised at'} {place}" for depth, place in enumerate(places)]


def report(plan: Plan, cluster: SimulatedCluster, failure: Exception) -> str:
    """Return the report of a failure: time, thread, and the command that repeats the run."""
    task = cluster.scheduler.failed_task
    where = f" in {task.name}" if task is not None else ""
    evidence = "".join(f"\n   {line}" for line in evidence_of(failure, cluster))
    lines = [f"{failure}{evidence}", f"seed {plan.seed}, {cluster.now:.6f} s{where}", *first_departure(plan)]
    return "\n".join([*lines, f"replay: {plan.command()}"])


def first_departure(plan: Plan) -> list[str]:
    """Return lines on what `properties_only` has let pass before a failure. That often names its cause.

    No check changes a run, so with all of them, the seed gives the same one until then.
    """
    strict = run(replace(plan, properties_only=False)) if plan.properties_only else None
    if strict is None or not strict.is_departure:
        return []
    heading = f"The run first departed from Figure 2 at {strict.virtual_seconds:.6f} s. That may be your deliberate"
    return [f"{heading} change, or the cause:", f"   {strict.report.splitlines()[0]}"]
