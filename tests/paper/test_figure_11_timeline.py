"""Fig. 11: the timeline of a configuration change, and which servers can make decisions at each point of it."""

import pytest
from drawing import configuration_entry, joint, snapshot_up_to, subsets_of
from exchanges import begin_change, begin_cluster, configurations_in, replicate, restart, save, stand

from raft_threads import membership, replication
from raft_threads.configuration import Configuration
from raft_threads.log import Log
from raft_threads.messages import AppendEntries
from raft_threads.state import Role, State

OLD, NEW = ("S1", "S2", "S3"), ("S3", "S4", "S5")
ALL = ("S1", "S2", "S3", "S4", "S5")
C_OLD, C_OLD_NEW, C_NEW = Configuration.of(OLD), joint(OLD, NEW), Configuration.of(NEW)


def until_old_new_is_created():
    """S1 leads C_old, and has C_old,new in its log. The new servers have all that comes before."""
    servers = begin_cluster(*OLD, waiting=("S4", "S5"))
    assert stand(servers, "S1", "S2", "S3")
    replicate(servers, "S1", "S2", "S3")
    begin_change(servers, "S1", *NEW)
    return servers


def until_old_new_is_committed():
    """C_old,new is stored by S1, S2 and S4, S5; and S1 knows that it is committed."""
    servers = until_old_new_is_created()
    replicate(servers, "S1", "S2", "S4", "S5")
    assert membership.latest_configuration_is_committed(servers["S1"])
    return servers


def until_new_is_created():
    """S1, which is not in C_new, has it in its log."""
    servers = until_old_new_is_committed()
    membership.advance_change(servers["S1"])
    save(servers["S1"])
    assert servers["S1"].configuration == C_NEW
    return servers


# The timeline


@pytest.mark.rule("S6.1")
def test_the_leader_first_creates_c_old_new():
    """S6.1: The leader first appends the joint configuration C_old,new: the first dashed line of Fig. 11."""
    leading = until_old_new_is_created()["S1"]
    assert configurations_in(leading.log) == [C_OLD, C_OLD_NEW]
    assert (leading.log.configuration_index, leading.commit_index) == (2, 1)


@pytest.mark.rule("S6.1")
def test_even_a_change_of_one_server_begins_with_c_old_new():
    """S6.1: Two leaders could each remove one server, and their configurations would then differ in two."""
    servers = begin_cluster("S1", "S2", "S3", "S4")
    stand(servers, "S1", "S2", "S3")
    replicate(servers, "S1", "S2", "S3")
    begin_change(servers, "S1", "S1", "S2", "S3")
    why = "without C_old,new, two leaders' changes can have majorities that don't overlap"
    assert servers["S1"].configuration.is_joint, why


@pytest.mark.rule("S6.6")
def test_c_old_new_is_in_force_on_each_server_before_it_is_committed():
    """S6.6: Once a server adds the entry to its log, it uses that configuration for all future decisions."""
    servers = until_old_new_is_created()
    replicate(servers, "S1", "S2", "S4")
    assert [servers[name].configuration for name in ("S1", "S2", "S4")] == [C_OLD_NEW] * 3
    assert servers["S3"].configuration == C_OLD
    assert servers["S5"].configuration == Configuration(), "it has never been told of any"
    assert servers["S2"].commit_index == servers["S4"].commit_index == 1


@pytest.mark.rule("S6.4")
@pytest.mark.parametrize("alone, other", [(("S2", "S3"), "S5"), (("S4", "S5"), "S2")], ids=["C_old", "C_new"])
def test_c_old_new_is_committed_by_neither_configuration_alone(alone, other):
    """S6.4: The leader uses the rules of C_old,new, separate majorities, to determine when its entry is committed."""
    servers = until_old_new_is_created()
    replicate(servers, "S1", *alone)
    assert servers["S1"].commit_index == 1
    replicate(servers, "S1", other)
    assert servers["S1"].commit_index == 2


