"""One simulated run: it plays a seed with faults and clients, and checks everything (Fig. 3, §8)."""

import random
import time
import traceback
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import groupby, takewhile
from pathlib import Path
from typing import Any

import raft_threads
from raft_threads.cli.hints import hint
from raft_threads.learn.checks.properties import STATEMENTS, InvariantViolation
from raft_threads.learn.simulation import scheduler
from raft_threads.learn.simulation.aimed import AIMED, AIMED_SECONDS, Rounds, draw_aimed_profile, draw_state_machine
from raft_threads.learn.simulation.chaos import Chaos, profile_named
from raft_threads.learn.simulation.client_history import NotLinearizable, RejectedButExecuted
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.lost_entry import LostEntry
from raft_threads.learn.simulation.recovery import NoProgress, check_recovery
from raft_threads.learn.simulation.reports import DEEPEST, describe_place, describe_threads
from raft_threads.learn.simulation.run_quietly import unlogged
from raft_threads.learn.simulation.stream import ONLY_A_DEPARTURE, is_departure
from raft_threads.learn.simulation.stuck_leaders import StuckLeaders
from raft_threads.learn.simulation.workload import Workload
from raft_threads.server.events.trace import TraceWriter, Writable
from raft_threads.server.safeguards.impossible_messages import SafetyViolation
from raft_threads.server.system.runtime import has_left_the_debugger

TRY_PROPERTIES_ONLY = f"{ONLY_A_DEPARTURE} add --properties-only."
ALL = "all"
# The profiles that the seeds of `all` get in turn. An aimed seed costs a third of the others, and its rarest findings
# need the most seeds. tests/helpers/course_projects.py measures what these shares find, and what they cost.
TURNS_OF_ALL = ("aimed", "hostile", "aimed", "mixed", "aimed")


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


class Simulation:
    """The cluster of a plan. Observers and checks don't change a run, so a report can replay it with other ones."""

    def __init__(self, plan: Plan, trace: Writable | None = None, all_checks: bool = False) -> None:
        self.plan = plan
        self._dice = dice = random.Random(f"{plan.seed} profile")
        self.profile = profile = (
            draw_aimed_profile(dice) if plan.profile == AIMED else profile_named(plan.profile, dice)
        )
        bootstrap = [f"n{number}" for number in range(1, plan.servers + 1)]
        names = [f"n{number}" for number in range(1, plan.servers + profile.spare_servers + 1)]
        self.cluster = cluster = SimulatedCluster(
            names,
            bootstrap=bootstrap,
            options=profile.options,
            max_sessions=profile.max_sessions,
            seed=plan.seed,
            timing=profile.timing,
            tendencies=profile.tendencies,
            trace=TraceWriter(trace, names, plan.facts()) if trace is not None else None,
            remember=False,
            properties_only=plan.properties_only and not all_checks,
        )
        cluster.scheduler.describe = partial(describe_threads, cluster.scheduler, with_main=False)
        self.stuck_leaders = StuckLeaders(cluster)
        cluster.stream.observers.append(self.stuck_leaders)
        self.operations = 0
        self._chaos = Chaos(cluster, profile, dice)
        self._chaos.skew_clocks()
        if plan.profile == AIMED:
            cluster.new_state_machine = draw_state_machine(cluster, dice)

    def play(self) -> Exception | None:
        """Run the faults and the clients, and check everything. Return the failure, if there is one."""
        plan, cluster = self.plan, self.cluster
        try:
            with unlogged(), cluster:
                workload = Workload(cluster, self.profile.clients, self.profile.pause, self._dice)
                self._chaos.start(workload.kill_a_client)
                if plan.profile == AIMED:
                    Rounds(cluster, workload.history, self._dice).play(plan.seconds)
                else:
                    cluster.run_for(plan.seconds)
                self._chaos.stop()
                check_recovery(cluster, workload, self._chaos, only_one_missing=plan.properties_only)
            self.operations = len(workload.history.operations())
            workload.history.check()
        except Exception as failure:
            if has_left_the_debugger(failure):  # that is no failure of the seed
                raise
            return failure
        return None


