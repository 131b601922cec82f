"""Fig. 8: why a leader does not commit an entry of an earlier term by counting replicas (§5.4.2).

Each `play_...` plays one picture. tests/cluster/test_figure_8_on_servers.py steps through them in a debugger, too.
"""

import random

from raft_threads import election, replication
from raft_threads.learn.figures.figure import (
    FIVE,
    NO_OP_LEFT_OUT,
    Figure,
    annotated,
    draw_logs,
    draw_with_state_machine,
    new_cluster,
    without_the_no_op,
)
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.policies import CALM, Policy
from raft_threads.server.options import Options

# An AppendEntries carries one entry, so that an older one can arrive alone.
ONE_ENTRY = Options(max_entries_per_message=1)


def play(player: Player) -> None:
    """Play (a) to (c) and then (d); and once more (a) to (c) and then (e)."""
    cluster = player.start(new_cluster(FIVE, options=ONE_ENTRY), without_the_no_op())
    play_a(cluster)
    player.show(
        "(a) S1 leads term 2, and has replicated entry 2 only to S2",
        draw_logs(cluster),
        "Entry 1 is committed. Entry 2 (x=2) is not, because only two of five servers store it.",
        [Stop(replication.append_new_entries, "entries")],
    )
    play_b(cluster)
    player.show(
        "(b) S1 has crashed; S5 leads term 3, and appends another entry 2",
        draw_logs(cluster),
        "S3, S4 and S5 could elect S5 because none of them has S1's entry. S5 has not replicated its own entry yet.",
        [Stop(election.is_at_least_as_up_to_date, "log.last_index == 1")],
    )
    keep_links_valid(cluster)
    play_c(cluster)
    player.show(
        "(c) S5 has crashed; S1 leads term 4, and continues replication",
        draw_with_state_machine(cluster, "S1"),
        "Entry 2 (x=2) is on three of five servers, but S1 must not commit it. The entry dates from term 2, and S5 "
        "holds one from term 3, so S5 could still win an election and overwrite it. S1's state machine is empty "
        "because S1 has restarted, and has not committed anything since. Next comes (d) or (e).",
        [Stop(replication.append_new_entries, "entries and log.last_index == 1")],
    )
    play_d(cluster)
    player.show(
        "(d) S1 crashed before it could replicate entry 3; S5 leads term 5",
        draw_logs(cluster),
        "S2, S3 and S4 voted for S5, because its last entry (term 3) is newer than theirs. S5 has overwritten x=2 "
        "everywhere, although a majority stored it, so S1 was right not to commit it. Now all five store x=3. S5 must "
        "not commit that yet either, because the entry dates from term 3, not from term 5.",
        [
            Stop(election.is_at_least_as_up_to_date, "log.last_term == 2"),
            Stop(replication.delete_conflicting_entries, "first_conflict(log, entries)"),
        ],
    )
    cluster = player.start(new_cluster(FIVE, options=ONE_ENTRY), without_the_no_op())
    play_a(cluster)
    play_b(cluster)
    keep_links_valid(cluster)
    play_c(cluster)
    play_e(cluster)
    player.show(
        "(e) instead of (d): S1 replicates entry 3, from its own term, on a majority",
        draw_logs(cluster),
        "Entry 3 dates from the current term, so S1 may commit it by counting replicas. That also commits all "
        "entries before it, including x=2.",
        [Stop(replication.advance_commit_index, "index_stored_on_majority(state) == 3")],
    )
    play_after_e(cluster)
    votes = {voter: "votes for S5" if yes else "denies its vote" for voter, yes in cluster.state("S5").votes.items()}
    player.show(
        "After (e): S1 crashes, and S5 cannot win an election",
        draw_logs(cluster, annotated(player, votes)),
        "The logs of S2 and S3 end in term 4, but S5's log ends in term 3. So only S4 votes for S5. S2 and S3 deny "
        "their votes as long as S5 lacks x=2, so x=2 can never be overwritten.",
        [Stop(election.grants_vote, "state.log.last_term == request.term - 1")],
    )


def keep_links_valid(cluster: SimulatedCluster) -> None:
    """Choose the order of threads that are ready at the same time.

    Any order shows the figure. But links to the lab name a time, and expect each scene where this order has it.
    """
    cluster.scheduler.policy = Policy(CALM, random.Random(3))


def play_a(cluster: SimulatedCluster) -> None:
    """S1 is leader and partially replicates the log entry at index 2."""
    cluster.elect("S2")
    cluster.replicate("S2", *FIVE, new="x=1")
    cluster.wait_until_applied_everywhere()
    cluster.elect("S1")
    cluster.connect_only("S1", "S2")
    cluster.replicate("S1", "S2", new="x=2")


def play_b(cluster: SimulatedCluster) -> None:
    """S1 crashes; S5 is elected with votes from S3, S4 and itself, and accepts a different entry at index 2."""
    cluster.crash("S1")
    cluster.connect_only("S3", "S4", "S5")
    cluster.elect("S5")
    cluster.isolate("S5")
    cluster.replicate("S5", new="x=3")


def play_c(cluster: SimulatedCluster) -> None:
    """S5 crashes; S1 restarts, is elected leader, and continues replication; then it appends an entry of term 4."""
    cluster.crash("S5")
    cluster.restart("S1")
    cluster.connect_only("S1", "S2", "S3")
    cluster.elect("S1")
    cluster.replicate("S1", "S2", "S3")
    cluster.isolate("S1")
    cluster.replicate("S1", new="x=4")


def play_d(cluster: SimulatedCluster) -> None:
    """S1 crashes; S5 is elected with votes from S2, S3 and S4, and overwrites the entry of term 2."""
    cluster.crash("S1")
    cluster.restart("S5")
    cluster.connect_only("S2", "S3", "S4", "S5")
    cluster.elect("S5")
    cluster.restart("S1")
    cluster.heal()
    cluster.replicate("S5", "S1", "S2", "S3", "S4")


def play_e(cluster: SimulatedCluster) -> None:
    """S1 replicates an entry from its current term on a majority of the servers before it crashes."""
    cluster.connect_only("S1", "S2", "S3")
    cluster.replicate("S1", "S2", "S3")
    cluster.reach("S1", "S2", "S3", last_applied=3)
    cluster.isolate("S1")


def play_after_e(cluster: SimulatedCluster) -> None:
    """S1 crashes, and S5 starts elections."""
    cluster.crash("S1")
    cluster.restart("S5")
    cluster.connect_only("S2", "S3", "S4", "S5")
    # S2 and S3 have already voted in term 4. After half a second, S5 stops waiting for S1, and can ask all four again.
    cluster.start_election("S5", seconds=0.5)
    cluster.start_election("S5")


FIGURE = Figure(
    "Why a leader does not commit entries of earlier terms by counting replicas",
    "§5.4.2",
    play,
    "§5.4.2; `advance_commit_index` in raft_threads/replication.py. docs/debugging.md steps through it.",
    NO_OP_LEFT_OUT,
    is_about_logs=True,
)
