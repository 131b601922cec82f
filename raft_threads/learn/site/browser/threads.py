"""Threads for the simulation where there are none: each is a WebAssembly stack of its own (JSPI).

Import this before the first cluster starts. `page/worker.js` starts the stacks.
"""

import itertools
import logging
from collections.abc import Callable
from contextlib import nullcontext
from threading import current_thread
from types import SimpleNamespace
from typing import Any

import js  # type: ignore[import-not-found]
from pyodide.ffi import create_proxy, run_sync  # type: ignore[import-not-found]

from raft_threads.learn.simulation import cluster, scheduler


class Gate:
    """A lock for one waiting thread, as the scheduler needs it. To wait for it is to suspend this stack."""

    def __init__(self) -> None:
        self._is_free = True
        self._wake: Any = None

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        """Wait until the gate is open, and close it."""
        if not self._is_free:
            waiting = js.promiseToWake()
            self._wake = waiting.resolve
            run_sync(waiting.promise)
            self._wake = None
        self._is_free = False
        return True

    def release(self) -> None:
        """Open the gate."""
        self._is_free = True
        if self._wake is not None:
            self._wake()


class Thread:
    """What the scheduler needs of `threading.Thread`."""

    _identifiers = itertools.count(1000)

    def __init__(self, target: Callable[..., Any], args: Any, name: str, daemon: bool) -> None:
        self._target, self._args, self.name = target, args, name
        self.ident: int | None = None
        self._ended = js.promiseToWake()

    def start(self) -> None:
        """Run the target on another stack, when this one waits."""
        self.ident = next(self._identifiers)
        js.startStack(create_proxy(self._run))

    def _run(self) -> None:
        try:
            self._target(*self._args)
        finally:
            self._ended.resolve()

    def join(self) -> None:
        """Wait until the target has returned."""
        run_sync(self._ended.promise)


setattr(scheduler, "_thread", SimpleNamespace(allocate_lock=Gate))
setattr(scheduler, "threading", SimpleNamespace(Thread=Thread, current_thread=current_thread))
# A page has no debugger, and several clusters at once, for hours: so it needs the garbage collection.
for name in ("run_quietly", "pdb_knows_threads", "known_at_every_prompt"):
    setattr(cluster, name, lambda *_: nullcontext())
logging.disable()
# A reader waits. Of our own runs, each step takes some virtual milliseconds, and a few hundred steps of threads.
setattr(cluster.SimulatedCluster, "patience", 2.0)
setattr(scheduler, "MOST_STEPS_AT_ONE_INSTANT", 20_000)
