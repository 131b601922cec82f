"""A correct server whose other threads act while the lock is still held: on a Future, or on a request in an outbox.

It handles all work that has piled up in one go, and a leader sends entries before its own disk has them.
"""

import logging.handlers
import random
import time
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, Queue

from raft_threads import election, first_server, replication
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.state import Role

PORTS = first_server.PORTS
logging.basicConfig(level="INFO", handlers=[logging.handlers.RotatingFileHandler("raft.log", "a", 2000, 1, "utf-8")])


class Server(first_server.Server):
    def __init__(self, name):
        self.inbox, self.waiting, self.busy = Queue(), {}, set()
        self.outboxes = {peer: Queue() for peer in PORTS if peer != name}
        self.heartbeat_due = dict.fromkeys(self.outboxes, 0)
        self.restart_timer()
        super().__init__(name)

    def restart_timer(self):
        self.deadline = time.monotonic() + random.uniform(0.15, 0.3)

    def answer(self, kind, fields):
        return self.ask(self.on_request, kind, fields)

    def put(self, command):
        return self.ask(self.on_put, command)

    def ask(self, function, *arguments):
        future = Future()
        self.inbox.put((function, future, *arguments))
        return future.result()

    def ask_for_votes(self, peer):
        pass

    def replicate_to(self, peer):
        while True:
            request = self.outboxes[peer].get()
            self.inbox.put((self.on_reply, peer, request, first_server.call(peer, request)))

    def run_elections(self):
        while True:
            work = []
            with suppress(Empty):
                work.append(self.inbox.get(timeout=0.02))
                while True:
                    work.append(self.inbox.get_nowait())
            with self.changed:
                for function, *arguments in work:
                    function(*arguments)
                if self.state.role is Role.LEADER:
                    self.restart_timer()
                elif time.monotonic() > self.deadline:
                    self.restart_timer()
                    election.begin_election(self.state)
                    logging.info("%s runs in term %d", self.state.id, self.state.current_term)
                    self.save()
                self.fill_outboxes()
                self.save()
                for entry in list(self.waiting):
                    if self.state.commit_index >= entry.index or self.state.current_term != entry.term:
                        self.waiting.pop(entry).set_result(self.state.current_term == entry.term)

    def fill_outboxes(self):
        for peer in sorted(self.outboxes.keys() - self.busy):
            is_due = time.monotonic() > self.heartbeat_due[peer] or replication.has_entries_for(self.state, peer)
            if election.awaits_vote_of(self.state, peer):
                request = election.vote_request(self.state)
            elif self.state.role is Role.LEADER and is_due:
                request = replication.append_entries_request(self.state, peer)
            else:
                continue
            self.heartbeat_due[peer] = time.monotonic() + 0.04
            self.busy.add(peer)
            self.outboxes[peer].put(request)

    def on_request(self, future, kind, fields):
        if kind == "RequestVote":
            reply = election.handle_request_vote(self.state, RequestVote(*fields))
        else:
            reply = replication.handle_append_entries(self.state, AppendEntries(*fields))
        if election.restarts_election_timer(reply, fields[0]):
            self.restart_timer()
        self.save()
        future.set_result(reply)

    def on_reply(self, peer, request, fields):
        self.busy.remove(peer)
        if isinstance(request, RequestVote):
            election.handle_request_vote_reply(self.state, peer, request, RequestVoteReply(*fields))
        else:
            replication.handle_append_entries_reply(self.state, peer, request, AppendEntriesReply(*fields))

    def on_put(self, future, command):
        if self.state.role is Role.LEADER:
            self.waiting[replication.append_command(self.state, command.encode())] = future
        else:
            future.set_result(False)
