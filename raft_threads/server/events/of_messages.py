"""Events of the network: requests, replies, and peers that don't answer (§5.1, §5.5)."""

from dataclasses import dataclass

from raft_threads.messages import AppendEntries, AppendEntriesReply, Reply, Request
from raft_threads.server.events.event import Event, Words
from raft_threads.server.events.sentences import HOW_TO_REPLACE

# In the `reason` of a failed request: the peer was running when we connected, and may only be slow (§5.6).
TOO_LATE = "accepted our connection, but did not answer in time (timed out)"


@dataclass(frozen=True)
class MessageSent(Event):
    """The server sent a request to `peer`."""

    peer: str
    message: Request


@dataclass(frozen=True)
class MessageReceived(Event):
    """The server handled a request of `peer` (HandleRequestVoteRequest, HandleAppendEntriesRequest)."""

    peer: str
    message: Request


@dataclass(frozen=True)
class ReplySent(Event):
    """The server replies to the `message` of `peer`. What the reply promises is on disk (Fig. 2)."""

    peer: str
    message: Request
    reply: Reply

    def words(self) -> Words:
        """Return why an AppendEntries was rejected. Nothing else tells of that, because it changes no state."""
        request, reply = self.message, self.reply
        if not (isinstance(request, AppendEntries) and isinstance(reply, AppendEntriesReply)) or reply.success:
            return Words("")
        rejects, before = f"rejects {self.peer}'s AppendEntries", request.prev_log_index
        if request.term < reply.term:
            why = f"The reply tells {self.peer} of the newer term, {reply.term}."
            return Words(f"{rejects}: term {request.term} is over", why=why, rule="F2.AppendEntries.1")
        problem = "is missing" if self.state.last_log_index < before else f"is not from term {request.prev_log_term}"
        why = f"The consistency check has failed, so {self.peer} will try again from an earlier entry."
        return Words(f"{rejects}: entry {before} {problem}", why=why, rule="F2.AppendEntries.2")


@dataclass(frozen=True)
class ReplyReceived(Event):
    """The server handled the reply of `peer` to `message` (the two Handle...Response actions)."""

    peer: str
    message: Request
    reply: Reply


@dataclass(frozen=True)
class MessageDropped(Event):
    """A request to `peer` got no reply, for `reason`. It will be sent again (§5.5)."""

    peer: str
    message: Request
    reason: str


@dataclass(frozen=True)
class PeerUnreachable(Event):
    """`peer` no longer replies, or has never replied, for `reason` (§5.5)."""

    peer: str
    reason: str

    def words(self) -> Words:
        return Words(f"cannot reach {self.peer}: {self.reason}", why="It will try again.", size=0)


@dataclass(frozen=True)
class PeerLostEntries(Event):
    """`peer` rejects entries that it acknowledged to this leader. With sound rules, its disk has lost data (§5.3)."""

    peer: str

    def words(self) -> Words:
        seen = f"finds that {self.peer} rejects entries that it had acknowledged, according to matchIndex"
        why = "A leader trusts matchIndex, so it does not send those entries again."
        advice = f"so {self.peer} has lost entries from its disk; replace the server: {HOW_TO_REPLACE}"
        return Words(seen, why=why, rule="F2.State.7", size=2, advice=advice)


@dataclass(frozen=True)
class PeerReachable(Event):
    """`peer` replies again."""

    peer: str

    def words(self) -> Words:
        return Words(f"reaches {self.peer} again", size=0)
