"""How a scenario writes and reads (§8), and waits until the servers have applied its writes."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Any

from raft_threads import state_machine
from raft_threads.learn.clusters.elections import Elections
from raft_threads.learn.clusters.leader_search import leader_to_ask
from raft_threads.learn.clusters.retries import ATTEMPTS, Attempt, ask_leader, keep_asking
from raft_threads.learn.clusters.waits import WithTrueReason, seconds_for_a_try
from raft_threads.server.client.client import RefusedByStore
from raft_threads.server.network.client_messages import NoResult


def _accepted(command: bytes, result: dict[str, Any]) -> dict[str, Any]:
    """Return the store's `result` for `command`. Raises RefusedByStore if it is a rejection."""
    if result.get("ok") is False and "error" in result:  # another state machine may mean something else by "ok"
        rejection = f"the store rejected {command.decode()[:200]}: {result['error']}"
        raise RefusedByStore(f'{rejection}. Keys and values must be strings, such as "1"')
    return result


def value_in(query: bytes, result: dict[str, Any]) -> str | None:
    """Return the value in the `result` of a read. Raises RefusedByStore if it is a rejection."""
    value: str | None = _accepted(query, result)["value"]
    return value


class ClientRequests(Elections):
    """The methods of a `Cluster` that do what a client does."""

    def put(self, key: str, value: str, via: str | None = None) -> None:
        """Set a key. Without `via`, retry until a leader has done it.

        There is no session, so a retry is safe only while no other client writes the key (§8). Raises RefusedByStore
        unless key and value are strings, and otherwise like Node.propose.
        """
        command = state_machine.put_command(key, value)
        result = self._execute_until_done(command) if via is None else self.execute(command, via)
        _accepted(command, result)

    def _execute_until_done(self, command: bytes) -> dict[str, Any]:
        """Each try appends an entry. So on a slow network, begin with longer ones, until `patience` has passed."""
        usual, deadline = self.patience / ATTEMPTS, self.now + self.patience
        on_slow_links = min(seconds_for_a_try(self), 2 * self.patience)  # as long as all the usual tries together

        def ask(leader: str) -> dict[str, Any]:
            return self.execute(command, leader, max(usual, on_slow_links) if self.now < deadline else usual)

        def ask_any_leader(attempt: Attempt) -> dict[str, Any]:
            return keep_asking(self, lambda: leader_to_ask(self, timeout=0), ask, may_ask_again=lambda leader: True)

        with suppress(NoResult):
            return self.keep_trying(ask_any_leader)
        return self.execute(command)

    def read(self, key: str, via: str | None = None, timeout: float | None = None) -> str | None:
        """Read a key without writing to the log (§8). Raises like Node.read, and RefusedByStore like `put`."""
        query = state_machine.get_command(key)

        def ask(server: str) -> bytes:
            return self.call(server, lambda node: node.read(query, timeout or self.patience))

        def ask_any_leader(attempt: Attempt) -> bytes:
            return ask_leader(self, ask, may_repeat=True, timeout=timeout)

        with WithTrueReason(self, timeout):
            answer = self.keep_trying(ask_any_leader, timeout) if via is None else ask(via)
        return value_in(query, state_machine.decode_result(answer))

    def wait_until_applied_everywhere(self, servers: Iterable[str] | None = None) -> None:
        """Wait until `servers` (default: all `live_servers`) have applied the leader's log."""
        names = list(self.live_servers() if servers is None else servers)

        def wait(attempt: Attempt) -> None:
            leader = leader_to_ask(self, timeout=0) if servers is None else self.wait_for_leader(names)
            last = self.status_of(leader).last_log_index

            def have_applied() -> bool:
                return min((self.status_of(name).last_applied for name in names), default=last) >= last

            self.run_until(have_applied, f"{', '.join(names)} apply entry {last}", attempt.timeout)

        self.keep_trying(wait)
