"""docs/my_raft.py with a mistake planted, or written in another sound way; and `check-raft` on such programs."""

import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from processes import ROOT, command_line, environment


class Variant(NamedTuple):
    """What to replace in the program, the first rule that `check-raft` must then name, and its options."""

    changes: dict[str, str]
    rule: str = ""
    options: str = ""


NO_STATES = {"print(json.dumps(state), file=sys.stderr, flush=True)": "pass"}
SECOND_VOTE = {" and self.voted_for in (None, sender)": ""}
VOTE_NOT_NOTED = {"            self.voted_for = sender\n": ""}
NO_FLUSH = {"print(json.dumps(message), flush=True)": "print(json.dumps(message))"}
NOTHING_SAVED = {"if self.file.exists():": "if False:"}
STAYS_LEADER = {'None, "follower"\n': 'None, self.role if self.role == "leader" else "follower"\n'}
LEADS = '        elif self.role == "leader":'
ANSWERS = 'if self.role == "leader" and term == self.current_term:'
HAS_COMMITTED = 'self.log[self.commit_index]["term"] == self.current_term'


def reads_its_store(when: str) -> dict[str, str]:
    """Return the changes with which a server answers a read at once, `when` this is true."""
    reads = f'        elif body["type"] == "read" and {when}:\n            self.apply(-1, sender, body)\n'
    return {LEADS: reads + LEADS, ANSWERS: f"if term < 0 or {ANSWERS[3:]}"}


