"""Tries a server's new address before a membership change relies on it (§6)."""

from contextlib import closing, suppress

from raft_threads.configuration import Member
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.server.network.addresses import parse_address
from raft_threads.server.network.connection import CannotConnect, Connection, ConnectionLost
from raft_threads.server.network.dialling import Interruption, seconds_until
from raft_threads.server.network.hello import ThisServer
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.transport import OtherDirectory
from raft_threads.server.system.running_time import CLOCK


class AddressProbe:
    """Uses a connection of its own, so that a wrong address does not keep the leader from sending its heartbeats."""

    def __init__(self, server: ThisServer, key: ClusterKey | None, interruption: Interruption) -> None:
        self._server = server
        self._key = key
        self._interruption = interruption

    def accepts(self, member: Member, heartbeat: AppendEntries, timeout: float) -> bool | None:
        """Return whether `member` accepts `heartbeat` at its address; None if it does not answer there."""
        if timeout <= 0:
            return None
        open_by = CLOCK.monotonic() + timeout
        with suppress(CannotConnect, ConnectionLost, OtherDirectory):
            link = Connection(parse_address(member.address), timeout, self._key, self._interruption)
            with closing(link), self._interruption.calling(link.close):
                self._server.greet(member.id, link, seconds_until(open_by))
                reply = link.exchange(heartbeat, timeout)
            return isinstance(reply, AppendEntriesReply) and reply.success
        return None
