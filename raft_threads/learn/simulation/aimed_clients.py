"""The clients of the profile `aimed`: each sends one request to one server, whatever the role of that server (§8).

The client library would go to the leader. But a variant of Raft may answer elsewhere, and the wrong answer often comes
from a server that the library has just given up on.
"""

import math
import random
from collections.abc import Callable, Iterable
from functools import partial
from itertools import count
from typing import Any

from raft_threads import state_machine
from raft_threads.learn.simulation.client_history import ClientHistory
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import math_ns
from raft_threads.learn.simulation.scheduler import Task
from raft_threads.messages import AppendEntriesReply
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.network.client_messages import (
    Command,
    CommandResult,
    NotExecuted,
    Outcome,
    OutcomeUnknown,
    Query,
    Refusal,
)

KEY = "k"
# How long a server may take (virtual seconds). A read must outlast an election, and a lost RPC.
READ_TIMEOUT = 0.8
WRITE_TIMEOUT = 0.25
# How much longer a client waits, so that the server can still report its timeout.
GRACE = 0.05
# At most so many replies to a new leader are followed by a read.
EARLY_READS = 4


class AimedClients:
    """Writes on demand. As an observer, it reads whenever a server may know less than a client does."""

    kinds: EventKinds | None = None

    def __init__(self, cluster: SimulatedCluster, history: ClientHistory, dice: random.Random) -> None:
        self._cluster = cluster
        self._history = history
        self._dice = dice
        # A read shows only the last put, but every append: also one that was lost or executed twice long before.
        self._f = dice.choice(["put", "put", "append"])
        self._values = count(1)
        self._acknowledged: set[str] = set()
        self._busy: set[str] = set()
        self._newest_term_heard_of = 0
        # By leader that has not committed anything yet: how many more replies it gets before its first read.
        self._replies_to_wait_for: dict[str, float] = {}

    def observe(self, event: Event) -> None:
        """Read everywhere when there is a new leader, and at each server whose state machine may be behind."""
        if isinstance(event, events.BecameLeader):
            # A read that waits may hold up later ones, and so hide their mistakes. So the first one often comes later.
            servers = len(self._cluster.servers)
            self._replies_to_wait_for[event.server] = self._dice.choice(
                [0, 0, self._dice.randint(1, servers), math.inf]
            )
            self.read_at(self._cluster.servers)
        elif isinstance(event, events.LeaderRecognized) and event.state.term > self._newest_term_heard_of:
            self._newest_term_heard_of = event.state.term
            self.read_at(self._cluster.servers)
        elif isinstance(event, (events.Restarted, events.SnapshotInstalled)):
            self._replies_to_wait_for.pop(event.server, None)
            self.read_at([event.server])
        elif event.server in self._replies_to_wait_for:
            self._observe_new_leader(event)

    def _observe_new_leader(self, event: Event) -> None:
        """Read at a new leader after each of its first replies, and when it first commits or steps down."""
        if isinstance(event, (events.CommitAdvanced, events.SteppedDown)):
            del self._replies_to_wait_for[event.server]
            self.read_at([event.server])
        elif isinstance(event, events.ReplyReceived) and isinstance(event.reply, AppendEntriesReply):
            self._replies_to_wait_for[event.server] -= 1
            # If each read causes heartbeats, and each reply a read, a leader without a majority would never rest.
            if self._replies_to_wait_for[event.server] > -EARLY_READS:
                self.read_at([event.server])

    def read_at(self, servers: Iterable[str]) -> None:
        """Begin a read at each of `servers` that is up, except at a new leader whose first read is to come later."""
        query = Query(state_machine.get_command(KEY), READ_TIMEOUT)
        for server in servers:
            if server in self._cluster.running and self._replies_to_wait_for.get(server, 0) <= 0:
                self._begin("reader", partial(self._ask, server, query, "get", None))

    def write(self, server: str) -> bool:
        """Write at `server`, and return whether that is acknowledged. If so, return at that very moment."""
        value = self._next_value()
        self._cluster.scheduler.join(self._begin_write(server, value))
        return value in self._acknowledged

    def begin_write(self, server: str) -> None:
        """Write at `server`, and don't wait."""
        self._begin_write(server, self._next_value())

    def _next_value(self) -> str:
        return f"{next(self._values)} "

    def _begin_write(self, server: str, value: str) -> Task:
        """Start a client that writes `value`. Once that is acknowledged, read at every server."""
        command = state_machine.put_command if self._f == "put" else state_machine.append_command

        def write(name: str) -> None:
            if self._ask(server, Command(command(KEY, value), WRITE_TIMEOUT), self._f, value, name):
                self._acknowledged.add(value)
                self.read_at(self._cluster.servers)

        return self._begin("writer", write)

    def _begin(self, kind: str, run: Callable[[str], object]) -> Task:
        """Start a client. Use its name again later, because a server keeps a thread for each name."""
        name = next(f"{kind}-{number}" for number in count(1) if f"{kind}-{number}" not in self._busy)
        self._busy.add(name)

        def main() -> None:
            run(name)
            self._busy.remove(name)

        return self._cluster.scheduler.spawn(name, main)

    def _ask(self, server: str, request: Command | Query, f: str, value: str | None, name: str) -> bool:
        """Send `request` once, and record the outcome. Return whether it has a result."""

        def execute() -> Any:
            answer = self._cluster.send(request, server, name).wait(math_ns(request.timeout + GRACE))
            if isinstance(answer, CommandResult):
                return state_machine.decode_result(answer.result).get("value")
            if isinstance(answer, Refusal) and answer.outcome in (Outcome.NOT_LEADER, Outcome.FAILED):
                raise NotExecuted(answer.message)
            raise OutcomeUnknown(f"{server} has no result")

        return self._history.record(f, KEY, value, execute)
