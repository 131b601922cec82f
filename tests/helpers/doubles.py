"""Stand-ins for a node's surroundings, which a test holds in its hand: network, disk, state machine."""

import io
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from typing import Any

from raft_threads.entry_format import BadLine
from raft_threads.log import SnapshotMetadata
from raft_threads.messages import AppendEntries, AppendEntriesReply, Reply, Request, RequestVote, RequestVoteReply
from raft_threads.server.events.events import Event
from raft_threads.server.events.recorder import EventRecorder
from raft_threads.server.network.transport import HandleRequest, PeerDidNotAnswer
from raft_threads.server.node import Node
from raft_threads.server.storage.interface import BadSnapshot, CheckRecords, ClusterIdentity, SavedState, StorageError
from raft_threads.server.storage.snapshot_files import SnapshotFile
from raft_threads.server.storage.snapshot_format import check_snapshot, snapshot_lines
from raft_threads.server.system.runtime import Runtime
from raft_threads.state import Unsaved
from raft_threads.state_machine import LazyRecords
from raft_threads.timing import Timing

PATIENCE = 10.0
# For tests that choose the server that times out: none does by chance.
NEVER = Timing(1000.0, 2000.0, 0.02, rpc_timeout=0.5)


class Gate:
    """Lets threads through, or holds them until it is opened."""

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._open = True
        self._held = 0
        # How many came, and how many may pass although it is closed.
        self._came = self._passes = 0

    def close(self) -> None:
        with self._condition:
            self._open = False

    def open(self) -> None:
        with self._condition:
            self._open = True
            self._condition.notify_all()

    def pass_through(self) -> None:
        """Called by the one who may be held."""
        with self._condition:
            self._held += 1
            self._came += 1
            self._condition.notify_all()
            while not (self._open or self._passes):
                opened = self._condition.wait(PATIENCE)
                assert opened, "no test opened the gate"
            self._passes = 0
            self._held -= 1

    def let_one_through(self) -> None:
        """Let the one go on that is held; return once the next one is held."""
        with self._condition:
            came, self._passes = self._came, 1
            self._condition.notify_all()
            assert self._condition.wait_for(lambda: self._came > came, PATIENCE), "no other thread came to the gate"

    def wait_until_held(self) -> None:
        with self._condition:
            assert self._condition.wait_for(lambda: self._held, PATIENCE), "no thread came to the gate"


class MemoryStorage:
    """A disk that writes when its gate lets it, fails when told to, and remembers every write."""

    def __init__(self, saved: SavedState | None = None) -> None:
        self.saved = saved or SavedState(0, None, [])
        start = self.saved.start
        # The snapshot that counts (without records if it was there from the beginning), and those that do not yet.
        self.snapshot = b"".join(snapshot_lines(start, [])) if start is not None else b""
        self.written = self.received = b""
        self.gate = Gate()
        self.fails = False
        self.writes: list[Any] = []
        self.closed = False
        self._saving = threading.Lock()

    def load(self) -> SavedState:
        return self.saved

    def save(self, unsaved: Unsaved) -> None:
        assert self._saving.acquire(blocking=False), "two threads write at the same time"
        try:
            if unsaved.term_and_vote is not None:
                self._write(unsaved.term_and_vote)
            entries = [(entry.index, entry.term) for entry in unsaved.entries]
            if unsaved.start is not None:
                self._write(("log", entries))
            elif entries:
                self._write(entries)
        finally:
            self._saving.release()

    def save_identity(self, identity: ClusterIdentity) -> None:
        """Tests here look at the State alone."""

    def write_snapshot(self, metadata: SnapshotMetadata, records: Iterable[bytes]) -> None:
        written = b"".join(snapshot_lines(metadata, records))
        self._write(("written", metadata.last_included_index))
        self.written = written

    def adopt_written(self) -> bool:
        return self._adopt(self.written) is not None

    def store_chunk(self, offset: int, data: bytes) -> None:
        if offset > len(self.received):
            raise ValueError(f"a gap before byte {offset}")
        self._write(("chunk", offset, len(data)))
        self.received = self.received[:offset] + data

    def adopt_received(self, check: CheckRecords) -> SnapshotMetadata | None:
        received, self.received = self.received, b""
        try:
            check_snapshot(io.BytesIO(received), check)
        except BadLine as error:
            raise BadSnapshot(str(error)) from error
        return self._adopt(received)

    def open_snapshot(self) -> SnapshotFile:
        return SnapshotFile("snapshot", io.BytesIO(self.snapshot))

    def _adopt(self, snapshot: bytes) -> SnapshotMetadata | None:
        metadata = SnapshotFile("snapshot", io.BytesIO(snapshot)).metadata
        index = metadata.last_included_index
        if self.snapshot and self.open_snapshot().metadata.last_included_index >= index:
            return None
        self._write(("snapshot", index))
        self.snapshot = snapshot
        return metadata

    def _write(self, what: Any) -> None:
        self.gate.pass_through()
        if self.fails:
            raise StorageError("the disk is broken")
        self.writes.append(what)

    def close(self) -> None:
        self.closed = True


