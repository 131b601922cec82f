"""A pytest plugin that fails a test if our code uses a file while it holds a node's lock (docs/threads.md).

It watches every method of the classes that touch a server's files, real or simulated. To see any other file, it also
watches Python's functions that open one. What a test or an observer of its own does is not our code.
"""

import builtins
import io
import os
import sys
import threading
from functools import wraps
from importlib import import_module
from inspect import isfunction
from traceback import walk_stack

import pytest
from transcript_files import is_exercise

# pytest leaves this module out of its tracebacks, and pdb's `s` passes through it.
__tracebackhide__ = True

USE_FILES = {
    "raft_threads.server.storage.durable_files": "Directory",
    "raft_threads.server.storage.snapshot_files": "SnapshotFile",
    "raft_threads.learn.simulation.disk": "SimulatedDirectory",
    "doubles": "MemoryStorage",
}
# These open files for their caller.
ON_BEHALF = ("pathlib", "os", "shutil", "tempfile", __name__)
# At a breakpoint, our commands for debuggers read source files, whatever lock the thread holds.
DEBUGGERS = ("bdb", "pdb", "_pydevd_bundle", "raft_threads.learn.rules.describe_stop")

# By `id`, the nodes' locks in the present test; and what our code has done with one of them held.
locks = {}
found = []


def is_held(lock):
    """Return whether this thread holds a real or a simulated lock."""
    if hasattr(lock, "owner"):
        return lock.owner is not None and lock.owner.thread is threading.current_thread()
    return lock._is_owned()


def note(use):
    """Note `use` of a file, if our code is the caller and holds a node's lock."""
    if not any(map(is_held, list(locks.values()))):
        return
    stack = [(frame.f_globals.get("__name__", ""), frame) for frame, _ in walk_stack(sys._getframe())]
    packages = [module.partition(".")[0] for module, _ in stack]
    caller = next(package for package in packages if package not in ON_BEHALF)
    if caller == "raft_threads" and not any(module.startswith(DEBUGGERS) for module, _ in stack):
        callers = [frame.f_code.co_name for module, frame in stack if module.startswith("raft_threads.")]
        found.append(f"{use}, from {' < '.join(callers[:4])}")


def watched(method):
    @wraps(method)
    def call(*arguments, **named):
        note(method.__qualname__)
        return method(*arguments, **named)

    return call


def watch(patch):
    """Note the lock of each new node, and each use of a server's files."""
    monitor = sys.modules["raft_threads.server.monitor"].Monitor
    make = monitor.__init__

    @wraps(make)
    def make_and_note(self, *arguments, **named):
        make(self, *arguments, **named)
        locks[id(self.lock)] = self.lock

    patch.setattr(monitor, "__init__", make_and_note)
    for opens in (builtins, io, os):
        patch.setattr(opens, "open", watched(opens.open))
    for module in USE_FILES.keys() & sys.modules.keys():
        kind = getattr(sys.modules[module], USE_FILES[module])
        for name, method in list(vars(kind).items()):
            if isfunction(method) and name[0] != "_":
                patch.setattr(kind, name, watched(method))


@pytest.fixture(autouse=True)
def _no_file_is_used_with_a_lock_held(request):
    """Leave out exercises, where the code is a learner's, and debuggers, which would step into the watching."""
    option = request.config.getoption
    is_left_out = is_exercise(request.config) or option("trace", None) or "pydevd" in sys.modules
    if "simulated" in request.fixturenames:
        import_module("simulated")  # that fixture would load the servers only after this one has looked for them
    with pytest.MonkeyPatch.context() as patch:
        if "raft_threads.server.monitor" in sys.modules and not is_left_out:
            watch(patch)
        yield
    uses = sorted(set(found))
    locks.clear()
    found.clear()
    if uses:
        pytest.fail("\n".join(["These used a file with a node's lock held:", *uses]), pytrace=False)
