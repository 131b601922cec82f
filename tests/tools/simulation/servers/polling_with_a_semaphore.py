"""A correct server for five: a Semaphore as its lock, no condition, and a new thread for each RPC. It polls."""

import json
import os
import random
import select
import socket
import tempfile
from contextlib import contextmanager
from datetime import datetime, timedelta
from threading import Semaphore, Thread
from time import sleep

from raft_threads import election, messages, replication
from raft_threads.log import LogEntry
from raft_threads.state import Role, State

PORTS = {f"node{number}": 4300 + number for number in range(5)}


def dumps(value):
    return json.dumps(value, default=lambda entry: {"line": entry.line.decode()}) + "\n"


def loads(text):
    return json.loads(text, object_hook=lambda found: LogEntry.from_line(found["line"].encode()))


class Server:
    def __init__(self, name):
        self.mutex, self.name, self.state = Semaphore(1), name, State(id=name, servers=PORTS)
        try:
            with open(f"{name}.json", encoding="utf-8") as file:
                self.state.current_term, self.state.voted_for, entries = loads(file.read())
            replication.append_new_entries(self.state.log, entries)
            replication.record_saved(self.state, self.state.unsaved())
        except FileNotFoundError:
            print(name, "starts for the first time")
        self.postpone()
        Thread(target=self.serve).start()
        Thread(target=self.ticker).start()

    @contextmanager
    def locked(self):
        with self.mutex:
            yield self.state
            if not self.state.is_saved():
                descriptor, path = tempfile.mkstemp(dir=".")
                with os.fdopen(descriptor, "w", encoding="utf-8") as file:
                    file.write(dumps([self.state.current_term, self.state.voted_for, self.state.log.all_entries()]))
                    file.flush()
                    os.fsync(descriptor)
                os.rename(path, f"{self.name}.json")
                replication.record_saved(self.state, self.state.unsaved())

    def postpone(self):
        self.deadline = datetime.now() + timedelta(milliseconds=random.randint(300, 600))

    def serve(self):
        listener = socket.socket()
        listener.bind(("0.0.0.0", PORTS[self.name]))
        listener.listen(16)
        clients = []
        while True:
            for ready in select.select([listener, *clients], [], [])[0]:
                if ready is listener:
                    clients.append(listener.accept()[0])
                    continue
                clients.remove(ready)
                with ready, ready.makefile(encoding="utf-8") as file:
                    if line := file.readline():
                        ready.send(dumps(self.respond(*loads(line))).encode())

    def respond(self, kind, fields):
        rule = election.handle_request_vote if kind == "RequestVote" else replication.handle_append_entries
        with self.locked() as state:
            reply = rule(state, getattr(messages, kind)(*fields))
            if election.restarts_election_timer(reply, fields[0]):
                self.postpone()
        return reply

    def ticker(self):
        while True:
            sleep(0.07)
            requests = {}
            with self.locked() as state:
                if state.role is Role.LEADER:
                    self.postpone()
                    requests = {peer: replication.append_entries_request(state, peer) for peer in state.peers}
                elif datetime.now() >= self.deadline:
                    self.postpone()
                    election.begin_election(state)
                    requests = dict.fromkeys(state.peers, election.vote_request(state))
            for peer, request in requests.items():
                Thread(target=self.send, args=(peer, request)).start()

    def send(self, peer, request):
        kind = type(request).__name__
        connection = socket.create_connection(("127.0.0.1", PORTS[peer]), 1)  # an error ends this thread
        connection.sendall(dumps([kind, request]).encode())
        reply = getattr(messages, kind + "Reply")(*loads(connection.makefile(encoding="utf-8").readline()))
        rule = election.handle_request_vote_reply if kind == "RequestVote" else replication.handle_append_entries_reply
        with self.locked() as state:
            rule(state, peer, request, reply)

    def put(self, command):
        with self.locked() as state:
            if state.role is not Role.LEADER:
                return False
            entry = replication.append_command(state, json.dumps({"command": command}).encode())
        for _ in range(20):
            sleep(0.05)
            with self.locked() as state:
                if state.commit_index >= entry.index:
                    return state.log.term_at(entry.index) == entry.term
        return False
