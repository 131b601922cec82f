"""Fig. 13: InstallSnapshot, with the arguments as they were sent, and what receivers do with it (§7)."""

from raft_threads import compaction, election, state_machine
from raft_threads.learn.figures.figure import Figure, draw_with_state_machine, finish_the_instant, new_cluster
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import AppendEntries, InstallSnapshot, InstallSnapshotReply
from raft_threads.server.events.events import MessageSent, ReplyReceived, SteppedDown
from raft_threads.server.options import Options

SERVERS = ("S1", "S2", "S3")
SMALL_CHUNKS = Options(max_chunk_bytes=100)
_NEW_RUN = "This is a new run, so terms and logs have started over."


def play(player: Player) -> None:
    """Play three leaders that send a snapshot to S3, which does something different with it each time."""
    play_discard(player)
    play_retain(player)
    play_stale(player)


# Rules 2 to 5, 7 and 8


def play_discard(player: Player) -> None:
    """S3 was cut off as leader of term 1; S1 has gone on in term 2, and has compacted its log."""
    cluster = player.start(new_cluster(SERVERS, options=SMALL_CHUNKS))
    cluster.elect("S3")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("S3")
    cluster.replicate("S3", new="x=7 x=8")
    cluster.elect("S1")
    for key in ("x", "y", "z"):
        cluster.put(key, "9", via="S1")
    cluster.take_snapshot("S1")
    player.show(
        "S3 is disconnected, and S1 has compacted its log",
        draw(cluster),
        "S3 needs entry 2, which S1 has discarded. The entries that S3 has from index 2 on were never committed.",
        [Stop(compaction.discard_what_it_replaces)],
    )
    cluster.heal()
    wait_for_last_reply(cluster)
    player.show(
        "S1 sends its snapshot in chunks, and S3 discards its entire log",
        [*draw_chunks(cluster, 0), "", *draw(cluster)],
        "Each chunk begins where the one before ended (rules 2 to 4), and restarts the election timer of S3 like a "
        "heartbeat. After the last chunk S3 saves the snapshot (rule 5), discards its log (rule 7), and resets its "
        "state machine (rule 8). We added bytes_stored to the reply, so that a transfer can continue after a lost "
        "chunk.",
        [
            Stop(compaction.needs_snapshot, "state.next_index[peer] < state.log.first_index"),
            Stop(compaction.record_chunk),
            Stop(compaction.install_snapshot),
            Stop(compaction.record_reset),
        ],
    )


# Rule 6


def play_retain(player: Player) -> None:
    """S3 stores entries 3 and 4 from a late AppendEntries; S1 does not know it, and has compacted entry 3."""
    cluster = player.start(new_cluster(SERVERS, options=SMALL_CHUNKS))
    network = cluster.network
    cluster.elect("S1")
    cluster.put("x", "0", via="S1")
    cluster.wait_until_applied_everywhere()
    commit_one_of_two_entries(cluster)
    cluster.take_snapshot("S1")
    network.hold("S3", "S1")
    network.release("S1", "S3", len(network.held("S1", "S3")) - 1)
    cluster.run_until_log("S3", [1, 1, 1, 1])
    finish_the_instant(cluster)
    player.show(
        "S3 stores entry 3, but its reply is late, and S1 has compacted that entry",
        draw(cluster),
        f"{_NEW_RUN} S1 still believes that S3 lacks entry 3. So it is about to send a snapshot, although S3 has "
        "every entry.",
        [Stop(compaction.discard_what_it_replaces)],
    )
    mark = cluster.stream.mark()
    network.release("S1", "S3")
    cluster.run_until_event(MessageSent, lambda event: isinstance(event.message, InstallSnapshot))
    network.release("S3", "S1")
    wait_for_last_reply(cluster)
    player.show(
        "The snapshot describes a prefix of S3's log, and S3 retains the rest",
        [*draw_chunks(cluster, mark), "", *draw(cluster)],
        "S3's entry 3 has the snapshot's last included term, so the logs agree up to there, and S3 retains entry 4 "
        "(rule 6). S3 has acknowledged entry 4, so it must not discard it. S1 has not counted that late reply, but "
        "S3 can't know that.",
        [Stop(compaction.has_its_last_entry, "state.log.last_index == 4")],
    )


