"""Notices a leader that never finds where a follower's log agrees with its own (§5.3).

Such a leader may ask again as soon as it is rejected. On a fast network, it would take minutes of real time to reach
the end of the seed, and the time limit for progress.
"""

import math
from dataclasses import dataclass

from raft_threads.learn.checks.server_state import indexes_of
from raft_threads.learn.simulation.recovery import NoProgress
from raft_threads.learn.simulation.world import World
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.events.sentences import span_text
from raft_threads.state import Role, State

# So many rejections in a row get a leader nowhere. Late replies, or many requests in flight, explain only a few.
MOST_FUTILE_REJECTIONS = 500


@dataclass
class _Repair:
    """What a follower has rejected since its match_index last rose. It is futile unless it is lower than all before."""

    match_index: int
    lowest: float = math.inf
    futile: int = 0
    latest: AppendEntries | None = None


class StuckLeaders:
    """An observer that raises NoProgress."""

    kinds: EventKinds | None = frozenset({events.ReplyReceived})

    def __init__(self, cluster: World) -> None:
        self._cluster = cluster
        # By leader, term and follower.
        self._repairs: dict[tuple[str, int, str], _Repair] = {}

    def observe(self, event: Event) -> None:
        """Count a failed consistency check."""
        match event:
            case events.ReplyReceived(message=AppendEntries() as request, reply=AppendEntriesReply(success=False)):
                if event.state.role is Role.LEADER and event.state.term == request.term:
                    self._count(event.server, event.peer, request)

    def _count(self, leader: str, follower: str, request: AppendEntries) -> None:
        key, match_index = (leader, request.term, follower), self._cluster.state(leader).match_index.get(follower, 0)
        repair = self._repairs.get(key)
        if repair is None or match_index > repair.match_index:
            repair = self._repairs[key] = _Repair(match_index)
        repair.futile = 0 if request.prev_log_index < repair.lowest else repair.futile + 1
        repair.lowest, repair.latest = min(repair.lowest, request.prev_log_index), request
        if repair.futile == MOST_FUTILE_REJECTIONS:
            raise NoProgress(f"{leader} never finds where the log of {follower} agrees with its own")

    def lines(self) -> list[str]:
        """Return the indexes of each leader, and the rejections that it keeps getting."""
        lines = []
        for state in map(self._cluster.state, self._cluster.running):
            if state.role is Role.LEADER:
                lines += [
                    f"{indexes_of(state)}.",
                    *filter(None, (self._rejection(state, each) for each in state.peers)),
                ]
        return lines

    def _rejection(self, leader: State, follower: str) -> str:
        repair = self._repairs.get((leader.id, leader.current_term, follower))
        if not (repair and repair.latest and repair.futile) or leader.match_index.get(follower, 0) > repair.match_index:
            return ""
        previous, count = repair.latest.prev_log_index, len(repair.latest.entries)
        sends = f"{leader.id} sends {follower} {span_text(previous + 1, previous + count) if count else 'a heartbeat'}"
        often = f"{repair.futile + 1} rejections in a row, and none below entry {repair.lowest}"
        return f"{sends}; {follower} rejects (no match at entry {previous}). That makes {often}."
