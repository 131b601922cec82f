"""Fig. 6: logs of entries with terms, indexes and commands, and how far they are committed (§5.3)."""

from raft_threads import replication
from raft_threads.learn.figures.figure import FIVE, NO_OP_LEFT_OUT, Figure, draw_logs, new_cluster, without_the_no_op
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster


def play(player: Player) -> None:
    """Play three terms, in which some followers are cut off for a while; then let the leader reach one of them."""
    cluster = player.start(new_cluster(FIVE), without_the_no_op())
    play_terms_1_and_2(cluster)
    play_term_3(cluster)
    player.show(
        "The logs of the figure",
        draw(cluster),
        "S1 leads. S1, S3 and S5 store entry 7. That is three of five servers, so S1 has committed it and all entries "
        "before it. Only two servers store entry 8, so it is not committed yet. S2 and S4 are behind, and the "
        "leader does not wait for them.",
        [
            Stop(replication.append_command),
            Stop(replication.advance_commit_index, "index_stored_on_majority(state) == 7"),
        ],
    )
    cluster.connect_only("S1", "S3", "S5")
    cluster.reach("S1", "S3", "S5", last_applied=8)
    player.show(
        "What comes next: the leader reaches S5 again",
        draw(cluster),
        "S5 is the third server that stores entry 8, so the leader commits it. From now on, no server can be "
        "elected without that entry. Each server applies committed entries to its state machine, in log order.",
        [
            Stop(replication.record_match, "peer == 'S5' and index == 8"),
            Stop(replication.entries_to_apply, "state.commit_index == 8"),
        ],
    )


def play_terms_1_and_2(cluster: SimulatedCluster) -> None:
    """S1 leads term 1, and S4 is cut off after two entries. S3 leads term 2 with one entry."""
    cluster.elect("S1")
    cluster.replicate("S1", "S2", "S3", "S4", "S5", new="x=3 y=1")
    cluster.connect_only("S1", "S2", "S3", "S5")
    cluster.replicate("S1", "S2", "S3", "S5", new="y=9")
    cluster.elect("S3")
    cluster.replicate("S3", "S1", "S2", "S5", new="x=2")


def play_term_3(cluster: SimulatedCluster) -> None:
    """S1 leads again: its first entry reaches S2, S3 and S5, the next two only S3 and S5, and the last one only S3."""
    cluster.elect("S1")
    cluster.replicate("S1", "S2", "S3", "S5", new="x=0")
    cluster.connect_only("S1", "S3", "S5")
    cluster.replicate("S1", "S3", "S5", new="y=7 x=5")
    cluster.reach("S1", "S3", "S5", last_applied=7)
    cluster.connect_only("S1", "S3")
    cluster.replicate("S1", "S3", new="x=4")


def draw(cluster: SimulatedCluster) -> list[str]:
    """Return the figure."""
    return draw_logs(cluster, titles={server: f"{server} {cluster.state(server).role.value}" for server in FIVE})


FIGURE = Figure(
    "Logs: entries with terms, indexes and commands",
    "§5.3",
    play,
    "§5.3; raft_threads/log.py, and the rules for leaders in raft_threads/replication.py.",
    NO_OP_LEFT_OUT,
    is_about_logs=True,
)
