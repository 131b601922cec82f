"""Recognizes the RPCs of Fig. 2 in other programs' messages, and what they show of their senders.

The protocol leaves these messages to each program. A wrong guess would be a false alarm, so a message in doubt is
delivered, but neither judged nor drawn.
"""

from __future__ import annotations

import re
from functools import lru_cache
from itertools import count
from typing import Any, NamedTuple, Optional, Union

from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER
from raft_threads.log import LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply

REQUEST_VOTE = "(raft)?(requestvotes?|votereq(uest)?)(req|request|args|rpc)?"
APPEND_ENTRIES = "(raft)?(append(entry|entries)?|logrequest)(req|request|args|rpc)?"
# Leaders send the same entries many times.
_entry = lru_cache(maxsize=10_000)(LogEntry)


class Rpc(NamedTuple):
    """A request, or the reply to it."""

    request: Union[RequestVote, AppendEntries]
    reply: Union[RequestVoteReply, AppendEntriesReply, None] = None

    def shows(self) -> dict[str, Any]:
        """Return what this proves about its sender in the request's term. A refusal proves nothing."""
        if self.reply is not None and self.reply[:2] != (self.request.term, True):
            return {}
        if isinstance(self.request, RequestVote):
            return {"role": None if self.reply else CANDIDATE, "voted_for": self.request.candidate_id}
        return {"role": FOLLOWER if self.reply else LEADER}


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


class Messages:
    """Reads the messages of one run, and finds the request for each reply."""

    def __init__(self) -> None:
        self.has_pre_votes = False
        # By sender, receiver and msg_id. For replies that name no msg_id, the latest request of each kind.
        self._requests: dict[tuple[str, str, Any], Any] = {}

    def read(self, sender: str, receiver: str, body: dict[str, Any]) -> Optional[Rpc]:
        """Return a message as the paper has it, or None."""
        fields, name = Fields(body), letters(str(body.get("type")))
        term, yes = fields.get("(current|candidate|leader)?term", int), fields.get(".*grant.*|success|ok", bool)
        if term is None or re.search("group|shard|partition", " ".join(fields.all)):  # several Rafts
            return None
        request = None if body.get("in_reply_to") else self._request(sender, name, term, fields)
        if request is not None:
            for key in (type(request), body.get("msg_id") and str(body["msg_id"])):
                self._requests[sender, receiver, key] = request
            return Rpc(request)
        if body.get("in_reply_to"):
            request = self._requests.get((receiver, sender, str(body["in_reply_to"])))
        elif "append" in name:
            request = self._requests.get((receiver, sender, AppendEntries))
        elif "vote" in name and not self.has_pre_votes:  # the reply to a pre-vote may look like a vote
            request = self._requests.get((receiver, sender, RequestVote))
        if request is None or yes is None:
            return None
        if isinstance(request, RequestVote):
            return Rpc(request, RequestVoteReply(term, fields.get(".*grant.*", bool, yes)))
        return Rpc(request, AppendEntriesReply(term, fields.get("success", bool, yes)))

    def _request(self, sender: str, name: str, term: int, fields: Fields) -> Union[RequestVote, AppendEntries, None]:
        last, previous = fields.get("last(log)?(index|idx)", int), fields.get("prev.*(index|idx)", int)
        # A pre-vote (Diss. §9.6) has its own type, or is a RequestVote with a flag.
        has_flag = any(each is True or (type(each) is str and "pre" in each.lower()) for each in fields.all.values())
        if re.fullmatch(REQUEST_VOTE, name) and last is not None and not has_flag and not fields.all.get("prevote"):
            if fields.get("candidate(id)?", str) in (sender, None):
                return RequestVote(term, sender, last, fields.get("last(log)?term", int, 0))
        elif re.fullmatch(APPEND_ENTRIES, name) and previous is not None:
            if fields.get("leader(id)?", str) in (sender, None):  # not passed on for another server
                of_term, commit = fields.get("prev.*term", int, 0), fields.get(".*commit.*", int, 0)
                return AppendEntries(term, sender, previous, of_term, entries_in(fields, previous), commit)
        elif (
            "prevote" in name
            or re.fullmatch(REQUEST_VOTE, name)
            or (last is not None and fields.get(".*grant.*|success", bool) is None)
        ):
            self.has_pre_votes = True
        return None


def entries_in(fields: Fields, previous: int) -> tuple[LogEntry, ...]:
    """Return the indexes and terms of the entries in an AppendEntries; none if they have an unknown form."""
    values = fields.get(".*entries", list, [])
    terms = [value.get("term", value.get("Term")) if isinstance(value, dict) else value for value in values]
    terms = [term[0] if isinstance(term, list) and term else term for term in terms]
    return tuple(map(_entry, count(previous + 1), terms)) if all(type(term) is int for term in terms) else ()
