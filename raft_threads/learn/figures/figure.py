"""What the figures share: their record, and the picture of all logs. `SimulatedCluster` has their steps."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, NamedTuple

from raft_threads import election
from raft_threads.learn.diagrams.log_drawing import LEGEND, draw_rows, rows_of
from raft_threads.learn.rules.rule import replaced
from raft_threads.learn.rules.story_player import Player
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.show import WithDisks
from raft_threads.log import LogEntry

FIVE = ("S1", "S2", "S3", "S4", "S5")
MOST_COLUMNS = 12
NO_OP_LEFT_OUT = "Our leaders begin their terms with a no-op entry (§8). The figure has none, so it is left out here."


class Figure(NamedTuple):
    """A figure of the paper. `apart` says what our servers do differently here."""

    title: str
    sections: str
    play: Callable[[Player], None]
    read: str
    apart: str = ""
    is_about_logs: bool = False


def new_cluster(servers: Sequence[str], **settings: Any) -> SimulatedCluster:
    """Return a cluster in which `elect` and `time_out` hold the paper's own elections (§5.2)."""
    return SimulatedCluster(servers, ordinary_elections=True, **settings)


def without_the_no_op() -> AbstractContextManager[None]:
    """Have new leaders append no entry of their own, as in §5."""
    return replaced(election, "append_no_op", lambda state: None)


def draw_logs(
    cluster: SimulatedCluster, notes: Mapping[str, str] = {}, titles: Mapping[str, str] = {}, terms_only: bool = False
) -> list[str]:
    """Return all logs as `cluster.show()` draws them, with `notes` beside them, and perhaps other `titles`, by server.

    With `terms_only`, which is narrower, an entry is drawn as in Fig. 7.
    """
    rows = []
    for server, row in zip(cluster.servers, rows_of(WithDisks(cluster))):
        entries = [LogEntry(entry.index, entry.term) if terms_only else entry for entry in row.entries]
        rows.append(row._replace(entries=entries, note=notes.get(server, ""), title=titles.get(server, row.title)))
    snapshots = "  [==] replaced by a snapshot" if any(row.snapshot_index for row in rows) else ""
    return [*draw_rows(rows, MOST_COLUMNS, cluster.committed()), LEGEND + snapshots]


def annotated(player: Player, notes: dict[str, str]) -> dict[str, str]:
    """Return `notes` for the picture in a terminal, and give them to `player`, which may draw its own picture."""
    player.annotate(notes)
    return notes


def items_of(cluster: SimulatedCluster, server: str) -> str:
    """Return what the state machine of `server` holds: `x=3 y=1`."""
    return " ".join(f"{key}={value}" for key, value in sorted(cluster.running[server].store.items.items()))


def draw_with_state_machine(cluster: SimulatedCluster, server: str) -> list[str]:
    """Return all logs, and below them what the state machine of `server` holds."""
    return [*draw_logs(cluster), "", f"state machine of {server}: {items_of(cluster, server) or 'empty'}"]


def finish_the_instant(cluster: SimulatedCluster) -> None:
    """Let all threads do what is due now: a wait ends at the first of several events. Messages get halfway."""
    cluster.run_for(0.0005)
