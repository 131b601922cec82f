"""The steps of which faults are made: partition the network, start servers, and wait for something to happen."""

import random
from collections.abc import Callable, Collection, Iterable
from typing import NoReturn

from raft_threads.learn.checks.histories import CAS, READ, WRITE
from raft_threads.learn.checks.states import CANDIDATE, LEADER
from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.explain_stall import explain_stall, is_catching_up
from raft_threads.learn.your_raft.check_raft.server_process import NotJudged
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, Message
from raft_threads.messages import AppendEntries, RequestVote

# A majority has served clients when it has executed so many writes.
ENOUGH = 3
# The run gives up after so many seconds without that, or after 15 times as long as the first election took.
PROGRESS_TIMEOUT = 30.0
# Fig. 2 lets a leader go back one entry per heartbeat. While it does, we wait up to so many times as long.
MOST_EXTENSIONS = 10
TIME_TO_START = 15.0


class Steps:
    """Measures its waits in `election_time`, which is how long the first election took. Its methods raise NotJudged."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._record, self._names = cluster, cluster.record, cluster.names
        self.election_time = 0.0

    def say(self, text: str) -> None:
        self._record.write(text)
        print(f"{self._record.now():5.1f} s  {text}", flush=True)

    def terms(self, role: str) -> dict[str, int]:
        """Return the servers whose latest messages show this role, with their terms."""
        return {name: shown["term"] for name, shown in self._record.latest.items() if shown["role"] == role}

    def leader(self) -> str:
        """Return the leader of the highest term. If no message shows one, it is probably the server that sends most."""
        return max(self._names, key=lambda name: (self.terms(LEADER).get(name, -1), self._cluster.sent[name]))

    def followers(self) -> list[str]:
        return random.sample([name for name in self._names if name != self.leader()], len(self._names) - 1)

    def has_leader_in(self, servers: Collection[str]) -> bool:
        """Return whether messages show a leader, and the newest one is among these servers."""
        return bool(self.terms(LEADER)) and self.leader() in servers

    def make_a_majority(self, replies: Iterable[Message]) -> bool:
        """Return whether a server is a majority together with the senders of its replies of one term."""
        senders: dict[tuple[str, int], set[str]] = {}
        for reply in replies:
            senders.setdefault((reply.receiver, reply.term), set()).add(reply.sender)
        return any(len(each) >= len(self._names) // 2 for each in senders.values())

    def append_entries_since(self, start: int, what: str = ARRIVED) -> list[Message]:
        """Return the AppendEntries that have arrived, or were SENT, since the run's traffic had `start` steps."""
        return self._requests_since(start, AppendEntries, what)

    def _requests_since(self, start: int, kind: type[AppendEntries] | type[RequestVote], what: str) -> list[Message]:
        messages = (step.message for step in self._record.traffic[start:] if step.what == what)
        return [message for message in messages if message.asks(kind)]

    def cut_off(self, minority: list[str], remark: str = "") -> list[str]:
        """Partition the network in two, and return the majority."""
        majority = [name for name in self._names if name not in minority]
        self.say(f"partition: {' '.join(sorted(minority))} | {' '.join(majority)}{remark}")
        self._cluster.cut(minority, majority)
        return majority

    def replace_leader(self, remark: str = "") -> list[str]:
        """Disconnect the leader. Return the others as soon as one of them leads."""
        majority = self.cut_off([self.leader()], remark)
        served = self._cluster.served  # the old leader may still answer reads, so only the others' answers count
        self.await_election(lambda: any(name in majority for name, _ in served) or self.has_leader_in(majority))
        return majority

    def cut_all(self) -> None:
        self._cluster.cut(*([name] for name in self._names))

    def isolate_until_two_candidates(self, remark: str = "") -> bool:
        """Hold all RequestVotes until two servers run in one term, and then release them. Return whether two did."""
        self.say(f"partition: every server isolated, until two servers are candidates in one term{remark}")
        self.cut_all()
        self.release()
        self._cluster.holds = lambda message: message.asks(RequestVote) or message.answers(RequestVote)
        has_two = self.await_election(lambda: len(terms := self.terms(CANDIDATE)) > len(set(terms.values())))
        self.release()
        return has_two

    def release(self) -> None:
        self._cluster.holds = None
        self._cluster.release()

    def wait_for(self, is_done: Callable[[], object], elections: float) -> bool:
        """Wait for a moment that may never show: the program may ask for pre-votes, or have unknown messages."""
        return self._cluster.run_until(is_done, elections * self.election_time)

    def await_election(self, is_done: Callable[[], object]) -> bool:
        return self.wait_for(is_done, 3)

    def wait(self, elections: float) -> None:
        self.wait_for(lambda: False, elections)

    def write_at(self, server: str) -> bool:
        """Send a server one write, and wait for the answer. Return whether the write was executed."""
        client, write = self._cluster.ask_now(server, WRITE)
        self.wait_for(lambda: not self._cluster.clients.request_of(client, write["msg_id"]), 1)
        return any(body is write for _, body in self._cluster.served)

    def await_own_entry(self, leader: str, at: Collection[str] = ()) -> bool:
        """Wait until a held reply, of any follower or of one `at` these, confirms an entry of the leader's term."""

        def is_there() -> bool:
            replies = (each for each in self._cluster.held() if each.receiver == leader)
            return any(confirms_own_entry(each) and (not at or each.sender in at) for each in replies)

        return self.wait_for(is_there, 1)

    def await_vote_between_equals(self, start: int) -> bool:
        """Wait for the vote of a server that two candidates with equal logs have asked between step `start` and now.

        A request that arrives later doesn't count, because the winner may have lengthened the voter's log by then.
        """
        requests = self._requests_since(start, RequestVote, ARRIVED)

        def has_voted() -> bool:
            messages = (step.message for step in self._record.traffic[start:])
            votes = (message for message in messages if message.answers(RequestVote) and message.answer)
            return any(_is_from_an_equal_rival(request, vote) for vote in votes for request in requests)

        return self.wait_for(has_voted, 1 / 4)

    def start(self) -> None:
        for name in self._names:
            if name not in self._cluster.running:
                self._cluster.start(name)
        for name, process in self._cluster.running.items():
            if not self._cluster.run_until(lambda: process.is_ready, TIME_TO_START):
                hint = "send init_ok as one line, and flush standard output"
                self._cluster.give_up(process, f"{name} has not answered init in {TIME_TO_START:g} s; {hint}")

    def serve(self, majority: Collection[str] = ()) -> None:
        """Wait until these servers, or any, have executed enough writes."""
        served, servers = self._cluster.served, majority or self._names
        self._await_answers(
            lambda: sum(name in servers and body["type"] != READ for name, body in served) >= ENOUGH, servers
        )

    def await_a_cas(self) -> None:
        """Without writes in between, a cas that expects the value which was just read must succeed."""
        cluster, before = self._cluster, len(self._cluster.served)
        cluster.operations = dict.fromkeys(self._names, [READ, CAS])
        if not cluster.run_until(
            lambda: any(body["type"] == CAS for _, body in cluster.served), self._progress_timeout()
        ):
            answers = "answer cas_ok if the key has the value `from`, and error 22 otherwise"
            if len(cluster.served) > before + 2 * ENOUGH:
                raise NotJudged(
                    f"clients can write and read, but no cas succeeds in {self._progress_timeout():.0f} s; {answers}"
                )
            self._give_up(self._names)
        cluster.operations = {}

    def read_again(self) -> None:
        self._cluster.cut()
        self._cluster.unread = list(self._cluster.clients.keys)
        while left := len(self._cluster.unread):
            self._await_answers(lambda: len(self._cluster.unread) < left, self._names)

    def _progress_timeout(self) -> float:
        return max(PROGRESS_TIMEOUT, 15 * self.election_time)

    def _await_answers(self, is_done: Callable[[], object], servers: Collection[str]) -> None:
        for times in range(1, MOST_EXTENSIONS + 1):
            if self._cluster.run_until(is_done, self._progress_timeout()):
                return
            if times == MOST_EXTENSIONS or not is_catching_up(self._cluster, servers, self._progress_timeout()):
                self._give_up(servers, times)
            self.say("a follower is still catching up")

    def _give_up(self, servers: Collection[str], times: int = 1) -> NoReturn:
        """End the run, and explain the last part of the wait: by then, what the fault has stirred up has settled."""
        timeout, connected = self._progress_timeout(), [name for name in servers if name in self._cluster.running]
        problem = f"a majority is connected, but has not served its clients in {times * timeout:.0f} s"
        raise NotJudged("\n   ".join([problem, *explain_stall(self._cluster, connected, timeout / 2)]))


def confirms_own_entry(reply: Message) -> bool:
    """Return whether a follower accepts an entry of its leader's own term."""
    return reply.accepts_entries() and any(entry.term == reply.term for entry in reply.append_entries.entries[-1:])


def _is_from_an_equal_rival(request: Message, vote: Message) -> bool:
    """Return whether `request` differs only in its candidate from the RequestVote that got this vote."""
    granted = vote.request_vote
    is_equal = request.request_vote._replace(candidate_id=granted.candidate_id) == granted
    return is_equal and request.receiver == vote.sender and request.sender != vote.receiver
