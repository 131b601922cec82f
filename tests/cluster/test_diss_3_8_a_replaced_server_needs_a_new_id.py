"""Diss. §3.8: a server that has lost its disk needs a new id, even if it was removed from the cluster first."""

import pytest

from raft_threads import NotExecuted

pytestmark = pytest.mark.beyond_the_paper


def remove_n3_while_n1_is_away(cluster):
    """n1 misses a write and a change of members. It still believes that it leads n1, n2 and n3."""
    cluster.elect("n1")
    cluster.put("x", "old")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    cluster.elect("n2")
    cluster.put("x", "new", via="n2")
    cluster.join("n4")
    cluster.isolate("n1")  # from n4, too
    cluster.change_members("n2", "n4")
    cluster.crash("n3")


def test_an_empty_server_with_the_old_id_gives_a_deposed_leader_its_majority_back(simulated):
    """Diss. §3.8: n3 has forgotten term 2, so it follows n1. To n1, that makes two servers of three."""
    cluster = simulated(3)
    remove_n3_while_n1_is_away(cluster)

    cluster.wipe("n3")
    cluster.restart("n3")
    cluster.heal()
    cluster.partition(["n1", "n3"], ["n2", "n4"])

    assert cluster.read("x", via="n2") == "new"
    assert cluster.read("x", via="n1") == "old"  # a stale read


def test_an_empty_server_with_a_new_id_does_not_count_for_a_deposed_leader(simulated):
    """Diss. §3.8: n5 is not in n1's configuration, so n1 remains one server of three."""
    cluster = simulated(3)
    remove_n3_while_n1_is_away(cluster)

    cluster.join("n5")
    cluster.heal()
    cluster.partition(["n1", "n5"], ["n2", "n4"])

    assert cluster.read("x", via="n2") == "new"
    with pytest.raises(NotExecuted):
        cluster.read("x", via="n1", timeout=1.0)
