"""What `check-trace` prints if nothing is wrong: what the runs have tried, and what they never did."""

from collections import Counter
from collections.abc import Iterator

from raft_threads.cli.hints import page
from raft_threads.learn.checks.facts import Facts
from raft_threads.learn.your_raft.report_broken_rule import notes, points
from raft_threads.learn.your_raft.verdicts import Verdict
from raft_threads.server.events.sentences import counted

# How many terms the table of elections has.
LAST_TERMS = 6
# What a field tells, if it is printed.
NEEDED = {
    "role": "leaders: print role",
    "voted_for": "votes: print voted_for",
    "log": "logs: print log",
    "commit_index": "commits: print commit_index",
    "match_index": "what leaders believe: print match_index",
    "last_applied": "what state machines apply: print last_applied",
}
# What a run should try: the name of its count, and the fields without which no line would show it.
_WORTH_TRYING = {
    "committed entries": ("committed", {"log", "commit_index"}),
    "a second leader (stop the first one)": ("changes", {"role"}),
    "a restart (lines show one only if commit_index or the term falls)": ("restarts", {"commit_index"}),
    "a follower with entries that the leader doesn't have (disconnect a leader, and write to it)": (
        "stale followers",
        {"role", "log"},
    ),
}
YES, NO, NO_LINE = "yes", "no", "no line"


class Tried:
    """Sums up what runs have tried."""

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        self.needs_first_index = ""
        self._servers = 0
        self._fields: set[str] = set()
        self._follower_commits: Counter[bool] = Counter()
        self._has_followers = False
        self._notes: dict[str, str] = {}
        self._elections: list[str] = []

    def add(self, verdict: Verdict) -> None:
        """Add a run."""
        judge, elections = verdict.judge, elections_in(verdict)
        won = {term for term, *_, leads in elections if leads != NO}
        winners = {server for _, server, _, leads in elections if leads != NO}
        winners |= {leader.server for leader in judge.facts.leaders.values()}
        self.counts["stale followers"] += _has_stale_follower(judge.facts)
        self.counts.update(
            runs=1,
            states=verdict.count,
            leaders=len(judge.facts.leaders),
            changes=max(0, len(winners) - 1),
            committed=len(judge.commitment.committed),
            repairs=judge.facts.seen["repairs"],
            restarts=judge.facts.seen["restarts"],
            terms=len({term for term, *_ in elections}),
            won=len(won),
        )
        self._servers = max(self._servers, len(verdict.servers))
        self.needs_first_index = self.needs_first_index or verdict.needs_first_index
        self._fields |= verdict.states.fields
        self._follower_commits += verdict.follower_commits
        self._has_followers |= len(verdict.states.servers) > 1
        for kind, text in notes(verdict).items():
            self._notes.setdefault(kind, text)
        without_line = [(term, server) for term, server, _, leads in elections if leads == NO_LINE]
        if without_line and not shows_winners(verdict):
            term, server = without_line[0]
            text = f"A majority voted for {server} in term {term}, but no line shows that it leads. "
            self._notes.setdefault("leader", f"{text}Print where a server becomes leader, too.")
        self._elections = list(table(elections))

    def text(self, skipped: int) -> Iterator[str]:
        """Say what was checked, what the runs never tried, and what could not be judged."""
        counts = self.counts
        states, servers = counted(counts["states"], "state"), counted(self._servers, "server")
        is_one = counts["runs"] == 1
        it, had, of = ("It", "this run", "") if is_one else ("They", f"these {counts['runs']} runs", "up to ")
        yield f"Nothing is wrong in {had}: {states} of {of}{servers}.\n"
        entries, repairs = counted(counts["committed"], "committed entry"), counted(counts["repairs"], "repaired log")
        saw = f"{it} had" if {"role", "log", "commit_index"} <= self._fields else "The printed fields show"
        yield f"   {saw} {counted(counts['leaders'], 'leader')}, {entries}, {repairs}"
        yield f"   and {counted(counts['restarts'], 'restart')}."
        yield from self._elections if is_one else []
        without = counts["terms"] - counts["won"]
        if without:
            yield f"   In {without} of {counts['terms']} terms no server won. If that happens often, read"
            yield "   F2.Followers.2 and F2.Candidates.1.3 again."
        untried = [text for text, (name, needs) in _WORTH_TRYING.items() if not counts[name] and needs <= self._fields]
        has = "It has" if is_one else "They have"
        yield from points(f"{has} not tried:", untried)
        missing = [text for field, text in NEEDED.items() if field not in self._fields]
        if self._has_followers:
            missing += unseen_commits(self._follower_commits, self._fields)
        yield from points("Not checked:", [*missing, f"timers, and what clients were told ({page('histories.md')})"])
        yield from points("Note:", list(self._notes.values()))
        if skipped:
            yield f"\n{counted(skipped, 'line')} without a state {'was' if skipped == 1 else 'were'} skipped."


def unseen_commits(follower_commits: Counter[bool], fields: set[str]) -> list[str]:
    """Return which of the followers' commits no line shows, if there are such, and where to print them.

    A follower saves nothing when a heartbeat raises its commit_index. If it prints only where it saves, its next line
    may come after the leader has replaced a stale entry that it has committed.
    """
    if follower_commits[False] or not {"role", "commit_index"} <= fields:
        return []
    which = "followers' commits after a heartbeat" if follower_commits[True] else "followers' commits"
    return [f"{which}: no line shows one; print wherever commit_index rises, before applying"]


def _has_stale_follower(facts: Facts) -> bool:
    """Return whether a server has had an older entry that the leader of its term lacks, repaired or not."""
    for (_, term), state in facts.in_term.items():
        leaders_log = facts.leaders.get(term, state).log
        if state.log is not None and leaders_log is not None and state.log.term < term:
            if not leaders_log.has(state.log):
                return True
    return facts.seen["repairs"] > 0


def elections_in(verdict: Verdict) -> list[tuple[int, str, list[str], str]]:
    """Return the term of each candidate, its name, who voted for it, and whether a line shows that it leads."""
    votes, facts = verdict.judge.votes, verdict.judge.facts
    found = []
    for term, candidates in sorted(votes.candidates.items()):
        for server, state in candidates.items():
            voters = sorted(voter for voter, vote in votes.votes[term].items() if vote.voted_for == server)
            leads = YES if term in facts.leaders and facts.leaders[term].server == server else NO
            if term not in facts.leaders and facts.is_majority(state, voters):
                leads = NO_LINE
            found.append((term, server, voters, leads))
    return found


def shows_winners(verdict: Verdict) -> bool:
    """Return whether a line shows a new leader, before it has done anything else."""
    candidates = verdict.judge.votes.candidates
    for term, leader in verdict.judge.facts.leaders.items():
        before = candidates[term].get(leader.server)
        if before is not None and before is not leader and before.log is leader.log:
            return True
    return False


def table(elections: list[tuple[int, str, list[str], str]]) -> Iterator[str]:
    """Say which servers stood for election, who voted for them and who led, for the last terms."""
    last = sorted({term for term, *_ in elections})[-LAST_TERMS:]
    if last:
        yield "\n   term  candidate     votes of                    leads"
    for term, server, voters, leads in elections:
        if term in last:
            yield f"   {term:4}  {server:12}  {' '.join(voters):26}  {leads}"
