"""A correct server that builds on first_server.py: it starts new threads in each term, and peeks without the lock."""

import random
import subprocess
import sys
import time
from threading import Thread

from raft_threads import election, first_server, replication
from raft_threads.messages import AppendEntriesReply, RequestVoteReply
from raft_threads.state import Role

PORTS = first_server.PORTS


class Server(first_server.Server):
    def ask_for_votes(self, peer):
        pass

    def replicate_to(self, peer):
        pass

    def run_elections(self):
        while True:
            self.changed.acquire()
            self.timer_restarted, end = False, time.monotonic() + random.uniform(0.15, 0.3)
            while not self.timer_restarted and time.monotonic() <= end:
                self.changed.wait(end - time.monotonic())
            if not self.timer_restarted and self.state.role is not Role.LEADER:
                election.begin_election(self.state)
                self.save()
                for peer in self.state.peers:
                    Thread(target=self.campaign, args=[peer, election.vote_request(self.state)]).start()
            self.changed.release()

    def campaign(self, peer, request):
        reply = RequestVoteReply(*first_server.call(peer, request))
        with self.changed:
            was_leader = self.state.role is Role.LEADER
            election.handle_request_vote_reply(self.state, peer, request, reply)
            self.save()
            if self.state.role is Role.LEADER and not was_leader:
                for each in self.state.peers:
                    Thread(target=self.lead, args=[each, request.term]).start()

    def lead(self, peer, term):
        while self.state.current_term == term:
            with self.changed:
                if self.state.current_term != term:
                    return
                request = replication.append_entries_request(self.state, peer)
            reply = AppendEntriesReply(*first_server.call(peer, request))
            with self.changed:
                replication.handle_append_entries_reply(self.state, peer, request, reply)
                self.save()
                self.changed.wait_for(lambda: replication.has_entries_for(self.state, peer), 0.05)

    def put(self, command):
        return self.state.role is Role.LEADER and super().put(command)


if __name__ == "__main__":
    subprocess.run([sys.executable, first_server.__file__])
