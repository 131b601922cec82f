"""Recognizes the RPCs of Fig. 2 in other programs' messages, and what they show of their senders.

The protocol leaves these messages to each program. A wrong guess would be a false alarm, so a message in doubt is
delivered, but neither judged nor drawn.
"""

import re
from functools import lru_cache
from itertools import count
from typing import Any

from raft_threads.learn.your_raft.check_raft.traffic import Message, Rpc
from raft_threads.log import LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply
from raft_threads.server.system.streams import printable

REQUEST_VOTE = "(raft)?(requestvotes?|votereq(uest)?)(req|request|args|rpc)?"
APPEND_ENTRIES = "(raft)?(append(entry|entries)?|logrequest)(req|request|args|rpc)?"
COMMIT = "(leader)?(last)?commit(ted)?(index|idx|length)?"
# The types of messages with which servers pass on clients' requests and their answers.
FOR_CLIENTS = "(read|write|cas)(ok)?|error|.*(forward|redirect|proxy|client).*"
_LAST_INDEX = "last(log)?(index|idx)"
_PREV_INDEX = "prev.*(index|idx)"
_SAYS_YES = ".*grant.*|success|ok"
# The fields of a request that can't be its index under another name.
_IS_NO_INDEX = f"type|(msg|candidate|leader|sender|node)(id)?|from|to|src|dest|.*term|.*entries|{COMMIT}"
# Our clients' keys have at least four digits, unlike most terms, indexes and ids.
_LIKE_A_KEY = r"\b\d{4,8}\b"
# Leaders send the same entries many times.
_entry = lru_cache(maxsize=10_000)(LogEntry)


class Fields:
    """The fields of a message, and of the objects in it. `lastLogIndex` and `last_log_index` are one name."""

    def __init__(self, body: dict[str, Any]) -> None:
        parts = [*(value for value in body.values() if isinstance(value, dict)), body]
        self.all = {letters(name): value for part in parts for name, value in part.items()}

    def get(self, pattern: str, kind: type, default: Any = None) -> Any:
        """Return the first value of this kind whose name fits."""
        for name in fitting(pattern, tuple(self.all)):
            if type(self.all[name]) is kind:
                return self.all[name]
        return default


@lru_cache(maxsize=1000)
def fitting(pattern: str, names: tuple[str, ...]) -> list[str]:
    """Return the names that fit a pattern."""
    return [name for name in names if re.fullmatch(pattern, name)]


@lru_cache(maxsize=1000)
def letters(name: str) -> str:
    """Return the letters of a name, in lower case."""
    return re.sub("[^a-z]", "", name.lower())


class _OmittedFields:
    """Puts back the 0 and the false that Go's `omitempty` leaves out of a message."""

    def __init__(self) -> None:
        # The indexes that have been sent as 0, or perhaps under another name. If one is missing, that doesn't mean 0.
        self._never_omitted: set[str] = set()
        # By the type of a reply and of its request: the flags with which such replies have answered.
        self._flags: dict[tuple[str, type], set[str]] = {}

    def index_in(self, fields: Fields, pattern: str) -> int | None:
        """Return the index in a request. A missing one is 0, unless a field that we don't know may stand for it."""
        index: int | None = fields.get(pattern, int)
        if index == 0:
            self._never_omitted.add(pattern)
        if index is not None:
            return index
        names = [name for name, value in fields.all.items() if not isinstance(value, dict)]
        if not all(re.fullmatch(_IS_NO_INDEX, name) for name in names):
            self._never_omitted.add(pattern)
        return None if pattern in self._never_omitted else 0

    def complete_reply(self, name: str, kind_of_request: type, fields: Fields) -> None:
        """Add the flags that earlier replies of this type had, as false, unless an unknown flag may mean yes."""
        true_flags = [flag for flag, value in fields.all.items() if value is True]
        if not all(re.fullmatch(_SAYS_YES, flag) for flag in true_flags):
            return
        flags = self._flags.setdefault((name, kind_of_request), set())
        flags.update(true_flags)
        for flag in sorted(flags):
            fields.all.setdefault(flag, False)


