"""Server processes that are killed, paused, cut off, replaced and emptied under load stay linearizable (§5.5, §8)."""

import random
import signal
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from lines import Line
from processes import ServeProcess, wait_until
from raw_sockets import free_addresses

from raft_threads.learn.checks import linearizability
from raft_threads.learn.checks.histories import CAS, READ, WRITE, History
from raft_threads.server.client.client import Client
from raft_threads.server.network.client_messages import Change, NoResult, NotExecuted
from raft_threads.server.storage.state_format import parse_object

FIRST = ("n1", "n2", "n3")
ALL = (*FIRST, "n4", "n5")
SECONDS = 60.0


class Faults:
    """Five processes that reach each other, and are reached, through lines; and what can happen to them."""

    def __init__(self, directory: Path, dice: random.Random, stack: ExitStack) -> None:
        self.directory, self.dice = directory, dice
        self.own = free_addresses(*ALL)
        self.lines = {server: stack.enter_context(Line(address)) for server, address in self.own.items()}
        self.seen = {server: line.address for server, line in self.lines.items()}
        self.running: dict[str, ServeProcess] = {}
        self.mistyped: dict[str, ServeProcess] = {}
        self.paused: set[str] = set()
        stack.callback(self.kill_all)
        self.start_all()

    def start_all(self) -> None:
        """Start all that are down, and those that have a wrong directory, with their own."""
        while self.mistyped:
            self.mistyped.popitem()[1].kill()
        for server in (server for server in ALL if server not in self.running):
            self.running[server] = self._start(server, self.directory / server)

    def _start(self, server: str, directory: Path) -> ServeProcess:
        """Start a server as an operator would: n4 and n5 wait to be added."""
        cluster = {name: self.seen[name] for name in (FIRST if server in FIRST else ())} | {server: self.own[server]}
        options = ("--snapshot-threshold", "20K", *(() if server in FIRST else ("--join",)))
        return ServeProcess(server, cluster, directory, *options)

    def restart_one_empty(self) -> None:
        """Mistype the directory of one server. Two empty ones of the first three could start a cluster of their own."""
        if not self.mistyped:
            server = self.dice.choice(ALL)
            if server in self.running:
                self.running.pop(server).kill()
            self.mistyped[server] = self._start(server, Path(tempfile.mkdtemp(dir=self.directory)))

    def introduce_all(self) -> None:
        """Let each server hear of all directories: one that has never heard of another can't reject a wrong one."""
        with Client(self.seen, timeout=60.0) as client:
            client.change_members(Change.SET, [f"{server}={self.seen[server]}" for server in ALL])
        lists = [self.directory / server / "directories" for server in ALL]
        wait_until(lambda: all(len(parse_object(each.read_bytes())) == len(ALL) for each in lists), "one hasn't heard")

    def kill(self) -> None:
        """Kill a server."""
        if len(self.running) > 3:
            self.resume()
            self.running.pop(self.dice.choice(sorted(self.running))).kill()

    def pause(self) -> None:
        """Stop the clock of a server, as a machine under load does."""
        server = self.dice.choice(sorted(self.running))
        self.running[server].signal(signal.SIGSTOP)
        self.paused.add(server)

    def resume(self) -> None:
        """Let all servers go on."""
        for server in self.paused & self.running.keys():
            self.running[server].signal(signal.SIGCONT)
        self.paused.clear()

    def cut(self) -> None:
        """Cut the cluster in two; clients reach both sides."""
        side = set(self.dice.sample(ALL, self.dice.randint(1, 2)))
        for server, line in self.lines.items():
            line.cut(set(ALL) - side if server in side else side)

    def heal(self) -> None:
        """Repair all lines."""
        for line in self.lines.values():
            line.cut(())

    def change_members(self) -> None:
        """Add or remove a server, if a majority agrees soon."""
        with suppress(NoResult), Client(self.seen, timeout=3.0) as client:
            present = [member.partition("=")[0] for member in client.members().members]
            missing = [server for server in ALL if server not in present]
            if missing and (len(present) < 4 or self.dice.random() < 0.5):
                server = self.dice.choice(missing)
                client.change_members(Change.ADD, [f"{server}={self.seen[server]}"])
            else:
                client.change_members(Change.REMOVE, [self.dice.choice(present)])

    def kill_all(self) -> None:
        """End every process."""
        self.resume()
        for process in (*self.running.values(), *self.mistyped.values()):
            process.kill()


class Clients:
    """What clients read, write and swap on a few keys until `stop` is set."""

    def __init__(self, faults: Faults) -> None:
        self.history = History()
        self.answers = 0
        self.stop = threading.Event()
        self._faults = faults
        self._guard = threading.Lock()  # guards the history

    def use(self, process: int) -> None:
        """Be one client. What has no answer may still take effect, so another process of the history goes on then."""
        dice = random.Random(f"{self._faults.dice.random()}")
        with Client(self._faults.seen, timeout=2.0) as client:
            while not self.stop.is_set():
                key, value = f"key {dice.randrange(3)}", str(dice.randrange(1000))
                requests: list[tuple[str, Any, Callable[[], Any]]] = [
                    (READ, None, partial(client.get, key)),
                    (WRITE, value, partial(client.put, key, value)),
                    (CAS, [None, value], partial(client.cas, key, None, value)),
                ]
                f, argument, ask = dice.choice(requests)
                with self._guard:
                    self.history.invoke(process, f, key, argument)
                try:
                    answer = ask()
                except NoResult as error:
                    # Of a cas, "fail" would say that it found another value.
                    note = self.history.fail if isinstance(error, NotExecuted) and f != CAS else self.history.info
                    with self._guard:
                        note(process, f, key, argument)
                    process += 1000
                else:
                    self.answers += 1
                    note = self.history.fail if f == CAS and not answer else self.history.ok
                    with self._guard:
                        note(process, f, key, answer if f == READ else argument)


@pytest.mark.soak
@pytest.mark.timeout(600)
def test_clients_see_one_history_whatever_happens_to_processes_and_lines(tmp_path: Path) -> None:
    """§5.5, §6, §8: and in the end the cluster serves again."""
    seed = random.randrange(2**32)
    print(f"seed {seed}")
    dice = random.Random(seed)
    with ExitStack() as stack:
        faults = Faults(tmp_path, dice, stack)
        faults.introduce_all()
        clients, pool = Clients(faults), stack.enter_context(ThreadPoolExecutor(6))
        stack.callback(clients.stop.set)
        threads = [pool.submit(clients.use, number) for number in range(6)]
        repairs = [faults.heal, faults.resume, faults.start_all]
        troubles = [
            faults.kill,
            faults.pause,
            faults.cut,
            faults.change_members,
            faults.restart_one_empty,
        ]
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            dice.choice([*repairs, *repairs, *troubles])()
            answers, patience = clients.answers, time.monotonic() + dice.uniform(0.1, 2.0)
            while clients.answers < answers + 20 and time.monotonic() < patience:
                time.sleep(0.01)
        clients.stop.set()
        for repair in repairs:
            repair()
        for thread in threads:
            thread.result()
        with Client(faults.seen, timeout=30.0) as client:
            client.put("end", "1")
        print(f"{clients.answers} answers")
        for process in faults.running.values():
            assert not [line for line in process.lines if "Traceback" in line or "ERROR" in line]
    verdict = linearizability.check(clients.history.operations(), timeout=120)
    assert verdict.is_linearizable, verdict
