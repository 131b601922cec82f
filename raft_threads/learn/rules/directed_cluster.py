"""The cluster that schedules direct: what they do beside the commands of `SimulatedCluster`, and what they check."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from raft_threads.learn.checks.properties import LINEARIZABILITY, LIVENESS, InvariantViolation
from raft_threads.learn.clusters.leader_search import leadership_of
from raft_threads.learn.rules.server_names import carries
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.state import Role

# In virtual seconds. What a schedule waits for takes milliseconds, or never happens.
PATIENCE = 2.0


class DirectedCluster(SimulatedCluster):
    """A simulated cluster that may lose what a rule is for."""

    # A read is a call, and no message. So a player that shows it gets the server, the key, and the call to make.
    show_read: Callable[[str, str, Callable[[], str | None]], str | None] | None = None

    def leads(self, server: str) -> bool:
        """Return whether a server thinks that it is the leader."""
        return self.state(server).role is Role.LEADER

    def elect(self, server: str) -> str:
        """Have `server` start elections until it leads; return its id."""
        leads = self.leads(server) and not leadership_of(self).is_replaced(server)
        if not (leads or self.start_election(server, tries=5)):
            raise TimeoutError(f"{server} is not elected\n{self.picture()}")
        return server

    def begin(self, leader: str) -> None:  # type: ignore[override]
        """Have `leader` elected, and its first entry stored on all servers and committed."""
        self.elect(leader)
        self.reach(*self.bootstrap.servers, last_index=1)
        self.reach(leader, last_applied=1)

    def run_until(self, holds: Callable[[], Any], what: str, timeout: float | None = None) -> None:
        """Let the cluster run until `holds()`, for PATIENCE at most. A TimeoutError means that liveness is lost."""
        seconds = PATIENCE if timeout is None else min(timeout, PATIENCE)
        try:
            super().run_until(holds, what, seconds)
        except TimeoutError as error:
            raise TimeoutError(f"this does not happen within {seconds:g} s: {what}") from error

    def start_again(self, *servers: str) -> None:
        """Start servers from what their disks hold, and wait until they are up."""
        for server in servers:
            self.restart(server)
        self.run_until(lambda: all(map(self.stream.is_up, servers)), f"{', '.join(servers)} are up")

    def set_sync_time(self, server: str, seconds: float) -> None:
        """Have each sync of a server's disk take so long."""
        self.disks[server].behaviour = DiskBehaviour(round(seconds * SECOND), round(seconds * SECOND))

    def read(self, key: str, via: str | None = None, timeout: float | None = None) -> str | None:
        """Read a key without writing to the log (§8), and let the player show that."""
        call = partial(super().read, key, via, timeout)
        return self.show_read(via, key, call) if self.show_read and via else call()

    # Messages

    def hold(self, sender: str, *receivers: str, kind: type[object] = object, entry: int | None = None) -> None:
        """Hold messages from `sender`: all, those of one kind, or those that carry the entry at this index."""
        for receiver in receivers:
            self.network.hold(
                sender, receiver, lambda each: isinstance(each, kind) and (entry is None or carries(each, entry))
            )

    def release_entry(self, sender: str, receiver: str, entry: int) -> None:
        """Wait until a held message carries the entry at this index, and deliver that message alone."""

        def positions() -> list[int]:
            held = self.network.held(sender, receiver)
            return [position for position, message in enumerate(held) if carries(message, entry)]

        self.run_until(positions, f"{sender} sends entry {entry} to {receiver}")
        self.network.release(sender, receiver, positions()[0])

    def let_pass(self, sender: str, *receivers: str) -> None:
        """Hold no more messages there. Those that are held are lost."""
        for receiver in receivers:
            self.network.hold(sender, receiver, lambda message: False)

    # Checks

    def must_keep_leading(self, leader: str, why: str, seconds: float = 1.0) -> None:
        """Let the cluster run for so many virtual seconds.

        Raises InvariantViolation, for liveness, if there is a newer term than the leader's. `why` says why not.
        """
        term = self.state(leader).current_term
        with suppress(TimeoutError):
            self.run_until(lambda: self.state(leader).current_term > term, "there is a newer term", timeout=seconds)
            raise InvariantViolation(LIVENESS, f"{leader} is deposed, although {why}")

    def must_read(self, value: str | None, expected: str = "1", known: str = "x was set to 1") -> None:
        """Raise InvariantViolation, for linearizability, unless a client has read `expected` from x."""
        if value != expected:
            read = "nothing" if value is None else value
            raise InvariantViolation(LINEARIZABILITY, f"{known}, but then a client read {read}")
