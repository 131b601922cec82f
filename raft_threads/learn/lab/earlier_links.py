"""What only stored links need: acts that the page no longer sends, a miscount, and the servers of before 0.10.0.

A link names a moment by its time and by a count of moments, so one message more or less would lead somewhere else. A
link without a `version` was made when the heartbeat thread also asked for votes while the peer thread waited for a
reply. And a useless reply delayed the next request even if a new term had begun.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from raft_threads.configuration import Configuration
from raft_threads.learn.lab.acts import IS_NOT_NEEDED, Run, ask_to_add, known, place_and_add, start_newcomer, take_away
from raft_threads.learn.lab.standings import OUTSIDE, Standings
from raft_threads.learn.rules.rule import replaced
from raft_threads.messages import Reply, Request
from raft_threads.server import node
from raft_threads.server.events import environment, events
from raft_threads.server.heartbeat_thread import HeartbeatThread
from raft_threads.server.peer_thread import PeerThread, asks_for_vote, request_for_vote
from raft_threads.state import Role


def _stop(run: Run, server: str) -> None:
    """Do what `dismiss` does, whatever the standing of `server` is."""
    known(run, [server])
    is_outside = run.moments.standings.of(server) in OUTSIDE
    take_away(run, server, IS_NOT_NEEDED if is_outside else "To the others, that is a crash.")


def _add(run: Run, leader: str) -> None:
    """Do what `join` does, but make no room, and cut no link of the new server."""
    ask_to_add(run, start_newcomer(run), leader)


# Unlike `dismiss` and `retry`, these don't judge a server's standing: that was done when the link was made.
EARLIER_ACTS: dict[str, Callable[..., None]] = {"join-again": place_and_add, "stop": _stop, "add": _add}


class MiscountedRemovals(Standings):
    """Misses a removal as long as only servers that have read it from their own log know that it is committed."""

    kinds: events.EventKinds | None = None

    def __init__(self) -> None:
        super().__init__()
        self._restarted: set[str] = set()
        self._is_missed = False
        self._removed: set[str] = set()

    def first_to_leave(self, removed: Sequence[str]) -> str:
        """Return which of the `removed` servers `join` stops to make room."""
        return next((server for server in removed if server in self._removed), removed[0])

    def observe(self, record: environment.Record) -> None:
        """Note what `record` changes."""
        if isinstance(record, events.Restarted):
            self._restarted.add(record.server)
        elif isinstance(record, events.ConfigurationChanged):
            self._restarted.discard(record.server)
        self._is_missed = isinstance(record, events.CommitAdvanced) and record.server in self._restarted
        super().observe(record)

    def _note_commit(self, index: int, configuration: Configuration) -> None:
        super()._note_commit(index, configuration)
        if configuration.members and index == self._index and not self._is_missed:
            self._removed = self._members_ever - {member.id for member in configuration.members}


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
    """Let the servers that start while the context is open send the messages of a link without a `version`."""
    with replaced(node, "HeartbeatThread", _AlsoAsksForVotes), replaced(node, "PeerThread", _AlsoPausesInANewTerm):
        yield
