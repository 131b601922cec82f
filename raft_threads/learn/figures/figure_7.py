"""Fig. 7: followers' logs when a leader comes to power, each the result of elections and crashes (§5.3).

The paper says how the log of (f) may have come about. The other five can come about as well; this is one way.
"""

from raft_threads import election, replication
from raft_threads.learn.figures.figure import (
    NO_OP_LEFT_OUT,
    Figure,
    annotated,
    draw_logs,
    finish_the_instant,
    new_cluster,
    without_the_no_op,
)
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.server.events.events import EntriesDeleted, ReplyReceived
from raft_threads.server.events.sentences import range_text
from raft_threads.state import Role

# Seven servers: the leader of term 8, which is a follower in most terms before, and (a) to (f).
LEADER = "L"
FOLLOWERS = ("a", "b", "c", "d", "e", "f")
SERVERS = (LEADER, *FOLLOWERS)
REFUSED = ("accepted", "rejected once", "rejected twice")


def play(player: Player) -> None:
    """Play seven terms, the election of term 8, and what its leader does with the followers' logs."""
    stops = [Stop(election.begin_election), Stop(replication.append_new_entries, "entries")]
    cluster = player.start(new_cluster(SERVERS), without_the_no_op())
    play_terms_1_to_3(cluster)
    player.show(
        "How it happened: terms 1 to 3",
        draw(cluster),
        "L is the paper's top row: the server that will lead term 8. In term 1 all logs are the same. (f) leads term "
        "2, appends three commands, and crashes before it has sent them to another server. It restarts, leads term 3, "
        "appends five more, and crashes again.",
        stops,
    )
    play_term_4(cluster)
    player.show(
        "How it happened: term 4",
        draw(cluster),
        "(e) leads. It sends its first command to all but (f), and its second to all but (b) and (f). It crashes "
        "before it can send the last two.",
        stops,
    )
    play_terms_5_to_7(cluster)
    player.show(
        "How it happened: terms 5 to 7",
        draw(cluster),
        "L leads term 5, (c) leads term 6, and (d) leads term 7. Each sends only some of its "
        "entries to the others before it crashes or another server is elected.",
        stops,
    )
    elect_leader_of_term_8(cluster)
    finish_the_instant(cluster)
    player.show(
        "The figure: L comes to power in term 8",
        draw(cluster, annotated(player, votes(cluster))),
        "(a) and (b) are missing entries, (c) and (d) have extra ones, and (e) and (f) both. L does not know that "
        "yet, so its nextIndex is 11 for each of them. (c) and (d) denied L their votes, because their logs are more "
        "up-to-date (§5.4.1), but five votes of seven are enough.",
        [Stop(election.is_at_least_as_up_to_date, "log.last_term > last_log_term"), Stop(election.become_leader)],
    )
    wait_until_logs_match(cluster)
    notes = {follower: _rejected(count) for follower, count in refusals(cluster).items()}
    player.show(
        "The repair: L finds where each log agrees with its own",
        draw(cluster, annotated(player, notes)),
        "L's first AppendEntries checks for entry 10 from term 6. (a), (b) and (e) had no entry 10, and (f) had one "
        f"from term 3, so they rejected it. {_way_back(cluster)} The extra entries of (c) and (d) conflict with "
        "nothing yet, so they stay for now.",
        [
            Stop(replication.refusal_with_conflict),
            Stop(replication.index_to_try_next),
            Stop(replication.delete_conflicting_entries, "first_conflict(log, entries)"),
        ],
    )
    cluster.replicate(LEADER, *FOLLOWERS, new="x=8")
    player.show(
        "L appends an entry from its own term",
        draw(cluster, annotated(player, deletions(cluster))),
        "The first command of term 8 gets index 11. It conflicts with the extra entries of (c) and (d), so they "
        "delete those, and all logs are the same. L itself has deleted nothing; a leader never does "
        "(Leader Append-Only, Fig. 3).",
        [Stop(replication.delete_conflicting_entries, "first_conflict(log, entries) == 11")],
    )


def play_terms_1_to_3(cluster: SimulatedCluster) -> None:
    """All servers get three entries; then (f) leads terms 2 and 3 alone, with a crash in between."""
    cluster.elect(LEADER)
    cluster.replicate(LEADER, *FOLLOWERS, new="x=1 x=1 x=1")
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
    cluster.connect_only(LEADER, "a", "b", "c", "d", "e")
    cluster.elect("e")
    cluster.replicate("e", LEADER, "a", "b", "c", "d", new="x=1")
    cluster.connect_only(LEADER, "a", "c", "d", "e")
    cluster.replicate("e", LEADER, "a", "c", "d", new="x=1")
    cluster.isolate("e")
    cluster.replicate("e", new="x=1 x=1")
    cluster.crash("e")


