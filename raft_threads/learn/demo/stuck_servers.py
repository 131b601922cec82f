"""Lets Ctrl-C end the demo while a server can't stop, because an edited rule loops with the server's lock held."""

from __future__ import annotations

import os
import signal
import sys
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from types import FrameType
from typing import Callable, NoReturn, Optional, TypeVar

from raft_threads.cli.paragraphs import wrapped
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.demo.stage import Stage
from raft_threads.server.monitor import Monitor
from raft_threads.server.process.ctrl_c import is_held
from raft_threads.server.system.platforms import CHECK_SIGNALS_EVERY, save_terminal
from raft_threads.server.system.running_time import CLOCK
from raft_threads.server.system.signals import heeded_signals, signals_held

T = TypeVar("T")
# A step holds the lock for microseconds. After this many seconds, we tell the user.
_PATIENCE = 5.0


class LockWatch:
    """Watches the locks of servers while they stop. It never gives up, because a person may be at a breakpoint."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        # Note both now: the cleanup ignores all signals, and a debugger's prompt turns the terminal's echo off.
        self._signals = list(heeded_signals())
        self._restore_terminal = save_terminal()

    def during(self, stop: Callable[[], T], monitors: Sequence[Monitor]) -> T:
        """Return `stop()`, which needs the locks of `monitors`.

        Another thread calls it, because only the main thread can handle signals. One look beforehand would not do: a
        leader that is stopping still calls `advance_commit_index` when its last write to disk ends.
        """
        holds_a_lock = any(is_held(monitor.stopping_began) for monitor in monitors)
        if holds_a_lock or threading.current_thread() is not threading.main_thread():
            return stop()
        with signals_held(), ThreadPoolExecutor(1, "demo/stop") as pool:
            try:
                stopped = pool.submit(stop)
            except RuntimeError:  # the system has no thread left, or Python is ending
                return stop()
            while not wait([stopped], CHECK_SIGNALS_EVERY).done:
                for monitor in monitors:
                    self._wait_for_lock(monitor)
            return stopped.result()

    def _wait_for_lock(self, monitor: Monitor) -> None:
        if not CLOCK.wait(lambda seconds: monitor.lock.acquire(timeout=seconds), _PATIENCE):
            with self._exiting_on_signals(), self._stage.holding_lines_back():
                _report(monitor.state.id)
                while not monitor.lock.acquire(timeout=CHECK_SIGNALS_EVERY):
                    pass
        monitor.lock.release()

    @contextmanager
    def _exiting_on_signals(self) -> Iterator[None]:
        handlers = {each: signal.signal(each, self._exit) for each in self._signals}
        try:
            yield
        finally:
            for each, handler in handlers.items():
                signal.signal(each, handler)

    def _exit(self, number: int, frame: Optional[FrameType]) -> NoReturn:
        self._restore_terminal()
        os._exit(INTERRUPTED)  # `sys.exit` would wait for the server's threads


def _report(server: str) -> None:
    text = (
        f"{server} can't stop, because its lock has been held for {_PATIENCE:g} seconds. A rule may be in an endless "
        "loop, or at a breakpoint. To see where, run again with --clock virtual, and press Ctrl-C when it hangs. "
        "Ctrl-C now ends the demo at once, but leaves its temporary directory."
    )
    with suppress(OSError):  # the terminal or the pager is closed
        print("", *wrapped(text, ""), sep="\n", file=sys.stderr, flush=True)
