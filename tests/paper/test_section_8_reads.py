"""§8, its last paragraph: read-only operations without writing to the log, which must not return stale data."""

import pytest
from drawing import (
    CONFIGURATIONS_WITHOUT_N1,
    FIVE,
    JOINT_CONFIGURATIONS,
    PLAIN_CONFIGURATIONS,
    THREE,
    append_entries,
    are_most_of_each,
    candidate,
    count_in,
    joint,
    leader,
    server,
    subsets_of,
)

from raft_threads import election, reads, replication
from raft_threads.configuration import Configuration
from raft_threads.log import NO_OP
from raft_threads.messages import AppendEntriesReply
from raft_threads.state import Role

# "First, a leader must have the latest information on which entries are committed": the no-op at the start of a term


@pytest.mark.rule("S8.7")
def test_a_new_leader_appends_a_no_op_of_its_term():
    """S8.7: A leader has a blank entry of its term, before any client sends a command."""
    n1 = candidate(1, 2, current_term=3, votes={"n2": True})

    election.become_leader_if_elected(n1)

    entry = n1.log.entry_at(3)
    assert (entry.term, entry.kind, entry.command) == (3, NO_OP, b"")
    assert replication.append_entries_request(n1, "n2").entries == (entry,)


@pytest.mark.rule("S8.7")
def test_the_no_op_commits_what_earlier_leaders_left_behind():
    """S8.7: When a new leader commits its no-op, it also commits the entries of earlier terms (F2.Leaders.4)."""
    n1 = candidate(1, 2, current_term=3, votes={"n2": True})
    request, reply = append_entries(3, term=3, prev=(2, 2)), AppendEntriesReply(term=3, success=True)

    election.become_leader_if_elected(n1)
    replication.record_saved(n1, n1.unsaved())
    assert n1.commit_index == 0

    replication.handle_append_entries_reply(n1, "n2", request, reply)
    assert n1.commit_index == 3


@pytest.mark.rule("S8.6")
@pytest.mark.parametrize("commit_index, index", [(0, 3), (2, 3), (3, 3), (4, 4)])
def test_before_its_no_op_is_committed_a_leader_cannot_know_what_is_committed_and_waits_for_that(commit_index, index):
    """S8.6: A new leader answers no read until entry 3, the first one of its own term, is committed."""
    n1 = leader(1, 1, 2, 2, commit_index=commit_index)

    read_index = reads.read_index(n1)

    why = f"this read must wait for entry {index}, not {read_index}, to see all that may be committed"
    if isinstance(read_index, int) and read_index > index:
        why = f"waiting for entry {read_index} is safe, but slower than the docstring asks: entry {index} is enough"
    assert read_index == index, why


def test_a_leader_without_an_entry_of_its_term_waits_for_one_before_it_answers():
    """S8.6: Its next entry is the first one of its term."""
    n1 = leader(1, 1, current_term=2, commit_index=1)

    index = reads.read_index(n1)

    assert index == 3


@pytest.mark.parametrize("last_applied, may_be_answered", [(1, False), (2, True), (3, True)])
def test_a_read_waits_until_the_state_machine_has_advanced_so_far(last_applied, may_be_answered):
    """Diss. §6.4, step 4: The leader applies all entries that were committed when the read arrived."""
    n1 = leader(1, 1, 1, servers=("n1",), commit_index=3, last_applied=last_applied)

    may = reads.may_be_answered(n1, index=2, read_round=0)

    assert may == may_be_answered


# "Second, a leader must check whether it has been deposed before processing a read-only request": heartbeats


@pytest.mark.rule("S8.8")
@pytest.mark.parametrize(
    "answered, is_confirmed",
    [({}, False), ({"n2": 2}, False), ({"n2": 2, "n3": 1}, False), ({"n2": 2, "n3": 2}, True)]
    + [({"n2": 2, "n3": 3}, True)],
    ids=["no answer", "one answer", "one answer is old", "two answers", "a later round"],
)
def test_a_read_is_answered_after_a_majority_has_answered_heartbeats_sent_after_it_arrived(answered, is_confirmed):
    """S8.8: A read waits until a majority has answered heartbeats that were sent after the read arrived."""
    n1 = leader(1, servers=FIVE, commit_index=1, last_applied=1)
    n1.reads.newest, n1.reads.answered = 3, answered

    confirmed = reads.leadership_is_confirmed(n1, read_round=2)

    why = "n1 may be deposed, and its data stale, until a majority answers this read's round"
    assert confirmed == is_confirmed, why
    assert reads.may_be_answered(n1, index=1, read_round=2) == is_confirmed