@pytest.mark.rule("S6.7")
def test_the_leader_creates_c_new_once_c_old_new_is_committed_and_once_only():
    """S6.7: When C_old,new is committed, the leader creates C_new: the second dashed line of Fig. 11."""
    servers = until_old_new_is_created()
    membership.advance_change(servers["S1"])
    assert configurations_in(servers["S1"].log) == [C_OLD, C_OLD_NEW]
    replicate(servers, "S1", "S2", "S4", "S5")
    for _ in range(2):
        membership.advance_change(servers["S1"])
        assert configurations_in(servers["S1"].log) == [C_OLD, C_OLD_NEW, C_NEW]


@pytest.mark.rule("S6.7")
def test_a_follower_that_learns_that_c_old_new_is_committed_creates_nothing():
    """S6.7: Only the leader creates an entry with C_new."""
    servers = until_old_new_is_committed()
    replicate(servers, "S1", "S2")
    assert servers["S2"].commit_index == 2
    membership.advance_change(servers["S2"])
    assert servers["S2"].log.last_index == 2


def test_an_entry_that_lacked_only_c_olds_majority_is_committed_as_soon_as_c_new_is_in_force():
    """S6.7: A majority of C_new stores that entry already, and does not answer again."""
    servers = until_old_new_is_created()
    leading, late = servers["S1"], servers["S2"]
    request = replication.append_entries_request(leading, "S2", max_entries=9, max_bytes=10_000)
    late_reply = replication.handle_append_entries(late, request)
    replication.append_command(leading, b"x")
    replicate(servers, "S1", "S4", "S5")
    replication.handle_append_entries_reply(leading, "S2", request, late_reply)
    assert leading.commit_index == 2
    membership.advance_change(leading)
    assert (leading.commit_index, leading.log.last_index) == (3, 4)


# Who can be elected


def winners(servers):
    """Return, by candidate, the sets of servers that elect it when all have crashed and only they talk.

    Larger sets are left out if a part of them does.
    """
    found = {}
    for name in servers:
        others = [other for other in servers if other != name]
        for voters in subsets_of(*others):
            enough = any(elected <= {name, *voters} for elected in found.get(name, []))
            if not enough and stand(after_a_crash_of_all(servers), name, *voters):
                found.setdefault(name, []).append({name, *voters})
    return found


def after_a_crash_of_all(servers):
    """Return what `servers` would be after a restart, in the newest term of any."""
    again = dict(servers)
    for name in again:
        restart(again, name)
        again[name].current_term = max(state.current_term for state in servers.values())
        again[name].voted_for = None
    return again


@pytest.mark.parametrize("until", [until_old_new_is_created, until_new_is_created])
def test_there_is_no_time_when_two_leaders_can_be_elected_in_a_term(until):
    """Fig. 11: There is no time when C_old and C_new can both decide, whichever servers the newest entry has reached.

    The servers that elect one leader and those that elect another have one in common, which votes once in a term.
    """
    for reached in subsets_of(*ALL[1:]):
        servers = until()
        replicate(servers, "S1", *(name for name in reached if name in servers["S1"].peers))
        elected = winners(servers)
        sets = [each for found in elected.values() for each in found]
        assert sets and all(one & other for one in sets for other in sets), elected
        committed = max(state.commit_index for state in servers.values())
        assert all(servers[winner].log.last_index >= committed for winner in elected), "Leader Completeness (Fig. 3)"


def test_c_old_elects_alone_at_first_then_neither_does_and_c_new_in_the_end():
    """Fig. 11: The figure's arrows, from left to right."""
    elected = winners(until_old_new_is_created())
    assert {"S2", "S3"} in elected["S2"] and "S4" not in elected
    elected = winners(until_old_new_is_committed())
    assert elected.keys() == {"S1", "S2", "S4", "S5"}, "the Leader Completeness Property ensures that"
    assert all(C_OLD_NEW.is_majority(voters) for found in elected.values() for voters in found)
    servers = until_new_is_created()
    replicate(servers, "S1", "S3", "S4", "S5")
    elected = winners(servers)
    assert {"S4", "S5"} in elected["S5"] and "S2" not in elected


@pytest.mark.rule("S6.3")
def test_any_server_from_either_configuration_may_serve_as_leader():
    """S6.3: In joint consensus, any server can win an election: S1 is only in C_old, and S5 only in C_new."""
    servers = until_old_new_is_created()
    replicate(servers, "S1", *ALL[1:])
    assert set(winners(servers)) == set(ALL)


