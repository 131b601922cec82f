"""Notices a log that may have been compacted (§7), although its line has no first_index.

If [1, 1, 2] becomes [2], we read that as entry 1 of term 2. After a snapshot it is entry 3, and all that the checker
then says about logs is false. We don't guess the index, because [1, 1] may become [1] by losing either end.
"""

from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.properties import ELECTION_SAFETY, ONE_VOTE
from raft_threads.learn.checks.states import Entry, ServerState


class HiddenSnapshots:
    """Knows from which state on the indexes of entries are in doubt."""

    def __init__(self) -> None:
        self._latest: dict[str, ServerState] = {}
        self._highest_commit = 0
        # By server: the number of its first state that a snapshot would explain, and that state.
        self._suspects: dict[str, tuple[int, ServerState]] = {}

    def see(self, number: int, now: ServerState) -> None:
        """Note the next state."""
        self._highest_commit = max(self._highest_commit, now.commit_index or 0)
        if now.server in self._suspects:
            if self._has_whole_log(now):
                del self._suspects[now.server]
        elif now.first_index is None and self._may_have_compacted(now):
            self._suspects[now.server] = number, now
        self._latest[now.server] = now

    def explanation_of(self, finding: Finding) -> ServerState | None:
        """Return the state in which a snapshot would make this finding a false alarm, if there is one."""
        needs_no_log = finding.property in (ELECTION_SAFETY, ONE_VOTE) or "F2.State.1" in finding.rules
        if needs_no_log:
            return None
        return next((state for number, state in self._suspects.values() if number <= finding.number), None)

    def _has_whole_log(self, now: ServerState) -> bool:
        """Return whether a follower prints all that is committed, and the same log as a leader without a snapshot."""
        if now.log is None or now.first_index is not None or now.log.index < self._highest_commit:
            return False
        others = [state for state in self._latest.values() if state.server not in self._suspects]
        leaders = [state for state in others if state.leads() and state.term == now.term]
        return any(leader.log is now.log for leader in leaders)

    def _may_have_compacted(self, now: ServerState) -> bool:
        """Return whether the log has lost entries, but would fit a known log if it began after committed entries."""
        before = self._latest.get(now.server)
        if before is None or before.log is None or now.log is None or now.log.has(before.log):
            return False
        start = now.log.origin().index
        entries = now.log.since(start)
        committed = before.log.index if now.commit_index is None else now.commit_index
        logs = [state.log for state in self._latest.values() if state.log is not None]
        # A snapshot takes nothing from the end of a log, and only committed entries from its beginning.
        fewest = max(1, max(before.log.index, committed) - now.log.index)
        most = min(committed, max(log.index for log in logs)) - start
        first = before.log.at(start + 1)
        if first is not None and first.term == 0:
            most -= 1  # the placeholder stays
        return any(_fits(entries, discarded, log, now) for discarded in range(fewest, most + 1) for log in logs)


def _fits(entries: list[Entry], discarded: int, log: Entry, now: ServerState) -> bool:
    """Return whether `log` has the `entries` of `now`, each `discarded` places further on."""
    for entry in entries:
        known = log.at(entry.index + discarded)
        if known is None:
            fits = now.leads() and entry.term == now.term  # it has just appended that entry
        elif entry is entries[0]:
            fits = entry.term in (0, known.term)  # it may be a placeholder
        else:
            fits = entry.equals(known)
        if not fits:
            return False
    return True
