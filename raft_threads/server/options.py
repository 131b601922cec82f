"""A server's options: when it compacts its log (§7), and which extensions it uses (Diss. §6.2, §9.6).

The servers of a cluster can have different options.
"""

from dataclasses import dataclass

from raft_threads.replication import MAX_ENTRIES_PER_MESSAGE

MEBIBYTE = 1024 * 1024
# By default, a log is compacted at this many bytes, or at this many entries.
MOST_LOG_BYTES, MOST_LOG_ENTRIES = 64 * MEBIBYTE, 50_000


@dataclass(frozen=True)
class Options:
    """The options of one server. By default it does what the paper says, without extensions.

    `snapshot_threshold`: compact the log at this size in bytes (§7); None: only on request. `pre_vote`: ask for
    pre-votes before an election (Diss. §9.6). `check_quorum`: as leader, step down if no majority answers within an
    election timeout (Diss. §6.2). Raises ValueError for a threshold below 1.

    The next two limit the size of one AppendEntries (§5.3) and of one InstallSnapshot (§7). `snapshot_entries`: also
    compact the log at this many entries; None: see `entry_limit`. `check_new_majority`: as leader, reject a membership
    change if it would leave too few running servers for a majority, at their new addresses (§6).

    To change one option of a RaftServer and keep its other defaults, use `dataclasses.replace(SERVER_OPTIONS, ...)`.
    """

    snapshot_threshold: int | None = MOST_LOG_BYTES
    pre_vote: bool = False
    check_quorum: bool = False
    max_entries_per_message: int = MAX_ENTRIES_PER_MESSAGE
    max_chunk_bytes: int = MEBIBYTE // 4
    snapshot_entries: int | None = None
    check_new_majority: bool = False

    def __post_init__(self) -> None:
        if self.snapshot_threshold is not None and self.snapshot_threshold < 1:
            raise ValueError(f"the snapshot threshold must be at least 1 byte, not {self.snapshot_threshold}")
        if self.snapshot_entries is not None and self.snapshot_entries < 1:
            raise ValueError(f"a snapshot must replace at least 1 entry, not {self.snapshot_entries}")

    @property
    def entry_limit(self) -> int | None:
        """At how many entries to compact the log. By default there is no limit if the threshold asks for a long log."""
        wants_long_log = self.snapshot_threshold is None or self.snapshot_threshold > MOST_LOG_BYTES
        return self.snapshot_entries or (None if wants_long_log else MOST_LOG_ENTRIES)


# What `serve` and RaftServer use unless they are told otherwise. A server ignores candidates while it hears from a
# leader (§6). So a leader that reaches only some servers must step down, or it could stop the cluster (Diss. §6.2).
# Without Pre-Vote, a server that can send but not receive would then win the others' votes again and again, and never
# learn of it. `Options()` leaves all this out, as the paper does.
SERVER_OPTIONS = Options(pre_vote=True, check_quorum=True, check_new_majority=True)
