"""§5.3, in the order of its text: the leader appends and sends; the follower checks, deletes conflicts, and appends."""

from itertools import combinations_with_replacement, product

import pytest
from drawing import append_entries, entries_of, leader, server, terms_of

from raft_threads import replication
from raft_threads.messages import AppendEntriesReply
from raft_threads.server.safeguards.impossible_messages import SafetyViolation, refuse_the_impossible
from raft_threads.state import Role

# How many bytes each entry of these tests has.
SIZE = len(entries_of(1)[0].line)


# Paragraph 1: the leader appends the command to its log, and sends it to the other servers


@pytest.mark.rule("F2.Leaders.2")
def test_a_leader_appends_a_command_with_its_term_at_the_next_index():
    """F2.Leaders.2: A leader appends each client's command to its log, as a new entry of its current term."""
    n1 = leader(1, 2, current_term=4)

    entry = replication.append_command(n1, b"x")

    assert (entry.index, entry.term, entry.command) == (3, 4, b"x")
    assert terms_of(n1.log) == [1, 2, 4]


@pytest.mark.rule("F2.Leaders.3")
def test_a_leader_sends_a_follower_the_entries_from_its_next_index_on():
    """F2.Leaders.3: An AppendEntries carries the entries from next_index on, and names the entry before them."""
    n1 = leader(1, 1, 2, 2, commit_index=2, next_index={"n2": 3})

    request = replication.append_entries_request(n1, "n2", max_entries=10, max_bytes=10_000)

    assert (request.term, request.leader_id, request.leader_commit) == (2, "n1", 2)
    assert (request.prev_log_index, request.prev_log_term) == (2, 1)
    assert request.entries == entries_of(2, 2, first_index=3)


@pytest.mark.rule("F2.Leaders.3")
@pytest.mark.parametrize("next_index, has_more", [(1, True), (2, True), (3, False)])
def test_a_leader_has_entries_for_a_follower_from_the_first_that_it_has_not_sent(next_index, has_more):
    """F2.Leaders.3: A leader sends entries to a follower if its log reaches up to the follower's next_index."""
    n1 = leader(1, 1, current_term=1, next_index={"n2": next_index})

    has_entries = replication.has_entries_for(n1, "n2")

    assert has_entries == has_more


def test_a_follower_has_no_entries_to_send():
    """§5.3: Entries flow only from the leader to the other servers."""
    n1 = server(1, 1)

    has_entries = replication.has_entries_for(n1, "n2")

    assert not has_entries


def test_a_leader_without_new_entries_sends_a_heartbeat():
    """§5.2: A heartbeat is an AppendEntries without entries. It, too, says which entry comes before."""
    n1 = leader(1, 1, current_term=1)

    request = replication.append_entries_request(n1, "n2", max_entries=10, max_bytes=10_000)

    assert request.entries == ()
    assert (request.prev_log_index, request.prev_log_term) == (2, 1)


@pytest.mark.parametrize(
    "max_entries, max_bytes, indexes",
    [(3, 9999, [1, 2, 3]), (9, 2 * SIZE, [1, 2]), (9, 2 * SIZE - 1, [1]), (9, 1, [1])],
    ids=["3 entries", "2 fit", "almost 2 fit", "none fits"],
)
def test_a_message_carries_a_limited_number_of_entries_and_bytes_but_always_one_entry(max_entries, max_bytes, indexes):
    """§5.3: Ours, not the paper's: the next message has the rest. A large entry must be replicated, too."""
    n1 = leader(1, 1, 1, 1, next_index={"n2": 1})

    request = replication.append_entries_request(n1, "n2", max_entries, max_bytes)

    assert [entry.index for entry in request.entries] == indexes


# Paragraph 5: the consistency check

# If the leader's entry 2 has another term, n2 may delete its own at once. Our follower waits for the replacement.
WITH_OR_WITHOUT_THE_CONFLICT = [[1, 1], [1]]


