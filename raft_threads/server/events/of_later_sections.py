"""Events of membership changes (§6), snapshots (§7), reads (§8), and the dissertation's extensions."""

from dataclasses import dataclass

from raft_threads.configuration import Configuration
from raft_threads.log import SnapshotMetadata
from raft_threads.server.events import entry_text
from raft_threads.server.events.event import Event, Words
from raft_threads.server.events.sentences import configuration_text, listed, range_text
from raft_threads.state import Role

# §6


@dataclass(frozen=True)
class ConfigurationChanged(Event):
    """The server uses another configuration: from a new entry, or the latest one left in its log (§6)."""

    index: int
    configuration: Configuration

    def words(self) -> Words:
        origin = f"from entry {self.index}"
        if self.index == self.state.last_included_index:
            origin = "from the snapshot" if self.index else "with which it started"
        if self.configuration.is_joint:
            why, rule = "This server now needs a majority of C_old and a majority of C_new.", "S6.4"
        else:
            why, rule = "A server uses the latest configuration in its log, committed or not.", "S6.6"
        servers = entry_text.configuration_text(self.configuration)
        # Once C_new is committed, its change is over. A new server may get it as the C_old of the next change.
        is_changing = self.configuration.is_joint or self.index > self.state.commit_index
        name = configuration_text(self.configuration) if is_changing else f"the configuration {servers}"
        return Words(f"uses {name}, {origin}", f"uses {name}", why, rule, size=2, mark="append")


@dataclass(frozen=True)
class CatchUpBegan(Event):
    """The leader began to replicate its log to `learners`, which cannot vote yet (§6)."""

    learners: tuple[str, ...]

    def words(self) -> Words:
        sentence = f"prepares to send its log to {listed(self.learners)}, which cannot vote yet"
        why = "A new server can't vote until it has caught up."
        return Words(sentence, f"catches up {', '.join(self.learners)}", why, "S6.8", size=2, mark="append")


@dataclass(frozen=True)
class CatchUpRoundEnded(Event):
    """`learner` stores the log as it was when the round began, `seconds` ago (Diss. §4.2.1)."""

    learner: str
    round: int
    seconds: float

    def words(self) -> Words:
        sentence = f"has brought {self.learner} up to date in {self.seconds * 1000:.0f} ms"
        why = "A new server has caught up once a round of replication takes less than an election timeout."
        return Words(sentence, why=why, rule="S6.9", read="compare Diss. §4.2.1")


@dataclass(frozen=True)
class MembershipChangeGivenUp(Event):
    """The new servers did not catch up. The cluster stays as it is (§6)."""

    reason: str

    def words(self) -> Words:
        sentence, why = f"gives up changing the cluster: {self.reason}", "The cluster stays as it is."
        return Words(sentence, f"gives up: {self.reason}", why, "S6.9", size=2, mark="refusal")


@dataclass(frozen=True)
class RequestVoteDisregarded(Event):
    """The server ignored a RequestVote of `candidate`, usually because it hears from a leader (§6)."""

    candidate: str
    term: int

    def words(self) -> Words:
        sentence = f"ignores {self.candidate}'s request for a vote in term {self.term}"
        cause, _, rule = self._cause()
        return Words(sentence, f"ignores {self.candidate}", f"{cause[0].upper()}{cause[1:]}.", rule, mark="refusal")

    def reason(self) -> str:
        """Return why the request was ignored, as a clause that ends with the section of the paper."""
        cause, section, _ = self._cause()
        return f"{cause} ({section})"

    def _cause(self) -> tuple[str, str, str]:
        """Return why the request was ignored, the section that says so, and the id of the rule."""
        if self.state.role is Role.LEADER:
            return "it is the leader, and a majority still answers it", "§6", "S6.12"
        if self.state.leader_id is not None:
            return f"it heard from leader {self.state.leader_id} less than an election timeout ago", "§6", "S6.12"
        return "it has not been added to the cluster yet", "not in the paper", ""


# §7


@dataclass(frozen=True)
class SnapshotTaken(Event):
    """A snapshot is on disk, and the log now begins after it (§7, Fig. 12)."""

    metadata: SnapshotMetadata
    size_bytes: int

    def words(self) -> Words:
        last = self.metadata.last_included_index
        why = "The snapshot replaces these entries in its log."
        short = f"snapshot {range_text(1, last)}"
        return Words(f"takes a snapshot up to entry {last}", short, why, "S7.4", size=2, mark="commit")


@dataclass(frozen=True)
class SnapshotInstalled(Event):
    """A leader's snapshot replaced the log. If `retained`, the entries after it are still there (Fig. 13)."""

    metadata: SnapshotMetadata
    retained: bool

    def words(self) -> Words:
        last = self.metadata.last_included_index
        sentence = f"installs a snapshot up to entry {last}"
        why = "The leader has discarded the next entry that it would have sent."
        return Words(
            sentence,
            f"installs snapshot {range_text(1, last)}",
            why,
            "F13.6" if self.retained else "F13.7",
            size=2,
            mark="commit",
        )


@dataclass(frozen=True)
class StateMachineReset(Event):
    """The state machine was reset to a snapshot, sent by a leader or found at a restart (Fig. 13, rule 8)."""

    metadata: SnapshotMetadata

    def words(self) -> Words:
        why = "The entries that the snapshot replaces are no longer in its log."
        return Words("resets its state machine to the snapshot", why=why, rule="F13.8", size=0)


# §8


@dataclass(frozen=True)
class ReadServed(Event):
    """The leader answered a read without writing to the log. It had applied entry `read_index` (§8)."""

    read_index: int

    def words(self) -> Words:
        why = "A majority has confirmed that it is still the leader, so the read needs no log entry."
        return Words("answers a read", f"reads at {self.read_index}", why, "S8.8", mark="applied")


# Diss. §3.10, §6.2, §9.6


class PreVoteBegan(Event):
    """The server asks whether the others would vote for it (Diss. §9.6)."""

    def words(self) -> Words:
        why = "It starts an election only if a majority says yes."
        return Words("asks for pre-votes", "pre-vote", why, mark="election")


@dataclass(frozen=True)
class PreVoteReceived(Event):
    """`voter` replied whether it would vote for this server (Diss. §9.6)."""

    voter: str
    granted: bool

    def words(self) -> Words:
        return Words(f"gets a {'yes' if self.granted else 'no'} from {self.voter}", size=0)


@dataclass(frozen=True)
class TransferBegan(Event):
    """The leader began to hand leadership over to `target`. It accepts no more commands (Diss. §3.10)."""

    target: str

    def words(self) -> Words:
        sentence = f"hands leadership over to {self.target}"
        why = f"{self.target} may start an election once it has the whole log."
        return Words(sentence, f"hands over to {self.target}", why, size=2, mark="election")


@dataclass(frozen=True)
class TransferGivenUp(Event):
    """`target` did not take over in time. This server remains the leader (Diss. §3.10)."""

    target: str

    def words(self) -> Words:
        sentence, why = f"remains the leader, as {self.target} did not take over", "It accepts commands again."
        return Words(sentence, f"{self.target} does not take over", why, size=2, mark="refusal")


class LostContact(Event):
    """The leader steps down: no majority answered it for an election timeout (Diss. §6.2)."""

    def words(self) -> Words:
        why = "So it steps down: another leader may have been elected."
        return Words("loses contact with the majority", "hears from no majority", why, size=2, mark="election")
