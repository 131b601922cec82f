"""Servers that get their turns by hand, and tell a transcript what their threads do, in the words of their events."""

import sys
from dataclasses import replace
from functools import partial

from by_hand import ByHand, NothingToDo, as_in_the_paper
from transcript import GLUE, Transcript

from raft_threads import NotLeader
from raft_threads.learn.diagrams.log_drawing import draw_box
from raft_threads.learn.rules import RULES
from raft_threads.learn.simulation import later_state
from raft_threads.learn.simulation.debuggers import debugger_behind
from raft_threads.learn.simulation.show import fitted
from raft_threads.log import SESSION_COMMAND
from raft_threads.messages import InstallSnapshot
from raft_threads.server.events import events
from raft_threads.server.events.sentences import listed, span_text
from raft_threads.server.monitor import NEVER
from raft_threads.server.waiting_clients import Proposal
from raft_threads.state import Role

# pytest leaves this module out of its tracebacks, and pdb's `s` passes through it.
__tracebackhide__ = True

# The part of the state whose change an event tells of.
CHANGES = {
    events.BecameCandidate: ("role", "current_term"),
    events.BecameLeader: ("role",),
    events.SteppedDown: ("role",),
    events.CommitAdvanced: ("commit_index",),
    events.Restarted: ("role", "current_term", "commit_index"),
}
# The lines around these events already give their reason.
NEED_NO_REASON = (
    events.ElectionTimedOut,
    events.BecameCandidate,
    events.VoteReceived,
    events.LeaderRecognized,
    events.EntriesAppended,
    events.Applied,
)


def is_debugged(config):
    """Return whether pdb, VS Code or PyCharm watches the tests."""
    return bool(config.getoption("trace") or debugger_behind(sys.gettrace()) or "pydevd" in sys.modules)


