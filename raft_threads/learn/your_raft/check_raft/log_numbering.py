"""Learns how a program numbers its log. Programs start at 0 or at 1, and some send a length instead of an index."""

from __future__ import annotations

from typing import NamedTuple, Optional

from raft_threads.learn.your_raft.check_raft.traffic import Message
from raft_threads.messages import AppendEntries, RequestVote


class Numbering(NamedTuple):
    """How the other indexes of a program relate to its prev_log_index."""

    # The prev_log_index of the first real entry.
    empty: int
    # What to subtract from leader_commit, and from last_log_index. None: that isn't known, so don't use the field.
    commit_offset: int
    last_index_offset: Optional[int]


class NumberingLearner:
    """Compares each leader's RequestVote with the place in its log where the entries of its term begin."""

    def __init__(self) -> None:
        self._votes: dict[tuple[str, int], RequestVote] = {}
        self._first_commit: Optional[int] = None
        # The index and term of the entry before the first one that a leader has created in this run.
        self._start: Optional[tuple[int, int]] = None
        self._offsets: set[Optional[int]] = set()

    def see(self, message: Message) -> None:
        """Note a message that is sent."""
        if message.asks(RequestVote):
            self._votes.setdefault((message.sender, message.term), message.request_vote)
        elif message.asks(AppendEntries):
            if self._first_commit is None:
                self._first_commit = message.append_entries.leader_commit
            if (message.sender, message.term) in self._votes:
                self._see_leader(message.append_entries)

    def _see_leader(self, request: AppendEntries) -> None:
        if request.prev_log_term >= request.term or not request.entries or request.entries[-1].term != request.term:
            return
        older = [entry.term for entry in request.entries if entry.term < request.term]
        index, term = request.prev_log_index + len(older), [request.prev_log_term, *older][-1]
        vote = self._votes.pop((request.leader_id, request.term))
        self._start = self._start or (index, term)
        if term > 0:  # many programs have a special case for the empty log
            self._offsets.add(vote.last_log_index - index if vote.last_log_term == term else None)

    def numbering(self) -> Optional[Numbering]:
        """Return what is known so far. None: no entries were sent yet, or the logs were not empty at the start."""
        if self._start is None or self._start[1] > 0 or self._first_commit is None:
            return None
        offset = next(iter(self._offsets)) if self._offsets in ({-1}, {0}, {1}) else None
        return Numbering(self._start[0], max(0, self._first_commit - self._start[0]), offset)
