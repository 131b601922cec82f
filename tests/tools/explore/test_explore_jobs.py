"""`explore` shares its bounds between processes, and says the same as with one."""

import re
import signal
import sys
from types import SimpleNamespace

import pytest
from edited_copies import edited_copy, run_in
from edited_rules import first_with
from systems import needs_signals
from terminals import Terminal

from raft_threads.learn.explore import choices, jobs
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.outcome import Settings

SMALL = [first_with(servers=2), first_with(reads=1), first_with(progress=True)]


@pytest.fixture
def said_with_one_and_three_jobs(say, monkeypatch):
    """Return a function that searches within some bounds twice. Even the first ones go to other processes."""

    def search(bounds, options=""):
        monkeypatch.setattr(choices, "DEFAULT_BOUNDS", bounds)
        monkeypatch.setattr(jobs, "STATES_BEFORE_OTHER_PROCESSES", 0)
        return [say(f"run_demo.py explore {options} --jobs {number}") for number in (1, 3)]

    return search


def test_the_all_clear_is_the_same(said_with_one_and_three_jobs):
    alone, shared = said_with_one_and_three_jobs(SMALL)
    assert alone == shared and shared.code == 0 and shared.out.count(" states  ") == 3


def test_the_first_bounds_that_fail_are_reported_although_later_ones_fail_sooner(said_with_one_and_three_jobs):
    slow, quick = Bounds(3, commands=1, restarts=True, late=True), Bounds(1, restarts=True)
    alone, shared = said_with_one_and_three_jobs([slow, quick, Bounds(9)], "--without F2.State.2")
    assert alone == shared and shared.code == 1 and str(slow) in " ".join(shared.out.split())


def test_the_limit_on_states_is_reached_at_the_same_place(said_with_one_and_three_jobs):
    alone, shared = said_with_one_and_three_jobs([Bounds(1), Bounds(9), Bounds(8)], "--max-states 5000")
    assert alone == shared and shared.code == 2 and shared.out.count(" states  ") == 2


def test_a_large_search_waits_until_those_before_it_have_ended(monkeypatch):
    turn, pauses = jobs._Turn(), []

    def sleep(seconds):
        pauses.append(turn.read())
        turn.write(1)

    monkeypatch.setattr(jobs, "STATES_BEFORE_ITS_TURN", 10)
    monkeypatch.setattr(jobs, "time", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(jobs, "gc", SimpleNamespace(disable=lambda: None))
    try:
        outcome = jobs._search_in_turn([SMALL[0]] * 2, Settings(10**6, True, None), turn, 1)
        assert pauses == [(0, 0, 0)] and outcome.is_complete and turn.read()[1] > 0
    finally:
        turn.remove()


@pytest.mark.timeout(300)
def test_a_written_breakpoint_gets_the_terminal_whatever_jobs_says(tmp_path):
    """No small bounds have a third term, so other processes would have started by then."""
    edit = "    state.current_term += 1"
    edited_copy(tmp_path, "election.py", edit, f"    if state.current_term == 2: breakpoint()\n{edit}")
    assert "(Pdb) 42" in run_in(tmp_path, "explore --jobs 2", typed="p 6 * 7\nq\ny\n").stdout


@needs_signals
@pytest.mark.timeout(300)
def test_a_terminal_shows_the_progress_of_other_processes_and_ctrl_c_tells_how_far_they_came():
    code = "from raft_threads.cli.programs import main; from raft_threads.learn.explore import bounds, choices, jobs; "
    code += "choices.DEFAULT_BOUNDS = [bounds.Bounds(terms) for terms in (1, 9, 8)]; "
    code += "jobs.STATES_BEFORE_OTHER_PROCESSES = 0; exit(main(['explore', '--jobs', '2']))"
    with Terminal([sys.executable, "-c", code]) as terminal:
        terminal.read_until(" steps deep: 3 servers, 9 terms")
        terminal.send(signal.SIGINT)
        said = terminal.read_until("Interrupted. So far")
        assert re.search(r"\d states  3 servers, 9 terms: only the runs of up to \d+ steps", said)
        assert terminal.end() == 130 and "Traceback" not in said
