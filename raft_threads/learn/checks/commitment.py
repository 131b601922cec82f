"""Judges commitment (§5.3, §5.4): what a leader may commit, who must have it later, and what state machines apply."""

from collections.abc import Mapping
from typing import Any

from raft_threads.learn.checks.facts import Facts
from raft_threads.learn.checks.first_commits import FirstCommits, rules_of_followers
from raft_threads.learn.checks.properties import (
    COMMITMENT,
    LEADER_COMPLETENESS,
    SERVER_STATE,
    STATE_MACHINE_SAFETY,
)
from raft_threads.learn.checks.states import UNKNOWN, Entry, ServerState
from raft_threads.server.events.sentences import listed


class Commitment:
    """Knows which entry is committed at each index, and what it gave."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        # By index: the entry that was committed first, and that state.
        self.committed: dict[int, tuple[Entry, ServerState]] = {}
        # By term: the last entry that was committed in it.
        self._committed_in: dict[int, tuple[Entry, ServerState]] = {}
        # By index: the first answer of a state machine.
        self._answers: dict[int, tuple[tuple[Entry, Any], ServerState]] = {}
        # By leader: what it last believed, and up to where it has counted itself for a majority.
        self._believed: dict[str, tuple[int, Mapping[str, int]]] = {}
        self.counted: dict[str, Entry] = {}
        self.first = FirstCommits(facts)

    def see(self, before: ServerState | None, now: ServerState) -> None:
        """Judge the commit_index of the next state, and what its state machine did."""
        if now.leads() and (before is None or not before.leads() or before.term != now.term):
            # By Fig. 2, the latest term has committed the most. With another rule for commitment, it need not have.
            earlier = [(entry.index, term) for term, (entry, _) in self._committed_in.items() if term < now.term]
            if earlier:
                self._check_complete(now, *self._committed_in[max(earlier)[1]], now)
        if now.commit_index is not None and now.log is not None:
            old = 0 if before is None or before.commit_index is None else before.commit_index
            if now.commit_index > old:
                self._see_commit(before, now, now.log, old)
            elif now.commit_index < old and before is not None and not now.restarted:
                text = f"the commit_index of {now.server} falls from {old} to {now.commit_index}"
                self._facts.wrong(SERVER_STATE, text, before, now, "F2.State.4")
            if now.last_applied is not None and now.last_applied > now.commit_index:
                self._see_applied_too_early(before, now, now.last_applied)
        if now.applied is not None:
            self._see_answer(before, now, *now.applied)

    def _see_commit(self, before: ServerState | None, now: ServerState, log: Entry, old: int) -> None:
        facts, commit = self._facts, now.commit_index
        assert commit is not None
        if commit > log.index:
            text = f"{now.server} has entries up to {log.index}, but sets commit_index to {commit}"
            facts.wrong(SERVER_STATE, text, before, now, "F2.AppendEntries.5", "F2.AppendEntries.2")
            return
        entry = log.at(commit)
        if entry is None or entry.term == UNKNOWN:
            return
        leads = before is not None and before.leads() and now.leads() and before.term == now.term
        if leads:
            self._see_leaders_commit(before, now, entry)
        elif before is not None and commit not in self.committed and now.bounds is None:  # messages miss some commits
            if self.first.see(before, now, entry):
                self._see_committed(entry, now)
        newly: Entry | None = entry
        differs: Entry | None = None
        while newly is not None and newly.index > old:
            first, there = self.committed.setdefault(newly.index, (newly, now))
            if first is newly and there is not now:
                break  # all before it are known to be committed, too
            if not first.equals(newly):
                differs = newly
            newly = newly.before
        if differs is not None:
            first, there = self.committed[differs.index]
            text = f"{there.server} has committed entry {first.index} of term {first.term}, but {now.server} commits "
            text += f"another entry there, of term {differs.term}"
            rules = ["F2.Leaders.4"] if leads else rules_of_followers(now)
            facts.wrong(STATE_MACHINE_SAFETY, text, there, now, *rules, is_lost=True, lost_entry=first)
        elif leads:
            self._see_committed(entry, now)

    def _see_committed(self, entry: Entry, now: ServerState) -> None:
        """Note that `entry` is committed in this term. Check that later leaders have it."""
        self._committed_in[now.term] = entry, now
        for term, leader in self._facts.leaders.items():
            if term > now.term:
                self._check_complete(leader, entry, now, now)

    def _see_leaders_commit(self, before: ServerState | None, now: ServerState, entry: Entry) -> None:
        """Check that the entry is of the leader's term (§5.4.2), and that a majority stores it."""
        facts = self._facts
        if entry.term != now.term:
            text = f"{now.server}, the leader of term {now.term}, commits entry {entry.index} of term {entry.term} "
            text += "by counting replicas"
            facts.wrong(COMMITMENT, text, before, now, "F2.Leaders.4")
            return
        if now.bounds is not None:
            self._count_acknowledgements(now, entry, now.bounds.heard)
            return
        others = {server for server in facts.members(now) if facts.stores(server, entry, now.term)} - {now.server}
        if facts.exact and not facts.is_majority(now, others):
            self.counted[now.server] = entry
        storing = others | {now.server}
        if facts.is_majority(now, storing):
            return
        without = [state for server, state in facts.latest.items() if server not in storing]
        behind = [state for state in without if state.term < now.term and _has(state, entry)]
        text = f"{now.server} commits entry {entry.index} of term {entry.term}, "
        if behind:
            text += f"but {_has_not_acknowledged(behind[0], now)}"
            facts.wrong(COMMITMENT, text, behind[0], now, "F2.AllServers.2", "F2.Leaders.4")
        else:
            text += f"which only {listed(sorted(storing))} {'store' if len(storing) > 1 else 'stores'}"
            if facts.sets_of(now) != facts.sets:  # the members are not simply all servers
                text += f", but it needs {facts.majority_in_words(now)}"
            facts.wrong(COMMITMENT, text, without[0] if without else before, now, "F2.Leaders.4", "F2.Leaders.3.1")
        facts.doubt_minority(now, storing, lambda later: self._stored(later, entry, now))

    def _count_acknowledgements(self, now: ServerState, entry: Entry, heard: Mapping[str, int]) -> None:
        """Check that the leader can know that a majority stores the entry."""
        others = sorted(server for server, index in heard.items() if index >= entry.index)
        if not self._facts.is_majority(now, [now.server, *others]):
            told = f"only {listed(others)}" if others else "no follower"
            text = f"{now.server} commits entry {entry.index} of term {entry.term}, but it has heard from {told} "
            text += "that the entry is stored there"
            self._facts.wrong(COMMITMENT, text, None, now, "F2.Leaders.4", "F2.Leaders.3.1", "F2.State.7")

    def _stored(self, later: ServerState, entry: Entry, moment: ServerState) -> bool | None:
        """Return whether the next state of a server shows that it had `entry` at `moment`; None if the next one may."""
        is_soon = self._facts.is_soon_after(later, moment)
        if later.log is None or (is_soon and later.log.has(entry)):
            return True
        return None if is_soon and later.when is not None else False

    def _check_complete(self, leader: ServerState, entry: Entry, commit: ServerState, later: ServerState) -> None:
        """Check that a leader has an entry that was committed in an earlier term (§5.4)."""
        if leader.log is not None and not leader.may_have_more() and not leader.log.has(entry):
            verb = "led" if later is commit else "leads"  # it may have crashed or stepped down before this commit
            text = f"{leader.server} {verb} term {leader.term} without entry {entry.index} of term {entry.term}, "
            text += f"which was committed in term {commit.term}"
            earlier = leader if later is commit else commit
            rules = ("F2.RequestVote.2.2", "F2.Leaders.4", "F2.State.3")
            self._facts.wrong(LEADER_COMPLETENESS, text, earlier, later, *rules, is_lost=True, lost_entry=entry)

    # What a leader believes (Fig. 2, matchIndex)

    def see_match_index(self, leader: ServerState, match_index: Mapping[str, int]) -> None:
        """Compare what a leader believes with what its followers have."""
        term, believed = self._believed.get(leader.server, (0, {}))
        if term == leader.term and believed == match_index:
            return
        before = believed if term == leader.term else {}
        self._believed[leader.server] = leader.term, dict(match_index)
        for follower, index in match_index.items():
            is_new = index > 0 and index != before.get(follower) and follower != leader.server
            if is_new and (self._facts.exact or follower in self._facts.latest):
                self._see_match(leader, follower, index)
            if is_new and index < before.get(follower, 0):  # a late reply; that only delays commits
                text = f"{leader.server} lowers its match_index for {follower} from {before[follower]} to {index}"
                self._facts.departures.setdefault("F2.State.7", (leader, text))

    def _see_match(self, leader: ServerState, follower: str, index: int) -> None:
        facts = self._facts
        assert leader.log is not None
        if index > leader.log.index:
            text = f"{leader.server} believes that {follower} has its entries up to {index}, but has only "
            facts.wrong(COMMITMENT, f"{text}{leader.log.index} itself", None, leader, "F2.State.7")
            return
        entry = leader.log.at(index)
        if entry is None or facts.stores(follower, entry, leader.term):
            return
        there = facts.latest.get(follower)
        self._report_match(leader, follower, entry)
        may_be_in_a_snapshot = leader.commit_index is None or index <= leader.commit_index

        def has_it(later: ServerState | None) -> bool | None:
            if later is None:
                return not facts.in_order or leader.has_discarded(entry)
            if later.server != follower:
                return None
            stored = self._stored(later, entry, leader)
            if stored is not False or not may_be_in_a_snapshot or later.log is None:
                return stored
            # In MIT's labs, a follower answers InstallSnapshot first. The next change of its log is the snapshot.
            if there is not None and later.log is there.log:
                return None
            return later.has_discarded(entry) and later.log.has(entry)

        facts.doubt(has_it)

    def _report_match(self, leader: ServerState, follower: str, entry: Entry) -> None:
        """Report a match_index that no state of the follower in the leader's term supports."""
        there = self._facts.latest.get(follower)
        text = f"{leader.server} believes that {follower} has its entry {entry.index} of term {entry.term}, but "
        if there is None or there.log is None or there.log.index < entry.index:
            text += f"{follower} does not"
            rules = ["F2.State.7", "F2.Leaders.3.1"]
        elif not there.log.has(entry):
            text += f"{follower} has another entry there"
            rules = ["F2.State.7", "F2.AppendEntries.3"]
        else:
            text += _has_not_acknowledged(there, leader)
            rules = ["F2.State.7", "F2.AllServers.2"]
            if there.has_newer_entry():  # then the follower is wrong, and not the leader
                rules.reverse()
        self._facts.wrong(COMMITMENT, text, there, leader, *rules)

    # State machines (§2)

    def _see_applied_too_early(self, before: ServerState | None, now: ServerState, index: int) -> None:
        """Check that only committed entries are applied. A snapshot may bring others ahead of commit_index (§7)."""
        if index not in self.committed:
            text = f"{now.server} has applied entry {index}, but its commit_index is only {now.commit_index}"
            self._facts.wrong(STATE_MACHINE_SAFETY, text, before, now, "F2.AllServers.1")

    def _see_answer(self, before: ServerState | None, now: ServerState, entry: Entry, answer: Any) -> None:
        """Check that all state machines get the same entries, in order, and answer the same."""
        index, last = entry.index, None if before is None else before.last_applied
        if index > (now.commit_index or 0) or (last is not None and index != last + 1) or index != now.last_applied:
            text = f"{now.server} applies entry {index} after entry {last or 0}, with commit_index {now.commit_index}"
            self._facts.wrong(STATE_MACHINE_SAFETY, text, before, now, "F2.AllServers.1")
        elif now.log is not None and not now.log.has(entry):
            text = f"the entry {index} that {now.server} applies is not the one in its log"
            self._facts.wrong(STATE_MACHINE_SAFETY, text, before, now, "F2.AllServers.1")
        (first, gave), there = self._answers.setdefault(index, ((entry, answer), now))
        if not first.equals(entry):
            text = f"at index {index}, {there.server} has applied an entry of term {first.term}, "
            text += f"but {now.server} applies one of term {entry.term}"
        elif gave != answer:
            text = f"the state machines differ: entry {index} gives {text_of(answer)} on {now.server}, "
            text += f"but gave {text_of(gave)} on {there.server} before. "
            if None in (answer, gave):
                text += '"nothing" means that the server has no session for this command (§8). '
            text += f"Before that entry, {_what_it_had_restored(now)}, and {_what_it_had_restored(there)}"
        else:
            return
        self._facts.wrong(STATE_MACHINE_SAFETY, text, there, now, "F2.AllServers.1", is_lost=True)


def _has(state: ServerState, entry: Entry) -> bool:
    return state.log is not None and state.log.has(entry)


def _has_not_acknowledged(follower: ServerState, leader: ServerState) -> str:
    """Say why a follower that has an entry doesn't count for it."""
    return f"{follower.server} is in term {follower.term}, and has not acknowledged it in term {leader.term}"


def _what_it_had_restored(state: ServerState) -> str:
    snapshot = f"a snapshot up to entry {state.restored}" if state.restored else "no snapshot"
    return f"{state.server} had restored {snapshot}"


def text_of(result: bytes | None) -> str:
    """Return a state machine's result as text."""
    return "nothing" if result is None else result.decode("utf-8", "replace")
