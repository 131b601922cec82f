"""A correct server: a Timer for elections, a thread for each vote, an Event for each put, and an atomic rename."""

import os
import pickle
import socket
import socketserver
import struct
import threading as th
from random import uniform

from raft_threads import election, replication
from raft_threads.messages import RequestVote
from raft_threads.state import Role, State

PORTS = {"a": 4001, "b": 4002, "c": 4003}


def send(sock, value):
    data = pickle.dumps(value)
    sock.sendall(struct.pack("!I", len(data)) + data)


def receive(sock):
    def exactly(size):
        data = b""
        while len(data) < size:
            chunk = sock.recv(size - len(data))
            if not chunk:
                raise ConnectionError("closed")
            data += chunk
        return data

    return pickle.loads(exactly(*struct.unpack("!I", exactly(4))))


def rpc(peer, request):
    sock = socket.socket(socket.AF_INET, socket.SOCK_STREAM)
    sock.settimeout(0.1)
    try:
        sock.connect(("localhost", PORTS[peer]))
        send(sock, request)
        return receive(sock)
    except TimeoutError, ConnectionError:
        return None
    finally:
        sock.close()


class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        send(self.request, self.server.raft.on_request(receive(self.request)))


class Listener(socketserver.ThreadingMixIn, socketserver.TCPServer):
    allow_reuse_address = True


class Server:
    def __init__(self, name):
        self.mu = th.Lock()
        self.state = State(id=name, servers=PORTS)
        self.path = os.path.join("data", name + ".pickle")
        os.makedirs("data", exist_ok=True)
        if os.path.exists(self.path):
            with open(self.path, "rb") as file:
                self.state.current_term, self.state.voted_for, entries = pickle.load(file)
            replication.append_new_entries(self.state.log, entries)
            replication.record_saved(self.state, self.state.unsaved())
        self.timer, self.generation, self.pending = None, 0, []
        self.kick = {peer: th.Event() for peer in self.state.peers}
        listener = Listener(("", PORTS[name]), Handler)
        listener.raft = self
        th.Thread(target=listener.serve_forever).start()
        for peer in self.kick:
            th.Thread(target=self.heartbeats, kwargs={"peer": peer}, name=f"beat-{peer}").start()
        with self.mu:
            self.reset_timer()

    def reset_timer(self):
        if self.timer:
            self.timer.cancel()
        self.generation += 1
        self.timer = th.Timer(uniform(0.2, 0.4), self.on_timeout, [self.generation])
        self.timer.daemon = True
        self.timer.start()

    def on_timeout(self, generation):
        with self.mu:
            if generation != self.generation:
                return
            self.reset_timer()
            if self.state.role is Role.LEADER:
                return
            election.begin_election(self.state)
            self.settle()
            request = election.vote_request(self.state)
        for peer in self.kick:
            th.Thread(target=self.canvass, args=(peer, request)).start()

    def canvass(self, peer, request):
        reply = rpc(peer, request)
        if reply:
            with self.mu:
                election.handle_request_vote_reply(self.state, peer, request, reply)
                self.settle()
            self.kick[peer].set()

    def heartbeats(self, peer):
        while True:
            self.kick[peer].wait(0.06)
            self.kick[peer].clear()
            with self.mu:
                if self.state.role is not Role.LEADER:
                    continue
                request = replication.append_entries_request(self.state, peer)
            reply = rpc(peer, request)
            if reply:
                with self.mu:
                    replication.handle_append_entries_reply(self.state, peer, request, reply)
                    self.settle()

    def on_request(self, request):
        handle = election.handle_request_vote if isinstance(request, RequestVote) else replication.handle_append_entries
        with self.mu:
            reply = handle(self.state, request)
            if election.restarts_election_timer(reply, request.term):
                self.reset_timer()
            self.settle()
        return reply

    def settle(self):
        state = self.state
        if not state.is_saved():
            with open(self.path + ".new", "wb") as file:
                pickle.dump((state.current_term, state.voted_for, state.log.all_entries()), file)
                file.flush()
                os.fsync(file.fileno())
            os.replace(self.path + ".new", self.path)
            replication.record_saved(state, state.unsaved())
        for entry, done in self.pending:
            if state.commit_index >= entry.index or state.current_term != entry.term:
                done.set()
        self.pending = [each for each in self.pending if not each[1].is_set()]

    def put(self, command):
        done = th.Event()
        with self.mu:
            if self.state.role is not Role.LEADER:
                return False
            entry = replication.append_command(self.state, command.encode())
            self.pending.append((entry, done))
            self.settle()
        for event in self.kick.values():
            event.set()
        done.wait()
        with self.mu:
            return self.state.commit_index >= entry.index and self.state.log.term_at(entry.index) == entry.term
