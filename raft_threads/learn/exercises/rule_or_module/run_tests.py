"""Runs the project's tests with the learner's functions, in stages."""

import json
import os
import subprocess
import sys
import textwrap
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple, TextIO

from raft_threads.learn.exercises.earlier_folders import refuse_joined_at
from raft_threads.learn.exercises.exercise import MODULES, PROJECT, TO_BE_WRITTEN, Exercise, functions_of, missing_in
from raft_threads.learn.exercises.rule_or_module.pytest_plugin import RESULTS
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.find_code_and_tests import REQUIRED, WITH_OPTIONAL, files_to_pass, marked_tests
from raft_threads.learn.rules.find_pytest import python_with_pytest
from raft_threads.learn.rules.optional_parts import optional_parts_of, what_is_left_out
from raft_threads.server.system.platforms import ENTER, PYTHON_IN_VENV, to_type
from raft_threads.server.system.running_time import CLOCK

PLUGIN = "raft_threads.learn.exercises.rule_or_module.pytest_plugin"
SEARCH = "raft_threads.learn.exercises.rule_or_module.search_in_module"
PATIENCE = 600  # seconds
SEARCH_PATIENCE = 60
MOST_FAILURES = 3
LONGEST_LINE = 100
MOST_LINES = 12  # enough for any sentence of ours; a learner's error may contain a whole log
_AT_A_BREAKPOINT = "stopped at a breakpoint"


class Outcome(NamedTuple):
    """The result of a stage: whether all tests passed, how many did, and the reason for each failure."""

    green: bool
    summary: str
    failures: dict[str, str]


def check(exercise: Exercise, directory: Path, out: TextIO) -> bool:
    """Run the tests and report to `out`; return whether all functions are written and all tests pass.

    Raises ExerciseError if the file has a syntax error, and PytestMissing.
    """
    path = directory / exercise.path
    functions = functions_of(path)
    missing = missing_in(functions, exercise.functions)
    written = [name for name in exercise.functions if name not in missing]
    refuse_joined_at(path, [functions[name] for name in written])
    python = python_with_pytest()
    for number, (says, tests) in enumerate(stages_of(exercise, written), 1):
        outcome = run(python, directory, tests)
        if outcome.summary == _AT_A_BREAKPOINT:
            out.write(f"{number}. {says}: {outcome.summary}. Remove it to get a verdict.\n")
            out.write(f"\nTo get a debugger prompt there:\n   {lines_to_type(python, directory, *outcome.failures)}\n")
            return False
        out.write(f"{number}. {says}: {'green' if outcome.green else 'RED'}, {outcome.summary}\n")
        out.flush()
        if not outcome.green:
            print_failures(outcome.failures, out)
            if exercise.name in MODULES:
                out.write(story_of_a_run(directory))
            first = next(iter(outcome.failures), tests[0])
            out.write(f"\nTo see more:\n   {lines_to_type(python, directory, '-x', first)}\n")
            return False
    if missing:
        line = functions[missing[0]].lineno if missing[0] in functions else "no longer in the file"
        out.write(f"Not written yet: {len(missing)} of {len(exercise.functions)}. Next:\n")
        out.write(f"   {missing[0]}, {path}:{line}\n")
        return False
    left_out = _what_is_left_out(exercise, python, directory)
    if left_out:
        out.write(f"{left_out}\n")
    return True


def _what_is_left_out(exercise: Exercise, python: str, directory: Path) -> str:
    """Run the optional tests, and return a line on those that fail; or nothing."""

    def failures_of(*arguments: str) -> list[str]:
        outcome = run(python, directory, [*WITH_OPTIONAL, "--maxfail=0", *arguments])
        return [] if outcome.summary == _AT_A_BREAKPOINT else list(outcome.failures)

    return what_is_left_out(optional_parts_of(exercise.functions, exercise.rules), failures_of)


def print_failures(failures: dict[str, str], out: TextIO) -> None:
    """Print each test that has failed, and why."""
    for test, reason in failures.items():
        out.write(f"      {test.rpartition('::')[2]}\n")
        why, _, case = reason.partition("\n\n")
        for text in why.splitlines():
            lines = textwrap.wrap(text, LONGEST_LINE, subsequent_indent="   ", max_lines=MOST_LINES, placeholder=" ...")
            out.writelines(f"         {line}\n" for line in lines)
        if case:
            out.write(textwrap.indent(f"\n{case}\n", " " * 9))
            out.write("\n" if len(failures) > 1 else "")
    if any(TO_BE_WRITTEN in reason for reason in failures.values()):
        out.write("Your function still reaches its `raise NotImplementedError`. Delete that line.\n")