APPENDS = "for index, entry in"
MISTAKES = {
    "a second vote": Variant(SECOND_VOTE, "F2.RequestVote.2.1"),
    "an older log elected": Variant({" and is_up_to_date": ""}, "F2.RequestVote.2.2"),
    "entries of old terms counted": Variant({' and self.log[n]["term"] == self.current_term': ""}, "F2.Leaders.4"),
    "entries deleted without a conflict": Variant(
        {APPENDS: f"del self.log[prev_log_index + 1 :]\n            {APPENDS}"}, "F2.AppendEntries.3"
    ),
    "a stale read": Variant(reads_its_store(f'self.role == "leader" and {HAS_COMMITTED}'), "S8.8"),
    "nothing saved": Variant(NOTHING_SAVED, "F2.State.1", "--kill"),
    "a second vote, and no states": Variant({**SECOND_VOTE, **NO_STATES}, "F2.RequestVote.2.1"),
    "a vote not noted, and no states": Variant({**VOTE_NOT_NOTED, **NO_STATES}, "F2.RequestVote.2.1"),
}
MORE_MISTAKES = {
    "nothing saved, and no states": Variant({**NOTHING_SAVED, **NO_STATES}, "F2.State.1", "--kill"),
    "a leader does not step down": Variant(STAYS_LEADER, "F2.AllServers.2"),
    "a leader does not step down, and no states": Variant({**STAYS_LEADER, **NO_STATES}, "F2.AllServers.2"),
    "a reply counted twice": Variant(
        {
            "matches=matches)": "matches=matches, count=len(entries))",
            "success, matches):": "success, matches, count):",
            "max(self.match_index[sender], matches)": "max(self.match_index[sender] + count, matches)",
            "if n > self": "if len(self.log) > n > self",
        },
        "F2.State.7",
    ),
    "two of five are a majority": Variant({"[len(self.others) // 2]": "[-2]"}, "F2.Leaders.4", "--servers 5"),
}
REFUSES = 'self.send(sender, "error", code=11, in_reply_to=body["msg_id"])'
# A follower asks the leader itself, passes the answer on, and asks again after half a second without one.
FORWARDS = {
    "if state != self.shown:": "if False:",  # saving the long logs would take most of the time
    "self.shown = [], None": "self.shown, self.leader, self.asked = [], None, None, {}",
    'self.role = "follower"\n': 'self.role, self.leader = "follower", sender\n',
    'if "term" in body:': """for name, (due, client, request) in self.asked.items():
            if time.monotonic() > due and self.leader:
                self.asked[name] = time.monotonic() + 0.5, client, request
                self.outbox.append({"src": self.id, "dest": self.leader, "body": {**request, "msg_id": name}})
        if "in_reply_to" in body:
            if body["in_reply_to"] in self.asked and body.get("code") != 11:
                _, client, request = self.asked.pop(body["in_reply_to"])
                self.send(client, **{**body, "in_reply_to": request["msg_id"]})
        elif self.role != "leader" and sender[0] == "c":
            self.asked[f"{sender}/{body['msg_id']}"] = 0, sender, body
        elif "term" in body:""",
}
REMEMBERS_ANSWERS = {
    'if type != "write" and key': """name = request["msg_id"] if client[0] == "n" else (client, request["msg_id"])
        if name in self.store:
            answer = self.store[name]
        elif type != "write" and key""",
    ANSWERS: f"self.store[name] = answer\n        {ANSWERS}",
}
FILLS_THE_GAP = 'self.log += [{**entries[0], "term": 1} for _ in range(len(self.log), prev_log_index + 1)]'
# These need held messages or particular requests to show.
SUBTLE_MISTAKES = {
    "a command applied twice": Variant(FORWARDS, "S8.5"),
    "votes of an old term counted": Variant(
        {'term == self.current_term and self.role == "candidate"': 'self.role == "candidate"'}, "F2.Candidates.2"
    ),
    "no consistency check": Variant(
        {"and has_prev": "and (has_prev or bool(entries))", APPENDS: f"{FILLS_THE_GAP}\n            {APPENDS}"},
        "F2.AppendEntries.2",
    ),
    "entries appended twice": Variant(
        {"if index == len(self.log) or": "if self.log.append(entry) or"}, "F2.AppendEntries.4"
    ),
    "a cas that always fails": Variant({'self.store[key] != request["from"]': "True"}, "F2.AllServers.1"),
    "0 taken for an absent key": Variant({"key not in self.store": "not self.store.get(key)"}, "F2.AllServers.1"),
}
UNKNOWN_RPCS = {"request_vote": "elect", "append_entries": "copy"}
# By the words that must be in the report.
WRONG_ANSWERS = {
    "as a follower.": Variant(reads_its_store('self.role == "follower"'), "S8.2"),
    "before a majority had confirmed an entry of that term": Variant(
        reads_its_store(f'self.role == "leader" and not {HAS_COMMITTED}'), "S8.6"
    ),
    "already led term": MISTAKES["a stale read"],
    "The messages don't show its role": Variant(
        {**reads_its_store('self.role == "follower" and self.store'), **UNKNOWN_RPCS},
        "F2.Leaders.2",
    ),
}
COUNTS_OLD_REPLIES = Variant(
    {
        'term == self.current_term and self.role == "leader":': 'self.role == "leader":',
        "= matches + 1": "= min(matches + 1, len(self.log))",
    },
    "F2.Leaders.4",
    "--servers 5",
)
REPLIES = 'self.send(sender, "append_entries_reply"'
# For these, `rule` is what the explanation must say.
STALLS = {
    "a rejected vote restarts the timer": Variant(
        {
            "= sender\n            self.reset_timer()": "= sender\n        self.reset_timer()",
            # With a new random timeout each time, the other server would soon be first.
            "random.uniform(0.15, 0.3)": "0.3 + 0.1 * int(self.id[1:]) ** 2",
        },
        " itself.\n   Does a rejected RequestVote restart its timer? (F2.Followers.2)",
    ),
    "a leader does not count itself": Variant(
        {"sorted([len(self.log) - 1, *": "sorted([0, *"}, "Does the leader count itself? (F2.Leaders.4)"
    ),
    "next_index never goes back": Variant(
        {"= matches + 1": "= max(self.next_index[sender], matches + 1)"},
        "Does the leader move next_index back after a rejection? (F2.Leaders.3.2)",
    ),
    "a thread dies": Variant({"self.current_term += 1": "self.current_term += {0: 1}[self.current_term]"}, "a thread"),
    "an answer is never sent": Variant({ANSWERS: "if False:"}, "answer the client that waits for it? (F2.Leaders.2"),
    "a rejection is never sent": Variant(
        {REPLIES: f"success and {REPLIES}"}, "does it skip the reply when it rejects entries? (F2.Followers.1"
    ),
    "an old leader restarts the timer": Variant(
        {'"follower"\n            self.reset_timer()': '"follower"\n        self.reset_timer()'},
        "Does a rejected AppendEntries restart the timer? (F2.Followers.2)",
    ),
}
INDEXES_BY_NUMBER = {"        self.file = Path(": "        node_ids[int(node_id[1:])]\n        self.file = Path("}
SOUND = {
    "five servers forward and retry": Variant({**FORWARDS, **REMEMBERS_ANSWERS, **NO_STATES}, options="--servers 5"),
    "one server": Variant({}, options="--kill --servers 1"),
    "an array by server number": Variant(INDEXES_BY_NUMBER, options="--from-n0"),
    "as it is": Variant({}, options="--kill"),
    "four servers": Variant({}, options="--servers 4"),
    "five servers": Variant({}, options="--kill --servers 5"),
    "no states": Variant(NO_STATES, options="--kill"),
    "never meant to restart": Variant(NOTHING_SAVED),
    "timeouts of 2 to 4 s": Variant({"uniform(0.15, 0.3)": "uniform(2, 4)"}, options="--time 25"),
    "unknown messages": Variant({**UNKNOWN_RPCS, **NO_STATES}, options="--kill"),
    "requests are forwarded": Variant(
        {REFUSES: 'self.outbox.append({"src": sender, "dest": random.choice(self.others), "body": body})'},
        options="--kill",
    ),
    "indexes from 0": Variant(
        {
            "=self.commit_index, last_applied=self.last_applied": "=self.commit_index - 1",
            "first_index=1, ": "",
            "dict(self.match_index)": "{name: index - 1 for name, index in self.match_index.items()}",
        },
        options="--kill",
    ),
}
SENDS = '        self.outbox.append({"src": self.id'
RECEIVES = '        if body.get("term", 0) >'


