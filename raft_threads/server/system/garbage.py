"""Keeps Python's garbage collector from stopping a server with a long log (§5.6, timing).

From time to time, the collector examines every object, and stops all threads while it does so. With half a million log
entries that took 180 ms: longer than an election timeout. So followers deposed a leader under load.
"""

import atexit
import gc
import time
from typing import Any

# A collection that takes longer has examined old objects, too. Versions of Python number such a collection differently:
# 2 if there are generations, 1 in Python 3.14.0 to 3.14.4, and 0 in free-threaded builds, which always examine all.
LONG_COLLECTION = 0.005


class SurvivorFreezer:
    """A callback of the collector, which calls it before and after each collection."""

    def __init__(self) -> None:
        self._began = 0.0

    def __call__(self, phase: str, info: dict[str, Any]) -> None:
        """Freeze all objects after a long collection."""
        if phase == "start":
            self._began = time.perf_counter()
        elif time.perf_counter() - self._began >= LONG_COLLECTION:
            gc.freeze()


freezer = SurvivorFreezer()


def freeze_survivors() -> None:
    """From now on, a collection in this process examines few objects that a long one has examined before.

    Log entries and keys are not part of reference cycles, so Python still frees them as soon as they are unused. But a
    cycle that survives a long collection and becomes garbage later stays in memory.
    """
    if freezer not in gc.callbacks:
        gc.callbacks.append(freezer)
        atexit.register(_thaw)


def _thaw() -> None:
    """Let Python finalize all objects when it ends. Otherwise it might not flush a file that the caller left open."""
    if freezer in gc.callbacks:
        gc.callbacks.remove(freezer)
    gc.unfreeze()
