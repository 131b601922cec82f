"""pdb reads a condition from the first comma on. Our breakpoints work although a folder's name has one."""

import re
import sys

import pytest
from terminals import Terminal
from walks import BY_HAND, TRACE, Walk, copy_project

from raft_threads.learn.rules.book.threads import THREAD_RULES


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    folder = tmp_path_factory.mktemp("comma") / "OneDrive - Acme, Inc" / "raft"
    copy_project(folder)
    return folder


def test_a_breakpoint_in_a_rule_stops_also_with_a_condition_and_after_back(project):
    with Terminal([*TRACE, f"{BY_HAND}::test_an_election"], project) as terminal:
        walk = Walk(terminal)
        assert terminal.ask("b election.is_stale, state.id in ('n2', 'n3')").startswith("Breakpoint 1 at ")
        assert terminal.ask("tbreak election.become_leader").startswith("Breakpoint 2 at ")
        assert walk.type("c") == ("n2/rpc-from-n1", "election", "is_stale")
        assert walk.type("c")[2] == "become_leader"
        assert walk.type("back")[2] == "is_stale"


def test_step_stops_where_a_rule_of_threads_matters(project):
    with Terminal([sys.executable, "run_demo.py", "step", "T5"], project) as terminal:
        assert THREAD_RULES["T5"].stop in terminal.prompt()


def test_the_line_that_a_figure_prints_for_a_learners_function_works_in_a_pdb_without_our_commands(project):
    mine = project.with_name("mine")
    mine.mkdir()
    (mine / "raft.py").write_text("def vote():\n    return True\n", encoding="utf-8")
    program = f"""
import runpy
from raft_threads.learn.rules.story_player import Stop
vote = runpy.run_path({str(mine / "raft.py")!r})["vote"]
print("type:", Stop(vote).command())
breakpoint()
vote()
"""
    with Terminal([sys.executable, "-c", program], project.parent) as terminal:
        terminal.type(re.findall(r"^type: (.*)", terminal.prompt(), re.MULTILINE)[0])
        terminal.read_until("Breakpoint 1 at ")
        terminal.prompt()
        assert "raft.py(2)vote()" in terminal.ask("c")
