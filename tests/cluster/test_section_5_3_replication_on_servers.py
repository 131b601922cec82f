"""§5.3 on real servers in virtual time: entries on their way to all logs, whatever network and disks do to them."""

from collections.abc import Iterable

import pytest

from raft_threads import state_machine
from raft_threads.entry_format import MAX_COMMAND_BYTES
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.log import COMMAND
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.server.events import events
from raft_threads.server.network.client_messages import NotExecuted, NotLeader, OutcomeUnknown
from raft_threads.server.network.wire import Message

SLOW = 200 * MILLISECOND


def carries_entries(message: Message) -> bool:
    """Say whether a message is an AppendEntries that is not a heartbeat."""
    return isinstance(message, AppendEntries) and bool(message.entries)


def propose(cluster: SimulatedCluster, leader: str, count: int) -> None:
    """Have `leader` append so many commands, and wait for none of them."""
    for number in range(count):
        cluster.propose(state_machine.put_command("x", f"{leader}.{number}"), leader)


def commands(cluster: SimulatedCluster, server: str) -> list[bytes]:
    """Return the clients' commands in a server's log."""
    return [entry.command for entry in cluster.log_of(server) if entry.kind == COMMAND]


def slow_down_the_disks_of(cluster: SimulatedCluster, servers: Iterable[str]) -> None:
    """From now on these disks take 200 ms for an fsync."""
    for server in servers:
        cluster.disks[server].behaviour = DiskBehaviour(SLOW, SLOW)


# Commands


@pytest.mark.rule("F2.Leaders.2")
def test_a_command_is_answered_once_it_is_committed_and_applied_and_the_others_follow(
    cluster: SimulatedCluster,
) -> None:
    """§5.3: Followers learn of the commit from the next message. If there is no other, that is a heartbeat."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.put("x", "1", "n1")
    assert cluster.running["n1"].store.items == {"x": "1"}
    assert cluster.state("n1").commit_index == 2
    assert [cluster.state(server).commit_index for server in ("n2", "n3")] == [1, 1]
    cluster.wait_until_applied_everywhere()
    assert [cluster.running[server].store.items for server in cluster.servers] == [{"x": "1"}] * 3


def test_many_commands_are_applied_by_all_in_the_same_order_and_travel_together(cluster: SimulatedCluster) -> None:
    """§5.3: Commands that arrive while a message is under way travel in the next one."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    mark = cluster.stream.mark()
    propose(cluster, "n1", 50)
    cluster.wait_until_applied_everywhere()
    assert cluster.terms_of("n1") == cluster.terms_of("n2") == cluster.terms_of("n3") == [1] * 51
    assert commands(cluster, "n1") == commands(cluster, "n2") == commands(cluster, "n3")
    sent = [event.message for event in cluster.stream.events(events.MessageSent, "n1", mark) if event.peer == "n2"]
    carried = [len(message.entries) for message in sent if isinstance(message, AppendEntries)]
    assert sum(carried) == 50, "each entry once"


