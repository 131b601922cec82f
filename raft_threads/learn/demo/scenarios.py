"""The scenarios of the demo, by name."""

from __future__ import annotations

from typing import Callable, NamedTuple

from raft_threads.cli.commands import LEARNING
from raft_threads.learn.demo.exactly_once import exactly_once
from raft_threads.learn.demo.extension_scenes import check_quorum, pre_vote, transfer
from raft_threads.learn.demo.forerunner import election
from raft_threads.learn.demo.later_scenes import membership, snapshot
from raft_threads.learn.demo.processes import processes
from raft_threads.learn.demo.scenes import leader_crash, partition, replication, split_vote
from raft_threads.learn.demo.shell import shell
from raft_threads.learn.demo.show import Show
from raft_threads.learn.demo.story import story


class Scenario(NamedTuple):
    """A scenario of the demo: `play` runs it, and `read` says what to read with it."""

    play: Callable[[Show], None]
    read: str
    fewest_servers: int = 3
    servers: int = 3
    # Whether it has a real clock in any case: its servers are other processes.
    is_real: bool = False

    @property
    def shows(self) -> str:
        """What it shows, in one line."""
        return LEARNING[self.play.__name__.replace("_", "-")].shows


SCENARIOS = {
    "story": Scenario(
        story,
        "§5.1 to §5.5; docs/companion/ has a page for each.",
    ),
    "election": Scenario(
        election,
        "§5.2, and raft_threads/election.py beside it.",
        fewest_servers=1,
    ),
    "split-vote": Scenario(
        split_vote,
        "§5.2, from the third outcome of an election on; raft_threads/election.py.",
        fewest_servers=2,
        servers=4,
    ),
    "replication": Scenario(
        replication,
        "§5.3 and Fig. 6; raft_threads/replication.py.",
    ),
    "leader-crash": Scenario(
        leader_crash,
        "§5.4.1, `is_at_least_as_up_to_date` in raft_threads/election.py; §5.5.",
    ),
    "partition": Scenario(
        partition,
        "§5.3, `advance_commit_index` in raft_threads/replication.py; Fig. 3.",
        servers=5,
    ),
    "membership": Scenario(
        membership,
        "§6, Fig. 10 and 11; raft_threads/membership.py.",
    ),
    "snapshot": Scenario(
        snapshot,
        "§7, Fig. 12 and 13; raft_threads/compaction.py.",
    ),
    "exactly-once": Scenario(
        exactly_once,
        "§8; raft_threads/sessions.py.",
    ),
    "pre-vote": Scenario(
        pre_vote,
        "Diss. §9.6; raft_threads/extensions.py.",
    ),
    "check-quorum": Scenario(
        check_quorum,
        "Diss. §6.2; raft_threads/extensions.py. raft_threads/reads.py keeps reads safe without it.",
    ),
    "transfer": Scenario(
        transfer,
        "Diss. §3.10; raft_threads/extensions.py.",
    ),
    "processes": Scenario(
        processes,
        "§5.5, and Fig. 2's persistent state; raft_threads/server/storage/file_storage.py.",
        is_real=True,
    ),
    "shell": Scenario(
        shell,
        "§5, and try out what it says.",
        fewest_servers=1,
    ),
}
