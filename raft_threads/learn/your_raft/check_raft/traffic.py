"""The messages of a run, as far as we understand them: when each was sent, and when it arrived."""

from dataclasses import dataclass
from typing import Any, NamedTuple

from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, LEADER
from raft_threads.learn.your_raft.read_printed_lines import Place
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply

SENT, ARRIVED, KILLED = "sent", "arrived", "killed"


class Rpc(NamedTuple):
    """A request, or the reply to it."""

    request: RequestVote | AppendEntries
    reply: RequestVoteReply | AppendEntriesReply | None = None

    def shows(self) -> dict[str, Any]:
        """Return what this proves about its sender in the request's term. A rejection proves nothing."""
        if self.reply is not None and self.reply[:2] != (self.request.term, True):
            return {}
        if isinstance(self.request, RequestVote):
            return {"role": None if self.reply else CANDIDATE, "voted_for": self.request.candidate_id}
        return {"role": FOLLOWER if self.reply else LEADER}


@dataclass(frozen=True, eq=False)
class Message:
    """A message between servers, or between a server and a client. `kind` is its type, with the code of an error."""

    sender: str
    receiver: str
    kind: str
    rpc: Rpc | None = None
    # Whether a reply says yes or no. None if it is no reply, or if its fields leave any doubt.
    answer: bool | None = None
    # Whether a reply names its request. Otherwise, `rpc.request` is only the latest one of its kind.
    names_its_request: bool = False
    # Whether it is a client's request or an answer to one, perhaps passed on by another server.
    is_for_clients: bool = False
    # Whether it may carry entries or a snapshot in a form that we can't read.
    has_unread_entries: bool = False
    # If it is no RPC, its numbers that may be keys. Whatever its names are, a forwarded request contains its key.
    _numbers: frozenset[str] = frozenset()

    def asks(self, kind: type[AppendEntries] | type[RequestVote]) -> bool:
        """Return whether this is a request of that kind."""
        return self.rpc is not None and self.rpc.reply is None and isinstance(self.rpc.request, kind)

    def answers(self, kind: type[AppendEntries] | type[RequestVote]) -> bool:
        """Return whether this is the reply to a request of that kind."""
        return self.rpc is not None and self.rpc.reply is not None and isinstance(self.rpc.request, kind)

    def accepts_entries(self) -> bool:
        """Return whether this is the reply of a follower that accepts an AppendEntries."""
        return self.answers(AppendEntries) and self.answer is True

    def mentions(self, key: int) -> bool:
        """Return whether this is a message between servers that is no RPC, and contains a client's key."""
        return str(key) in self._numbers

    @property
    def term(self) -> int:
        """The term of the request; -1 if this is no RPC that we know."""
        return -1 if self.rpc is None else self.rpc.request.term

    @property
    def append_entries(self) -> AppendEntries:
        """The AppendEntries that this is, or that it answers."""
        assert self.rpc is not None and isinstance(self.rpc.request, AppendEntries)
        return self.rpc.request

    @property
    def request_vote(self) -> RequestVote:
        """The RequestVote that this is, or that it answers."""
        assert self.rpc is not None and isinstance(self.rpc.request, RequestVote)
        return self.rpc.request


class Step(NamedTuple):
    """A message was SENT, or has ARRIVED; or its sender was KILLED. `place` is the line of run.log."""

    what: str
    message: Message
    when: float
    place: Place