@pytest.mark.rule("F2.AppendEntries.2")
@pytest.mark.parametrize(
    "prev, fits",
    [((3, 1), False), ((2, 2), False), ((2, 1), True), ((1, 1), True), ((0, 0), True)],
    ids=["a gap", "another term", "the same entry", "an earlier entry", "before the first entry"],
)
def test_a_follower_refuses_a_heartbeat_unless_it_has_the_entry_before_it(prev, fits):
    """F2.AppendEntries.2: A follower rejects an AppendEntries unless its log has the entry that comes before."""
    n2 = server(1, 1, id="n2", current_term=3)
    request = append_entries(term=3, prev=prev)

    reply = replication.handle_append_entries(n2, request)

    assert reply.success == fits
    why = "a heartbeat may be late, so it must not delete entries that n2 has acknowledged"
    assert terms_of(n2.log) in (WITH_OR_WITHOUT_THE_CONFLICT if prev == (2, 2) else [[1, 1]]), why


@pytest.mark.rule("F2.AppendEntries.2")
@pytest.mark.parametrize(
    "prev, allowed",
    [((3, 1), [[1, 1]]), ((2, 2), WITH_OR_WITHOUT_THE_CONFLICT), ((2, 1), [[1, 1, 3]])],
    ids=["a gap", "another term", "the same entry"],
)
def test_a_follower_refuses_entries_unless_it_has_the_one_before_them(prev, allowed):
    """F2.AppendEntries.2: A follower appends new entries only if its log contains the entry just before them."""
    n2 = server(1, 1, id="n2", current_term=3)
    request = append_entries(3, term=3, prev=prev)

    replication.handle_append_entries(n2, request)

    assert terms_of(n2.log) in allowed


@pytest.mark.rule("F2.AppendEntries.2")
@pytest.mark.parametrize("commit_index", [0, 3])
@pytest.mark.parametrize("sent", [(), (3,)], ids=["a heartbeat", "an entry"])
def test_a_follower_that_rejects_a_request_keeps_the_entries_before_the_conflict(sent, commit_index):
    """F2.AppendEntries.2: The request shows that entry 4 conflicts. It says nothing about the entries before it."""
    n2 = server(1, 1, 1, 1, 1, id="n2", current_term=3, commit_index=commit_index)
    request = append_entries(*sent, term=3, prev=(4, 2))

    reply = replication.handle_append_entries(n2, request)

    assert not reply.success
    assert terms_of(n2.log)[:3] == [1, 1, 1], "entries 1 to 3 may be committed, so n2 must keep them"


def requests_that_do_not_fit():
    """Yield each small log, with each commit_index, and each request of a current leader that it must reject."""
    logs = [log for length in range(1, 5) for log in combinations_with_replacement((1, 2, 3), length)]
    for ours, leaders in product(logs, logs):
        # A term has one leader, so the same entries come before that term in both logs.
        can_coexist = all(ours[: ours.index(term)] == leaders[: leaders.index(term)] for term in {*ours} & {*leaders})
        if not can_coexist or leaders[-1] < ours[-1]:
            continue
        common = sum(our_term == term for our_term, term in zip(ours, leaders))
        for index in range(common + 1, len(leaders) + 1):
            term, prev, rest = leaders[-1], (index, leaders[index - 1]), leaders[index:]
            for commit_index, leader_commit, sent in product(range(common + 1), range(len(leaders) + 1), {(), rest}):
                yield ours, commit_index, append_entries(*sent, term=term, prev=prev, leader_commit=leader_commit)


@pytest.mark.rule("F2.AppendEntries.2")
def test_no_rejection_deletes_an_entry_before_prev_log_index():
    """F2.AppendEntries.2: Those entries may match the leader's, and be committed before the follower knows it."""
    for terms, commit_index, request in requests_that_do_not_fit():
        n2 = server(*terms, id="n2", current_term=request.term, commit_index=commit_index)
        # Terms never decrease along a log, so an entry that is newer than prev_log_term can't be the leader's.
        kept = [term for term in terms[: request.prev_log_index - 1] if term <= request.prev_log_term]

        reply = replication.handle_append_entries(n2, request)

        why = (
            f"with the log {list(terms)} and commit_index {commit_index}, n2 must reject prev_log_index "
            f"{request.prev_log_index} of term {request.prev_log_term} with leader_commit {request.leader_commit}, and "
            f"keep {kept}, which may be committed"
        )
        assert not reply.success, why
        assert terms_of(n2.log)[: len(kept)] == kept, why


