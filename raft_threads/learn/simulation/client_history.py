"""What the clients of a simulated run have asked, and which server gave each answer (§8).

A history of real clients can't say where a wrong answer came from. The simulator can, so its report leads to a server.
"""

from collections.abc import Callable
from typing import Any

from raft_threads.learn.checks.histories import History, Operation, Process
from raft_threads.learn.checks.kv_model import observes_only
from raft_threads.learn.checks.linearizability import Window, check, describe_with, in_words
from raft_threads.learn.checks.linearization_search import end_of
from raft_threads.learn.simulation.network import Origin
from raft_threads.learn.simulation.world import World
from raft_threads.server.events.events import StateSummary
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown


class NotLinearizable(Exception):
    """No order of the clients' operations explains their answers (§8)."""


class ClientHistory:
    """The operations of all clients. Each client thread is one process of the history, under the thread's name."""

    def __init__(self, cluster: World) -> None:
        self._cluster = cluster
        self._history = History()
        # By process and time of the invocation.
        self._origins: dict[tuple[Process, float | None], Origin] = {}

    def record(self, f: str, key: str, value: Any, execute: Callable[[], Any]) -> bool:
        """Call `execute`, which returns the answer or raises OutcomeUnknown or NotExecuted, and record the outcome.

        Return whether there is an answer. `f`, `key` and `value` are as in docs/histories.md.
        """
        cluster, history = self._cluster, self._history
        process, began = cluster.scheduler.current.name, cluster.now
        history.invoke(process, f, key, value, began)
        try:
            answer = execute()
        except OutcomeUnknown:
            history.info(process, f, key, value, cluster.now)
        except NotExecuted:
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
        """Raise NotLinearizable, with the conflicting answers, unless an order explains all answers."""
        lines = []
        for window in check(self.operations()).windows:
            lines += [*describe_with(window, self._cells), *self._about_last_answer(window)]
        if lines:
            raise NotLinearizable("\n".join(lines))

    def _cells(self, operation: Operation) -> list[str]:
        times = f"{operation.invoked_at:.6f}-{operation.returned_at:.6f} s"
        return [times, _client_of(operation), f"at {self._origin_of(operation).server}", in_words(operation)]

    def _about_last_answer(self, window: Window) -> list[str]:
        """Return which server gave the answer that completes the conflict, and which write came before it."""
        last = max(window.operations, key=end_of)
        lines = [f"  {_client_of(last)} got the last answer from {describe_origin(self._origin_of(last))}."]
        answered = [each for each in self.operations() if each.key == last.key and each.returned is not None]
        writes = [each for each in answered if end_of(each) < last.invoked and not observes_only(each)]
        # In a conflict of only two answers, the second one contradicts the first. In a larger one, we can't tell.
        missed = [each for each in writes if window.operations == (each, last)]
        if writes:
            write = max(missed or writes, key=end_of)
            subject = "It misses" if missed else "The last write that was acknowledged before this request is"
            origin = self._origin_of(write)
            server = f"{origin.server} ({_in_short(origin.on_answer)})"
            lines.append(f"  {subject} {_client_of(write)}'s {in_words(write)}, acknowledged by {server}.")
        return lines

    def _origin_of(self, operation: Operation) -> Origin:
        return self._origins[operation.process, operation.invoked_at]


def _client_of(operation: Operation) -> str:
    """Return the client's name on the network: the thread `client-4/41` belongs to `client-4`."""
    return str(operation.process).partition("/")[0]


def describe_origin(origin: Origin) -> str:
    """Return a server with its state. We don't see when it made up its answer, so name both states if they differ."""
    before, after = _in_short(origin.on_arrival), _in_short(origin.on_answer)
    return f"{origin.server} ({after})" if before == after else f"{origin.server} ({after}; when asked: {before})"


def _in_short(state: StateSummary | None) -> str:
    return (
        "starting" if state is None else f"{state.role.value} in term {state.term}, last_applied {state.last_applied}"
    )
