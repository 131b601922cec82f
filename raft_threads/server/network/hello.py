"""Checks who is at the other end of a connection, and rejects a server that shows another cluster (§5.1).

A connection begins with the caller's Hello, and the server's Welcome.
"""

from __future__ import annotations

from typing import Callable, Optional, get_args

from raft_threads.messages import PreVote, Request, RequestVote
from raft_threads.server.network.client_messages import ClientRequest, Hello, Welcome
from raft_threads.server.network.connection import ONE_CLUSTER_ADVICE
from raft_threads.server.network.transport import RequestRefused
from raft_threads.server.network.wire import BadMessage, Message, describe
from raft_threads.server.storage.earlier_releases import NO_ID, UPGRADE_ADVICE, identity_in_hello
from raft_threads.server.storage.interface import ClusterIdentity

_FROM_PEERS = get_args(Request)
_FROM_CLIENTS = get_args(ClientRequest)


class WrongSender(RequestRefused):
    """`sender` belongs to another cluster, or looks for another server. No retry helps: an operator must act."""

    def __init__(self, sender: Optional[str], text: str) -> None:
        super().__init__(text)
        self.sender = sender


class Caller:
    """The peer or client at the other end of a connection to `server`."""

    def __init__(self, hello: Message, server: str, cluster: str, identity: Callable[[], ClusterIdentity]) -> None:
        """Reject a caller from another cluster, and one that wants to reach another server.

        Accept servers that are not in our configuration: they may have a newer one (§6).
        """
        if not isinstance(hello, Hello):
            raise BadMessage(f"a connection must begin with hello, not with {describe(hello)}")
        if hello.cluster != cluster:
            raise WrongSender(hello.sender, f"this is cluster {cluster!r}, not {hello.cluster!r}")
        if hello.receiver not in (None, server):
            raise WrongSender(hello.sender, f"this is server {server}, not {hello.receiver}; check the addresses")
        if hello.sender == server:
            raise WrongSender(
                hello.sender, f"server {hello.sender} is this server's own id; two servers must not share an id"
            )
        # The caller's id; None for a client.
        self.peer = hello.sender
        self._hello = hello
        self._server = server
        self._identity = identity
        self._checked_as: Optional[ClusterIdentity] = None  # our own identity when we checked the caller's
        if self.peer is not None:
            self._check_identity()

    def welcome(self, members: tuple[str, ...]) -> Welcome:
        """Return the answer to the Hello. Only clients that ask get the cluster's id, and its `members`."""
        welcome = Welcome(self._hello.cluster, self._server)
        cluster_id = self._identity().cluster_id
        asks = self.peer is None and self._hello.first_servers is not None
        # The default `identity` is the class itself, so it never learns an id, and clients must not wait for one.
        never_has_an_id = cluster_id == NO_ID or self._identity is ClusterIdentity
        if not asks or never_has_an_id:
            return welcome
        return welcome._replace(cluster_id=cluster_id, members=members)

    def checked_rpc(self, request: Message) -> Request:
        """Return a peer's `request`. Raises RequestRefused if it is not an RPC, or names another sender."""
        self._check_identity()
        if not isinstance(request, _FROM_PEERS):
            raise RequestRefused(f"{describe(request)} is not a request between servers")
        rpc: Request = request
        if sender_of(rpc) != self.peer:
            raise RequestRefused(f"{self.peer} sent a request that names {sender_of(rpc)} as its sender")
        return rpc

    def _check_identity(self) -> None:
        """Reject a server of another cluster with the same name. Check again once we have learned our cluster's id."""
        identity = self._identity()
        if identity != self._checked_as:
            refuse_other_cluster(self._server, identity, self._hello)
            self._checked_as = identity


def check_clients_request(request: Message) -> None:
    """Raise RequestRefused unless a client may send `request`."""
    if not isinstance(request, _FROM_CLIENTS):
        raise RequestRefused(f"{describe(request)} is not a client's request")


def sender_of(request: Request) -> str:
    """Return the server that a request names as its sender."""
    return request.candidate_id if isinstance(request, (RequestVote, PreVote)) else request.leader_id


def refuse_other_cluster(server: str, ours: ClusterIdentity, hello: Hello) -> None:
    """Raise WrongSender if the sender of `hello` belongs to another cluster with the same name.

    If one of the two does not know its cluster's id yet, compare the servers that their clusters began with. A server
    that waits to be added has none, and may join any cluster.
    """
    theirs = identity_in_hello(hello.first_servers, hello.cluster_id)
    if ours.cluster_id is not None and theirs.cluster_id is not None:
        if ours.cluster_id != theirs.cluster_id:
            text = f"{hello.sender} and {server} belong to different clusters; {ONE_CLUSTER_ADVICE}"
            if theirs.cluster_id == NO_ID:
                text = f"if {hello.sender} {UPGRADE_ADVICE}. Otherwise {text}"
            raise WrongSender(hello.sender, text)
    elif ours.first_servers and theirs.first_servers and set(ours.first_servers) != set(theirs.first_servers):
        both = f"{', '.join(theirs.first_servers)}, but {server} with {', '.join(ours.first_servers)}"
        raise WrongSender(hello.sender, f"{hello.sender} began with the servers {both}; {ONE_CLUSTER_ADVICE}")
