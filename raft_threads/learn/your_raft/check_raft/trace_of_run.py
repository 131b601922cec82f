"""Writes a run as a trace (docs/trace-format.md), with the messages that the network has really carried."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from raft_threads.learn.checks.states import CANDIDATE, ServerState
from raft_threads.learn.your_raft.check_raft.run_log import Record, Seen
from raft_threads.learn.your_raft.report_broken_rule import Mistake
from raft_threads.learn.your_raft.trace_from_states import ORIGIN, Drawing
from raft_threads.messages import RequestVoteReply
from raft_threads.server.events.environment import Crashed
from raft_threads.server.events.events import ReplyReceived, VoteReceived
from raft_threads.server.events.trace import TraceWriter


class DrawingOfSeen(Drawing):
    """Draws the messages that were seen, instead of those that must have been sent."""

    def _send(self, *arguments: Any, **named: Any) -> None:
        """Deduce no message."""

    def _when(self, number: int, state: ServerState) -> float:
        """Keep the times of run.log."""
        return state.when or 0.0

    def add_seen(self, number: int, seen: Seen) -> None:
        """Add an event. That of a server needs the server's state, and is left out until that is known."""
        if seen.server is None:
            self.records.append((number, 0, seen.kind(seen.when, *seen.fields)))
        elif self._history[seen.server]:
            _, state = self._history[seen.server][-1]
            self.records.append((number, 0, seen.kind(seen.server, seen.when, self._summary(state), *seen.fields)))
            if seen.kind is ReplyReceived and state.role == CANDIDATE:
                voter, _, reply = seen.fields
                if isinstance(reply, RequestVoteReply) and reply.term == state.term:
                    self.add_seen(number, seen._replace(kind=VoteReceived, fields=(voter, reply.vote_granted)))
        if seen.kind is Crashed:
            self._history[seen.fields[0]].clear()


def write_trace(path: Path, record: Record, states: Sequence[ServerState], end: float, why: Mistake | None) -> None:
    """Write the run up to the time `end`, and the mistake that happened then."""
    drawing = DrawingOfSeen(states, record.names)
    steps: list[Any] = [*states, *record.seen]
    for number, step in enumerate(sorted((each for each in steps if each.when <= end), key=lambda each: each.when)):
        (drawing.add_seen if isinstance(step, Seen) else drawing.add)(number, step)
    with path.open("w", encoding="ascii", newline="\n") as file:
        writer = TraceWriter(file, record.names, {**ORIGIN, "mistake": why and why._asdict()})
        for _, _, event in drawing.records:
            writer.observe(event)
