"""Checks what the printed lines of one server prove by themselves, whatever the other servers print (Fig. 2).

A program may print in the middle of a step, with new entries but still its old term or role. So such a line counts only
if the step ends like that. `server_state.py` does this job for our own servers, whose steps are always whole.
"""

from raft_threads.learn.checks.facts import Facts
from raft_threads.learn.checks.properties import LOG_MATCHING, SERVER_STATE
from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, Entry, ServerState
from raft_threads.learn.checks.votes import Votes


class OwnLines:
    """Compares each state of a server with its state before."""

    def __init__(self, facts: Facts, votes: Votes) -> None:
        self._facts, self._votes = facts, votes
        # The servers whose first line shows a follower in term 0.
        self._began_in_term_0: set[str] = set()
        # By server: the latest term of which it had an entry before it had adopted that term.
        self._newer_terms: dict[str, int] = {}
        # By candidate and term: the first step in which it accepted entries of that term.
        self._accepting: dict[tuple[str, int], _Step] = {}

    def see(self, before: ServerState | None, now: ServerState) -> None:
        """Check the next state."""
        if before is None:
            if (now.role, now.term) == (FOLLOWER, 0):
                self._began_in_term_0.add(now.server)
            return
        if now.leads() and not before.leads():
            self._see_new_leader(before, now)
        if now.restarted:
            return
        if now.leads() and before.leads() and now.term == before.term:
            self._see_leaders_step(before, now)
        if now.log is not None and before.log is not None and now.log is not before.log:
            self._see_order_of_terms(before, now, now.log.since(before.log.index))
            if now.has_newer_entry():
                self._see_newer_entry(before, now, now.log)
            elif (now.role, now.voted_for, now.term) == (CANDIDATE, now.server, now.log.term):
                self._see_candidates_entry(now, now.log)

    # Leaders

    def _see_new_leader(self, before: ServerState, now: ServerState) -> None:
        first_vote = self._votes.votes[now.term].get(now.server, now)
        if now.term == 0 and now.server in self._began_in_term_0:
            text = f"{now.server} leads term 0, in which it started, so its election did not increment the term"
            self._facts.wrong(SERVER_STATE, text, before, now, "F2.Candidates.1.1")
        elif now.tells_vote and now.server not in (first_vote.voted_for, now.voted_for):
            # Some programs deny other candidates by their role instead. If that fails, `votes.py` sees the result.
            text = f"{now.server} leads term {now.term}, but no line shows that it has voted for itself"
            self._facts.departures.setdefault("F2.Candidates.1.2", (now, text))

    def _see_leaders_step(self, before: ServerState, now: ServerState) -> None:
        """Check a server that keeps leading. It has not restarted, and no other server has sent it entries."""
        if now.last_applied is not None and now.last_applied < (before.last_applied or 0):
            text = f"the last_applied of {now.server} falls from {before.last_applied} to {now.last_applied}"
            self._facts.wrong(SERVER_STATE, text, before, now, "F2.State.5")
        if now.log is None or before.log is None:
            return
        old = next((entry for entry in now.log.since(before.log.index) if 0 < entry.term < now.term), None)
        if old is not None:
            text = f"{now.server} leads term {now.term}, but appends entry {old.index} with term {old.term}"
            self._facts.wrong(LOG_MATCHING, text, before, now, "F2.Leaders.2", "F2.State.3")

    # Logs

    def _see_order_of_terms(self, before: ServerState, now: ServerState, appended: list[Entry]) -> None:
        """Check that terms never fall within a log. Term 0 is an unused place, and what a snapshot covers is gone."""
        for entry in appended:
            previous = entry.before
            if previous is not None and 0 < entry.term < previous.term and not now.has_discarded(previous):
                text = f"{now.server} has entry {entry.index} of term {entry.term} after one of term {previous.term}"
                rules = ("F2.AppendEntries.2", "F2.AppendEntries.3", "F2.AppendEntries.4")
                self._facts.wrong(LOG_MATCHING, text, before, now, *rules)
                return

    def _see_newer_entry(self, before: ServerState, now: ServerState, last: Entry) -> None:
        """Check that a server adopts the term of the leader whose entries it has accepted."""
        if self._newer_terms.get(now.server) != last.term:
            self._newer_terms[now.server] = last.term
            text = f"{now.server} has entry {last.index} of term {last.term}, but is still in term {now.term}"
            self._facts.wrong(SERVER_STATE, text, before, now, "F2.AllServers.2")
            self._facts.doubt(_Step(self._facts, now, last).adopts_the_term)

    def _see_candidates_entry(self, now: ServerState, last: Entry) -> None:
        """Note a candidate that accepts a second request from the leader of its term. It can't win that term anyway."""
        first = self._accepting.setdefault((now.server, now.term), _Step(self._facts, now, last))
        if first.has_ended_before(now):
            text = f"{now.server} keeps appending entries of term {now.term}, but remains a candidate in that term"
            self._facts.departures.setdefault("F2.Candidates.3", (now, text))


class _Step:
    """The step in which a server has printed new entries. That line may show only half of the step."""

    def __init__(self, facts: Facts, half: ServerState, last: Entry) -> None:
        self._facts, self._half, self._term = facts, half, last.term
        logs = [last, *(state.log for state in facts.latest.values() if state.log is not None)]
        self._newest = max((log.term, log.index) for log in logs)

    def has_ended_before(self, later: ServerState) -> bool:
        """Return whether `later` has an entry that did not exist during the step, and so came in a new request."""
        is_order_known = self._facts.in_order or not self._facts.is_soon_after(later, self._half)
        return is_order_known and later.log is not None and (later.log.term, later.log.index) > self._newest

    def adopts_the_term(self, later: ServerState | None) -> bool | None:
        """Return whether the step adopts the term of its last entry, or None if we can't tell yet (see `Doubt`)."""
        if later is None:
            return self._may_have_been_stopped()
        if later.server != self._half.server:
            return None
        if later.term < self._term:
            return False if self.has_ended_before(later) else None
        has_new_own_vote = later.voted_for == later.server != self._half.voted_for
        if later.term == self._term and has_new_own_vote:  # it has begun that term itself
            return self._may_have_been_stopped()
        return True

    def _may_have_been_stopped(self) -> bool:
        """Only note that no line adopts the term: a server that is killed in the middle of the step prints the same."""
        half = self._half
        text = f"{half.server} has an entry of term {self._term} in term {half.term}, and doesn't adopt that term"
        self._facts.departures.setdefault("F2.AllServers.2", (half, text))
        return True
