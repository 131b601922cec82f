"""§5.5 on real servers in virtual time: a server that crashes continues from what its disk holds."""

from contextlib import suppress

import pytest
from simulated import SimulatedRuns

from raft_threads import state_machine
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour, SimulatedDisk
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.server.events import events
from raft_threads.server.events.events import EntriesAppended, MessageSent, ReplySent, Restarted, Stopped
from raft_threads.server.network.client_messages import NotLeader, OutcomeUnknown, TransferLeadership
from raft_threads.server.storage.interface import StorageError
from raft_threads.state import Role

# What happens to each server while n2 takes over from n1, and a client has a command executed.
STEPS = {
    "n1": "MessageReceived VoteDenied SteppedDown ReplySent LeaderRecognized EntriesDeleted EntriesAppended Applied",
    "n2": "ElectionTimedOut BecameCandidate MessageSent VoteReceived ReplyReceived BecameLeader EntriesAppended "
    "CommitAdvanced Applied",
    "n3": "MessageReceived VoteGranted ElectionTimerSet ReplySent EntriesAppended CommitAdvanced Applied",
}
# After these steps, the disk has something new to store, or another server relies on it.
DECISIVE = ("EntriesDeleted", "EntriesAppended", "BecameCandidate", "VoteGranted", "ReplySent")
CRASHES = [
    pytest.param(server, step, marks=() if step in DECISIVE else pytest.mark.repeats)
    for server, steps in STEPS.items()
    for step in steps.split()
]


