"""A small Raft in another style than ours: one class, messages as dictionaries, a placeholder at index 0.

Its servers print their states. A rule of Fig. 2 can be left out. A seed decides everything, also crashes and losses.
"""

import heapq
import json
import random
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any

FOLLOWER, CANDIDATE, LEADER = "Follower", "Candidate", "Leader"


class SmallRaft:
    """One server. `disk` survives it."""

    def __init__(self, me: int, world: World, disk: dict[str, Any]) -> None:
        self.me, self.world, self.disk = me, world, disk
        self.others = [other for other in range(world.size) if other != me]
        self.term, self.vote, self.log = disk.get("term", 0), disk.get("vote"), list(disk.get("log", [(0, None)]))
        if world.without == "F2.State.1":
            self.term, self.vote = 0, None
        if world.without == "F2.State.2":
            self.vote = None
        self.state, self.commit, self.applied = FOLLOWER, 0, 0
        if world.without == "F2.State.4":
            self.commit = len(self.log) - 1
        self.votes: set[int] = set()
        self.next: dict[int, int] = {}
        self.match: dict[int, int] = {}
        self.deadline = 0.0
        self.rest()
        self.show()

    def has(self, rule: str) -> bool:
        return rule != self.world.without

    def rest(self) -> None:
        """Wait for a leader."""
        self.deadline = self.world.now + self.world.dice.uniform(0.05, 0.1)

    def show(self) -> None:
        """Save the state and print it. No message has left since the last step."""
        self.disk.update(term=self.term, vote=self.vote)
        if self.has("F2.State.3"):
            self.disk["log"] = list(self.log)
        while self.applied < (self.commit if self.has("F2.AllServers.1") else len(self.log) - 1):
            self.applied += 1
        printed = {
            "me": self.me,
            "currentTerm": self.term,
            "state": self.state,
            "votedFor": -1 if self.vote is None else self.vote,
            "commitIndex": self.commit,
            "lastApplied": self.applied,
            "log": [{"Term": term, "Command": command} for term, command in self.log],
            "time": round(self.world.now, 6),
        }
        if self.state == LEADER:
            printed["matchIndex"] = [self.match.get(server, 0) for server in range(self.world.size)]
        self.world.lines.append(json.dumps(printed))

    def send(self, to: int, **message: Any) -> None:
        self.world.send(self.me, to, {"term": self.term, **message})

    def follow(self, term: int) -> None:
        if term > self.term:
            self.term, self.vote = term, None
            if self.state == LEADER and not self.has("F2.AllServers.2"):
                return
        if self.state != FOLLOWER:
            self.state = FOLLOWER
            self.rest()

    def tick(self) -> None:
        """Time passes."""
        if self.state == LEADER:
            self.replicate()
        elif self.world.now >= self.deadline:
            self.term += self.has("F2.Candidates.1.1")
            self.state, self.votes = CANDIDATE, {self.me}
            self.vote = self.me if self.has("F2.Candidates.1.2") else None
            self.rest()
            self.show()
            for other in self.others:
                self.send(other, kind="vote?", last=(self.log[-1][0], len(self.log) - 1))
            self.count()

    def count(self) -> None:
        """Lead if a majority has voted for this server."""
        if 2 * len(self.votes) > self.world.size or not self.has("F2.Candidates.2"):
            self.state = LEADER
            self.next = {other: len(self.log) for other in self.others}
            self.match = dict.fromkeys(self.others, 0 if self.has("F2.State.7") else len(self.log) - 1)
            self.show()
            self.replicate()

    def die_in_a_step(self) -> None:
        """Print once more. Neither the disk nor another server learns of this step."""
        self.disk, self.deadline = dict(self.disk), 0.0
        self.send = lambda to, **message: None  # type: ignore[method-assign]
        if self.state == LEADER:
            self.propose("lost")
        else:
            self.tick()

    def propose(self, command: str) -> None:
        if self.state == LEADER:
            self.log.append((self.term, command))
            self.show()
            self.replicate()

    def replicate(self) -> None:
        for other in self.others:
            prev = self.next[other] - 1
            entries = self.log[prev + 1 : prev + 4]
            self.send(other, kind="append", prev=prev, prev_term=self.log[prev][0], new=entries, commit=self.commit)

    def receive(self, sender: int, message: dict[str, Any]) -> None:
        if message["term"] > self.term:
            self.follow(message["term"])
        handle: Callable[[int, dict[str, Any]], Any] = {
            "vote?": self.on_vote_request,
            "vote": self.on_vote,
            "append": self.on_append,
            "appended": self.on_appended,
        }[message["kind"]]
        reply = handle(sender, message)
        self.show()
        if reply is not None:
            self.send(sender, **reply)

    def on_vote_request(self, sender: int, message: dict[str, Any]) -> dict[str, Any]:
        is_free = self.vote in (None, sender) or self.world.without in ("F2.RequestVote.2", "F2.RequestVote.2.1")
        is_new = tuple(message["last"]) >= (self.log[-1][0], len(self.log) - 1)
        is_new = is_new or self.world.without in ("F2.RequestVote.2", "F2.RequestVote.2.2")
        granted = message["term"] == self.term and is_free and is_new
        if granted:
            self.vote = sender
            self.rest()
        return {"kind": "vote", "yes": granted}

    def on_vote(self, sender: int, message: dict[str, Any]) -> None:
        if message["yes"] and (self.state, self.term) == (CANDIDATE, message["term"]):
            self.votes.add(sender)
            self.count()

    def on_append(self, sender: int, message: dict[str, Any]) -> dict[str, Any]:
        prev, new = message["prev"], message["new"]
        if message["term"] < self.term and self.has("F2.AppendEntries.1"):
            return {"kind": "appended", "yes": False, "upto": 0, "of": message["term"]}
        if self.state != LEADER:
            self.follow(self.term)
            self.rest()
        fits = prev < len(self.log) and self.log[prev][0] == message["prev_term"]
        if not fits and self.has("F2.AppendEntries.2"):
            return {"kind": "appended", "yes": False, "upto": 0, "of": message["term"]}
        if not self.has("F2.AppendEntries.4"):
            self.log[prev + 1 :] = new
        for index, entry in enumerate(new, prev + 1):
            if index < len(self.log) and self.log[index][0] != entry[0] and self.has("F2.AppendEntries.3"):
                del self.log[index:]
            if index >= len(self.log):
                self.log.append(entry)
        last_new = prev + len(new) if self.has("F2.AppendEntries.5") else message["commit"]
        self.commit = max(self.commit, min(message["commit"], last_new))
        return {"kind": "appended", "yes": True, "upto": prev + len(new), "of": message["term"]}

    def on_appended(self, sender: int, message: dict[str, Any]) -> None:
        if (self.state, self.term) != (LEADER, message["of"]):
            return
        if not message["yes"]:
            self.next[sender] = max(1, self.next[sender] - 1)
            return
        self.match[sender] = max(self.match[sender], message["upto"])
        self.next[sender] = self.match[sender] + 1
        stored = sorted([*self.match.values(), len(self.log) - 1])[(self.world.size - 1) // 2]
        if stored > self.commit and (self.log[stored][0] == self.term or not self.has("F2.Leaders.4")):
            self.commit = stored


class World:
    """Virtual time, a network that loses and delays messages, and servers that crash."""

    def __init__(self, seed: int, size: int = 3, without: str = "", seconds: float = 1.5) -> None:
        self.dice = random.Random(f"{seed} {without}")
        self.size, self.without, self.now = size, without, 0.0
        self.lines: list[str] = []
        self.events: list[tuple[float, int, Callable[[], None]]] = []
        self.number = 0
        self.cut: set[int] = set()
        self.disks: list[dict[str, Any]] = [{} for _ in range(size)]
        self.servers = [SmallRaft(me, self, disk) for me, disk in enumerate(self.disks)]
        self.after(0.01, self.tick)
        self.after(0.1, self.trouble)
        with suppress(IndexError) if without else nullcontext():  # without a rule, logs may not fit
            while self.now < seconds:
                self.now, _, do = heapq.heappop(self.events)
                do()

    def after(self, seconds: float, do: Callable[[], None]) -> None:
        self.number += 1
        heapq.heappush(self.events, (self.now + seconds, self.number, do))

    def tick(self) -> None:
        for server in list(self.servers):
            server.tick()
            if self.dice.random() < 0.3:
                server.propose(f"x={self.number}")
        self.after(0.01, self.tick)

    def trouble(self) -> None:
        """Cut off a server, or let one crash and restart at once."""
        unlucky = self.dice.randrange(self.size)
        self.cut = {unlucky} if self.dice.random() < 0.6 else set()
        if self.dice.random() < 0.4:
            victim = self.dice.randrange(self.size)
            if self.dice.random() < 0.5:
                self.servers[victim].die_in_a_step()
            self.servers[victim] = SmallRaft(victim, self, self.disks[victim])
        self.after(self.dice.uniform(0.05, 0.25), self.trouble)

    def send(self, sender: int, receiver: int, message: dict[str, Any]) -> None:
        if self.dice.random() < 0.05:
            return
        copies = 2 if self.dice.random() < 0.05 else 1
        for _ in range(copies):
            delay = self.dice.uniform(0.001, 0.008) * (20 if self.dice.random() < 0.03 else 1)
            self.after(delay, lambda: self.deliver(sender, receiver, message))

    def deliver(self, sender: int, receiver: int, message: dict[str, Any]) -> None:
        if not {sender, receiver} & self.cut:
            self.servers[receiver].receive(sender, message)
