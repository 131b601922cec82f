"""Fig. 7: followers' logs when a leader comes to power, each the result of elections and crashes (§5.3).

The paper says how the log of (f) may have come about. The other five can come about as well; this is one way.
"""

from __future__ import annotations

from collections import Counter

from raft_threads import election, replication
from raft_threads.learn.figures.figure import (
    NO_OP_LEFT_OUT,
    Figure,
    draw_logs,
    finish_the_instant,
    without_the_no_op,
)
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import AppendEntriesReply
from raft_threads.server.events.events import EntriesDeleted, ReplyReceived
from raft_threads.state import Role

# Seven servers: the leader of term 8 and the followers (a) to (f).
FOLLOWERS = ("a", "b", "c", "d", "e", "f")
SERVERS = ("leader", *FOLLOWERS)
REFUSED = ("never refused", "refused once", "refused twice")


def play(player: Player) -> None:
    """Play seven terms, the election of term 8, and what its leader does with the followers' logs."""
    stops = [Stop(election.begin_election), Stop(replication.append_new_entries, "entries")]
    cluster = player.start(SimulatedCluster(SERVERS), without_the_no_op())
    play_terms_1_to_3(cluster)
    player.show(
        "How it came about: terms 1 to 3",
        draw(cluster),
        "In term 1 all logs are the same. (f) leads term 2, appends three commands, and crashes before it has sent "
        "them to another server. It restarts, leads term 3, appends five more, and crashes again.",
        stops,
    )
    play_term_4(cluster)
    player.show(
        "How it came about: term 4",
        draw(cluster),
        "(e) leads. It sends its first command to all but (f), and its second to all but (b) and (f). The last two "
        "do not leave (e) before it crashes.",
        stops,
    )
    play_terms_5_to_7(cluster)
    player.show(
        "How it came about: terms 5 to 7",
        draw(cluster),
        "The leader at the top leads term 5, (c) leads term 6, (d) leads term 7. Each sends only some of its "
        "entries to the others before it crashes or another server is elected.",
        stops,
    )
    elect_leader_of_term_8(cluster)
    finish_the_instant(cluster)
    player.show(
        "The figure: the leader of term 8 comes to power",
        draw(cluster, votes(cluster)),
        "(a) and (b) miss entries, (c) and (d) have extra ones, (e) and (f) both. The leader does not know that: "
        "its next_index is 11 for each of them. (c) and (d) denied it their votes, since their logs are more "
        "up-to-date than its own (§5.4.1). It has five votes: its own, and those of the other four.",
        [Stop(election.is_at_least_as_up_to_date, "log.last_term > last_log_term"), Stop(election.become_leader)],
    )
    wait_until_logs_match(cluster)
    player.show(
        "What the leader does: it finds where each log agrees with its own",
        draw(cluster, {follower: REFUSED[count] for follower, count in refusals(cluster).items()}),
        "A follower refuses AppendEntries once if it misses the entry before the new ones, and once for each term "
        "in which its log conflicts: the leader goes back by a whole term (§5.3, last page). The extra entries of "
        "(c) and (d) conflict with nothing yet, so they stay for now.",
        [
            Stop(replication.refusal_with_conflict),
            Stop(replication.index_to_try_next),
            Stop(replication.delete_conflicting_entries, "first_conflict(log, entries)"),
        ],
    )
    cluster.replicate("leader", *FOLLOWERS, new="x=8")
    player.show(
        "What the leader does: it appends an entry of its own term",
        draw(cluster, deletions(cluster)),
        "The first command of term 8 gets index 11. It conflicts with the extra entries of (c) and (d), so these "
        "are deleted, and all logs are the same. The leader itself has deleted nothing; a leader never does "
        "(Leader Append-Only, Fig. 3).",
        [Stop(replication.delete_conflicting_entries, "first_conflict(log, entries) == 11")],
    )


def play_terms_1_to_3(cluster: SimulatedCluster) -> None:
    """All servers get three entries; then (f) leads terms 2 and 3 alone, with a crash in between."""
    cluster.elect("leader")
    cluster.replicate("leader", *FOLLOWERS, new="x=1 x=1 x=1")
    for entries in (3, 5):
        if "f" not in cluster.running:
            cluster.heal()
            cluster.restart("f")
        cluster.elect("f")
        cluster.isolate("f")
        cluster.replicate("f", new="x=1 " * entries)
        cluster.crash("f")


