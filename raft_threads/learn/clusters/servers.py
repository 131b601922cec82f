"""What each world must supply for its servers (§5), and how a scenario looks at them."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from raft_threads.learn.clusters.retries import Attempt
from raft_threads.log import LogEntry
from raft_threads.server.client.client import Client
from raft_threads.server.events.environment import Link
from raft_threads.server.events.recorder import EventRecorder
from raft_threads.server.network.client_messages import ServerStatus
from raft_threads.server.node import Node
from raft_threads.server.options import Options
from raft_threads.server.system.runtime import Runtime
from raft_threads.timing import Timing


class NotRunning(KeyError):
    """A server is down, or there is none of that name."""

    def __init__(self, server: str, why: str = "") -> None:
        super().__init__(server)
        self.server = server
        self._why = why

    def __str__(self) -> str:
        return self._why


def check_known(cluster: Servers, server: str) -> None:
    """Raise NotRunning unless there is such a server, up or down."""
    if server not in cluster.servers:
        raise NotRunning(server, f"there is no server {server!r}; there are {', '.join(cluster.servers)}")


def check_running(cluster: Servers, server: str) -> None:
    """Raise NotRunning unless `server` is running."""
    if server not in cluster.running:
        check_known(cluster, server)
        raise NotRunning(server, cluster.why_nothing_runs or cluster.why_down(server))


class Servers:
    """The methods that each world supplies. All others of a `Cluster` are made of them."""

    servers: list[str]
    # By server: what has its `node` and its `store`.
    running: Mapping[str, Any]
    # What has happened so far.
    recorder: EventRecorder
    timing: Timing
    options: Options
    # The threads and the clock of clients.
    runtime: Runtime
    # How long anything may take that is not stuck, and how long one election may (seconds).
    patience = 20.0
    election = 5.0
    # Whether `time_out` and `elect` hold the paper's elections (§5.2). Otherwise they imitate a leadership transfer.
    ordinary_elections = False
    # What a failed call says if the cluster has not started, or has stopped.
    why_nothing_runs = ""

    def start(self) -> None:
        """Start all servers, as followers (§5.2)."""
        raise NotImplementedError

    def stop(self) -> None:
        """End all servers."""
        raise NotImplementedError

    def run_until(self, holds: Callable[[], Any], what: str, timeout: float | None = None) -> None:
        """Let the cluster run until `holds()`, which is called now and after each event.

        Raises TimeoutError, which names `what`, after `timeout` seconds.
        """
        raise NotImplementedError

    def look[T](self, server: str, at: Callable[[Node], T]) -> T:
        """Return what `at` sees at the node of a running server, while no other thread changes that."""
        raise NotImplementedError

    def address_of(self, server: str) -> str:
        """Return a server's address, as a configuration needs one (§6)."""
        raise NotImplementedError

    def client(self, sessions: bool = True) -> Client:
        """Return a new client, which is like those that programs use (§8)."""
        raise NotImplementedError

    def execute(self, command: bytes, via: str | None = None, timeout: float | None = None) -> dict[str, Any]:
        """Send `command` to the leader, or to `via`; return its result. Raises like Node.propose."""
        raise NotImplementedError

    def crash(self, server: str) -> Any:
        """Crash a server: it loses everything but what its disk holds (§5.5)."""
        raise NotImplementedError

    def restart(self, server: str) -> None:
        """Start a server from what its disk holds (§5.5). If it is running, crash it first."""
        raise NotImplementedError

    def join(self, server: str) -> None:
        """Start a new server that waits to be added to the cluster (§6)."""
        raise NotImplementedError

    def wipe(self, server: str) -> None:
        """Empty the disk of a server that is down and was removed. After a restart, it waits to be added (§6).

        It keeps its id, which is unsafe: a server that has missed the removal still counts it (Diss. §3.8). So real
        servers reject it, and need `join` with a new id. Simulated ones have no handshake, and accept it.
        """
        raise NotImplementedError

    def cut_one_way(self, links: Iterable[Link]) -> None:
        """Cut `links`, each a sender and a receiver, in that direction only."""
        raise NotImplementedError

    def heal(self) -> None:
        """Repair the network."""
        raise NotImplementedError

    def delivers(self, sender: str, receiver: str) -> bool:
        """Return whether messages get from `sender` to `receiver`, as far as this world knows."""
        return True

    def slowest_rpc_seconds(self) -> float:
        """Return how long an RPC may take with its fsyncs and without faults, as far as this world knows (§5.6)."""
        return 0.0

    def committed(self) -> set[tuple[int, int]]:
        """Return the index and term of each entry that a server has committed, even if it has crashed since."""
        raise NotImplementedError

    def check_figure_3(self) -> None:
        """Raise InvariantViolation if the servers have violated a property of Fig. 3 since the start."""
        raise NotImplementedError

    def keep_trying[T](
        self, call: Callable[[Attempt], T], timeout: float | None = None, names: Iterable[str] = ()
    ) -> T:
        """Return the result of `call`, which is a whole method of a scenario, about the servers in `names`.

        A world in which that can fail through no fault of the scenario may wait, and repeat it for `timeout` seconds.
        """
        return call(Attempt())

    def live_servers(self) -> list[str]:
        """Return the servers that a scenario can wait for."""
        return list(self.running)

    def why_down(self, server: str) -> str:
        """Return what to tell a scenario that needs `server`, which is down."""
        return f"{server} is down, so only its disk is left; call restart({server!r}) first"

    # Looking is the same in both worlds

    @property
    def now(self) -> float:
        """The time in seconds, on the clock of the events."""
        return float(self.runtime.time.monotonic())

    def node(self, server: str) -> Node:
        """Return the node of a running server."""
        check_running(self, server)
        node: Node = self.running[server].node
        return node

    def call[T](self, server: str, request: Callable[[Node], T]) -> T:
        """Return the result of a `request` to the node of a running server. Raises OutcomeUnknown if that crashes."""
        return request(self.node(server))

    def status_of(self, server: str) -> ServerStatus:
        """Return the status of a running server."""
        return self.look(server, lambda node: node.present_status)

    def statuses(self) -> list[ServerStatus]:
        """Return the status of each running server, in order."""
        return [self.status_of(server) for server in list(self.servers) if server in self.running]

    def log_of(self, server: str) -> list[LogEntry]:
        """Return the log of a running server."""
        return self.look(server, lambda node: node.state.log.all_entries())

    def check_same_state(self) -> None:
        """Raise AssertionError unless all running servers have the same keys and values (§2)."""
        states = {server: self.running[server].store.items for server in self.running}
        first = next(iter(states))
        for server, state in states.items():
            if state != states[first]:
                raise AssertionError(f"{server} and {first} have different keys and values")
