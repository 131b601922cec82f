"""Which thread runs next, and when it is interrupted: the schedules that a seed can draw.

Code takes no virtual time, so threads rarely meet. What makes them meet: interruptions at any step, threads that stall
for as long as an election takes, a clock that advances although a thread could run, and strict priorities that change
at random steps (PCT: Burckhardt et al., ASPLOS 2010). Each finds other mistakes, so every seed draws its own.
"""

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

MILLISECOND = 1_000_000
# At most so many points until the scheduler checks that the threads make progress.
LONGEST_UNINTERRUPTED = 10_000
# The longest time that may pass while a thread could run.
LONGEST_EARLY_NS = 100 * MILLISECOND
# PCT changes priorities within so many steps.
PCT_STEPS = 50_000


@dataclass(frozen=True)
class Tendencies:
    """How a schedule behaves. Probabilities are per point, or per choice for `early_clock`."""

    preempt: float = 0.0
    stall: float = 0.0
    longest_stall_ns: int = 0
    early_clock: float = 0.0
    # The share of slow threads, and how often such a thread stalls before it takes a lock.
    slow_threads: float = 0.0
    slowness: float = 0.0
    # How often priorities change. None: no priorities, any ready thread may run.
    priority_changes: int | None = None
    name: str = "calm"


CALM = Tendencies()
HOSTILE = Tendencies(0.1, 0.003, 400 * MILLISECOND, early_clock=0.1, slow_threads=0.3, slowness=0.2, name="everything")


def draw_tendencies(dice: random.Random) -> Tendencies:
    """Draw a kind of schedule."""
    name = dice.choice(["calm", "preempting", "stalling", "slow threads", "PCT", "early clock", "everything"])
    if name == "PCT":
        return Tendencies(priority_changes=dice.randint(0, 5), name=name)

    def draw(of: str, *choices: float) -> float:
        return dice.choice(choices) if name in (of, "everything") else 0.0

    return Tendencies(
        preempt=draw("preempting", 0.02, 0.1, 0.3),
        stall=draw("stalling", 0.002, 0.01, 0.03),
        longest_stall_ns=dice.choice([20, 100, 400]) * MILLISECOND,
        early_clock=draw("early clock", 0.02, 0.1),
        slow_threads=draw("slow threads", 0.1, 0.3),
        slowness=dice.choice([0.05, 0.2]),
        name=name,
    )


class Policy:
    """Draws every choice of a schedule from one stream of random numbers."""

    def __init__(self, tendencies: Tendencies, dice: random.Random) -> None:
        self._dice = dice
        self.become(tendencies)

    def become(self, tendencies: Tendencies) -> None:
        """Behave like this from now on."""
        self.tendencies = tendencies
        self._interrupt = tendencies.preempt + tendencies.stall
        self._with_priorities = tendencies.priority_changes is not None
        changes = tendencies.priority_changes or 0
        self._changes = sorted((self._dice.randrange(PCT_STEPS) for _ in range(changes)), reverse=True)
        self._early_clock = tendencies.early_clock

    def points_to_next_interruption(self) -> int:
        """Return after how many points to ask for `interruption`."""
        distance = LONGEST_UNINTERRUPTED
        if self._changes:
            distance = 100
        if self._interrupt:
            distance = min(distance, int(math.log(1.0 - self._dice.random()) / math.log(1.0 - self._interrupt)) + 1)
        return distance

    def interruption(self, steps: int, task: Any) -> int:
        """Return what happens to `task` at this point: a stall of so many nanoseconds, 0 to let others run, or -1 to
        go on. `steps` is the number of points so far.
        """
        if self._changes and steps >= self._changes[-1]:
            self._changes.pop()
            task.priority = -self._dice.random()
        if not self._interrupt:
            return 0 if self._with_priorities else -1
        if self._dice.random() * self._interrupt < self.tendencies.stall:
            return self._dice.randint(1, self.tendencies.longest_stall_ns)
        return 0

    def draw_priority(self) -> float:
        """Return a new thread's priority: 0 for all without priorities."""
        return self._dice.random() if self._with_priorities else 0.0

    def draw_slowness(self) -> bool:
        """Return whether a new thread is a slow one."""
        return self.tendencies.slow_threads > 0 and self._dice.random() < self.tendencies.slow_threads

    def slow_thread_stall_ns(self) -> int:
        """Return for how many nanoseconds a slow thread stalls before it takes a lock; mostly 0."""
        if self._dice.random() >= self.tendencies.slowness:
            return 0
        return self._dice.randint(1, self.tendencies.longest_stall_ns)

    def choose(self, ready: Sequence[Any]) -> int:
        """Return the position in `ready` of the thread that runs next."""
        if len(ready) == 1:
            return 0
        if self._with_priorities:
            return max(range(len(ready)), key=lambda position: (ready[position].priority, -position))
        return int(self._dice.random() * len(ready))

    def clock_moves_early(self, distance_ns: int) -> bool:
        """Return whether the clock advances by `distance_ns`, to the next deadline, although a thread could run."""
        return distance_ns <= LONGEST_EARLY_NS and self._early_clock > 0 and self._dice.random() < self._early_clock