def let_n1_lead_and_cut_it_off(cluster: SimulatedCluster) -> None:
    """Have x=1 committed under n1, and leave n1 with another entry that no other server has; then repair the links."""
    cluster.elect("n1")
    cluster.put("x", "1", "n1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    cluster.propose(state_machine.put_command("x", "lost"), "n1")
    cluster.heal()


def let_n2_take_over(cluster: SimulatedCluster) -> bool:
    """Have n2 time out and execute y=1, if it is elected; return whether a client got that answer."""
    cluster.time_out("n2")
    cluster.run_until(
        lambda: len(cluster.running) < 3 or cluster.state("n2").role is Role.LEADER, "n2 leads, or a server crashes"
    )
    with suppress(NotLeader, OutcomeUnknown):
        cluster.execute(state_machine.put_command("y", "1"), "n2", timeout=1.0)
        return True
    return False


def elect_the_server_with_the_best_log(cluster: SimulatedCluster) -> None:
    """Elect a server that can win (§5.4.1), once all servers have adopted the newest term."""
    for server in cluster.servers:
        cluster.run_until(lambda: cluster.stream.is_up(server), f"{server} is up")  # noqa: B023
    cluster.run_for(1.0)
    logs = {server: cluster.state(server).log for server in cluster.servers}
    cluster.elect(max(logs, key=lambda server: (logs[server].last_term, logs[server].last_index)))


def check_that_all_is_well(cluster: SimulatedCluster, y_was_acknowledged: bool) -> None:
    """Assert that the cluster goes on, that all servers agree, and that nothing acknowledged is lost."""
    elect_the_server_with_the_best_log(cluster)
    cluster.put("z", "1")
    cluster.wait_until_applied_everywhere()
    stores = [cluster.running[server].store.items for server in cluster.servers]
    assert stores[0] == stores[1] == stores[2]
    assert stores[0]["x"] in ("1", "lost"), "the entry of n1 may be committed later, if n2 was not elected"
    assert stores[0].get("y") == "1" or not y_was_acknowledged
    assert stores[0]["z"] == "1"


@pytest.mark.parametrize("server, step", CRASHES)
def test_a_server_that_crashes_right_after_an_event_goes_on_from_its_disk(
    cluster: SimulatedCluster, server: str, step: str
) -> None:
    """§5.5: The next step does not happen: a write, a message, or a wake-up."""
    let_n1_lead_and_cut_it_off(cluster)
    cluster.crash_after(getattr(events, step), lambda event: event.server == server)
    acknowledged = let_n2_take_over(cluster)
    cluster.run_until(lambda: server not in cluster.running, f"{server} crashes")
    cluster.run_for(1.0)
    cluster.restart(server)
    check_that_all_is_well(cluster, acknowledged)


@pytest.mark.parametrize(
    "step", ["BecameCandidate", "VoteGranted", "BecameLeader", "EntriesAppended", "CommitAdvanced"]
)
def test_all_servers_crash_together_and_go_on_from_their_disks(cluster: SimulatedCluster, step: str) -> None:
    """§5.5, Fig. 2: They crash at the first such event while n2 takes over. All volatile state is lost."""
    let_n1_lead_and_cut_it_off(cluster)
    mark = cluster.stream.mark()
    cluster.time_out("n2")
    cluster.run_until_event(getattr(events, step), since=mark)
    for server in cluster.servers:
        cluster.crash(server)
    for server in cluster.servers:
        cluster.restart(server)
    check_that_all_is_well(cluster, y_was_acknowledged=False)


def test_a_server_that_crashes_at_each_start_goes_on_when_it_does_not(cluster: SimulatedCluster) -> None:
    """§5.5: Until it answers, its start changes nothing for the others."""
    cluster.elect("n1")
    cluster.put("x", "1", "n1")
    cluster.crash("n3")
    for _ in range(3):
        cluster.crash_after(Restarted, lambda event: event.server == "n3")
        cluster.restart("n3")
        cluster.run_until(lambda: "n3" not in cluster.running, "n3 crashes again")
    cluster.restart("n3")
    cluster.wait_until_applied_everywhere()
    assert cluster.running["n3"].store.items == {"x": "1"}


# What the disk holds


@pytest.mark.rule("F2.State.1", "F2.State.2")
@pytest.mark.parametrize("server", ["n1", "n2", "n3"])
def test_term_and_vote_outlive_a_crash(cluster: SimulatedCluster, server: str) -> None:
    """Fig. 2: The candidate, a voter, and a leader that stepped down and denied its vote all remember them."""
    let_n1_lead_and_cut_it_off(cluster)
    mark = cluster.stream.mark()
    cluster.time_out("n2")
    told = MessageSent if server == "n2" else ReplySent
    cluster.run_until_event(told, lambda event: event.server == server, mark)
    cluster.crash(server)
    cluster.restart(server)
    assert cluster.state(server).current_term == 2
    assert cluster.state(server).voted_for == {"n1": None, "n2": "n2", "n3": "n2"}[server]
    assert cluster.state(server).role is Role.FOLLOWER


# The length of the records that n3 is writing when it crashes, and how many of them are whole then.
@pytest.mark.parametrize("tenths, whole", [(0, 0), (5, 1), (10, 3)])
def test_a_write_that_a_crash_tears_leaves_the_records_before_the_tear(
    cluster: SimulatedCluster, tenths: int, whole: int
) -> None:
    """§5.5: Three entries were being written, and none was acknowledged. The incomplete one is cut off."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.crash("n3")
    for key in ("x", "y", "z"):
        cluster.put(key, "1", "n1")
    cluster.disks["n3"].behaviour = DiskBehaviour(200 * MILLISECOND, 200 * MILLISECOND)
    cluster.restart("n3")
    mark = cluster.stream.mark()
    cluster.run_until_event(EntriesAppended, lambda event: event.server == "n3", mark)
    cluster.run_for(0.1)
    writing = sum(len(data or b"") for _, data in cluster.disks["n3"].files["log"].unsynced)
    cluster.crash("n3", bytes_written=writing * tenths // 10)
    assert cluster.terms_of("n3") == [1] + [1] * whole

    cluster.restart("n3")
    assert cluster.terms_of("n3") == [1] + [1] * whole
    cluster.wait_until_applied_everywhere()
    assert cluster.log_of("n3") == cluster.log_of("n1")
    assert cluster.running["n3"].store.items == {"x": "1", "y": "1", "z": "1"}


@pytest.mark.parametrize(
    "server, fault",
    [("n1", DiskBehaviour(failing=True)), ("n3", DiskBehaviour(full=True))],
    ids=["the leader's fsync fails", "a follower's disk is full"],
)
def test_a_server_whose_disk_fails_stops_for_good_and_the_others_go_on(
    cluster: SimulatedCluster, server: str, fault: DiskBehaviour
) -> None:
    """Fig. 2: A server that can't save must not answer, not even when the disk seems well again. It must restart."""
    cluster.elect("n1")
    cluster.put("x", "1", "n1")
    cluster.wait_until_applied_everywhere()
    cluster.disks[server].behaviour = fault
    with suppress(OutcomeUnknown):
        cluster.execute(state_machine.put_command("y", "1"), "n1", timeout=1.0)
    cluster.run_until_event(Stopped)
    assert isinstance(cluster.node(server).failure, StorageError)

    cluster.disks[server].behaviour = DiskBehaviour()
    cluster.run_for(0.1)  # what the leader sent before it stopped arrives
    longest = max({"n2", "n3"} - {server}, key=lambda other: (len(cluster.terms_of(other)), other))
    leader = cluster.elect(longest)
    cluster.put("z", "1", leader)
    cluster.run_for(2.0)
    assert 3 not in cluster.terms_of(server) and cluster.state(server).current_term == 1
    with pytest.raises((OutcomeUnknown, NotLeader)):
        cluster.execute(state_machine.get_command("x"), server, timeout=1.0)

    cluster.crash(server)
    cluster.restart(server)
    cluster.wait_until_applied_everywhere()
    assert cluster.running[server].store.items == cluster.running[leader].store.items


def test_a_candidate_whose_own_vote_cannot_be_saved_asks_nobody(cluster: SimulatedCluster) -> None:
    """Fig. 2: A vote must be on disk before the request is sent. The cluster and the disk stay as they are."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.disks["n2"].behaviour = DiskBehaviour(failing=True)
    mark = cluster.stream.mark()
    cluster.time_out("n2")
    stopped = cluster.run_until_event(Stopped)
    assert stopped.failure == "cannot write to data directory n2: fsync failed"
    cluster.run_for(1.0)
    assert not cluster.stream.events(MessageSent, "n2", mark)
    assert cluster.disks["n2"].term_and_vote == (1, "n1")
    cluster.put("x", "1", "n1")


def test_a_leader_asks_a_server_that_has_lost_its_disk_only_once_in_a_heartbeat_interval(
    simulated: SimulatedRuns,
) -> None:
    """Fig. 2, persistent state: It refuses each AppendEntries, so the leader always has entries for it."""
    cluster = simulated(checks=False)
    cluster.put("x", "1", cluster.elect("n1"))
    cluster.wait_until_applied_everywhere()
    cluster.crash("n3")
    cluster.disks["n3"] = SimulatedDisk(cluster.scheduler, "n3", cluster.dice("an empty disk"))
    cluster.restart("n3")
    cluster.put("x", "2", "n1")
    cluster.run_until_event(events.PeerLostEntries)
    mark = cluster.stream.mark()
    cluster.run_for(1.0)
    sent = [event for event in cluster.stream.events(MessageSent, "n1", mark) if event.peer == "n3"]
    assert 15 <= len(sent) <= 25, "about one in 50 ms"


@pytest.mark.beyond_the_paper
def test_a_server_that_crashes_during_a_transfer_says_nothing_more(cluster) -> None:
    """§5.5: its simulated threads unwind, and would give up the transfer on their way. A killed process does not."""
    cluster.elect("n1")
    cluster.isolate("n2")
    cluster.send(TransferLeadership("n2", 60), "n1", "operator")
    cluster.run_until_event(events.TransferBegan)
    cluster.crash("n1")
    assert not cluster.stream.events(events.TransferGivenUp)