def test_the_answer_to_a_heartbeat_that_left_before_any_read_arrived_confirms_none():
    """S8.8: A newer leader may have been elected after that answer. So each read needs a new round."""
    n1 = leader(1)
    n1.reads.newest, n1.reads.answered = 1, {"n2": 1, "n3": 1}

    read_round = reads.begin_read(n1)

    assert read_round == 2
    assert not reads.leadership_is_confirmed(n1, read_round)


def test_late_and_repeated_answers_to_heartbeats_change_nothing():
    """§5.5: The newest round that a follower has answered counts."""
    n1 = leader(1)

    reads.record_heartbeat_answer(n1, "n2", 2)
    reads.record_heartbeat_answer(n1, "n2", 1)
    reads.record_heartbeat_answer(n1, "n3", 0)

    assert n1.reads.answered == {"n2": 2, "n3": 0}


@pytest.mark.parametrize("draw, answered, owes", [(leader, {}, True), (leader, {"n2": 1}, False), (server, {}, False)])
def test_a_leader_owes_a_heartbeat_to_servers_that_have_not_answered_the_newest_round(draw, answered, owes):
    """S8.8: A read does not wait for the next regular heartbeat."""
    n1 = draw(1)
    n1.reads.newest, n1.reads.answered = 1, answered

    owes_heartbeat = reads.owes_heartbeat(n1, "n2")

    assert owes_heartbeat == owes


def test_a_leader_owes_no_heartbeat_when_no_read_waits():
    """S8.8: Then the regular heartbeats are enough."""
    n1 = leader(1)

    owes_heartbeat = reads.owes_heartbeat(n1, "n2")

    assert not owes_heartbeat


@pytest.mark.parametrize("servers", [("n1",), THREE])
def test_a_server_that_does_not_lead_confirms_nothing(servers):
    """S8.8: Not even if it is the only server."""
    n1 = server(1, servers=servers)

    confirmed = reads.leadership_is_confirmed(n1, read_round=0)

    assert not confirmed
    assert not reads.may_be_answered(n1, index=0, read_round=0)


@pytest.mark.rule("S8.8")
def test_a_deposed_leader_that_does_not_know_it_answers_nothing():
    """S8.8: n2 leads term 2, and n3 has voted for it. The answer of n3 deposes n1."""
    n1, heartbeat = leader(1, current_term=1), append_entries(term=1, prev=(1, 1))
    n1.reads.newest = 1
    assert not reads.leadership_is_confirmed(n1, read_round=1)

    replication.handle_append_entries_reply(n1, "n3", heartbeat, AppendEntriesReply(term=2, success=False))
    assert n1.role is Role.FOLLOWER
    assert not reads.leadership_is_confirmed(n1, read_round=1)


def test_answers_to_an_earlier_leadership_do_not_confirm_a_later_one():
    """S8.8: A server that answered then may have elected another leader since. The rounds' numbers continue."""
    n1 = leader(1, current_term=1)
    n1.reads.newest, n1.reads.answered = 1, {"n2": 1, "n3": 1}

    election.adopt_newer_term(n1, 2)
    election.become_leader(n1)

    assert n1.reads.answered == {}
    assert not reads.leadership_is_confirmed(n1, read_round=1)
    assert reads.begin_read(n1) == 2


# §6: which majority


@pytest.mark.rule("S6.11")
@pytest.mark.parametrize(
    "configuration, last",
    [(joint(THREE, ("n1", "n4", "n5")), "n4"), (Configuration.of(("n2", "n3", "n4")), "n3")],
    ids=["C_old,new", "without n1"],
)
def test_the_configuration_in_force_confirms_leadership(configuration, last):
    """S6.4: Joint consensus needs both majorities. S6.11: A leader that is being removed does not count itself."""
    n1 = leader(1, servers=FIVE, latest=configuration)
    n1.reads.newest, n1.reads.answered = 1, {"n2": 1}
    assert not reads.leadership_is_confirmed(n1, read_round=1)

    n1.reads.answered[last] = 1
    assert reads.leadership_is_confirmed(n1, read_round=1)


@pytest.mark.rule("S8.8")
def test_every_majority_confirms_leadership_and_no_other_set_of_servers_does():
    """S8.8: Half is not enough, and C_old,new needs both majorities. Otherwise the rest may have a newer leader."""
    for configuration in PLAIN_CONFIGURATIONS + JOINT_CONFIGURATIONS + CONFIGURATIONS_WITHOUT_N1:
        n1 = leader(1, latest=configuration)
        for answering in subsets_of(*n1.peers):
            n1.reads.newest, n1.reads.answered = 1, dict.fromkeys(answering, 1)

            confirmed = reads.leadership_is_confirmed(n1, read_round=1)

            agreeing = ("n1", *answering)
            why = f"{agreeing} take n1 for the leader: {count_in(agreeing, configuration)}"
            assert confirmed == are_most_of_each(agreeing, configuration), why
