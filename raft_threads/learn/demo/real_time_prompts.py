"""`breakpoint()` with `--clock real`: it stops only its own thread, and several servers may reach it at once."""

import bdb
import pdb
import signal
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from raft_threads.learn.simulation.debuggers import replaced
from raft_threads.learn.simulation.pdb_in_threads import trace_instead_of_monitoring
from raft_threads.server.system.platforms import signal_thread
from raft_threads.server.system.runtime import has_left_the_debugger


class RealTimePrompts:
    """Lets threads take turns at the keyboard, and lets `q` in any of them end the demo."""

    def __init__(self) -> None:
        self.has_quit = False
        # Held while a prompt is open. It is an RLock because `debug` opens a prompt inside another one.
        self._keyboard = threading.RLock()

    @contextmanager
    def one_at_a_time(self) -> Iterator[None]:
        """Change pdb during the block."""

        def taking_turns(original: Any) -> Any:
            return lambda debugger, *details: self._prompt(debugger, original, *details)

        with replaced(pdb.Pdb, "set_trace", lambda _: _set_trace), replaced(pdb.Pdb, "interaction", taking_turns):
            yield

    def _prompt(self, debugger: pdb.Pdb, original: Any, *details: Any) -> None:
        """Open a prompt, once no other one is open.

        After `q`, the thread goes on, and the demo stops as after a signal. An exception in the middle of a rule would
        stop only this server, and the others would report that as a failure.
        """
        with self._keyboard:
            try:
                if not self.has_quit:
                    original(debugger, *details)
            except SystemExit as error:
                if not has_left_the_debugger(error):
                    raise
                self.has_quit = True
                if callable(signal.getsignal(signal.SIGTERM)):  # not during the cleanup
                    signal_thread(threading.main_thread().ident or 0, signal.SIGTERM)
            if self.has_quit:
                debugger.set_continue()


def _set_trace(debugger: Any, frame: FrameType | None = None, *, commands: Iterable[str] = ()) -> None:
    """Do what `Pdb.set_trace` does, but don't keep the debugger for the next call, which may be another thread's."""
    debugger.rcLines.extend(commands or ())
    trace_instead_of_monitoring(debugger)
    bdb.Bdb.set_trace(debugger, frame or sys._getframe(1))
