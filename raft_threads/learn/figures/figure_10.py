"""Fig. 10: switching directly from one configuration to another is unsafe (§6); with C_old,new it is safe."""

from raft_threads import election, membership
from raft_threads.learn.figures.figure import FIVE, Figure, finish_the_instant, new_cluster
from raft_threads.learn.figures.timeline import configurations, draw_timeline, legend_of
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.state import Role

OLD = ("S1", "S2", "S3")


def play(player: Player) -> None:
    """Add two servers without C_old,new, then with it; each time, S1 and S5 start an election in the same term."""
    cluster = player.start(new_cluster(FIVE, bootstrap=OLD, checks=False), RULES["S6.1"].left_out())
    add_two_servers(cluster)
    player.show(
        "Without the rule: S3, the leader of term 1, switches directly to C_new",
        draw(cluster),
        "S4 and S5 use C_new. S1 and S2 do not have it yet, because servers cannot all switch at once.",
        [Stop(membership.append_configuration, "not configuration.is_joint")],
    )
    hold_elections(cluster)
    finish_the_instant(cluster)
    player.show(
        "Without the rule: two leaders in term 2",
        draw(cluster, votes(cluster)),
        "S1 and S2 are a majority of C_old. S3, S4 and S5 are a majority of C_new. No server has voted twice, and "
        "yet there are two leaders. They could commit different entries at the same index.",
        [Stop(election.handle_request_vote_reply, "reply.vote_granted"), Stop(election.become_leader)],
    )
    cluster = player.start(new_cluster(FIVE, bootstrap=OLD))
    add_two_servers(cluster)
    hold_elections(cluster)
    finish_the_instant(cluster)
    player.show(
        "With the rule: the same votes elect one leader in term 2",
        draw(cluster, votes(cluster)),
        "S3, S4 and S5 use C_old,new, so S5 needs a majority of C_new and a majority of C_old. It has the first, "
        "but only S3 of C_old. S1 and S2 still use C_old, and elect S1.",
        [
            Stop(membership.begin_joint_consensus_if_caught_up, "state.catch_up"),
            Stop(election.handle_request_vote_reply, "state.configuration.is_joint"),
        ],
    )


def add_two_servers(cluster: SimulatedCluster) -> None:
    """S3, the leader, begins to add S4 and S5; the new configuration reaches only those two."""
    cluster.elect("S3")
    cluster.wait_until_applied_everywhere(OLD)
    cluster.run_for(0.020)
    cluster.partition(("S1", "S2"), ("S3", "S4", "S5"))
    cluster.begin_change(*FIVE, via="S3")
    cluster.run_until(
        lambda: all("S5" in cluster.state(server).configuration for server in ("S4", "S5")),
        "S4 and S5 have the new configuration",
    )
    cluster.run_for(0.040)


def hold_elections(cluster: SimulatedCluster) -> None:
    """S5 starts an election and reaches S3 and S4; S1 starts one and reaches S2."""
    cluster.start_election("S5")
    cluster.run_for(0.020)
    cluster.start_election("S1")


def votes(cluster: SimulatedCluster) -> dict[str, str]:
    """Return what each server does in the elections of S1 and S5."""
    said = {}
    for server in FIVE:
        state = cluster.state(server)
        voters = ", ".join(each for each in FIVE if cluster.state(each).voted_for == server)
        candidacy = f"{state.role.value}, term {state.current_term}, votes of {voters}"
        said[server] = f"votes for {state.voted_for}" if state.role is Role.FOLLOWER else candidacy
    return said


def draw(cluster: SimulatedCluster, notes: dict[str, str] = {}) -> list[str]:
    """Return the figure: along the time, which configuration each server uses."""
    return [*legend_of(OLD, FIVE), "", *draw_timeline(configurations(cluster, notes), cluster.now, columns=33)]


FIGURE = Figure(
    "Switching directly from one configuration to another is unsafe",
    "§6",
    play,
    "§6 up to Fig. 11; `is_majority` in raft_threads/configuration.py, which counts the votes, and "
    "`begin_joint_consensus_if_caught_up` in raft_threads/membership.py.",
    "In the first half, the leader appends C_new where it should append C_old,new.",
)
