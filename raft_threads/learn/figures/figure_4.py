"""Fig. 4: server states, and the transitions between them as they happen (§5.1)."""

from collections import Counter
from typing import NamedTuple

from raft_threads import election, replication
from raft_threads.learn.figures.figure import Figure, finish_the_instant
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.timings import PAPER
from raft_threads.server.events.events import BecameCandidate, BecameLeader, Event, Restarted, SteppedDown
from raft_threads.state import Role

SERVERS = ("S1", "S2", "S3")
FOLLOWER, CANDIDATE, LEADER = Role.FOLLOWER, Role.CANDIDATE, Role.LEADER

# The arrows of the figure: from which state (None: from nothing) to which, and the text beside each.
ARROWS = {
    (None, FOLLOWER): "starts up",
    (FOLLOWER, CANDIDATE): "times out, starts election",
    (CANDIDATE, CANDIDATE): "times out, new election",
    (CANDIDATE, LEADER): "receives votes from majority of servers",
    (CANDIDATE, FOLLOWER): "discovers current leader or new term",
    (LEADER, FOLLOWER): "discovers server with higher term",
}
# The numbers of the arrows are their positions above.
DIAGRAM = """\
  starts up                    times out,
   {0:^5}                    new election
     |                         {2:^9}
     |                         .-------.
     v         times out,      v       |     receives votes from
+----------+ starts election +-----------+ majority of servers +--------+
|          | {1:-^14}> |           | {3:-^18}> |        |
| follower |                 | candidate |                     | leader |
|          | <{4:-^14} |           |                     |        |
+----------+    discovers    +-----------+                     +--------+
     ^       current leader                                         |
     |        or new term                                           |
     '{5:-^62}'
                   discovers server with higher term"""
LEGEND = "The number on an arrow says how often that transition happened."


class Transition(NamedTuple):
    """One arrow taken: when (seconds), by which server, which arrow, and the server's term."""

    when: float
    server: str
    arrow: tuple[Role | None, Role]
    term: int


def play(player: Player) -> None:
    """Play an election, a server that is cut off and holds elections, and what its newer term does to the others."""
    cluster = player.start(SimulatedCluster(SERVERS, timing=PAPER))
    leader = cluster.wait_for_leader()
    finish_the_instant(cluster)
    player.show(
        f"The servers start, and {leader} is elected",
        draw(cluster, 0),
        "Every server starts as a follower. When a follower's election timeout elapses, it becomes a candidate; "
        "with votes from a majority it becomes leader.",
        [Stop(election.begin_election), Stop(election.become_leader)],
    )
    drawn = len(transitions(cluster))
    lonely = next(server for server in SERVERS if server != leader)
    cluster.isolate(lonely)
    cluster.put("x", "1", via=leader)
    cluster.run_until(
        lambda: len(cluster.stream.events(BecameCandidate, lonely)) == 3, f"{lonely} begins three elections"
    )
    finish_the_instant(cluster)
    player.show(
        f"{lonely} is disconnected, and starts one election after another",
        draw(cluster, drawn),
        "No server answers it. Each time its election timeout elapses, it starts a new election, in a newer term.",
        [Stop(election.begin_election, "state.role is Role.CANDIDATE")],
    )
    drawn, term = len(transitions(cluster)), cluster.state(lonely).current_term
    cluster.heal()
    cluster.run_until(lambda: there_is_a_leader_after(cluster, term), "there is a leader of a newer term")
    finish_the_instant(cluster)
    player.show(
        f"{lonely} is connected again, and the others discover its newer term",
        draw(cluster, drawn),
        f"{leader} was a healthy leader. It steps down anyway, because a newer term wins. So the cluster "
        f"needs another election, which {cluster.state(lonely).leader_id} wins. A candidate becomes a follower when it "
        "discovers a newer term, or a leader of its own term.",
        [
            Stop(election.adopt_newer_term, "term > state.current_term and state.votes"),
            Stop(replication.recognize_leader),
        ],
    )


def there_is_a_leader_after(cluster: SimulatedCluster, term: int) -> bool:
    """Return whether all servers are in one term after `term`, and know its leader."""
    known = {(cluster.state(server).current_term, cluster.state(server).leader_id) for server in SERVERS}
    return len(known) == 1 and all(newer > term and leader is not None for newer, leader in known)


def transitions(cluster: SimulatedCluster) -> list[Transition]:
    """Return all transitions so far."""
    roles: dict[str, Role] = {}
    found = []
    for event in cluster.stream.events(Event):
        if isinstance(event, (Restarted, BecameCandidate, BecameLeader, SteppedDown)):
            arrow = (roles.get(event.server), event.state.role)
            roles[event.server] = event.state.role
            found.append(Transition(event.when, event.server, arrow, event.state.term))
    return found


def draw(cluster: SimulatedCluster, drawn: int) -> list[str]:
    """Return the figure, with how often each arrow was taken; below, the transitions that were not `drawn` before."""
    taken = transitions(cluster)
    counts = Counter(each.arrow for each in taken)
    diagram = DIAGRAM.format(*(f" {counts[arrow]} " for arrow in ARROWS))
    news = [
        f"{each.when * 1000:5.0f} ms  {each.server} {ARROWS[each.arrow]}: {each.arrow[1].value}, term {each.term}"
        for each in taken[drawn:]
    ]
    return [*(line.rstrip() for line in diagram.splitlines()), "", LEGEND, "", *news]


FIGURE = Figure(
    "Server states",
    "§5.1",
    play,
    "§5.1, §5.2; raft_threads/election.py. Its `become_follower` is every arrow to the left.",
)
