"""InstallSnapshot (Fig. 13): a leader sends its snapshot in chunks, and a follower stores them.

The peer thread and the handler of the RPC call this with the lock held. Chapter: docs/companion/7-log-compaction.md.
"""

import logging
from typing import NamedTuple

from raft_threads import compaction
from raft_threads.log import SnapshotMetadata
from raft_threads.messages import InstallSnapshot, InstallSnapshotReply, Reply, Request
from raft_threads.server.contacts import Contact
from raft_threads.server.disk_thread import Disk
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.repeated_errors import RepeatedErrors
from raft_threads.server.safeguards.impossible_messages import refuse_wrong_header
from raft_threads.server.storage.interface import BadSnapshot, CheckRecords, SnapshotReader, snapshot_size

logger = logging.getLogger(__name__)


class Chunk(NamedTuple):
    """Some bytes of a snapshot, starting at `offset`. `done` is true for the last chunk (Fig. 13)."""

    metadata: SnapshotMetadata
    offset: int
    data: bytes
    done: bool


class SnapshotSender:
    """The snapshot that a follower is getting, and the next offset. Only that follower's peer thread uses it.

    It reads each chunk from disk when it is needed. It continues with the same snapshot even if the leader takes a
    newer one. Otherwise a leader that often takes snapshots might never finish.
    """

    def __init__(self, monitor: Monitor, contact: Contact) -> None:
        self._monitor = monitor
        self._contact = contact
        self._reader: SnapshotReader | None = None
        self._offset = 0

    def next_request(self) -> InstallSnapshot | None:
        """Read the next chunk with the lock released. Return its request, if the peer still needs it."""
        monitor, state = self._monitor, self._monitor.state
        term = state.current_term
        with monitor.unlocked:
            chunk = self.next_chunk()
        is_outdated = monitor.stopping or self._contact.is_dropped or state.current_term != term
        if is_outdated or not compaction.needs_snapshot(state, self._contact.peer):
            return None
        return compaction.install_snapshot_request(state, chunk.metadata, chunk.offset, chunk.data, chunk.done)

    def next_chunk(self) -> Chunk:
        """Read the next chunk from disk. Begin with the latest snapshot if no transfer is in progress."""
        if self._reader is None:
            self._reader = self._monitor.storage.open_snapshot()
            self._offset = 0
        data = self._reader.read(self._offset, self._monitor.options.max_chunk_bytes)
        done = self._offset + len(data) >= self._reader.size_bytes
        return Chunk(self._reader.metadata, self._offset, data, done)

    def continue_from(self, bytes_stored: int | None) -> bool:
        """Continue at the offset that the follower wants; None if it needs no more. Return whether that is progress."""
        if bytes_stored is None or self._reader is None:
            return True
        sensible = bytes_stored < self._reader.size_bytes
        earlier, self._offset = self._offset, bytes_stored if sensible else 0
        return self._offset > earlier

    def close_if_over(self, request: Request, reply: Reply | None) -> None:
        """Close the snapshot unless the peer has only a part of it. The next transfer then begins with the newest one.

        If a newer one has replaced the file, closing it frees its blocks, which can take longer than an election
        timeout. So this releases the lock, and must be the last thing in a step.
        """
        if self._reader is None:
            return
        if reply is None:
            has_a_part = isinstance(request, InstallSnapshot) and request.offset > 0
        else:
            has_a_part = isinstance(reply, InstallSnapshotReply) and bool(reply.bytes_stored)
        if not has_a_part:
            self._monitor.react()
            with self._monitor.unlocked:
                self.close()

    def close(self) -> None:
        """Close the snapshot, if it is open. Call this without the lock."""
        if self._reader is not None:
            self._reader.close()
            self._reader = None


class SnapshotReceiver:
    """Stores the chunks that leaders send. `check` says whether the state machine accepts a snapshot's records."""

    def __init__(self, monitor: Monitor, disk: Disk, check: CheckRecords) -> None:
        self._monitor = monitor
        self._state = monitor.state
        self._disk = disk
        self._check = check
        self._errors = RepeatedErrors()

    def store_chunk(self, request: InstallSnapshot) -> InstallSnapshotReply:
        """Store a chunk. After the last one, the snapshot replaces the log (Fig. 13, rules 3 to 7).

        Releases the lock around disk writes. Another leader's snapshot may arrive in the meantime.
        """
        monitor, state = self._monitor, self._state
        refuse_wrong_header(request)
        with self._disk:
            if compaction.wants_chunk(state, request):
                with monitor.unlocked:
                    monitor.storage.store_chunk(request.offset, request.data)
                if compaction.wants_chunk(state, request):
                    compaction.record_chunk(state, request)
                    if request.done:
                        return self._install(request)
        return InstallSnapshotReply(request.term, compaction.bytes_stored(state, request))

    def _install(self, request: InstallSnapshot) -> InstallSnapshotReply:
        """Replace the log with the complete snapshot. Call this while no other thread uses the disk."""
        monitor, state = self._monitor, self._state
        try:
            with monitor.unlocked:
                metadata = monitor.storage.adopt_received(self._check)
                size_bytes = snapshot_size(monitor.storage)
        except BadSnapshot as error:
            compaction.stop_receiving(state, request)
            damage = f"the snapshot from {request.leader_id} is damaged; the leader must send it again: {error}"
            if self._errors.is_new(damage, monitor.now()):
                logger.error("%s: %s", state.id, damage)
            return InstallSnapshotReply(request.term, bytes_stored=0)
        if metadata is not None:
            self._disk.snapshot_bytes = size_bytes
            retained = compaction.install_snapshot(state, metadata)
            monitor.emitter.emit_snapshot(metadata, retained=retained)
        compaction.stop_receiving(state, request)
        monitor.react()
        return InstallSnapshotReply(request.term)