def play_term_4(cluster: SimulatedCluster) -> None:
    """(e) leads, and reaches fewer and fewer servers."""
    cluster.connect_only("leader", "a", "b", "c", "d", "e")
    cluster.elect("e")
    cluster.replicate("e", "leader", "a", "b", "c", "d", new="x=1")
    cluster.connect_only("leader", "a", "c", "d", "e")
    cluster.replicate("e", "leader", "a", "c", "d", new="x=1")
    cluster.isolate("e")
    cluster.replicate("e", new="x=1 x=1")
    cluster.crash("e")


def play_terms_5_to_7(cluster: SimulatedCluster) -> None:
    """The leader of term 8 leads term 5 as well; (c) leads term 6, (d) term 7."""
    cluster.connect_only("leader", "a", "b", "c", "d")
    cluster.elect("leader")
    cluster.connect_only("leader", "a", "c", "d")
    cluster.replicate("leader", "a", "c", "d", new="x=1 x=1")
    cluster.elect("c")
    cluster.replicate("c", "leader", "a", "d", new="x=1 x=1")
    cluster.connect_only("leader", "c", "d")
    cluster.replicate("c", "leader", "d", new="x=1")
    cluster.isolate("c")
    cluster.replicate("c", new="x=1")
    cluster.crash("c")
    cluster.connect_only("leader", "a", "b", "d")
    cluster.elect("d")
    cluster.isolate("d")
    cluster.replicate("d", new="x=1 x=1")
    cluster.crash("d")


def elect_leader_of_term_8(cluster: SimulatedCluster) -> None:
    """Restart all servers that are down, and have the leader of the figure elected."""
    for server in ("c", "d", "e", "f"):
        cluster.restart(server)
    cluster.heal()
    cluster.run_for(1.0)  # until requests that were lost have timed out
    cluster.elect("leader")


def wait_until_logs_match(cluster: SimulatedCluster) -> None:
    """Wait until the leader knows that all followers have the entries of its log."""
    leader = cluster.state("leader")
    cluster.run_until(
        lambda: all(leader.match_index[follower] == leader.log.last_index for follower in FOLLOWERS),
        "all followers have the leader's log",
    )


def draw(cluster: SimulatedCluster, notes: dict[str, str] = {}) -> list[str]:
    """Return the figure: the leader's log at the top, and `notes` beside the others."""
    leader = cluster.state("leader")
    down = {server: "is down" for server in SERVERS if server not in cluster.running}
    leads = {"leader": f"leads term {leader.current_term}" if leader.role is Role.LEADER else "leads later"}
    titles = {"leader": "leader", **{follower: f"({follower})" for follower in FOLLOWERS}}
    return draw_logs(cluster, {**down, **leads, **notes}, titles, terms_only=True)


def votes(cluster: SimulatedCluster) -> dict[str, str]:
    """Return which followers have voted for the leader."""
    voted = {follower: cluster.state(follower).voted_for == "leader" for follower in FOLLOWERS}
    return {follower: "voted for it" if yes else "denied its vote" for follower, yes in voted.items()}


def refusals(cluster: SimulatedCluster) -> dict[str, int]:
    """Return how often each follower has refused an AppendEntries of term 8."""
    counts = Counter(
        event.peer
        for event in cluster.stream.events(ReplyReceived, "leader")
        if event.state.term == 8 and isinstance(event.reply, AppendEntriesReply) and not event.reply.success
    )
    return {follower: counts[follower] for follower in FOLLOWERS}


def deletions(cluster: SimulatedCluster) -> dict[str, str]:
    """Return which entries each follower has deleted in term 8."""
    return {
        event.server: f"deleted {event.first_index} to {event.last_index}"
        for event in cluster.stream.events(EntriesDeleted)
        if event.state.term == 8
    }


FIGURE = Figure(
    "What followers' logs may look like when a leader comes to power",
    "§5.3",
    play,
    "§5.3 from Fig. 7 on; raft_threads/replication.py, `back_up_next_index` and what it calls.",
    NO_OP_LEFT_OUT,
)
