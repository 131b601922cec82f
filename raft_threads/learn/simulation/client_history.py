"""What the clients of a simulated run have asked, and which server gave each answer (§8).

A history of real clients can't say where a wrong answer came from. The simulator can, so its report leads to a server.
"""

import json
from collections.abc import Callable
from typing import Any, NamedTuple

from raft_threads import state_machine
from raft_threads.learn.checks.histories import History, Operation, Process
from raft_threads.learn.checks.kv_model import observes_only
from raft_threads.learn.checks.linearizability import Window, check, describe_with, in_words, name_of
from raft_threads.learn.checks.linearization_search import end_of
from raft_threads.learn.simulation.network import Origin
from raft_threads.learn.simulation.world import World
from raft_threads.server.events.events import Applied, Event, EventKinds, StateSummary
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.store_format import format_result

# The writes whose commands we can recognize in a log, because each has a value of its own; and their result.
_COMMANDS = {"put": state_machine.put_command, "append": state_machine.append_command}
_DONE = format_result({"ok": True})


class NotLinearizable(Exception):
    """No order of the clients' operations explains their answers (§8)."""


class RejectedButExecuted(Exception):
    """A client was told that its write was not executed, and yet a state machine has executed it (§8)."""


class _Rejected(NamedTuple):
    """An operation that was reported as not executed. `origin` is that of the last answer, if a server gave one."""

    client: str
    f: str
    key: str
    value: Any
    when: float
    reason: str
    origin: Origin | None

    def __str__(self) -> str:
        what = f"{self.f} {json.dumps(self.value)} on" if self.f in _COMMANDS else f"{self.f} of"
        by = "" if self.origin is None else f", rejected by {describe_origin(self.origin)}"
        told = f"was reported as not executed at {self.when:.6f} s{by}"
        return f"{self.client}'s {what} {name_of(self.key)} {told}: {json.dumps(self.reason, ensure_ascii=False)}"


class ClientHistory:
    """The operations of all clients. Each client thread is one process of the history, under the thread's name.

    As an observer, it notes which writes are executed.
    """

    kinds: EventKinds | None = frozenset({Applied})

    def __init__(self, cluster: World) -> None:
        self._cluster = cluster
        self._history = History()
        # By process and time of the invocation.
        self._origins: dict[tuple[Process, float | None], Origin] = {}
        self._rejected: list[_Rejected] = []
        # By index: the first execution of a write, and its time.
        self._executed: dict[int, tuple[Applied, float]] = {}

    def observe(self, event: Event) -> None:
        """Note the execution of a write."""
        if isinstance(event, Applied) and event.result == _DONE:
            self._executed.setdefault(event.entry.index, (event, self._cluster.now))

    def record(self, f: str, key: str, value: Any, execute: Callable[[], Any]) -> bool:
        """Call `execute`, which returns the answer or raises OutcomeUnknown or NotExecuted, and record the outcome.

        Return whether there is an answer. `f`, `key` and `value` are as in docs/histories.md.
        """
        cluster, history = self._cluster, self._history
        process, began = cluster.scheduler.current.name, cluster.now
        history.invoke(process, f, key, value, began)
        cluster.network.origins.pop(process, None)
        try:
            answer = execute()
        except OutcomeUnknown:
            history.info(process, f, key, value, cluster.now)
        except NotExecuted as error:
            origin = cluster.network.origins.get(process)
            self._rejected.append(_Rejected(_client_of(process), f, key, value, cluster.now, str(error), origin))
            (history.info if f == "cas" else history.fail)(process, f, key, value, cluster.now)
        else:
            (history.fail if f == "cas" and not answer else history.ok)(process, f, key, answer, cluster.now)
            self._origins[process, began] = cluster.network.origins[process]
            return True
        return False

    def operations(self) -> list[Operation]:
        """Return the operations that the check looks at."""
        return self._history.operations()

    def check(self) -> None:
        """Raise NotLinearizable, with the conflicting answers, unless an order explains all answers.

        First raise RejectedButExecuted. The history leaves such a write out, so its value would come from nowhere.
        """
        self._check_rejected_writes()
        lines = []
        for window in check(self.operations()).windows:
            lines += [*describe_with(window, self._cells), *self._about_last_answer(window)]
            lines += self._rejected_deletes(window)
        if lines:
            raise NotLinearizable("\n".join(lines))

    def _check_rejected_writes(self) -> None:
        for write in (each for each in self._rejected if each.f in _COMMANDS):
            command = _COMMANDS[write.f](write.key, write.value)
            for event, when in self._executed.values():
                if command in event.entry.command:  # a session adds its numbers
                    executed = f"{event.server} executed it at {when:.6f} s, as entry {event.entry.index}"
                    raise RejectedButExecuted(f"{write}\n  But {executed} of term {event.entry.term}.")

    def _rejected_deletes(self, window: Window) -> list[str]:
        """Return the last delete that was rejected during a conflict. All look alike, so we can't tell if it ran."""
        began, ended = window.operations[0].invoked_at or 0, max(each.returned_at or 0 for each in window.operations)
        deletes = [each for each in self._rejected if (each.f, each.key) == ("delete", window.key)]
        return [f"  Meanwhile, {each}" for each in deletes if began <= each.when <= ended][-1:]

    def _cells(self, operation: Operation) -> list[str]:
        times = f"{operation.invoked_at:.6f}-{operation.returned_at:.6f} s"
        return [times, _client_of(operation.process), f"at {self._origin_of(operation).server}", in_words(operation)]

    def _about_last_answer(self, window: Window) -> list[str]:
        """Return which server gave the answer that completes the conflict, and which write came before it."""
        last = max(window.operations, key=end_of)
        lines = [f"  {_client_of(last.process)} got the last answer from {describe_origin(self._origin_of(last))}."]
        answered = [each for each in self.operations() if each.key == last.key and each.returned is not None]
        writes = [each for each in answered if end_of(each) < last.invoked and not observes_only(each)]
        # In a conflict of only two answers, the second one contradicts the first. In a larger one, we can't tell.
        missed = [each for each in writes if window.operations == (each, last)]
        if writes:
            write = max(missed or writes, key=end_of)
            subject = "It misses" if missed else "The last write that was acknowledged before this request is"
            origin = self._origin_of(write)
            server = f"{origin.server} ({_in_short(origin.on_answer)})"
            lines.append(f"  {subject} {_client_of(write.process)}'s {in_words(write)}, acknowledged by {server}.")
        return lines

    def _origin_of(self, operation: Operation) -> Origin:
        return self._origins[operation.process, operation.invoked_at]


def _client_of(process: Process) -> str:
    """Return the client's name on the network: the thread `client-4/41` belongs to `client-4`."""
    return str(process).partition("/")[0]


def describe_origin(origin: Origin) -> str:
    """Return a server with its state. We don't see when it made up its answer, so name both states if they differ."""
    before, after = _in_short(origin.on_arrival), _in_short(origin.on_answer)
    return f"{origin.server} ({after})" if before == after else f"{origin.server} ({after}; when asked: {before})"


def _in_short(state: StateSummary | None) -> str:
    return (
        "starting" if state is None else f"{state.role.value} in term {state.term}, last_applied {state.last_applied}"
    )