# A leader that is not part of the new configuration (§6, the second issue)


@pytest.mark.rule("S6.11")
def test_a_leader_outside_of_c_new_replicates_but_does_not_count_itself():
    """S6.11: A leader that C_new removes replicates entries, but does not count its own copy of them."""
    servers = until_new_is_created()
    leading = servers["S1"]
    assert leading.peers == ["S3", "S4", "S5"]
    replicate(servers, "S1", "S4")
    assert leading.match_index["S1"] == leading.match_index["S4"] == 3
    assert leading.commit_index == 2, "of C_new only S4 stores it"


@pytest.mark.rule("S6.10")
def test_a_leader_outside_of_c_new_steps_down_once_c_new_is_committed_and_not_before():
    """S6.10: A leader that is not in C_new steps down when C_new is committed, and not before."""
    servers = until_new_is_created()
    leading = servers["S1"]
    membership.advance_change(leading)
    why = "until C_new is committed, the removed leader may be the only server that can lead"
    assert leading.role is Role.LEADER, why
    replicate(servers, "S1", "S3", "S4")
    membership.advance_change(leading)
    assert (leading.role, leading.leader_id, leading.current_term) == (Role.FOLLOWER, None, 1)
    assert not membership.may_start_election(leading)


def test_a_follower_outside_of_c_new_keeps_its_leader():
    """S6.10: Only leaders step down."""
    log = Log([configuration_entry(1, 1, C_NEW)])
    state = State(id="S1", current_term=1, log=log, commit_index=1)
    state.leader_id = "S3"
    membership.advance_change(state)
    assert state.leader_id == "S3"


def test_the_only_server_that_has_c_new_is_elected_once_more_although_it_is_not_in_it():
    """Diss. §4.2.2: Of S1 and S2, S1 is being removed, and crashes with C_new in its log.

    S2 needs the vote of S1, whose log is longer. So only S1 can be elected, with the vote of S2 alone.
    """
    servers = begin_cluster("S1", "S2")
    stand(servers, "S1", "S2")
    replicate(servers, "S1", "S2")
    begin_change(servers, "S1", "S2")
    replicate(servers, "S1", "S2")
    membership.advance_change(servers["S1"])
    save(servers["S1"])
    restart(servers, "S1")
    assert servers["S1"].configuration == Configuration.of(("S2",))
    assert not stand(servers, "S2", "S1")
    assert not stand(servers, "S1"), "its own vote does not count"
    assert stand(servers, "S1", "S2")
    replicate(servers, "S1", "S2")
    membership.advance_change(servers["S1"])
    assert servers["S1"].role is Role.FOLLOWER
    assert servers["S2"].configuration == Configuration.of(("S2",))
    assert stand(servers, "S2")


# What is not committed may be rolled back


def overwrite(state, index, prev_term):
    """Have a leader of a newer term replace the entry at `index` by another one."""
    entries = Log([], snapshot_up_to(index - 1, prev_term, Configuration()))
    entries.append_new(9, "command", b"another leader's")
    request = AppendEntries(9, "S2", index - 1, prev_term, tuple(entries.all_entries()), 0)
    assert replication.handle_append_entries(state, request).success


@pytest.mark.rule("S6.6")
@pytest.mark.parametrize(
    "begins, appended, latest", [(0, [C_OLD_NEW], C_OLD), (0, [C_OLD_NEW, C_NEW], C_OLD_NEW), (5, [C_OLD_NEW], C_OLD)]
)
def test_a_server_falls_back_to_the_latest_configuration_that_its_log_still_has(begins, appended, latest):
    """S6.6: Another leader's entry replaces C_new or C_old,new. The snapshot may have the configuration before (§7)."""
    log = Log([], snapshot_up_to(begins, min(begins, 1), C_OLD))
    for configuration in appended:
        log.append(configuration_entry(log.last_index + 1, 1, configuration))
    replaced = log.last_index
    state = State(id="S1", current_term=1, log=log, commit_index=begins)
    overwrite(state, replaced, min(replaced - 1, 1))
    assert (state.configuration, state.log.configuration_index) == (latest, replaced - 1)
