"""pdb in a simulation: its prompt names the thread, `step` goes on in the thread that runs next, and `next` stays.

pdb knows only one thread. But only one simulated thread runs at a time, so there always is a next line. A simulation
replaces some of pdb's methods while it runs, to find that line, and to pass over those that say nothing about Raft.
`breakpoint()`, `pdb.set_trace()`, `pdb.post_mortem()`, `pytest --pdb` and `python -m pdb` all use them.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from traceback import walk_tb
from types import FrameType
from typing import Any, Callable, Optional

from raft_threads.learn.simulation.debuggers import OpenPrompts, debugger_behind
from raft_threads.learn.simulation.scheduler import SECOND, Scheduler
from raft_threads.learn.simulation.worth_a_stop import Step, is_stepping, stories_in

# Modules that `step` and `where` leave out. Of the simulation itself, they only show the commands for scenarios.
_MACHINERY = "raft_threads.learn.simulation."
_SHOWN = "raft_threads.learn.simulation.cluster"


def is_machinery(frame: FrameType) -> bool:
    """Return whether `frame` belongs to the simulation itself, and not to the simulated code."""
    module: str = frame.f_globals.get("__name__", "")
    return module.startswith(_MACHINERY) and module != _SHOWN


def is_of_no_interest(frame: FrameType) -> bool:
    """Return whether `frame` is machinery, the stdlib's part in starting a thread, or the debugger itself."""
    return is_machinery(frame) or frame.f_globals.get("__name__") in ("threading", "bdb")


def is_inside_a_call_of_machinery(frame: Optional[FrameType]) -> bool:
    """Return whether one of our functions has called machinery, which has then led to `frame`."""
    machinery_seen = False
    while frame is not None:
        if is_machinery(frame):
            machinery_seen = True
        elif machinery_seen and not is_of_no_interest(frame):
            return True
        frame = frame.f_back
    return False


@contextmanager
def pdb_knows_threads(scheduler: Scheduler) -> Iterator[None]:
    """Teach pdb about the threads of `scheduler` during the block."""
    import bdb  # here, since most simulations run without a debugger's ever being asked for
    import pdb

    debugger = debugger_of_this_thread()
    if debugger is not None:
        debugger.steps_in = threading.get_ident()
        debugger.steps_through_machinery = False
        debugger.step = None
        if is_stepping(debugger):  # over the line that starts the cluster
            debugger.step = Step(getattr(debugger, "curframe", None), stories_in(sys._getframe()))
        trace_instead_of_monitoring(debugger)
    with ExitStack() as replacements:
        replacements.enter_context(replaced(bdb.Bdb, "_set_stopinfo", partial(_set_stopinfo, scheduler)))
        for make in (set_trace, stop_here, get_stack):
            replacements.enter_context(replaced(bdb.Bdb, make.__name__, make))
        replacements.enter_context(replaced(pdb.Pdb, "interaction", announcing(scheduler)))
        replacements.enter_context(replaced(pdb.Pdb, "print_stack_entry", print_stack_entry))
        if sys.gettrace() is None and bdb.Breakpoint.bplist:
            stop_at_breakpoints(pdb.Pdb(readrc=False), bdb.Breakpoint.bplist)
        yield
        _step_on_to_the_script()


def _step_on_to_the_script() -> None:
    """If the user is stepping while the simulation ends, stop in the test, and not in the simulation's last lines."""
    debugger = debugger_behind(sys.gettrace())
    script = debugger.step.innermost_script() if getattr(debugger, "step", None) else None
    if script is not None and not debugger.quitting:  # `set_next` would undo a `q`
        script.f_trace = debugger.trace_dispatch
        debugger.set_next(script)


def debugger_of_this_thread() -> Any:
    """Return the pdb that watches this thread, or None. It traces at least the outermost function that it watches."""
    frame: Optional[FrameType] = sys._getframe()
    while frame is not None:
        debugger = debugger_behind(frame.f_trace)
        if debugger is not None:
            return debugger
        frame = frame.f_back
    return None


def trace_instead_of_monitoring(debugger: Any) -> None:
    """Make a pdb use `sys.settrace`. With `sys.monitoring`, new in Python 3.14, it watches only one thread."""
    tracer = getattr(debugger, "monitoring_tracer", None)
    if tracer is not None:
        debugger.backend, debugger.monitoring_tracer = "settrace", None
        if tracer._enabled:
            tracer.stop_trace()
            debugger.start_trace()


def stop_at_breakpoints(debugger: Any, places: Mapping[tuple[str, int], object]) -> None:
    """Make a new pdb watch this thread for breakpoints from another one. Each is a file and a line."""
    debugger.reset()
    debugger.breaks = {file: [line for other, line in places if other == file] for file, _ in places}
    debugger.botframe = sys._getframe()
    debugger.set_continue()
    sys.settrace(debugger.trace_dispatch)


