"""What one server can do in §5: time out, take a command, call another server, answer, save, apply, and restart.

Each method is what a thread of a real server does around a rule. All of it goes through the project's own code. So if
`State.unsaved` leaves out the vote, a restart forgets the vote.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from raft_threads import election, replication
from raft_threads.configuration import Configuration
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.safety import View
from raft_threads.log import COMMAND, LogEntry, SnapshotMetadata
from raft_threads.messages import REPLY_TO, AppendEntries, RequestVote
from raft_threads.server import node
from raft_threads.server.network.transport import RequestRefused
from raft_threads.server.storage.interface import SavedState
from raft_threads.state import Role, Unsaved

ALL_ENTRIES, ALL_BYTES = 1000, 1_000_000


class Act(NamedTuple):
    """Something that a server does: the name of one of its methods, and the arguments."""

    method: str
    arguments: tuple[Any, ...] = ()


@dataclass(frozen=True, eq=False)
class Rpc:
    """A request, and its reply if it has one yet. The sender also remembers a round of heartbeats with it (§8)."""

    sender: str
    receiver: str
    request: Any
    reply: Any = None
    read_round: int = 0


class Server:
    """A server: the state of Fig. 2, what its disk stores, and what it has applied since it started."""

    # What has gone wrong in the server's last step. The run ends there.
    error: BaseException | None = None

    def __init__(self, name: str, bounds: Bounds) -> None:
        members = bounds.names[: bounds.servers - bounds.spares]
        self.name = name
        self.bounds = bounds
        self.disk = SavedState(0, None, ())
        self.start = SnapshotMetadata(configuration=Configuration.of(members if name in members else ()))
        self.state = node.state_from(name, self.disk, self.start)
        self.applied: tuple[LogEntry, ...] = ()

    @property
    def leads(self) -> bool:
        """Whether the server believes that it is the leader."""
        return self.state.role is Role.LEADER

    def whole_log(self) -> tuple[LogEntry, ...]:
        """Return all entries that the server has."""
        return tuple(self.state.log.all_entries())

    def view(self) -> View:
        """Return what the checks need to know."""
        state, log = self.state, self.whole_log()
        return View(self.name, state.role, state.current_term, log, log[: state.commit_index], self.applied)

    def unfinished(self) -> str:
        """Return what a leader has begun and not finished, apart from commands. In §5, there is nothing else."""
        return ""

    # Without a message

    def acts(self, last_write: int) -> Iterator[Act]:
        """Yield what the server may do next. `last_write` is the index of the last command that is committed (§8)."""
        bounds = self.bounds
        if not self.leads and self.state.current_term < bounds.terms:
            yield Act("time_out")
        if self.leads and sum(entry.kind == COMMAND for entry in self.whole_log()) < bounds.commands:
            yield Act("take_command")
        if bounds.slow_disk:
            yield Act("save")
        if bounds.slow_apply:
            yield Act("apply")
        if bounds.restarts:
            yield Act("restart")

    def time_out(self) -> None:
        """Start an election (§5.2)."""
        election.begin_election(self.state)
        election.become_leader_if_elected(self.state)

    def take_command(self) -> None:
        """Append a client's command (§5.3)."""
        replication.append_command(self.state, b"x")

    def restart(self) -> None:
        """Crash, and lose everything that is not on disk (§5.5)."""
        self.state = node.state_from(self.name, self.disk, self.start)
        self.applied = ()

    # An RPC, in three parts

    def call(self, peer: str, max_entries: int) -> Rpc | None:
        """Return a request for `peer`, if there is one to send."""
        request: Any
        if election.awaits_vote_of(self.state, peer):
            request = expect(RequestVote, election.vote_request(self.state))
        elif self.leads:
            request = replication.append_entries_request(self.state, peer, max_entries, ALL_BYTES)
            expect(AppendEntries, request)
        else:
            return None
        return Rpc(self.name, peer, request)

    def answer(self, rpc: Rpc) -> Rpc:
        """Return `rpc` with our reply; or without one, if we refuse to answer."""
        try:
            reply = self.reply_to(rpc.request)
        except RequestRefused:
            return rpc
        return replace(rpc, reply=expect(REPLY_TO[type(rpc.request)], reply))

    def reply_to(self, request: Any) -> Any:
        """Call the rule for the request (Fig. 2)."""
        if isinstance(request, RequestVote):
            return election.handle_request_vote(self.state, request)
        return replication.handle_append_entries(self.state, request)

    def hear(self, rpc: Rpc) -> None:
        """Call the rule for the reply to our request."""
        if isinstance(rpc.request, RequestVote):
            election.handle_request_vote_reply(self.state, rpc.receiver, rpc.request, rpc.reply)
        elif isinstance(rpc.request, AppendEntries):
            replication.handle_append_entries_reply(self.state, rpc.receiver, rpc.request, rpc.reply)

    # After each of these

    def end_step(self) -> None:
        """Save and apply. Nothing is sent before the server has saved, except a leader's entries (Fig. 2)."""
        if not (self.bounds.slow_disk and self.leads):
            self.save()
        if not self.bounds.slow_apply:
            self.apply()

    def save(self) -> None:
        """Write the persistent state to disk."""
        if not self.state.is_saved():
            unsaved = self.state.unsaved()
            self.start = unsaved.start or self.start
            self.disk = _written(self.disk, unsaved)
            replication.record_saved(self.state, unsaved)

    def apply(self) -> None:
        """Apply the committed entries. The state machine is simply the list of those that it has been given."""
        for entry in replication.entries_to_apply(self.state, ALL_ENTRIES):
            self.applied += (entry,)
            replication.record_applied(self.state, entry.index)


def expect(kind: type[Any], message: Any) -> Any:
    """Return `message`, which a rule has returned. Raises TypeError if it is of another kind."""
    if not isinstance(message, kind):
        raise TypeError(f"the rule returned {message!r} instead of a {kind.__name__}")
    return message


def _written(disk: SavedState, unsaved: Unsaved) -> SavedState:
    """Return the disk after a write, as `Storage.save` describes it. It also stores a field added to both records."""
    if unsaved.term_and_vote is not None:
        term, vote = unsaved.term_and_vote
        disk = replace(disk, current_term=term, voted_for=vote)
    if unsaved.start is not None:
        disk = replace(disk, entries=())
    if unsaved.entries:
        kept = [entry for entry in disk.entries if entry.index < unsaved.entries[0].index]
        disk = replace(disk, entries=(*kept, *unsaved.entries))
    added = (unsaved._asdict().keys() & vars(disk).keys()) - {"entries", "start"}
    return replace(disk, **{name: getattr(unsaved, name) for name in added})
