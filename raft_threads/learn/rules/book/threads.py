"""The seven rules of threads, which are not in the paper. Each is an edit of `first_server.py`, and a seed."""

from pathlib import Path
from typing import NamedTuple

from raft_threads.learn.simulation.one_file.rules import SAYS

FIRST_SERVER = Path(__file__).resolve().parents[3] / "first_server.py"
HEADING = "The rules of threads, which are not in the paper"
APART = "(threads, not in the paper)"
CHAPTER = "companion/threads-and-locks.md"


class ThreadRule(NamedTuple):
    """A rule of threads, and the method of `first_server.Server` that shows it best.

    `edit` breaks it: each key is a text of the file, and its value replaces that. `does` says what the server does
    then, and `loses` names the property that is violated.

    The run of `seed` ends with a sentence that contains `shows`; `instead` says what the unedited file does.
    `step` stops in the line that contains `stop` when `when` is true, and prints `notice`.
    """

    id: str
    why: str
    method: str
    edit: dict[str, str]
    does: str
    loses: str
    seed: int
    shows: str
    instead: str
    stop: str
    when: str
    notice: str

    @property
    def says(self) -> str:
        """The rule itself."""
        return SAYS[self.id]

    def edited(self) -> str:
        """Return the text of `first_server.py` without the rule."""
        text = FIRST_SERVER.read_text(encoding="utf-8")
        for old, new in self.edit.items():
            text = text.replace(old, new)
        return text


T1 = ThreadRule(
    "T1",
    why="A rule reads and writes several fields, and another thread can run between any two of them.",
    method="answer",
    edit={
        'implementation"\n        with self.changed:': 'implementation"\n        if True:',
        "self.save()\n            return": "with self.changed:\n                self.save()\n            return",
    },
    does="`answer` calls the rules without the lock.",
    loses="One Vote per Term",
    seed=31,
    shows="voted_for changed",
    instead="A second request waits for the lock, and then sees the vote that the first one got.",
    stop="election.handle_request_vote(",
    when="self.state.current_term == fields[0] and self.state.voted_for not in (None, fields[1], self.state.id)",
    notice="A second candidate asks for this server's vote. `p self.state.voted_for, fields` shows that the vote of "
    "this term is taken. The lock made sure that the first request was complete before this one began.",
)
T2 = ThreadRule(
    "T2",
    why="What you have checked is only true until you release the lock.",
    method="put",
    edit={"return False\n": "return False\n        with self.changed:\n"},
    does="`put` releases the lock between its check and its append.",
    loses="Log Matching",
    seed=0,
    shows="no leader has created",
    instead="No thread can change the role between the check and the append, so only leaders create entries.",
    stop="replication.append_command(",
    when="True",
    notice="`put` has checked that this server leads. `p self.changed` shows that it still holds the lock, so the "
    "server still leads.",
)
T3 = ThreadRule(
    "T3",
    why="A server needs its lock to answer. If it holds the lock until a peer answers, both may wait forever.",
    method="ask_for_votes",
    edit={
        "reply = RequestVoteReply(*call(peer, request))  # without the lock, as this may take a while": (
            "    reply = RequestVoteReply(*call(peer, request))"
        )
    },
    does="`ask_for_votes` calls the peer inside `with`.",
    loses="Liveness",
    seed=1,
    shows="keeps its lock",
    instead="A candidate's lock is free while it waits, so it answers the other candidates.",
    stop="RequestVoteReply(*call(",
    when="True",
    notice="This candidate is about to call a peer. `p self.changed` shows that this thread does not hold the lock. "
    "Type `n`: other threads run until the reply arrives.",
)
T4 = ThreadRule(
    "T4",
    why="Other threads ran while the lock was free. A reply only says something about the request that it answers.",
    method="replicate_to",
    edit={
        "replication.handle_append_entries_reply(": "if self.state.role is Role.LEADER:\n"
        "                    request = replication.append_entries_request(self.state, peer)\n"
        "                replication.handle_append_entries_reply("
    },
    does="`replicate_to` applies a reply to the current log instead of the request that it sent.",
    loses="Commitment",
    seed=0,
    shows="commits entry",
    instead="The reply counts only for the entries in its request. An entry that came later needs another RPC.",
    stop="replication.handle_append_entries_reply(",
    when="reply.success and self.state.log.last_index > replication.last_new_index(request)",
    notice="The log has grown while this request was in flight: compare `p request` with `p self.state.log`. The "
    "peer's success says nothing about the new entry.",
)
T5 = ThreadRule(
    "T5",
    why="A notification only says that something has changed. It may not be the change that this thread waits for.",
    method="put",
    edit={"while self.state.commit_index <": "if self.state.commit_index <"},
    does="`put` waits once, with `if` instead of `while`.",
    loses="Linearizability",
    seed=0,
    shows="returns True",
    instead="`put` wakes up, finds that its entry is not committed yet, and waits again.",
    stop="self.changed.wait()",
    when="entry.index > self.state.commit_index + 1",
    notice="`put` is about to wait, and an earlier entry is not committed yet either. Type `n`, and then "
    "`p entry.index, self.state.commit_index`: the thread has woken up, but its entry may not be committed.",
)
T6 = ThreadRule(
    "T6",
    why="The threads wait for different things on one condition, and `notify()` wakes only the one that came first.",
    method="save",
    edit={"notify_all()": "notify()"},
    does="`save` calls `notify()` instead of `notify_all()`.",
    loses="Liveness",
    seed=0,
    shows="keeps sleeping",
    instead="Every waiting thread wakes up and checks its own predicate, so a candidate asks all peers at once.",
    stop="self.changed.notify_all()",
    when="self.state.role is Role.CANDIDATE",
    notice="This server has just become a candidate. `p self.changed` lists the threads that wait. Two of them have "
    "work now, and this thread does not know which ones.",
)
T7 = ThreadRule(
    "T7",
    why="A majority must be enough. A thread that waits for one peer sends no heartbeats to the others.",
    method="replicate_to",
    edit={
        "import json\n": "import itertools\nimport json\n",
        "    Thread(target=self.replicate_to, args=[peer], ": "Thread(target=self.replicate_to, ",
        "def replicate_to(self, peer: str) -> None:  # §5.3\n        while True:": (
            "def replicate_to(self) -> None:  # §5.3\n        for peer in itertools.cycle(self.state.peers):"
        ),
    },
    does="One thread calls all peers in turn.",
    loses="Liveness",
    seed=0,
    shows="while it waited for",
    instead="Only the thread for the missing peer waits. The other follower gets its heartbeats, and the leader stays.",
    stop="AppendEntriesReply(*call(",
    when="cluster.partitioned == {peer}",
    notice="This thread is about to call a peer that is partitioned off. Type `cluster.show()`, `n`, and "
    "`cluster.show()` again: the rest of the cluster has gone on while this thread waited.",
)
THREAD_RULES = {rule.id: rule for rule in (T1, T2, T3, T4, T5, T6, T7)}


def thread_rules_about(words: list[str]) -> list[ThreadRule]:
    """Return the rule with this id, or those whose text has all `words`. Each is about threads and locks."""
    text = " ".join(words).lower()
    if text.upper() in THREAD_RULES:
        return [THREAD_RULES[text.upper()]]
    texts = {id: f"{rule.says} {rule.why} threads locks locking".lower() for id, rule in THREAD_RULES.items()}
    return [rule for rule in THREAD_RULES.values() if all(word in texts[rule.id] for word in text.split())]
