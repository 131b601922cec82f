"""One-file servers for the simulator: correct ones in several styles, and mistakes as edits of them."""

from __future__ import annotations

from pathlib import Path

from raft_threads.learn.simulation.one_file.imports import FIRST_SERVER, Program

FOLDER = Path(__file__).parents[1] / "tools" / "simulation" / "servers"
FIRST, TIMERS, QUEUES = "first_server", "timers_and_events", "one_owner_and_queues"
SUBCLASSES, POLLING, TERMS = "subclasses_and_a_disk_thread", "polling_with_a_semaphore", "threads_for_each_term"
PUT_WAITS = "while self.state.commit_index < entry.index and self.state.current_term == entry.term:\n"
IDLES = "self.changed.wait_for(lambda: replication.has_entries_for(self.state, peer), TIMING.heartbeat_interval)"

# By name: the file, and pairs of a text in it and what replaces that.
CORRECT = {
    **{name: (name,) for name in (FIRST, TIMERS, QUEUES, SUBCLASSES, POLLING, TERMS)},
    "heartbeats only": (FIRST, f"    {IDLES}", "time.sleep(TIMING.heartbeat_interval)"),
    "wait_for in put": (
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()",
        "self.changed.wait_for(lambda: self.state.commit_index >= entry.index or self.state.current_term > entry.term)",
    ),
    "slow timing": (FIRST, "Timing()", "Timing(1.5, 3.0, 0.5)"),
}
# The same, after the rule that the report must name first, if one is to blame.
WRONG = {
    "no lock": (
        "T1",
        FIRST,
        'implementation"\n        with self.changed:',
        'implementation"\n        if True:',
        "            self.save()\n            return reply",
        "            with self.changed:\n                self.save()\n            return reply",
    ),
    "check, unlock, act": ("T2", FIRST, "return False\n", "return False\n        with self.changed:\n"),
    "lock held over an RPC": (
        "T3",
        FIRST,
        "reply = RequestVoteReply(*",
        "    reply = RequestVoteReply(*",
        "reply = AppendEntriesReply(*",
        "    reply = AppendEntriesReply(*",
    ),
    "old vote counted": (
        "T4",
        FIRST,
        "vote_reply(self.state, peer, request, reply)",
        "vote_reply(self.state, peer, election.vote_request(self.state), "
        "reply._replace(term=max(reply.term, self.state.current_term)))",
    ),
    "request made again after the RPC": (
        "T4",
        FIRST,
        "replication.handle_append_entries_reply(",
        "if self.state.role is Role.LEADER:\n"
        "                    request = replication.append_entries_request(self.state, peer)\n"
        "                replication.handle_append_entries_reply(",
    ),
    "if for while": ("T5", FIRST, "while self.state.commit_index <", "if self.state.commit_index <"),
    "term not checked after the wait": ("T4", FIRST, "return self.state.current_term == entry.term", "return True"),
    "notify for notify_all": ("T6", FIRST, "notify_all()", "notify()"),
    "no notification": (
        "T6",
        FIRST,
        "begin_election(self.state)\n                    self.save()",
        "begin_election(self.state)",
    ),
    "reply before the disk": (
        "F2.State",
        FIRST,
        "self.save()\n            return reply",
        "self.changed.notify_all()\n            return reply",
    ),
    "sleeps with the lock": ("T3", FIRST, IDLES, "time.sleep(TIMING.heartbeat_interval)"),
    "one thread answers all peers": (
        "T7",
        FIRST,
        "Handler, ThreadingTCPServer",
        "Handler, TCPServer as ThreadingTCPServer",
    ),
    "commit_index trusted after the wait": (
        "T4",
        FIRST,
        "return self.state.current_term == entry.term",
        "return self.state.commit_index >= entry.index",
    ),
    "a request made without the lock": ("T1", FIRST, "    request = election.vote", "request = election.vote"),
    "one wait for leadership": (
        "T5",
        FIRST,
        "self.changed.wait_for(lambda: self.state.role is Role.LEADER)",
        "self.state.role is Role.LEADER or self.changed.wait()",
    ),
    "no fsync": ("F2.State", FIRST, "os.fsync(self.file.fileno())", "pass"),
    "a timer that is not cancelled": (
        "F2.Followers.2",
        TIMERS,
        "if election.restarts_election_timer(reply, request.term):",
        "if isinstance(request, RequestVote):",
    ),
    "an Event that is never set": (
        "T6",
        TIMERS,
        " or state.current_term != entry.term:",
        " and state.role is Role.LEADER:",
    ),
    "a Lock taken twice": (
        "",
        TIMERS,
        "        state = self.state\n",
        "        with self.mu:\n            state = self.state\n",
    ),
    "a role checked under another lock": (
        "T2",
        TIMERS,
        "continue\n                request",
        "continue\n            with self.mu:\n                request",
    ),
    "a second thread uses the owner's state": (
        "T1",
        QUEUES,
        "self.inbox.put((self.on_reply, peer, request, reply))",
        "self.on_reply(peer, request, reply)",
    ),
    "one courier for all peers": (
        "T7",
        QUEUES,
        "self.outboxes[peer].put(request)",
        "self.outboxes[self.state.peers[0]].put((peer, request))",
        "request, reply = self.outboxes[peer].get(), None",
        "(peer, request), reply = mine.get(), None",
        "def courier(self, peer):\n",
        "def courier(self, peer):\n        mine = self.outboxes[peer]\n",
    ),
    "the wrong condition notified": ("T6", SUBCLASSES, "self.progress.notify_all()", "self.progress.notify()"),
    "a condition with its own lock": (
        "T1",
        SUBCLASSES,
        "        with self.progress:\n            if self",
        "        with threading.Condition() as _:\n            if self",
        "                self.progress.wait()",
        "                time.sleep(0.01)",
    ),
    "a reply before the disk thread": ("F2.State", SUBCLASSES, "self.progress.wait_for(self.state.is_saved)", "pass"),
    "two locks in two orders": (
        "",
        SUBCLASSES,
        "        with self.line_lock:\n",
        "        with self.line_lock:\n            self.raft.announce()\n",
        "            Peer(self, peer).start()",
        "            self.last = Peer(self, peer)\n            self.last.start()",
        "            entry = replication.append_command(self.state, command.encode())\n",
        "            with self.last.line_lock:\n"
        "                entry = replication.append_command(self.state, command.encode())\n",
    ),
    "a semaphore for two": ("T1", POLLING, "Semaphore(1)", "Semaphore(2)"),
    "an entry that another has replaced": (
        "T4",
        POLLING,
        "return state.log.term_at(entry.index) == entry.term",
        "return True",
    ),
    "peers called in turn": (
        "T7",
        POLLING,
        "Thread(target=self.send, args=(peer, request)).start()",
        "try:\n                    self.send(peer, request)\n"
        "                except (OSError, ValueError):\n                    pass",
    ),
    "a peek that is trusted": ("T1", TERMS, "if self.state.current_term != term:", "if False:"),
}


def program(name: str, *edit: str) -> Program:
    """Return a server, with each text of `edit` replaced by the next one."""
    path = Path(FIRST_SERVER) if name == FIRST else FOLDER / f"{name}.py"
    text = path.read_text(encoding="utf-8")
    for old, new in zip(edit[::2], edit[1::2]):
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    return Program(str(path), text)
