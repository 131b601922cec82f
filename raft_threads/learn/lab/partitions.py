"""The walls in a reader's cluster: which messages they stop, and on which side a new server stands (§6)."""

from collections.abc import Collection

from raft_threads.learn.lab.moments import Moments
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.environment import Link
from raft_threads.server.events.events import CatchUpBegan, Event


def cut_links(cluster: SimulatedCluster, links: Collection[Link]) -> None:
    """Cut `links`, and lose the messages on their way there."""
    cluster.cut_one_way(sorted(links))
    for flight in cluster.network.under_way():
        if (flight.sender, flight.receiver) in links:
            cluster.network.lose(flight.number)


def place_beside_its_leader(cluster: SimulatedCluster, moments: Moments, newcomer: str, asked: str) -> None:
    """Put `newcomer` on the side of the server that is `asked` to add it, and later on that of the one that does."""

    def adds_it(event: Event) -> bool:
        return isinstance(event, CatchUpBegan) and newcomer in event.learners and newcomer not in moments.gone

    def follow(event: Event) -> None:
        # Otherwise it stays where it is: the reader may have disconnected it on purpose.
        if _cuts_beside(moments, newcomer, event.server) != _cuts_beside(moments, newcomer, asked):
            _move(cluster, moments, newcomer, event.server)

    _move(cluster, moments, newcomer, asked)
    cluster.stream.reactions.append((adds_it, follow))


def _move(cluster: SimulatedCluster, moments: Moments, newcomer: str, host: str) -> None:
    links = _cuts_beside(moments, newcomer, host)
    if links != moments.cut:
        with moments.moving(newcomer, beside=host):
            cluster.heal()
            cut_links(cluster, links)


def _cuts_beside(moments: Moments, newcomer: str, host: str) -> set[Link]:
    """Return the links that are cut if `newcomer` reaches `host`, and the same other servers as `host` does."""
    others = {link for link in moments.cut if newcomer not in link}
    outward = {(newcomer, receiver) for sender, receiver in others if sender == host}
    inward = {(sender, newcomer) for sender, receiver in others if receiver == host}
    return others | outward | inward
