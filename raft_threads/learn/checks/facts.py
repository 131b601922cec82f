"""What the judge knows of a run so far, and what it has found."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from raft_threads.learn.checks.states import Entry, ServerState, Sets
from raft_threads.server.events.sentences import listed


class Finding(NamedTuple):
    """What is wrong: a property, a sentence, the two states that contradict each other, and the rules to read again.

    `is_lost`: a property of Fig. 3 is lost. Otherwise a rule is broken, which need not do harm in this run. `number` is
    that of the state that is wrong, in the order in which the judge sees them. `advice` explains the first rule.
    `lacks_a_line`: one more printed line could have shown that nothing is wrong. `undoes_a_commit`: a server
    deletes an entry that it has committed, which no variant of Raft may do, even before a property is lost.
    `lost_entry` is the committed entry that a server lacks or has replaced, if the finding is about one.
    """

    property: str
    sentence: str
    earlier: ServerState
    later: ServerState
    rules: tuple[str, ...]
    is_lost: bool = False
    number: int = 0
    advice: str = ""
    lacks_a_line: bool = False
    undoes_a_commit: bool = False
    lost_entry: Entry | None = None

    def is_departure(self) -> bool:
        """Return whether only a rule is broken, which a variant of Raft need not have."""
        return not (self.is_lost or self.undoes_a_commit)


class Doubt(NamedTuple):
    """Something that is wrong unless a later state explains it, since clocks may differ.

    `explains` gets each later state, and None at the end. It returns True if all is well, False if not, and None if it
    can't know yet.
    """

    explains: Callable[[ServerState | None], bool | None]
    finding: Finding


class Facts:
    """Shared by the judge's parts. Each of them notes what it needs later."""

    def __init__(self, servers: Collection[str], exact: bool, in_order: bool, slack: float) -> None:
        self.exact, self.in_order, self.slack = exact, in_order, slack
        self.sets: Sets = (frozenset(servers),)
        self.number = 0
        self.latest: dict[str, ServerState] = {}
        # The state before the latest one, of servers that print. A killed server may have printed one more line, about
        # what it never saved: then it continues from here.
        self.earlier: dict[str, ServerState] = {}
        # The last state of a server in a term.
        self.in_term: dict[tuple[str, int], ServerState] = {}
        # By term: the first state of its leader.
        self.leaders: dict[int, ServerState] = {}
        # By field: where it first went back as it may in a restart, which printed lines don't report. From, and to.
        self.falls: dict[str, tuple[ServerState, int | None, int | None]] = {}
        # The place of each first state after a restart, if that is known. It is when we kill the servers ourselves.
        self.restarts: Collection[object] | None = None
        # By rule: the first state that departs from it, and a sentence on that. Safety need not depend on such a rule.
        self.departures: dict[str, tuple[ServerState, str]] = {}
        self.seen: Counter[str] = Counter()
        self.found: list[Finding] = []
        self.doubts: list[Doubt] = []

    def wrong(
        self,
        property: str,
        sentence: str,
        earlier: ServerState | None,
        later: ServerState,
        *rules: str,
        is_lost: bool = False,
        advice: str = "",
        undoes_a_commit: bool = False,
        lost_entry: Entry | None = None,
    ) -> None:
        """Note a finding. `earlier` is None if the later state is wrong by itself."""
        finding = Finding(property, sentence, earlier or later, later, rules, is_lost, self.number, advice)
        self.found.append(finding._replace(undoes_a_commit=undoes_a_commit, lost_entry=lost_entry))

    def doubt(self, explains: Callable[[ServerState | None], bool | None]) -> None:
        """Withdraw the last finding until `explains` decides. In exact order it stands."""
        if not self.exact:
            self.doubts.append(Doubt(explains, self.found.pop()._replace(lacks_a_line=True)))

    def look_at_doubts(self, now: ServerState | None) -> None:
        """Decide what the next state makes clear, or the end of the run."""
        open_doubts = []
        for doubt in self.doubts:
            explained = doubt.explains(now)
            if explained is None and now is not None:
                open_doubts.append(doubt)
            elif not explained:
                self.found.append(doubt.finding)
        self.doubts = open_doubts

    def may_have_restarted(self, now: ServerState) -> bool:
        """Return whether a printed state may be its server's first after a restart."""
        return self.restarts is None or now.place in self.restarts

    def is_soon_after(self, now: ServerState, moment: ServerState) -> bool:
        """Return whether `now` is so close to `moment` that their order isn't known."""
        return now.when is None or moment.when is None or now.when <= moment.when + self.slack

    # Majorities (§5.2, §6)

    def members(self, state: ServerState) -> frozenset[str]:
        """Return the servers that may decide for `state`."""
        return frozenset().union(*self.sets_of(state))

    def sets_of(self, state: ServerState) -> Sets:
        """Return the sets of which a majority is needed."""
        return state.log.sets if state.log is not None and state.log.sets else self.sets

    def is_majority(self, state: ServerState, agreeing: Iterable[str]) -> bool:
        """Return whether `agreeing` are a majority of each set."""
        together = set(agreeing)
        return all(2 * len(members & together) > len(members) for members in self.sets_of(state))

    def majority_in_words(self, state: ServerState) -> str:
        """Return what `state` needs, such as "a majority of n1, n2 and n3"."""
        return ", and ".join(f"a majority of {listed(sorted(members))}" for members in self.sets_of(state))

    def doubt_minority(
        self,
        moment: ServerState,
        agreeing: set[str],
        agrees: Callable[[ServerState], bool | None],
    ) -> None:
        """Withdraw the last finding, that only `agreeing` agree at `moment`, until the others' next states are there.

        `agrees` says whether a later state shows that its server did agree; None if that can't be known yet.
        """
        asked = set(self.members(moment) - agreeing)

        def explains(now: ServerState | None) -> bool | None:
            if now is None:  # a server may have more to say: it was killed, and what it printed is lost
                silent = asked - self.latest.keys() if self.in_order else asked
                return self.is_majority(moment, agreeing | silent)
            # By another clock, a server may yet restart before `moment`, and take back a line that it never saved.
            may_be_before = not self.in_order and self.is_soon_after(now, moment)
            if may_be_before and now.restarted:
                asked.add(now.server)
            answer = agrees(now) if now.server in asked else None
            if answer is not None:
                asked.discard(now.server)
            if answer:
                agreeing.add(now.server)
            if self.is_majority(moment, agreeing):
                return True
            return None if may_be_before or self.is_majority(moment, agreeing | asked) else False

        self.doubt(explains)

    def stores(self, server: str, entry: Entry, term: int) -> bool:
        """Return whether `server` stored `entry` when we last saw it in `term`."""
        state = self.in_term.get((server, term))
        return state is not None and (state.stored is None or state.stored.has(entry))
