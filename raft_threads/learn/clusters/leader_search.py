"""How a scenario finds the leader (§8).

These are functions, because a program's subclass of a cluster may have its own methods with such names.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Callable, Optional, Protocol, TypeVar

from raft_threads.learn.clusters.leadership import Leadership
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown, ServerStatus
from raft_threads.server.node import Node
from raft_threads.timing import Timing

T = TypeVar("T")


class NoLeaderLeft(NotExecuted, OutcomeUnknown, TimeoutError):
    """The leader was lost during a call, and no other was elected in time. The call has changed nothing.

    Programs catch any of the three errors for this, because a client may get each, depending on how the leader went.
    """


class Searchable(Protocol):
    """What the search needs of a `Cluster`."""

    servers: list[str]
    timing: Timing
    patience: float

    def statuses(self) -> list[ServerStatus]:
        """Return the status of each running server."""

    def look(self, server: str, at: Callable[[Node], T]) -> T:
        """Return what `at` sees at the node of a running server."""

    def delivers(self, sender: str, receiver: str) -> bool:
        """Return whether messages get from `sender` to `receiver`."""

    def run_until(self, holds: Callable[[], Any], what: str, timeout: Optional[float] = None) -> None:
        """Let the cluster run until `holds()`. Raises TimeoutError."""


def leadership_of(cluster: Searchable) -> Leadership:
    """Return who leads, and who reaches whom, at this moment."""
    statuses = {status.id: status for status in cluster.statuses()}
    configurations = {server: cluster.look(server, lambda node: node.state.configuration) for server in statuses}
    return Leadership(statuses, configurations, cluster.delivers)


def find_leader(cluster: Searchable, timeout: Optional[float] = None, even_if_isolated: bool = False) -> str:
    """Wait for the leader that a client would end up with, which is that of a majority; return its id.

    If no majority can elect one in time, take a minority's leader, as long as it has the newest term. With
    `even_if_isolated`, take that one anyway, like a client that has not noticed the partition yet.
    """
    timers_elapse = cluster.timing.election_timeout_max < (timeout or cluster.patience)

    def choose(now: Leadership) -> Optional[str]:
        if timers_elapse and now.majority_is_connected() and not even_if_isolated:
            return now.leader_of_majority()
        return now.leader_of_majority() or now.leader_of_newest_term(cluster.servers)

    advice = "A majority must be running and connected. If no server times out by itself, call elect(server)"
    at_first = leadership_of(cluster).leader_of_newest_term(cluster.servers)
    try:
        return wait_for_choice(cluster, choose, timeout, advice)
    except TimeoutError:  # a majority holds no election while a leader's heartbeats arrive, even if replies don't
        if at_first is None or at_first not in leadership_of(cluster).leaders():
            raise
        return at_first


def wait_for_choice(
    cluster: Searchable, choose: Callable[[Leadership], Optional[str]], timeout: Optional[float], advice: str
) -> str:
    """Wait until `choose` returns a leader. A TimeoutError says what the servers are instead, and the `advice`."""
    leader: Optional[str] = None

    def there_is_one() -> bool:
        nonlocal leader
        leader = choose(leadership_of(cluster))
        return leader is not None

    try:
        cluster.run_until(there_is_one, "a leader is elected", timeout)
    except TimeoutError as error:
        raise TimeoutError(f"{error}\nNow {leadership_of(cluster).describe()}. {advice}.") from None
    return str(leader)


def leader_to_ask(cluster: Searchable, timeout: Optional[float]) -> str:
    """Return the leader. `timeout` limits only the wait for a better one: without any, wait for an election."""
    if leadership_of(cluster).leader_of_newest_term(cluster.servers) is None:
        return find_leader(cluster)
    with suppress(TimeoutError):  # that leader has gone in the meantime
        return find_leader(cluster, timeout)
    try:
        return find_leader(cluster)
    except TimeoutError as error:
        raise NoLeaderLeft(str(error)) from None
