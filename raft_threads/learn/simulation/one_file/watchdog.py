"""Ends a run whose running thread never comes back to the simulator: it loops, or it waits for something real."""

from __future__ import annotations

import ctypes
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from raft_threads.learn.simulation.debuggers import is_at_a_prompt
from raft_threads.learn.simulation.one_file.world import MUST_WAIT, World
from raft_threads.learn.simulation.scheduler import Killed

# We look so often, in real seconds, and give up on a thread that has not moved on after so many looks.
INTERVAL, LOOKS = 0.25, 12
STUCK = f"this never returns or waits in the simulator; {MUST_WAIT}"


@contextmanager
def watchdog(world: World) -> Iterator[None]:
    """Watch `world` from a real thread during the block."""
    scheduler, ending = world.scheduler, threading.Event()

    def watch() -> None:
        seen, looks = None, 0
        while not ending.wait(INTERVAL):
            task = scheduler.current
            now, ident = (task, task.parkings), task.thread and task.thread.ident or 0
            seen, looks = now, looks + 1 if now == seen and task is not scheduler.main else 0
            # Not any earlier: a frame that we hold keeps its sockets open, and that would change the run.
            if looks > LOOKS - 3 and is_at_a_prompt(sys._current_frames().get(ident)):
                looks = 0
            elif looks == LOOKS:
                lines = world.lines(sys._current_frames().get(ident))
                scheduler.failure = scheduler.failure or world.refusal(STUCK, lines)
                ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(ident), ctypes.py_object(Killed))
            elif looks > LOOKS + 2:  # it swallows the exception, or waits inside of C code
                scheduler.abandon(task)

    thread = threading.Thread(target=watch, name="watchdog", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ending.set()
        thread.join()
