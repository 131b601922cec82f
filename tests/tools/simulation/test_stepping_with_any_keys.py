"""Every way into pdb opens a prompt, and no key but `c` and `q` leaves Raft, or ends a test without another stop."""

import os
import random
import re
import sys

import pytest
from terminals import CTRL_D, Terminal
from walks import BY_HAND, ELECTION, RAFT, SIMULATED, TRACE, Walk, copy_with

AN_ELECTION = f"{BY_HAND}::test_an_election"
A_WRITE = f"{BY_HAND}::test_a_write"
A_PUT = "tests/cluster/test_section_5_2_elections_on_servers.py::test_a_majority_of_the_full_cluster_is_needed[4-3]"
BOTH_KINDS = pytest.mark.parametrize("test", [ELECTION, AN_ELECTION], ids=["simulated", "turn by turn"])
PYTEST = TRACE[:-1]


def name_of(test):
    return re.search(r"::(\w+)", test)[1]


# The ways in


@BOTH_KINDS
@pytest.mark.parametrize("place", ["test", "rule"])
def test_breakpoint_opens_a_prompt_from_which_s_leads_through_the_election(test, place, tmp_path):
    function = name_of(test) if place == "test" else "begin_election"
    copy_with("breakpoint()", function, tmp_path)
    with Terminal([*PYTEST, test], tmp_path) as terminal:
        walk = Walk(terminal)
        assert walk.stops[-1][2] == function
        walk.until("s", "grants_vote")
        assert walk.is_only_in(rf"test_\w+|{RAFT}")
        terminal.type("c")
        assert terminal.end() == 0 and "1 passed" in terminal.text


@BOTH_KINDS
def test_after_a_failure_pytests_prompt_shows_the_cluster(test, tmp_path):
    copy_with("raise ValueError('a slip')", "become_leader", tmp_path)
    with Terminal([*PYTEST, "--pdb", test], tmp_path) as terminal:
        assert Walk(terminal).stops[-1][2] == "become_leader"
        assert "candidate, term 1" in terminal.ask("cluster.show()")
        terminal.type("c")
        assert terminal.end() == 1 and "1 failed" in terminal.text


@BOTH_KINDS
def test_pytest_under_pdb_stops_at_a_breakpoint_and_steps_on_through_raft(test):
    with Terminal([sys.executable, "-m", "pdb", "-m", "pytest", "-s", "-p", "no:cacheprovider", test]) as terminal:
        walk = Walk(terminal)
        terminal.ask("b election.begin_election")
        del walk.stops[:]
        assert walk.type("c")[2] == "begin_election"
        walk.until("s", "grants_vote")
        assert walk.is_only_in(rf"test_\w+|{RAFT}")


def test_s_leads_into_raft_from_a_test_that_uses_no_fixture():
    with Terminal([*TRACE, f"{SIMULATED}test_heartbeats_prevent_elections"]) as terminal:
        walk = Walk(terminal)
        assert "SimulatedCluster(" in walk.line and "when n1" in walk.first_prompt
        assert walk.type("s")[2] == "test_heartbeats_prevent_elections"
        walk.until("s", "grants_vote")
        assert walk.is_only_in(rf"test_\w+|{RAFT}")


# The keys


def test_s_over_a_line_that_raises_names_the_error_and_its_thread(tmp_path):
    copy_with("raise ValueError('a slip')", "begin_election", tmp_path)
    with Terminal([*TRACE, ELECTION], tmp_path) as terminal:
        walk = Walk(terminal)
        walk.until("s", "begin_election")
        while "ValueError: a slip" not in walk.answer:
            assert walk.type("s")[2] == name_of(ELECTION)
        assert walk.answer.count("a slip") == 1 and walk.stops[-1][0].endswith("/election-timer")


def test_in_a_rule_s_passes_over_fields_of_later_sections_but_no_comment_hides_a_line(tmp_path):
    comments = ["not in an earlier term", "§6", "Diss. §3.10", "see _note_request", "no state.extensions.pre_votes = 1"]
    lines = [f"state.voted_for = state.id  # {comment}" for comment in comments]
    copy_with("\n    ".join([*lines, "state.catch_up = None"]), "begin_election", tmp_path)
    with Terminal([*TRACE, AN_ELECTION], tmp_path) as terminal:
        walk, seen = Walk(terminal), []
        walk.until("s", "begin_election")
        while walk.stops[-1][2] == "begin_election":
            seen.append(walk.line)
            walk.type("s")
    assert seen[: len(lines)] == lines
    assert not re.search("catch_up|extensions", " ".join(seen[len(lines) :]))


@pytest.mark.parametrize("keys", ["s s s s r r", "s s s s u n"])
def test_leaving_a_turn_stops_on_the_next_line_of_the_test(keys):
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        assert walk.keys(keys)[2] == "test_an_election" and "Role.CANDIDATE" in walk.line


