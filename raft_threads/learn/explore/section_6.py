"""What §6 adds to a server: an operator changes the members, and new servers catch up."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import combinations
from typing import Any

from raft_threads import membership
from raft_threads.configuration import Member
from raft_threads.learn.explore import section_5
from raft_threads.learn.explore.section_5 import Act, Rpc
from raft_threads.log import CONFIGURATION
from raft_threads.messages import RequestVote
from raft_threads.server.safeguards.cluster_identity import waits_to_be_added

# There is no clock, so a new server always catches up within an election timeout.
_NOW, _ELECTION_TIMEOUT = 0.0, 1.0


class Server(section_5.Server):
    """A server whose peers are those of its latest configuration."""

    def acts(self, last_write: int) -> Iterator[Act]:
        """Also let an operator ask the leader for any set of members."""
        yield from super().acts(last_write)
        bounds = self.bounds
        configurations = sum(entry.kind == CONFIGURATION for entry in self.whole_log())
        changes_begun = (configurations + 1) // 2  # a change has two entries: C_old,new and C_new
        if self.leads and changes_begun < bounds.changes:
            for size in [bounds.new_size] if bounds.new_size else range(1, bounds.servers + 1):
                for members in combinations(bounds.names, size):
                    yield Act("begin_change", members)

    def begin_change(self, *members: str) -> None:
        """Begin to change the cluster to `members`, unless the rules refuse that."""
        with suppress(membership.ChangeRefused):
            membership.begin_change(self.state, tuple(map(Member, members)), _NOW)

    def time_out(self) -> None:
        """Start an election only as a member of the cluster."""
        if membership.may_start_election(self.state):
            super().time_out()

    def call(self, peer: str, max_entries: int) -> Rpc | None:
        """Call only the members, and the servers that are catching up."""
        return super().call(peer, max_entries) if peer in self.state.peers else None

    def reply_to(self, request: Any) -> Any:
        """Like our real servers, vote for no candidate as a new server, until a leader has contacted us."""
        if isinstance(request, RequestVote) and waits_to_be_added(self.state):
            return membership.disregarding_reply(self.state)
        return super().reply_to(request)

    def hear(self, rpc: Rpc) -> None:
        """Ignore a server that has been removed in the meantime. See whether a new one has caught up."""
        if rpc.receiver in self.state.peers:
            super().hear(rpc)
            with suppress(membership.ChangeRefused):
                membership.record_catch_up(self.state, rpc.receiver, _NOW, _ELECTION_TIMEOUT)

    def end_step(self) -> None:
        """Go on with a change as far as possible: append C_old,new, append C_new, step down (Fig. 11)."""
        super().end_step()
        while self.leads and membership.advance_change(self.state):
            super().end_step()

    def unfinished(self) -> str:
        """Say so if a change is still in progress."""
        is_changing = membership.change_is_under_way(self.state)
        return f"{self.name} does not complete the membership change" if is_changing else ""