def story_of_a_run(directory: Path) -> str:
    """Return the story of a run that goes wrong with a learner's module, and the function to blame; or nothing."""
    command = [sys.executable, "-m", SEARCH, str(directory.resolve())]
    with suppress(subprocess.TimeoutExpired):  # then the failed test must do
        return run_process(command, SEARCH_PATIENCE).stdout
    return ""


def run_process(
    command: list[str], timeout: float, environment: dict[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Run `command` in the project. Raises TimeoutExpired after `timeout` seconds, not counting those of Ctrl-Z.

    It gets no input, or it would wait at a prompt that the learner can't see.
    """
    streams: Any = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, cwd=PROJECT, env=environment, text=True, errors="replace", **streams) as process:

        def output_within(seconds: float) -> tuple[str, str] | None:
            with suppress(subprocess.TimeoutExpired):
                return process.communicate(timeout=seconds)
            return None

        try:
            with CLOCK.watching():
                output = CLOCK.wait(output_within, timeout)
        finally:
            process.kill()  # does nothing if it has ended
    if output is None:
        raise subprocess.TimeoutExpired(command, timeout)
    return subprocess.CompletedProcess(command, process.returncode, *output)


def stages_of(exercise: Exercise, written: Sequence[str]) -> list[tuple[str, list[str]]]:
    """Return the stages in their order, each with a title and its tests."""
    marked, groups = marked_tests(), {rule.group for rule in exercise.rules}
    functions = {f"raft_threads.{exercise.module}.{name}" for name in written}
    own = [test for rule in exercise.rules if rule.function in functions for test in marked.get(rule.id, ())]
    same_part = [test for rule in RULES.values() if rule.group in groups for test in marked.get(rule.id, ())]
    files = sorted({test.partition("::")[0] for test in same_part})
    others = [*files_to_pass(exercise.rules, "paper"), *files_to_pass(exercise.rules, "cluster")]
    stages = {
        "the tests of what you wrote": [test for test in dict.fromkeys(own) if test.startswith("tests/paper/")],
        "all tests of this part of the paper": [path for path in files if path.startswith("tests/paper/")],
        "the other rules, and whole servers in virtual time": others,
    }
    return [(says, tests) for says, tests in stages.items() if written and tests]


def pytest_with(python: str, directory: Path, *arguments: str) -> list[str]:
    """Return the command that runs tests with the functions in `directory`."""
    return [python, "-m", "pytest", "-p", PLUGIN, f"--written={directory.resolve()}", *arguments]


def lines_to_type(python: str, directory: Path, *arguments: str) -> str:
    """Return that command as a learner can type it. If they are not in the project, a line before it leads there."""
    in_venv = Path(python) == PROJECT / PYTHON_IN_VENV
    command = to_type(pytest_with(PYTHON_IN_VENV if in_venv else python, directory, *arguments))
    return command if Path.cwd() == PROJECT else f"{to_type([ENTER, str(PROJECT)])}\n   {command}"


def run(python: str, directory: Path, tests: Sequence[str]) -> Outcome:
    """Run `tests` with the functions in `directory`. Options among them override ours."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment["PY_COLORS"] = "0"  # we may quote one of its errors
    options = [*REQUIRED, "-p", "no:cacheprovider", "--tb=no"]
    options += [f"--maxfail={MOST_FAILURES}", "--processes=1"]  # always the same failures, in the same order
    command = pytest_with(python, directory, *options, *tests)
    with TemporaryDirectory() as folder:
        results = Path(folder, "results.json")
        try:
            done = run_process(command, PATIENCE, {**environment, RESULTS: str(results)})
        except subprocess.TimeoutExpired:
            return Outcome(False, f"the tests were still running after {PATIENCE} s", {})
        if not results.exists():
            trouble = done.stderr.strip().splitlines() or [f"it stopped early, with exit code {done.returncode}"]
            return Outcome(False, f"pytest could not run them: {trouble[-1].removeprefix('ERROR: ')}", {})
        collected, passed, failures, breakpoint_in = json.loads(results.read_text(encoding="utf-8"))
    if done.returncode == 0 and passed == collected:  # a test that was skipped has not passed
        return Outcome(True, f"{passed} passed", {})
    if breakpoint_in:
        return Outcome(False, _AT_A_BREAKPOINT, {breakpoint_in: ""})
    summary = f"{len(failures)} failed, {passed} passed" if failures else f"only {passed} of {collected} passed"
    once_each: dict[str, str] = {}
    for test, reason in failures.items():
        once_each.setdefault(test.partition("[")[0], reason)
    return Outcome(False, summary, once_each)
