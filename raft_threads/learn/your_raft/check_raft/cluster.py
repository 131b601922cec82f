"""The servers of a program that speaks Maelstrom's protocol, and the network between them and their clients.

    {"src": "n1", "dest": "n2", "body": {"type": "request_vote", ...}}

One thread decides everything. It reads a server's standard error before it forwards the server's message. So a cause is
recorded before its effect, however busy the machine is.
"""

from __future__ import annotations

import json
import random
import sched
import time
from collections import Counter
from collections.abc import Collection, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any, Callable, NoReturn, Optional

from raft_threads.learn.checks.histories import CAS, READ, WRITE
from raft_threads.learn.your_raft.check_raft.clients import Clients
from raft_threads.learn.your_raft.check_raft.recognize_rpcs import Messages, Rpc
from raft_threads.learn.your_raft.check_raft.run_log import Record
from raft_threads.learn.your_raft.check_raft.server_process import NotJudged, Process
from raft_threads.messages import RequestVote
from raft_threads.server.events import events
from raft_threads.server.events.environment import Link, LinksCut, LinksHealed, MessageLost, links_between
from raft_threads.server.system.signals import signals_held

# A message takes up to DELAY seconds. Some take up to LONG_DELAY, so that others overtake them, and some are lost.
DELAY, LONG_DELAY = 0.01, 0.3
LATE, LOST = 0.05, 0.02
# Each server gets a client's request about every PACE seconds. While it is silent, up to SLOWEST times less often.
PACE, SLOWEST = 0.06, 12
SERVICES_OF_MAELSTROM = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
_decode = json.JSONDecoder().raw_decode