@pytest.mark.rule("F2.AppendEntries.1")
@pytest.mark.parametrize(
    "sent, prev",
    [((), (2, 2)), ((2,), (2, 2)), ((2,), (1, 1))],
    ids=["in a heartbeat", "before the new entry", "at the new entry"],
)
def test_a_conflict_with_a_deposed_leader_deletes_nothing(sent, prev):
    """F2.AppendEntries.1: A follower checks the term first. An older term's leader may lack committed entries."""
    n2 = server(1, 3, id="n2", current_term=3)
    request = append_entries(*sent, term=2, prev=prev)

    reply = replication.handle_append_entries(n2, request)

    assert terms_of(n2.log) == [1, 3], "entry 2 may be committed, so a request of an old term must not delete it"
    assert not reply.success


# Paragraphs 7 and 8: the followers' logs become like the leader's


@pytest.mark.rule("F2.AppendEntries.3")
def test_a_follower_deletes_a_conflict_but_no_entry_that_it_has_acknowledged_to_this_leader():
    """F2.AppendEntries.3: The leader may have committed what n2 has acknowledged, so a late request deletes nothing."""
    n2 = server(1, 2, id="n2", current_term=3)
    late, newer = append_entries(3, term=3, prev=(1, 1)), append_entries(3, 3, 3, term=3, prev=(1, 1))

    replication.handle_append_entries(n2, newer)
    acknowledged = terms_of(n2.log)
    replication.handle_append_entries(n2, late)

    assert acknowledged == [1, 3, 3, 3]
    why = f"n2 had acknowledged 4 entries, but a late AppendEntries left its log with {n2.log.last_index}"
    assert terms_of(n2.log) == acknowledged, why


@pytest.mark.rule("F2.AppendEntries.3")
def test_a_conflicting_entry_and_all_that_follow_it_are_deleted():
    """F2.AppendEntries.3: A follower deletes an entry whose term differs from the leader's, and all later ones."""
    n2 = server(1, 1, 2, 2, 2, id="n2", current_term=3)
    entry_2 = n2.log.entry_at(2)
    request = append_entries(1, 3, term=3, prev=(1, 1))

    reply = replication.handle_append_entries(n2, request)

    assert reply.success
    assert terms_of(n2.log) == [1, 1, 3]
    why = "entry 2 was deleted and appended again, although it did not conflict"
    assert n2.log.entry_at(2) is entry_2, why


@pytest.mark.rule("F2.AppendEntries.3")
def test_an_entry_conflicts_even_if_its_term_is_newer_than_that_of_the_leaders_entry():
    """F2.AppendEntries.3: Any other term is a conflict. Here the leader's entry of term 2 replaces one of term 3."""
    n2 = server(1, 3, id="n2", current_term=4)
    request = append_entries(2, 4, term=4, prev=(1, 1))

    replication.handle_append_entries(n2, request)

    assert terms_of(n2.log) == [1, 2, 4]


@pytest.mark.rule("F2.AppendEntries.4")
@pytest.mark.parametrize(
    "sent, terms",
    [((), [1, 2, 2]), ((2,), [1, 2, 2]), ((2, 2, 2), [1, 2, 2, 2])],
    ids=["a heartbeat", "a late message", "one new entry"],
)
def test_only_new_entries_are_appended_and_a_late_message_deletes_nothing(sent, terms):
    """F2.AppendEntries.4: A follower appends the entries that it lacks, and keeps those that it has."""
    n2 = server(1, 2, 2, id="n2", current_term=2)
    request = append_entries(*sent, term=2, prev=(1, 1))

    reply = replication.handle_append_entries(n2, request)

    assert reply.success
    why = f"n2 must keep what it has acknowledged, and add what is new; it has {terms_of(n2.log)}"
    assert terms_of(n2.log) == terms, why


