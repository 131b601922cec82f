"""Keeps the threads of a leader on one core: it then answers more clients (docs/performance.md)."""

import os
import random
import sys
from contextlib import suppress

from raft_threads.server.events.events import BecameLeader, Event, EventKinds, SteppedDown
from raft_threads.server.system.platforms import cores, has_default_policy, take_long_turns, use_cores


def one_core_helps() -> bool:
    """Return whether Python runs one thread at a time, and the system can keep threads on one core, as Linux can."""
    return bool(cores()) and os.path.isdir("/proc/self/task") and sys._is_gil_enabled()


class LeaderOnOneCore:
    """An observer that keeps all threads on one core while this server leads, and lets none interrupt another one.

    Python runs one thread at a time. If a thread wakes up on another core, the first one often still has the
    interpreter, and the new one must sleep again. On the same core, this happens only if it interrupts the first one.
    Batch threads (SCHED_BATCH) don't: they wait until that one sleeps. A longer switch interval of the interpreter
    helps only with hundreds of clients, and one busy thread could then delay the heartbeats.

    Followers have less to do, and the system moves them to other cores.
    """

    kinds: EventKinds | None = frozenset({BecameLeader, SteppedDown})

    def __init__(self) -> None:
        self._cores = cores()
        self._may_change_policy = False

    def observe(self, event: Event) -> None:
        """Choose a core for a new leader. Leaders of several clusters should not all have the same one."""
        leads = isinstance(event, BecameLeader)
        chosen = {random.choice(list(self._cores))} if leads else self._cores
        if leads:
            self._may_change_policy = has_default_policy()
        with suppress(OSError):  # no file descriptor is free; the server works on any core
            for thread in os.listdir("/proc/self/task"):  # the kernel's own list: this waits for no disk
                use_cores(int(thread), chosen)
                if self._may_change_policy:
                    take_long_turns(int(thread), leads)