@contextmanager
def replaced(kind: Any, name: str, make: Callable[[Any], Any]) -> Iterator[None]:
    """Replace the method `name` of `kind` by `make(method)`."""
    original = getattr(kind, name)
    setattr(kind, name, make(original))
    try:
        yield
    finally:
        setattr(kind, name, original)


def set_trace(original: Any) -> Any:
    """Stop at each `breakpoint()`, also in the simulation itself."""

    def set_trace_there(debugger: Any, frame: Optional[FrameType] = None, **more: Any) -> None:
        trace_instead_of_monitoring(debugger)
        original(debugger, frame or sys._getframe(1), **more)
        debugger.steps_through_machinery = True
        debugger.step = None

    return set_trace_there


def _set_stopinfo(scheduler: Scheduler, original: Any) -> Any:
    """Note in which thread the user steps, and whether in machinery: a user who has stopped there wants to see it."""

    def note_and_set(debugger: Any, *details: Any, **more: Any) -> None:
        debugger.steps_in = threading.get_ident()
        debugger.steps_through_machinery = is_inside_a_call_of_machinery(getattr(debugger, "curframe", None))
        debugger.step = None
        if sys._getframe(1).f_code.co_name == "set_step":  # pdb also steps by itself, as after `next` in a last line
            main = scheduler.main.thread
            stories = stories_in(sys._current_frames().get(main and main.ident or 0))
            debugger.step = Step(getattr(debugger, "curframe", None), stories)
        # Until Python 3.13, `next` at the end of a function does not stop in the caller if nothing there was traced.
        ending = getattr(debugger, "frame_returning", None)
        if ending is not None and ending.f_back is not None and ending.f_back.f_trace is None:
            ending.f_back.f_trace = debugger.trace_dispatch
        original(debugger, *details, **more)

    return note_and_set


def stop_here(original: Any) -> Any:
    """Make `step` stop in any thread, where that is worth it. `next` and `return` stay in the user's thread."""

    def stop_in_this_thread(debugger: Any, frame: FrameType) -> bool:
        if not hasattr(debugger, "steps_in"):  # it watches a thread outside of the simulation
            return bool(original(debugger, frame))
        step = debugger.step
        if step is not None and step.stops_at(frame):
            return True
        if step is not None and not step.began_elsewhere:
            return False
        if debugger.steps_in != threading.get_ident() or not original(debugger, frame):
            return False
        if debugger.steps_through_machinery:
            return True
        return not (is_of_no_interest(frame) or is_inside_a_call_of_machinery(frame))

    return stop_in_this_thread


def get_stack(original: Any) -> Any:
    """Make `where` begin with the first of our functions."""

    def get_our_stack(debugger: Any, frame: Optional[FrameType], traceback: Any) -> tuple[list[Any], int]:
        stack, position = original(debugger, frame, traceback)
        below = 0
        while below < position and is_of_no_interest(stack[below][0]):
            below += 1
        return stack[below:], position - below

    return get_our_stack


def announcing(scheduler: Scheduler) -> Callable[[Any], Any]:
    """Return a method that opens a prompt, counts it, and notes its thread and time, if they have changed."""
    announced = [""]

    def interaction(original: Any) -> Any:
        def announce_and_interact(debugger: Any, frame: Any, error: Any = None, *more: Any) -> None:
            current = scheduler.current
            if current.thread is threading.current_thread():
                whose = f"{failed_in(scheduler, error) or current.name} at {scheduler.now_ns / SECOND:.6f} s"
                if [whose] != announced:
                    announced[:] = [whose]
                    debugger.announcement = whose
            OpenPrompts.count += 1
            try:
                original(debugger, frame, error, *more)
            except SystemExit:  # since Python 3.14, `q` may only raise this, and the other threads would go on stepping
                debugger.set_quit()
                raise
            finally:
                OpenPrompts.count -= 1

        return announce_and_interact

    return interaction


def print_stack_entry(original: Any) -> Any:
    """Name the thread just before the place of a stop. Any earlier, pytest may still be capturing the output."""

    def announce_and_print(debugger: Any, *details: Any, **more: Any) -> None:
        announcement = vars(debugger).pop("announcement", "")
        if announcement:
            debugger.message(announcement)
        original(debugger, *details, **more)

    return announce_and_print


def failed_in(scheduler: Scheduler, error: Any) -> str:
    """Return the thread in which an error was raised, if the scheduler has raised it again in main.

    Since Python 3.13, pdb knows the `error`. Before, it knows its traceback.
    """
    traceback = getattr(error, "__traceback__", error)
    functions = [frame.f_code for frame, _ in walk_tb(traceback)]
    if scheduler.failed_task is None or Scheduler.switch.__code__ not in functions[:-1]:
        return ""
    return scheduler.failed_task.name
