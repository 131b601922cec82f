"""The network as a node uses it (§5.1). `tcp_transport.py` implements it with blocking sockets."""

from collections.abc import Callable, Mapping
from typing import Protocol

from raft_threads.messages import Reply, Request

HandleRequest = Callable[[str, Request], Reply]


class PeerDidNotAnswer(Exception):
    """A request got no answer. It may or may not have arrived. The text says why in one line."""


class PeerRejectedUs(PeerDidNotAnswer):
    """The peer runs, but has rejected our request, for `reason`."""

    def __init__(self, what: str, reason: str) -> None:
        super().__init__(f"{what}: {reason}")
        self.reason = reason


class OtherDirectory(PeerDidNotAnswer):
    """The peer or we have another data directory than the other has heard of (`directory_check.py`)."""


class RequestRefused(Exception):
    """A handler refuses a request. The sender gets the text, and the connection is closed."""


class Transport(Protocol):
    """The network as a node uses it. It may lose requests and replies: the node retries (§5.5)."""

    def start(self, handle_request: HandleRequest) -> None:
        """Begin to deliver requests: threads of the transport call `handle_request(peer, request)`."""

    def use_addresses(self, addresses: Mapping[str, str]) -> None:
        """Use `addresses` (`host:port`) for the servers of the latest configuration (§6). Never blocks.

        Close the connections to servers that are no longer among them.
        """

    def call(self, peer: str, request: Request, timeout: float) -> Reply:
        """Send `request` to `peer`; return its reply. Raises PeerDidNotAnswer after `timeout` seconds.

        A large message gets more time. If there is no connection yet, opening one has time of its own: two or three
        times as much.

        Two threads for each peer call this, without the node's lock. No call waits for another.
        """

    def close(self) -> None:
        """Stop delivering requests, and make waiting calls raise PeerDidNotAnswer."""
