"""In each turn-by-turn test, `s` stops in the rules that the test's docstring is about, and in no later section's.

At those stops, `cluster.show()` has the facts that the rule decides by.
"""

import re
import sys
from collections import Counter

import pytest
from processes import ROOT
from terminals import Terminal
from walks import BY_HAND, TRACE, Walk

pytestmark = pytest.mark.timeout(600)  # the first test waits for some 4,000 stops, and a screen at each

# For each test, the stops that tell the story of its docstring, in their order. Each is a thread and a function.
ABOUT = {
    "an_election": "n1/election-timer begin_election, n2/rpc-from-n1 grants_vote, n1/peer-n2 become_leader",
    "a_thread_that_has_nothing_to_do_sleeps": "n1/peer-n2 due_at, n1/election-timer due_at",
    "a_split_vote": """
        n1/election-timer begin_election, n2/election-timer begin_election, n3/election-timer begin_election,
        n2/rpc-from-n1 has_not_voted_for_another, n3/rpc-from-n1 has_not_voted_for_another,
        n1/peer-n3 become_leader_if_elected""",
    "a_vote_that_arrives_after_the_term_has_changed_does_not_count": """
        n1/peer-n2 exchange, n2/rpc-from-n1 grants_vote, n1/election-timer begin_election,
        n1/peer-n2 answers_our_candidacy""",
    "a_write": """
        main append_command, n1/disk record_own_disk, n2/rpc-from-n1 append_new_entries,
        n1/peer-n2 advance_commit_index, n1/apply entries_to_apply, n1/apply _put""",
    "a_follower_learns_of_a_commit_from_the_next_heartbeat": """
        n2/rpc-from-n1 append_new_entries, n1/peer-n2 advance_commit_index, n2/rpc-from-n1 follow_leader_commit,
        n2/apply entries_to_apply""",
    "a_leader_sends_an_entry_before_its_own_disk_has_it": """
        n1/peer-n2 record_match, n1/peer-n2 index_stored_on_majority, n1/peer-n3 index_stored_on_majority""",
    "a_new_leader_repairs_a_log": """
        n2/peer-n3 become_leader, n3/peer-n2 become_leader, n1/rpc-from-n3 refusal_with_conflict,
        n3/peer-n1 index_to_try_next, n1/rpc-from-n3 delete_conflicting_entries""",
    "a_server_that_lacks_a_committed_entry_is_not_elected": """
        n1/peer-n2 advance_commit_index, n2/rpc-from-n3 is_at_least_as_up_to_date""",
    "a_crash": "n2/rpc-from-n1 write, main state_from, n2/rpc-from-n1 follow_leader_commit, n2/apply entries_to_apply",
    "joint_consensus": """
        main begin_change, n1/peer-n4 record_catch_up, n1/peer-n4 begin_joint_consensus_if_caught_up,
        n1/peer-n4 append_configuration, n2/rpc-from-n1 _use_configuration, n1/peer-n2 reached_by_majority,
        n1/peer-n4 reached_by_majority, n1/peer-n4 leave_joint_consensus_if_committed,
        n1/peer-n4 step_down_if_removed""",
    "a_leader_crashes_during_joint_consensus": """
        n2/peer-n4 is_majority, n2/peer-n3 is_majority, n2/peer-n3 become_leader, n2/peer-n3 reached_by_majority,
        n2/peer-n3 leave_joint_consensus_if_committed, n2/peer-n3 append_configuration""",
    "a_leader_that_is_not_in_c_new_steps_down": """
        n1/peer-n2 reached_by_majority, n1/peer-n2 step_down_if_removed, n1/peer-n4 reached_by_majority,
        n1/peer-n4 step_down_if_removed, n1/peer-n4 become_follower""",
    "a_removed_server_is_ignored": """
        n3/election-timer begin_election, n2/rpc-from-n3 disregards, n1/rpc-from-n3 disregards""",
    "install_snapshot": """
        n1/apply position_of, n1/snapshot discard_what_it_replaces, n1/peer-n3 needs_snapshot,
        n1/peer-n3 install_snapshot_request, n3/rpc-from-n1 install_snapshot, n3/apply must_reset_state_machine,
        n3/apply restore, n3/apply record_reset""",
    "a_snapshot_comes_in_chunks_and_later_entries_are_retained": """
        n3/rpc-from-n1 begin_receiving, n3/rpc-from-n1 record_chunk, n1/peer-n3 install_snapshot_request,
        n3/rpc-from-n1 wants_chunk, n3/rpc-from-n1 has_its_last_entry""",
    "a_follower_redirects_a_client": "main refuse_unless_leader, main takes_commands, main append_command",
    "a_command_that_is_sent_again_is_executed_once": """
        main append_command, n2/peer-n3 advance_commit_index, n2/apply _execute_once, n2/apply remembered_reply""",
    "a_new_leader_holds_a_read_back_until_its_no_op_is_committed": """
        main read_index, n2/peer-n3 record_heartbeat_answer, n2/apply may_be_answered,
        n2/peer-n3 advance_commit_index, n2/apply _put, n2/apply leadership_is_confirmed, n2/apply _get""",
    "a_read": """
        main begin_read, n1/apply may_be_answered, n1/apply leadership_is_confirmed, n1/peer-n2 owes_heartbeat,
        n1/peer-n2 record_heartbeat_answer, n1/apply leadership_is_confirmed, n1/apply _get""",
    "a_deposed_leader_learns_of_it_before_it_answers_a_read": """
        main begin_read, n1/peer-n3 owes_heartbeat, n3/rpc-from-n1 is_stale, n1/peer-n3 become_follower,
        n1/peer-n3 end_futile_waits""",
    "a_server_that_returns_gets_no_pre_votes": """
        n3/election-timer begin_pre_vote, n2/rpc-from-n3 would_grant_vote, n3/peer-n2 handle_pre_vote_reply,
        n1/rpc-from-n3 would_grant_vote, n3/rpc-from-n1 recognize_leader""",
    "a_leader_that_hears_from_no_majority_steps_down": """
        n1/step-down last_contact_with_majority, n1/step-down step_down_without_majority,
        n1/step-down become_follower""",
    "a_transfer_waits_until_the_successor_has_the_whole_log": """
        main begin_transfer, n1/peer-n3 timeout_now_is_due, n1/peer-n3 record_match, n1/peer-n3 timeout_now_is_due,
        n1/peer-n3 timeout_now_request, n3/rpc-from-n1 handle_timeout_now, n3/election-timer begin_election,
        n3/peer-n2 become_leader""",
}
OF_SECTION_5 = list(ABOUT)[: list(ABOUT).index("joint_consensus")]
# The files of the later sections, and the words of which one is in the name of each test that is about them.
LATER = {
    "membership": "joint c_new removed",
    "configuration": "joint c_new removed",
    "compaction": "snapshot",
    "log": "joint c_new snapshot",
    "reads": "read transfer",
    "extensions": "redirects pre_votes no_majority transfer",
}
JOINT = "members n1 n2 n3 (C_old) and n2 n3 n4 (C_new)"
SNAPSHOT = "snapshot up to entry 2 of term 1"
# For each idea: its test, the stop at which the server decides, and what `cluster.show()` must say there.
DECIDING = {
    "catching up": (
        "joint_consensus, n1/peer-n4 record_catch_up",
        "n1: learner n4 is catching up to entry 1, and is in no majority yet; n4: members none",
    ),
    "the latest configuration counts": (
        "joint_consensus, n2/rpc-from-n1 _use_configuration",
        f"n1: {JOINT}; n2 n3: members n1 n2 n3",
    ),
    "two majorities": ("joint_consensus, n1/peer-n2 reached_by_majority", f"n1 n2: {JOINT}"),
    "C_new follows the commit": (
        "joint_consensus, n1/peer-n4 leave_joint_consensus_if_committed",
        f"n1 n2 n4: {JOINT}; n1: voted_for n1  commit_index 2  last_applied 1",
    ),
    "either configuration may lead, also after a crash": (
        "a_leader_crashes_during_joint_consensus, n2/peer-n4 is_majority",
        f"n2 n4: {JOINT}; n2: votes n2=yes n4=yes",
    ),
    "a leader outside C_new": (
        "a_leader_that_is_not_in_c_new_steps_down, n1/peer-n2 reached_by_majority",
        "n1 n2: members n2 n3 n4 (C_new); n1: match_index n1=3 n2=3 n3=1 n4=2",
    ),
    "removed servers disrupt": (
        "a_removed_server_is_ignored, n2/rpc-from-n3 disregards",
        "n1 n2: members n1 n2 (C_new); n2: heard from a leader 20 ms ago (the minimum election timeout is 150 ms); "
        "n1: counts n2 as in contact 20 ms ago (the minimum election timeout is 150 ms)",
    ),
    "a snapshot covers applied entries": (
        "install_snapshot, n1/apply position_of",
        "n1: state machine x=1; n1: voted_for n1  commit_index 2  last_applied 2",
    ),
    "save, then discard": (
        "install_snapshot, n1/snapshot discard_what_it_replaces",
        f"n1: is taking a {SNAPSHOT}, with members n1 n2 n3",
    ),
    "the leader sends it": (
        "install_snapshot, n1/peer-n3 needs_snapshot",
        f"n1: {SNAPSHOT}, with members n1 n2 n3; n1: next_index n2=3 n3=2",
    ),
    "reset the state machine": (
        "install_snapshot, n3/apply must_reset_state_machine",
        f"n1 n3: {SNAPSHOT}, with members n1 n2 n3; n1: state machine x=1; n2 n3: state machine is empty",
    ),
    "chunks": (
        "a_snapshot_comes_in_chunks_and_later_entries_are_retained, n3/rpc-from-n1 wants_chunk",
        f"n3: has received 80 bytes of n1's {SNAPSHOT}",
    ),
    "discard or retain the log": (
        "a_snapshot_comes_in_chunks_and_later_entries_are_retained, n3/rpc-from-n1 has_its_last_entry",
        f"n3: has received all of n1's {SNAPSHOT}",
    ),
    "the redirect": (
        "a_follower_redirects_a_client, main takes_commands",
        "n2: has a client's request, but takes n1 for the leader",
    ),
    "serial numbers": (
        "a_command_that_is_sent_again_is_executed_once, n2/apply remembered_reply",
        "n2 n3: session 2 remembers the reply to #1; n2 n3: state machine x=1",
    ),
    "the no-op before a read": (
        "a_new_leader_holds_a_read_back_until_its_no_op_is_committed, n2/apply may_be_answered",
        "n2: a read needs a majority for round 1, and last_applied >= 3; n2 n3: state machine is empty; "
        "n2: a read waits for entry 3, but commit_index is 1",
    ),
    "heartbeats before a read": (
        "a_read, n1/apply leadership_is_confirmed",
        "n1: heartbeats: round 1, answered n2=0 n3=0",
    ),
    "a server that hears from a leader says no": (
        "a_server_that_returns_gets_no_pre_votes, n1/rpc-from-n3 would_grant_vote",
        "n3: pre_votes n2=no n3=yes; n2: heard from a leader 20 ms ago (the minimum election timeout is 150 ms); "
        "n1: counts n2 as in contact 20 ms ago (the minimum election timeout is 150 ms)",
    ),
    "the successor needs the whole log": (
        "a_transfer_waits_until_the_successor_has_the_whole_log, n1/peer-n3 timeout_now_is_due",
        "n1: transfer_target n3; n1: match_index n1=3 n2=3 n3=2",
    ),
}


