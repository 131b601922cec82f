"""Prints the RPCs of the story's first election and first write, with the names that they have in Fig. 2."""

from raft_threads.learn.demo.stage import Stage
from raft_threads.log import COMMAND, LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.state import Role


class RpcLines:
    """An observer that adds to the Narration, and falls silent after the first election and after the first write."""

    kinds: EventKinds | None = frozenset(
        {events.MessageSent, events.ReplySent, events.VoteReceived, events.EntriesAppended, events.CommitAdvanced}
    )

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._first_write: LogEntry | None = None
        self._said: set[tuple[str, str]] = set()

    def observe(self, event: Event) -> None:
        """Print a line for `event`, but none for a request that is only sent again."""
        text = self._text_of_election(event) or self._text_of_write(event)
        if text and (event.server, text) not in self._said:
            self._said.add((event.server, text))
            self._stage.note(event.server, text)

    def _text_of_election(self, event: Event) -> str:
        if event.state.term > 1:
            return ""
        if isinstance(event, events.MessageSent) and isinstance(event.message, RequestVote):
            return f"sends RequestVote to {event.peer}"
        if isinstance(event, events.VoteReceived):
            return f"gets {event.voter}'s reply: vote {'granted' if event.granted else 'denied'}"
        return ""

    def _text_of_write(self, event: Event) -> str:
        if self._first_write is None and isinstance(event, events.EntriesAppended) and event.entries[0].kind == COMMAND:
            self._first_write = event.entries[0]
            return event.words().sentence
        entry = self._first_write
        if entry is None or event.state.term != entry.term:
            return ""
        match event:
            case events.MessageSent() if _carries(event.message, entry):
                return f"sends AppendEntries with entry {entry.index} to {event.peer}"
            case events.ReplySent() if _carries(event.message, entry):
                is_stored = isinstance(event.reply, AppendEntriesReply) and event.reply.success
                return f"saves entry {entry.index} to disk, and replies: success" if is_stored else ""
            case events.CommitAdvanced() if event.state.role is Role.LEADER:
                is_committed = event.previous < entry.index <= event.state.commit_index
                return f"commits entry {entry.index}: a majority has saved it" if is_committed else ""
        return ""


def _carries(message: object, entry: LogEntry) -> bool:
    return isinstance(message, AppendEntries) and entry in message.entries
