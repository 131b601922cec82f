"""Looks for a run that goes wrong with a learner's module: `python -m ...search_in_module DIR`.

DIR is a scratch copy. `exercise check` runs this when a test fails. It prints nothing if no run goes wrong.
"""

import os
import sys
from contextlib import redirect_stdout
from importlib import import_module
from pathlib import Path

from raft_threads.cli.docstrings import docstring_of
from raft_threads.learn.exercises.exercise import Exercise, functions_of
from raft_threads.learn.exercises.rule_or_module.pytest_plugin import (
    WrittenFunctions,
    ending_endless_loops,
    function_in,
)
from raft_threads.learn.exercises.rule_or_module.scratch_copy import exercise_in
from raft_threads.learn.exercises.rule_or_module.stub_comments import required_lines
from raft_threads.learn.exercises.section_5.check_stages import accusation, told
from raft_threads.learn.exercises.section_5.schedules import SCHEDULES
from raft_threads.learn.exercises.section_5.search import first_trouble, function_to_blame


def main(directory: Path) -> None:
    """Print the story of the first run that goes wrong, but not what the learner's functions print in all the runs."""
    exercise = exercise_in(directory)
    with open(os.devnull, "w", encoding="utf-8") as nowhere, redirect_stdout(nowhere):
        functions = WrittenFunctions(exercise, directory)
        with ending_endless_loops(str(directory / exercise.path)):
            lines = _story(exercise, functions, directory)
    sys.stdout.writelines(f"{line}\n" for line in lines)


def _story(exercise: Exercise, functions: WrittenFunctions, directory: Path) -> list[str]:
    """Return the story of the first run that goes wrong, and the function to blame."""
    own = [rule.schedule for rule in exercise.rules if rule.schedule is not None]
    found = first_trouble(at_random=False, schedules=own + SCHEDULES)
    if found is None:
        return []
    story = told(*found, directory)
    blamed = function_to_blame(functions.use, functions.written, *found)
    path, module = directory / exercise.path, import_module(f"raft_threads.{exercise.module}")
    line = functions_of(path)[blamed].lineno if blamed else 0
    says = "\n".join([docstring_of(function_in(module, blamed)), *required_lines(blamed)]) if blamed else ""
    return ["", *story, "", *accusation(blamed, f"{path}:{line}", says)]


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