@pytest.fixture(scope="module")
def walked():
    """Return for each test all stops of `s`, and the screen at each. One pdb serves all tests, to save time."""
    stops, screens = {}, {}
    with Terminal([*TRACE, BY_HAND]) as terminal:
        walk = Walk(terminal)
        for test in ABOUT:
            if stops:
                walk.type("c")
            stops[test], screens[test] = [], []
            for stop in walk.each_stop_of_the_test():
                stops[test].append(stop)
                screens[test].append((f"{stop[0]} {stop[2]}", terminal.ask("cluster.show()").splitlines()))
    return stops, screens


@pytest.fixture
def stops(walked):
    return walked[0]


@pytest.fixture
def screens(walked):
    return walked[1]


def test_the_table_has_every_turn_by_turn_test():
    assert re.findall(r"^def test_(\w+)", (ROOT / BY_HAND).read_text(encoding="utf-8"), re.MULTILINE) == list(ABOUT)


@pytest.mark.parametrize("test", ABOUT)
def test_s_stops_in_the_rules_that_the_docstring_is_about(test, stops):
    later = (f"{thread} {function}" for thread, _, function, _ in stops[test])
    for expected in ABOUT[test].split(","):
        assert expected.strip() in later


@pytest.mark.parametrize("test", ABOUT)
def test_s_stops_in_no_helper_and_in_no_section_that_the_test_is_not_about(test, stops):
    others = {file for file, words in LATER.items() if not any(word in test for word in words.split())}
    helpers = {path.stem for path in ROOT.glob("tests/helpers/*.py")}
    assert {file for _, file, _, _ in stops[test]} & {*others, *helpers} == set()


