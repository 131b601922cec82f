"""Ends a run whose running thread never comes back to the simulator: it loops, or it waits for something real."""

import sys
from collections.abc import Hashable
from contextlib import AbstractContextManager

from raft_threads.learn.simulation.one_file.world import MUST_WAIT, World
from raft_threads.learn.simulation.scheduler import Killed
from raft_threads.learn.simulation.watchdog import interrupt, watching

# We look so often, in real seconds, and give up on a thread that has not moved on after so many looks.
INTERVAL, LOOKS = 0.25, 12
STUCK = f"this never returns or waits in the simulator; {MUST_WAIT}"


def watchdog(world: World) -> AbstractContextManager[None]:
    """Watch `world` from a real thread during the block."""
    scheduler = world.scheduler

    def running_thread() -> dict[int, Hashable]:
        task = scheduler.current
        if task is scheduler.main or not (ident := task.ident):
            return {}
        return {ident: (task, task.parkings)}

    def is_stuck(thread: int, looks: int) -> None:
        if looks > LOOKS + 2 and scheduler.failure is not None:  # it swallows the exception, or waits inside of C code
            scheduler.abandon(scheduler.current)
        elif looks >= LOOKS:
            lines = world.lines(sys._current_frames().get(thread))
            scheduler.failure = scheduler.failure or world.refusal(STUCK, lines)
            interrupt(thread, Killed)

    return watching(running_thread, is_stuck, INTERVAL)
