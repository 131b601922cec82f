"""Calls the user's state machine (§2), and turns each mistake in it into one line that names the method."""

from __future__ import annotations

import inspect
import logging
import os
import reprlib
import traceback
import weakref
from bdb import BdbQuit
from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import CoroutineType, GeneratorType
from typing import Any, Callable, Optional

from raft_threads.entry_format import BadLine
from raft_threads.server.network.client_messages import MACHINE_FAILED, QueryFailed
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system.runtime import Runtime, has_left_the_debugger
from raft_threads.state_machine import LazyRecords, StateMachine

# Programs configure their logging by this name.
logger = logging.getLogger("raft_threads.server.checked_machine")

METHODS = ("apply", "query", "capture", "restore", "check")
# An exception's text may quote a whole command, but our message must fit into the JSON line of an answer.
LONGEST_TEXT = 1000
# A `capture` that keeps commands waiting for this many seconds gets a warning.
_SLOW_CAPTURE = 0.1
READS_TWICE = "reads its records twice, but the second time there are none; begin with `records = list(records)`"

# The state machines that servers have started with, by `id`, because they need not be hashable.
_used: weakref.WeakValueDictionary[int, StateMachine] = weakref.WeakValueDictionary()


def warn_if_used_before(server: str, machine: StateMachine) -> None:
    """Warn if another server has started with `machine`. It is no error, because a machine without state works."""
    if id(machine) in _used:
        advice = "so commands may be applied twice; give each server a new one"
        logger.warning("%s: another server has used this %s, %s", server, type(machine).__name__, advice)
    with suppress(TypeError):  # a class with __slots__ has no weak references
        _used[id(machine)] = machine


class StateMachineError(Exception):
    """A method of the state machine has failed, so its state is unknown, and the server stops."""

    @property
    def original(self) -> Exception:
        """The exception that the method raised, or this one if it raised none."""
        return self.__cause__ if isinstance(self.__cause__, Exception) else self


class WatchedRecords(Iterator[bytes]):
    """A snapshot's records. It notes how many bytes were read, and whether a loop began after the last record."""

    def __init__(self, records: Iterable[bytes]) -> None:
        self.bytes_read = 0
        self.read_again = self._ended = False
        self._records = self._count(records)

    def _count(self, records: Iterable[bytes]) -> Iterator[bytes]:
        for record in records:
            self.bytes_read += len(record)
            yield record
        self._ended = True

    def __iter__(self) -> Iterator[bytes]:
        self.read_again = self._ended
        return self._records

    def __next__(self) -> bytes:
        return next(self._records)


def _needs_an_object(machine: Any) -> bool:
    """Return whether the class `machine` can't execute a command by itself, as it could with class methods."""
    try:
        inspect.signature(machine.apply).bind(b"")
    except (AttributeError, TypeError):
        return True
    return False


def _lacks(machine: StateMachine, name: str) -> bool:
    """Return whether a method is missing. Those of StateMachine do nothing, which is enough only for `check`."""
    method = getattr(machine, name, None)
    is_inherited = getattr(method, "__func__", None) is getattr(StateMachine, name)
    return method is None or (is_inherited and name != "check")


def _is_stub(method: Any) -> bool:
    """Return whether `method` only says `pass` or raises NotImplementedError: its code names nothing else."""
    code = getattr(method, "__code__", None)
    return code is not None and {*code.co_names, *code.co_freevars} <= {"NotImplementedError"}


