"""What happens to a cluster, as moments: small records that a page can put together, one after the other (Fig. 2).

A moment has the time `t` in whole microseconds. The other fields say what the page changes: it `set`s values of server
`s` and the end of its `log`, moves the `flight` of a message, draws links that are `cut`, and notes the `standings` of
the servers that are not members. `what`, `why` and `rule` are the moment's words, and the clock rests for a story's
words `to_read`. Live clusters, figures and traces give the same moments. A link counts them, so an act that links
already have must never tell one more or one less.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from raft_threads.configuration import Configuration
from raft_threads.learn.diagrams.run import parts_left
from raft_threads.learn.lab.standings import (
    IGNORING,
    JOINING,
    MEMBER,
    NOT_ADDED,
    FutileElections,
    Standings,
    log_at_start,
)
from raft_threads.learn.lab.words import Words, words_for
from raft_threads.log import LogEntry
from raft_threads.messages import Reply, RequestVoteReply
from raft_threads.server.events import environment, events
from raft_threads.server.events.entry_text import command_text, member_sets, store_command_text

Moment = dict[str, Any]
# A timer that runs longer (seconds) is one that will not elapse: figures start their elections themselves.
LONGEST_TIMER = 60.0


class Moments:
    """Turns events into moments. `told` has all of them so far."""

    def __init__(self, now: Callable[[], int], without: str = "") -> None:
        """`now` returns the time in microseconds. `without` is the rule that the run leaves out."""
        self.without = without
        self.told: list[Moment] = []
        # Whether cuts only decide which messages arrive, and are not part of the story.
        self.is_staged = False
        # Whether the reader directs the cluster, and not a script or a trace.
        self.is_readers = False
        self._is_moving_a_server = False
        # Whether the page gives the logs its large space.
        self.is_about_logs = False
        # Whether the reader's "Time out" is the cause of the present events.
        self.is_forcing_an_election = False
        # Called after each new moment.
        self.after_each: Callable[[], None] = lambda: None
        self._now = now
        self._for_the_next: Moment = {}
        self.begin([])

    def begin(self, servers: Sequence[str]) -> None:
        """Begin with a new cluster of `servers`."""
        # What the page knows of each server.
        self.known: dict[str, dict[str, Any]] = {}
        self._requests: dict[str, Any] = {}
        self._stopped: set[str] = set()
        # Index and term of the last entry that the page has of each log.
        self._log_ends: dict[str, tuple[int, int]] = {}
        self._cut: set[environment.Link] = set()
        self._servers = list(servers)
        # The servers that have left the picture for good.
        self.gone: set[str] = set()
        self.standings = Standings()
        self._standings_told: dict[str, str] = {}
        self._futile_elections = FutileElections(self.standings)
        if servers and self.told:
            words = Words("The figure starts over", "It uses new servers.", "", 3)
            self.tell(words, servers=list(servers), again=True)
        elif servers:
            self.tell(servers=list(servers), about_logs=self.is_about_logs)

    def tell(self, words: Words | None = None, **details: Any) -> None:
        """Add a moment."""
        if (standings := self._standings_to_tell()) != self._standings_told:
            self._standings_told = details["standings"] = standings
        self.told.append({"t": self._now(), **self._for_the_next, **details, **(words._asdict() if words else {})})
        self._for_the_next = {}
        self.after_each()

    def tell_with_the_next(self, **details: Any) -> None:
        """Add `details` to the next moment, so that the count of moments stays. That moment's own details prevail."""
        self._for_the_next.update(details)

    def _standings_to_tell(self) -> dict[str, str]:
        """Return those of the servers that are not members. A script starts a server long before it adds it."""
        standings = {server: self.standings.of(server) for server in self._servers}
        return {
            server: JOINING if standing == NOT_ADDED and not self.is_readers else standing
            for server, standing in standings.items()
            if standing != MEMBER
        }

    def explain_act(self, words: Words, **details: Any) -> None:
        """Say why the reader's present act does nothing. The act's own moment says it, so that their count stays."""
        next(moment for moment in reversed(self.told) if "act" in moment).update(words._asdict(), **details)

    def change(self, server: str, **values: Any) -> dict[str, Any]:
        """Note the `values` of `server`, and return those that are new to the page."""
        known = self.known.setdefault(server, {})
        changed = {name: value for name, value in values.items() if name not in known or known[name] != value}
        known.update(changed)
        return changed

    def leaders(self, below: float = math.inf) -> list[str]:
        """Return the servers that take themselves for leaders of terms `below` this one, sorted."""
        return sorted(name for name, known in self.known.items() if known["role"] == "leader" and known["term"] < below)

    def tell_of_changes(self, server: str, **values: Any) -> None:
        """Add a moment if some of the `values` of `server` are new to the page."""
        changed = self.change(server, **values)
        if changed:
            self.tell(s=server, set=changed)

    def observe(self, record: environment.Record, thread: str = "", remarks: Sequence[str] = (), **held: Any) -> None:
        """Tell of an event of a server's `thread`, with `remarks` after its reason; or of one of its environment.

        `held` is what the server's state machine and snapshot now hold, which no event says (state_machines.py).
        """
        self.standings.observe(record)
        match record:
            case events.Event():
                self._tell_of_server(record, thread, remarks, held)
            case environment.Crashed() if record.server not in self.gone:
                words = Words("crashes", "It keeps only what is on its disk.", "F2.State.3", 3, "§5.5")
                self.tell(words, s=record.server, set=self._volatile(record.server, stopped=False))
            case environment.LinksCut():
                self._cut |= set(record.links)
                if self.cut:
                    self._tell_of_links("The network is partitioned", "Messages that would cross the wall are lost.")
                else:
                    self._tell_of_links("The network stays whole", "No server is left for the other side of a wall.")
            case environment.LinksHealed():
                self._cut -= set(record.links)
                self._tell_of_links("The partition has healed", "Servers that were disconnected get what they missed.")

    @property
    def cut(self) -> set[environment.Link]:
        """The links in the picture that are cut."""
        return {link for link in self._cut if self.gone.isdisjoint(link)}

    @contextmanager
    def moving(self, server: str, beside: str) -> Iterator[None]:
        """Tell the block's cuts as one move of `server`. It gets the next place, so that one wall encloses both."""
        self._is_moving_a_server = True
        try:
            yield
        finally:
            self._is_moving_a_server = False
        self._servers = [each for each in self._servers if each != server]
        self._servers.insert(self._servers.index(beside) + 1, server)
        words = Words(f"{server} is on {beside}'s side of the network", f"It reaches the same servers as {beside}.")
        self.tell(words, servers=list(self._servers), cut=sorted(self.cut), parts=self._parts())

    def take_away(self, server: str, why: str) -> None:
        """Tell that `server` stops for good, and take it out of the picture."""
        self.tell(Words("stops", why, "", 2, "§6"), s=server, set=self._volatile(server, stopped=True))
        self.gone.add(server)
        self._servers.remove(server)
        self.tell(servers=list(self._servers), parts=self._parts())

    def _parts(self) -> tuple[tuple[str, ...], ...]:
        return parts_left(frozenset(self.cut), self._servers)

    def _volatile(self, server: str, stopped: bool) -> dict[str, Any]:
        """Return what changes when a server loses all but its disk."""
        return self.change(server, role="down", stopped=stopped, votes=None, leader=None, commit=0, applied=0, store={})

    def _tell_of_links(self, what: str, why: str) -> None:
        if not (self.is_staged or self._is_moving_a_server):
            self.tell(Words(what, why, "", 3), cut=sorted(self.cut), parts=self._parts())

    def _tell_of_server(self, event: events.Event, thread: str, remarks: Sequence[str], held: Moment) -> None:
        server = event.server
        if server not in self._servers:
            self._servers.append(server)
            self.tell(servers=list(self._servers), parts=self._parts())
        values = {**self._state_box(event), **self._election_values(event), **held}
        if isinstance(event, events.MessageReceived):
            self._requests[server] = event.message
        has_stopped = self._has_stopped(event)
        changed = self.change(server, **values, stopped=has_stopped)
        if has_stopped and "role" in changed:
            changed["role"] = "down"
        words = self._words(event, remarks)
        details: dict[str, Any] = {}
        if changed:
            details["set"] = changed
        if log := _change_of_the_log(event):
            details["log"] = log
        if words and thread:
            details["thread"] = thread.partition("/")[2]
        if words or details:
            self.tell(words, s=server, **details)

    def _has_stopped(self, event: events.Event) -> bool:
        """Return whether the server of `event` has stopped. Its threads may still report the end of their work."""
        if isinstance(event, events.Stopped):
            self._stopped.add(event.server)
        elif isinstance(event, events.Restarted):
            self._stopped.discard(event.server)
        return event.server in self._stopped

    def _state_box(self, event: events.Event) -> dict[str, Any]:
        """Return the values that every event has."""
        state = event.state
        return {
            "role": "down" if isinstance(event, events.Stopped) else state.role.value,
            "term": state.term,
            "vote": state.voted_for,
            "leader": state.leader_id,
            "commit": self._commit_index(event),
            "applied": state.last_applied,
            "start": state.last_included_index,
        }

    def _election_values(self, event: events.Event) -> dict[str, Any]:
        """Return what `event` changes about the timer, the votes, and who may vote."""
        match event:
            case events.Restarted():
                return {"votes": None, **configuration(log_at_start(event).configuration)}
            case events.ElectionTimerSet():
                will_elapse = event.timeout < LONGEST_TIMER
                return {"timer": [self._now(), round(event.timeout * 1e6)] if will_elapse else None}
            case events.BecameCandidate():
                return {"votes": {event.server: True}}
            case events.VoteReceived():
                return {"votes": {**self._votes_of(event.server), event.voter: event.granted}}
            case events.ReplyReceived() if is_vote_in(event.state.term, event.reply):  # also after a win
                return {"votes": {**self._votes_of(event.server), event.peer: True}}
            case events.ConfigurationChanged():
                return configuration(event.configuration)
        return {}

    def _votes_of(self, server: str) -> dict[str, bool]:
        """Raises KeyError for a server that has never started, which shows that a trace is damaged."""
        return self.known[server].get("votes") or {}

    def _words(self, event: events.Event, remarks: Sequence[str]) -> Words | None:
        """Return the words for `event`. A new leader's words point out an old one that still leads."""
        words = words_for(event, self._requests.get(event.server), remarks)
        if words and not isinstance(event, events.VoteDenied):  # a denial names the rule that did apply
            words = words.without(self.without)
        if words and isinstance(event, events.Stopped) and event.failure and self.without:  # see dead_ends.py
            words = words._replace(what="stops", why="Our code counts on the rule that is left out, and has failed.")
        if words and isinstance(event, events.BecameLeader) and words.rule != self.without:
            for old in self.leaders(below=event.state.term):
                words = words._replace(
                    why=f"{old} still thinks that it is the leader, but a majority has a newer term."
                )
        if words and isinstance(event, events.ElectionTimedOut) and self.is_forcing_an_election:
            why = "As in a leadership transfer, it skips Pre-Vote, and servers answer even if they hear from a leader."
            words = words._replace(what="times out at your request", why=why, read="Diss. §3.10, Diss. §4.2.3")
        if words and self.is_readers and self.without != IGNORING:  # a script may be about these elections
            words = self._futile_elections.words_for(event, words, self.is_forcing_an_election)
        return words

    def _commit_index(self, event: events.Event) -> int:
        """Return the commit index to draw after `event`.

        All events of one step carry the state after it. The index must not grow before the page has the new log: it
        would cover a conflicting entry that the same step deletes.
        """
        server, state = event.server, event.state
        end = state.last_log_index, state.last_log_term
        if isinstance(event, (events.Restarted, events.EntriesAppended, events.CommitAdvanced)):
            self._log_ends[server] = end
        return state.commit_index if self._log_ends.get(server, end) == end else int(self.known[server]["commit"])


