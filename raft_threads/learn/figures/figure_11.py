"""Fig. 11: the timeline of a configuration change, drawn from when its entries were created and committed (§6)."""

from collections.abc import Sequence
from typing import NamedTuple

from raft_threads import election, membership
from raft_threads.configuration import parse_configuration
from raft_threads.learn.figures.figure import FIVE, Figure, new_cluster
from raft_threads.learn.figures.timeline import Span, Track, configurations, draw_timeline, legend_of
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.log import CONFIGURATION
from raft_threads.messages import AppendEntries
from raft_threads.server.events.events import (
    BecameLeader,
    CommitAdvanced,
    ConfigurationChanged,
    EntriesAppended,
    Event,
    EventKinds,
    SteppedDown,
)
from raft_threads.server.network.wire import Message
from raft_threads.state import Role, State

OLD, NEW = ("S1", "S2", "S3"), ("S3", "S4", "S5")
MEMBERS = {"C_old": OLD, "C_new": NEW}
PAUSE = 0.080
COLUMNS = 50
CREATED, LATEST_COMMITTED, CAN_DECIDE = "- ", "=", "#"


class Deciders:
    """An observer that notes after each event whether the servers of C_old, or of C_new, could decide alone."""

    kinds: EventKinds | None = frozenset(
        {BecameLeader, CommitAdvanced, ConfigurationChanged, EntriesAppended, SteppedDown}
    )
    cluster: SimulatedCluster

    def __init__(self) -> None:
        # When (seconds), and which of C_old and C_new could decide alone from then on.
        self.moments: list[tuple[float, set[str]]] = []

    def observe(self, event: Event) -> None:
        """Note who could decide alone now; the servers stand still in the meantime."""
        decides = {name for name, members in MEMBERS.items() if can_decide_alone(self.cluster, members)}
        self.moments.append((self.cluster.now, decides))

    def spans(self, name: str) -> list[Span]:
        """Return when the servers of C_old, or of C_new, could decide alone."""
        ends = [when for when, _ in self.moments[1:]] + [self.cluster.now]
        return [Span(when, end, CAN_DECIDE) for (when, decides), end in zip(self.moments, ends) if name in decides]


def can_decide_alone(cluster: SimulatedCluster, members: Sequence[str]) -> bool:
    """Return whether `members` could commit an entry or elect a leader if no other server answered."""
    states = [cluster.state(server) for server in cluster.servers]
    able = [state for state in states if state.id in members]
    commit = any(state.role is Role.LEADER and state.configuration.is_majority(members) for state in states)
    return commit or any(candidate.configuration.is_majority(voters_of(candidate, able)) for candidate in able)


def voters_of(candidate: State, voters: Sequence[State]) -> set[str]:
    """Return the `voters` whose logs allow them to vote for `candidate` (§5.4.1)."""
    last_index, last_term = candidate.log.last_index, candidate.log.last_term
    return {each.id for each in voters if election.is_at_least_as_up_to_date(each.log, last_index, last_term)}


def play(player: Player) -> None:
    """S1 leads the change from S1, S2, S3 to S3, S4, S5; some messages are held back to make the steps visible."""
    deciders = Deciders()
    cluster = deciders.cluster = player.start(new_cluster(FIVE, bootstrap=OLD, observers=[deciders]))
    cluster.elect("S1")
    cluster.wait_until_applied_everywhere(OLD)
    cluster.run_for(PAUSE)
    create_old_new(cluster)
    player.show(
        "The leader creates C_old,new, and sends it to old and new servers",
        draw(deciders),
        "A server uses C_old,new as soon as the entry is in its log. A majority of C_new has the entry, but in C_old "
        "only S1 does. So S2 and S3 could still elect a leader without the new servers.",
        [Stop(membership.begin_joint_consensus_if_caught_up, "state.catch_up and state.catch_up.caught_up")],
    )
    commit_old_new(cluster)
    player.show(
        "C_old,new is committed, and the leader creates C_new",
        draw(deciders),
        "The commit needed a majority of C_old and a majority of C_new. When S2 and S3 have C_old,new, the servers "
        "of C_old can no longer decide alone. The servers of C_new can do so only after the leader has created C_new, "
        "so there is never a time when both can.",
        [Stop(membership.leave_joint_consensus_if_committed, "latest_configuration_is_committed(state)")],
    )
    commit_new(cluster)
    player.show(
        "C_new is committed: S1, which is not in it, steps down, and S4 is elected",
        draw(deciders),
        "S1 led the cluster to the end of the change, but while it was committing C_new, it did not count itself in "
        "majorities (§6, the second issue). S2 never gets C_new. It can be shut down.",
        [Stop(membership.step_down_if_removed, "state.id not in state.configuration")],
    )


