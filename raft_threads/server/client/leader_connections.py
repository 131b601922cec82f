"""Finds the leader for a client (§8), and keeps connections to it.

A client begins with a random server. If that does not lead, it names the leader. The client remembers the leader, and
tries all servers in turn after the leader has crashed.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Optional

from raft_threads.server.network.addresses import Address
from raft_threads.server.network.connection import CannotConnect, Connect, Connection, OtherCluster
from raft_threads.server.network.dialling import means_down
from raft_threads.server.system.runtime import Runtime

# The part of a call's remaining time that one round may spend on connecting to members that the client does not list.
# They may all be silent, behind a firewall for example, while a listed server leads.
SHARE_OF_OTHER_MEMBERS = 1 / 3


class LeaderConnections:
    """The connections of a client. Each of its threads takes one for a request, and then gives it back."""

    def __init__(self, servers: Iterable[Address], connect: Connect, runtime: Runtime) -> None:
        """Begin with `servers`, at least one. `connect` opens a connection to one of them."""
        self._connect = connect
        self._time = runtime.time
        self._lock = runtime.threading.Lock()  # guards all below
        # The servers to ask in turn while no leader is known. Clients begin with a random one (§8).
        self._round = list(servers)
        self._position = int(runtime.random.random() * len(self._round))
        # Those in the round that we know only from the latest list of members.
        self._other_members: list[Address] = []
        self._asks_other_members = True
        self._leader: Optional[Address] = None
        self._idle: list[Connection] = []  # to the leader
        self._closed = False

    def round_length(self) -> int:
        """Return how many servers are asked in turn."""
        with self._lock:
            return sum(self._gets_a_turn(server) for server in self._round)

    def learn(self, server: Address) -> None:
        """Add `server`: it was added to the cluster later, or has a new address (§6)."""
        with self._lock:
            if server not in self._round:
                self._round.append(server)
            elif server in self._other_members:
                self._other_members.remove(server)

    def learn_members(self, members: Iterable[Address]) -> None:
        """Add `members`, in place of those of the last call, which may have been removed since (§6)."""
        with self._lock:
            kept = [server for server in self._round if server not in self._other_members]
            self._other_members = [server for server in members if server not in kept]
            self._round = kept + self._other_members
            self._position %= len(self._round)

    def call_timed_out(self, asked: Iterable[Address], met_silence: bool) -> None:
        """Let every second call leave out the members that are not listed, while calls fail on silent servers.

        With a slow network or a slow query, their share could otherwise be just the time that each call lacks.
        """
        with self._lock:
            has_asked_them = any(server in self._other_members for server in asked)
            self._asks_other_members = not (met_silence and has_asked_them)

    def take(
        self,
        hint: Optional[Address],
        timeout: float,
        asked: Optional[dict[Address, bool]] = None,
        time_left: float = math.inf,
    ) -> tuple[Address, Connection]:
        """Return the address of the server that probably leads, and a connection to it.

        That is `hint` if given, or the last known leader, or the next server in turn. Connect within `timeout` seconds,
        and wait as long for its Welcome. Raises CannotConnect. Enter the server into `asked`, without an answer yet.
        A member that is not listed gets only its share of the call's `time_left`.
        """
        with self._lock:
            address = hint or self._leader or self._next_in_turn()
            kept = self._kept_connection(address)
            is_other_member = address in self._other_members
            if is_other_member:
                timeout = min(timeout, time_left * SHARE_OF_OTHER_MEMBERS / len(self._other_members))
        if asked is not None:
            asked.setdefault(address, False)
        if kept is not None:
            return address, kept
        began = self._time.monotonic()
        try:
            connection = self._connect(address, timeout)
        except CannotConnect as error:
            if asked is not None and means_down(error.__cause__):
                asked[address] = False  # it is down now, even if it has answered before
            self.did_not_lead(address, None)
            if self._time.monotonic() - began > timeout / 2:
                self._skip_if_next(address)
            if is_other_member and isinstance(error, OtherCluster):  # the client's list is not wrong, so go on
                raise CannotConnect(f"the server at {address} now belongs to another cluster") from error
            raise
        return address, connection

    def _skip_if_next(self, silent: Address) -> None:
        """Don't wait for `silent` twice in a row, because the members that are not listed need time, too."""
        with self._lock:
            if self._asks_other_members and self._other_members and self._round[self._position] == silent:
                self._next_in_turn()

    def _next_in_turn(self) -> Address:
        """Return the next server in turn. Called with the lock held."""
        while True:
            address = self._round[self._position]
            self._position = (self._position + 1) % len(self._round)
            if self._gets_a_turn(address):  # a listed server always does
                return address

    def _gets_a_turn(self, server: Address) -> bool:
        """Return whether `server` is asked in this round. Called with the lock held."""
        return self._asks_other_members or server not in self._other_members

    def _kept_connection(self, address: Address) -> Optional[Connection]:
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
            self._asks_other_members = True
            if address != self._leader:
                self._hang_up()
                self._leader = address
            # If the cluster had no id yet, connect again next time to learn it.
            if self._closed or (connection.welcome is not None and connection.welcome.comes_too_early):
                connection.close()
            else:
                self._idle.append(connection)

    def did_not_lead(self, address: Address, connection: Optional[Connection]) -> None:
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
