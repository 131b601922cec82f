"""A pytest plugin: the functions that a learner has written take the place of the project's (`exercise check`).

    python -m pytest -p raft_threads.learn.exercises.rule_or_module.pytest_plugin --written=COPY tests/paper

Everything else, tests included, is the project's. So nothing else in the copy can make a test pass.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable
from importlib import import_module
from operator import attrgetter
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from raft_threads.learn.exercises.exercise import Exercise, functions_in, missing_in, read_source
from raft_threads.learn.exercises.rule_or_module.scratch_copy import exercise_in
from raft_threads.state import State

# Where a copy that an earlier release made looks for parts of the State, and where they are.
FORMER_FIELDS = {
    "read_round": ("reads", "newest"),
    "acknowledged_round": ("reads", "answered"),
    **{name: ("extensions", name) for name in ("pre_votes", "transfer_target", "target_told", "told_to_stand")},
}


def pytest_addoption(parser: Any) -> None:
    """Add the option that names the scratch copy."""
    parser.addoption("--written", type=Path, required=True, help="the scratch copy of an exercise")


def pytest_configure(config: Any) -> None:
    """Replace the functions before any test is loaded."""
    directory = config.getoption("--written")
    for former, (record, name) in FORMER_FIELDS.items():
        setattr(State, former, forwarded(record, name))
    WrittenFunctions(exercise_in(directory), directory)


class WrittenFunctions:
    """The functions that a learner has written in a scratch copy. They do the work of the project's.

    Their code is replaced, not the functions, so it does not matter which modules have imported them. They can use
    whatever else the learner's file defines. Its other statements are not executed: one could change pytest's verdicts.
    """

    def __init__(self, exercise: Exercise, directory: Path) -> None:
        """Use the functions in `directory`, as far as they are written."""
        path = directory / exercise.path
        text = read_source(path)
        functions = functions_in(text)
        missing = missing_in(functions, exercise.functions)
        self.written = [name for name in exercise.functions if name not in missing]
        ours = import_module(f"raft_threads.{exercise.module}")
        theirs = dict(vars(ours))
        run([node for node in ast.parse(text).body if defines(node)], path, theirs)
        for name, value in theirs.items():
            known = vars(ours).setdefault(name, value)
            if isinstance(value, type) and isinstance(known, type):
                for added, member in vars(value).items():
                    if not hasattr(known, added) and not added.startswith("__"):
                        setattr(known, added, member)
        self._functions = {name: function_in(ours, name) for name in self.written}
        self._ours = {name: function.__code__ for name, function in self._functions.items()}
        self._theirs = {}
        for name in self.written:
            run([functions[name]], path, theirs)  # by itself: a later line of the file may give the name to another one
            self._theirs[name] = function_behind(theirs[functions[name].name]).__code__
        self.use(self.written)

    def use(self, theirs: Iterable[str]) -> None:
        """Use the learner's functions with these names, and ours for all others."""
        chosen = set(theirs)
        for name, function in self._functions.items():
            function.__code__ = (self._theirs if name in chosen else self._ours)[name]


def function_in(module: ModuleType, name: str) -> FunctionType:
    """Return a function of a module, or a method, by its name in an exercise."""
    return function_behind(attrgetter(name)(module))


def function_behind(value: Any) -> FunctionType:
    """Return the function that a property calls, or `value` if it is a function itself."""
    function: FunctionType = getattr(value, "fget", value)
    return function


def forwarded(record: str, name: str) -> property:
    """Return a property that is the field `name` of an object's `record`."""
    return property(
        lambda owner: getattr(getattr(owner, record), name),
        lambda owner, value: setattr(getattr(owner, record), name, value),
    )


def defines(node: ast.stmt) -> bool:
    """Return whether a statement imports, or defines a function, a class or a constant."""
    if isinstance(node, ast.Assign):
        calls = any(isinstance(each, ast.Call) for each in ast.walk(node))
        return not calls and all(isinstance(target, ast.Name) for target in node.targets)
    return isinstance(node, (ast.Import, ast.ImportFrom, ast.FunctionDef, ast.ClassDef))


def run(statements: list[ast.stmt], path: Path, names: dict[str, Any]) -> None:
    """Execute statements of the file `path`, with `names` as its global ones."""
    exec(compile(ast.Module(statements, []), str(path), "exec"), names)
