"""How a scenario finds the leader, and when it may ask the next one (§8)."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Callable, Optional, TypeVar

from raft_threads.learn.clusters.leadership import Leadership
from raft_threads.server.network.client_messages import NotExecuted, NotLeader, OutcomeUnknown
from raft_threads.timing import Timing

T = TypeVar("T")
MOST_LEADERS_TO_ASK = 20


class NoLeaderLeft(NotExecuted, OutcomeUnknown, TimeoutError):
    """The leader was lost during a call, and no other was elected in time. The call has changed nothing.

    Programs catch any of the three errors for this, because a client may get each, depending on how the leader went.
    """


class LeaderSearch:
    """The part of `Cluster` that finds and asks the leader. `Cluster` provides the fields and the first two methods."""

    servers: list[str]
    timing: Timing
    patience: float

    def leadership(self) -> Leadership:
        """Return who leads, and who reaches whom, at this moment."""
        raise NotImplementedError

    def run_until(self, holds: Callable[[], Any], what: str, timeout: Optional[float] = None) -> None:
        """Let the cluster run until `holds()`. Raises TimeoutError."""
        raise NotImplementedError

    def wait_for_leader(self, among: Optional[Iterable[str]] = None, timeout: Optional[float] = None) -> str:
        """Wait until one of the servers `among` (default: all) leads the newest term; return its id."""
        names = set(self.servers if among is None else among)
        advice = "Pass among=[...] to leave out the terms of disconnected servers, or call elect(server)"
        return self._wait_for(lambda now: now.leader_of_newest_term(names), timeout, advice)

    def find_leader(self, timeout: Optional[float] = None, even_if_isolated: bool = False) -> str:
        """Wait for the leader that a client would end up with, which is that of a majority; return its id.

        If no majority can elect one in time, take a minority's leader, as long as it has the newest term. With
        `even_if_isolated`, take that one anyway, like a client that has not noticed the partition yet.
        """
        timers_elapse = self.timing.election_timeout_max < (timeout or self.patience)

        def choose(now: Leadership) -> Optional[str]:
            if timers_elapse and now.majority_is_connected() and not even_if_isolated:
                return now.leader_of_majority()
            return now.leader_of_majority() or now.leader_of_newest_term(self.servers)

        advice = "A majority must be running and connected. If no server times out by itself, call elect(server)"
        at_first = self.leadership().leader_of_newest_term(self.servers)
        try:
            return self._wait_for(choose, timeout, advice)
        except TimeoutError:  # a majority holds no election while a leader's heartbeats arrive, even if replies don't
            if at_first is None or at_first not in self.leadership().leaders():
                raise
            return at_first

    def _wait_for(self, choose: Callable[[Leadership], Optional[str]], timeout: Optional[float], advice: str) -> str:
        """Wait until `choose` returns a leader. A TimeoutError says what the servers are instead, and the `advice`."""
        leader: Optional[str] = None

        def there_is_one() -> bool:
            nonlocal leader
            leader = choose(self.leadership())
            return leader is not None

        try:
            self.run_until(there_is_one, "a leader is elected", timeout)
        except TimeoutError as error:
            raise TimeoutError(f"{error}\nNow {self.leadership().describe()}. {advice}.") from None
        return str(leader)

    def ask_leader(self, ask: Callable[[str], T], may_repeat: bool = False, timeout: Optional[float] = None) -> T:
        """Return what `ask` gets from the leader. If that was deposed, it has done nothing, so ask the next leader.

        With `may_repeat`, the request does no harm twice. Then also ask the next leader if this one gave no result.
        If a minority has a leader to fall back on, wait for that of a majority only for `timeout` seconds.
        """
        for _ in range(MOST_LEADERS_TO_ASK - 1):
            leader = self._leader_to_ask(timeout)
            try:
                return ask(leader)
            except NotLeader:
                continue
            except (NotExecuted, OutcomeUnknown):
                if not may_repeat or self.leadership().leader_of_majority() in (None, leader):
                    raise
        return ask(self.find_leader())

    def _leader_to_ask(self, timeout: Optional[float]) -> str:
        """Return the leader. `timeout` limits only the wait for a better one: without any, wait for an election."""
        if self.leadership().leader_of_newest_term(self.servers) is None:
            return self.find_leader()
        with suppress(TimeoutError):  # that leader has gone in the meantime
            return self.find_leader(timeout)
        try:
            return self.find_leader()
        except TimeoutError as error:
            raise NoLeaderLeft(str(error)) from None
