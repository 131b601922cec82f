"""Puts together the logs of candidates and leaders from the parts that their requests show.

By Log Matching (§5.3), an index and a term name an entry and all entries before it. So a log is its last `Entry`.
"""

from raft_threads.learn.checks.logs import is_part
from raft_threads.learn.checks.states import UNKNOWN, Entry
from raft_threads.learn.your_raft.check_raft.log_numbering import Numbering
from raft_threads.messages import AppendEntries, RequestVote

# A leader can't have created more entries than this without sending them.
MOST_UNSENT = 100_000


class NotUnderstood(Exception):
    """A message does not fit Fig. 2 as we read it. The text says in which way."""


class KnownLogs:
    """All entries that requests have shown, and the elections that they come from. Its methods raise NotUnderstood.

    A request can show that its sender has created entries which it never sent. The methods that read a request add
    those to `may_have`, which has the longest log that the sender can have, by leader's term.
    """

    def __init__(self, numbering: Numbering) -> None:
        self._numbering = numbering
        self.empty = Entry(numbering.empty)
        # By index and term.
        self._entries: dict[tuple[int, int], Entry] = {}
        # By candidate and term: the log with which it ran, or None if we can't tell.
        self.of_candidates: dict[tuple[str, int], Entry | None] = {}
        # By term: its leader, and that leader's log as far as it has shown.
        self.leaders: dict[int, str] = {}
        self.of_leaders: dict[int, Entry] = {}

    def previous_of(self, request: AppendEntries) -> Entry:
        """Return the entry that a follower needs in order to accept a request that was sent before."""
        return self._entry(request.prev_log_index, request.prev_log_term) or self.empty

    def end_of(self, request: AppendEntries) -> Entry:
        """Return the last entry that a follower has if it accepts a request that was sent before."""
        if not request.entries:
            return self.previous_of(request)
        last_index = request.prev_log_index + len(request.entries)
        return self._entry(last_index, request.entries[-1].term) or self.empty

    def see_candidate(self, request: RequestVote, may_have: dict[int, Entry]) -> Entry | None:
        """Note an election, and return the candidate's log; None if we can't read last_log_index yet."""
        log = self._log_of_candidate(request, may_have)
        self.of_candidates[request.candidate_id, request.term] = log
        return log

    def _log_of_candidate(self, request: RequestVote, may_have: dict[int, Entry]) -> Entry | None:
        if self._numbering.last_index_offset is None:
            return None
        if request.last_log_term <= 0:
            return self.empty
        index = request.last_log_index - self._numbering.last_index_offset
        term = request.last_log_term
        last_entry = self._entry(index, term) or self._unsent_entry(request.candidate_id, index, term, may_have)
        if last_entry is not None:
            return last_entry
        unknown_beginning = Entry(index - 1, UNKNOWN)
        return unknown_beginning.then(term)

    def see_leader(self, request: AppendEntries, may_have: dict[int, Entry]) -> Entry:
        """Note the entries of a request, and return the leader's log as far as all its messages have shown it."""
        leader, term = request.leader_id, request.term
        if not self._may_have_led(leader, term):
            raise NotUnderstood(f"{leader} leads without an election that we have seen")
        self.leaders[term] = leader
        end = self._add_entries_of(request, may_have)
        shown_before = self._log_in_term(leader, term) or end
        is_same_log = is_part(end, shown_before) or is_part(shown_before, end)
        if end.term > term or not is_same_log:
            raise NotUnderstood(f"the entries that {leader} sends contradict its earlier messages")
        log = longer(end, shown_before)
        self.of_leaders[term] = log
        may_have[term] = log
        return log

    def _add_entries_of(self, request: AppendEntries, may_have: dict[int, Entry]) -> Entry:
        """Return the log up to the last entry of a request."""
        leader, entries = request.leader_id, request.entries
        index, term = request.prev_log_index, request.prev_log_term
        if entries and entries[0].index == self.empty.index and entries[0].term == 0:  # many logs begin with a dummy
            index, term = self.empty.index, 0
            entries = entries[1:]
        if not entries and index < self.empty.index:  # a heartbeat that says nothing about the log
            return self.empty
        log = self._entry(index, term) or self._unsent_entry(leader, index, term, may_have)
        if log is None:
            raise NotUnderstood(f"{leader} refers to an entry {index} of term {term} that no message has carried")
        for entry in entries:
            log = self._append(log, entry.term)
        return log

    def _unsent_entry(self, server: str, index: int, term: int, may_have: dict[int, Entry]) -> Entry | None:
        """Return an entry that this server may have created without sending it; None if it has not led that term."""
        if not self._may_have_led(server, term):
            return None
        log = self._log_in_term(server, term)
        if log is None and not self._entries:
            log = self.empty
        if log is None or not log.index < index < log.index + MOST_UNSENT:
            raise NotUnderstood(f"we can't tell what is before entry {index} of term {term}")
        while log.index < index:
            log = self._append(log, term)
        self.of_leaders[term] = log
        may_have[term] = log
        return log

    def _may_have_led(self, server: str, term: int) -> bool:
        """Return whether a server has run in this term, and no other one has led it."""
        has_run = (server, term) in self.of_candidates
        return has_run and self.leaders.get(term, server) == server

    def _log_in_term(self, leader: str, term: int) -> Entry | None:
        """Return the log that a leader has shown in its term, or else the one with which it ran."""
        return self.of_leaders.get(term) or self.of_candidates[leader, term]

    def _entry(self, index: int, term: int) -> Entry | None:
        if index == self.empty.index and term <= 0:
            return self.empty
        return self._entries.get((index, term))

    def _append(self, log: Entry, term: int) -> Entry:
        entry = log.then(term)
        is_term_too_old = term < max(1, log.term)
        # An entry with the same index and term is the same object, unless other entries come before it.
        known_entry = self._entries.get((entry.index, term), entry)
        if is_term_too_old or known_entry is not entry:
            raise NotUnderstood(f"entry {entry.index} of term {term} does not fit the entries before it")
        self._entries[entry.index, term] = entry
        return entry


def longer(log: Entry, other: Entry | None) -> Entry:
    """Return the longer one of two logs, of which one is a part of the other."""
    if other is None or log.index > other.index:
        return log
    return other
