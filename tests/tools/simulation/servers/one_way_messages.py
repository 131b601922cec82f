"""A correct server that never reads from a connection that it has opened: a reply is a message of its own.

Its connections last, so only a failed `sendall` tells it that a peer has crashed.
"""

import socket
import time
from queue import Queue
from socketserver import StreamRequestHandler
from threading import Thread

from raft_threads import election, first_server, replication
from raft_threads.first_server import TIMING, from_line, to_line
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.state import Role

PORTS = first_server.PORTS


class Server(first_server.Server):
    def __init__(self, name):
        self.outboxes = {peer: Queue() for peer in PORTS if peer != name}
        super().__init__(name)
        for peer in self.outboxes:
            Thread(target=self.send_to, args=[peer], daemon=True).start()

    def finish_request(self, connection, address):
        Messages(connection, address, self)

    def send_to(self, peer):
        connection = None
        while True:
            line = to_line([self.state.id, *self.outboxes[peer].get()])
            try:
                connection = connection or socket.create_connection(("127.0.0.1", PORTS[peer]), 0.1)
                connection.sendall(line)
            except OSError:  # the next request makes up for it
                connection = None

    def ask_for_votes(self, peer):
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.state.is_saved() and election.awaits_vote_of(self.state, peer))
                self.outboxes[peer].put(("RequestVote", election.vote_request(self.state), None))
            time.sleep(TIMING.heartbeat_interval)

    def replicate_to(self, peer):
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.state.role is Role.LEADER)
                self.outboxes[peer].put(("AppendEntries", replication.append_entries_request(self.state, peer), None))
            time.sleep(TIMING.heartbeat_interval)

    def receive(self, peer, kind, request, reply):
        if reply is None:
            self.outboxes[peer].put((kind, request, self.answer(kind, request)))
            return
        with self.changed:
            if kind == "RequestVote":
                election.handle_request_vote_reply(self.state, peer, RequestVote(*request), RequestVoteReply(*reply))
            else:
                request, reply = AppendEntries(*request), AppendEntriesReply(*reply)
                replication.handle_append_entries_reply(self.state, peer, request, reply)
            self.save()


class Messages(StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.server.receive(*from_line(line))
