"""Checks what a server tells its clients and operators (§8).

"Not executed" must be certain, because the caller may then send its request again. And no caller may be left waiting
for something that can no longer happen. The checks rest on the server's events and State, not on its own bookkeeping.
"""

from collections.abc import Callable
from dataclasses import dataclass

from raft_threads import compaction
from raft_threads.learn.simulation.scheduler import Scheduler, Task
from raft_threads.learn.simulation.stream import EventStream
from raft_threads.log import CONFIGURATION, NO_OP, LogEntry
from raft_threads.messages import TimeoutNow
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.client_messages import Outcome, Query, Refusal, TakeSnapshot, TransferLeadership
from raft_threads.server.network.wire import Message
from raft_threads.state import Role


class FalseAnswer(Exception):
    """A server says that a request was not executed, although it was, or still may be."""


class FutileWait(Exception):
    """A caller waits for something that its server will never do or learn."""

    # What a server will do depends on its rules: in a variant of Raft, a follower may answer reads, for example.
    is_departure = True


@dataclass
class _Call:
    """A request that a server is working on, and what it has done for it that can't be taken back."""

    request: Message
    entry: LogEntry | None = None
    effect: str = ""


class Answers:
    """Watches the callers of one server. It is also an observer of that server."""

    kinds: EventKinds | None = None

    def __init__(self, server: str, scheduler: Scheduler, stream: EventStream) -> None:
        self._server = server
        self._scheduler = scheduler
        self._stream = stream
        self._calls: dict[Task, _Call] = {}
        # The calls whose new servers are catching up (§6), and whose target is to take over (Diss. §3.10).
        self._change: _Call | None = None
        self._transfer: _Call | None = None

    def check_answer(self, request: Message, handle: Callable[[Message], Message]) -> Message:
        """Return `handle(request)`. End the run if that says "not executed" without being certain."""
        task = self._scheduler.current
        call = self._calls[task] = _Call(request)
        try:
            answer = handle(request)
        finally:
            del self._calls[task]
        if (
            self._stream.checks
            and isinstance(answer, Refusal)
            and answer.outcome in (Outcome.FAILED, Outcome.NOT_LEADER)
        ):
            doubt = call.effect or self._doubt_about(call.entry)
            if doubt:
                self._scheduler.fail(FalseAnswer(f'{self._server} says "{answer.message}", but {doubt}'))
        return answer

    def _doubt_about(self, entry: LogEntry | None) -> str:
        """Return why `entry` may be executed; nothing if it can't be any more (Fig. 8).

        That is so if another entry is committed in its place, or one of a later term before it.
        """
        if entry is None or any(
            (index == entry.index and term != entry.term) or (index < entry.index and term > entry.term)
            for index, term in self._stream.committed()
        ):
            return ""
        return f"its entry {entry.index} of term {entry.term} is committed, or still may be"

    def observe(self, event: Event) -> None:
        """Note what the server does for a request."""
        call = self._calls.get(self._scheduler.current)
        match event:
            case events.EntriesAppended() if call is not None and event.entries[0].kind not in (CONFIGURATION, NO_OP):
                call.entry = event.entries[0]  # not a no-op, which a variant may append when a read needs one
            case events.CatchUpBegan():
                self._change = call
            case events.ConfigurationChanged() if event.state.role is Role.LEADER:
                call, self._change = self._change or call, None
                if call is not None and event.configuration.is_joint:
                    call.effect = "it has appended C_old,new"
            case events.MembershipChangeGivenUp():
                self._change = None
            case _:
                self._observe_transfer(event, call)

    def _observe_transfer(self, event: Event, call: _Call | None) -> None:
        if isinstance(event, events.TransferBegan):
            self._transfer = call
        elif self._transfer and isinstance(event, events.MessageSent) and isinstance(event.message, TimeoutNow):
            self._transfer.effect = f"it has asked {event.peer} to take over"
        elif isinstance(event, events.SteppedDown):
            if self._transfer is not None:
                self._transfer.effect = ""  # from now on, the next election decides
            self._change = self._transfer = None

    def check_waits(self, monitor: Monitor) -> None:
        """End the run if a caller sleeps without a reason. Call this when a thread releases the server's lock."""
        for task, call in self._calls.items():
            sleeps = task.parked and task.why.startswith(f"{self._server} condition")
            if self._stream.checks_rules and sleeps and not _has_reason_to_wait(monitor, call):
                asked = type(call.request).__name__
                self._stream.fail(
                    FutileWait(f"{task.name} is still waiting to answer a {asked}, and nothing will wake it")
                )


def _has_reason_to_wait(monitor: Monitor, call: _Call) -> bool:
    state = monitor.state
    is_leader = state.role is Role.LEADER
    will_be_told = state.id in state.configuration.sets[-1]  # leaders talk only to the servers of C_new (§6)
    if monitor.stopping:
        return False
    if isinstance(call.request, TakeSnapshot):
        return compaction.has_something_to_compact(state) or not state.is_saved() or state.incoming is not None
    if call.entry is not None:
        last = state.log.last_index if is_leader or will_be_told else state.commit_index
        return state.last_applied < call.entry.index <= last
    if isinstance(call.request, Query):
        return is_leader or bool(monitor.waiting.being_answered)
    if isinstance(call.request, TransferLeadership):
        return is_leader or (will_be_told and state.leader_id is None)
    return is_leader