@pytest.mark.parametrize("idea", DECIDING)
def test_at_the_deciding_line_the_screen_has_the_facts(idea, screens):
    (test, stop), facts = DECIDING[idea][0].split(", "), set(DECIDING[idea][1].split("; "))
    there = [screen for place, screen in screens[test] if place == stop]
    assert any(facts <= set(screen) for screen in there), "\n".join(line for screen in there for line in screen)


@pytest.mark.parametrize("test", ABOUT)
def test_each_screen_fits_into_80_columns_and_24_rows_with_the_prompt_above_and_below(test, screens):
    for _, screen in screens[test]:
        assert 5 < len(screen) <= 22 and max(map(len, screen)) <= 80, "\n".join(screen)


@pytest.mark.parametrize("test", OF_SECTION_5)
def test_a_reader_of_section_5_sees_no_line_about_a_later_section(test, screens):
    text = "\n".join(line for _, screen in screens[test] for line in screen)
    assert not re.findall(r"members|learner|: .*snapshot|state machine|session|for the leader|heard from|contact", text)


def test_in_a_snapshot_s_stops_at_rule_8_and_the_metadata_but_at_no_error_and_in_no_bookkeeping(stops):
    places = Counter(f"{file}.{function}" for _, file, function, _ in stops["install_snapshot"])
    assert places["state_machine.restore"] and places["log.position_of"] and not places["sessions._split"]
    assert places["compaction.belongs_to"] <= 4
    assert not [line for *_, line in stops["install_snapshot"] if line.startswith("raise ")]


