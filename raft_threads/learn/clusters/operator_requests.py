"""How a scenario changes the members (§6), takes a snapshot (§7), and hands leadership over (Diss. §3.10)."""

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from raft_threads import membership
from raft_threads.configuration import Configuration, Member, Members
from raft_threads.learn.clusters.leader_search import leader_to_ask
from raft_threads.learn.clusters.retries import Attempt, ask_leader
from raft_threads.learn.clusters.servers import Servers
from raft_threads.learn.clusters.waits import WithTrueReason
from raft_threads.log import SnapshotMetadata
from raft_threads.state import State


class OperatorRequests(Servers):
    """The methods of a `Cluster` that do what an operator does."""

    def members(self) -> tuple[str, ...]:
        """Return the ids of the servers in the configuration that the leader uses (§6)."""
        return self._members_at(leader_to_ask(self, timeout=0))

    def _members_at(self, server: str) -> tuple[str, ...]:
        return self.look(server, lambda node: node.state.configuration.servers)

    def change_members(self, *servers: str, timeout: float | None = None) -> Configuration:
        """Change the cluster to `servers`, and wait until that is complete (§6). Raises like Node.change_members."""
        return self._change(lambda present: servers, servers, timeout)

    def add(self, *servers: str) -> Configuration:
        """Add running `servers` to the cluster (§6). Raises like Node.change_members."""
        return self._change(lambda present: dict.fromkeys([*present, *servers]), servers)

    def remove(self, *servers: str) -> Configuration:
        """Remove `servers` from the cluster; they keep running (§6). Raises like Node.change_members."""
        return self._change(lambda present: [each for each in present if each not in servers], servers)

    def _change(
        self, new: Callable[[Sequence[str]], Iterable[str]], names: Sequence[str], timeout: float | None = None
    ) -> Configuration:
        """Change to what `new` makes of the leader's members. Any other server may not know the present ones."""
        seconds = timeout or self.patience

        def ask(attempt: Attempt, leader: str) -> Configuration:
            members = tuple(Member(server, self.address_of(server)) for server in new(self._members_at(leader)))
            if attempt.is_repeated and self.look(leader, lambda node: _has_completed(node.state, members)):
                return Configuration(members)  # an attempt without a result has succeeded
            return self.call(leader, lambda node: node.change_members(members, seconds))

        def ask_any_leader(attempt: Attempt) -> Configuration:
            return ask_leader(self, partial(ask, attempt), timeout=seconds)

        with WithTrueReason(self, timeout):
            return self.keep_trying(ask_any_leader, seconds, names)

    def take_snapshot(self, server: str) -> SnapshotMetadata:
        """Make a server take a snapshot, and wait until it is on disk (§7)."""
        with WithTrueReason(self):
            return self.keep_trying(lambda attempt: self.call(server, lambda node: node.take_snapshot(self.patience)))

    def transfer(self, target: str | None = None) -> str:
        """Hand leadership over to `target`, or to the most up-to-date follower; return its id (Diss. §3.10)."""

        def ask(attempt: Attempt, leader: str) -> str:
            if attempt.is_repeated and leader == target:  # an attempt without a result has succeeded, or an election
                return leader
            return self.call(leader, lambda node: node.transfer_leadership(target, self.patience))

        names = [target] if target else []
        with WithTrueReason(self):
            return self.keep_trying(lambda attempt: ask_leader(self, partial(ask, attempt)), names=names)


def _has_completed(state: State, members: Members) -> bool:
    """Return whether the cluster has these `members`, and no change is in progress (§6)."""
    return sorted(state.configuration.members) == sorted(members) and not membership.change_is_under_way(state)
