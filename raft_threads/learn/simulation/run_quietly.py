"""Settings of the interpreter for a simulation: no garbage collection, one core, and no log."""

from __future__ import annotations

import gc
import logging
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from multiprocessing import current_process

from raft_threads.server.system.platforms import cores, has_default_policy, take_long_turns, use_cores


@contextmanager
def run_quietly() -> Iterator[None]:
    """Turn off cyclic garbage collection, whose finalizers would run at random steps, and use only one core.

    Threads that take turns are two to three times as fast on one core. And the system should not interrupt a thread
    that has just woken another one, because it will soon wait itself.
    """
    collects = gc.isenabled()
    gc.disable()
    available = sorted(cores())
    if len(available) > 1:
        # The processes of a pool are numbered, and so get different cores.
        number = re.search(r"\d+$", current_process().name)
        use_cores(0, {available[(int(number[0]) if number else os.getpid()) % len(available)]})
    may_change_policy = has_default_policy()
    if may_change_policy:
        take_long_turns(0, True)
    try:
        yield
    finally:
        if may_change_policy:
            take_long_turns(0, False)
        if len(available) > 1:
            use_cores(0, available)
        if collects:
            gc.enable()


@contextmanager
def unlogged() -> Iterator[None]:
    """Turn off the servers' logs, for runs with many faults."""
    before = logging.root.manager.disable
    logging.disable(logging.CRITICAL)
    try:
        yield
    finally:
        logging.disable(before)
