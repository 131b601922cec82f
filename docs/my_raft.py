"""A Raft server to begin with, in the names of Figure 2. Each line on standard input and output is a message."""

import json
import os
import random
import sys
import threading
import time
from pathlib import Path


class Server:
    def __init__(self, node_id, node_ids):
        self.id, self.others = node_id, [each for each in node_ids if each != node_id]
        self.file = Path(os.environ.get("RAFT_FOLDER", "."), f"{node_id}.json")
        self.current_term, self.voted_for, self.log = 0, None, [{"term": 0}]  # the first real entry has index 1
        if self.file.exists():
            self.current_term, self.voted_for, self.log = json.loads(self.file.read_text())
        self.role, self.commit_index, self.last_applied = "follower", 0, 0
        self.next_index, self.match_index, self.votes, self.store = {}, {}, set(), {}
        self.outbox, self.shown = [], None
        self.reset_timer()

    def send(self, to, type, **fields):
        self.outbox.append({"src": self.id, "dest": to, "body": {"type": type, **fields}})

    def end_step(self):
        """Save the state, print it for check-raft, and only then let the messages leave."""
        state = {"server": self.id, "term": self.current_term, "role": self.role, "voted_for": self.voted_for}
        state.update(log=[entry["term"] for entry in self.log[1:]], first_index=1, match_index=dict(self.match_index))
        state.update(commit_index=self.commit_index, last_applied=self.last_applied)
        if state != self.shown:
            self.file.with_suffix(".new").write_text(json.dumps([self.current_term, self.voted_for, self.log]))
            self.file.with_suffix(".new").replace(self.file)  # enough for kill -9; a power failure needs fsync
            print(json.dumps(state), file=sys.stderr, flush=True)
        for message in self.outbox:
            print(json.dumps(message), flush=True)
        self.outbox, self.shown = [], state

    def reset_timer(self):
        self.deadline = time.monotonic() + (0.05 if self.role == "leader" else random.uniform(0.15, 0.3))

    def time_out(self):
        if self.role == "leader":
            for other in self.others:
                prev = self.next_index[other] - 1
                fields = dict(prev_log_index=prev, prev_log_term=self.log[prev]["term"], entries=self.log[prev + 1 :])
                self.send(other, "append_entries", term=self.current_term, leader_commit=self.commit_index, **fields)
        else:
            self.current_term += 1
            self.role, self.voted_for, self.votes = "candidate", self.id, {self.id}
            for other in self.others:
                fields = dict(last_log_index=len(self.log) - 1, last_log_term=self.log[-1]["term"])
                self.send(other, "request_vote", term=self.current_term, **fields)
            if not self.others:  # a single server is its own majority
                self.role = "leader"
        self.reset_timer()

    def receive(self, sender, body):
        if body.get("term", 0) > self.current_term:
            self.current_term, self.voted_for, self.role = body["term"], None, "follower"
        if "term" in body:  # from a server: the type names one of the four methods below
            getattr(self, body.pop("type"))(sender, **body)
        elif self.role == "leader":  # reads go through the log, too (§8)
            self.log.append({"term": self.current_term, "client": sender, "request": body})
            if not self.others:
                self.commit_index = len(self.log) - 1
        else:
            self.send(sender, "error", code=11, in_reply_to=body["msg_id"])
        if self.last_applied < self.commit_index:
            self.end_step()  # print the new commit_index first, because applying a wrong entry may end the program
        while self.last_applied < self.commit_index:
            self.last_applied += 1
            self.apply(**self.log[self.last_applied])

    def request_vote(self, sender, term, last_log_index, last_log_term):
        is_up_to_date = (last_log_term, last_log_index) >= (self.log[-1]["term"], len(self.log) - 1)
        granted = term == self.current_term and self.voted_for in (None, sender) and is_up_to_date
        if granted:
            self.voted_for = sender
            self.reset_timer()
        self.send(sender, "request_vote_reply", term=self.current_term, vote_granted=granted)

    def request_vote_reply(self, sender, term, vote_granted):
        if term == self.current_term and self.role == "candidate" and vote_granted:
            self.votes.add(sender)
            if 2 * len(self.votes) > len(self.others) + 1:
                self.role = "leader"
                self.next_index = dict.fromkeys(self.others, len(self.log))
                self.match_index = dict.fromkeys(self.others, 0)
                self.time_out()

    def append_entries(self, sender, term, prev_log_index, prev_log_term, entries, leader_commit):
        if term == self.current_term:
            self.role = "follower"
            self.reset_timer()
        has_prev = prev_log_index < len(self.log) and self.log[prev_log_index]["term"] == prev_log_term
        success = term == self.current_term and has_prev
        if success:
            for index, entry in enumerate(entries, prev_log_index + 1):
                if index == len(self.log) or self.log[index]["term"] != entry["term"]:
                    self.log[index:] = [entry]
            self.commit_index = max(self.commit_index, min(leader_commit, prev_log_index + len(entries)))
        matches = prev_log_index + len(entries) if success else self.commit_index  # the leader continues from there
        self.send(sender, "append_entries_reply", term=self.current_term, success=success, matches=matches)

    def append_entries_reply(self, sender, term, success, matches):
        if term == self.current_term and self.role == "leader":
            self.next_index[sender] = matches + 1
            if success:
                self.match_index[sender] = max(self.match_index[sender], matches)
            n = sorted([len(self.log) - 1, *self.match_index.values()])[len(self.others) // 2]
            if n > self.commit_index and self.log[n]["term"] == self.current_term:
                self.commit_index = n

    def apply(self, term, client, request):
        key, type = request["key"], request["type"]
        answer = {"type": f"{type}_ok"}
        if type != "write" and key not in self.store:
            answer = {"type": "error", "code": 20}
        elif type == "cas" and self.store[key] != request["from"]:
            answer = {"type": "error", "code": 22}
        elif type == "read":
            answer["value"] = self.store[key]
        else:
            self.store[key] = request["value" if type == "write" else "to"]
        if self.role == "leader" and term == self.current_term:
            self.send(client, in_reply_to=request["msg_id"], **answer)


def watch_timer():
    while True:
        with lock:
            if time.monotonic() >= server.deadline:
                server.time_out()
                server.end_step()
        time.sleep(0.01)


init = json.loads(input())
server, lock = Server(init["body"]["node_id"], init["body"]["node_ids"]), threading.Lock()
server.send(init["src"], "init_ok", in_reply_to=init["body"]["msg_id"])
server.end_step()
threading.Thread(target=watch_timer, daemon=True).start()
for message in map(json.loads, sys.stdin):
    with lock:
        server.receive(message["src"], message["body"])
        server.end_step()