class CheckedMachine:
    """A StateMachine around the user's. A mistake raises StateMachineError, or QueryFailed if it is in `query`.

    It catches BaseException, because `sys.exit` in a thread would otherwise end that thread without a word.
    """

    def __init__(self, machine: StateMachine, _runtime: Runtime = Runtime()) -> None:
        """Raises TypeError if `machine` can't execute any command."""
        if isinstance(machine, type) and _needs_an_object(machine):
            raise TypeError(f"state_machine must be an object, not a class; pass {machine.__name__}()")
        self._machine = machine
        self._class = machine.__name__ if isinstance(machine, type) else type(machine).__name__
        self._missing = [name for name in METHODS if _lacks(machine, name)]
        if "apply" in self._missing:
            raise TypeError(f"state_machine must have the methods {', '.join(METHODS)}; {self._class} has no apply")
        self._has_snapshots = False
        self._has_warned = bool(self.warnings())
        self._has_been_slow = False
        self._clock = _runtime.time

    def warnings(self) -> list[str]:
        """Return a line if a method for snapshots is missing. The server would otherwise find out only much later."""
        missing = " or ".join(name for name in METHODS[2:] if name in self._missing)
        return [f"{self._class} has no {missing}, so this server will stop when a snapshot needs it"] if missing else []

    def can_replace_the_log(self, server: str) -> bool:
        """Return whether a snapshot would bring the state back. If not, warn once.

        A program with a small log never needed snapshots, so its methods for them may be missing, or be stubs.
        """
        if not self._has_snapshots:
            problem = self._problem_with_snapshots()
            self._has_snapshots = problem is None
            if problem is not None and not self._has_warned:
                self._has_warned = True
                logger.warning("%s keeps its long log, and takes no snapshot yet: %s", server, problem)
        return self._has_snapshots

    def _problem_with_snapshots(self) -> Optional[str]:
        if self.warnings():
            return self.warnings()[0]
        try:
            records = self._call_capture()
            is_empty = not isinstance(records, LazyRecords) and next(self._checked(records), None) is None
        except StateMachineError as error:
            return str(error).removeprefix(MACHINE_FAILED)
        if is_empty:
            return f"{self._class}.capture returns no records; if there is a state, return it"
        if _is_stub(self._machine.restore):
            return f"{self._class}.restore does nothing with the records of `capture`"
        return None

    def apply(self, command: bytes) -> bytes:
        """Execute `command`. The result is never None, which would mean an expired session."""
        try:
            result = self._machine.apply(command)
        except BaseException as error:
            raise StateMachineError(self._raised("apply", error)) from error
        return result if type(result) is bytes else self._as_bytes("apply", "returned", result, StateMachineError)

    def query(self, query: bytes) -> bytes:
        """Answer `query`. It changes nothing, so the server can continue after a mistake."""
        try:
            answer = self._machine.query(query)
        except BaseException as error:
            raise QueryFailed(self._raised("query", error)) from error
        return answer if type(answer) is bytes else self._as_bytes("query", "returned", answer, QueryFailed)

    def capture(self) -> Iterator[bytes]:
        """Return the state as it is now.

        The snapshot thread writes the records later, while commands are applied. Only LazyRecords promise to show the
        same state then. Any other iterator might show later commands, which a restart would apply a second time. So
        read it now.
        """
        began = self._clock.monotonic()
        records = self._call_capture()
        if isinstance(records, LazyRecords):
            return self._checked(records)
        copy = list(self._checked(records))
        self._warn_if_slow(self._clock.monotonic() - began)
        return iter(copy)

    def _warn_if_slow(self, seconds: float) -> None:
        if seconds >= _SLOW_CAPTURE and not self._has_been_slow:
            self._has_been_slow = True
            advice = "to avoid the pause, copy the state and return LazyRecords over the copy"
            logger.warning("%s.capture kept all commands waiting for %.1f s; %s", self._class, seconds, advice)

    def _call_capture(self) -> Iterable[bytes]:
        try:
            records = self._machine.capture()
        except BaseException as error:
            raise StateMachineError(self._raised("capture", error)) from error
        if records is None or isinstance(records, (str, bytes, bytearray)):
            raise StateMachineError(self._says("capture", f"returned {reprlib.repr(records)}; return a list of bytes"))
        return records

    def _checked(self, records: Iterable[bytes]) -> Iterator[bytes]:
        try:
            for record in records:
                yield self._as_bytes("capture", "made the record", record, StateMachineError)
        except (StateMachineError, GeneratorExit):
            raise
        except BaseException as error:
            raise StateMachineError(self._raised("capture", error)) from error

    def restore(self, records: Iterable[bytes]) -> None:
        """Replace the state. Raises ValueError for an invalid record.

        A `restore` that first calls `check` finds no records left, and the server would continue with an empty state.
        One that reads in batches also asks again after the end, but loses nothing. `capture` tells them apart only if
        the empty state is shorter than the records, so we miss the mistake in a state of fixed size.
        """
        if "restore" in self._missing and self._has_state_of(records):
            return  # a machine without state has nothing to restore
        watched = WatchedRecords(records)
        try:
            self._hand_over("restore", watched)
        except (ValueError, StateMachineError) as error:
            if watched.read_again:
                raise StateMachineError(f"{self._says('restore', READS_TWICE)} ({error})") from error
            raise
        if watched.read_again and sum(map(len, self.capture())) < watched.bytes_read:
            raise StateMachineError(self._says("restore", READS_TWICE))

    def _has_state_of(self, records: Iterable[bytes]) -> bool:
        with suppress(StateMachineError):  # an empty machine may be unable to capture itself
            return list(records) == ([] if "capture" in self._missing else list(self.capture()))
        return False

    def check(self, records: Iterable[bytes]) -> None:
        """Raise ValueError for an invalid record."""
        self._hand_over("check", records)

    def _hand_over(self, method: str, records: Iterable[bytes]) -> None:
        if method in self._missing:
            raise StateMachineError(self._says(method, "is missing, and a snapshot needs it"))
        try:
            returned = getattr(self._machine, method)(records)
        except (BadLine, StorageError):  # these come from our file, while the method reads it
            raise
        except ValueError as error:
            raise ValueError(f"{error} (says {self._class}.{method})") from error
        except BaseException as error:
            raise StateMachineError(self._raised(method, error)) from error
        self._check_that_it_ran(method, returned, StateMachineError)

    def _check_that_it_ran(self, method: str, returned: Any, failure: Callable[[str], Exception]) -> None:
        if isinstance(returned, (GeneratorType, CoroutineType)):
            returned.close()
            raise failure(self._says(method, "uses `yield` or `async`, so its body never runs"))

    def _as_bytes(self, method: str, verb: str, value: Any, failure: Callable[[str], Exception]) -> bytes:
        """Return `value` as bytes that can't change. Sessions keep results, and snapshots are written later."""
        if not isinstance(value, (bytes, bytearray, memoryview)):
            if verb == "returned":
                self._check_that_it_ran(method, value, failure)
            advice = "is a `return` missing?" if value is None else "encode it"
            raise failure(self._says(method, f"{verb} {reprlib.repr(value)} instead of bytes; {advice}"))
        return bytes(value)

    def _raised(self, method: str, error: BaseException) -> str:
        """Return what `method` raised, and at which line of the method's own file."""
        if has_left_the_debugger(error):  # that is no mistake of the method
            raise BdbQuit from None
        frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
        own = [frame for frame in frames if frame.filename == frames[0].filename]
        where = f" ({os.path.basename(own[-1].filename)}, line {own[-1].lineno})" if own else ""
        text = " ".join("".join(traceback.format_exception_only(type(error), error)).split())
        return self._says(method, f"raised {text[:LONGEST_TEXT]}{where}")

    def _says(self, method: str, what: str) -> str:
        return f"{MACHINE_FAILED}{self._class}.{method} {what}"
