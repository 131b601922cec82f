"""Looks for a run in which the learner's functions go wrong, and for the function that is to blame."""

import io
import traceback
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import NamedTuple

from raft_threads.learn.checks.properties import LINEARIZABILITY, LIVENESS
from raft_threads.learn.exercises.section_5.checked_calls import Mistake
from raft_threads.learn.exercises.section_5.schedules import SCHEDULES, Endless, TimerRule
from raft_threads.learn.rules import play_schedule
from raft_threads.learn.rules.rule import Schedule
from raft_threads.learn.simulation import run as simulation
from raft_threads.learn.simulation.watchdog import endless_loop_behind
from raft_threads.server.events.trace import Trace, read_trace

SEEDS = 12
# How long a random run has faults, in virtual seconds.
RANDOM_SECONDS = 3.0
# What the simulator calls a failure that has no property's name.
PROPERTY_OF = {"NoProgress": LIVENESS, "NotLinearizable": LINEARIZABILITY}


class Trouble(NamedTuple):
    """What went wrong in a run: the property that is `lost`, if any, and a sentence; and the trace.

    `function` is the one to blame if that is known already.
    """

    lost: str
    detail: str
    trace: Trace
    function: str = ""


class Attempt(NamedTuple):
    """A run that can be played again: its story, and what plays it. It returns None if all is well."""

    story: str
    play: Callable[[], Trouble | None]


def first_trouble(at_random: bool, schedules: Sequence[Schedule] = SCHEDULES) -> tuple[Attempt, Trouble] | None:
    """Play all `schedules`, and then random faults if `at_random`; return the first run that goes wrong, or None.

    A schedule ends at the first step that breaks a rule. Where that happens, play the schedules again, until
    a property of Fig. 3 is lost. That makes the better story.
    """
    found = first_of(Attempt(each.story, partial(play, each, True)) for each in schedules)
    if found is not None:
        is_known = found[1].function  # nothing to add
        again = () if is_known else schedules
        return first_of(Attempt(each.story, partial(play, each, False)) for each in again) or found
    seeds = range(SEEDS if at_random else 0)
    return first_of(Attempt(f"Random faults, seed {seed}.", partial(simulate, seed)) for seed in seeds)


def first_of(attempts: Iterable[Attempt]) -> tuple[Attempt, Trouble] | None:
    """Return the first attempt that goes wrong, and its trouble; None if none does."""
    for attempt in attempts:
        trouble = attempt.play()
        if trouble is not None:
            return attempt, trouble
    return None


def play(schedule: Schedule, strict: bool) -> Trouble | None:
    """Play a schedule. If `strict`, stop at the first step that breaks a rule, else once Fig. 3 is lost."""
    Mistake.first = None
    outcome = play_schedule.play(schedule, checks=strict, observers=[Endless(), *([TimerRule()] if strict else [])])
    return None if outcome.error is None else trouble_of(Mistake.first or outcome.error, outcome.recorded)


def simulate(seed: int) -> Trouble | None:
    """Play a seed of random faults."""
    lines = io.StringIO()
    plan = simulation.Plan(seed, servers=(3, 5, 4)[seed % 3], seconds=RANDOM_SECONDS, profile="figure-2")
    Mistake.first = None
    result = simulation.run(plan, lines)
    if result.failure is None:
        return None
    trace = read_trace(lines.getvalue().splitlines(keepends=True))
    if Mistake.first is not None:
        return trouble_of(Mistake.first, trace)
    lost, detail = PROPERTY_OF.get(result.failure, result.failure), result.report.partition("\n")[0]
    return Trouble(lost, detail.removeprefix(f"{lost}: "), trace)


def trouble_of(error: Exception, trace: Trace) -> Trouble:
    """Return what an error means to the learner."""
    if isinstance(error, Mistake):
        return Trouble("", str(error), trace, error.function)
    lost = play_schedule.loss_in(error)
    if lost is not None:
        return Trouble(lost.property, lost.detail, trace)
    if endless_loop_behind(error) is not None:  # `function_to_blame` finds out which
        return Trouble("", "One of your functions does not return.", trace)
    place = traceback.extract_tb(error.__traceback__)[-1]  # in a function of a whole module
    return Trouble("", f"{place.filename}:{place.lineno}: in `{place.line}`, {type(error).__name__}: {error}", trace)


def function_to_blame(
    use: Callable[[Iterable[str]], None], written: Sequence[str], attempt: Attempt, trouble: Trouble
) -> str | None:
    """Return the function to blame for `trouble` among those `written`; None if it can't be found.

    Play the run again with ours in place of one of them, the newest first. If that does not help, several are wrong:
    replace one after the other. `use` gets the names of the learner's functions that stay.
    """
    if trouble.function:
        return trouble.function if trouble.function in written else None
    newest_first = list(reversed(written))
    try:
        for name in newest_first:
            use([each for each in written if each != name])
            if attempt.play() is None:
                return name
        for count, name in enumerate(newest_first, 1):
            use([each for each in written if each not in newest_first[:count]])
            if attempt.play() is None:
                return name
        return None
    finally:
        use(list(written))
