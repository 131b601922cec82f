"""What the judge reads: the State box of Fig. 2, as one server has it after a step."""

from collections.abc import Mapping
from typing import Any, NamedTuple

# The sets of servers whose majorities decide: one, or two in joint consensus (§6).
Sets = tuple[frozenset[str], ...]

FOLLOWER, CANDIDATE, LEADER = "follower", "candidate", "leader"
# The term of the entry before a log whose beginning isn't known (§7).
UNKNOWN = -1


class Entry:
    """An entry of a log, and with it all entries before. So a log is its last entry, and equal logs are one object.

    `what` is the command, None if it isn't known. `sets` are those of the latest configuration up to here (§6).
    """

    __slots__ = ("after", "before", "index", "jump", "sets", "term", "what")

    def __init__(self, index: int = 0, term: int = 0, before: Entry | None = None, what: Any = None) -> None:
        self.index, self.term, self.before, self.what = index, term, before, what
        self.sets: Sets | None = None if before is None else before.sets
        self.after: tuple[Entry, ...] = ()
        # An earlier entry, 1, 3, 7, 15, ... places back. Two equal jumps combine, so `at` needs about log(n) steps.
        self.jump: Entry = before or self
        if before is not None and before.index - before.jump.index == before.jump.index - before.jump.jump.index:
            self.jump = before.jump.jump

    def __repr__(self) -> str:
        return f"<entry {self.index} of term {self.term}>"

    def then(self, term: int, what: Any = None) -> Entry:
        """Return the entry that follows this one."""
        for entry in self.after:
            if entry.term == term and entry.what == what:
                return entry
        entry = Entry(self.index + 1, term, self, what)
        self.after += (entry,)
        return entry

    def at(self, index: int) -> Entry | None:
        """Return the entry at `index` of the log that ends here; None if there is none, or it isn't known."""
        entry: Entry | None = self
        while entry is not None and entry.index > index:
            entry = entry.jump if index <= entry.jump.index < entry.index else entry.before
        return entry if entry is not None and entry.index == index else None

    def origin(self) -> Entry:
        """Return what stands before the first entry that is known."""
        entry = self
        while entry.before is not None:
            entry = entry.jump
        return entry

    def since(self, index: int) -> list[Entry]:
        """Return the entries after `index`."""
        found, entry = [], self
        while entry.index > index and entry.before is not None:
            found.append(entry)
            entry = entry.before
        return found[::-1]

    def equals(self, other: Entry) -> bool:
        """Return whether these are equal entries, as far as we know both. What is before them isn't compared."""
        if self is other or UNKNOWN in (self.term, other.term):
            return True
        return self.term == other.term and (self.what == other.what or None in (self.what, other.what))

    def has(self, entry: Entry) -> bool:
        """Return whether the log that ends here has `entry`. A log whose beginning isn't known may have it."""
        if entry.index > self.index:
            return False
        ours = self.at(entry.index)
        return ours is None or ours.equals(entry)


class Disk(NamedTuple):
    """What a server has told others, and so must find on its disk after a crash (Fig. 2, "Persistent state")."""

    term: int
    voted_for: str | None
    log: Entry


class Bounds(NamedTuple):
    """What messages leave open about a state that was derived from them. Each bound is in the server's favor.

    Unless `is_whole_log`, the state's log is only what the server must have, and it may have more. It can have no
    entries but those of the logs in `may_have`, which it was sent or has created. For a leader, `heard` has the servers
    that may have voted for it, and the highest index that each may have acknowledged to it.
    """

    is_whole_log: bool
    may_have: tuple[Entry, ...]
    heard: Mapping[str, int]


class ServerState(NamedTuple):
    """The State box of one server after a step. What is None isn't judged."""

    server: str
    term: int
    role: str | None = None
    voted_for: str | None = None
    commit_index: int | None = None
    log: Entry | None = None
    # Whether voted_for is known. If so, None means that the server hasn't voted in this term.
    tells_vote: bool = True
    match_index: Mapping[str, int] | None = None
    last_applied: int | None = None
    # The entry that the state machine applied last, and its answer.
    applied: tuple[Entry, Any] | None = None
    # The last entry of the snapshot that its state machine has restored since it started; 0 if there is none.
    restored: int = 0
    # Whether this step has installed a snapshot (§7). Printed lines show that only by their `first_index`.
    installed: bool = False
    leader_id: str | None = None
    # What is definitely on disk. None: all of this state.
    disk: Disk | None = None
    restarted: bool = False
    when: float | None = None
    # Where the state comes from: a line, an event.
    place: Any = None
    # Where the printed log begins, if the line says so.
    first_index: int | None = None
    bounds: Bounds | None = None

    @property
    def stored(self) -> Entry | None:
        """The log as far as others may count on it."""
        return self.log if self.disk is None else self.disk.log

    def leads(self) -> bool:
        """Return whether the server thinks that it is the leader."""
        return self.role == LEADER

    def has_newer_entry(self) -> bool:
        """Return whether the log has an entry of a term that the server has not adopted."""
        return self.log is not None and self.log.term > self.term

    def may_have_more(self) -> bool:
        """Return whether the server's log may go on after `log`."""
        return self.bounds is not None and not self.bounds.is_whole_log

    def has_discarded(self, entry: Entry) -> bool:
        """Return whether a snapshot may have replaced `entry` (§7). Many programs keep a placeholder for its last."""
        return self.first_index is not None and self.first_index >= max(2, entry.index)

    def __str__(self) -> str:
        """Return the state in one line."""
        said = [f"{self.role or 'server'} in term {self.term}"]
        if self.tells_vote:
            said.append(f"voted for {self.voted_for or 'no server'}")
        if self.log is not None and self.log.term == UNKNOWN:
            said.append(f"snapshot up to entry {self.log.index}")
        elif self.log is not None:
            end = self.log
            if end.term > 0:
                said.append(f"log {'at least ' * self.may_have_more()}up to entry {end.index} of term {end.term}")
            elif not self.may_have_more():
                said.append("empty log")
        if self.commit_index is not None:
            said.append(f"commit_index {self.commit_index}")
        return f"{self.server}: {', '.join(said)}"
