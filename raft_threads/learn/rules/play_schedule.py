"""Plays a schedule: with all rules, without one, or with the functions that a learner has written."""

from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import dataclass

from raft_threads.learn.checks.figure_3 import FigureThree
from raft_threads.learn.checks.properties import LIVENESS, InvariantViolation
from raft_threads.learn.rules.directed_cluster import DirectedCluster
from raft_threads.learn.rules.rule import Rule, Schedule
from raft_threads.learn.rules.server_names import THREE
from raft_threads.learn.rules.story_player import Player
from raft_threads.learn.simulation.run_quietly import unlogged
from raft_threads.learn.simulation.timings import QUICK
from raft_threads.server.events.events import Observer
from raft_threads.server.events.trace import Header, Trace
from raft_threads.server.safeguards.impossible_messages import SafetyViolation
from raft_threads.server.system.runtime import has_left_the_debugger


@dataclass
class Outcome:
    """The end of a run: a sentence in `ending`, or the `error` that ended it, and what that has `lost`."""

    seed: int
    cluster: DirectedCluster
    recorded: Trace
    ending: str = ""
    error: Exception | None = None
    lost: InvariantViolation | None = None


def play(
    schedule: Schedule,
    seed: int = 0,
    checks: bool = True,
    observers: Sequence[Observer] = (),
    player: Player | None = None,
    to_the_end: bool = False,
) -> Outcome:
    """Play `schedule` until it loses a property, or `to_the_end`. With `checks`, end when a step breaks a rule."""
    settings = {"servers": THREE, "timing": QUICK, **schedule.settings}
    figure_3 = [] if to_the_end else [FigureThree()]
    cluster = DirectedCluster(observers=[*figure_3, *observers], seed=seed, checks=checks, **settings)
    outcome = Outcome(seed, cluster, Trace(Header(tuple(cluster.servers)), []))
    cluster.stream.record = outcome.recorded.records.append
    player = player or Player()
    with unlogged():
        player.start(cluster)
        try:
            outcome.ending = schedule.play(cluster)
        except Exception as error:
            if has_left_the_debugger(error):
                raise
            outcome.error, outcome.lost = error, loss_in(error)
        finally:
            player.stop()
    return outcome


def run(schedule: Schedule, without: Rule | None = None, seed: int = 0, player: Player | None = None) -> Outcome:
    """Play `schedule` `without` a rule, or with all rules and all checks. Raises any error that is not a loss."""
    with nullcontext() if without is None else without.left_out():
        outcome = play(schedule, seed, checks=without is None, player=player)
    if outcome.error is not None and outcome.lost is None:
        raise outcome.error
    return outcome


def loss_in(error: Exception) -> InvariantViolation | None:
    """Return which property a run has lost that ends with `error`; None if this is another kind of error."""
    match error:
        case InvariantViolation():
            return error
        case SafetyViolation():  # a server noticed it first, and refused a message
            name, _, detail = str(error).partition(": ")
            return InvariantViolation(name, detail)
        case TimeoutError():  # the next step of a schedule never comes
            return InvariantViolation(LIVENESS, str(error).partition("\n")[0])
    return None


def first_loss(rule: Rule, player: Player | None = None) -> Outcome:
    """Play a rule's schedule without the rule, with one seed after another, until something is lost."""
    assert rule.schedule is not None
    for seed in range(rule.schedule.seeds):
        outcome = run(rule.schedule, rule, seed, player)
        if outcome.lost is not None:
            break
    return outcome
