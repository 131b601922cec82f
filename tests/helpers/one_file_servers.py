"""One-file servers for the simulator: correct ones in several styles, and mistakes as edits of them."""

from pathlib import Path

from raft_threads.learn.simulation.one_file.imports import FIRST_SERVER, Program

FOLDER = Path(__file__).parents[1] / "tools" / "simulation" / "servers"
FIRST, TIMERS, QUEUES = "first_server", "timers_and_events", "one_owner_and_queues"
SUBCLASSES, POLLING, TERMS = "subclasses_and_a_disk_thread", "polling_with_a_semaphore", "threads_for_each_term"
FUTURES = "futures_and_outboxes"
PUT_WAITS = "while self.state.commit_index < entry.index and self.state.current_term == entry.term:\n"
IDLES = "self.changed.wait_for(lambda: replication.has_entries_for(self.state, peer), TIMING.heartbeat_interval)"
PUT_ENDS = f"""self.save()
            {PUT_WAITS}                self.changed.wait()
            return self.state.current_term == entry.term"""


def put_is_told(make: str, tell: str, wait: str) -> tuple[str, ...]:
    """Return first_server.py with a `put` that gets its result from `save`, and doesn't take the lock again."""
    tells = f"""for entry in list(self.waiting):
            if self.state.commit_index >= entry.index or self.state.current_term != entry.term:
                told, result = self.waiting.pop(entry), self.state.current_term == entry.term
                {tell}
        self.changed.notify_all()"""
    return (
        *(FIRST, "import json", "import concurrent.futures, json, queue, threading"),
        *("self.read_file()  #", "self.waiting = {}; self.read_file()  #", "self.changed.notify_all()", tells),
        *(PUT_ENDS, f"told = self.waiting[entry] = {make}\n            self.save()\n        return {wait}"),
    )


