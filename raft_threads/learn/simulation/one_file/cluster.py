"""Starts a file's servers, gives them commands, and checks that they make progress."""

import math
import os
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from raft_threads.learn.checks.states import ServerState
from raft_threads.learn.simulation.debuggers import debugger_behind
from raft_threads.learn.simulation.one_file import explain, stalls, watched
from raft_threads.learn.simulation.one_file import records as kind
from raft_threads.learn.simulation.one_file.explain import Mistake
from raft_threads.learn.simulation.one_file.files import Disk, real_file_in
from raft_threads.learn.simulation.one_file.imports import Program
from raft_threads.learn.simulation.one_file.records import Process, ServerThread
from raft_threads.learn.simulation.one_file.sockets import wake_receivers
from raft_threads.learn.simulation.one_file.threads import thread_failed
from raft_threads.learn.simulation.one_file.world import Found, World
from raft_threads.learn.simulation.policies import MILLISECOND, Tendencies
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.server.events.sentences import listed
from raft_threads.state import State

# How often we look at the cluster, and how long a true predicate may go without a notification.
TICK_NS, OVERSLEPT_NS = 10 * MILLISECOND, 30 * MILLISECOND
# How many election timeouts the servers get to commit a command.
TIMEOUTS_FOR_PROGRESS = 15
# From which election timeout on, in seconds, we look at the cluster less often.
_LONG_TIMEOUT = 5
_NEEDS = "and talk over plain TCP; `check-raft` tests any other Raft"


def rank(now: ServerState) -> tuple[bool, int]:
    """Return a key that is highest for the newest leader."""
    return now.leads(), now.term