def test_in_joint_consensus_s_stops_where_each_server_begins_to_use_it_and_in_no_bookkeeping(stops):
    users = [thread[:2] for thread, _, function, _ in stops["joint_consensus"] if function == "_use_configuration"]
    assert list(dict.fromkeys(users)) == ["n1", "n2", "n4"]
    functions = {function for _, _, function, _ in stops["joint_consensus"]}
    assert not functions & {"follow_configuration", "begin_round", "_begin_change"}


def test_a_test_that_is_not_about_an_election_begins_after_it(stops):
    later = {test: stops[test] for test in ABOUT if test not in OF_SECTION_5}
    electing = {test for test in later if "begin_election" in (function for _, _, function, _ in later[test])}
    transfer = "a_transfer_waits_until_the_successor_has_the_whole_log"
    assert electing == {"a_leader_crashes_during_joint_consensus", "a_removed_server_is_ignored", transfer}


def test_no_screen_speaks_of_a_read_during_a_transfer(screens):
    for _, screen in screens["a_transfer_waits_until_the_successor_has_the_whole_log"]:
        assert not re.findall(r"\bread", "\n".join(screen))


def test_no_screen_says_that_a_deposed_leader_lacks_a_commit(screens):
    """Its no-op is committed, but is no longer of the current term."""
    for _, screen in screens["a_deposed_leader_learns_of_it_before_it_answers_a_read"]:
        assert not re.findall("not committed|waits for entry", "\n".join(screen))


def test_s_follows_a_rule_to_its_end_although_the_rule_has_removed_the_reason_to_stop_there(stops):
    lines = [line for _, _, function, line in stops["joint_consensus"] if function.startswith("begin_joint")]
    assert lines[-2] == "state.catch_up = None" and lines[-1].startswith("append_configuration(")


def test_s_shows_where_the_round_of_a_heartbeat_is_taken_and_counted_but_only_while_a_read_waits(stops):
    later = (line for _, _, _, line in stops["a_read"])
    for begin in ("read_round = ", "with monitor.unlocked", "if replication.answers_our_leadership", "reads.record_"):
        assert any(line.startswith(begin) for line in later)
    assert not [stop for stop in stops["a_write"] if "read_round" in stop[3] or stop[2] == "_note_reply"]


def test_with_threads_that_really_run_a_read_stops_in_its_rules_but_not_when_another_thread_asks_them(tmp_path):
    program = """
from raft_threads.learn.simulation.cluster import SimulatedCluster
with SimulatedCluster() as cluster:
    cluster.put("x", "1", via=cluster.elect("n1"))
    cluster.wait_until_applied_everywhere()
    breakpoint()
    cluster.read("x")
"""
    (tmp_path / "mine.py").write_text(program, encoding="utf-8")
    with Terminal([sys.executable, str(tmp_path / "mine.py")]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "_get")
    assert walk.passes("main begin_read", r"n1/peer-n. record_heartbeat_answer", "n1/apply may_be_answered")
    assert {thread for thread, _, function in walk.stops if function == "leadership_is_confirmed"} == {"n1/apply"}
