"""§6 on real servers in virtual time: what a new server may do while it waits and catches up."""

import pytest
from simulated import SimulatedRuns

from raft_threads.configuration import Member
from raft_threads.server.events import events
from raft_threads.server.network.client_messages import Change, ChangeMembers, NotExecuted, Outcome, Refusal
from raft_threads.server.operations.member_lists import CHANGE_UNDER_WAY
from raft_threads.server.options import Options
from raft_threads.server.process.client_service import ClientService
from raft_threads.state import Role


@pytest.mark.beyond_the_paper
def test_a_server_that_waits_to_be_added_votes_for_no_candidate(simulated: SimulatedRuns) -> None:
    """Ours, not the paper's: n2 should have been a first server. It would never learn the first configuration."""
    cluster = simulated(2, checks=False)
    cluster.crash("n2")
    cluster.wipe("n2")
    cluster.restart("n2")
    assert not cluster.start_election("n1", seconds=1.0)
    assert cluster.stream.events(events.RequestVoteDisregarded, "n2")


def test_all_servers_that_joined_can_be_elected_when_all_restart_at_once(simulated: SimulatedRuns) -> None:
    """§6: Each has all committed entries, and still knows that after the restart."""
    cluster = simulated(["n1", "n2", "n3", "n4"], bootstrap=["n1"])
    cluster.elect("n1")
    cluster.put("x", "1")
    cluster.change_members("n2", "n3", "n4")
    for server in ("n1", "n2", "n3", "n4"):
        cluster.crash(server)
    for server in ("n2", "n3"):
        cluster.restart(server)
    cluster.run_for(0.1)
    best = max(("n2", "n3"), key=lambda server: cluster.state(server).log.last_index)
    cluster.elect(best)
    assert cluster.state(best).role is Role.LEADER and cluster.read("x", best) == "1"


def test_a_change_whose_new_server_has_never_answered_gives_way_to_the_next_one(simulated: SimulatedRuns) -> None:
    """The first address was a typo. Its operator learns that nothing has changed."""
    cluster = simulated(3, bootstrap=["n1"])
    cluster.elect("n1")
    cluster.crash("n3")
    typo = cluster.begin(lambda: cluster.add("n3"))
    cluster.run_for(1.0)
    assert cluster.add("n2").servers == ("n1", "n2")
    assert isinstance(typo.exception(), NotExecuted) and "no answer from n3" in str(typo.exception())


def test_a_change_whose_new_server_has_answered_stays_even_if_its_client_leaves(
    simulated: SimulatedRuns, our_words
) -> None:
    """§6: One change at a time. A server that has begun to catch up may only be slow."""
    cluster = simulated(3, bootstrap=["n1"], options=Options(max_entries_per_message=1))
    cluster.elect("n1")
    for number in range(5):
        cluster.put("x", str(number))
    members = tuple(Member(server, cluster.address_of(server)) for server in ("n1", "n2"))
    first = cluster.begin(lambda: cluster.node("n1").change_members(members, 60.0, client_has_left=lambda: True))
    cluster.run_until(lambda: cluster.state("n1").match_index.get("n2"), "n2 has answered")
    cluster.isolate("n2")
    cluster.run_for(1.0)
    with pytest.raises(NotExecuted, match=our_words("another membership change")):
        cluster.add("n3")
    cluster.heal()
    assert first.result().servers == ("n1", "n2")


def test_a_change_that_was_worked_out_from_an_old_configuration_is_rejected(simulated: SimulatedRuns) -> None:
    """§6: Two operators add a server each, at the same time. The second change would remove n2 again."""
    cluster = simulated(3, bootstrap=["n1"])
    cluster.elect("n1")
    node = cluster.node("n1")
    old = node.members()
    cluster.add("n2")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node, "members", lambda: old)
        answer = ClientService(node, {}).handle(ChangeMembers(Change.ADD, (f"n3={cluster.address_of('n3')}",), 1.0))
    assert answer == Refusal(Outcome.FAILED, CHANGE_UNDER_WAY) and cluster.members() == ("n1", "n2")