@pytest.mark.rule("F2.Leaders.3.1")
def test_after_a_success_the_leader_knows_how_far_the_follower_matches():
    """F2.Leaders.3.1: If a follower accepts entries, the leader advances its next_index and match_index."""
    n1 = leader(1, 1, 1, current_term=1, next_index={"n2": 2})
    request, reply = append_entries(1, term=1, prev=(1, 1)), AppendEntriesReply(term=1, success=True)

    replication.handle_append_entries_reply(n1, "n2", request, reply)

    assert (n1.match_index["n2"], n1.next_index["n2"]) == (2, 3)
    assert (n1.match_index["n3"], n1.next_index["n3"]) == (0, 4)


@pytest.mark.rule("F2.Leaders.3.1")
@pytest.mark.parametrize("known, match_index", [(4, 4), (0, 3)])
def test_a_late_success_takes_neither_next_index_nor_match_index_back(known, match_index):
    """F2.Leaders.3.1: Replies may come late or twice (§5.5). Neither index ever decreases for that."""
    n1 = leader(1, 1, 1, 1, current_term=1, next_index={"n2": 5}, match_index={"n2": known})
    late, reply = append_entries(term=1, prev=(3, 1)), AppendEntriesReply(term=1, success=True)

    replication.handle_append_entries_reply(n1, "n2", late, reply)

    assert (n1.match_index["n2"], n1.next_index["n2"]) == (match_index, 5)


# The paragraph before the last: a leader never overwrites or deletes entries in its own log


@pytest.mark.parametrize(
    "reply",
    [AppendEntriesReply(3, False, 1, 1), AppendEntriesReply(3, False, None, 1), AppendEntriesReply(3, True)],
    ids=["a conflict", "a gap", "success"],
)
def test_a_leader_never_deletes_or_overwrites_its_own_entries(reply):
    """Fig. 3, Leader Append-Only: Whatever a follower answers, the leader's log stays as it is."""
    n1 = leader(1, 1, 2, 3, current_term=3)
    request = append_entries(term=3, prev=(4, 3))

    replication.handle_append_entries_reply(n1, "n2", request, reply)

    assert terms_of(n1.log) == [1, 1, 2, 3]


# Not in the paper: a message that breaks Fig. 3 is refused, and changes nothing


def test_a_second_leader_in_a_term_is_refused_and_changes_nothing():
    """Fig. 3, Election Safety: A term has at most one leader."""
    n1 = leader(1, current_term=2)
    request = append_entries(2, term=2, prev=(1, 1), leader_id="n2")

    with pytest.raises(SafetyViolation, match="Election Safety"):
        refuse_the_impossible(n1, request)

    assert (n1.role, n1.leader_id) == (Role.LEADER, "n1")
    assert terms_of(n1.log) == [1]


@pytest.mark.parametrize("current_term", [1, 3])
@pytest.mark.parametrize("prev", [(0, 0), (1, 1)])
def test_entries_that_contradict_committed_ones_are_refused_and_change_nothing(current_term, prev):
    """Fig. 3, Leader Completeness: A committed entry is in the logs of all later leaders."""
    n1 = server(1, 1, 1, current_term=current_term, commit_index=2)
    wrong = append_entries(3, 3, term=3, prev=prev, leader_id="n2")

    with pytest.raises(SafetyViolation, match="Leader Completeness"):
        refuse_the_impossible(n1, wrong)

    assert n1.current_term == current_term
    assert terms_of(n1.log) == [1, 1, 1]


@pytest.mark.parametrize("current_term", [1, 3])
def test_entries_after_the_committed_ones_may_be_replaced(current_term):
    """Fig. 3, Leader Completeness: It says nothing about entries that are not committed."""
    n1 = server(1, 1, 1, current_term=current_term, commit_index=2)
    request = append_entries(3, term=3, prev=(2, 1), leader_id="n2")

    refuse_the_impossible(n1, request)
    reply = replication.handle_append_entries(n1, request)

    assert reply.success


def test_a_deposed_leaders_contradiction_is_just_stale():
    """F2.AppendEntries.1: A leader of an older term is rejected for its term."""
    n1 = server(1, 3, current_term=3, commit_index=2)
    request = append_entries(2, term=2, prev=(1, 1))

    refuse_the_impossible(n1, request)
    reply = replication.handle_append_entries(n1, request)

    assert not reply.success
    assert terms_of(n1.log) == [1, 3]
