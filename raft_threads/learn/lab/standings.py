"""Which servers are members, as someone who sees all of them knows it; and what the lab says of the others (§6).

A server's own configuration doesn't tell: a follower that is removed never gets C_new.
"""

from contextlib import suppress

from raft_threads.configuration import Configuration
from raft_threads.learn.lab.words import Words
from raft_threads.log import Log
from raft_threads.server.events import environment, events
from raft_threads.state import Role

MEMBER, JOINING, NOT_ADDED, REMOVED = "member", "joining", "not added", "removed"
OUTSIDE = (NOT_ADDED, REMOVED)
# The rule that keeps the elections of such servers from disturbing the cluster.
IGNORING = "S6.12"
_ARE_IGNORED = "The others ignore it as long as they hear from a leader (§6)."
_WHY_IT_RUNS = {
    REMOVED: Words(
        "keeps running for election, because it doesn't know that it was removed",
        f"The leader sends nothing to a server outside C_new, so it times out again and again. {_ARE_IGNORED}",
        IGNORING,
        3,
    ),
    NOT_ADDED: Words(
        "keeps running for election, because it doesn't know that it was not added",
        f"Its log has a C_old,new that the leader's log lacks, so the leader sends it nothing. {_ARE_IGNORED}",
        IGNORING,
        3,
    ),
}


def log_at_start(event: events.Restarted) -> Log:
    """Return the log that a server starts with, up to its first gap. Only another program's trace has gaps."""
    log = Log(start=event.start)
    with suppress(ValueError):
        for entry in event.entries:
            log.append(entry)
    return log


class Standings:
    """Follows the events of one cluster."""

    def __init__(self) -> None:
        # The servers of the latest committed configuration, and its index. During a change, they are those of C_old.
        self._members: set[str] = set()
        self._index = -1
        self._members_ever: set[str] = set()
        # The servers that this configuration adds, if it is C_old,new. Any later leader completes that change.
        self._newcomers: set[str] = set()
        # By server: the configuration that it uses, after its index; and the new servers that it brings up to date.
        self._uses: dict[str, tuple[int, Configuration]] = {}
        self._learners: dict[str, tuple[str, ...]] = {}
        # The newest term that has had a leader, and that leader.
        self._leader = (0, "")
        # The newest term in which a leader has committed; and by server, the term of its last entry.
        self._commit_term = 0
        self._last_terms: dict[str, int] = {}

    def observe(self, record: environment.Record) -> None:
        """Note what `record` changes."""
        if isinstance(record, events.Event):
            self._last_terms[record.server] = record.state.last_log_term
            if record.state.role is Role.LEADER:  # the page crowns it with the last vote, before BecameLeader
                self._leader = max(self._leader, (record.state.term, record.server))
        match record:
            case events.Restarted():
                self._note_commit(record.start.last_included_index, record.start.configuration)
                log = log_at_start(record)
                self._uses[record.server] = log.configuration_index, log.configuration
            case events.ConfigurationChanged():
                self._uses[record.server] = record.index, record.configuration
                self._learners.pop(record.server, None)
            case events.CommitAdvanced():
                index, configuration = self._uses[record.server]
                if index <= record.state.commit_index:
                    self._note_commit(index, configuration)
                if record.state.role is Role.LEADER:
                    self._commit_term = max(self._commit_term, record.state.term)
            case events.CatchUpBegan():
                self._learners[record.server] = record.learners
            case events.MembershipChangeGivenUp() | events.SteppedDown(was=Role.LEADER) | environment.Crashed():
                self._learners.pop(record.server, None)

    def _note_commit(self, index: int, configuration: Configuration) -> None:
        """Note that the `configuration` at `index` is committed."""
        if not configuration.members:  # a new server starts without any
            return
        members = {member.id for member in configuration.members}
        if index > self._index:
            self._index, self._members, self._newcomers = index, members, set(configuration.servers) - members
            self._members_ever |= members

    def of(self, server: str) -> str:
        """Return the standing of `server`. Before the first one has started, all count as members."""
        if server in self._members or not self._members:
            return MEMBER
        is_learner = any(server in each for each in self._learners.values())
        if is_learner or server in self._newcomers or self._leader[1] in self._adding(server):
            return JOINING
        return REMOVED if server in self._members_ever else NOT_ADDED

    def may_still_add(self, server: str) -> list[str]:
        """Return the members whose logs have a change that adds `server`, and that may still be elected (§5.4.1)."""
        members = self._members.intersection(self._adding(server))
        return sorted(member for member in members if self._last_terms[member] >= self._commit_term)

    def _adding(self, server: str) -> list[str]:
        """Return the servers whose configuration includes `server`, and comes after the committed one."""
        return [name for name, (index, uses) in self._uses.items() if server in uses and index > self._index]


class FutileElections:
    """Explains once why a server outside the cluster runs for election. Its elections would hide all other events."""

    def __init__(self, standings: Standings) -> None:
        self._standings = standings
        self._explained: set[str] = set()
        # The servers whose next election the reader has asked for.
        self._forced: set[str] = set()

    def words_for(self, event: events.Event, words: Words, is_forced: bool) -> Words:
        """Return what to say in place of `words`. With `is_forced`, the reader's "Time out" has caused `event`."""
        candidate = event.candidate if isinstance(event, events.RequestVoteDisregarded) else event.server
        standing = self._standings.of(candidate)
        if standing not in OUTSIDE:
            return words
        match event:
            case events.ElectionTimedOut() if is_forced:
                self._forced.add(candidate)
            case events.BecameCandidate() if candidate in self._forced:
                self._forced.remove(candidate)
            case events.BecameCandidate() | events.PreVoteBegan() if candidate not in self._explained:
                self._explained.add(candidate)
                return _WHY_IT_RUNS[standing]
            case (
                events.ElectionTimedOut()
                | events.BecameCandidate()
                | events.PreVoteBegan()
                | events.RequestVoteDisregarded()
                # Two such servers hear from no leader, so they answer each other.
                | events.VoteGranted()
                | events.VoteDenied()
                | events.VoteReceived()
                | events.SteppedDown(was=Role.CANDIDATE)
            ):
                return words._replace(size=0)
        return words
