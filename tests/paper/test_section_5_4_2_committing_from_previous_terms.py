"""§5.4.2: a leader commits only entries of its own term by counting replicas. Fig. 8 shows why."""

import pytest
from drawing import leader

from raft_threads import replication


@pytest.mark.rule("F2.Leaders.4")
def test_an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas():
    """F2.Leaders.4: A majority stores entry 2, but its term is not the leader's. So it is not committed yet."""
    n1 = leader(1, 2, current_term=4, match_index={"n2": 2})

    replication.advance_commit_index(n1)

    why = "an earlier term's entry can be overwritten even if a majority stores it (Fig. 8)"
    assert n1.commit_index == 0, why


@pytest.mark.rule("F2.Leaders.4")
def test_an_entry_of_the_leaders_term_commits_all_that_come_before_it():
    """F2.Leaders.4: Once an entry of the leader's term is committed, so are all earlier ones (Log Matching)."""
    n1 = leader(1, 2, 4, match_index={"n2": 3})

    replication.advance_commit_index(n1)

    assert n1.commit_index == 3


@pytest.mark.rule("F2.State.4")
def test_the_commit_index_of_a_leader_never_decreases():
    """F2.State.4: What a leader knows to be committed stays so, whatever match_index says."""
    n1 = leader(1, 1, commit_index=2, match_index={"n1": 1, "n2": 1, "n3": 1})

    replication.advance_commit_index(n1)

    assert n1.commit_index == 2
