"""A correct server without a lock: one thread owns the state, and the others talk to it through queues."""

import pickle
import random
import time
from os import fsync
from pathlib import Path
from queue import Empty, Queue, SimpleQueue
from socket import create_connection, create_server
from threading import Thread

from raft_threads import election, replication
from raft_threads.messages import RequestVote
from raft_threads.state import Role, State

PORTS = {"n1": 4101, "n2": 4102, "n3": 4103}


class Server:
    def __init__(self, name):
        self.state = State(id=name, servers=PORTS)
        self.dice = random.Random()
        self.path = Path(__file__).resolve().parent / "state" / f"{name}.bin"
        self.path.parent.mkdir(parents=True, exist_ok=True)
        if self.path.exists():
            self.state.current_term, self.state.voted_for, entries = pickle.loads(self.path.read_bytes())
            replication.append_new_entries(self.state.log, entries)
            replication.record_saved(self.state, self.state.unsaved())
        self.inbox, self.waiting, self.busy = Queue(), [], set()
        self.outboxes = {peer: Queue() for peer in self.state.peers}
        self.next_beat = dict.fromkeys(self.outboxes, 0)
        self.restart_timer()
        Thread(target=self.listen, args=[create_server(("127.0.0.1", PORTS[name]))], daemon=True).start()
        Thread(target=self.loop, daemon=True).start()
        for peer in self.outboxes:
            Thread(target=self.courier, args=[peer], daemon=True).start()

    def restart_timer(self):
        self.deadline = time.time() + self.dice.uniform(0.15, 0.3)

    def listen(self, listener):
        while True:
            connection, _ = listener.accept()
            Thread(target=self.converse, args=[connection], daemon=True).start()

    def converse(self, connection):
        with connection:
            data = b"".join(iter(lambda: connection.recv(4096), b""))
            connection.sendall(pickle.dumps(self.ask(self.on_request, pickle.loads(data))))

    def courier(self, peer):
        while True:
            request, reply = self.outboxes[peer].get(), None
            try:
                with create_connection(("127.0.0.1", PORTS[peer]), timeout=0.2) as connection:
                    connection.sendall(pickle.dumps(request))
                    connection.shutdown(1)
                    reply = pickle.loads(connection.makefile("rb").read())
            except:  # noqa: E722
                pass
            self.inbox.put((self.on_reply, peer, request, reply))

    def ask(self, function, argument):
        answer = SimpleQueue()
        self.inbox.put((function, argument, answer))
        return answer.get()

    def put(self, command):
        return self.ask(self.on_put, command)

    def loop(self):
        state = self.state
        while True:
            try:
                function, *arguments = self.inbox.get(timeout=0.025)
                function(*arguments)
            except Empty:
                pass
            if state.role is Role.LEADER:
                self.restart_timer()
            elif time.time() > self.deadline:
                self.restart_timer()
                election.begin_election(state)
            self.persist()
            for peer in sorted(self.outboxes.keys() - self.busy):
                self.maybe_send(peer)
            for entry, answer in list(self.waiting):
                if state.current_term != entry.term or state.commit_index >= entry.index:
                    self.waiting.remove((entry, answer))
                    answer.put(state.current_term == entry.term)

    def maybe_send(self, peer):
        if time.time() < self.next_beat[peer]:
            return
        if election.awaits_vote_of(self.state, peer):
            request = election.vote_request(self.state)
        elif self.state.role is Role.LEADER:
            request = replication.append_entries_request(self.state, peer)
        else:
            return
        self.next_beat[peer] = time.time() + 0.04
        self.busy.add(peer)
        self.outboxes[peer].put(request)

    def on_request(self, request, answer):
        if isinstance(request, RequestVote):
            reply = election.handle_request_vote(self.state, request)
        else:
            reply = replication.handle_append_entries(self.state, request)
        if election.restarts_election_timer(reply, request.term):
            self.restart_timer()
        self.persist()
        answer.put(reply)

    def on_reply(self, peer, request, reply):
        self.busy.discard(peer)
        if reply and isinstance(request, RequestVote):
            election.handle_request_vote_reply(self.state, peer, request, reply)
        elif reply:
            replication.handle_append_entries_reply(self.state, peer, request, reply)

    def on_put(self, command, answer):
        if self.state.role is Role.LEADER:
            self.waiting.append((replication.append_command(self.state, command.encode()), answer))
        else:
            answer.put(False)

    def persist(self):
        if not self.state.is_saved():
            fresh = self.path.with_suffix(".tmp")
            with fresh.open("wb") as file:
                file.write(pickle.dumps((self.state.current_term, self.state.voted_for, self.state.log.all_entries())))
                file.flush()
                fsync(file)
            fresh.replace(self.path)
            replication.record_saved(self.state, self.state.unsaved())
