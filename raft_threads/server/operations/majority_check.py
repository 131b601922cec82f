"""Finds out which servers are running, so that an operator's slip does not leave the cluster without a majority.

A server uses C_old,new as soon as it has the entry (§6). Without majorities of both C_old and C_new, nothing could be
committed from then on, and no leader elected, so not even the change could be undone.
"""

from collections.abc import Callable

from raft_threads import membership, reads
from raft_threads.configuration import Configuration, Member, Members
from raft_threads.messages import AppendEntries
from raft_threads.server.catch_up import Unchanged
from raft_threads.server.heartbeat_thread import bare_heartbeat
from raft_threads.server.monitor import Monitor
from raft_threads.state import Role, State

# For how many seconds a server may be silent before it counts as down, unless the network or a disk is slow.
ROLL_CALL_TIMEOUT = 2.0
# Sends a heartbeat to a server at a new address, and returns whether the server accepts it, or None if it is silent for
# some seconds. A node has no probe if its transport finds servers by their ids alone.
Probe = Callable[[Member, AppendEntries, float], bool | None]


def roll_call(monitor: Monitor, is_enough: Callable[[set[str]], bool], deadline: float) -> set[str]:
    """Send heartbeats, as for a read (§8); return the servers that answer, as soon as `is_enough` accepts them.

    Earlier answers don't count, because a server may have been killed a moment ago. Nor does a server that has lost
    entries: it can't acknowledge new ones. Call this with the lock held, and look at the role afterwards.
    """
    state = monitor.state
    heartbeat_round = reads.begin_read(state)
    monitor.react()

    def answering() -> set[str]:
        answered = {peer for peer, newest in state.reads.answered.items() if newest >= heartbeat_round}
        return answered.difference(monitor.contacts.with_lost_entries()) | {state.id}

    def is_over() -> bool:
        return state.role is not Role.LEADER or is_enough(answering())

    def none_is_only_slow() -> bool:
        accounted_for = {*answering(), *monitor.contacts.unreachable(), *monitor.contacts.with_lost_entries()}
        return is_over() or accounted_for.issuperset(state.peers)

    # A slow peer may first have to answer an earlier request, and each may take up to `reply_timeout` (§5.6).
    slowest_answer_at = monitor.now() + 2 * monitor.timing.reply_timeout
    monitor.wait_until(is_over, min(deadline, monitor.now() + ROLL_CALL_TIMEOUT))
    monitor.wait_until(none_is_only_slow, min(deadline, slowest_answer_at))
    return answering()


class MajorityCheck:
    """Finds out whether a change to `new_members` would leave too few running servers for a majority."""

    def __init__(
        self, monitor: Monitor, new_members: Members, deadline: float, probe: Probe | None, listed: Configuration
    ) -> None:
        self._monitor = monitor
        self._state = monitor.state
        self._new = Configuration(new_members)
        self._deadline = deadline
        self._probe = probe
        # A server also tries the addresses that it was started with, which for us are `listed`. But a server that is
        # not on our list was started with another one, and might never find the others. We can't see their lists, and
        # assume that each listed server has ours. So a typo can pass although one of them was later started with
        # `--join`, and knows only the mistyped address.
        self._fallback = listed.addresses if set(self._new.servers) <= set(listed.servers) else {}
        self._found: dict[Member, bool | None] = {}  # whether a server has answered at its new address

    def probe_new_addresses(self) -> None:
        """Look for the servers that get a new address. Call this first, without the lock."""
        monitor = self._monitor
        with monitor.lock:
            if self._probe is None or self._state.role is not Role.LEADER:
                return
            heartbeats = {member: _heartbeat_for(self._state, member.id) for member in self._moved()}
        # Leave half of the time to the roll call and the change. A probe may wait at two addresses.
        for_all_probes = (self._deadline - monitor.now()) / 2
        # We have never measured the way to a new address, so it may be as slow as the election timeout allows (§5.6).
        for_one_server = max(ROLL_CALL_TIMEOUT, 2 * monitor.timing.election_timeout_min)
        for member, heartbeat in heartbeats.items():
            timeout = min(for_one_server, for_all_probes / len(heartbeats)) / 2
            self._found[member] = self._probe(member, heartbeat, timeout)
            if self._found[member] is None and member.id in self._fallback:
                self._found[member] = self._probe(Member(member.id, self._fallback[member.id]), heartbeat, timeout)

    def objection(self, have_caught_up: bool) -> Unchanged | None:
        """Return why the change must not be appended, if it must not. Call this with the lock held.

        Until the new servers `have_caught_up`, they count as running: the change will wait for them.
        """

        def running(answering: set[str]) -> set[str]:
            moved = self._moved()
            staying = answering - {member.id for member in moved}
            found = {member.id for member in moved if self._found.get(member)}
            return staying | found | (set() if have_caught_up else self._added())

        def is_enough(answering: set[str]) -> bool:
            return self._lacking(running(answering)) is None

        answering = roll_call(self._monitor, is_enough, self._deadline)
        lacking = self._lacking(running(answering))
        return None if lacking is None else self._why_no_majority(lacking, running(answering))

    def _lacking(self, running: set[str]) -> Configuration | None:
        """Return C_new or C_old, if the change would leave it without a majority of `running` servers."""
        old, moved = Configuration(self._state.configuration.members), self._moved()
        only_adds = not moved and set(old.servers) <= set(self._new.servers)
        if only_adds and self._added() <= running:
            return None  # any majority of C_old and all new servers are a majority of C_new
        if not self._new.is_majority(running):
            return self._new
        if moved and not old.is_majority(running):  # C_old,new has the new addresses for C_old, too
            return old
        return None

    def _added(self) -> set[str]:
        return {member.id for member in membership.new_servers(self._state.configuration, self._new.members)}

    def _moved(self) -> list[Member]:
        """Return the other servers that get a new address. Their answers at the present one say nothing about that."""
        if self._probe is None:
            return []
        present = self._state.configuration.addresses
        others = [member for member in self._new.members if member.id != self._state.id]
        return [member for member in others if member.address not in ("", present.get(member.id, member.address))]

    def _why_no_majority(self, lacking: Configuration, running: set[str]) -> Unchanged:
        new_address = dict(self._moved())
        down = [server for server in lacking.servers if server not in running]
        suspects = {*new_address, *self._monitor.contacts.unreachable(), *self._monitor.contacts.with_lost_entries()}
        if self._monitor.now() >= self._deadline and suspects.isdisjoint(down):
            return Unchanged(f"the request timed out before {', '.join(down)} answered")
        silent = [f"{server} at {new_address[server]}" if server in new_address else server for server in down]
        advice = f"first start or remove {', '.join(down)}"
        if new_address.keys() & down:
            advice = "check the addresses, or move these servers first, or one at a time"
        reason = (
            f"with no answer from {', '.join(silent)}, no majority of {', '.join(lacking.servers)} would be running"
        )
        return Unchanged(reason, advice)


def _heartbeat_for(state: State, peer: str) -> AppendEntries:
    """Return a heartbeat that only a server accepts that has the entries which `peer` has acknowledged."""
    index = state.match_index[peer]
    term = state.log.term_at(index)
    if term is None:  # our snapshot has replaced that entry
        return bare_heartbeat(state)
    return AppendEntries(state.current_term, state.id, index, term, (), state.commit_index)
