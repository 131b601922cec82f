"""What §8 adds to a server: it answers reads. A read must see every write that was committed before it began."""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from raft_threads import reads, replication
from raft_threads.learn.checks.properties import LINEARIZABILITY, InvariantViolation
from raft_threads.learn.explore import section_7
from raft_threads.learn.explore.section_5 import Act, Rpc


class Read(NamedTuple):
    """A read that waits for an index and a round. No rule knows `last_write`: it is there for the check."""

    read_index: int
    read_round: int
    last_write: int


class Server(section_7.Server):
    """A server at which one read at a time may be waiting."""

    read: Read | None = None
    reads_begun = 0

    def acts(self, last_write: int) -> Iterator[Act]:
        """Also let a client ask the leader for a read."""
        yield from super().acts(last_write)
        if self.leads and self.read is None and self.reads_begun < self.bounds.reads:
            yield Act("take_read", (last_write,))

    def take_read(self, last_write: int) -> None:
        """Begin a read. At this moment, the last command that any server has committed has the index `last_write`."""
        self.read = Read(reads.read_index(self.state), reads.begin_read(self.state), last_write)
        self.reads_begun += 1

    def call(self, peer: str, max_entries: int) -> Rpc | None:
        """Remember the round of heartbeats in which a request leaves. It can't confirm a read that arrives later."""
        rpc = super().call(peer, max_entries)
        return rpc and replace(rpc, read_round=self.state.reads.newest if self.leads else 0)

    def hear(self, rpc: Rpc) -> None:
        """Count a follower's answer toward that round."""
        super().hear(rpc)
        if replication.answers_our_leadership(self.state, rpc.request, rpc.reply):
            reads.record_heartbeat_answer(self.state, rpc.receiver, rpc.read_round)

    def end_step(self) -> None:
        """Answer the read as soon as the rules allow it. Raises InvariantViolation if the answer is stale."""
        super().end_step()
        if not self.leads:
            self.read = None  # the client has to try another server
        read = self.read
        if read is not None and reads.may_be_answered(self.state, read.read_index, read.read_round):
            self.read = None
            if len(self.applied) < read.last_write:
                text = f"The command in entry {read.last_write} was committed before the read began"
                raise InvariantViolation(LINEARIZABILITY, f"{text}, but {self.name} answers without having applied it")

    def unfinished(self) -> str:
        """Say so if a read is still waiting."""
        return f"{self.name} does not answer the read" if self.read else super().unfinished()