class ScriptedTransport:
    """A network in which the test plays the peers. Without a script, peers grant every vote and take every entry."""

    def __init__(self) -> None:
        self.answer: Callable[[str, Request], Reply] = agree
        self.gate = Gate()
        self._condition = threading.Condition()
        self._sent: list[tuple[str, Request]] = []
        self._deliver: HandleRequest | None = None

    def start(self, handle_request: HandleRequest) -> None:
        self._deliver = handle_request

    def use_addresses(self, addresses: Mapping[str, str]) -> None:
        pass

    def call(self, peer: str, request: Request, timeout: float) -> Reply:
        with self._condition:
            self._sent.append((peer, request))
            self._condition.notify_all()
        self.gate.pass_through()
        return self.answer(peer, request)

    def close(self) -> None:
        self.gate.open()

    def deliver(self, peer: str, request: Request) -> Reply:
        assert self._deliver is not None
        return self._deliver(peer, request)

    def sent(self) -> list[tuple[str, Request]]:
        with self._condition:
            return list(self._sent)

    def wait_for(self, matches: Callable[[str, Any], bool], count: int = 1) -> None:
        """Return once the node has sent `count` requests that match."""
        deadline = time.monotonic() + PATIENCE
        with self._condition:
            while sum(matches(peer, request) for peer, request in self._sent) < count:
                remaining = deadline - time.monotonic()
                assert remaining > 0, f"not sent; sent were {self._sent[-10:]}"
                self._condition.wait(remaining)


def agree(peer: str, request: Request) -> Reply:
    """Answer as a peer that is of the same mind."""
    if isinstance(request, RequestVote):
        return RequestVoteReply(request.term, True)
    return AppendEntriesReply(request.term, True)


def silent(peer: str, request: Request) -> Reply:
    raise PeerDidNotAnswer("silence")


def votes_only(peer: str, request: Request) -> Reply:
    """Answer votes, and leave entries without an answer."""
    if isinstance(request, AppendEntries):
        raise PeerDidNotAnswer("silence")
    return agree(peer, request)


class RecordingMachine:
    """A state machine that answers with how many commands it has applied; its gate can hold it."""

    snapshots_are_tested = True

    def __init__(self) -> None:
        self.gate = Gate()
        self.applied: list[bytes] = []

    def apply(self, command: bytes) -> bytes:
        self.gate.pass_through()
        self.applied.append(command)
        return b"%d" % len(self.applied)

    def query(self, query: bytes) -> bytes:
        return b"%d" % len(self.applied)

    def capture(self) -> Iterator[bytes]:
        return LazyRecords(list(self.applied))

    def restore(self, records: Iterable[bytes]) -> None:
        self.applied = list(records)

    def check(self, records: Iterable[bytes]) -> None:
        """All records are good."""


class Bench:
    """A node among stand-ins. A context manager that starts and stops it."""

    def __init__(
        self,
        servers: Sequence[str] = ("n1", "n2", "n3"),
        saved: SavedState | None = None,
        timing: Timing = NEVER,
        recorder: EventRecorder | None = None,
        runtime: Runtime = Runtime(),
        storage: MemoryStorage | None = None,
        answer: Callable[[str, Request], Reply] = agree,
    ) -> None:
        self.transport = ScriptedTransport()
        self.transport.answer = answer
        self.storage = storage or MemoryStorage()
        self.storage.saved = saved or self.storage.saved
        self.machine = RecordingMachine()
        self.recorder = recorder or EventRecorder()
        self.node = Node(
            "n1",
            servers,
            transport=self.transport,
            storage=self.storage,
            state_machine=self.machine,
            timing=timing,
            runtime=runtime,
            observers=[self.recorder],
        )

    def __enter__(self) -> Bench:
        self.node.start()
        return self

    def __exit__(self, *exception: object) -> None:
        for gate in (self.storage.gate, self.machine.gate, self.transport.gate):
            gate.open()
        self.node.stop()

    def lead(self) -> int:
        """Have the node elected, and its no-op saved, committed and applied; return its term."""
        self.node.expire_election_timer()
        self.recorder.wait_until(self._no_op_is_done, "leads")
        return self.node.status().term

    def _no_op_is_done(self) -> bool:
        status = self.node.status()
        no_op = [(status.last_log_index, status.term)]
        return status.last_applied == status.last_log_index > 0 and no_op in self.storage.writes

    def begin_write(self, run: Callable[[], Any]) -> Background:
        """Hold the disk, and run something in a thread until it waits for the disk."""
        self.storage.gate.close()
        running = Background(run)
        self.storage.gate.wait_until_held()
        return running

    def see(self, kind: type[Event], **fields: Any) -> Any:
        """Wait for an event of `kind` with these fields; return it."""
        return self.recorder.wait_for(
            kind, lambda event: all(getattr(event, name) == value for name, value in fields.items()), timeout=PATIENCE
        )


class Waits:
    """Watches a condition: which thread waits on it is up to the node, but a test can wait until one does."""

    def __init__(self, condition: Any) -> None:
        self._grew = threading.Condition()
        self._timeouts: list[float | None] = []
        self._wait = condition.wait
        condition.wait = self._noted_wait

    def _noted_wait(self, timeout: float | None = None) -> bool:
        with self._grew:
            self._timeouts.append(timeout)
            self._grew.notify_all()
        return bool(self._wait(timeout))

    def count(self) -> int:
        with self._grew:
            return len(self._timeouts)

    def wait_for(self, count: int) -> float | None:
        """Wait until a thread waits for the `count`th time; return its timeout."""
        with self._grew:
            waits = self._grew.wait_for(lambda: len(self._timeouts) >= count, PATIENCE)
            assert waits, "no thread waits"
            return self._timeouts[count - 1]


class Background(Future):  # type: ignore[type-arg]
    """Runs something in a thread; `result()` waits for it and returns or raises what it did."""

    def __init__(self, run: Callable[[], Any]) -> None:
        super().__init__()
        self._thread = threading.Thread(target=self._main, args=(run,), name="test/background")
        self._thread.start()

    def _main(self, run: Callable[[], Any]) -> None:
        try:
            self.set_result(run())
        except Exception as error:
            self.set_exception(error)

    def result(self, timeout: float | None = PATIENCE) -> Any:
        self._thread.join(timeout)
        return super().result(0)
