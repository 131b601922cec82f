"""Turns the lines that servers print into the states that the judge reads."""

import json
from collections.abc import Callable, Collection, Iterable, Iterator
from itertools import chain, islice, takewhile
from typing import Any

from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER, UNKNOWN, Entry, ServerState
from raft_threads.learn.your_raft.read_printed_lines import BadLines, Line, Place, unquoted
from raft_threads.server.system.streams import printable

# How many lines to look at before the first one is judged: what the numbers mean shows soon.
BEGINNING = 1000
NO_SERVER = ("", "-1", "none", "null", "nil", "nobody")
_NAME_THE_ROLES = (
    "name your roles in the order of their numbers, from 0: --roles follower,candidate,leader, "
    "or --roles none,follower,leader,candidate if 1 is a follower and 2 a leader"
)


class StatesOfLines:
    """The states of one run. `servers` are all that are known so far; `first_index` is that of a log's first entry."""

    def __init__(
        self,
        lines: Iterable[Line],
        roles: list[str] | None = None,
        is_first: bool = True,
        old_leaders: Collection[tuple[int, str]] = (),
    ) -> None:
        """`roles` are the names of roles that are printed as numbers. `is_first`: no other run has ended before.

        `old_leaders` are the servers that may have led in the run before, each after its term.
        """
        rest = iter(lines)
        beginning = list(islice(rest, BEGINNING))
        self._roles, self._old_leaders = roles, old_leaders
        # A test of MIT's labs prints its title after the first states.
        self.run_name = beginning[-1].run_name if beginning else ""
        # Servers by their names in small letters, and by what was printed.
        self._names: dict[str, str] = {}
        self._spellings: dict[Any, str] = {}
        for line in beginning:
            self._name(line.fields["server"])
        self._has_server_0 = "s0" in self._names
        kept = beginning if is_first else without_the_run_before(beginning, self._shows_new_leader)
        self._lines = chain(kept, rest)
        # The states that we take for late ones of the run before.
        self.ignored = sorted({line.place for line in beginning} - {line.place for line in kept})
        # The file into which each server prints, and those that it has left.
        self._printing: dict[str, str] = {}
        self._left: set[tuple[str, str]] = set()
        self.first_index, self.is_assumed = first_index_of(beginning)
        self.logs = Logs(self.first_index)
        # Entries may count from 0 while commit_index counts from 1, or the other way round.
        self._shift_of_entries: int | None = None
        # Which fields have been there.
        self.fields: set[str] = set()

    @property
    def servers(self) -> frozenset[str]:
        """The servers that have printed, got a vote, or are in a match_index."""
        return frozenset(self._names.values())

    def __iter__(self) -> Iterator[ServerState]:
        """Yield the states. Raises BadLines."""
        for line in self._lines:
            yield self._state(line)

    def _state(self, line: Line) -> ServerState:
        fields, place = line.fields, line.place
        if not fields.keys() <= self.fields:
            self.fields |= fields.keys()
        server = self._name(fields["server"])
        self._check_file(server, place)
        log: Entry | None = None
        first = self._first_index_in(line)
        if "log" in fields:
            log = self.logs.read(server, fields["log"] or [], self.first_index if first is None else first, place)
        return ServerState(
            server,
            _term_in(line),
            self._role(fields.get("role"), place),
            self._vote(fields.get("voted_for")),
            whole_number(fields, "commit_index", place),
            log,
            tells_vote="voted_for" in fields,
            match_index=self._match_index(fields.get("match_index"), place),
            last_applied=whole_number(fields, "last_applied", place),
            when=line.when,
            place=place,
            first_index=first,
        )

    def _shows_new_leader(self, line: Line) -> bool:
        leads = self._role(line.fields.get("role"), line.place) == LEADER
        return leads and (_term_in(line), self._name(line.fields["server"])) not in self._old_leaders

    def _first_index_in(self, line: Line) -> int | None:
        """Return where a line's log begins, if its first_index or its entries say so."""
        told, by_entries = whole_number(line.fields, "first_index", line.place), _index_by_entries(line)
        if told is not None or by_entries is None:
            return told
        if self._shift_of_entries is None:
            is_compacted = by_entries > 1
            self._shift_of_entries = 0 if is_compacted else self.first_index - by_entries
        return by_entries + self._shift_of_entries

    def _check_file(self, server: str, place: Place) -> None:
        """Refuse two servers with one name. A server that restarts may continue in another file."""
        before = self._printing.get(server)
        if before != place.file:
            if (server, place.file) in self._left:
                raise BadLines(f"{place}: {server} prints here and in {before}; give each server a name of its own")
            if before is not None:
                self._left.add((server, before))
            self._printing[server] = place.file

    def _name(self, server: Any) -> str:
        known = self._spellings.get(server) if isinstance(server, (int, str)) else None
        if known is None:
            name = f"S{server}" if str(server).isdigit() else str(server)
            known = self._names.setdefault(name.lower(), printable(name))
            if isinstance(server, (int, str)):
                self._spellings[server] = known
        return known

    def _vote(self, vote: Any) -> str | None:
        """Return the server that got the vote. Programs write a negative number, null or an empty text for none."""
        if str(vote).startswith("-") and str(vote)[1:].isdecimal():
            return None
        if vote is None or str(vote).lower() in NO_SERVER or (vote in (0, "0") and not self._has_server_0):
            return None
        return self._name(vote)

    def _role(self, role: Any, place: Place) -> str | None:
        if isinstance(role, int) or str(role).isdecimal():
            role = int(role)
            if self._roles is None:
                raise BadLines(f"{place}: role is the number {role}; {_NAME_THE_ROLES}")
            if not 0 <= role < len(self._roles):
                given = f"--roles {','.join(self._roles)} ends with {len(self._roles) - 1}"
                raise BadLines(f"{place}: role is {role}, but {given}; {_NAME_THE_ROLES}")
            role = self._roles[role]
        return role_named(str(role).lower())

    def _match_index(self, values: Any, place: Place) -> dict[str, int] | None:
        """Return match_index: an object with a number for each server, or a list in the order of the servers."""
        if isinstance(values, list):
            is_from_1 = not self._has_server_0 and len(values) == len(self._names) and "s1" in self._names
            values = {number + is_from_1: value for number, value in enumerate(values)}
            if not self._has_server_0:
                values.pop(0, None)
        if not isinstance(values, dict):
            return None
        return {self._name(server): whole_number(values, server, place) or 0 for server in values}


