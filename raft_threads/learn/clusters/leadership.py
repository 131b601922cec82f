"""Which server leads? In a partitioned cluster, two servers may say so, and a third may have the newest term (§5.2)."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from raft_threads.configuration import Configuration
from raft_threads.server.network.client_messages import ServerStatus


@dataclass(frozen=True)
class Leadership:
    """The running servers at one moment, and whether messages get from one to another."""

    statuses: Mapping[str, ServerStatus]
    configurations: Mapping[str, Configuration]
    delivers: Callable[[str, str], bool]

    def leaders(self) -> list[str]:
        """Return all servers that believe that they lead."""
        return [server for server, status in self.statuses.items() if status.role == "leader"]

    def newest_leader(self) -> str | None:
        """Return the leader that was elected last, whether or not any server still follows it."""
        return max(self.leaders(), key=lambda leader: self.statuses[leader].term, default=None)

    def leader_of_newest_term(self, among: Collection[str]) -> str | None:
        """Return a leader `among` these servers, if none of them is a member of its cluster with a newer term."""
        for leader in self.leaders():
            if leader in among and not self._is_behind(leader, among):
                return leader
        return None

    def leader_of_majority(self) -> str | None:
        """Return a leader that can commit: it reaches a majority, and no server whose reply would depose it (§5.1)."""
        for leader in self.leaders():
            if self._reaches_majority(leader) and not self._is_behind(leader, self.reached_by(leader)):
                return leader
        return None

    def best_leader(self, fallback: str | None = None) -> str | None:
        """Return the leader of a majority, or else that of the newest term, or else `fallback` if it still leads."""
        leader = self.leader_of_majority() or self.leader_of_newest_term(self.statuses)
        if leader is None and fallback in self.leaders():
            return fallback
        return leader

    def is_replaced(self, server: str) -> bool:
        """Return whether `server` believes that it leads, but reaches a server whose reply will depose it (§5.1)."""
        return server in self.leaders() and self._is_behind(server, self.reached_by(server))

    def has_rejoined(self, server: str) -> bool:
        """Return whether `server` has stepped down, and has caught up with the majority's leader if there is one."""
        if server in self.leaders():
            return False
        leader = self.leader_of_majority()
        if leader is None or server not in self.reached_by(leader):
            return True
        return self.statuses[server].commit_index >= self.statuses[leader].last_log_index

    def has_settled(self) -> bool:
        """Return whether no majority is connected, or it has a leader, and that leader's members have caught up."""
        leader = self.leader_of_majority()
        if leader is None:
            return not self.majority_is_connected()
        return all(map(self.has_rejoined, self.reached_by(leader) & {*self.configurations[leader].servers} - {leader}))

    def majority_lacks_leader(self) -> bool:
        """Return whether a majority is connected, but has no leader yet."""
        return self.majority_is_connected() and self.leader_of_majority() is None

    def majority_is_connected(self) -> bool:
        """Return whether any server reaches a majority. Otherwise, no election can succeed."""
        return any(map(self._reaches_majority, self.statuses))

    def minorities(self) -> dict[str, frozenset[str]]:
        """Return the servers that reach no majority of their configuration, each with the members that it reaches."""
        members = {server: frozenset(each.servers) for server, each in self.configurations.items() if each.servers}
        return {each: members[each] & self.reached_by(each) for each in members if not self._reaches_majority(each)}

    def describe(self) -> str:
        """Return the role and term of each server."""
        roles = [f"{each.id} is {each.role} in term {each.term}" for each in self.statuses.values()]
        return ", ".join(roles) or "no server is running"

    def _is_behind(self, leader: str, servers: Collection[str]) -> bool:
        members = self.configurations[leader].servers  # a removed server's term deposes no leader (§6)
        terms = [each.term for each in self.statuses.values() if each.id in servers and each.id in members]
        return max(terms, default=0) > self.statuses[leader].term

    def reached_by(self, server: str) -> set[str]:
        """Return `server`, and the running servers with which it can exchange messages."""
        others = {other for other in self.statuses if self.delivers(server, other) and self.delivers(other, server)}
        return {server} | others

    def _reaches_majority(self, server: str) -> bool:
        # Not `is_majority`: that is a rule, which a reader may have broken, or given a breakpoint.
        reached = self.reached_by(server)
        return all(2 * len(members & reached) > len(members) for members in self.configurations[server].sets)
