"""Real servers of one process, with sockets and files: what the demo and its stories do with them (§5 to §8).

Whatever else can happen to servers is played in virtual time, in tests/cluster.
"""

import socket
import threading
from collections.abc import Iterator

import pytest

from raft_threads import state_machine
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.server.events import events
from raft_threads.server.network.client_messages import NotExecuted, NotLeader
from raft_threads.server.options import Options
from raft_threads.timing import Timing


@pytest.fixture(name="cluster")
def cluster_of_three() -> Iterator[LocalCluster]:
    """Return three servers, of which n1 leads. At the end of each test, Fig. 3 has held.

    A busy machine must not cause elections, so the timeouts are long, and tests elect the leaders.
    """
    with LocalCluster(first_port=0, timing=Timing(5.0, 10.0, 0.05)) as cluster:
        cluster.elect("n1")
        yield cluster
        cluster.check_figure_3()


def check_items(cluster: LocalCluster, **items: str) -> None:
    """Assert that all running servers come to hold `items`."""
    cluster.wait_until_applied_everywhere()
    assert {server: running.store.items for server, running in cluster.running.items()} == dict.fromkeys(
        cluster.running, items
    )


def test_committed_entries_outlive_the_leader_and_a_crash_of_all_servers(cluster: LocalCluster) -> None:
    """§5.4.1, §5.5. The port of a server that is down is kept for it: the others' logs have its address (§6)."""
    for number in range(20):
        cluster.put("x", str(number), "n1")
    check_items(cluster, x="19")
    assert {(status.leader, status.role == "leader") for status in cluster.statuses()} == {("n1", True), ("n1", False)}
    address = cluster.addresses["n1"]
    cluster.crash("n1")
    with socket.socket() as other, pytest.raises(OSError):
        other.bind(address)
    assert cluster.read("x", cluster.elect("n2")) == "19"
    terms = {status.id: status.term for status in cluster.statuses()}
    for server in ("n2", "n3"):
        cluster.crash(server)
    for server in cluster.servers:
        cluster.restart(server)
        assert cluster.node(server).status().term >= terms.get(server, 1)
    cluster.elect("n3")
    cluster.put("y", "1")
    check_items(cluster, x="19", y="1")
    assert cluster.addresses["n1"] == address


def test_a_lost_reply_costs_a_retry_and_no_entry(cluster: LocalCluster) -> None:
    """§5.5: the request arrives, the reply does not. The leader sends the request until it has a reply."""
    cluster.wait_until_applied_everywhere()  # so the next entry that n2 appends is not the no-op
    for follower in ("n2", "n3"):
        cluster.network.cut_one_way(follower, "n1")
    mark = cluster.recorder.mark()
    waiting = threading.Thread(target=cluster.put, args=("x", "1", "n1"))
    waiting.start()
    cluster.recorder.wait_for(events.EntriesAppended, lambda event: event.server == "n2", mark)
    assert cluster.node("n1").status().commit_index < cluster.node("n1").status().last_log_index
    cluster.heal()
    waiting.join()
    cluster.wait_until_applied_everywhere()
    assert [entry.command for entry in cluster.log_of("n2")].count(state_machine.put_command("x", "1")) == 1


def test_servers_are_added_and_removed_and_a_server_without_files_needs_a_new_id(cluster: LocalCluster) -> None:
    """§6, §7: it must be removed first, since it has forgotten its votes. Its successor gets the snapshot."""
    cluster.put("x", "1")
    cluster.join("n4")
    assert cluster.node("n4").status().term == 0 and cluster.members() == ("n1", "n2", "n3")
    assert cluster.add("n4").servers == ("n1", "n2", "n3", "n4")
    cluster.crash("n3")
    with pytest.raises(InvariantViolation, match="n3 still belongs to the cluster"):
        cluster.wipe("n3")
    assert cluster.remove("n3").servers == ("n1", "n2", "n4")
    cluster.wipe("n3")
    assert cluster.read("x", "n1") == "1", "so n1 has applied all before it"
    assert "n3" not in cluster.take_snapshot("n1").configuration
    cluster.restart("n3")
    with pytest.raises(NotExecuted, match="choose a new id"):
        cluster.add("n3")
    cluster.crash("n3")
    cluster.join("n5")
    mark = cluster.recorder.mark()
    cluster.add("n5")
    cluster.recorder.wait_for(events.SnapshotInstalled, lambda event: event.server == "n5", mark)
    check_items(cluster, x="1")
    cluster.check_same_state()
    cluster.running["n5"].store.items["x"] = "2"
    with pytest.raises(AssertionError, match="n5 and n1 have different keys and values"):
        cluster.check_same_state()


def test_leadership_is_handed_over_and_reads_need_no_entry(cluster: LocalCluster) -> None:
    """Diss. §3.10; §8. Options can be changed as operators do it (Diss. §9.6)."""
    cluster.put("x", "1")
    assert cluster.transfer("n3") == cluster.wait_for_leader_of(cluster.servers) == "n3"
    cluster.wait_until_applied_everywhere()
    last_index = cluster.node("n3").status().last_log_index
    assert cluster.read("x") == cluster.read("x", "n3") == "1"
    assert cluster.node("n3").status().last_log_index == last_index
    with pytest.raises(NotLeader):
        cluster.read("x", "n1")
    cluster.restart_all(Options(check_quorum=True))
    cluster.elect("n2")
    assert cluster.read("x") == "1"