class Messages:
    """Reads the messages of one run, and finds the request for each reply."""

    def __init__(self) -> None:
        self.has_pre_votes = self.has_forwards = False
        # By index and term: each entry as the leader of that term has sent it, and as a later leader has.
        self.entries: dict[tuple[int, int], Any] = {}
        self.inherited: dict[tuple[int, int], Any] = {}
        # A msg_id that is used twice in one term can't tell which request a reply answers.
        self._ids_repeat = False
        # By sender, receiver and msg_id. For replies that name no msg_id, the latest request of each kind.
        self._requests: dict[tuple[str, str, Any], Any] = {}
        self._omitted = _OmittedFields()

    def describe(self, sender: str, receiver: str, body: dict[str, Any], is_passed_on: bool = False) -> Message:
        """Return all that we can tell about a message between servers. If it `is_passed_on`, its src is another."""
        fields, name = Fields(body), letters(str(body.get("type")))
        rpc = None if is_passed_on else self._read(sender, receiver, body, fields)
        has_snapshot = any(fields.all[each] for each in fitting(".*(included|snapshot).*", tuple(fields.all)))
        if rpc is None:
            is_for_clients = re.fullmatch(FOR_CLIENTS, name) is not None
            self.has_forwards |= is_for_clients
            has_list = any(isinstance(value, list) and value for value in fields.all.values())
            unread = not is_for_clients and (has_list or has_snapshot or "snapshot" in name)
            kind = kind_of(body)
            keys = frozenset(re.findall(_LIKE_A_KEY, str(body)))
            return Message(
                sender, receiver, kind, is_for_clients=is_for_clients, has_unread_entries=unread, _numbers=keys
            )
        if rpc.reply is not None:
            is_named = bool(body.get("in_reply_to")) and not self._ids_repeat
            return Message(sender, receiver, kind_of(body), rpc, answer_in(fields, rpc), is_named)
        if isinstance(rpc.request, RequestVote):
            return Message(sender, receiver, kind_of(body), rpc)
        values = fields.get(".*entries", list, [])
        for entry, value in zip(rpc.request.entries, values):
            (self.entries if entry.term == rpc.request.term else self.inherited)[entry.index, entry.term] = value
        unread = has_snapshot or len(values) != len(rpc.request.entries)
        return Message(sender, receiver, kind_of(body), rpc, has_unread_entries=unread)

    def read(self, sender: str, receiver: str, body: dict[str, Any]) -> Rpc | None:
        """Return a message as the paper has it, or None."""
        return self._read(sender, receiver, body, Fields(body))

    def _read(self, sender: str, receiver: str, body: dict[str, Any], fields: Fields) -> Rpc | None:
        name = letters(str(body.get("type")))
        term = fields.get("(current|candidate|leader)?term", int)
        if term is None or re.search("group|shard|partition", " ".join(fields.all)):  # several Rafts
            return None
        request = None if body.get("in_reply_to") else self._request(sender, name, term, fields)
        if request is not None:
            self._requests[sender, receiver, type(request)] = request
            if body.get("msg_id"):
                key = sender, receiver, str(body["msg_id"])
                earlier = self._requests.get(key, request)
                self._ids_repeat |= earlier.term == term and earlier != request
                self._requests[key] = request
            return Rpc(request)
        if body.get("in_reply_to") and not self._ids_repeat:
            request = self._requests.get((receiver, sender, str(body["in_reply_to"])))
        elif "append" in name:
            request = self._requests.get((receiver, sender, AppendEntries))
        elif "vote" in name and not self.has_pre_votes:  # the reply to a pre-vote may look like a vote
            request = self._requests.get((receiver, sender, RequestVote))
        if request is None:
            return None
        self._omitted.complete_reply(name, type(request), fields)
        yes = fields.get(_SAYS_YES, bool)
        if yes is None:
            return None
        if isinstance(request, RequestVote):
            return Rpc(request, RequestVoteReply(term, fields.get(".*grant.*", bool, yes)))
        return Rpc(request, AppendEntriesReply(term, fields.get("success", bool, yes)))

    def _request(self, sender: str, name: str, term: int, fields: Fields) -> RequestVote | AppendEntries | None:
        last, previous = fields.get(_LAST_INDEX, int), None
        if re.fullmatch(REQUEST_VOTE, name):
            last = self._omitted.index_in(fields, _LAST_INDEX)
        elif re.fullmatch(APPEND_ENTRIES, name):
            previous = self._omitted.index_in(fields, _PREV_INDEX)
        # A pre-vote (Diss. §9.6) has its own type, or is a RequestVote with a flag.
        has_flag = any(each is True or (type(each) is str and "pre" in each.lower()) for each in fields.all.values())
        if re.fullmatch(REQUEST_VOTE, name) and last is not None and not has_flag and not fields.all.get("prevote"):
            if fields.get("candidate(id)?", str) in (sender, None):
                return RequestVote(term, sender, last, fields.get("last(log)?term", int, 0))
        elif previous is not None:
            if fields.get("leader(id)?", str) in (sender, None):  # not passed on for another server
                of_term, commit = fields.get("prev.*term", int, 0), fields.get(COMMIT, int, 0)
                return AppendEntries(term, sender, previous, of_term, entries_in(fields, previous), commit)
        elif (
            "prevote" in name
            or re.fullmatch(REQUEST_VOTE, name)
            or (last is not None and fields.get(".*grant.*|success", bool) is None)
        ):
            self.has_pre_votes = True
        return None


def kind_of(body: dict[str, Any]) -> str:
    """Return the type of a message for reports, with the code of an error."""
    kind = f"error {body.get('code')}" if body.get("type") == "error" else str(body.get("type"))
    return printable(kind[:40])


def answer_in(fields: Fields, rpc: Rpc) -> bool | None:
    """Return whether a reply says yes. Without the field of Fig. 2, all its flags must agree."""
    answer: bool | None = fields.get(".*grant.*" if isinstance(rpc.request, RequestVote) else "success", bool)
    flags = {value for value in fields.all.values() if isinstance(value, bool)}
    return flags.pop() if answer is None and len(flags) == 1 else answer


def entries_in(fields: Fields, previous: int) -> tuple[LogEntry, ...]:
    """Return the indexes and terms of the entries in an AppendEntries; none if they have an unknown form."""
    values = fields.get(".*entries", list, [])
    terms = [value.get("term", value.get("Term")) if isinstance(value, dict) else value for value in values]
    terms = [term[0] if isinstance(term, list) and term else term for term in terms]
    return tuple(map(_entry, count(previous + 1), terms)) if all(type(term) is int for term in terms) else ()
