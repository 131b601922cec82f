"""A correct server: subclassed threads, several conditions on one lock, lasting connections, and a disk thread.

It releases the lock while it writes, and a leader sends entries before its own disk has them (Diss. §10.2.1).
"""

import logging
import os
import random
import socket
import socketserver
import threading
import time
from dataclasses import dataclass

from raft_threads import election, replication
from raft_threads.first_server import from_line, to_line
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.state import Role, State

PORTS = {"s1": 4201, "s2": 4202, "s3": 4203}
log = logging.getLogger(__name__)


@dataclass
class Times:
    heartbeat: float = 0.1
    election: float = 0.4


class Peer(threading.Thread):
    def __init__(self, raft, peer):
        super().__init__(daemon=True)
        self.raft, self.peer, self.file = raft, peer, None
        self.line_lock = threading.Lock()

    def exchange(self, request):
        with self.line_lock:
            try:
                if self.file is None:
                    with socket.create_connection(("127.0.0.1", PORTS[self.peer]), 0.25) as connection:
                        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                        self.file = connection.makefile("rw", encoding="utf-8")
                print(to_line([type(request).__name__, request]).decode(), end="", file=self.file, flush=True)
                return from_line(self.file.readline())
            except OSError, ValueError:
                self.file = None
                time.sleep(0.02)

    def run(self):
        raft, state = self.raft, self.raft.state
        while True:
            with raft.work:
                while not (
                    state.role is Role.LEADER or (election.awaits_vote_of(state, self.peer) and state.is_saved())
                ):
                    raft.work.wait()
                leads = state.role is Role.LEADER
                request = (
                    replication.append_entries_request(state, self.peer) if leads else election.vote_request(state)
                )
            fields = self.exchange(request)
            if fields is None:
                continue
            with raft.lock:
                if leads:
                    replication.handle_append_entries_reply(state, self.peer, request, AppendEntriesReply(*fields))
                else:
                    election.handle_request_vote_reply(state, self.peer, request, RequestVoteReply(*fields))
                raft.announce()
                if leads and state.role is Role.LEADER and not replication.has_entries_for(state, self.peer):
                    raft.work.wait_for(lambda: replication.has_entries_for(state, self.peer), Times().heartbeat)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while line := self.rfile.readline():
            self.wfile.write(to_line(self.server.dispatch(*from_line(line))))


class Server(socketserver.ThreadingTCPServer):
    def __init__(self, name):
        super().__init__(("127.0.0.1", PORTS[name]), Handler)
        self.lock = threading.RLock()
        self.work, self.progress = threading.Condition(self.lock), threading.Condition(self.lock)
        self.state = State(id=name, servers=PORTS)
        self.fd = os.open(os.path.expanduser(f"~/raft-{name}.log"), os.O_RDWR | os.O_CREAT | os.O_APPEND)
        for line in os.read(self.fd, 1 << 24).splitlines():
            self.state.current_term, self.state.voted_for, entries = from_line(line)
            replication.delete_conflicting_entries(self.state.log, entries)
            replication.append_new_entries(self.state.log, entries)
        replication.record_saved(self.state, self.state.unsaved())
        self.heard = time.monotonic()
        for target in (self.serve_forever, self.write, self.tick):
            threading.Thread(target=target, daemon=True).start()
        for peer in self.state.peers:
            Peer(self, peer).start()

    def announce(self):
        with self.lock:
            self.work.notify_all()
            self.progress.notify_all()

    def write(self):
        while True:
            with self.work:
                self.work.wait_for(lambda: not self.state.is_saved())
                unsaved = self.state.unsaved()
                line = to_line([self.state.current_term, self.state.voted_for, unsaved.entries])
            os.write(self.fd, line)
            os.fsync(self.fd)
            with self.lock:
                replication.record_saved(self.state, unsaved)
                self.announce()

    def tick(self):
        while True:
            began = time.monotonic()
            time.sleep(Times().election * (1 + random.random()))
            with self.lock:
                if self.heard <= began and self.state.role is not Role.LEADER:
                    election.begin_election(self.state)
                    log.info("%s in %s", self.state, threading.current_thread().name)
                    self.announce()

    def dispatch(self, kind, fields):
        self.lock.acquire()
        try:
            if kind == "RequestVote":
                reply = election.handle_request_vote(self.state, RequestVote(*fields))
            else:
                reply = replication.handle_append_entries(self.state, AppendEntries(*fields))
            if election.restarts_election_timer(reply, fields[0]):
                self.heard = time.monotonic()
            self.announce()
            self.progress.wait_for(self.state.is_saved)
            return reply if reply.term == self.state.current_term else type(reply)(self.state.current_term, False)
        finally:
            self.lock.release()

    def put(self, command):
        with self.progress:
            if self.state.role is not Role.LEADER:
                return False
            entry = replication.append_command(self.state, command.encode())
            self.announce()
            while self.state.commit_index < entry.index:
                self.progress.wait()
            return self.state.log.term_at(entry.index) == entry.term