@pytest.mark.rule("F2.Leaders.2")
def test_without_a_quorum_nothing_is_committed_and_with_it_the_entry_is(cluster: SimulatedCluster) -> None:
    """§5.3: A leader without a majority appends a command, but tells the client that the outcome is unknown."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    with pytest.raises(OutcomeUnknown):
        cluster.execute(state_machine.put_command("x", "1"), "n1", timeout=5.0)
    assert (cluster.state("n1").commit_index, cluster.state("n1").log.last_index) == (1, 2)
    cluster.heal()
    cluster.wait_until_applied_everywhere()
    assert cluster.get("x", "n1") == "1"


# Leaders come and go


def test_leaders_change_and_all_that_they_committed_stays(cluster: SimulatedCluster) -> None:
    """§5.4.1: Each new leader has all committed entries."""
    for leader in ("n1", "n2", "n3", "n1"):
        cluster.put(leader, "led", cluster.elect(leader))
    cluster.wait_until_applied_everywhere()
    assert cluster.terms_of("n2") == [1, 1, 2, 2, 3, 3, 4, 4]
    assert cluster.running["n2"].store.items == {"n1": "led", "n2": "led", "n3": "led"}


def test_entries_that_conflict_are_replaced_together_and_their_client_is_told(cluster: SimulatedCluster) -> None:
    """§5.3: A leader that was cut off has four entries. One is a client's command, which is definitely not executed."""
    cluster.elect("n1")
    cluster.put("x", "1", "n1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    outcomes: list[str] = []

    def client() -> None:
        try:
            cluster.put("x", "lost", "n1")
        except NotExecuted as failure:
            outcomes.append(str(failure))

    cluster.scheduler.spawn("client", client)
    cluster.run_until(lambda: cluster.state("n1").log.last_index == 3, "n1 appends the client's command")
    propose(cluster, "n1", 3)
    cluster.elect("n2")
    cluster.put("x", "2", "n2")
    cluster.put("y", "2", "n2")
    assert (cluster.terms_of("n1"), cluster.terms_of("n2")) == ([1, 1, 1, 1, 1, 1], [1, 1, 2, 2, 2])

    cluster.heal()
    cluster.wait_until_applied_everywhere()
    deleted = [(event.first_index, event.last_index) for event in cluster.stream.events(events.EntriesDeleted, "n1")]
    assert deleted == [(3, 6)]
    assert cluster.terms_of("n1") == [1, 1, 2, 2, 2]
    cluster.run_until(lambda: outcomes, "the client hears of it")
    assert outcomes == ["another leader has replaced the command's entry in the log"]
    assert cluster.running["n1"].store.items == {"x": "2", "y": "2"}


@pytest.mark.beyond_the_paper
def test_a_leader_backs_up_by_one_round_trip_for_each_term_in_conflict(cluster: SimulatedCluster) -> None:
    """§5.3, last page: In n3's log, thirty entries of three terms conflict. That costs three trips, not thirty."""
    cluster.elect("n3")
    cluster.wait_until_applied_everywhere()
    for _ in range(3):
        cluster.crash("n3")
        cluster.heal()
        cluster.restart("n3")
        cluster.elect("n3")
        cluster.isolate("n3")
        propose(cluster, "n3", 9)
        cluster.run_until_log("n3", cluster.terms_of("n3"))
    assert cluster.terms_of("n3") == [1] + [2] * 10 + [3] * 10 + [4] * 10
    cluster.elect("n1")
    propose(cluster, "n1", 29)
    cluster.run_until_log("n2", [1] + [5] * 30)

    cluster.elect("n2")
    mark = cluster.stream.mark()
    cluster.heal()
    cluster.run_until_log("n3", [1] + [5] * 30 + [6])
    replies = [event for event in cluster.stream.events(events.ReplyReceived, "n2", mark) if event.peer == "n3"]
    outcomes = [event.reply.success for event in replies if isinstance(event.reply, AppendEntriesReply)]
    assert outcomes.count(False) == 3
    assert outcomes.count(True) <= 1, "then all that is missing comes at once"


# Messages that come late, twice, or in another order


@pytest.mark.rule("F2.AppendEntries.4")
def test_an_append_entries_that_comes_after_a_longer_one_removes_nothing(cluster: SimulatedCluster) -> None:
    """§5.3: A follower deletes an entry only if another one conflicts with it."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.network.hold("n1", "n2", carries_entries)
    propose(cluster, "n1", 3)
    cluster.run_until(lambda: len(cluster.network.held("n1", "n2")) == 2, "n1 sends again")
    first, second = cluster.network.held("n1", "n2")
    assert isinstance(first, AppendEntries) and isinstance(second, AppendEntries)
    assert (len(first.entries), len(second.entries)) == (1, 3)

    cluster.network.release("n1", "n2", 1)
    cluster.run_until_log("n2", [1, 1, 1, 1])
    cluster.network.release("n1", "n2", 0)
    cluster.run_until_event(events.ReplySent, lambda event: (event.server, event.message) == ("n2", first))
    assert cluster.terms_of("n2") == [1, 1, 1, 1]
    assert not cluster.stream.events(events.EntriesDeleted)


def test_every_message_may_come_twice(cluster: SimulatedCluster) -> None:
    """§5.5: RPCs are idempotent. Here each request and each reply arrives twice, also in elections."""
    cluster.network.weather = Weather(shortest_delay_ns=MILLISECOND, longest_delay_ns=20 * MILLISECOND, duplication=1.0)
    for leader in ("n1", "n2"):
        cluster.elect(leader)
        propose(cluster, leader, 5)
        cluster.wait_until_applied_everywhere()
    assert [cluster.terms_of(server) for server in cluster.servers] == [[1] * 6 + [2] * 6] * 3
    assert not cluster.stream.events(events.EntriesDeleted)
    assert cluster.stream.counts["MessageDuplicated"] > 20


# Slow disks


@pytest.mark.parametrize(
    "slow, takes",
    [("n1", 0), ("n3", 0), ("n1 n2", SLOW), ("n2 n3", SLOW)],
    ids=lambda value: str(value).replace(" ", "+"),
)
def test_a_commit_takes_as_long_as_the_disks_of_the_fastest_majority(
    cluster: SimulatedCluster, slow: str, takes: int
) -> None:
    """§5.3, Diss. §10.2.1: The leader's own disk is one of them. It writes while the entries travel."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    slow_down_the_disks_of(cluster, slow.split())
    began = cluster.now
    cluster.put("x", "1", "n1")
    took = cluster.now - began
    assert takes / 1e9 <= took < takes / 1e9 + 0.1


def test_a_leader_commits_what_a_majority_of_others_holds_before_its_own_disk_does(cluster: SimulatedCluster) -> None:
    """Diss. §10.2.1: It does not count itself until its disk stores the entry. The others are enough."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    slow_down_the_disks_of(cluster, ["n1"])
    mark = cluster.stream.mark()
    propose(cluster, "n1", 1)
    cluster.run_until_event(events.CommitAdvanced, lambda event: event.server == "n1", mark)
    assert cluster.state("n1").commit_index == 2
    assert cluster.state("n1").match_index == {"n1": 1, "n2": 2, "n3": 2}
    assert len(cluster.disks["n1"].entries()) == 1
    cluster.crash("n1")
    cluster.restart("n1")
    cluster.elect("n2")
    cluster.wait_until_applied_everywhere()
    assert cluster.terms_of("n1") == [1, 1, 2], "what was committed came back to it from the others"


# Many commands at once


@pytest.mark.rule("S8.2")
def test_many_commands_proposed_at_once_are_executed_in_their_order(cluster: SimulatedCluster) -> None:
    """§5.3: A leader executes commands in the order in which they are proposed. A follower accepts none (§5.1)."""
    cluster.elect("n1")
    with pytest.raises(NotLeader):
        cluster.node("n2").propose_many([b"1", b"2"], 1.0)
    with pytest.raises(NotLeader):
        cluster.node("n2").propose_many([], 1.0)
    with pytest.raises(ValueError):
        cluster.node("n1").propose_many([b"1", bytes(MAX_COMMAND_BYTES + 1)], 1.0)
    increments = [state_machine.increment_command("x") for _ in range(5)]
    results = cluster.node("n1").propose_many(increments, 1.0)
    assert [state_machine.decode_result(result)["value"] for result in results] == ["1", "2", "3", "4", "5"]
    assert commands(cluster, "n1") == increments


def test_commands_are_in_doubt_when_time_is_up_and_have_failed_once_others_are_committed_in_their_place(
    cluster: SimulatedCluster,
) -> None:
    """§8: At first, they may still be committed. Then another entry is, at the same index (State Machine Safety)."""
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.isolate("n1")
    first, second = (cluster.node("n1").submit(command) for command in (b"1", b"2"))
    with pytest.raises(OutcomeUnknown):
        cluster.node("n1").propose_many([b"3", b"4"], 0.1)
    assert commands(cluster, "n1") == [b"1", b"2", b"3", b"4"]
    cluster.elect("n2")
    cluster.propose(b"5", "n2")
    cluster.heal()
    for proposal in (first, second):
        with pytest.raises(NotExecuted):
            proposal.wait(5.0)
