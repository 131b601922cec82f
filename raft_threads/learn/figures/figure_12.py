"""Fig. 12: a server replaces the committed entries in its log with a snapshot (§7)."""

import io

from raft_threads import compaction, state_machine
from raft_threads.learn.figures.figure import (
    NO_OP_LEFT_OUT,
    Figure,
    draw_logs,
    draw_with_state_machine,
    items_of,
    new_cluster,
    without_the_no_op,
)
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.entry_text import configuration_text
from raft_threads.server.storage.snapshot_format import read_metadata

# Each scene has a time of its own (seconds).
PAUSE = 0.010


def play(player: Player) -> None:
    """S1 has seven entries, five of them committed, and takes a snapshot; then it crashes and starts from that."""
    cluster = player.start(new_cluster(("S1", "S2", "S3")), without_the_no_op())
    play_three_terms(cluster)
    player.show(
        "Before: S1 has seven entries, of which five are committed",
        draw_with_state_machine(cluster, "S1"),
        "S1 leads, but is disconnected, so entries 6 and 7 have not reached the others. It has applied the "
        "five committed entries to its state machine.",
        [Stop(compaction.snapshot_is_due)],
    )
    cluster.take_snapshot("S1")
    cluster.run_for(PAUSE)
    player.show(
        "After: a snapshot has replaced entries 1 to 5 of S1",
        [*draw_logs(cluster), "", *draw_snapshot(cluster)],
        "The snapshot does not hold values that were overwritten. The consistency check for entry 6 needs the last "
        "included index and term: 5 and 3. The snapshot also holds the latest configuration up to there (§7). "
        "S1 discarded the entries only once the snapshot was safely on disk.",
        [Stop(compaction.snapshot_metadata), Stop(compaction.discard_what_it_replaces)],
    )
    cluster.crash("S1")
    cluster.run_for(PAUSE)
    cluster.restart("S1")
    cluster.run_until(lambda: cluster.state("S1").last_applied == 5, "S1 has its state from the snapshot")
    player.show(
        "Why it helps: S1 crashes and restarts",
        draw_with_state_machine(cluster, "S1"),
        "S1 has loaded its state machine from the snapshot, without applying a single entry again. Entries 6 "
        "and 7 are still in its log. Only a leader can find out whether they are committed.",
        [Stop(compaction.must_reset_state_machine), Stop(compaction.record_reset)],
    )


def play_three_terms(cluster: SimulatedCluster) -> None:
    """Three entries of term 1 and one of term 2; of the three of term 3, the first one is committed."""
    cluster.elect("S1")
    cluster.replicate("S1", "S2", "S3", new="x=3 y=1 y=9")
    cluster.elect("S2")
    cluster.replicate("S2", "S1", "S3", new="x=2")
    cluster.elect("S1")
    cluster.propose(state_machine.put_command("x", "0"), via="S1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("S1")
    cluster.replicate("S1", new="y=7 x=5")


def draw_snapshot(cluster: SimulatedCluster) -> list[str]:
    """Return what the snapshot on the disk of S1 holds: the lower half of the figure."""
    metadata = read_metadata(io.BytesIO(cluster.disks["S1"].read("snapshot")).readline())
    return [
        "the snapshot on the disk of S1:",
        f"  last included index: {metadata.last_included_index}",
        f"  last included term: {metadata.last_included_term}",
        f"  configuration: {configuration_text(metadata.configuration)}",
        f"  state machine state: {items_of(cluster, 'S1')}",
    ]


FIGURE = Figure(
    "A server replaces the committed entries in its log with a snapshot",
    "§7",
    play,
    "§7 up to Fig. 13; raft_threads/compaction.py, raft_threads/server/snapshot_thread.py, docs/storage-format.md.",
    NO_OP_LEFT_OUT,
    is_about_logs=True,
)
