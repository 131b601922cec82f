"""Finds the leader for a client (§8), and keeps connections to it.

A client begins with a random server. If that does not lead, it names the leader. The client remembers the leader, and
tries all servers in turn after the leader has crashed.
"""

from collections.abc import Iterable
from contextlib import suppress

from raft_threads.server.network.addresses import Address
from raft_threads.server.network.client_messages import Refusal
from raft_threads.server.network.connection import CannotConnect, Connect, Connection
from raft_threads.server.network.dialling import means_down
from raft_threads.server.network.wire import Message
from raft_threads.server.system.runtime import Runtime

# How often a client asks a new leader whether the cluster has an id by now (seconds).
ASK_FOR_ID_EVERY = 0.02


class LeaderConnections:
    """The connections of a client. Each of its threads takes one for a request, and then gives it back."""

    def __init__(self, servers: Iterable[Address], connect: Connect, runtime: Runtime) -> None:
        """Begin with `servers`, at least one. `connect` opens a connection to one of them."""
        self._connect = connect
        self._time = runtime.time
        self._listed = tuple(servers)
        self._lock = runtime.threading.Lock()  # guards all below
        # The servers to ask in turn while no leader is known. Clients begin with a random one (§8).
        self._round = list(self._listed)
        self._position = int(runtime.random.random() * len(self._round))
        self._leader: Address | None = None
        self._idle: list[Connection] = []  # to the leader
        self._closed = False

    def round_length(self) -> int:
        """Return how many servers there are."""
        with self._lock:
            return len(self._round)

    def servers(self) -> set[Address]:
        """Return the servers that are asked in turn."""
        with self._lock:
            return set(self._round)

    def learn(self, server: Address) -> None:
        """Add `server`: it was added to the cluster later, or has a new address (§6)."""
        with self._lock:
            if server not in self._round:
                self._round.append(server)

    def keep_only(self, members: Iterable[Address]) -> None:
        """Forget the added servers that are not among `members`: their ports may later serve another cluster."""
        kept = {*self._listed, *members}
        with self._lock:
            position = sum(server in kept for server in self._round[: self._position])
            self._round = [server for server in self._round if server in kept]
            self._position = position % len(self._round)
            if self._leader not in kept:
                self._hang_up()
                self._leader = None

    def knows(self, server: Address) -> bool:
        """Return whether `server` is among those that are asked in turn."""
        with self._lock:
            return server in self._round

    def lacks_a_leader(self) -> bool:
        """Return whether the client is still looking for the leader."""
        with self._lock:
            return self._leader is None

    def take(self, hint: Address | None, timeout: float, seen: Seen | None = None) -> tuple[Address, Connection]:
        """Return the address of the server that probably leads, and a connection to it.

        That is `hint` if given, or the last known leader, or the next server in turn. Connect within `timeout` seconds,
        and wait as long for its Welcome. Raises CannotConnect. Enter the server into `seen`, without an answer yet.
        """
        seen = seen or Seen()
        with self._lock:
            address = hint or self._leader or self._next_in_turn()
            kept = self._kept_connection(address)
            if address == self._leader:
                seen.reached.add(address)
        seen.asked.setdefault(address, False)
        seen.last_asked = address
        if kept is not None:
            return address, kept
        began = self._time.monotonic()
        try:
            connection = self._connect(address, timeout)
        except CannotConnect as error:
            if means_down(error.__cause__):
                seen.asked[address] = False  # it is down now, even if it has answered before
            seen.note_failure(address, began, error)
            self.did_not_lead(address, None)
            raise
        seen.reached.add(address)
        return address, connection

    def _next_in_turn(self) -> Address:
        """Return the next server in turn. Called with the lock held."""
        address = self._round[self._position]
        self._position = (self._position + 1) % len(self._round)
        return address

    def _kept_connection(self, address: Address) -> Connection | None:
        """Return an open connection to the leader that no thread uses, or None. Called with the lock held."""
        while address == self._leader and self._idle:
            connection = self._idle.pop()
            if connection.is_open():
                return connection
            connection.close()
        return None

    def answered(self, address: Address, connection: Connection) -> None:
        """Note that the server at `address` has answered as leader; keep the connection."""
        with self._lock:
            if address != self._leader:
                self._hang_up()
                self._leader = address
            if self._closed or came_too_early(connection):
                connection.close()
            else:
                self._idle.append(connection)

    def learn_cluster_id(self, leader: Address, timeout: float, retry: bool) -> None:
        """Connect again to a `leader` whose Welcome came too early, so that `OneCluster` gets the id.

        With `retry`, go on for `timeout` seconds: a leader answers `members` even before its first commit. If we get
        no id, forget the added servers, because we couldn't tell them from those of another cluster.
        """
        end = self._time.monotonic() + timeout
        with suppress(CannotConnect):
            while True:
                connection = self._connect(leader, timeout)
                if not came_too_early(connection):
                    self.answered(leader, connection)
                    return
                connection.close()
                timeout = end - self._time.monotonic() - ASK_FOR_ID_EVERY
                if timeout <= 0 or not retry:
                    break
                self._time.sleep(ASK_FOR_ID_EVERY)
        self.keep_only(())

    def did_not_lead(self, address: Address, connection: Connection | None) -> None:
        """Note that the server at `address` does not lead, or can't be reached. Close its connections."""
        if connection is not None:
            connection.close()
        with self._lock:
            if address == self._leader:
                self._hang_up()
                self._leader = None

    def close(self) -> None:
        """Close all connections. Those in use stay open until a thread gives them back."""
        with self._lock:
            self._closed = True
            self._hang_up()

    def _hang_up(self) -> None:
        """Close the unused connections. Called with the lock held."""
        for connection in self._idle:
            connection.close()
        self._idle.clear()


