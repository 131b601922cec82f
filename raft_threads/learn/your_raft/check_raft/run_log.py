"""What has happened in a run: lines of run.log for people, states for the judge, and a trace for the lab."""

import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, TextIO

from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.your_raft.check_raft.exceptions import Exceptions
from raft_threads.learn.your_raft.check_raft.states_from_messages import LogsInMessages
from raft_threads.learn.your_raft.check_raft.traffic import KILLED, Message, Step
from raft_threads.learn.your_raft.read_printed_lines import Line, Place, states_in
from raft_threads.learn.your_raft.states_from_lines import StatesOfLines
from raft_threads.learn.your_raft.verdicts import Verdict, verdict_of
from raft_threads.server.events.environment import Crashed
from raft_threads.server.system.running_time import RunningClock

# A state that is printed up to so many seconds after its message still counts.
SLACK = 0.05


class Seen(NamedTuple):
    """An event that the network has seen. `server` is None for one of the environment."""

    when: float
    kind: Any
    server: str | None
    fields: tuple[Any, ...]


class Record:
    """Has three accounts of the servers' states, and the same checker reads each of them.

    One is what the servers have `printed`. Terms, roles and votes are also `shown` by single messages. Logs and commits
    follow from all the `traffic` together, but only as long as we understand all of it.
    """

    def __init__(self, names: Sequence[str], log: TextIO, clock: Callable[[], float] = time.perf_counter) -> None:
        self.names, self.log = names, log
        self.traffic: list[Step] = []
        self.logs, self.exceptions = LogsInMessages(names, self.traffic), Exceptions()
        self.printed: list[Line] = []
        self.shown: list[Line] = []
        self.seen: list[Seen] = []
        # What the messages of each running server have shown last.
        self.latest: dict[str, dict[str, Any]] = {}
        # Our name for each name that a server prints for itself, such as a number.
        self._own_names: dict[str, str] = {}
        # The place of each server's first printed state after a kill, and the servers that have yet to print it.
        self._restarts: set[Place] = set()
        self._killed: set[str] = set()
        # Ctrl-Z suspends us, and with us the network. The servers must not get the blame for that time.
        self.clock = RunningClock(clock)
        self._begun = self.clock.monotonic()
        # The latest line of run.log. States and events belong to it.
        self._number, self._when = 0, 0.0

    def now(self) -> float:
        """Return the seconds since the start."""
        return self.clock.monotonic() - self._begun

    def write(self, text: str) -> None:
        """Add a line to run.log."""
        self._number, self._when = self._number + 1, self.now()
        self.log.write(f"{self._when:7.3f} {text}\n")

    def place(self) -> Place:
        """Return the latest line of run.log."""
        return Place(self.log.name, self._number)

    def note(self, what: str, message: Message) -> None:
        """Note what the latest line of run.log says about a message."""
        self.traffic.append(Step(what, message, self._when, self.place()))

    def draw(self, kind: Any, server: str | None, *fields: Any) -> None:
        """Note an event of a server, or of the environment, for the picture."""
        self.seen.append(Seen(self._when, kind, server, fields))

    def hear(self, server: str, text: str) -> None:
        """Note a line of standard error. A logger's line with a server and some term is not a state yet."""
        self.write(f"{server}: {text}")
        self.exceptions.hear(server, text, self.place())
        for fields in states_in(text) if "voted" in text.lower() else ():
            if {"role", "voted_for", "log"} <= fields.keys() and fields.get("server") not in (None, ""):
                self._own_names[str(fields["server"])] = server
                self.printed.append(self._line(self._with_our_names(fields)))
                if server in self._killed:
                    self._killed.remove(server)
                    self._restarts.add(self.printed[-1].place)

    def note_kill(self, server: str) -> None:
        """Note that a server was killed."""
        self._killed.add(server)
        self.note(KILLED, Message(server, server, ""))
        self.latest.pop(server, None)
        self.draw(Crashed, None, server)

    def _with_our_names(self, fields: dict[str, Any]) -> dict[str, Any]:
        for field in ("server", "voted_for"):
            fields[field] = self._own_names.get(str(fields[field]), fields[field])
        match = fields.pop("match_index", None)
        if isinstance(match, list) and len(match) == len(self.names):
            fields["match_index"] = dict(zip(self.names, match))
        elif isinstance(match, dict):
            fields["match_index"] = {ours: match[own] for own, ours in self._own_names.items() if own in match}
        if str(fields["role"]).isdecimal():  # only the program knows what the number means
            del fields["role"]
        return fields

    def deduce(self, server: str, term: int, **shown: Any) -> None:
        """Note what the latest message shows of its sender. A thread may be late with a message of an earlier term."""
        fields, before = {"server": server, "term": term, **shown}, self.latest.get(server, {})
        if shown and fields != before and term >= before.get("term", 0):
            self.latest[server] = fields
            self.shown.append(self._line(fields))

    def _line(self, fields: dict[str, Any]) -> Line:
        return Line(0, "", self._when, self.place(), fields)

    def verdicts(self) -> list[Verdict]:
        """Judge what was `printed`, if anything, and what was `shown`. Raises BadLines."""
        return [self._verdict(lines) for lines in (self.printed, self.shown) if lines]

    def _verdict(self, lines: list[Line]) -> Verdict:
        judge = Judge(exact=False, slack=SLACK)
        judge.facts.restarts = self._restarts
        return verdict_of("", StatesOfLines(lines), judge, len(self.names), keep=True, is_printed=lines is self.printed)