def servers_after(told: Sequence[Moment]) -> dict[str, dict[str, Any]]:
    """Return the values of each server as the page has them after `told`. Its `log` has term and command by index."""
    servers: dict[str, dict[str, Any]] = {}
    for moment in told:
        if "again" in moment:
            servers = {}
        if "s" in moment:
            server = servers.setdefault(moment["s"], {"log": {}})
            server.update(moment.get("set", {}))
            if "log" in moment:
                first, *entries = moment["log"]
                kept = {index: entry for index, entry in server["log"].items() if index < first}
                server["log"] = {**kept, **dict(enumerate(entries, first))}
    return servers


def _change_of_the_log(event: events.Event) -> list[Any]:
    """Return the index from which the page replaces a server's log, and the new entries; nothing if it stays."""
    first_kept = event.state.last_included_index + 1
    match event:
        case events.Restarted():
            return [first_kept, *map(entry_text, event.entries)]
        case events.EntriesAppended():
            return [event.entries[0].index, *map(entry_text, event.entries)]
        case events.EntriesDeleted():
            return [event.first_index]
        case events.SnapshotInstalled() if not event.retained:
            return [first_kept]
    return []


def is_vote_in(term: int, reply: Reply) -> bool:
    """Return whether `reply` grants a vote in `term`."""
    return isinstance(reply, RequestVoteReply) and reply.vote_granted and reply.term == term


