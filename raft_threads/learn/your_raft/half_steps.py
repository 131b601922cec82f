"""Completes the printed states that show only half of a step.

Many programs save twice under one lock: first the new term, and then the role or the vote. If they print where they
save, the first line has the new term with the role or the vote of the old one. No other server ever sees that state.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import islice

from raft_threads.learn.checks.states import CANDIDATE, FOLLOWER, ServerState

# How far to look for the rest of a step. There is a limit, because a server may never print again.
_STATES_AHEAD = 1000
# Lines that are more seconds apart than this are unlikely to be one step.
_LONGEST_STEP = 0.05


class WholeSteps:
    """The printed `states`, without the roles and votes that are left over from an earlier term."""

    def __init__(self, states: Iterable[ServerState]) -> None:
        self._unread = iter(states)
        self._ahead = deque(islice(self._unread, _STATES_AHEAD))
        # By server: its latest state, and the latest one that was printed after a whole step.
        self._printed: dict[str, ServerState] = {}
        self._whole: dict[str, ServerState] = {}
        # Each server that has voted for itself, with the term.
        self._candidates: set[tuple[str | None, int]] = set()
        self._terms: set[int] = set()
        self._terms_with_leader: set[int] = set()
        # Whether a server has adopted a term and changed its vote in one line.
        self._saves_vote_with_term = False

    def __iter__(self) -> Iterator[ServerState]:
        while self._ahead:
            printed = self._ahead.popleft()
            self._ahead.extend(islice(self._unread, 1))
            whole = self._completed(printed)
            if whole is printed:
                self._see_whole_step(printed)
            self._printed[printed.server] = printed
            yield whole

    def _completed(self, now: ServerState) -> ServerState:
        """Return `now` itself, unless it is half a step."""
        before = self._whole.get(now.server)
        if before is None or now.term <= before.term or now.log is not before.log:
            return now
        if before.leads() and now.leads():
            if self._goes_on_leading(now):
                return now
            vote = None if now.voted_for == now.server else now.voted_for
            return now._replace(role=FOLLOWER, voted_for=vote)
        if now.voted_for is not None and now.voted_for == before.voted_for and self._is_old_vote(now):
            now = now._replace(voted_for=None)
        has_lost_own_vote = before.voted_for == now.server and now.voted_for != now.server
        if before.role == now.role == CANDIDATE and has_lost_own_vote:
            now = now._replace(role=FOLLOWER)
        return now

    def _see_whole_step(self, now: ServerState) -> None:
        self._whole[now.server] = now
        self._terms.add(now.term)
        if now.leads():
            self._terms_with_leader.add(now.term)
        before = self._printed.get(now.server) or ServerState(now.server, term=0)
        if now.voted_for == now.server:
            self._candidates.add((now.server, now.term))
        elif now.term > before.term and now.voted_for != before.voted_for:
            self._saves_vote_with_term = True

    def _states_after(self, now: ServerState) -> Iterator[ServerState]:
        return (later for later in self._ahead if later.server == now.server)

    def _goes_on_leading(self, now: ServerState) -> bool:
        """Return whether the server still leads after this step. A role is not saved, so a new one may have no line."""
        for later in self._states_after(now):
            only_saves_vote = later.term == now.term and later.log is now.log and later.voted_for != now.voted_for
            if not later.leads() or not only_saves_vote:
                return later.leads()
            now = later
        return False

    def _is_old_vote(self, now: ServerState) -> bool:
        """Return whether the vote in `now` is left over from the term before, and the rest of the step replaces it."""
        for later in islice(self._states_after(now), 2):  # the first of these may save only the role
            if later.term != now.term or later.leads():
                return False
            if later.voted_for != now.voted_for:
                starts_election = later.voted_for == now.server
                return starts_election or not self._has_voted_again(now, later)
        return False

    def _has_voted_again(self, now: ServerState, later: ServerState) -> bool:
        """Return whether a server has really voted for the same candidate as in the term before, until `later`."""
        if now.voted_for == now.server and now.term not in self._terms:
            return True  # it has begun this term itself
        is_for_candidate = now.voted_for == now.server or (now.voted_for, now.term) in self._candidates
        if not is_for_candidate or not self._saves_vote_with_term:
            return False
        # That shows how the program handles a candidate's term. It may still take two saves for a leader's.
        has_lasted = (later.when or 0.0) - (now.when or 0.0) > _LONGEST_STEP
        return has_lasted or now.term not in self._terms_with_leader
