"""Replays a link that was made before 0.10.0. Such a link has no `version`.

A link names a moment by its time and by a count of moments, so one message more or less would lead somewhere else. When
these links were made, the heartbeat thread also asked for votes while the peer thread waited for a reply. And a
useless reply delayed the next request even if a new term had begun.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from raft_threads.learn.rules.rule import replaced
from raft_threads.messages import Reply, Request
from raft_threads.server import node
from raft_threads.server.heartbeat_thread import HeartbeatThread
from raft_threads.server.peer_thread import PeerThread, asks_for_vote, request_for_vote
from raft_threads.state import Role


class _AlsoAsksForVotes(HeartbeatThread):
    def due_at(self) -> float:
        """Return when we will have sent the peer nothing for too long."""
        if asks_for_vote(self._state, self.contact.peer):
            return self.contact.sent_at + self._longest_silence
        return super().due_at()

    def next_request(self) -> Request:
        return super().next_request() if self._state.role is Role.LEADER else request_for_vote(self._state)


class _AlsoPausesInANewTerm(PeerThread):
    def _peer_is_stuck(self, request: Request, reply: Reply) -> bool:
        if is_stuck := super()._peer_is_stuck(request, reply):
            self.retry_at = self._began_at + self._monitor.timing.heartbeat_interval
        return is_stuck


@contextmanager
def servers_of_then() -> Iterator[None]:
    """Let the servers that start while the context is open send the messages that such a link counts on."""
    with replaced(node, "HeartbeatThread", _AlsoAsksForVotes), replaced(node, "PeerThread", _AlsoPausesInANewTerm):
        yield