def configuration(value: Any) -> dict[str, Any]:
    """Return which servers decide, those of C_new during a change, and how many of each set must agree (§5.2, §6)."""
    sets = [[member.id for member in members] for members in member_sets(value)]
    return {"members": sets[0], "new_members": None if len(sets) == 1 else sets[1], "needs": [*map(majority_of, sets)]}


def majority_of(names: list[str]) -> int:
    """Return how many of these servers are a majority."""
    alone = Configuration.of(names)
    return next((count for count in range(1, len(names) + 1) if alone.is_majority(names[:count])), 0)


def entry_text(entry: LogEntry) -> list[Any]:
    """Return the term of an entry, and its command."""
    return [entry.term, command_text(entry)]


# Messages


def describe_message(message: Any) -> Moment:
    """Return what the page draws of a message, and its fields under the names that Fig. 2 has."""
    told: Moment = {"kind": type(message).__name__, "fields": {}}
    for name, value in message._asdict().items():
        if name == "entries":
            told["entries"] = len(value)
            value = ", ".join(f"{each.index}: {command_text(each)}, term {each.term}" for each in value) or "none"
        elif isinstance(value, bytes):
            value = store_command_text(value) if len(value) < 200 else f"{len(value)} bytes"
        if name == "data":
            told["brings"] = message.offset + len(message.data)
        if name in ("vote_granted", "success"):
            told["yes"] = value
        if value is not None and value is not False or name in told:
            told["fields"][paper_name(name)] = getattr(value, "value", value)
    return told


def paper_name(name: str) -> str:
    """Return `prevLogIndex` for `prev_log_index`."""
    first, *rest = name.split("_")
    return first + "".join(part.capitalize() for part in rest) + ("[]" if name == "entries" else "")
