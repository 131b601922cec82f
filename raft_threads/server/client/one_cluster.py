"""Keeps a client to one cluster (§5.1).

By an operator's mistake, the servers in a client's list may belong to two clusters: the list is old or mistyped, or one
server was first started with a shorter list, or without `--join`. Each cluster has a leader, and acknowledges commands
that the other never gets.
"""

from collections.abc import Mapping, Sequence

from raft_threads.server.client.leader_requests import Deadline
from raft_threads.server.client.server_reports import ServerReport, ask_all_servers
from raft_threads.server.events.sentences import SECTION_ON_REPLACING
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.client_messages import Welcome
from raft_threads.server.network.connection import ONE_CLUSTER_ADVICE, Connect, Connection, OtherCluster
from raft_threads.server.system.runtime import Runtime


class OneCluster:
    """Connects to servers of the same cluster as the first one that the client has reached."""

    def __init__(self, servers: Mapping[str, Address], connect: Connect, runtime: Runtime) -> None:
        """`servers` are those that the client was made with. `connect` opens a connection to any of them."""
        self._servers = servers
        self._connect = connect
        self._runtime = runtime
        # Guards the first server. Held while that is compared with others: no thread may send a command before.
        self._lock = runtime.threading.Lock()
        self._first: ServerReport | None = None

    def with_new_lock(self) -> OneCluster:
        """Return a copy for a forked child, where the lock may be held by a thread that does not exist."""
        copy = OneCluster(self._servers, self._connect, self._runtime)
        copy._first = self._first
        return copy

    def connect(self, address: Address, timeout: float) -> Connection:
        """Connect to the server at `address`. Raises CannotConnect, or OtherCluster, which is one."""
        deadline = Deadline(timeout, self._runtime)
        connection = self._connect(address, timeout)
        try:
            if connection.welcome is not None and not connection.welcome.comes_too_early:
                self._compare(address, connection.welcome, deadline)
        except OtherCluster:
            connection.close()
            raise
        return connection

    def connect_to_unlisted(self, address: Address, timeout: float) -> Connection:
        """Connect to a server that the user has not listed, if it shows the cluster id that the client knows.

        Its port may serve another cluster by now, so it must not be the first to tell us an id. Raises CannotConnect.
        """
        connection = self._connect(address, timeout)
        with self._lock:
            ours = None if self._first is None else self._first.cluster_id
        welcome = connection.welcome
        if welcome is not None and (welcome.comes_too_early or welcome.cluster_id != ours):
            connection.close()
            raise OtherCluster(f"{welcome.id} at {address} may belong to a different cluster")
        return connection

    def _compare(self, address: Address, welcome: Welcome, deadline: Deadline) -> None:
        """Raise OtherCluster if the client has reached another cluster before, or if its list has another one."""
        found = ServerReport(welcome.id, str(address), None, welcome.cluster_id)  # None: it began with format 2
        with self._lock:
            if self._first is None:
                mistakes = other_clusters([found, *self._unknown_to(welcome, address, deadline)])
                if mistakes:
                    raise OtherCluster(mistakes[0])
                self._first = found
            elif found.cluster_id != self._first.cluster_id:
                raise OtherCluster(_outlived(self._first, found))

    def _unknown_to(self, welcome: Welcome, address: Address, deadline: Deadline) -> Sequence[ServerReport]:
        """Ask the servers in the client's list that are not members of the cluster. Usually there are none.

        One that does not answer before the deadline is probably down, and no reason to refuse the others.
        """
        members = self._servers if welcome.members is None else welcome.members  # with format 2, it names none
        others = {name: place for name, place in self._servers.items() if name not in members and place != address}
        if not others:
            return ()
        return ask_all_servers(others, self._connect, max(0.01, deadline.remaining()), self._runtime)


def other_clusters(reports: Sequence[ServerReport]) -> list[str]:
    """Return a line for each server that belongs to a different cluster than the first one in `reports`."""
    known = [report for report in reports if report.cluster_id is not None]
    return [_mistake(known[0], report) for report in known if report.cluster_id != known[0].cluster_id]


def _outlived(first: ServerReport, found: ServerReport) -> str:
    """Return what to do if the client meets another cluster later. It can't tell whether the old one still runs."""
    if (first.id, first.address) == (found.id, found.address):
        return (
            f"{first.id} at {first.address} has lost its data and started a new cluster, or another cluster's server "
            "has its address now; check that address and the server's --data-dir first. If they are right, make a new "
            f"client only if all servers were wiped; otherwise the server needs a new id: see {SECTION_ON_REPLACING}"
        )
    return (
        f"{found.id} at {found.address} belongs to a different cluster than {first.id} at {first.address} did; "
        f"make a new client only if all servers were wiped, and otherwise {ONE_CLUSTER_ADVICE}"
    )


def _mistake(first: ServerReport, other: ServerReport) -> str:
    return (
        f"{other.id} at {other.address} belongs to a different cluster than {first.id} at {first.address}; "
        f"{ONE_CLUSTER_ADVICE}"
    )