def commit_one_of_two_entries(cluster: SimulatedCluster) -> None:
    """S1 appends entries 3 and 4, and commits 3 with S2; an AppendEntries with both is on its way to S3."""
    network = cluster.network
    network.hold("S1", "S3")
    network.hold("S2", "S1")
    cluster.run_until(lambda: network.held("S1", "S3") and network.held("S2", "S1"), "two heartbeats are in flight")
    cluster.propose(state_machine.put_command("x", "1"), via="S1")
    cluster.run_for(0.3)  # so that S1 still waits for S2 when it gives up its heartbeat to S3
    network.release("S2", "S1", 0)
    cluster.run_until(lambda: network.held("S2", "S1"), "S2 stores entry 3, and replies")
    cluster.propose(state_machine.put_command("x", "2"), via="S1")

    def both_are_sent() -> bool:
        last = network.held("S1", "S3")[-1]
        return isinstance(last, AppendEntries) and len(last.entries) == 2

    cluster.run_until(both_are_sent, "S1 sends both entries to S3")
    network.release("S2", "S1", 0)
    cluster.reach("S1", last_applied=3)


# Rule 1


def play_stale(player: Player) -> None:
    """A chunk from S1 is late; when it arrives, S3 has voted for S2 in a newer term."""
    cluster = player.start(new_cluster(SERVERS, options=SMALL_CHUNKS))
    cluster.elect("S1")
    cluster.isolate("S3")
    for key in ("x", "y"):
        cluster.put(key, "9", via="S1")
    cluster.wait_until_applied_everywhere(["S1", "S2"])
    cluster.take_snapshot("S1")
    cluster.network.hold("S1", "S3", lambda message: isinstance(message, InstallSnapshot))
    cluster.heal()
    cluster.run_until(lambda: cluster.network.held("S1", "S3"), "the first chunk is on its way")
    cluster.connect_only("S2", "S3")
    cluster.elect("S2")
    cluster.replicate("S2", "S3")
    cluster.connect_only("S1", "S3")
    cluster.network.release("S1", "S3")
    cluster.run_until_event(SteppedDown, lambda event: event.server == "S1")
    player.show(
        "S3 rejects a chunk from a deposed leader",
        [*draw_chunks(cluster, 0), "", *draw(cluster)],
        f"{_NEW_RUN} The chunk is from term 1. S3 is in term 2, which S2 leads, so it replies immediately (rule 1). "
        "S1 discovers the newer term in the reply, and becomes a follower.",
        [
            Stop(election.is_stale, "term < state.current_term"),
            Stop(compaction.handle_install_snapshot_reply, "reply.term > state.current_term"),
        ],
    )


def wait_for_last_reply(cluster: SimulatedCluster) -> None:
    """Wait until S1 knows that S3 has the whole snapshot, and S3's state machine has it, too."""

    def ends_a_transfer(event: ReplyReceived) -> bool:
        return isinstance(event.reply, InstallSnapshotReply) and event.reply.bytes_stored is None

    last = cluster.run_until_event(ReplyReceived, ends_a_transfer).message
    assert isinstance(last, InstallSnapshot)
    cluster.reach("S3", last_applied=last.last_included_index)


def draw(cluster: SimulatedCluster) -> list[str]:
    """Return all logs, and what the state machine of S3 holds."""
    return draw_with_state_machine(cluster, "S3")


def draw_chunks(cluster: SimulatedCluster, mark: int) -> list[str]:
    """Return the box of the figure, with a column for each chunk that S1 has sent to S3 since `mark`, and the reply."""
    columns = [["InstallSnapshot RPC", "  term", "  leaderId", "  lastIncludedIndex", "  lastIncludedTerm", "  offset"]]
    columns[0] += ["  data[]", "  done", "Results", "  term", "  bytes_stored"]
    for event in cluster.stream.events(ReplyReceived, "S1", mark):
        chunk, reply = event.message, event.reply
        if isinstance(chunk, InstallSnapshot) and isinstance(reply, InstallSnapshotReply):
            sent = [chunk.term, chunk.leader_id, chunk.last_included_index, chunk.last_included_term, chunk.offset]
            sent += [f"{len(chunk.data)} bytes", str(chunk.done).lower()]
            stored = "all" if reply.bytes_stored is None else reply.bytes_stored
            columns.append([f"chunk {len(columns)}", *map(str, sent), "", str(reply.term), str(stored)])
    return [
        "".join(f"{cell:<{12 if place else 21}}" for place, cell in enumerate(row)).rstrip() for row in zip(*columns)
    ]


FIGURE = Figure(
    "InstallSnapshot: a leader sends its snapshot in chunks",
    "§7",
    play,
    "§7 from Fig. 13 on; raft_threads/compaction.py, raft_threads/server/snapshot_transfer.py.",
    is_about_logs=True,
)