def create_old_new(cluster: SimulatedCluster) -> None:
    """S1 appends C_old,new once S4 and S5 have caught up; it reaches those two, and neither S2 nor S3 yet."""
    cluster.network.hold("S1", "S2")
    cluster.network.hold("S1", "S3")
    cluster.begin_change(*NEW, via="S1")
    cluster.run_until(
        lambda: all(cluster.state(server).configuration.is_joint for server in ("S4", "S5")), "S4 and S5 have C_old,new"
    )
    cluster.run_for(PAUSE)


def commit_old_new(cluster: SimulatedCluster) -> None:
    """C_old,new reaches S2 and S3; C_new, which S1 then creates, reaches no other server yet."""
    cluster.network.release("S1", "S2")
    cluster.run_for(0.0001)  # S2 answers first: under C_new, S1 no longer listens to it
    for server in NEW:
        cluster.network.release("S1", server)
        cluster.network.hold("S1", server, carries_c_new)
    cluster.run_until(lambda: not cluster.state("S1").configuration.is_joint, "S1 creates C_new")
    cluster.run_for(PAUSE)


def commit_new(cluster: SimulatedCluster) -> None:
    """C_new reaches its servers; S1 steps down, and S4 is elected."""
    for server in NEW:
        cluster.network.release("S1", server)
    cluster.run_until_event(SteppedDown, lambda event: event.server == "S1")
    cluster.run_for(PAUSE / 2)
    cluster.elect("S4")
    cluster.run_for(PAUSE / 2)


def carries_c_new(message: Message) -> bool:
    """Return whether a message carries C_new."""
    return isinstance(message, AppendEntries) and any(
        entry.kind == CONFIGURATION and not parse_configuration(entry.command).is_joint for entry in message.entries
    )


class Created(NamedTuple):
    """A configuration that the leader of the change has created, and when (seconds); None: it is not committed yet."""

    name: str
    entry: int
    when: float
    committed: float | None


def created_by_s1(cluster: SimulatedCluster) -> list[Created]:
    """Return C_old,new and C_new, as far as there are any."""
    commits = cluster.stream.events(CommitAdvanced, "S1")
    return [
        Created(
            "C_old,new" if event.configuration.is_joint else "C_new",
            event.index,
            event.when,
            next((commit.when for commit in commits if commit.state.commit_index >= event.index), None),
        )
        for event in cluster.stream.events(ConfigurationChanged, "S1")
    ]


def draw(deciders: Deciders) -> list[str]:
    """Return the figure so far; below, which configuration each server uses, and what happened when."""
    cluster, now = deciders.cluster, deciders.cluster.now
    chain = [Created("C_old", 0, 0.0, 0.0), *created_by_s1(cluster)]
    lines = {name: Track(name) for name in ("C_new", "C_old,new", "C_old")}
    for each, following in zip(chain, [*(later.committed for later in chain[1:]), None]):
        spans = [Span(each.when, now, CREATED)]
        if each.committed is not None:
            spans += [Span(each.committed, now, LATEST_COMMITTED), Span(following or now, now, " ")]
        lines[each.name] = Track(each.name, spans)
    tracks = [
        *lines.values(),
        Track(""),
        Track("C_old decides alone", deciders.spans("C_old")),
        Track("C_new decides alone", deciders.spans("C_new")),
        Track(""),
        *configurations(cluster),
    ]
    legend = ["- - created, not committed   === the latest one that is committed", "### can decide alone"]
    return [*legend, *legend_of(OLD, NEW), "", *draw_timeline(tracks, now, COLUMNS), "", *story(cluster)]


def story(cluster: SimulatedCluster) -> list[str]:
    """Return what happened, and when."""
    story = [(each.committed, f"S1 commits {each.name}") for each in created_by_s1(cluster) if each.committed]
    story += [(each.when, f"S1 creates {each.name} as entry {each.entry}") for each in created_by_s1(cluster)]
    story += [(event.when, "S1 steps down") for event in cluster.stream.events(SteppedDown, "S1")]
    story += [(event.when, "S4 is elected") for event in cluster.stream.events(BecameLeader, "S4")]
    return [f"{when * 1000:5.0f} ms  {what}" for when, what in sorted(story, key=lambda each: each[0])]


FIGURE = Figure(
    "The timeline of a configuration change",
    "§6",
    play,
    "§6 from Fig. 11 on; raft_threads/membership.py from `begin_joint_consensus_if_caught_up` on.",
)
