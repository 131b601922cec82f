"""Cuts connections between real servers: lost messages and partitions (§5.3, §5.5)."""

import threading
from collections.abc import Callable, Iterable, Mapping

from raft_threads.messages import Reply, Request
from raft_threads.server.events.environment import EnvironmentEvent, Link, LinksCut, LinksHealed, links_between
from raft_threads.server.network.transport import HandleRequest, PeerDidNotAnswer, Transport
from raft_threads.server.system.running_time import CLOCK

# Gets the sender of an RPC, its receiver, and why there is no reply although their links are not cut.
CallFailed = Callable[[str, str, PeerDidNotAnswer], None]


class CutNetwork:
    """The links that are cut, for all servers of a process. Each direction is a link of its own."""

    def __init__(
        self,
        note: Callable[[EnvironmentEvent], None] = lambda record: None,
        call_failed: CallFailed = lambda server, peer, error: None,
    ) -> None:
        """Begin without cuts. `note` gets an event for each change, before it affects any message."""
        self._note = note
        self.call_failed = call_failed
        self._guard = threading.Lock()  # guards _cut
        self._cut: set[Link] = set()

    def cut_one_way(self, sender: str, receiver: str) -> None:
        """Lose all messages from `sender` to `receiver`: requests and replies."""
        self.cut_links([(sender, receiver)])

    def cut(self, one: str, other: str) -> None:
        """Lose all messages between two servers."""
        self.cut_links(links_between([[one], [other]]))

    def partition(self, *groups: Iterable[str]) -> None:
        """Cut all links between servers of different groups. Links within a group stay as they are."""
        self.cut_links(links_between(groups))

    def heal(self) -> None:
        """Repair all links."""
        with self._guard:
            if self._cut:
                self._note(LinksHealed(CLOCK.monotonic(), tuple(sorted(self._cut))))
            self._cut.clear()

    def cut_links(self, links: Iterable[Link]) -> None:
        """Lose all messages on `links`, each a sender and a receiver."""
        with self._guard:
            whole = tuple(link for link in links if link not in self._cut)
            if whole:
                self._note(LinksCut(CLOCK.monotonic(), whole))
            self._cut.update(whole)

    def is_cut(self, sender: str, receiver: str) -> bool:
        """Return whether messages from `sender` to `receiver` are lost."""
        with self._guard:
            return (sender, receiver) in self._cut

    def around(self, server: str) -> Callable[[Transport], Transport]:
        """Return the `wrap_transport` for a server."""
        return lambda transport: CuttableTransport(self, server, transport)


class CuttableTransport:
    """A Transport that loses messages where the network is cut."""

    def __init__(self, network: CutNetwork, server: str, transport: Transport) -> None:
        self._network = network
        self._server = server
        self._transport = transport

    def start(self, handle_request: HandleRequest) -> None:
        """Start the real transport."""
        self._transport.start(handle_request)

    def use_addresses(self, addresses: Mapping[str, str]) -> None:
        """Pass `addresses` on."""
        self._transport.use_addresses(addresses)

    def call(self, peer: str, request: Request, timeout: float) -> Reply:
        """Send `request`, unless that link is cut. Lose the reply if the other link is cut by then."""
        if self._network.is_cut(self._server, peer):
            raise PeerDidNotAnswer("the network is partitioned")
        try:
            reply = self._transport.call(peer, request, timeout)
        except PeerDidNotAnswer as error:
            self._network.call_failed(self._server, peer, error)
            raise
        if self._network.is_cut(peer, self._server):
            raise PeerDidNotAnswer("the network is partitioned, and the reply is lost")
        return reply

    def close(self) -> None:
        """Close the real transport."""
        self._transport.close()