def on_the_wire(**shifts: int) -> dict[str, str]:
    """Return the changes that add these numbers to fields in messages, and subtract them on arrival."""
    shift = "        {0}.update({{name: {0}[name] {1} by for name, by in {2}.items() if name in {0}}})\n"
    return {SENDS: shift.format("fields", "+", shifts) + SENDS, RECEIVES: shift.format("body", "-", shifts) + RECEIVES}


# As with Go's `omitempty`: servers leave out 0, false and empty lists, and take what is missing for those.
OMITS_EMPTY = {
    SENDS: '        fields = {name: each for name, each in fields.items() if each or to[0] == "c"}\n' + SENDS,
    "last_log_index, last_log_term):": "last_log_index=0, last_log_term=0):",
    "vote_granted):": "vote_granted=False):",
    "index, prev_log_term, entries, leader_commit):": "index=0, prev_log_term=0, entries=(), leader_commit=0):",
    "success, matches):": "success=False, matches=0):",
}
ELECTED = "                self.match_index = dict.fromkeys(self.others, 0)\n"
NO_OP = 'self.log.append({"term": self.current_term, "client": "c0", "request": dict(type="read", key=0, msg_id=0)})'
NEXT_INDEX = "self.next_index = dict"
# Sound programs whose messages look different.
DIALECTS = {
    "empty fields are left out": OMITS_EMPTY,
    "all indexes from 0": on_the_wire(prev_log_index=-1, last_log_index=-1, leader_commit=-1),
    "all indexes from 2": on_the_wire(prev_log_index=1, last_log_index=1, leader_commit=1),
    "lengths in RequestVote": on_the_wire(last_log_index=1),
    "leader_commit counts entries": on_the_wire(prev_log_index=-1, last_log_index=-1),
    "a no-op after next_index is set": {ELECTED: f"{ELECTED}                {NO_OP}\n"},
    "a no-op before next_index is set": {NEXT_INDEX: f"{NO_OP}\n                {NEXT_INDEX}"},
    "two entries at a time": {"self.log[prev + 1 :]": "self.log[prev + 1 : prev + 3]"},
    "a follower is told only its own commits": {
        "leader_commit=self.commit_index": "leader_commit=min(self.commit_index, self.match_index[other])"
    },
    "a conflict at prev_log_index is deleted at once": {
        "        if success:\n            for": """        if term == self.current_term and not has_prev:
            del self.log[prev_log_index:]
        if success:
            for"""
    },
    "an entry on all servers is committed": {
        'and self.log[n]["term"] == self.current_term': """and (
                self.log[n]["term"] == self.current_term or min(self.match_index.values()) >= n)"""
    },
}

