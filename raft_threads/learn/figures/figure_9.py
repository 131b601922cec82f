"""Fig. 9: a server that accepted a committed entry is also asked in every later election (§5.4.3)."""

from raft_threads import election, replication
from raft_threads.learn.figures.figure import FIVE, Figure, draw_logs, finish_the_instant, new_cluster
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.events import VoteDenied, VoteGranted


def play(player: Player) -> None:
    """S1 commits an entry of term T with S2 and S3. S5 starts an election without that entry, and later one with it."""
    cluster = player.start(new_cluster(FIVE))
    cluster.elect("S2")
    cluster.wait_until_applied_everywhere()
    cluster.elect("S1")
    cluster.connect_only("S1", "S2", "S3")
    cluster.replicate("S1", "S2", "S3")
    term_t = cluster.state("S1").current_term
    player.show(
        f"S1, the leader of term T = {term_t}, commits a new entry",
        draw_logs(cluster),
        "S1, S2 and S3 store entry 2, which is S1's no-op (§8). They are a majority, so S1 has committed it. S4 "
        "and S5 do not have it.",
        [Stop(replication.advance_commit_index, "index_stored_on_majority(state) == 2")],
    )
    cluster.connect_only("S3", "S4", "S5")
    cluster.start_election("S5")
    player.show(
        f"S5 asks S3 and S4 for their votes in term {cluster.state('S5').current_term}",
        draw_logs(cluster, answers(cluster)),
        "S1 and S2 are out of reach, so S5 needs both votes. But any two majorities have a server in common, and "
        f"here that is S3. S3 accepted the entry from term {term_t}, which is newer than the last entry of S5. So S3 "
        "denies its vote, and S5 is not elected.",
        [Stop(election.is_at_least_as_up_to_date, f"log.last_term == {term_t}")],
    )
    cluster.elect("S3")
    cluster.replicate("S3", "S4", "S5")
    cluster.run_for(0.5)  # until the requests that were lost have timed out: then S5 can ask all four again
    cluster.elect("S5")
    finish_the_instant(cluster)
    player.show(
        "S5 can only be elected once it has the entry",
        draw_logs(cluster, answers(cluster)),
        "S4 and S5 have elected S3, which has sent them its log. Now S3 votes for S5, as in the paper's figure, "
        f"in term U = {cluster.state('S5').current_term}. So every later leader has entry 2 (Leader Completeness, "
        "Fig. 3). S1 has heard nothing, and still thinks it is the leader.",
        [Stop(election.is_at_least_as_up_to_date, "log.last_index == last_log_index == 3")],
    )


def answers(cluster: SimulatedCluster) -> dict[str, str]:
    """Return how servers have answered S5 in its latest election."""
    term, events = cluster.state("S5").current_term, cluster.stream.events
    granted = {event.server: "votes for S5" for event in events(VoteGranted) if event.state.term == term}
    denied = {event.server: "denies S5 its vote" for event in events(VoteDenied) if event.state.term == term}
    return {**granted, **denied}


FIGURE = Figure(
    "A committed entry and a later election have a server in common",
    "§5.4.3",
    play,
    "§5.4.3; `grants_vote` in raft_threads/election.py.",
)
