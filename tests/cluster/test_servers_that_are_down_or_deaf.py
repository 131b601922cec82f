"""With the options of `serve`, the cluster outlasts a broken link and an operator's slip (§6; Diss. §3.10, §9.6)."""

import pytest

from raft_threads import SERVER_OPTIONS, NotExecuted, Timing
from raft_threads.messages import PreVote
from raft_threads.server.events import events

pytestmark = pytest.mark.beyond_the_paper


@pytest.mark.parametrize("seed", range(6))
def test_a_leader_that_can_send_but_not_receive_is_replaced_and_starts_no_election(simulated, seed):
    cluster = simulated(3, options=SERVER_OPTIONS, timing=Timing(), seed=seed)
    deaf = cluster.wait_for_leader_of(cluster.servers)
    others, term = [server for server in cluster.servers if server != deaf], cluster.state(deaf).current_term
    cluster.cut_one_way((server, deaf) for server in others)
    cluster.run_for(2)
    cluster.put("x", "1", via=cluster.wait_for_leader(others, timeout=1))
    assert cluster.state(deaf).current_term == term


@pytest.mark.parametrize("remaining", [("n1", "n2"), ("n1",), ("n1", "n3")])
def test_a_change_that_leaves_no_running_majority_is_rejected_and_names_the_server_that_is_down(simulated, remaining):
    cluster = simulated(3, options=SERVER_OPTIONS)
    cluster.elect("n2")
    cluster.put("x", "1")
    cluster.crash("n1")  # a moment ago: the leader has not noticed yet
    with pytest.raises(NotExecuted, match="no answer from n1, no majority"):
        cluster.change_members(*remaining)
    cluster.put("x", "2")
    assert cluster.remove("n1").servers == ("n2", "n3")


def test_a_server_that_is_just_starting_counts_as_running(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    cluster.elect("n2")
    cluster.put("x", "1")
    cluster.crash("n1")
    cluster.run_for(1)
    change = cluster.begin(lambda: cluster.remove("n3"))
    cluster.run_for(0.5)
    cluster.restart("n1")
    assert change.result().servers == ("n1", "n2")


def test_a_server_that_is_down_can_be_replaced_by_one_that_has_not_started_yet(simulated):
    cluster = simulated(3, options=SERVER_OPTIONS)
    cluster.elect("n2")
    cluster.put("x", "1")
    cluster.crash("n1")
    change = cluster.begin(lambda: cluster.change_members("n2", "n4"))
    cluster.run_for(5)
    cluster.join("n4")
    assert change.result().servers == ("n2", "n4")


def test_a_transfer_without_a_target_chooses_a_server_that_is_running(cluster):
    cluster.elect("n1")
    cluster.replicate("n1", "n2", "n3")
    cluster.crash("n2")
    assert cluster.transfer() == "n3"


def test_a_transfer_to_a_server_that_is_down_says_so(cluster):
    cluster.elect("n1")
    cluster.crash("n2")
    with pytest.raises(NotExecuted, match="n2 does not answer"):
        cluster.node("n1").transfer_leadership("n2", 5)


@pytest.mark.parametrize("seed", range(5))
def test_a_removed_server_asks_each_peer_once_in_each_pre_vote(simulated, seed):
    cluster = simulated(3, options=SERVER_OPTIONS, timing=Timing(), seed=seed)
    cluster.elect("n1")
    cluster.remove("n3")
    cluster.run_for(3)
    asked = [sent for sent in cluster.stream.events(events.MessageSent, "n3") if isinstance(sent.message, PreVote)]
    assert 0 < len(asked) <= 2 * len(cluster.stream.events(events.PreVoteBegan, "n3"))


def test_a_request_that_was_lost_in_an_outage_does_not_report_another_one(simulated):
    cluster = simulated(3, timing=Timing(0.5, 1.0), options=SERVER_OPTIONS)
    cluster.elect("n1")
    cluster.replicate("n1", "n2", "n3")
    cluster.isolate("n3")
    cluster.run_until_event(events.PeerUnreachable, lambda event: event.server == "n1")
    cluster.run_for(0.05)  # the retry is lost too, and times out only after a heartbeat has got through
    cluster.heal()
    cluster.run_for(2)
    assert len(cluster.stream.events(events.PeerUnreachable, "n1")) == 1


def test_a_peer_that_is_removed_while_a_request_waits_for_it_is_not_reported_as_unreachable(cluster):
    cluster.elect("n1")
    cluster.replicate("n1", "n2", "n3")
    cluster.isolate("n3")
    cluster.remove("n3")
    cluster.run_for(2)
    assert cluster.stream.events(events.MessageDropped, "n1")
    assert not cluster.stream.events(events.PeerUnreachable, "n1")
