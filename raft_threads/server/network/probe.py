"""Tries a server's new address before a membership change relies on it (§6)."""

from __future__ import annotations

from contextlib import closing, suppress
from typing import Callable, Optional

from raft_threads.configuration import Member
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.server.network.addresses import parse_address
from raft_threads.server.network.connection import CannotConnect, ConnectionLost, connect_and_greet
from raft_threads.server.network.dialling import Interruption
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.tcp_transport import hello_to
from raft_threads.server.storage.interface import ClusterIdentity


class AddressProbe:
    """Uses a connection of its own, so that a wrong address does not keep the leader from sending its heartbeats."""

    def __init__(
        self,
        cluster: str,
        identity: Callable[[], ClusterIdentity],
        key: Optional[ClusterKey],
        interruption: Optional[Interruption] = None,
    ) -> None:
        self._cluster = cluster
        self._identity = identity
        self._key = key
        self._interruption = interruption or Interruption()

    def accepts(self, member: Member, heartbeat: AppendEntries, timeout: float) -> Optional[bool]:
        """Return whether `member` accepts `heartbeat` at its address; None if it does not answer there."""
        if timeout <= 0:
            return None
        hello = hello_to(member.id, heartbeat.leader_id, self._cluster, self._identity())
        address = parse_address(member.address)
        with suppress(CannotConnect, ConnectionLost):
            link = connect_and_greet(hello, self._key, address, timeout, self._interruption)
            with closing(link), self._interruption.calling(link.close):
                reply = link.exchange(heartbeat, timeout)
            return isinstance(reply, AppendEntriesReply) and reply.success
        return None