# The clock of Maelstrom's tutorial: elections after 2 to 4 s, a heartbeat a second, and new entries every 50 ms. A
# leader steps down after 2 s without a reply.
SLOW_SERVER = """
class Server(Server):
    def __init__(self, node_id, node_ids):
        super().__init__(node_id, node_ids)
        self.heard, self.sent = 0, {}

    def time_out(self):
        now = time.monotonic()
        if self.role != "leader":
            self.sent = dict.fromkeys(self.others, -1)
        elif now > self.heard + 2:
            self.role = "follower"
            return self.reset_timer()
        super().time_out()
        requests = [each["dest"] for each in self.outbox if each["body"]["type"] == "append_entries"]
        self.sent.update(dict.fromkeys(RESTARTED, now))

    def send(self, to, type, **fields):
        if type != "append_entries" or fields["entries"] or time.monotonic() > self.sent[to] + 1:
            super().send(to, type, **fields)

    def receive(self, sender, body):
        if body["type"].endswith("_reply"):
            self.heard = time.monotonic()
        super().receive(sender, body)


"""
# Whose heartbeat timers start again when the leader has sent `requests`.
HEARTBEAT_TIMERS = {"one for all followers": "self.others if requests else []", "one for each follower": "requests"}


def slow_raft(timers: str, variant: Variant) -> Variant:
    """Return the variant with that clock, and with these heartbeat timers. It neither prints nor saves its state."""
    changes = {
        "if state != self.shown:": "if False:",
        "uniform(0.15, 0.3)": "uniform(2, 4)",
        "def watch_timer": SLOW_SERVER.replace("RESTARTED", HEARTBEAT_TIMERS[timers]) + "def watch_timer",
    }
    return variant._replace(changes={**variant.changes, **changes})


def check_raft(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run the command in `folder`."""
    command = command_line("check-raft", *arguments)
    return subprocess.run(command, cwd=folder, env=environment(), capture_output=True, text=True)


def without_states(variant: Variant) -> Variant:
    """Return the same program without its print."""
    return variant._replace(changes={**variant.changes, **NO_STATES})


def program_of(variant: Variant) -> str:
    """Return the text of the program."""
    program = (ROOT / "docs" / "my_raft.py").read_text("utf-8")
    for old, new in variant.changes.items():
        assert old in program, old
        program = program.replace(old, new)
    return program


def check_variant(variant: Variant, folder: Path, *options: str) -> subprocess.CompletedProcess[str]:
    """Write the variant into `folder`, and run the command on it."""
    (folder / "my_raft.py").write_text(program_of(variant), "utf-8")
    return check_raft(folder, *variant.options.split(), *options, sys.executable, "-S", "my_raft.py")


def rule_named(output: str) -> str:
    """Return the first rule that the command has named; nothing if it has named none."""
    return "".join(re.findall(r"Read again:\s+(\S+)", output))
