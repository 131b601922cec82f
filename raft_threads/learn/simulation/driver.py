"""Which of the program's own threads drives a simulation? Only one at a time can, because `main` is a single task.

Any thread may become the driver while no other one is in a call of the simulation. So a cluster can be made in one
thread and used in another, as in a notebook or a pool.
"""

import sys
import threading
from types import FrameType

from raft_threads.learn.simulation.debuggers import stack_of

# pytest leaves this module out of its tracebacks.
__tracebackhide__ = True


class ForeignThread(Exception):
    """A thread that the simulator did not start uses a cluster while another thread drives it."""


class _ThisThread(threading.local):
    is_simulated = False


class Driver:
    """The real thread that plays `main`, and its latest call into our code."""

    def __init__(self) -> None:
        self.this_thread = _ThisThread()
        self._lock = threading.Lock()  # guards the two below
        self._thread = threading.current_thread()
        self._call: FrameType | None = None

    def admit(self) -> threading.Thread:
        """Make this thread the driver, and return it. Raises ForeignThread if another one is in a call."""
        me = threading.current_thread()
        with self._lock:
            if me is not self._thread and self._is_in_call(sys._current_frames().get(self._thread.ident or 0)):
                raise ForeignThread(
                    f"the thread {me.name} can't use this simulated cluster while {self._thread.name} drives it. To "
                    "run several clients at once, start each with cluster.begin(function) instead of threading.Thread"
                )
            if not self._is_in_call(sys._getframe()):
                self._thread, self._call = me, [frame for frame in stack_of(sys._getframe()) if _is_ours(frame)][-1]
        return me

    def _is_in_call(self, innermost: FrameType | None) -> bool:
        return any(frame is self._call for frame in stack_of(innermost))


def _is_ours(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("raft_threads.")
