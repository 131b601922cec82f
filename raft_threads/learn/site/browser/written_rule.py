"""A rule as the reader has written it, in the place of the project's (Fig. 2).

The reader's loops are counted. A page has no other thread that could end one, as `section_5/watchdog.py` does. And a
count is the same on a slow machine.
"""

import ast
import inspect
import traceback
from annotationlib import Format
from collections.abc import Iterator, KeysView
from contextlib import contextmanager
from types import FunctionType
from typing import Any

from raft_threads.learn.rules import RULES, resolve

# How often the loops of one call may turn. Ours turn a few hundred times at most.
MOST_TURNS = 100_000
FILE = "your rule"


class Unusable(Exception):
    """The reader's text can't take the place of the rule. `line` is the one to look at, if there is one."""

    def __init__(self, says: str, line: int | None = None) -> None:
        super().__init__(says)
        self.line = line


class Endless(BaseException):
    """A loop of the reader's does not end. No `except Exception` of a server hides this."""


class Turns:
    """Counts how often loops turn in one call of the reader's function."""

    def __init__(self) -> None:
        self._count = 0

    def begin(self) -> None:
        """Note that a call begins."""
        self._count = 0

    def one_more(self) -> bool:
        """Note that a loop turns."""
        self._count += 1
        if self._count > MOST_TURNS:
            raise Endless(f"this loop does not end; it was stopped after {MOST_TURNS:,} iterations")
        return True


class Counting(ast.NodeTransformer):
    """Makes each loop call `_turns.one_more()`, and the function `name` call `_turns.begin()`."""

    def __init__(self, name: str) -> None:
        self._name = name

    def visit(self, node: ast.AST) -> Any:
        """Add the call, at the line of the loop."""
        self.generic_visit(node)
        if isinstance(node, (ast.While, ast.For)):
            node.body.insert(0, ast.Expr(call("one_more", node)))
        elif isinstance(node, ast.comprehension):
            node.ifs.insert(0, call("one_more", node.target))
        elif isinstance(node, ast.FunctionDef) and node.name == self._name:
            node.body.insert(0, ast.Expr(call("begin", node)))
        return node


def call(method: str, place: ast.AST) -> ast.expr:
    """Return a call of a method of `_turns`, at the line of `place`."""
    expression = ast.parse(f"_turns.{method}()", mode="eval").body
    for node in ast.walk(expression):
        ast.copy_location(node, place)
    return expression


def function_of(rule_id: str) -> FunctionType:
    """Return the project's function that is the rule."""
    function: FunctionType = inspect.unwrap(resolve(RULES[rule_id].function))
    return function


def written(rule_id: str, text: str) -> FunctionType:
    """Return the function that the reader has written for a rule. Raises Unusable, and whatever its text raises."""
    ours = function_of(rule_id)
    name = ours.__name__
    try:
        tree = ast.parse(text)
    except SyntaxError as error:
        raise Unusable(f"Python can't read this: {error.msg}", error.lineno) from error
    if not any(isinstance(node, ast.FunctionDef) and node.name == name for node in tree.body):
        raise Unusable(f"there is no function {name} here; the servers call it by this name")
    names: dict[str, Any] = {**ours.__globals__, "_turns": Turns()}
    counted = ast.fix_missing_locations(Counting(name).visit(tree))
    exec(compile(counted, FILE, "exec"), names)
    theirs: FunctionType = inspect.unwrap(getattr(names[name], "fget", names[name]))
    if _parameters_of(theirs) != _parameters_of(ours):
        raise Unusable(f"the servers call it with different arguments: {name}({', '.join(_parameters_of(ours))})")
    return theirs


def _parameters_of(function: FunctionType) -> KeysView[str]:
    """Return the names of the parameters. Their annotations are not evaluated, so they may name anything."""
    return inspect.signature(function, annotation_format=Format.STRING).parameters.keys()


@contextmanager
def in_place(rule_id: str, text: str) -> Iterator[None]:
    """Have all servers use the reader's function. Raises what `written` does.

    Its code is replaced, not the function, so it does not matter which modules have imported it.
    """
    theirs, ours = written(rule_id, text), function_of(rule_id)
    code, names, before = ours.__code__, ours.__globals__, dict(ours.__globals__)
    names.update({name: value for name, value in theirs.__globals__.items() if name != ours.__name__})
    ours.__code__ = theirs.__code__
    try:
        yield
    finally:
        ours.__code__ = code
        names.clear()
        names.update(before)


def line_of(error: BaseException) -> int | None:
    """Return the reader's line at which an error was raised, if it was in the reader's text."""
    lines = [frame.lineno for frame in traceback.extract_tb(error.__traceback__) if frame.filename == FILE]
    return lines[-1] if lines else None
