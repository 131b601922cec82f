"""Reads the states of a cluster's servers, one after the other. It says which rule of Fig. 2 is broken first, or which
property of Fig. 3 is lost, and which two states show it.

It knows nothing of messages. What a message did shows in the states before and after it. Begin with `states.py`. The
judge has three parts: `votes.py`, `logs.py` and `commitment.py`; printed states also go through `own_lines.py`. Each
check costs as much as what has changed, however long the logs are: it relies on the earlier ones (induction, as in the
paper).
"""

from collections.abc import Collection, Mapping

from raft_threads.learn.checks.commitment import Commitment
from raft_threads.learn.checks.facts import Facts, Finding
from raft_threads.learn.checks.logs import Logs
from raft_threads.learn.checks.own_lines import OwnLines
from raft_threads.learn.checks.properties import PERSISTENCE, SERVER_STATE
from raft_threads.learn.checks.states import Entry, ServerState
from raft_threads.learn.checks.votes import Votes


class Judge:
    """`see` each state, and `end` when there are no more."""

    def __init__(
        self, servers: Collection[str] = (), exact: bool = True, in_order: bool = True, slack: float = 0.0
    ) -> None:
        """Judge a cluster of `servers`.

        `exact`: these are all states, in their order. Otherwise servers print them: clocks may differ by `slack`
        seconds, and a server may restart without a word. Then `in_order` says that all servers print into one file.
        """
        self.facts = Facts(servers, exact, in_order, slack)
        self.votes = Votes(self.facts)
        self.logs = Logs(self.facts)
        self.commitment = Commitment(self.facts)
        self._own_lines = OwnLines(self.facts, self.votes)

    def see(self, now: ServerState) -> list[Finding]:
        """Return what is wrong with the next state; mostly nothing."""
        facts, server = self.facts, now.server
        facts.found = []
        facts.number += 1
        latest = before = facts.latest.get(server)
        match_index = now.match_index
        if match_index is not None:  # we remember a state for each entry, and need it only once
            now = now._replace(match_index=None)
        if before is not None:
            if facts.exact:
                if now.restarted:
                    self._compare_with_disk(before, now)
                elif now.term < before.term:
                    self._see_lost_term(before, now)
            elif now.term < before.term or (now.commit_index or 0) < (before.commit_index or 0):
                before, now = self._see_restart(before, now)
        self.votes.see(before, now)
        if now.log is not None:
            self.logs.see(before, now)
        if not facts.exact:
            self._own_lines.see(before, now)
        self.commitment.see(before, now)
        if match_index is not None and now.leads() and now.log is not None:
            self.commitment.see_match_index(now, match_index)
        if latest is not None and not facts.exact:
            facts.earlier[server] = latest
        facts.latest[server] = facts.in_term[server, now.term] = now
        if facts.doubts:
            facts.look_at_doubts(now)
        return facts.found

    def see_match_index(self, server: str, match_index: Mapping[str, int]) -> list[Finding]:
        """Return what is wrong with what a leader believes, if that has changed since its latest state."""
        self.facts.found = []
        latest = self.facts.latest.get(server)
        if latest is not None and latest.leads() and latest.log is not None:
            self.commitment.see_match_index(latest, match_index)
        return self.facts.found

    def end(self) -> list[Finding]:
        """Return what could only be decided with all states at hand."""
        self.facts.found = []
        self.facts.look_at_doubts(None)
        return self.facts.found

    def forget(self, server: str) -> list[Finding]:
        """Note that a removed server loses its disk. Any other server must keep it (§6): then nothing changes."""
        facts, committed = self.facts, self.commitment.committed
        facts.found = []
        now = facts.latest.get(server)
        last = committed[max(committed)][0] if committed else None
        sets = last.sets if last is not None and last.sets else facts.sets
        if now is not None and server in frozenset().union(*sets):
            text = f"{server} still belongs to the cluster, and must keep its disk; remove it first"
            facts.wrong(PERSISTENCE, text, None, now, "F2.State.3")
        else:
            facts.latest.pop(server, None)
            self.votes.forget_since(server, 0, 0)
        return facts.found

    # Persistent state (Fig. 2)

    def _see_lost_term(self, before: ServerState, now: ServerState) -> None:
        then = "restarts" if now.restarted else "is now"
        text = f"{now.server} was in term {before.term}, but {then} in term {now.term}"
        is_running = self.facts.exact and not now.restarted
        self.facts.wrong(SERVER_STATE if is_running else PERSISTENCE, text, before, now, "F2.State.1")

    def _see_restart(self, before: ServerState, now: ServerState) -> tuple[ServerState | None, ServerState]:
        """Return the state that `now` continues, after a restart that no line reports."""
        if before.leads() and now.leads() and before.term == now.term:
            return before, now
        if now.term >= before.term and not self.facts.may_have_restarted(now):
            # AppendEntries, rule 5, taken literally, lets a late message lower commit_index. That does no harm.
            return before._replace(commit_index=now.commit_index), now
        self.facts.seen["restarts"] += 1
        saved = self.facts.earlier.get(now.server, before)
        if now.term < saved.term:
            self._see_lost_term(saved, now)
        elif now.term < before.term:
            self.facts.falls.setdefault("term", (now, before.term, now.term))
        else:
            self.facts.falls.setdefault("commit_index", (now, before.commit_index, now.commit_index))
        if (before.term, before.voted_for) != (saved.term, saved.voted_for):
            self.votes.forget_since(now.server, before.term, before.term)
        return saved, now._replace(restarted=True)

    def _compare_with_disk(self, before: ServerState, now: ServerState) -> None:
        """Check that a server still has what it had told others before it crashed."""
        if before.disk is None or now.log is None:
            return
        term, vote, log = before.disk
        if now.term < term:
            self._see_lost_term(before, now)
        self.votes.forget_since(now.server, now.term, now.term + 1)
        if term == now.term and vote not in (None, now.voted_for):
            text = f"{now.server} voted for {vote} in term {term}, but has forgotten that vote after a restart"
            self.facts.wrong(PERSISTENCE, text, before, now, "F2.State.2")
        own = self.commitment.counted.pop(now.server, log)
        promise = "told others that it stores"
        if own.index > log.index and before.log is not None and before.log.has(own):
            log, promise = own, "counted itself as storing"  # for a majority (Diss. §10.2.1)
        if not now.log.has(log) and not self._is_replaced_by_snapshot(log, now):
            text = f"{now.server} has {promise} entry {log.index} of term {log.term}, "
            self.facts.wrong(PERSISTENCE, f"{text}but restarts without it", before, now, "F2.State.3")

    def _is_replaced_by_snapshot(self, log: Entry, now: ServerState) -> bool:
        """Return whether a server restarts with a snapshot whose last entry is committed, and is not in its old `log`.

        It must then discard that log (Fig. 13, rule 7). It may have crashed before it could report the snapshot.
        """
        committed = self.commitment.committed.get(now.commit_index or 0)
        return committed is not None and now.log is not None and now.log.has(committed[0]) and not log.has(committed[0])
