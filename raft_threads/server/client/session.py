"""The client's side of a session (§8; Diss. §6.3): its id, and the numbers of its commands."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from raft_threads.server.client.leader_requests import Deadline
from raft_threads.server.network.client_messages import NotExecuted
from raft_threads.server.system.runtime import Runtime
from raft_threads.sessions import MAX_REPLIES_PER_SESSION


class ClientSession:
    """The session of one client. Its threads share it, each with a command of its own."""

    def __init__(self, runtime: Runtime) -> None:
        self._lock = runtime.threading.Lock()
        # Predicate: "the next number is not too far ahead of the oldest open command". Notified when a command ends.
        self._window_moved = runtime.threading.Condition(self._lock)
        self._newest = 0
        self._open: set[int] = set()
        # Held while a thread opens the session, so that no other thread opens one, too.
        self._opening = runtime.threading.Lock()
        self._client_id: int | None = None

    def client_id(self, register: Callable[[], int], deadline: Deadline | None = None) -> int:
        """Return the session's id. If there is no session, call `register` to open one. May raise NotExecuted."""
        with self._alone(deadline):
            if self._client_id is None:
                self._client_id = register()
            return self._client_id

    def expired(self, client_id: int, deadline: Deadline | None = None) -> None:
        """Note that the session `client_id` has expired. The next command needs a new one. May raise NotExecuted."""
        with self._alone(deadline):
            if self._client_id == client_id:
                self._client_id = None

    @contextmanager
    def _alone(self, deadline: Deadline | None) -> Iterator[None]:
        """Hold `_opening`, or raise NotExecuted at `deadline`: while no server answers, others may keep taking it."""
        if deadline is None:
            self._opening.acquire()
        elif not self._opening.acquire(timeout=max(0.01, deadline.remaining())):
            raise NotExecuted(
                f"no leader answered within {deadline.timeout:g} s, while another thread tried to open the session"
            )
        try:
            yield
        finally:
            self._opening.release()

    @contextmanager
    def command(self, deadline: Deadline) -> Iterator[int]:
        """Return the number of a new command, which is open during the `with` block: the servers keep its answer.

        If too many commands are open, wait until `deadline`, then raise NotExecuted.
        """
        sequence = self._begin(deadline)
        try:
            yield sequence
        finally:
            with self._lock:
                self._open.discard(sequence)
                self._window_moved.notify_all()

    def _begin(self, deadline: Deadline) -> int:
        with self._lock:
            while self._open and self._newest + 1 >= min(self._open) + MAX_REPLIES_PER_SESSION:
                if deadline.remaining() <= 0:
                    raise NotExecuted("the session has too many unanswered commands")
                self._window_moved.wait(deadline.remaining())
            self._newest += 1
            self._open.add(self._newest)
            return self._newest

    def first_unanswered(self) -> int:
        """Return the number of the oldest open command. The servers can forget the answers to earlier ones."""
        with self._lock:
            return min(self._open)
