"""Judges a follower that commits an entry before any leader does (AppendEntries, rule 5).

Many programs print a line where they save their state. A leader that raises its commit_index saves nothing, so its
commits have no line. The follower therefore gets the benefit of the doubt if a leader may have committed the entry.
"""

from raft_threads.learn.checks.facts import Facts, Finding
from raft_threads.learn.checks.properties import COMMITMENT
from raft_threads.learn.checks.states import Entry, ServerState


class FirstCommits:
    """Knows whether the lines show what leaders commit."""

    def __init__(self, facts: Facts) -> None:
        self.facts = facts
        # The first commit that a follower's line showed, but no leader's line.
        self.hidden: Finding | None = None

    def see(self, before: ServerState, now: ServerState, entry: Entry) -> bool:
        """Judge a server that commits `entry` first, and not as a leader. Return whether it is committed."""
        facts, leader = self.facts, self.facts.leaders.get(now.term)
        if not facts.exact and (leader is None or now.leads()):
            return False
        text = f"{now.server} commits entry {entry.index} of term {entry.term}, but no leader has committed it"
        facts.wrong(COMMITMENT, text, before, now, *rules_of_followers(now))
        if facts.exact or leader is None:
            return facts.exact  # a variant of Raft may allow this, and then later leaders must have the entry, too
        doubt = _Doubt(self, facts.found[-1], now, entry)
        # Otherwise it may have learned of the commit in an earlier step, or led itself.
        if before.term == now.term and leader.server != now.server:
            doubt.told_by = leader.server
        was_stored = doubt.is_stored
        facts.doubt(doubt.is_committed)
        return was_stored

    def is_stored(self, entry: Entry, now: ServerState) -> bool:
        """Return whether a leader may have committed `entry`.

        For that, a majority stores it, or a later entry, in the term of that one (§5.4.2).
        """
        facts, members = self.facts, self.facts.members(now)
        silent = members - facts.latest.keys()
        leader = facts.leaders[now.term]
        for log in (now.log, facts.in_term[leader.server, now.term].log):
            for each in log.since(entry.index - 1) if log is not None and log.has(entry) else []:
                if each is entry or each.before is None or each.before.term != each.term:
                    storing = {server for server in members if facts.stores(server, each, each.term)}
                    if facts.is_majority(now, storing | silent | {now.server}):
                        return True
        return False


class _Doubt:
    """A follower's commit that no leader's line has shown. Later lines may still clear the follower."""

    def __init__(self, commits: FirstCommits, finding: Finding, follower: ServerState, entry: Entry) -> None:
        self._commits, self.facts = commits, commits.facts
        self._finding, self._follower, self._entry = finding, follower, entry
        self.is_stored = commits.is_stored(entry, follower)
        # The leader that must have told the follower, if we know that.
        self.told_by: str | None = None

    def is_committed(self, later: ServerState | None) -> bool | None:
        """Return whether the follower was right, after a `later` line or at the end. None means: keep asking."""
        if later is None:
            return self._was_hidden() or not self.facts.in_order
        is_soon = self.facts.is_soon_after(later, self._follower)
        # By the clock, this line may still have come before the follower's.
        is_open = is_soon and later.when is not None
        if is_open and not self.is_stored:
            self.is_stored = self._commits.is_stored(self._entry, self._follower)
        if self.told_by is not None:
            if later.server != self.told_by:
                return None
            if later.commit_index is None or later.term != self._follower.term or not later.leads():
                return True  # we don't know what it did before
            if later.commit_index < self._entry.index:
                return None if is_open else False
            if is_soon:
                return True
        if self._was_hidden():
            return True
        return None if is_open else False

    def _was_hidden(self) -> bool:
        """Return whether a leader may have committed the entry without a line. Note the first such commit."""
        if self.is_stored and self._commits.hidden is None:
            self._commits.hidden = self._finding
        return self.is_stored


def rules_of_followers(now: ServerState) -> list[str]:
    """Return the rules that a follower may have broken which commits a wrong entry."""
    rules = ["F2.AppendEntries.5", "F2.AppendEntries.3"]
    # A server that has restarted may take all that it has for committed. Printed lines don't report restarts.
    return [*rules, "F2.State.4"] if now.log is not None and now.log.index == now.commit_index else rules
