"""What a run remembers of the servers and their threads: enough to check them, and to explain a mistake."""

import os
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raft_threads.learn.simulation.scheduler import Group, Task
from raft_threads.messages import RequestVote
from raft_threads.server.system.streams import printable

# The kinds of steps.
TAKE, RELEASE, READ, WRITE, NOTIFY, DONE = "take", "release", "read", "write", "notify", "done"
REQUEST = "request"
# After these, the thread waits: on a condition, for a lock, for a while, or for a peer.
WAIT, BLOCK, SLEEP, CALL = "wait", "block", "sleep", "call"
# A line of the server's file: its path, and its number.
Line = tuple[str, int]


class Step(NamedTuple):
    """Something that a thread did. `lines` is its stack, outermost first; `field` is the part of the state it used."""

    thread: ServerThread
    lines: tuple[Line, ...]
    kind: str
    words: str
    field: str
    locks: tuple[Any, ...]


class MadeRequest(NamedTuple):
    """A call of `vote_request`: its result, the server's role then, and the position among that server's steps."""

    request: RequestVote
    role: str
    thread: ServerThread
    position: int


class Process(Group):
    """One server, from its start to its crash. `server` and `state` are None until `Server(name)` has returned."""

    def __init__(self, name: str, dice: Any, disk: Any) -> None:
        super().__init__(name)
        self.dice, self.disk = dice, disk
        self.server: Any = None
        self.state: Any = None
        self.threads: dict[ServerThread, None] = {}
        self.steps: list[Step] = []
        self.steps_looked_at = 0
        # The locks that were held at every change of the state so far. That is how we know which one is "the lock".
        self.guards: set[Any] | None = None
        # The threads that have changed the state, and may not be done with it.
        self.writers: list[ServerThread] = []
        # For each set of locks under which the state was changed, the last such change by each kind of thread.
        self.changes: dict[tuple[frozenset[Any], str], Step] = {}
        # The names of the threads that `Server(name)` has started.
        self.first_threads: set[str] = set()
        # By name, the last step of the last thread that has ended.
        self.ended: dict[str, Step] = {}
        # When it last heard from its leader, and in which step.
        self.heard: tuple[int, Step] | None = None
        # As times and positions among its steps: its last change of role or election, and each of its elections.
        self.last_move = (0, 0)
        self.elections: list[tuple[int, int]] = []
        # The places where its threads could have been held back at the instant `passed_ns`.
        self.passed: list[tuple[Line, ...]] = []
        self.passed_ns = 0
        # The modules of the server's own files, by name, and whether the main one is still being executed.
        self.modules: dict[str, Any] = {}
        self.is_loading = False
        # What it has assigned to `sys.stdout` and `sys.stderr`, by their names.
        self.streams: dict[str, Any] = {}
        self.sockets: list[Any] = []
        self.socket_timeout: float | None = None
        # The threads that wait for the network, each with a function that says whether its wait is over.
        self.receivers: dict[Task, Callable[[], Any]] = {}


@dataclass(eq=False)
class ServerThread:
    """One thread of a server."""

    name: str
    process: Process
    task: Task
    # What `threading.current_thread()` returns.
    handle: Any = None
    locks: list[Any] = field(default_factory=list)
    # Where it last asked for a lock, or began to wait on a condition.
    lines: tuple[Line, ...] = ()
    # The fields of the state whose next reads need no step, because it has read them since it took the lock.
    has_read: set[str] = field(default_factory=set)
    # Whether it has a new request or command, and has not used a lock or the state for that yet.
    is_fresh: bool = False
    # Where its work on that request or command begins, among its server's steps.
    began: int = 0
    # The frame of the rule in which it last changed the state.
    rule: Any = None
    # The peer whose reply it lacks, the one whose request it has, and whether its last read found a closed connection.
    calling: str = ""
    caller: str = ""
    saw_the_end: bool = False
    # Whether it is the thread that accepts connections.
    accepts: bool = False
    # While it waits on a condition: its lock. Without a time limit also the predicate, and since when that is true.
    waits_on: Any = None
    waits_for: Callable[[], Any] | None = None
    true_since_ns: int | None = None
    # The line of its own function in which it took its last step.
    last_lines: tuple[Line, ...] = ()
    # The thread for whose end it waits.
    joins: ServerThread | None = None
    # Whether its latest call to take a lock was a bare `acquire`, and not a `with`.
    calls_acquire: bool = False
    # Whether a notification has ended its last wait, and we see no loop around that wait.
    woke_without_a_loop: bool = False
    # How many steps its server had taken when it last read the role. Under the lock, not every read is a step.
    read_role_at: int = 0

    def is_guarded(self) -> bool:
        """Return whether it holds the lock that guards the state."""
        guards = self.process.guards
        return bool(self.locks) and (guards is None or not guards.isdisjoint(self.locks))


class CannotSimulate(Exception):
    """The file can't run in the simulator. The text is one line, and names the place."""

    def __str__(self) -> str:
        return printable(super().__str__().removeprefix(os.getcwd() + os.sep))