class Recorded(ByHand):
    """It records from `begin_transcript` on, so the work of fixtures is left out."""

    kinds = None  # as an observer, it wants all events
    transcript = None

    def __init__(self):
        super().__init__(observers=[self])

    def begin_transcript(self, test):
        """Record what happens from now on, while the function `test` runs."""
        self.transcript = Transcript(test, self._picture_and_facts())
        # What the transcript has told so far.
        self._time = self.now
        self._facts = {server: facts_of(self.state(server)) for server in self.servers}
        self._reasons = set()
        self._callers = []
        self._executed = False  # whether a state machine has got a command since the last entry was applied
        self._request = None  # the last one that a server has received
        self._due_times = self.due_times()
        for server in self.servers:
            self._listen_to(server)

    def _listen_to(self, server):
        """Saves, redirects, executions and the ends of steps have no events, so wrap the methods that do them."""
        node, disk = self.node(server), self._disks[server]
        monitor = node.monitor
        node._submit = partial(self._submit, server, node._submit)
        node.state_machine.apply = partial(self._execute, node.state_machine.apply)
        monitor.react = partial(self._react, server, monitor.react)
        disk.save = partial(self._save, server, partial(type(disk).save, disk))
        disk._adopt = partial(self._save_snapshot, server, partial(type(disk)._adopt, disk))

    def _picture_and_facts(self):
        return self.picture(), fitted(later_state.of_nodes(self._running()))

    # What the test does

    def turn(self, thread):
        self._begin_paragraph()
        try:
            super().turn(thread)
        except NothingToDo as refusal:
            self._say(thread, str(refusal).replace(thread, "has no work: it", 1))
            raise
        if self.thread != "main":  # this turn came in the middle of another one
            self._begin_paragraph()

    def crash(self, server):
        self._begin_paragraph()
        self._say(server, "crashes")
        super().crash(server)
        if self.transcript:
            self.transcript.logs = self._picture_and_facts()

    def restart(self, server):
        self._begin_paragraph()
        super().restart(server)
        if self.transcript:
            self._listen_to(server)
            self.transcript.logs = self._picture_and_facts()
            self._due_times = self.due_times()

    def change_members(self, leader, members):
        self._begin_paragraph()
        self._say(leader, f"is asked to change the cluster to {' '.join(members)}")
        super().change_members(leader, members)

    def ask_for_snapshot(self, server):
        self._begin_paragraph()
        self._say(server, "is asked to take a snapshot")
        super().ask_for_snapshot(server)

    def begin_transfer(self, leader, target):
        self._begin_paragraph()
        super().begin_transfer(leader, target)

    # What the servers do

    def observe(self, event):
        """Tell of an event. Those of messages have no words, except for a rejection."""
        if not self.transcript:
            return
        server = event.server
        if isinstance(event, events.MessageSent):
            self._tell(server, f"sends {type(event.message).__name__} to {event.peer}")
            self.transcript.add_detail(self._fields_of(event.message))
        if isinstance(event, events.MessageReceived):
            self._request = event.message
        if isinstance(event, events.ReplyReceived):
            indexes = self._changes(server, f"next_index[{event.peer}]", f"match_index[{event.peer}]")
            if event.reply.term < event.state.term:
                self._tell(server, f"ignores a reply from term {event.reply.term}: it is in term {event.state.term}")
            elif self.transcript.thread != self.thread or indexes:  # a vote has an event of its own
                self._tell(server, f"gets the reply{indexes}")
        if isinstance(event, (events.MessageReceived, events.ReplyReceived)):
            self._tell_of_changes(server, "adopts the newer term", "current_term")
        if isinstance(event, events.CommitAdvanced):
            self._tell_of_changes(server, "counts itself toward a majority", f"match_index[{server}]")
        self._tell_in_words(event)
        if isinstance(event, events.ReplySent):
            self._tell(server, f"replies {self._fields_of(event.reply)}")

    def _tell_in_words(self, event):
        """Add the demo's sentence, and the reason: always for a denied vote, otherwise only the first time."""
        is_denial = isinstance(event, events.VoteDenied)
        if isinstance(event, events.EntriesAppended):
            event = replace(event, entries=tuple(map(as_in_the_paper, event.entries)))
        words = event.words(self._request) if is_denial else event.words()
        if not words.sentence:
            return
        words = self._for_later_sections(event, words)
        self._tell(event.server, words.sentence + self._changes(event.server, *CHANGES.get(type(event), ())))
        reason = (type(event), words.rule)
        if is_denial or (reason not in self._reasons and self._needs_reason(event, words)):
            self._reasons.add(reason)
            self.transcript.add_detail(reason_with_section(words))

    def _for_later_sections(self, event, words):
        """Return more exact words where the event itself doesn't know enough."""
        configuration = self.state(event.server).configuration
        is_outside = event.server not in configuration
        if words.why.startswith("A majority of the servers") and (configuration.is_joint or is_outside):
            which = "of each configuration, C_old and C_new," if configuration.is_joint else "of C_new"
            return words._replace(why=words.why.replace("of the servers", which), read="§6")
        if isinstance(event, events.SteppedDown) and is_outside:
            return words._replace(why="C_new is committed, and this server is not in it.", rule="S6.10")
        if isinstance(event, events.SnapshotInstalled) and event.retained:
            why = "Its log has the snapshot's last entry, so it retains the entries that follow."
            return words._replace(why=why, read="Fig. 13")
        if isinstance(event, events.Applied):
            executed, self._executed = self._executed, False
            if event.entry.kind == SESSION_COMMAND and not executed:
                return words._replace(sentence=f"{words.sentence}, but doesn't execute it: the session has its reply")
        return words

    def _execute(self, apply, command):
        self._executed = True
        return apply(command)

    def _needs_reason(self, event, words):
        if isinstance(event, events.CommitAdvanced) and isinstance(self._request, InstallSnapshot):
            return event.state.role is Role.LEADER  # a follower's reason would name an AppendEntries
        return bool(words.why) and not isinstance(event, NEED_NO_REASON)

    def _submit(self, server, submit, *entry):
        try:
            return submit(*entry)
        except NotLeader as redirect:
            self._begin_paragraph()
            self._tell(server, "gets a command from a client")
            self._tell(server, f"rejects it, and names {redirect.leader_id} as the leader")
            raise

    def _save(self, server, save, unsaved):
        save(unsaved)
        saved = []
        if unsaved.term_and_vote:
            saved.append("current_term={} voted_for={}".format(*unsaved.term_and_vote))
        if unsaved.start:
            saved.append(f"its log, which now starts after entry {unsaved.start.last_included_index}")
        elif unsaved.entries:
            saved.append(span_text(unsaved.entries[0].index, unsaved.entries[-1].index))
        if saved:
            self._tell(server, f"saves {listed(saved)}")

    def _save_snapshot(self, server, adopt, snapshot):
        metadata = adopt(snapshot)
        if metadata:
            self._tell(server, f"saves a snapshot of {len(snapshot)} bytes")
        return metadata

    def _react(self, server, react, *event, **fields):
        """End a step. Tell of each change that no event has told of, and of those that have work because of it."""
        self._tell_of_new_callers(server)
        react(*event, **fields)
        self._tell_of_changes(server, "counts itself toward a majority", f"match_index[{server}]")
        self._tell_of_changes(server, "changes its state", *facts_of(self.state(server)))
        self._facts[server] = facts_of(self.state(server))
        for caller in [each for each in self._callers if each._is_over()]:
            self._callers.remove(caller)
            self._tell(server, f"wakes the client with {outcome_of(caller)}")
        self._tell_of_woken_threads(server)
        self.transcript.logs = self._picture_and_facts()

    def _tell_of_woken_threads(self, server):
        """Name the threads that had no work before this step, and have some now."""
        before, self._due_times = self._due_times, self.due_times()
        woken = [name for name, due_at in self._due_times.items() if due_at <= self.now < before.get(name, NEVER)]
        # Not in the paper: a second thread for each peer, and a follower's disk thread, which saves the cluster's id.
        left_out = ("heartbeat-",) if self.state(server).role is Role.LEADER else ("heartbeat-", "disk")
        woken = [name for name in woken if name != self.thread and not name.partition("/")[2].startswith(left_out)]
        if woken:
            self._tell(server, f"wakes {listed(woken)}")

    def _tell_of_new_callers(self, server):
        waiting = self.node(server).monitor.waiting
        if self.thread != "main":
            return
        for caller in [*sum(waiting.proposals.waiting.values(), []), *waiting.reads]:
            if caller not in self._callers:
                self._callers.append(caller)
                self._begin_paragraph()
                self._tell(server, f"gets a {'command' if isinstance(caller, Proposal) else 'read'} from a client")

    # Lines

    def _begin_paragraph(self):
        if self.transcript:
            passed, self._time = self.now - self._time, self.now
            self.transcript.begin_paragraph(f"{passed * 1000:.0f} ms later:" if passed else "")

    def _say(self, thread, text):
        if self.transcript:
            self.transcript.say(thread, text)

    def _tell(self, server, text):
        """Add what the running thread does. If the test itself has called the server, name only the server."""
        self._say(server if self.thread == "main" else self.thread, text)

    def _tell_of_changes(self, server, text, *names):
        if changes := self._changes(server, *names):
            self._tell(server, text + changes)

    def _changes(self, server, *names):
        """Return those of the changes that are not told yet, as in ` (current_term 0 -> 1)`."""
        now = facts_of(self.state(server))
        told, changes = self._facts.setdefault(server, now), []
        for name in names:
            if name in told and name in now:
                old, told[name] = told[name], now[name]
                # When next_index rises, it only follows match_index.
                if old != now[name] and not (name.startswith("next_index") and old < now[name]):
                    changes.append(f"{name} {old} -> {now[name]}".removeprefix("role "))
        return f" ({', '.join(changes).replace(' ', GLUE)})" if changes else ""

    def _fields_of(self, message):
        """Return the fields of Fig. 2 or Fig. 13 but the sender's id, and any other field that is set."""
        fields = message._asdict()
        if "entries" in fields:
            fields["entries"] = " ".join(map(self._box_of, message.entries)).replace(" ", GLUE) or "none"
        if "data" in fields:
            fields["data"] = f"({len(message.data)}{GLUE}bytes)"
        unset = {name for name, default in message._field_defaults.items() if fields[name] == default}
        return " ".join(f"{name}={fields[name]}" for name in fields if name not in unset and not name.endswith("_id"))

    def _box_of(self, entry):
        return draw_box(as_in_the_paper(entry), 0, self.committed())


def facts_of(state):
    """Return the part of the state whose changes a transcript shows. Logs, votes and `last_applied` have events."""
    facts = {"role": state.role.value, "current_term": state.current_term, "commit_index": state.commit_index}
    for name in ("next_index", "match_index"):
        facts.update((f"{name}[{peer}]", index) for peer, index in getattr(state, name).items())
    return facts


def reason_with_section(words):
    """Return the reason for an event, and where the paper gives it."""
    places = (words.read or (RULES[words.rule].read if words.rule else "")).split(", ")
    sections = ", ".join(place for place in places if place.startswith("§")) or places[0]
    return f"{words.why.removesuffix('.')} ({sections.replace(' ', GLUE)})." if sections else words.why


def outcome_of(caller):
    return type(caller._failure).__name__ if caller._failure else caller._result.decode()
