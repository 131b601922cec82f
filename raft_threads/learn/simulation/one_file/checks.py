"""Hands the servers' states to the checker of Fig. 2 and Fig. 3, together with what each must find on its disk."""

from collections.abc import Collection
from typing import Any

from raft_threads.learn.checks.facts import Finding
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.states import Disk, Entry, ServerState


class States:
    """The State boxes of one run.

    We can't read a stranger's messages. So a server has promised what another server relies on: a vote that a candidate
    has counted, or an entry that a leader has in match_index. That also leaves it free when to write to its disk.
    """

    def __init__(self, names: Collection[str]) -> None:
        self._judge, self._empty = Judge(names), Entry()
        self.latest: dict[str, ServerState] = {}
        self._promised = dict.fromkeys(names, Disk(0, None, self._empty))
        # By server: the state that it is writing to disk in the middle of a step. After a crash, that may be there.
        self.being_saved: dict[str, ServerState] = {}

    def box_of(self, name: str, state: Any) -> ServerState:
        """Return the State box. `vars` goes past the watch on the state."""
        fields, log = vars(state), self._empty
        for entry in fields["log"].all_entries():
            log = log.then(entry.term, entry.command)
        term, role, vote = fields["current_term"], fields["role"].value, fields["voted_for"]
        return ServerState(name, term, role, vote, fields["commit_index"], log, match_index=dict(state.match_index))

    def see(self, now: ServerState) -> list[Finding]:
        """Return what is wrong with a server's next state."""
        self.being_saved.pop(now.server, None)
        self.latest[now.server] = now
        if now.log is not None and not now.log.has(self._promised[now.server].log):  # a later leader has replaced it
            self._promised[now.server] = self._promised[now.server]._replace(log=self._empty)
        self._note_matches(now)
        return self._judge.see(now)

    def see_start(self, now: ServerState) -> list[Finding]:
        """Return what is wrong with the state that a server starts or restarts with."""
        if now.server not in self.latest:
            return self.see(now)
        self.see(self.being_saved.get(now.server, self.latest[now.server]))
        self._judge.see(self.latest[now.server]._replace(disk=self._promised[now.server]))
        return self.see(now._replace(restarted=True))

    def note_votes(self, state: Any) -> None:
        """Note the votes with which a candidate becomes leader."""
        term = vars(state)["current_term"]
        for voter, granted in state.votes.items():
            if granted and voter in self._promised and self._promised[voter].term <= term:
                self._promised[voter] = self._promised[voter]._replace(term=term, voted_for=state.id)

    def _note_matches(self, leader: ServerState) -> None:
        """Note the entries that a leader counts on, as far as their servers still have them."""
        for name, index in (leader.match_index or {}).items():
            entry, now = leader.log and leader.log.at(index), self.latest.get(name)
            if entry and now and now.log and now.term == leader.term and now.log.has(entry):
                term, vote, _ = self._promised[name]
                self._promised[name] = Disk(now.term, vote if term == now.term else None, entry)

    def is_committed(self, command: str) -> bool:
        """Return whether a committed entry contains `command`. A server may wrap it, in JSON for example."""
        return any(command.encode() in entry.what for entry, _ in self._judge.commitment.committed.values())
