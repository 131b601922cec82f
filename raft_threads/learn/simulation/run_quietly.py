"""Settings of the interpreter for a simulation: no garbage collection, one core, and no log."""

import gc
import logging
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from multiprocessing import current_process
from pathlib import Path

from raft_threads.server.system.platforms import cores, has_default_policy, take_long_turns, use_cores

# Where the core stands among the fields after a thread's name: `man proc_pid_stat` calls it "processor".
_CORE_IN_STATUS = 36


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
        use_cores(0, {_best_core(available)})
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


def _best_core(available: list[int]) -> int:
    """Return the core on which this thread runs now: the system has chosen it, and knows which ones are busy.

    The processes of a pool may all begin on the same core. But they are numbered, and so get different ones.
    """
    number = re.search(r"\d+$", current_process().name)
    if number:
        return available[int(number[0]) % len(available)]
    try:
        after_name = Path("/proc/thread-self/stat").read_bytes().rpartition(b")")[2]
        return int(after_name.split()[_CORE_IN_STATUS])
    except OSError, IndexError:  # a sandbox may hide it
        return available[os.getpid() % len(available)]


@contextmanager
def unlogged() -> Iterator[None]:
    """Turn off the servers' logs, for runs with many faults."""
    before = logging.root.manager.disable
    logging.disable(logging.CRITICAL)
    try:
        yield
    finally:
        logging.disable(before)
