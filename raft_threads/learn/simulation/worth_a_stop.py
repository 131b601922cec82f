"""Where `s` stops in pdb: in the test, in a thread's own work, and in the rules that these call."""

from __future__ import annotations

import linecache
import re
import sys
import sysconfig
from collections.abc import Collection
from traceback import walk_stack
from types import FrameType
from typing import Any, Callable, Optional

# The functions in which a thread does what the paper says. Those that only ask whether there is work are not listed.
OWN_WORK = {
    "server.election_thread": "work start_election _ask_for_pre_votes",
    "server.peer_thread": "work next_request handle_reply _retry_later _other_request _handle_other_reply _next_chunk",
    "server.handlers": "_answer call_rule _call_other_rule store_chunk _install",
    "server.disk_thread": "save write",
    "server.apply_thread": "_apply _execute _answer _capture _restore",
    "server.waiting_clients": "settle",
    "server.snapshot_thread": "_write",
    "server.node": "_submit result_of _begin_read",
    "server.operations.members": "_begin_change",
    "server.operations.transfer": "_hand_over",
    "server.operations.snapshot": "take_snapshot",
    "server.step_down_thread": "work",
    "membership": "append_configuration",  # `react` calls it
}
RULES = "election replication membership compaction sessions reads extensions state_machine".split()
# They are called again and again, and seldom do anything.
_ROUTINE = ("note_first_leader", "_from_json", "_text", "_to_bytes")
# Lines that only give something a shorter name, make a note, or lead to an extension. The extension's own work stops.
_SAYS_NOTHING = re.compile(
    r"^ *(try:|answer: |(monitor|state) = )"
    r"|\.emit\(|\.react\(\w|_note_|_report_|_can_use|_schedule_|\.extensions\.\w+ = |  # (§[678]|Diss\.|not in)"
)
# Every RPC saves something, so of the disk's lines, only these stop.
_SAVES = re.compile(r"is_saved|\.wait\(|self\.write\(|storage\.save|record_saved")
_LIBRARIES = ("<", *map(sysconfig.get_path, ("stdlib", "purelib", "platlib")))
_RUNS_THE_CLUSTER = re.compile(r"server\.(?!system)|learn\.(simulation|clusters)\.")


class Step:
    """One `s`, typed in `frame`. `stories` are our own files that count as the test: see `stories_in`."""

    def __init__(self, frame: Optional[FrameType], stories: Collection[str] = ()) -> None:
        self._stories = stories
        # A user who has stopped in code that `s` passes over wants to see it. pdb then steps as usual, too.
        self.began_elsewhere = frame is not None and not (is_script(frame, stories) or is_servers_work(frame))
        # `turn` and `test` pass over more: while this returns False, only the test stops.
        self.is_wanted: Callable[[], bool] = lambda: True

    def stops_at(self, frame: FrameType) -> bool:
        """Return whether to stop in `frame`. pdb's `stop_here` calls this."""
        if is_script(frame, self._stories):
            return True
        if not _is_work(frame):
            return False
        callers = (each.f_code.co_name for each, _ in walk_stack(sys._getframe()))
        event = next((name for name in callers if name.startswith(("user_", "dispatch_"))), "")
        if event == "dispatch_call":  # this only asks whether to watch the function
            return True
        # pdb would also stop before and after each function, and in each function that a crash or an error ends.
        return event in ("dispatch_line", "user_line") and self.is_wanted() and is_servers_work(frame)

    def innermost_script(self) -> Optional[FrameType]:
        """Return the frame of the test or story that this thread is running, if there is one."""
        return next((frame for frame, _ in walk_stack(sys._getframe()) if is_script(frame, self._stories)), None)


def is_stepping(debugger: Any) -> bool:
    """Return whether pdb will stop at the very next line, as after `s`, and not after `n`, `r` or `c`."""
    return debugger.stopframe is None and debugger.stoplineno == 0


def is_servers_work(frame: FrameType) -> bool:
    """Return whether the present line of `frame` is a step of Raft in a server."""
    line = linecache.getline(frame.f_code.co_filename, frame.f_lineno or 0)
    if _module_of(frame) == "server.disk_thread" and not _SAVES.search(line):
        return False
    return _is_work(frame) and not _SAYS_NOTHING.search(line)


def _is_work(frame: Optional[FrameType]) -> bool:
    if frame is None or frame.f_code.co_name.startswith("<") or frame.f_code.co_name in _ROUTINE:
        return False
    module = _module_of(frame)
    if frame.f_code.co_name in OWN_WORK.get(module, "").split():
        return module != "server.disk_thread" or _has_something_to_save(frame)
    if module not in RULES and not _is_users(frame):
        return False
    caller = frame.f_back
    if caller is not None and _module_of(caller) == "server.safeguards.checked_machine":  # it only watches
        caller = caller.f_back
    return _is_work(caller) or (module in RULES and caller is not None and is_script(caller))


def _has_something_to_save(frame: FrameType) -> bool:
    """Return False for a `save` after a heartbeat, or of nothing but the cluster's id, as when a server starts."""
    variables = frame.f_locals
    return any(variables.get("unsaved", ())) or not variables["self"]._state.is_saved()  # noqa: SLF001


def is_script(frame: FrameType, stories: Collection[str] = ()) -> bool:
    """Return whether `frame` moves the cluster: it is a test, a user's program, or in one of the files `stories`.

    A function that the cluster calls back is not, such as the predicate of `run_until`.
    """
    is_nameless = frame.f_code.co_name.startswith("<") and frame.f_code.co_name != "<module>"
    if is_nameless or not (frame.f_code.co_filename in stories or _is_users(frame)):
        return False
    return not any(_RUNS_THE_CLUSTER.match(_module_of(each)) for each, _ in walk_stack(frame))


def stories_in(innermost: Optional[FrameType]) -> set[str]:
    """Return our own files that a thread is in, and that may move a cluster: those of the demo or of a figure."""
    frames = [] if innermost is None else [frame for frame, _ in walk_stack(innermost)]
    return {each.f_code.co_filename for each in frames if re.fullmatch(r"learn\..*(?<!cluster)", _module_of(each))}


def _module_of(frame: FrameType) -> str:
    """Return a name like `server.node`; nothing for a module that is not ours."""
    package, _, module = str(frame.f_globals.get("__name__")).partition(".")
    return module if package == "raft_threads" else ""


def _is_users(frame: FrameType) -> bool:
    return not _module_of(frame) and not frame.f_code.co_filename.startswith(_LIBRARIES)