class Cluster(World):
    """The servers of one seed, as the main thread controls them."""

    def __init__(self, program: Program, seed: int, prints: bool = False) -> None:
        super().__init__(seed, program.sources)
        self.program, self.prints, self.luck = program, prints, self.dice("faults")
        self.folder = ""
        self.disks: dict[str, Disk] = {}
        self.commands, self.acknowledged = 0, 0
        self.last_command = ""
        self.puts: list[ServerThread] = []
        self.successful_puts: set[ServerThread] = set()
        # By command: each `put` that has returned something false although its term had not ended, and that value.
        self._given_up: dict[str, tuple[ServerThread, Any]] = {}
        self.starting: list[ServerThread] = []
        # The longest election timeout in seconds, as far as we can tell.
        self.timeout = 0.3
        self.scheduler.tell_of_standstill = self.look_for_lost_wake_ups

    def close_files(self) -> None:
        """Close the files that the servers have left open."""
        for disk in self.disks.values():
            disk.crash()

    def show(self) -> None:
        """Print all servers. This is `cluster.show()` at a debugger's prompt."""
        for name, process in self.running.items():
            off = ", partitioned off" * (name in self.partitioned)
            print(f"{self.states.box_of(name, process.state)}{off}" if process.state else f"{name} is starting")

    # Servers and clients

    def start(self, name: str, main: Callable[[Any], None] | None = None) -> None:
        """Execute the file in a new process, and make its server; or else call `main` with the module."""
        beside = partial(real_file_in, os.path.dirname(self.program.path))
        disk = self.disks[name] = self.disks.get(name) or Disk(f"{self.folder}/{len(self.disks)}", beside)
        process = self.running[name] = Process(name, self.dice(f"{name} at {self.scheduler.now_ns}"), disk)

        def make_server(module: Any) -> None:
            server = module.Server(name)
            if not isinstance(getattr(server, "state", None), State) or not hasattr(server, "put"):
                self.refuse(
                    f"a Server must have `put(command)`, keep its `state` in a raft_threads.state.State, {_NEEDS}"
                )
            self.watch(process, server)

        thread = self.spawn(
            process, "main", lambda: (main or make_server)(self.program.execute(self.prints)), thread_failed
        )
        self.starting.append(thread)

    def watch(self, process: Process, server: Any) -> None:
        """Check the state with which a server has started, and watch each use of it from now on."""
        super().watch(process, server)
        watched.mix_in(watched.WatchedLog, server.state.log)
        watched.mix_in(watched.WatchedState, server.state)

    def read_ports(self, module: Any) -> None:
        """Take the servers' names from the file."""
        ports = getattr(module, "PORTS", None)
        if not hasattr(module, "Server") or not isinstance(ports, Mapping) or not 3 <= len(ports) <= 9:
            defines = "it must define `Server(name)`, and `PORTS` with 3 to 9 names, as first_server.py does"
            self.refuse(f"{defines}, keep its state in a raft_threads.state.State, {_NEEDS}")
        self.name_servers(list(ports))

    def wait_for_start(self) -> None:
        """Wait until the servers that are starting have started."""
        if not self.run_until(lambda: all(each.task.done for each in self.starting), 10, puts=False):
            stuck = next(each for each in self.starting if not each.task.done)
            frame = sys._current_frames()[stuck.task.ident]
            self.refuse("`Server(name)` blocks here forever; move this to a thread", self.lines(frame))

    def put(self, process: Process) -> None:
        """Call `put` in a new thread, and check its answer."""
        self.commands += 1
        command = self.last_command = f"x={self.commands:04}"

        def client() -> None:
            thread.is_fresh = True
            term = vars(process.state)["current_term"]
            result = process.server.put(command)
            if result:
                self.end_step()
                self.acknowledged += 1
                self.successful_puts.add(thread)
                if not self.states.is_committed(command) and (mistake := explain.not_committed(command, process)):
                    self.note(kind.DONE, "put returns True")
                    self.blame(mistake, thread.began)
            elif vars(process.state)["current_term"] == term and not self.acknowledged:
                self._given_up[command] = thread, result

        thread = self.spawn(process, "put", client, thread_failed)
        self.puts.append(thread)

    def run_until(self, holds: Callable[[], Any], seconds: float, puts: bool = True) -> bool:
        """Let the cluster run until `holds()`, with commands now and then. Return False if `seconds` pass first."""
        tick_ns = TICK_NS * math.ceil(self.timeout / _LONG_TIMEOUT)
        for _ in range(math.ceil(round(seconds * SECOND / TICK_NS) * TICK_NS / tick_ns)):
            if holds():
                return True
            for name, process in self.running.items():
                now = self.states.latest.get(name)
                if puts and process.server and now and self.luck.random() < (0.1 if now.leads() else 0.005):
                    self.put(process)
            self.scheduler.park("the cluster", tick_ns)
        return bool(holds())

    def run_for(self, seconds: float) -> None:
        """Let the cluster run, with commands now and then."""
        self.run_until(lambda: False, seconds)

    def leader(self) -> str:
        """Return the leader with the highest term, or else the server with the highest term."""
        return max(self.states.latest.values(), key=rank).server

    def term(self, name: str) -> int:
        """Return a server's term."""
        return self.states.latest[name].term

    def partition(self, *names: str) -> None:
        """Disconnect these servers from all others, and reconnect the rest."""
        self.partitioned, held_up, self.held_up = set(names), self.held_up, []
        for deliver in held_up:
            deliver()
        for process in self.running.values():
            wake_receivers(self, process)

    def be_calm(self, is_calm: bool) -> None:
        """Stop or start delaying messages and threads. A correct server only has to make progress while it is calm."""
        preempt, slow = self.luck.choice([0.05, 0.3]), 0 if is_calm else self.luck.choice([0, 0.3])
        self.scheduler.policy.become(Tendencies(preempt, 0, 20 * MILLISECOND, 0, 0.3, slow))
        self.delays_ms = [1] if is_calm else [1] * 12 + [2, 5, 20, 20] + self.luck.choice([[], [200]])

    # Progress

    def must(self, holds: Callable[[], Any], problem: str) -> None:
        """Fail with who waits for whom, unless `holds()` soon."""
        if not self.run_until(holds, self.progress_timeout()):
            self.fail(self.hang(problem.format(f"{round(self.progress_timeout(), 1):g} s")))

    def hang(self, sentence: str) -> Mistake:
        """Explain why the cluster is stuck."""
        for command, (thread, result) in self._given_up.items():
            if not self.acknowledged and self.states.is_committed(command):
                return explain.not_acknowledged(sentence, command, thread, result)
        away = self.partitioned | (set(self.servers) - self.running.keys())
        mistake = stalls.hang(self.running.values(), away, sentence, self.recent())
        if mistake.steps:
            return mistake
        best = max((now for now in self.states.latest.values() if now.server not in away), key=rank)
        if best.leads():
            why = f"{best.server} leads with commit_index {best.commit_index}"
        elif best.role == "candidate":
            votes = [voter for voter, granted in self.running[best.server].state.votes.items() if granted]
            why = f"No server leads. {best.server} is a candidate in term {best.term}, with votes from {listed(votes)}"
        else:
            why = f"No server leads or runs for election. {best.server} is a follower in term {best.term}"
        threads = stalls.doings(self.running[best.server])
        return Mistake(f"{sentence} {why}, and this is what its threads are doing.", threads)

    def progress_timeout(self) -> float:
        return TIMEOUTS_FOR_PROGRESS * self.timeout

    def recent(self) -> stalls.Recent:
        return stalls.Recent(self.scheduler.now_ns - round(self.progress_timeout() / 2 * SECOND), self.calls)

    def must_commit(self, when: str) -> None:
        """Fail unless clients get answers."""
        goal = self.acknowledged + 2
        self.put(self.running.get(self.leader()) or next(iter(self.running.values())))
        self.must(lambda: self.acknowledged >= goal, f"No put returns True in {{}}, {when}.")

    def recover(self) -> None:
        """End all faults. Fail unless all servers then commit a new command."""
        self.be_calm(True)
        self.partition()
        latest = self.states.latest
        goal = 1 + max(now.commit_index or 0 for now in latest.values())
        self.must_commit("although all servers are connected")
        self.must(
            lambda: all(
                (now.commit_index or 0) >= goal and now.term == self.term(self.leader()) for now in latest.values()
            ),
            "A server does not catch up with the leader in {}, although all servers are connected.",
        )

    def look_for_lost_wake_ups(self) -> None:
        """No thread can run. Fail if one sleeps although its predicate is true, and no notification is on its way."""
        self.operations = 0
        trace = sys.gettrace()
        if debugger_behind(trace):  # a breakpoint in a predicate is not meant for us
            sys.settrace(None)
        for process in self.running.values():
            if len(process.steps) != process.steps_looked_at:
                process.steps_looked_at = len(process.steps)
                is_busy = any(each.why in ("the disk", "the end of a stall") for each in process.tasks)
                for thread in process.threads:
                    self.look_at(thread, is_busy)
        if debugger_behind(trace):
            sys.settrace(trace)

    def look_at(self, thread: ServerThread, is_busy: bool) -> None:
        """Evaluate the predicate that a thread waits for."""
        now_ns, is_true = self.scheduler.now_ns, False
        if thread.waits_for and not is_busy and thread.waits_on.owner is None and thread.task.why == "a notification":
            self.looking_for = thread
            with suppress(Exception):
                is_true = bool(thread.waits_for())
            self.looking_for = None
        if not is_true:
            thread.true_since_ns = None
        elif thread.true_since_ns is None:
            thread.true_since_ns = now_ns
            mistake = explain.lost_wake_up(thread)

            def fail_if_still_asleep() -> None:
                if thread.true_since_ns == now_ns and not thread.task.done:
                    raise Found(mistake)

            self.scheduler.call_at(now_ns + OVERSLEPT_NS, fail_if_still_asleep)