def came_too_early(connection: Connection) -> bool:
    """Return whether the server's cluster had no id yet when `connection` was opened."""
    return connection.welcome is not None and connection.welcome.comes_too_early


class Seen:
    """What one call has seen of the servers. It decides what the call's error says."""

    def __init__(self) -> None:
        # The addresses that the call has tried, and whether each has answered; and that of its latest attempt.
        self.asked: dict[Address, bool] = {}
        self.last_asked: Address | None = None
        # Whether a server has accepted the request as leader, even if it had no result in time.
        self.leader_answered = False
        # The error to report, and whether it will last: a server has stopped, or has said why it rejects us.
        self.problem = ""
        self.is_lasting = False
        # The server from which that error comes, if it is a leader's answer.
        self.problem_of_leader: Address | None = None
        # Whether that error is that a server turns us away, or that its state machine has failed.
        self.knows_cause = False
        # The error for an address at which another user's program listens, if the call has met one.
        self.other_user = ""
        # By address: the leader that this server has named in its latest answer.
        self.named_leaders: dict[Address, str | None] = {}
        # By address: since when we have failed to connect to it, and the latest error.
        self.unreachable: dict[Address, tuple[float, str]] = {}
        # The addresses that have worked: in this call, or as the leader's in an earlier one.
        self.reached: set[Address] = set()

    def note_answer(self, address: Address, answer: Message) -> None:
        """Note that the server at `address` has answered, and whom it takes for the leader."""
        self.asked[address] = True
        self.named_leaders[address] = answer.leader_id if isinstance(answer, Refusal) else None
        self.reached.add(address)

    def note_failure(self, address: Address, began: float, error: Exception) -> None:
        """Note that an attempt to connect has failed, which `began` at that time."""
        since, _ = self.unreachable.get(address, (began, ""))
        self.unreachable[address] = since, str(error)

    def lacks_a_majority_of(self, servers: set[Address]) -> bool:
        """Return whether the call has tried all `servers`, and neither a leader nor more than half have answered."""
        asked = self.asked.copy()  # the threads that ask unlisted members add to it
        return asked.keys() >= servers and 2 * sum(asked.values()) <= len(asked) and not self.leader_answered

    def note_progress(self, is_working: bool) -> bool:
        """Return `is_working`. A server that works on our request has accepted it as leader."""
        self.leader_answered |= is_working
        return is_working
