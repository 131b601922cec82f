"""Each report of an endless loop names a line of its function, even if Python knows none (python/cpython#107901)."""

import inspect
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from edited_rules import Edit
from processes import environment
from scratch_copies import copy_for
from systems import needs_signals

from raft_threads import replication
from raft_threads.learn.exercises.exercise import functions_of, read_source
from raft_threads.learn.exercises.rule_or_module import run_tests
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION
from raft_threads.learn.exercises.threads import command as threads
from raft_threads.learn.simulation.one_file.imports import FIRST_SERVER

# It calls nothing, so Python can interrupt it only at the jump to its beginning.
LOOP = "for zero in iter(int, 1):\n    if not zero:\n        count = zero\n"
RULE, ITS_FIRST_STEP = "advance_commit_index", "    n = index_stored_on_majority(state)\n"


def write_with_loop(path, source, function):
    """Copy `source` to `path`, with the loop in `function`. Return the lines from its `def` to the loop's end."""
    node = functions_of(source)[function]
    lines = read_source(source).splitlines(keepends=True)
    last_statement = node.body[-1]
    lines.insert(last_statement.lineno - 1, textwrap.indent(LOOP, " " * last_statement.col_offset))
    path.write_text("".join(lines), encoding="utf-8")
    return range(node.lineno, last_statement.lineno + LOOP.count("\n"))


def line_in(report, pattern):
    found = re.search(pattern, " ".join(report.split()))
    assert found, report
    return int(found[1])


@pytest.mark.usefixtures("say")
@pytest.mark.parametrize(
    "tests",
    ["tests/paper/test_section_5_3_commit_and_apply.py", "tests/cluster/test_figure_8_on_servers.py"],
    ids=["the test calls it", "a server's thread calls it"],
)
def test_the_exercise_of_a_rule_names_a_line(tests):
    lines = write_with_loop(copy_for("F2.Leaders.4"), Path(replication.__file__), RULE)
    outcome = run_tests.run(sys.executable, Path("copy"), ["--maxfail=1", "--tb=short", tests])
    report = "\n".join([outcome.summary, *outcome.failures.values()])
    assert line_in(report, r"your line (\d+): .* your function does not return") in lines


@pytest.mark.usefixtures("say")
@pytest.mark.timeout(600)
def test_the_story_of_a_module_names_a_line(monkeypatch):
    monkeypatch.setattr(run_tests, "SEARCH_PATIENCE", 600)
    path = copy_for("replication")
    empty = f'    raise NotImplementedError("to be written: {RULE}")\n'
    path.write_text(read_source(path).replace(empty, textwrap.indent(LOOP, "    ")), encoding="utf-8")
    story = run_tests.story_of_a_run(Path("copy"))
    assert line_in(story, r"does not return.*replication\.py:(\d+)") == functions_of(path)[RULE].lineno


def test_exercise_raft_names_a_line(say, tmp_path):
    say("run_demo.py", "exercise", "raft", tmp_path)
    lines = write_with_loop(tmp_path / "raft.py", SOLUTION, "start_election")
    said = say("run_demo.py", "exercise", "check", tmp_path)
    assert said.code == 1 and line_in(said.out, r":(\d+): in `.*`, start_election does not return") in lines


def test_exercise_threads_names_a_line(say, tmp_path, monkeypatch):
    monkeypatch.setattr(threads, "SEEDS", range(1))
    say("run_demo.py", "exercise", "threads", tmp_path)
    lines = write_with_loop(tmp_path / "server.py", Path(FIRST_SERVER), "Server.run_elections")
    said = say("run_demo.py", "exercise", "check", tmp_path)
    assert line_in(said.out + said.err, r"server\.py, line (\d+): this never returns") in lines


def test_explore_names_a_line(say):
    source, first = inspect.getsourcelines(replication.advance_commit_index)
    with Edit(f"replication.{RULE}", ITS_FIRST_STEP, textwrap.indent(LOOP, "    ")).in_place():
        said = say("run_demo.py explore")
    assert first <= line_in(said.out, r"never returns\. .*replication\.py, line (\d+)") < first + len(source)


@needs_signals
def test_a_test_whose_time_runs_out_in_the_loop_fails_without_ending_pytest(tmp_path):
    test = "import pytest\n@pytest.mark.timeout(1, func_only=True)\ndef test_loops():\n"
    (tmp_path / "test_a.py").write_text(test + textwrap.indent(LOOP, "    "), encoding="utf-8")
    (tmp_path / "pytest.ini").touch()
    command = [sys.executable, "-m", "pytest", "-p", "running_and_reporting"]
    done = subprocess.run(command, cwd=tmp_path, env=environment(), capture_output=True, text=True)
    assert done.returncode == 1 and "Timeout" in done.stdout, done.stdout