def test_n_in_a_caller_stops_after_its_call_and_s_then_passes_over_bookkeeping():
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        walk.type("when n2 gets a message")
        walk.until("u", "exchange")
        assert "transport.call" in walk.line
        assert walk.type("n") == ("n1/peer-n2", "peer_thread", "exchange")
        while "handle_reply(" not in walk.line:
            assert walk.type("n")[2] == "exchange"
        assert walk.type("n")[2] == "exchange" and "_note_reply(" in walk.line
        assert walk.type("s")[2] == "test_an_election" and "Role.LEADER" in walk.line


def test_back_repeats_a_move_up_the_stack():
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        before = walk.keys("s s s s s s u n"), walk.line
        walk.type("n")
        assert (walk.type("back"), walk.line) == before


def test_back_repeats_no_command_with_a_prompt_of_its_own_and_nothing_that_was_typed_there():
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        before = walk.keys("s s"), walk.line
        terminal.ask("b replication.append_command")
        for command, prompt, way_out in [
            ("interact", ">>> ", CTRL_D),
            ("debug print(6 * 7)", "((Pdb)) ", b"c\n"),
            ("commands", "(com) ", b"end\n"),
        ]:
            terminal.type(command)
            terminal.read_until(prompt)
            os.write(terminal.fileno(), way_out)
            terminal.prompt()
        walk.type("n")
        assert (walk.type("back"), walk.line) == before and "***" not in walk.answer


def test_n_on_a_wait_that_never_returns_stops_at_the_end_of_the_test():
    """A leader's election timer sleeps for good."""
    with Terminal([*TRACE, ELECTION]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "start_election")
        while walk.type("n")[0] != "main":
            last_line = walk.line
        assert ".wait(" in last_line and walk.stops[-1][2] == name_of(ELECTION)


def test_n_on_a_wait_that_never_returns_stops_in_a_script_when_its_cluster_has_stopped(tmp_path):
    program = """
from raft_threads.learn.simulation.cluster import SimulatedCluster
with SimulatedCluster() as cluster:
    breakpoint()
    cluster.elect("n1")
    cluster.run_for(1)
print("the end")
"""
    (tmp_path / "mine.py").write_text(program, encoding="utf-8")
    with Terminal([sys.executable, str(tmp_path / "mine.py")]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "start_election")
        walk.until("n", "<module>")
        assert walk.line == 'print("the end")' and "Killed" not in terminal.text


def test_debug_steps_through_an_expression_and_the_keys_then_work_as_before():
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "work")
        terminal.type("debug print('looked', 6 * 7)")
        terminal.read_until("((Pdb)) ")
        assert "looked 42" in terminal.ask("c").partition("LEAVING")[0]
        assert walk.type("s")[2] == "start_election"


KEYS = {"s": 12, "n": 6, "r": 2, "u": 3, "d": 1, "unt": 1, "turn": 1}


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(each, marks=pytest.mark.soak) for each in range(2, 60))])
def test_random_keys_stop_only_in_raft_and_reach_the_end_of_each_test(seed):
    """`u` may show any caller, and so may `r` after it: the user has asked for that function."""
    dice, tests = random.Random(seed), [AN_ELECTION, A_WRITE, ELECTION, A_PUT]
    with Terminal([*TRACE, *tests]) as terminal:
        walk = Walk(terminal)
        for test in tests:
            assert walk.stops[-1][2] == name_of(test)
            typed = []
            while not ("--Return--" in walk.answer and walk.stops[-1][2] == name_of(test)):
                key = dice.choices(list(KEYS), list(KEYS.values()))[0] if len(typed) < 150 else "test"
                is_asked_for = key in "ud" or (key == "r" and typed[-1:] in (["u"], ["d"]))
                typed.append(key)
                _, file, function = walk.type(key)
                is_raft = re.fullmatch(rf"test_\w+|{RAFT}|membership", file) and function != "react"
                assert is_raft or is_asked_for, f"seed {seed}, {test}: {' '.join(typed)}\n{walk.answer}"
            if test != tests[-1]:
                walk.type("c")
        terminal.type("c")
        assert terminal.end() == 0 and "4 passed" in terminal.text


# Sleeping and waking


def test_s_shows_who_wakes_a_thread_and_where_one_that_has_worked_goes_back_to_sleep():
    with Terminal([*TRACE, ELECTION]) as terminal:
        walk = Walk(terminal)
        while not re.search(r"wakes n\d/peer-n\d$", walk.answer, re.MULTILINE):
            walk.until("s", "wake_up")
        timer = walk.stops[-1][0]
        assert timer.endswith("/election-timer") and walk.line == "self.wake.notify_all()"
        walk.until("s", "main")
        assert walk.stops[-1][0] == timer and walk.line.startswith("self.wake.wait(")
        walk.until("s", name_of(ELECTION))
        walk.until("s", name_of(ELECTION))
    sleepers = {thread for thread, _, function in walk.stops if function == "main"}
    assert sleepers <= {thread for thread, _, function in walk.stops if function not in ("main", "wake_up")}
    assert any("/peer-" in thread for thread in sleepers)