# By name: the file, and pairs of a text in it and what replaces that.
CORRECT = {
    **{name: (name,) for name in (FIRST, TIMERS, QUEUES, SUBCLASSES, POLLING, TERMS, FUTURES)},
    "an Event for each put": put_is_told(
        "threading.Event()", "told.ok = result; told.set()", "told.wait() and told.ok"
    ),
    "a Queue for each put": put_is_told("queue.Queue()", "told.put(result)", "told.get()"),
    "a Future for each put": put_is_told("concurrent.futures.Future()", "told.set_result(result)", "told.result()"),
    "heartbeats only": (FIRST, f"    {IDLES}", "time.sleep(TIMING.heartbeat_interval)"),
    "wait_for in put": (
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()",
        "self.changed.wait_for(lambda: self.state.commit_index >= entry.index or self.state.current_term > entry.term)",
    ),
    "a put that only gives up after 8 s": (
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()\n            return self.state.current_term == entry.term",
        "return self.changed.wait_for(lambda: self.state.commit_index >= entry.index "
        "and self.state.current_term == entry.term, 8)",
    ),
    "a thread for each heartbeat, without a timeout": (POLLING, "(0.07)", "(0.035)", "]), 1)", "]))", "(20)", "(400)"),
    "a put that first commits another entry": (
        FIRST,
        "entry = replication.append_command(",
        f"""entry = replication.append_command(self.state, b"register")
            {PUT_ENDS.replace("return", "if not")}:
                return False
            entry = replication.append_command(""",
    ),
    "wait_for with the time that is left": (
        FIRST,
        IDLES,
        """sent, has_news = time.monotonic(), lambda: replication.has_entries_for(self.state, peer)
                while not has_news() and time.monotonic() - sent < TIMING.heartbeat_interval:
                    self.changed.wait_for(has_news, TIMING.heartbeat_interval - (time.monotonic() - sent))""",
    ),
    "one-way messages on lasting connections": ("one_way_messages",),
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
    "a request made under a second lock": (
        "T2",
        FIRST,
        "    request = election.vote",
        "with self.changed:\n                request = election.vote",
    ),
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
    "True through a Queue, in any term": ("T4", *put_is_told("queue.Queue()", "told.put(True)", "told.get()")),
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
ELECTS = "if not self.timer_restarted and self.state.role is not Role.LEADER:"
# The same, after words that the report must have, because they lead to the line or thread to fix.
NAMED = {
    "a forgotten loop": (
        "/run_elections has exited, and no thread has taken over",
        FIRST,
        "            while True:\n                self.timer",
        "            if True:\n                self.timer",
    ),
    "a timer thread that returns when its server leads": (
        "/run_elections has exited, and no thread has taken over",
        FIRST,
        ELECTS,
        "if self.state.role is Role.LEADER:\n                    return\n                if not self.timer_restarted:",
    ),
    "a return without releasing the lock": (
        "/put exits without releasing the lock that it took in line 95",
        FIRST,
        "known to be committed\n",
        "known to be committed\n        self.changed.acquire()\n        if self.state.role is not Role.LEADER:\n"
        "            return False\n        self.changed.release()\n",
    ),
    "a candidate that joins all its voters": (
        "but a majority must be enough",
        TERMS,
        "                for peer in self.state.peers:\n"
        "                    Thread(target=self.campaign, args=[peer, election.vote_request(self.state)]).start()\n"
        "            self.changed.release()",
        "                request = election.vote_request(self.state)\n"
        "                self.changed.release()\n"
        "                voters = [Thread(target=self.campaign, args=[peer, request]) for peer in self.state.peers]\n"
        "                [each.start() for each in voters]\n"
        "                [each.join() for each in voters]\n"
        "            else:\n"
        "                self.changed.release()",
    ),
    "a leader that starts an election": (
        "goes from leader to candidate, but Figure 4 has no such arrow",
        FIRST,
        ELECTS,
        "if not self.timer_restarted:",
    ),
    "a thread that raises": (
        "102 assert current_term == entry.term raises AssertionError",
        FIRST,
        "            return self.state.current_term == entry.term",
        "            assert self.state.current_term == entry.term\n            return True",
    ),
    "an election without the lock": (
        "/run_elections changes the state without the lock",
        FIRST,
        "election.begin_election(self.state)\n",
        "self.changed.release()\n                    election.begin_election(self.state)\n"
        "                    self.changed.acquire()\n",
    ),
    "a Timer that fires as it is cancelled": (
        "a timeout that elapsed before it last heard from its leader",
        TIMERS,
        "if generation != self.generation:",
        "if False:",
    ),
    "a Timer that is not started again for a candidate": (
        "here, and has not started an election since",
        TIMERS,
        "            self.reset_timer()\n            if self.state.role is Role.LEADER:\n",
        "            if self.state.role is Role.LEADER:\n                self.reset_timer()\n",
    ),
    "a peer that stays busy after a failed call": (
        "is a leader, but has not called",
        QUEUES,
        "        self.busy.discard(peer)\n",
        "        if reply:\n            self.busy.discard(peer)\n",
    ),
    "a reply before the save": (
        "replies, although that is not on disk yet",
        QUEUES,
        "        self.persist()\n        answer.put(reply)",
        "        answer.put(reply)",
    ),
    "a put that only sleeps": (
        "and commit_index is",
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()",
        "self.changed.wait_for(lambda: False, 0.1)",
    ),
    "a put that waits for exactly its index": (
        "because `self.state.commit_index == entry.index` stays false",
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()",
        "self.changed.wait_for(lambda: self.state.commit_index == entry.index)",
    ),
    "a put that polls for exactly its index": (
        "because `self.state.commit_index != entry.index` stays true",
        FIRST,
        f"{PUT_WAITS}                self.changed.wait()",
        "while self.state.commit_index != entry.index:\n                self.changed.wait(0.1)",
    ),
    **{
        f"a put that returns True after {seconds} s": (
            "times out, and takes the lock releases the lock put returns True",
            FIRST,
            f"{PUT_WAITS}                self.changed.wait()",
            "self.changed.wait_for(lambda: self.state.commit_index >= entry.index or "
            f"self.state.current_term > entry.term, {seconds})",
        )
        for seconds in (1, 10)
    },
    "a former leader whose timer waits for a heartbeat": (
        "became a follower here, and has not started an election since",
        FIRST,
        "random.random())\n",
        "random.random())\n                timeout = None if self.state.role is Role.LEADER else timeout\n",
    ),
    "no fsync": ("never called `os.fsync` for this file", FIRST, "os.fsync(self.file.fileno())", "pass"),
    "no flush": ("Does it call `flush` first?", FIRST, "self.file.flush()", "pass"),
    "a vote that is not read back": (
        "check what it writes, and how it reads that back",
        FIRST,
        "self.state.voted_for, entries = from",
        "_, entries = from",
    ),
    "a vote that is not read back, beside a log that is never synced": (
        "check what it writes, and how it reads that back",
        FIRST,
        "self.state.voted_for, entries = from",
        "_, entries = from",
        "self.read_file()  #",
        "print('starts', file=open('my.log', 'a', encoding='utf-8'), flush=True); self.read_file()  #",
    ),
    "a vote that is saved only with the next entry": (
        "replies, although that is not on disk yet",
        TIMERS,
        "if not state.is_saved():",
        "if not state.log.is_saved():",
    ),
    "the same timeout everywhere": ("always time out together", FIRST, "random.random()", "0.5"),
    "a deadline that stays in the past": (
        "so the votes always come too late",
        QUEUES,
        "                self.restart_timer()\n                election",
        "                election",
        "timeout=0.025",
        "timeout=0.001",
    ),
    "a stale timeout in a queue": (
        "a timeout that elapsed before it last heard from its leader",
        QUEUES,
        "            elif time.time() > self.deadline:\n"
        "                self.restart_timer()\n"
        "                election.begin_election(state)\n",
        "",
        "        Thread(target=self.loop, daemon=True).start()\n",
        "        Thread(target=self.loop, daemon=True).start()\n        Thread(target=self.tick).start()\n",
        "    def listen(",
        "    def tick(self):\n"
        "        while True:\n"
        "            time.sleep(0.01)\n"
        "            if time.time() > self.deadline:\n"
        "                self.restart_timer()\n"
        "                self.inbox.put((self.on_timeout,))\n\n"
        "    def on_timeout(self):\n"
        "        if self.state.role is not Role.LEADER:\n"
        "            election.begin_election(self.state)\n\n"
        "    def listen(",
    ),
}


def program(name: str, *edit: str, moved_to: Path | None = None) -> Program:
    """Return a server, with each text of `edit` replaced by the next one. It may act as if it were another file."""
    path = Path(FIRST_SERVER) if name == FIRST else FOLDER / f"{name}.py"
    text = path.read_text(encoding="utf-8")
    for old, new in zip(edit[::2], edit[1::2]):
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    return Program(str(moved_to or path), text)
