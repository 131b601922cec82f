"""The faults of a run. Each lasts until a majority has served clients, so the program's timeouts don't matter."""

from __future__ import annotations

import random
from collections.abc import Collection
from itertools import cycle
from typing import Callable

from raft_threads.learn.checks.histories import READ
from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER
from raft_threads.learn.your_raft.check_raft.cluster import DELAY, LONG_DELAY, PACE, Cluster

# A majority has served clients when it has executed so many writes.
ENOUGH = 3
# The run gives up after so many seconds without that, or after 15 times as long as the first election took.
PATIENCE = 30.0
TIME_TO_START = 15.0


class Faults:
    """Harms a cluster. `count` faults are over. Its methods raise NotJudged."""

    def __init__(self, cluster: Cluster, kills: bool) -> None:
        self._cluster, self._record, self._names = cluster, cluster.record, cluster.names
        self._election_time, self._kills = 0.0, kills
        self.count = 0
        self._faults = {
            "followers cut off, then the leader": self._followers_then_leader,
            "two candidates in one term": self._two_candidates,
            **({"the leader killed, then all servers": self._kill} if kills else {}),
            "the leader cut off while clients pause": self._leader_while_clients_pause,
            "the next leader cut off before the first one is repaired": self._next_leader,
            **({"the leader cut off with a follower": self._leader_and_follower} if len(self._names) > 4 else {}),
            "the leader cut off in a slow network": self._slow_network,
            "any half cut off": self._any_half,
        }

    def untried(self) -> list[str]:
        """Return what this run has not done to the servers, and the options that would."""
        return [
            *(f"{name} (a longer --time)" for name in list(self._faults)[self.count :]),
            *["killed servers (--kill)"] * (not self._kills),
            *["the leader cut off with a follower (--servers 5)"] * (len(self._names) < 5),
            "messages that arrive twice, power failures, membership changes",
        ]

    def begin(self) -> None:
        """Start the servers, and wait until they serve clients."""
        record = self._record
        for name in self._names:
            record.deduce(name, 0, role=FOLLOWER)
        self._start()
        started = record.now()
        self._serve()
        self._election_time = record.now() - started
        self._cluster.pace = max(PACE, self._election_time / 25)  # a slow program gets fewer requests
        self._say("clients get answers")

    def run(self, seconds: float) -> None:
        """Begin one fault after the other until this time. Then read all keys again."""
        cluster, record, keys = self._cluster, self._record, self._cluster.clients.keys
        for fault in cycle(self._faults.values()):
            if record.now() >= seconds:
                break
            fault()
            self.count += 1
            keys.append(keys[-1] + 1)  # a write that is lost stays lost, and short histories are quick to check
            record.write("all links work again")
            cluster.cut()
            self._serve()
        self._say("clients read all keys again")
        self._read_again()
        cluster.clients_pause = True
        cluster.run_until(lambda: False, LONG_DELAY)  # so that no server is stopped in the middle of a step

    # The faults

    def _followers_then_leader(self) -> None:
        """The followers return with old logs and high terms, and must not win (§5.4.1)."""
        self._serve(self._cut_off(self._followers()[: (len(self._names) - 1) // 2]))
        self._serve(self._cut_off([self._leader()]))

    def _two_candidates(self) -> None:
        """Their RequestVotes wait in the network, and arrive together (§5.2)."""
        self._say("cut: all links, until two servers are candidates in one term")
        self._cluster.cut(*([name] for name in self._names))
        self._cluster.holds_votes = True
        self._await_election(lambda: len(terms := self._terms(CANDIDATE)) > len(set(terms.values())))
        self._cluster.release_votes()

    def _kill(self) -> None:
        """When all are killed, only their disks know what was committed (Fig. 2, "Persistent state")."""
        for names in ([self._leader()], self._names):
            self._say(f"kill -9: {' '.join(names)}")
            self._cluster.kill(names)
            self._cluster.cut()
            if self._cluster.running:
                self._serve()
            self._start()
        self._read_again()

    def _leader_while_clients_pause(self) -> None:
        """The next leader has entries of an old term only, and must not commit them by counting (§5.4.2)."""
        self._cluster.clients_pause = True
        majority = self._replace_leader(", and clients pause")
        self._cluster.run_until(lambda: False, self._election_time / 2)
        self._cluster.clients_pause = False
        self._serve(majority)

    def _next_leader(self) -> None:
        """Two leaders get different entries for the same indexes, as in Fig. 8."""
        self._replace_leader()
        self._serve(self._cut_off([self._leader()]))

    def _leader_and_follower(self) -> None:
        """The leader still gets replies, but not from a majority (§5.3)."""
        self._serve(self._cut_off([self._leader(), self._followers()[0]]))

    def _slow_network(self) -> None:
        """Several servers time out before the first RequestVote arrives (§5.6)."""
        self._cluster.delay = self._election_time / 3
        majority = self._replace_leader(f", and messages take up to {self._cluster.delay:.1f} s")
        self._cluster.delay = DELAY
        self._serve(majority)

    def _any_half(self) -> None:
        self._serve(self._cut_off(random.sample(self._names, (len(self._names) - 1) // 2)))

    # Their steps

    def _say(self, text: str) -> None:
        self._record.write(text)
        print(f"{self._record.now():5.1f} s  {text}", flush=True)

    def _terms(self, role: str) -> dict[str, int]:
        """Return the servers whose latest messages show this role, with their terms."""
        return {name: shown["term"] for name, shown in self._record.latest.items() if shown["role"] == role}

    def _leader(self) -> str:
        """Return the leader of the highest term. If no message shows one, it is probably the server that sends most."""
        return max(self._names, key=lambda name: (self._terms(LEADER).get(name, -1), self._cluster.sent[name]))

    def _followers(self) -> list[str]:
        return random.sample([name for name in self._names if name != self._leader()], len(self._names) - 1)

    def _cut_off(self, minority: list[str], remark: str = "") -> list[str]:
        """Cut the network in two, and return the majority."""
        majority = [name for name in self._names if name not in minority]
        self._say(f"cut: {' '.join(sorted(minority))} | {' '.join(majority)}{remark}")
        self._cluster.cut(minority, majority)
        return majority

    def _replace_leader(self, remark: str = "") -> list[str]:
        """Cut off the leader. Return the others as soon as one of them leads."""
        majority = self._cut_off([self._leader()], remark)
        self._await_election(lambda: self._cluster.served or (self._terms(LEADER) and self._leader() in majority))
        return majority

    def _await_election(self, is_done: Callable[[], object]) -> None:
        """Wait for a moment that may never show: the program may ask for pre-votes, or have unknown messages."""
        self._cluster.run_until(is_done, 3 * self._election_time)

    def _start(self) -> None:
        for name in self._names:
            if name not in self._cluster.running:
                self._cluster.start(name)
        for name, process in self._cluster.running.items():
            if not self._cluster.run_until(lambda: process.is_ready, TIME_TO_START):
                hint = "send init_ok as one line, and flush standard output"
                self._cluster.give_up(process, f"{name} has not answered init in {TIME_TO_START:g} s; {hint}")

    def _serve(self, majority: Collection[str] = ()) -> None:
        """Wait until these servers, or any, have executed enough writes."""
        served, servers = self._cluster.served, majority or self._names
        self._await_answers(lambda: sum(name in servers and body["type"] != READ for name, body in served) >= ENOUGH)

    def _read_again(self) -> None:
        self._cluster.cut()
        self._cluster.unread = list(self._cluster.clients.keys)
        while left := len(self._cluster.unread):
            self._await_answers(lambda: len(self._cluster.unread) < left)

    def _await_answers(self, is_done: Callable[[], object]) -> None:
        cluster, patience = self._cluster, max(PATIENCE, 15 * self._election_time)
        if not cluster.run_until(is_done, patience):
            process = cluster.running.get(self._leader()) or next(iter(cluster.running.values()))
            cluster.give_up(process, f"a majority is connected, but has not served its clients in {patience:.0f} s")