def run(plan: Plan, trace: Writable | None = None) -> Result:
    """Run `plan` and check everything. Write all events to `trace`."""
    began = time.perf_counter()
    simulation = Simulation(plan, trace)
    cluster, profile, failure = simulation.cluster, simulation.profile, simulation.play()
    result = Result(plan, profile.describe(), profile.tendencies.name, operations=simulation.operations)
    if failure is not None:
        result.failure, result.is_departure = name_of(failure), is_departure(failure)
        result.report = report(simulation, failure)
    result.fingerprint = cluster.scheduler.fingerprint
    result.steps = cluster.scheduler.steps
    result.counts = dict(cluster.stream.counts)
    result.virtual_seconds = cluster.now
    result.real_seconds = time.perf_counter() - began
    return result


def name_of(failure: Exception) -> str:
    """Return the property that `failure` is about, or else the kind of error."""
    if isinstance(failure, SafetyViolation) and str(failure).startswith(tuple(STATEMENTS)):  # a server noticed it first
        return str(failure).partition(": ")[0]
    return failure.property if isinstance(failure, InvariantViolation) else type(failure).__name__


def evidence_of(failure: Exception, simulation: Simulation) -> Sequence[str]:
    """Return the two states that show `failure`, or else all states, after the lines of a server that raised it."""
    if isinstance(failure, InvariantViolation) and failure.evidence:
        return failure.evidence
    if isinstance(failure, (NotLinearizable, RejectedButExecuted)):  # the states at the end don't explain an answer
        return ()
    leaders = simulation.stuck_leaders.lines() if isinstance(failure, NoProgress) else []
    return [*_where_it_was_raised(failure), *leaders, *simulation.cluster.stream.latest_states()]


def _where_it_was_raised(failure: Exception) -> list[str]:
    """Return the innermost lines of an exception of a rule or a server. Those of our own checks would say nothing.

    A wrong argument, such as None for a timeout, fails in a simulated part, so we name that part's callers.
    """
    package = Path(raft_threads.__file__).parent
    frames = [each for each in traceback.extract_tb(failure.__traceback__) if package in Path(each.filename).parents]
    # The scheduler raises a thread's exception again in main, whose lines have nothing to do with it.
    of_the_thread = takewhile(lambda each: each.filename != scheduler.__file__, frames[::-1])
    parts = groupby(of_the_thread, lambda each: package / "learn" in Path(each.filename).parents)
    of_the_server = next((list(part) for is_simulator, part in parts if not is_simulator), [])
    places = map(describe_place, [] if isinstance(failure, SafetyViolation) else of_the_server[:DEEPEST])
    return [f"{'called from' if depth else 'raised at'} {place}" for depth, place in enumerate(places)]


def report(simulation: Simulation, failure: Exception) -> str:
    """Return the report of a failure: time, thread, and the command that repeats the run."""
    plan, cluster = simulation.plan, simulation.cluster
    task = cluster.scheduler.failed_task
    where = f" in {task.name}" if task is not None else ""
    evidence = "".join(f"\n   {line}" for line in evidence_of(failure, simulation))
    causes = what_was_let_pass(plan, failure) if plan.properties_only else []
    lines = [f"{failure}{evidence}", f"seed {plan.seed}, {cluster.now:.6f} s{where}", *causes]
    return "\n".join([*lines, f"replay: {plan.command()}"])


def what_was_let_pass(plan: Plan, failure: Exception) -> list[str]:
    """Return lines on what `properties_only` has let pass before a failure. That often names its cause."""
    if not isinstance(failure, InvariantViolation) or failure.lost_entry is None:
        return first_departure(plan)
    replay = Simulation(plan)
    entry = LostEntry(replay.cluster, *failure.lost_entry)
    replay.cluster.stream.observers.append(entry)
    replay.play()
    return [*entry.first_commit, *(entry.last_departure or first_departure(plan))]


def first_departure(plan: Plan) -> list[str]:
    """Return lines on where the run fails with all checks, if that is a departure."""
    strict = Simulation(plan, all_checks=True)
    failure = strict.play()
    if failure is None or not is_departure(failure):
        return []
    heading = f"The run first departed from Figure 2 at {strict.cluster.now:.6f} s. That may be your deliberate"
    return [f"{heading} change, or the cause:", f"   {str(failure).splitlines()[0]}"]
