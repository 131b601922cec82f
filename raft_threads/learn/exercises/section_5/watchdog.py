"""Ends a function of the learner that does not return: an endless loop can't be interrupted in any other way."""

from __future__ import annotations

import ctypes
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from raft_threads.learn.simulation.debuggers import is_at_a_prompt

# A function takes some microseconds. After this many seconds in one call, it is in an endless loop.
PATIENCE = 2.0
INTERVAL = 0.25


class DoesNotReturn(BaseException):
    """Raised inside of a function that runs and runs."""


class Watchdog:
    """Looks from a thread of its own at the calls of the learner's functions."""

    def __init__(self, path: str) -> None:
        """Watch functions of the file `path`. `watching` marks each call."""
        self._path = path
        # By thread: the number of its present call.
        self._calls: dict[int, int] = {}
        self._last_call = 0
        self._ending = threading.Event()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Mark a call. One function may call another."""
        thread = threading.get_ident()
        outer = self._calls.get(thread)
        if outer is None:
            self._last_call += 1
            self._calls[thread] = self._last_call
        try:
            yield
        finally:
            if outer is None:
                del self._calls[thread]

    @contextmanager
    def on_duty(self) -> Iterator[None]:
        """Watch as long as the context is open."""
        self._ending.clear()
        thread = threading.Thread(target=self._watch, name="watchdog", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._ending.set()
            thread.join()

    def _watch(self) -> None:
        seen: dict[tuple[int, int], float] = {}
        while not self._ending.wait(INTERVAL):
            frames = sys._current_frames()
            present = {call: seen.get(call, 0.0) + INTERVAL for call in list(self._calls.items())}
            # A person at a debugger's prompt has time.
            seen = {call: 0.0 if is_at_a_prompt(frames.get(call[0])) else waited for call, waited in present.items()}
            for (thread, _), waited in seen.items():
                if waited >= PATIENCE:
                    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(DoesNotReturn))
