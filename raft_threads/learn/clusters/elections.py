"""How a scenario waits for a leader, or has a server elected (§5.2)."""

import math
from collections.abc import Callable, Iterable
from contextlib import suppress

from raft_threads.learn.clusters.leader_search import (
    find_leader,
    leadership_of,
    let_replaced_leader_rejoin,
    wait_for_choice,
)
from raft_threads.learn.clusters.retries import ATTEMPTS
from raft_threads.learn.clusters.servers import NotRunning, Servers, check_running
from raft_threads.learn.clusters.waits import WithTrueReason, seconds_for_a_try
from raft_threads.server.events.sentences import listed
from raft_threads.server.network.client_messages import OutcomeUnknown
from raft_threads.server.node import Node


class Elections(Servers):
    """The methods of a `Cluster` that are about its leader."""

    def wait_for_leader(self, among: Iterable[str] | None = None, timeout: float | None = None) -> str:
        """Wait until one of the servers `among` (default: all) leads the newest term; return its id."""
        names = set(self.servers if among is None else among)
        advice = "Pass among=[...] to leave out the terms of disconnected servers, or call elect(server)"
        return wait_for_choice(self, lambda now: now.leader_of_newest_term(names), timeout, advice)

    def find_leader(self, timeout: float | None = None, even_if_isolated: bool = False) -> str:
        """Wait for the leader that a client would end up with; return its id. `leader_search.py` has the details."""
        return find_leader(self, timeout, even_if_isolated)

    def wait_for_leader_of(self, servers: Iterable[str]) -> str:
        """Wait until all `servers` follow the same leader, which is one of them; return its id (§5.2)."""
        names = set(servers)
        leaders: set[str | None] = set()

        def all_agree() -> bool:
            leaders.clear()
            leaders.update(status.leader for status in self.statuses() if status.id in names)
            return len(leaders) == 1 and leaders <= names

        self.run_until(all_agree, f"{', '.join(sorted(names))} have the same leader")
        return str(leaders.pop())

    def time_out(self, server: str, ordinary: bool = False) -> None:
        """Make `server` start an election now, as if the leader had asked it to take over (Diss. §3.10).

        So the others answer it even if they hear from a leader. With `ordinary`, its election timeout elapses instead
        (§5.2): then they ignore it in that case (§6), and with Pre-Vote it asks them first.

        With `ordinary_elections`, the timeout always elapses. Without `ordinary`, the others have then waited that long
        for the leader, too, so they answer.
        """
        check_running(self, server)
        if self.ordinary_elections and not ordinary:
            for each in list(self.running):
                self._call_unless_it_crashes(each, lambda node: self.look(node.state.id, _age_contact_with_leader))
        self._call_unless_it_crashes(
            server, lambda node: node.expire_election_timer(ordinary or self.ordinary_elections)
        )

    def _call_unless_it_crashes(self, server: str, request: Callable[[Node], None]) -> None:
        """Make a `request` that a crash would undo anyway. It may have to wait for the server's lock."""
        with suppress(NotRunning, OutcomeUnknown):
            self.call(server, request)

    def start_election(self, server: str, tries: int = 1, seconds: float = 0.02) -> bool:
        """Make `server` time out, up to `tries` times. Return whether it wins one of the elections."""
        return self.keep_trying(lambda attempt: self._wins_election(server, tries, seconds))

    def _wins_election(self, server: str, tries: int, seconds: float) -> bool:
        let_replaced_leader_rejoin(self, server)
        for _ in range(tries):
            self.time_out(server)
            with suppress(TimeoutError):
                self.run_until(lambda: self._believes_it_leads(server), f"{server} is elected", seconds)
                return True
        return False

    def _believes_it_leads(self, server: str) -> bool:
        return self.status_of(server).role == "leader"

    def elect(self, server: str) -> str:
        """Make `server` time out until it leads; return its id. Its log must be up-to-date enough (§5.4.1)."""
        return self.keep_trying(lambda attempt: self._elect(server))

    def _elect(self, server: str) -> str:
        leads = self._believes_it_leads(server) and not leadership_of(self).is_replaced(server)
        # It may lose the election, or a leader's message may restart the timer at the same moment.
        seconds = min(self.election, self.timing.election_timeout_max)
        on_slow_links = min(seconds_for_a_try(self), self.timing.election_timeout_max, self.patience)
        if leads or (on_slow_links > seconds and self._wins_election(server, 1, on_slow_links)):
            return server
        if self._wins_election(server, ATTEMPTS, seconds):
            return server
        with WithTrueReason(self):
            raise TimeoutError(f"{server} was not elected; {self._what_may_hinder(server)}")

    def _what_may_hinder(self, server: str) -> str:
        """Return which servers must deny it their votes (§5.4.1); if none must, what the servers are."""

        def end_of_log(each: str) -> tuple[int, int]:
            return self.look(each, lambda node: (node.state.log.last_term, node.state.log.last_index))

        ahead = [each for each in self.servers if each in self.running and end_of_log(each) > end_of_log(server)]
        if ahead:
            return f"its log is less up-to-date than that of {listed(ahead)} (§5.4.1)"
        return f"now {leadership_of(self).describe()}"


def _age_contact_with_leader(node: Node) -> None:
    """Pretend that leader and followers have not heard from each other for the minimum election timeout (§6)."""
    monitor = node.monitor
    long_ago = math.nextafter(monitor.now() - monitor.timing.election_timeout_min, -math.inf)
    monitor.contacts.heard_from_leader_at = min(monitor.contacts.heard_from_leader_at, long_ago)
    for contact in monitor.contacts.by_peer.values():
        contact.answered_at = min(contact.answered_at, long_ago)
    if monitor.options.check_quorum:  # the thread that makes a leader step down is now due earlier
        with monitor.lock:
            monitor.react()
