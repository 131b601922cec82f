"""Fig. 8 on five real servers in virtual time: why an older term's entry is not committed by counting (§5.4.2).

`run_demo.py figure-8` plays the same pictures, and (e). Set a breakpoint anywhere below: all servers, and their clock,
stand still. `cluster.show()` draws the logs and tells what each thread does; the row of a server that is down is what
its disk holds.
"""

from collections.abc import Iterator

import pytest
from simulated import SimulatedRuns

from raft_threads.learn.figures.figure import FIVE, without_the_no_op
from raft_threads.learn.figures.figure_8 import ONE_ENTRY, play_a, play_b, play_c, play_d
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events.events import EntriesDeleted
from raft_threads.state import Role


@pytest.fixture(name="cluster")
def cluster_of_the_figure(simulated: SimulatedRuns) -> Iterator[SimulatedCluster]:
    """Return the figure's servers. Their leaders append no no-op (§8), which the figure does not have."""
    with without_the_no_op():
        yield simulated(FIVE, options=ONE_ENTRY)


def logs(cluster: SimulatedCluster) -> list[list[int]]:
    """Return the rows of the figure, S1 first."""
    return [cluster.terms_of(server) for server in FIVE]


@pytest.mark.rule("F2.Leaders.4")
def test_in_d_s5_overwrites_the_entry_of_term_2_which_was_on_a_majority(cluster: SimulatedCluster) -> None:
    """Fig. 8 (a)-(d): If S1 crashes, S2, S3 and S4 can elect S5. Nothing committed is lost."""
    play_a(cluster)
    play_b(cluster)
    play_c(cluster)
    play_d(cluster)
    assert logs(cluster) == [[1, 3]] * 5, cluster.picture()
    assert [cluster.state(server).voted_for for server in ("S2", "S3", "S4")] == ["S5"] * 3
    assert len(cluster.stream.events(EntriesDeleted)) == 3, "entry 2 of S1, S2 and S3"


@pytest.mark.rule("F2.Leaders.4")
def test_a_leader_that_counts_an_older_terms_entry_on_a_majority_does_not_commit_it(cluster: SimulatedCluster) -> None:
    """§5.4.2: In (c), a majority stores entry 2. S1 knows it, but must not commit the entry."""
    play_a(cluster)
    play_b(cluster)
    play_c(cluster)
    cluster.run_for(1.0)
    assert logs(cluster) == [[1, 2, 4], [1, 2], [1, 2], [1], [1, 3]], cluster.picture()
    assert cluster.state("S1").match_index == {"S1": 3, "S2": 2, "S3": 2, "S4": 0, "S5": 0}
    assert cluster.state("S1").role is Role.LEADER
    assert cluster.state("S1").commit_index == 0, "since it restarted it has not heard of any commit"
    play_d(cluster)
    assert logs(cluster) == [[1, 3]] * 5, cluster.picture()
