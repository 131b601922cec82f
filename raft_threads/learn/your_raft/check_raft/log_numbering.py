"""Learns how a program numbers its log. Programs start at 0 or at 1, and some send a length instead of an index."""

from typing import NamedTuple

from raft_threads.learn.your_raft.check_raft.traffic import Message
from raft_threads.messages import AppendEntries, RequestVote


class Numbering(NamedTuple):
    """How the other indexes of a program relate to its prev_log_index."""

    # The prev_log_index of the first real entry.
    empty: int
    # What to subtract from leader_commit, and from last_log_index. None: that isn't known, so don't use the field.
    commit_offset: int
    last_index_offset: int | None


class NumberingLearner:
    """Compares each leader's RequestVote with the place in its log where the entries of its term begin.

    Suppose that n1 runs with last_log_index 6, and sends the first entry of its term with prev_log_index 5. Both mean
    the last entry that n1 had when it was elected, so this program's last_log_index is a length: its offset is 1.
    """

    def __init__(self) -> None:
        # By candidate and term: its RequestVote, until we have compared that with its entries.
        self._vote_requests: dict[tuple[str, int], RequestVote] = {}
        # The lowest leader_commit of the run, which is how the program says "nothing is committed".
        self._lowest_commit: int | None = None
        # The entry before the first one that a leader has created in this run.
        self._start_of_run: _Position | None = None
        # What each comparison has given for last_index_offset. None: the two messages meant different entries.
        self._offsets: set[int | None] = set()

    def see(self, message: Message) -> None:
        """Note a message that is sent."""
        election = message.sender, message.term
        if message.asks(RequestVote):
            self._vote_requests.setdefault(election, message.request_vote)
        elif message.asks(AppendEntries):
            request = message.append_entries
            if self._lowest_commit is None or request.leader_commit < self._lowest_commit:
                self._lowest_commit = request.leader_commit
            if election in self._vote_requests and _has_first_entry_of_its_term(request):
                self._compare(self._vote_requests.pop(election), request)

    def _compare(self, vote_request: RequestVote, request: AppendEntries) -> None:
        last_when_elected = _last_entry_of_earlier_terms(request)
        if self._start_of_run is None:
            self._start_of_run = last_when_elected
        if last_when_elected.term <= 0:  # many programs have a special case for the empty log
            return
        if vote_request.last_log_term == last_when_elected.term:
            self._offsets.add(vote_request.last_log_index - last_when_elected.log_index)
        else:
            self._offsets.add(None)

    def numbering(self) -> Numbering | None:
        """Return what is known so far. None: no entries were sent yet, or the logs were not empty at the start."""
        if self._start_of_run is None or self._lowest_commit is None:
            return None
        if self._start_of_run.term > 0:
            return None
        empty = self._start_of_run.log_index
        commit_offset = max(0, self._lowest_commit - empty)
        return Numbering(empty, commit_offset, self._last_index_offset())

    def _last_index_offset(self) -> int | None:
        """Return the offset if all comparisons agree on it, and another way of counting can explain it."""
        for offset in (-1, 0, 1):
            if self._offsets == {offset}:
                return offset
        return None


class _Position(NamedTuple):
    """The index and term of an entry, counted like prev_log_index."""

    log_index: int
    term: int


def _has_first_entry_of_its_term(request: AppendEntries) -> bool:
    """Return whether a request starts in an earlier term, and ends with an entry of the leader's own."""
    if not request.entries:
        return False
    return request.prev_log_term < request.term and request.entries[-1].term == request.term


def _last_entry_of_earlier_terms(request: AppendEntries) -> _Position:
    """Return the entry after which those of the leader's own term begin."""
    older_entries = [entry for entry in request.entries if entry.term < request.term]
    if not older_entries:
        return _Position(request.prev_log_index, request.prev_log_term)
    return _Position(request.prev_log_index + len(older_entries), older_entries[-1].term)