class Logs:
    """Finds the entries that a printed log has. Most lines repeat the log of the server's line before."""

    def __init__(self, first_index: int) -> None:
        self._origin = Entry(first_index - 1)
        self._latest: dict[str, tuple[int, list[Any], Entry]] = {}
        # The first log that begins after an entry which no line has shown, and that entry's index.
        self.gap: tuple[Place, int] | None = None

    def read(self, server: str, values: Any, first_index: int, place: Place) -> Entry:
        """Return the last entry of the log that `server` printed. It begins at `first_index`."""
        if not isinstance(values, list):
            raise BadLines(f"{place}: log is {json.dumps(values)[:40]}; print a list with the term of each entry")
        is_compacted = first_index > self._origin.index + 1
        if values and is_compacted and entry_in(values[0], place)[0] == 0:
            first_index, values = first_index + 1, values[1:]  # a placeholder without the snapshot's term
        first, before, log = self._latest.get(server, (self._origin.index + 1, [], self._origin))
        if first == first_index and before == values:
            return log
        known = len(before) - (first_index - first)  # fewer if only the last entries are printed
        is_continued = first <= first_index and known > 0 and values[:known] == before[-known:]
        if not is_continued and (before or first != first_index):
            known, log = 0, self._before(log, first_index, values, place)
            if values and is_compacted:  # a placeholder has the term of the snapshot's last entry, but any command
                term, _ = entry_in(values[0], place)
                known, log = 1, follow(log, term, None)
        for value in values[known:]:
            log = follow(log, *entry_in(value, place))
        self._latest[server] = first_index, values, log
        return log

    def _before(self, log: Entry, first_index: int, values: list[Any], place: Place) -> Entry:
        """Return the entry before the first one that is printed. A snapshot may have replaced it (§7)."""
        if first_index - 1 == self._origin.index:
            return self._origin
        logs = [log, *(other for _, _, other in self._latest.values())]
        if values:
            term, _ = entry_in(values[0], place)
            for other in logs:
                same = other.at(first_index)
                if same is not None and same.before is not None and same.equals(Entry(first_index, term)):
                    return same.before
        else:
            # A snapshot replaces entries that conflict. The most up-to-date log has all that are committed (§5.4.1).
            log = max(logs, key=lambda other: (other.term, other.index))
        known = log.at(first_index - 1)
        if known is None and self.gap is None:
            self.gap = place, first_index - 1
        return known or Entry(first_index - 1, UNKNOWN)