class Cluster:
    """Nothing moves except during `run_until`. Its methods raise NotJudged."""

    def __init__(self, command: Sequence[str], disks: Path, record: Record) -> None:
        self._command, self.disks, self.record, self.names = command, disks, record, record.names
        self.running: dict[str, Process] = {}
        self.has_restarted = self._is_behind = False
        self.clients, self.messages = Clients(), Messages()
        self.delay, self.pace = DELAY, PACE
        self.holds_votes = self.clients_pause = False
        self._held: list[tuple[Any, ...]] = []
        # Since the latest cut: how many messages each server has sent, and the executed requests with their servers.
        self.sent: Counter[str] = Counter()
        self.served: list[tuple[str, dict[str, Any]]] = []
        self._asked: dict[str, tuple[str, dict[str, Any]]] = {}
        # How many requests each server has got since it last answered one.
        self._unanswered: Counter[str] = Counter()
        # While there are keys here, clients only read them.
        self.unread: list[int] = []
        self._cut: tuple[Link, ...] = ()
        self._output: SimpleQueue[tuple[Process, str, float]] = SimpleQueue()
        # By default, a scheduler gives up the processor after each action. On a busy machine, we would fall behind.
        self._timers, self._ids = sched.scheduler(record.now, lambda seconds: None), count()
        for name in self.names:
            self._ask(name)
        self._watch_processes()

    def after(self, seconds: float, do: Callable[..., None], *arguments: Any) -> None:
        """Do something later."""
        self._timers.enter(seconds, 0, do, arguments)

    def run_until(self, is_done: Callable[[], object], seconds: float) -> bool:
        """Forward messages until `is_done()`, for so many seconds at most. Return whether it is done."""
        end = self.record.now() + seconds
        while not is_done() and self.record.now() < end:
            with suppress(Empty):
                first = self._output.get(timeout=self._timers.run(blocking=False))
                self._forward([first, *(self._output.get() for _ in range(min(1000, self._output.qsize())))])
        return bool(is_done())

    def _forward(self, lines: list[tuple[Process, str, float]]) -> None:
        for process in {process for process, _, _ in lines} & set(self.running.values()):
            self._hear(process)
        for process, line, printed_at in lines:
            # Like a full router, drop a backlog. Otherwise all later votes would be too late, too.
            self._is_behind = time.monotonic() - printed_at > LONG_DELAY / 2
            if process is self.running.get(process.name):
                self._read(process, line)

    # Processes

    def start(self, name: str) -> None:
        """Start a server. It gets no other message until it has answered `init`."""
        self.has_restarted |= (self.disks / name).exists()
        with signals_held():
            self.running[name] = Process(name, self._command, self.disks, self._output)
        self._request("c0", name, {"type": "init", "msg_id": 1, "node_id": name, "node_ids": self.names})

    def kill(self, names: Collection[str]) -> None:
        """Kill servers. The messages on their way to them are lost."""
        with signals_held():
            last_lines = {name: self.running.pop(name).kill() for name in list(names)}
        for name, lines in last_lines.items():
            for line in lines:
                self.record.hear(name, line)
            self.record.note_kill(name)

    def give_up(self, process: Process, problem: str) -> NoReturn:
        """End the run, with the last words of a process."""
        self._hear(process)
        raise NotJudged(problem + process.last_words())

    def _hear(self, process: Process) -> None:
        for line in process.new_errors():
            self.record.hear(process.name, line)

    def _watch_processes(self) -> None:
        for name, process in self.running.items():
            self._hear(process)
            if problem := process.problem():
                self.give_up(process, f"{name} {problem}")
        self.after(0.1, self._watch_processes)

    # The network

    def cut(self, *parts: Collection[str]) -> None:
        """Cut the links between these parts, and repair all others."""
        before, self._cut = self._cut, links_between(parts)
        for kind, links in ((LinksHealed, before), (LinksCut, self._cut)):
            if links:
                self.record.draw(kind, None, links)
        self.sent, self.served, self._asked, self._unanswered = Counter(), [], {}, Counter()

    def release_votes(self) -> None:
        """End `holds_votes`: the RequestVotes and their replies continue on their way."""
        self.holds_votes = False
        while self._held:
            self.after(random.uniform(0, DELAY), self._deliver, *self._held.pop())

    def _read(self, process: Process, line: str) -> None:
        while line:  # two threads may print into one line
            try:
                message, end = _decode(line)
                receiver, body = str(message["dest"]), {**message["body"]}
            except (ValueError, KeyError, TypeError, RecursionError):
                hint = "standard output is for messages only, so log on standard error"
                self.give_up(process, f"{process.name} printed {line[:100]!r}; {hint}")
            self.record.write(f"{process.name} -> {receiver}: {line[:end]}")
            self._route(process, receiver, body, message)
            line = line[end:].lstrip()

    def _route(self, process: Process, receiver: str, body: dict[str, Any], message: dict[str, Any]) -> None:
        sender = process.name  # "src" may be a client whose request the server passes on
        if receiver in SERVICES_OF_MAELSTROM:
            self.give_up(process, f"{sender} asks Maelstrom's service {receiver}; here, servers have only each other")
        elif receiver == sender:
            self._put(process, message)
        elif receiver in self.names:
            self._send(sender, receiver, message)
        elif body.get("type") == "init_ok":
            process.is_ready = True
        else:
            self._answer(receiver, body)

    def _send(self, sender: str, receiver: str, message: dict[str, Any]) -> None:
        self.sent[sender] += 1
        rpc = self.messages.read(sender, receiver, message["body"]) if message.get("src") == sender else None
        if rpc is not None:
            self.record.deduce(sender, rpc.request.term, **rpc.shows())
            kind = events.ReplySent if rpc.reply else events.MessageSent
            self.record.draw(kind, sender, receiver, *filter(None, rpc))
        if self._is_behind:
            self._deliver((sender, receiver), None, message, rpc)
        else:
            delay = random.uniform(0, LONG_DELAY if random.random() < LATE else self.delay)
            self.after(delay, self._deliver, (sender, receiver), self.running.get(receiver), message, rpc)

    def _deliver(self, link: Link, process: Optional[Process], message: dict[str, Any], rpc: Optional[Rpc]) -> None:
        sender, receiver = link
        is_lost = link in self._cut or process is not self.running.get(receiver) or random.random() < LOST
        if self.holds_votes and rpc is not None and isinstance(rpc.request, RequestVote):
            self._held.append((link, process, message, rpc))
        elif process is not None and process.is_ready and not is_lost:
            self._put(process, message)
            if rpc is not None:
                kind = events.ReplyReceived if rpc.reply else events.MessageReceived
                self.record.draw(kind, receiver, sender, *filter(None, rpc))
        else:
            self.record.write(f"lost: {message['body'].get('type')} from {sender} to {receiver}")
            if rpc is not None:
                self.record.draw(MessageLost, None, *link, 0, rpc.reply or rpc.request, "the network")

    def _put(self, process: Process, message: dict[str, Any]) -> None:
        line = json.dumps({**message, "id": next(self._ids)})
        self.record.write(f"{process.name} <- {message.get('src')}: {line}")
        process.input.put(f"{line}\n".encode())

    # Clients

    def _request(self, client: str, server: str, body: dict[str, Any]) -> None:
        self._put(self.running[server], {"src": client, "dest": server, "body": body})

    def _ask(self, server: str) -> None:
        """Send a server its next request. Clients also reach a server that is cut off: that shows stale reads."""
        # A leader that is cut off sends all its new entries again and again. Don't let them become many.
        is_due = random.randrange(max(1, min(SLOWEST, self._unanswered[server] ** 2 // 4))) == 0
        if is_due and server in self.running and self.running[server].is_ready and not self.clients_pause:
            f = READ if self.unread else random.choice((READ, READ, WRITE, WRITE, CAS))
            client, body = self.clients.ask(f, random.choice(self.unread or self.clients.keys[-1:]), self.record.now())
            self._asked[str(body["msg_id"])] = server, body
            self._request(client, server, body)
            self._unanswered[server] += 1
        self.after(random.uniform(0, 2 * self.pace), self._ask, server)

    def _answer(self, client: str, body: dict[str, Any]) -> None:
        asked = self._asked.pop(str(body.get("in_reply_to")), None)
        if asked is not None:
            self._unanswered[asked[0]] = 0
        if self.clients.answer(client, body, self.record.now()) and asked is not None:
            self.served.append(asked)
            self.unread = [key for key in self.unread if key != asked[1]["key"]]
