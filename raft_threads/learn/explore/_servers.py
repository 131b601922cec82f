"""What a server's threads do around the rules, without threads: save, apply, and restart (Fig. 2, §5.5).

All of it goes through the project's own code. So if `State.unsaved` leaves out the vote, a restart forgets the vote.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import NamedTuple

from raft_threads import replication
from raft_threads.configuration import Configuration
from raft_threads.learn.explore._values import copied
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.server import node
from raft_threads.server.storage.interface import SavedState
from raft_threads.state import Role, State, Unsaved

NAMES = ("n1", "n2", "n3")
ALL_ENTRIES = 1000
_NO_SNAPSHOT = SnapshotMetadata(configuration=Configuration.of(NAMES))


class View(NamedTuple):
    """What the checks and the pictures need of a server."""

    name: str
    role: Role
    term: int
    log: tuple[LogEntry, ...]
    committed: tuple[LogEntry, ...]
    applied: tuple[LogEntry, ...]


@dataclass
class Server:
    """A server: the state of Fig. 2, what its disk stores, and what it has applied since it started."""

    state: State
    disk: SavedState
    applied: tuple[LogEntry, ...] = ()

    @classmethod
    def started(cls, name: str, disk: SavedState = SavedState(0, None, ())) -> Server:
        """Return a server that has just started from `disk`."""
        return cls(node.state_from(name, disk, _NO_SNAPSHOT, (0, 0)), disk)

    def copy(self) -> Server:
        """Return a server that can change while this one stays as it is."""
        return Server(copied(self.state), self.disk, self.applied)

    def restart(self) -> None:
        """Lose everything that is not on disk."""
        self.state = Server.started(self.state.id, self.disk).state
        self.applied = ()

    def save_and_apply(self) -> None:
        """End a step. Nothing is sent before this, as Fig. 2 demands."""
        if not self.state.is_saved():
            unsaved = self.state.unsaved()
            self.disk = _written(self.disk, unsaved)
            replication.record_saved(self.state, unsaved)
        for entry in replication.entries_to_apply(self.state, ALL_ENTRIES):
            self.applied += (entry,)
            replication.record_applied(self.state, entry.index)

    def view(self) -> View:
        """Return the server as it is now."""
        state, log = self.state, tuple(self.state.log.all_entries())
        return View(state.id, state.role, state.current_term, log, log[: state.commit_index], self.applied)


def _written(disk: SavedState, unsaved: Unsaved) -> SavedState:
    """Return the disk after a write, as `Storage.save` describes it. It also stores a field added to both records."""
    if unsaved.term_and_vote is not None:
        term, vote = unsaved.term_and_vote
        disk = replace(disk, current_term=term, voted_for=vote)
    if unsaved.entries:
        kept = disk.entries[: unsaved.entries[0].index - 1]
        disk = replace(disk, entries=(*kept, *unsaved.entries))
    added = (unsaved._asdict().keys() & vars(disk).keys()) - {"entries", "start"}
    return replace(disk, **{name: getattr(unsaved, name) for name in added})