def whole_number(fields: dict[Any, Any], name: Any, place: Place) -> int | None:
    """Return the number in a field, None if there is none. 1e3 and "1000" are 1000."""
    value = fields.get(name)
    if value is None or type(value) is int:
        return value
    try:
        number = float(value)
        if number.is_integer():
            return int(number)
    except TypeError, ValueError, OverflowError:
        pass
    raise BadLines(f"{place}: {name} is {json.dumps(value)[:40]}, which is not a whole number")


def follow(log: Entry, term: int, what: str | None) -> Entry:
    """Return the next entry. If its command isn't known, it is the one that we know there."""
    for entry in log.after:
        if entry.term == term and (entry.what == what or None in (entry.what, what)):
            return entry
    return log.then(term, what)


def entry_in(value: Any, place: Place) -> tuple[int, str | None]:
    """Return the term and the command of an entry. A placeholder has the term 0 here, even if the program uses -1."""
    term, command = _term_and_command(value, place)
    return max(0, term), command


def _term_and_command(value: Any, place: Place) -> tuple[int, str | None]:
    """Read an entry: a number, [term, command], or an object that has the term."""
    if type(term := unquoted(value)) is int:
        return term, None
    if isinstance(value, list) and value and type(term := unquoted(value[0])) is int:
        return term, command_text(value[1:])
    if isinstance(value, dict):
        terms = [name for name in value if name.lower() == "term"]
        if terms and type(term := unquoted(value[terms[0]])) is int:
            rest = [each for name, each in value.items() if name.lower() not in ("term", "index")]
            return term, command_text(rest)
    if isinstance(value, float) and str(value).replace(".0", "").isdigit():
        return int(float(value)), None
    advice = "print its term, or [term, command]"
    if isinstance(value, dict):
        advice += "; in Go, name the field Term, with a capital T and without omitempty"
    raise BadLines(f"{place}: in log, {json.dumps(value)[:40]} is not a log entry; {advice}")


def command_text(values: list[Any]) -> str | None:
    """Return a command as text; None if it is null, as in the entry that many programs put in a snapshot's place."""
    return None if all(value is None for value in values) else json.dumps(values, sort_keys=True)


def role_named(text: str) -> str | None:
    """Return the role in a text like `StateLeader`. A pre-candidate is still a follower (Diss. §9.6)."""
    if "follower" in text or text == "f" or "pre" in text:
        return FOLLOWER
    if "candidate" in text or text == "c":
        return CANDIDATE
    return LEADER if "leader" in text or text == "l" else None


def _index_by_entries(line: Line) -> int | None:
    """Return where a line's log begins, if its entries carry their index."""
    log = line.fields.get("log")
    if not isinstance(log, list):
        return None
    # An index of 0 may never have been set, as in many placeholders. Then the next entry tells.
    for position, entry in enumerate(log[:2]):
        index = unquoted(entry.get("index", entry.get("Index"))) if isinstance(entry, dict) else None
        if type(index) is int and index > 0:
            return index - position
    return None


def first_index_of(lines: list[Line]) -> tuple[int, bool]:
    """Return the index of the first entry: 1 as in the paper, or 0 as in many programs; and whether that is a guess."""
    told = [whole_number(line.fields, "first_index", line.place) for line in lines]
    # Some programs print first_index only after their first snapshot.
    untold = [line for line, first in zip(lines, told) if first is None and _index_by_entries(line) in (None, 0, 1)]
    logs = [line for line in untold if isinstance(line.fields.get("log"), list) and line.fields["log"]]
    lowest = min((first for first in told if first is not None), default=None)
    if lowest is not None and (lowest <= 1 or not logs):
        return min(1, lowest), False
    if any(line.number("commit_index") == -1 for line in lines):
        return 0, bool(logs)
    return _first_index_by_placeholder(logs), bool(logs)