def play_terms_5_to_7(cluster: SimulatedCluster) -> None:
    """The leader of term 8 leads term 5 as well; (c) leads term 6, (d) term 7."""
    cluster.connect_only(LEADER, "a", "b", "c", "d")
    cluster.elect(LEADER)
    cluster.connect_only(LEADER, "a", "c", "d")
    cluster.replicate(LEADER, "a", "c", "d", new="x=1 x=1")
    cluster.elect("c")
    cluster.replicate("c", LEADER, "a", "d", new="x=1 x=1")
    cluster.connect_only(LEADER, "c", "d")
    cluster.replicate("c", LEADER, "d", new="x=1")
    cluster.isolate("c")
    cluster.replicate("c", new="x=1")
    cluster.crash("c")
    cluster.connect_only(LEADER, "a", "b", "d")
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
    cluster.elect(LEADER)


def wait_until_logs_match(cluster: SimulatedCluster) -> None:
    """Wait until the leader knows that all followers have the entries of its log."""
    leader = cluster.state(LEADER)
    cluster.run_until(
        lambda: all(leader.match_index[follower] == leader.log.last_index for follower in FOLLOWERS),
        "all followers have the leader's log",
    )


def draw(cluster: SimulatedCluster, notes: dict[str, str] = {}) -> list[str]:
    """Return the figure: the leader's log at the top, and `notes` beside the others."""
    leader = cluster.state(LEADER)
    down = {server: "is down" for server in SERVERS if server not in cluster.running}
    leads = {LEADER: f"leads term {leader.current_term}" if leader.role is Role.LEADER else "leads later"}
    titles = {LEADER: LEADER, **{follower: f"({follower})" for follower in FOLLOWERS}}
    return draw_logs(cluster, {**down, **leads, **notes}, titles, terms_only=True)


def votes(cluster: SimulatedCluster) -> dict[str, str]:
    """Return which followers have voted for the leader."""
    voted = {follower: cluster.state(follower).voted_for == LEADER for follower in FOLLOWERS}
    return {follower: "voted for L" if yes else "denied its vote" for follower, yes in voted.items()}


def refusals(cluster: SimulatedCluster) -> dict[str, int]:
    """Return how often each follower has refused an AppendEntries of term 8."""
    return {follower: len(_rejected_indexes(cluster, follower)) for follower in FOLLOWERS}


def _rejected_indexes(cluster: SimulatedCluster, follower: str) -> list[int]:
    """Return the prev_log_index of each AppendEntries of term 8 that `follower` has rejected."""
    return [
        event.message.prev_log_index
        for event in cluster.stream.events(ReplyReceived, LEADER)
        if (event.peer, event.state.term) == (follower, 8) and isinstance(event.message, AppendEntries)
        if isinstance(event.reply, AppendEntriesReply) and not event.reply.success
    ]


def _way_back(cluster: SimulatedCluster) -> str:
    """Return how L has gone back in the logs of (e) and (f). A learner's leader may do it in any way."""
    rejected = (_rejected_indexes(cluster, "e"), _rejected_indexes(cluster, "f"))
    if rejected == ([10, 7], [10, 6]):
        return (
            "After each rejection L went back (§5.3). Where a log was too short, L went straight to its end. "
            "For (f), L went back a whole term at a time."
        )
    if rejected == ([10, 9, 8, 7, 6], [10, 9, 8, 7, 6, 5, 4]):
        return "After each rejection L went back, one entry at a time (§5.3)."
    return "After each rejection L went back (§5.3)."


def _rejected(count: int) -> str:
    return REFUSED[count] if count < len(REFUSED) else f"rejected {count} times"


def deletions(cluster: SimulatedCluster) -> dict[str, str]:
    """Return which entries each follower has deleted in term 8."""
    return {
        event.server: f"deleted {range_text(event.first_index, event.last_index)}"
        for event in cluster.stream.events(EntriesDeleted)
        if event.state.term == 8
    }


FIGURE = Figure(
    "What followers' logs may look like when a leader comes to power",
    "§5.3",
    play,
    "§5.3 from Fig. 7 on; raft_threads/replication.py, `back_up_next_index` and what it calls.",
    NO_OP_LEFT_OUT,
    is_about_logs=True,
)
