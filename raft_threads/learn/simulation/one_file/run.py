"""Runs one seed: which faults the servers get, and in which order."""

import os
from contextlib import ExitStack, closing
from functools import partial
from tempfile import TemporaryDirectory

from raft_threads.learn.simulation.debuggers import known_at_every_prompt
from raft_threads.learn.simulation.one_file import explain, late_timeouts, quiet, stalls
from raft_threads.learn.simulation.one_file.cluster import Cluster
from raft_threads.learn.simulation.one_file.explain import Mistake
from raft_threads.learn.simulation.one_file.outside import keep_servers_inside
from raft_threads.learn.simulation.one_file.watchdog import watchdog
from raft_threads.learn.simulation.one_file.world import Found, World
from raft_threads.learn.simulation.pdb_in_threads import pdb_knows_threads
from raft_threads.learn.simulation.run_quietly import run_quietly
from raft_threads.learn.simulation.scheduler import SECOND, Deadlock

# For how many seconds we wait for the first election.
_LONGEST_TIMEOUT = 120
# For how many seconds a `put` may wait before it gives up, and for how many we may keep its leader partitioned off.
_LONGEST_PUT, _LONGEST_ISOLATION = 30, 10.5


class Run(Cluster):
    """One seed. The main thread plays the clients and the bad luck."""

    def play(self) -> Mistake | None:
        """Return the first mistake, if there is one. Raises CannotSimulate."""
        World.current = self
        keep_servers_inside()
        with ExitStack() as stack:
            self.folder = stack.enter_context(TemporaryDirectory(prefix="raft-simulation-"))
            stack.callback(self.close_files)
            for context in (run_quietly(), pdb_knows_threads(self.scheduler), watchdog(self), closing(self.scheduler)):
                stack.enter_context(context)
            stack.enter_context(known_at_every_prompt(self))
            if not self.prints:
                nowhere = stack.enter_context(open(os.devnull, "w", encoding="utf-8"))
                self.hidden_streams = {"stdout": nowhere, "stderr": nowhere}
            try:
                self.play_parts()
            except Found as found:
                return found.args[0]  # type: ignore[no-any-return]
            except Deadlock:
                return self.deadlock
        if self.scheduler.failure is not None:  # a thread did not end when it was told to
            raise self.scheduler.failure
        return None

    def play_parts(self) -> None:
        """Give the servers this seed's faults, and let them recover after each."""
        self.begin()
        faults = [self.lose_follower, self.crash, self.lose_leader, self._crash_a_voter, self.pause_network]
        holds = [partial(self.hold_back, of_leader) for of_leader in (True, False)]
        for part in (holds[0], faults[self.seed % len(faults)], holds[1]):
            part()
            self.recover()
        if self.seed % 4 == 2:
            late_timeouts.provoke(self)
        self.end()
        if self.seed % 4 == 0:
            quiet.commit_one_command(self)
            quiet.commit_the_first_of_two(self)

    def name_the_servers(self) -> None:
        """Execute the file once without making a server, to read its PORTS."""
        self.scheduler.describe = self.describe
        self.start("the file", self.read_ports)
        self.wait_for_start()
        self.scheduler.kill(self.running.pop("the file"))

    def begin(self) -> None:
        """Start the servers. In some seeds, hold up their messages until two are candidates in the same term."""
        self.name_the_servers()
        self.be_calm(True)
        for name in self.servers:
            self.start(name)
        self.wait_for_start()
        self.partition(*(self.servers if self.luck.random() < 0.4 else ()))
        if self._wait_for_an_election():
            self.timeout = max(self.timeout, 1.5 * self.scheduler.now_ns / SECOND)
        self.run_until(lambda: not self.partitioned or sum(map(self.term, self.servers)) > 1, self.timeout)
        self.recover()

    def _wait_for_an_election(self) -> bool:
        """Return whether a server starts one. Clients need not keep trying while they wait for a long timeout."""

        def has_begun() -> bool:
            return any(map(self.term, self.servers))

        return self.run_until(has_begun, 10) or self.run_until(has_begun, _LONGEST_TIMEOUT - 10, puts=False)

    def describe(self, problem: str) -> str:
        """Explain a deadlock, while its threads are still where it came about."""
        self.deadlock = explain.deadlock(self.threads, self.scheduler.current)
        return problem

    def hold_back(self, of_leader: bool) -> None:
        """Hold threads back at one line until their server's term has changed. The seeds take the lines in turn."""
        role = "leader" if of_leader else "follower" if self.seed % 4 == 3 else "candidate"
        places = sorted(place for place in self.places if place[1] == role)
        leader, self.held_back = self.leader(), []
        self.trap = places[(self.seed if of_leader else self.seed - self.seed // 4) % len(places)] if places else None
        if not self.run_until(lambda: self.held_back, 0.1 if of_leader else 0):
            self.partition(leader)  # some lines only run in an election
            self.run_until(lambda: self.held_back or self.leader() != leader, 3 * self.timeout)
        if self.held_back:
            victim = self.held_back[0][0].process.name
            term = self.term(victim)
            self.put(self.running[victim])
            self.run_until(lambda: self.term(victim) > term or self.term(self.leader()) > term, 4 * self.timeout)
            self.run_for(self.luck.choice([0, 0.1]))
            if self.term(victim) == term:
                self.partition()
                self.run_until(lambda: self.term(victim) > term, 2 * self.timeout)
                self.run_for(self.luck.choice([0, 0.06]))
        self.trap = None
        for thread, _ in self.held_back:
            if thread.task.why == "the end of a stall":
                self.scheduler.unpark(thread.task)
        self.run_for(0.02)

    def lose_follower(self) -> None:
        """Partition a follower off. The leader must keep the other followers from starting an election (T7)."""
        self.run_for(0.1)
        leader = self.leader()
        victim, term = self.luck.choice([name for name in self.servers if name != leader]), self.term(leader)
        is_steady = all(self.term(name) == term for name in self.servers) and self.states.latest[leader].leads()
        self.partition(victim)

        def rebels() -> list[str]:
            return [name for name in self.servers if name != victim and self.states.latest[name].role == "candidate"]

        if self.run_until(rebels, 2 * self.timeout) and is_steady:
            follower, calls = self.running[rebels()[0]], [*self.calls, (self.scheduler.now_ns, None)]
            self.fail(stalls.needless_election(follower, self.running[leader], victim, calls))
        self.must_commit(f"although only {victim} is partitioned off")
        self._depose_by_a_shorter_log(victim)

    def _depose_by_a_shorter_log(self, first: str) -> None:
        """Leave the leader with servers that have newer terms, but lack its entries. Only it can win (§5.4.1)."""
        leader = self.leader()
        others = sorted(set(self.servers) - {leader}, key=lambda name: (name != first, name))
        behind, away = others[: len(self.servers) // 2], others[len(self.servers) // 2 :]
        self.partition(*behind)
        self.put(self.running[leader])
        self.run_until(lambda: self.term(first) > self.term(leader), 2 * self.timeout)
        self.partition(*away)
        self.run_until(lambda: not self.states.latest[leader].leads(), self.timeout, puts=False)
        self.must_commit("although a majority is connected")

    def lose_leader(self) -> None:
        """Partition the leader off, until another one has committed commands, and its own `put` has given up."""
        self.be_calm(False)
        self.run_for(0.05)
        self.partition(self.leader())
        self.be_calm(True)
        self.put(self.running[self.leader()])
        put = self.puts[-1]
        self.must_commit(f"although only {self.leader()} is partitioned off")
        # A server may start a thread for each heartbeat, and those pile up.
        self.run_until(lambda: put.task.done or len(self.scheduler.tasks) > 200, _LONGEST_ISOLATION, puts=False)

    def pause_network(self) -> None:
        """Hold up all messages for a while, and then be slow to deliver them."""
        self.be_calm(False)
        self.partition(*self.servers)
        self.run_for(self.luck.choice([0.4, 0.9, 1.3]) * self.timeout)
        self.partition()
        self.run_for(self.timeout)

    def crash(self) -> None:
        """Crash a server, mostly while it writes to its disk, and restart it."""
        victim = self.luck.choice(self.servers)
        self.fsync_ms[victim] = 60
        self.put(self.running[self.leader()])
        self.run_for(0.03)
        self._crash_and_restart(victim)

    def _crash_a_voter(self) -> None:
        """Crash a server whose vote has just been counted, before it has saved anything else."""
        leader = self.leader()
        others = [name for name in self.servers if name != leader]
        self.fsync_ms.update(dict.fromkeys(others, 20))
        self.partition(leader)
        self.run_until(lambda: self.leader() != leader and self.states.latest[self.leader()].leads(), 4 * self.timeout)
        self.fsync_ms.update(dict.fromkeys(others, 2))
        self.partition()
        self._crash_and_restart(self.luck.choice([name for name in others if name != self.leader()]))

    def _crash_and_restart(self, victim: str) -> None:
        process = self.running.pop(victim)
        self.scheduler.kill(process)
        process.disk.crash()
        for end in process.sockets:
            end.close()
        self.fsync_ms[victim] = 2
        if self.luck.random() < 0.3:
            self.must_commit(f"although only {victim} has crashed")
        self.be_calm(False)
        self.start(victim)
        self.wait_for_start()

    def end(self) -> None:
        """Fail if a `put` never returns, or if a rule was broken without harm."""
        puts = list(self.puts)
        self.run_until(lambda: all(each.task.done for each in puts), self.progress_timeout())
        # Explain now, while there are still commands that may wake them.
        stuck = {each: stalls.endless_put(each, self.recent(), self.sources) for each in puts if not each.task.done}
        if not self.run_until(lambda: all(each.task.done for each in stuck), _LONGEST_PUT, puts=False):
            self.fail(next(mistake for each, mistake in stuck.items() if not each.task.done))
        for lock, (process, mistake) in self.suspicions.items():
            if isinstance(lock, str) or process.guards == {lock}:
                self.fail(mistake)