def _first_index_by_placeholder(logs: list[Line]) -> int:
    """Return 1 without a placeholder. With one, return its index: 0, unless a leader's commit_index says otherwise."""
    # A snapshot may later give the placeholder a real term.
    with_placeholder = list(takewhile(_begins_with_placeholder, logs))
    if not with_placeholder:
        return 1
    indexes = map(first_index_by_commit, with_placeholder)
    return next((index for index in indexes if index is not None), 0)


def _begins_with_placeholder(line: Line) -> bool:
    term, _ = entry_in(line.fields["log"][0], line.place)
    return term == 0


def first_index_by_commit(line: Line) -> int | None:
    """Return the index of a placeholder, if a leader's commit_index tells it: that entry is of the leader's term."""
    fields, commit = line.fields, line.number("commit_index")
    if type(commit) is not int or commit < 1 or role_named(str(fields.get("role")).lower()) != LEADER:
        return None
    terms = [entry_in(value, line.place)[0] for value in fields["log"][: commit + 1]]
    fits = [first for first in (0, 1) if commit - first < len(terms) and terms[commit - first] == line.number("term")]
    return fits[0] if len(fits) == 1 else None


def without_the_run_before(
    lines: list[Line], shows_new_leader: Callable[[Line], bool] = lambda line: False
) -> list[Line]:
    """Leave out what servers of the run before have printed late: a new server begins in term 0."""
    begins: dict[str, int] = {}
    terms: dict[str, Any] = {}
    for position, line in enumerate(lines):
        fields = line.fields
        server, term = str(fields["server"]), line.number("term")
        is_own_vote = str(fields.get("voted_for", server)) == server
        if (
            (terms.get(server), term) == (0, 1)
            and is_own_vote
            and role_named(str(fields.get("role")).lower()) != LEADER
        ):
            break  # this run's first election: a server that is in term 0 again after it has lost its term
        if term == 0 and terms.get(server, 0) != 0:
            begins.setdefault(server, position)
        terms[server] = term
    lines = [line for position, line in enumerate(lines) if position >= begins.get(str(line.fields["server"]), 0)]
    return _without_terms_before_the_first_election(lines, shows_new_leader)


def _without_terms_before_the_first_election(lines: list[Line], shows_new_leader: Callable[[Line], bool]) -> list[Line]:
    """Leave out what a killed server has printed after its successor's first line: only an election begins a term."""
    if not lines or lines[0].number("term") != 0:
        return lines
    election = next((position for position, line in enumerate(lines) if _is_in_first_election(line)), 0)
    # A slow server may print term 1 late. Then a leader that the run before didn't have shows an earlier election.
    # But its line may still be a late one if it prints an earlier term afterwards, or if only others print their start.
    leaders = [line for line in lines[:election] if shows_new_leader(line)]
    won = {_term_in(line) for line in leaders if not _falls_back(line, lines) and not _has_no_start(line, lines)}
    election = next((position for position, line in enumerate(lines) if _term_in(line) in won), election)
    return [line for line in lines[:election] if line.number("term") == 0] + lines[election:]


def _falls_back(line: Line, lines: list[Line]) -> bool:
    """Return whether a server of the same name prints an earlier term after `line`, as a successor does."""
    own = (later for later in lines[lines.index(line) :] if later.fields["server"] == line.fields["server"])
    return any(_term_in(later) < _term_in(line) for later in own)


def _has_no_start(line: Line, lines: list[Line]) -> bool:
    """Return whether other servers print their start, but not this one. The run before may have had more servers."""
    started = {each.fields["server"] for each in lines if each.number("term") == 0}
    return len(started) > 1 and line.fields["server"] not in started


def _term_in(line: Line) -> int:
    return whole_number(line.fields, "term", line.place) or 0


def _is_in_first_election(line: Line) -> bool:
    return line.number("term") == 1 and line.number("commit_index") in (None, -1, 0)
