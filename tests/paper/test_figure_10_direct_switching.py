"""Fig. 10: switching directly from one configuration to another is unsafe: servers switch at different times."""

import pytest
from exchanges import begin_change, begin_cluster, replicate, stand

from raft_threads import membership
from raft_threads.configuration import Configuration
from raft_threads.state import Role

OLD = ("S1", "S2", "S3")
NEW = ("S1", "S2", "S3", "S4", "S5")


def switch_directly(state):
    """Append C_new at once, without joint consensus. Fig. 10 warns of that."""
    new_members, state.catch_up = state.catch_up.new_members, None
    membership.append_configuration(state, Configuration(new_members))


def play_the_figure():
    """S3 leads three servers and adds two. What it appends for that reaches the new servers, but not S1 and S2."""
    servers = begin_cluster(*OLD, waiting=("S4", "S5"))
    assert stand(servers, "S3", "S1", "S2")
    replicate(servers, "S3", "S1", "S2")
    begin_change(servers, "S3", *NEW)
    replicate(servers, "S3", "S4", "S5")
    return servers


def leaders_of(servers, term):
    """Return the leaders of `term`."""
    return [name for name, state in servers.items() if state.role is Role.LEADER and state.current_term == term]


def hold_two_elections(servers):
    """At the arrow in the figure S1 asks S2, and S5 asks S3 and S4. Return the leaders of the new term."""
    stand(servers, "S1", "S2")
    stand(servers, "S5", "S3", "S4")
    return leaders_of(servers, 2)


def test_a_direct_switch_elects_two_leaders_in_one_term(monkeypatch):
    """Fig. 10: One has a majority of C_old, and the other one of C_new. They commit different entries at one index."""
    monkeypatch.setattr(membership, "begin_joint_consensus_if_caught_up", switch_directly)
    servers = play_the_figure()
    assert hold_two_elections(servers) == ["S1", "S5"]
    replicate(servers, "S1", "S2")
    replicate(servers, "S5", "S3", "S4")
    one, other = servers["S1"], servers["S5"]
    both = min(one.commit_index, other.commit_index)
    assert both >= 2 and one.log.entry_at(both).line != other.log.entry_at(both).line


@pytest.mark.rule("S6.1")
def test_in_joint_consensus_the_same_messages_elect_one_leader():
    """S6.1: In joint consensus, S5 also needs a majority of C_old, and S1 and S2 don't vote for it."""
    servers = play_the_figure()
    leading = servers["S3"]
    assert leading.commit_index == leading.log.last_index - 1, "S3, S4 and S5 are no majority of C_old"
    assert hold_two_elections(servers) == ["S1"]
    assert servers["S5"].votes == {"S5": True, "S3": True, "S4": True}
