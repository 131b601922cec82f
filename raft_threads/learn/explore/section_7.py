"""What §7 adds to a server: it takes snapshots, and sends one, in a single chunk, to a follower that is behind."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from raft_threads import compaction
from raft_threads.learn.checks.properties import SNAPSHOTS, InvariantViolation
from raft_threads.learn.explore import section_6
from raft_threads.learn.explore.section_5 import Act, Rpc, expect
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.messages import InstallSnapshot, InstallSnapshotReply


class Snapshot(NamedTuple):
    """A copy of a state machine (Fig. 12). Ours is the list of the entries that it has applied."""

    metadata: SnapshotMetadata = SnapshotMetadata()
    applied: tuple[LogEntry, ...] = ()


class Server(section_6.Server):
    """A server that also has a snapshot on its disk."""

    snapshot = Snapshot()

    def whole_log(self) -> tuple[LogEntry, ...]:
        """Return the snapshot and the log as one, so that Fig. 3 can be checked as before."""
        return self.snapshot.applied[: self.state.log.start.last_included_index] + super().whole_log()

    def acts(self, last_write: int) -> Iterator[Act]:
        """Also take a snapshot, at any moment."""
        yield from super().acts(last_write)
        if self.bounds.snapshots:
            yield Act("take_snapshot")

    def take_snapshot(self) -> None:
        """Write a snapshot, and then discard the entries that it replaces (Fig. 12). Raises InvariantViolation."""
        if compaction.has_something_to_compact(self.state):
            self.snapshot = Snapshot(compaction.snapshot_metadata(self.state), self.applied)
            claimed, applied = self.snapshot.metadata.last_included_index, len(self.applied)
            if claimed != applied:
                text = f"It claims to end with entry {claimed}, but {self.name} has applied up to entry {applied}"
                raise InvariantViolation(SNAPSHOTS, text)
            compaction.discard_what_it_replaces(self.state, self.snapshot.metadata)

    def call(self, peer: str, max_entries: int) -> Rpc | None:
        """Send the snapshot if `peer` needs an entry that we have discarded."""
        if peer in self.state.peers and compaction.needs_snapshot(self.state, peer):
            data: Any = self.snapshot  # a real server sends it as bytes
            request = compaction.install_snapshot_request(self.state, self.snapshot.metadata, 0, data, True)
            return Rpc(self.name, peer, expect(InstallSnapshot, request))
        return super().call(peer, max_entries)

    def reply_to(self, request: Any) -> Any:
        """Install a leader's snapshot (Fig. 13)."""
        if not isinstance(request, InstallSnapshot):
            return super().reply_to(request)
        reply = compaction.handle_install_snapshot(self.state, request)
        if not compaction.wants_chunk(self.state, request):
            return reply
        compaction.record_chunk(self.state, request)
        compaction.stop_receiving(self.state, request)
        received = expect(Snapshot, request.data)
        # As `Storage.adopt_received` does, keep our own snapshot if it is at least as new.
        if received.metadata.last_included_index > self.snapshot.metadata.last_included_index:
            self.snapshot = received
            compaction.install_snapshot(self.state, received.metadata)
        return InstallSnapshotReply(request.term)

    def hear(self, rpc: Rpc) -> None:
        """Note that a follower has the snapshot."""
        if isinstance(rpc.request, InstallSnapshot) and rpc.receiver in self.state.peers:
            compaction.handle_install_snapshot_reply(self.state, rpc.receiver, rpc.request, rpc.reply)
        super().hear(rpc)

    def apply(self) -> None:
        """First reset the state machine to the snapshot, if it needs entries that are gone (Fig. 13, rule 8)."""
        if compaction.must_reset_state_machine(self.state):
            self.applied = self.snapshot.applied
            compaction.record_reset(self.state, self.snapshot.metadata)
        super().apply()
