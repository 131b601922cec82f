"""Tells in each stub what is required or optional, which fields our function sets, and which functions it calls.

The paper can't tell that, because our servers have more state than Fig. 2, such as the votes of a candidate.
"""

import ast
import re
import textwrap
from collections.abc import Collection, Iterator, Sequence
from functools import cache

from raft_threads.learn.exercises.exercise import PROJECT, functions_in
from raft_threads.learn.rules.optional_parts import OptionalPart
from raft_threads.learn.rules.required_parts import what_is_required

_WIDTH = 100
# The methods with which our rules change a dictionary or a set.
_CHANGING_METHODS = ("add", "pop", "setdefault")


def with_comments(stubs: str, solution: str, names: Collection[str], optional: Sequence[OptionalPart] = ()) -> str:
    """Return the text `stubs`, with a comment in each of the functions `names` on what it does in `solution`."""
    lines = stubs.splitlines(keepends=True)
    ours = functions_in(solution)
    for name, stub in reversed(functions_in(stubs).items()):
        if name in names:
            statement = stub.body[-1]
            parts = [part.says for part in optional if name in part.functions]
            lines.insert(statement.lineno - 1, _comment_on(name, ours[name], parts, " " * statement.col_offset))
    return "".join(lines)


def required_lines(name: str) -> list[str]:
    """Return the lines that say what the function `name` must do beyond its docstring."""
    return [line for note in what_is_required(name) for line in textwrap.wrap(note, _WIDTH, subsequent_indent="    ")]


def _comment_on(name: str, function: ast.FunctionDef, optional: Sequence[str], indent: str) -> str:
    """Return the lines of the comment. The names are in alphabetical order, which leaves the steps to the learner."""
    lines = required_lines(name)
    lines += [f"Optional: {says}" for says in optional]
    for verb, names in (("sets", set(_fields_set_by(function))), ("calls", set(_functions_called_by(function)))):
        if names:
            lines += textwrap.wrap(f"Ours {verb}: {', '.join(sorted(names))}", _WIDTH, subsequent_indent="    ")
    return "".join(f"{indent}# {line}\n" for line in lines)


def _fields_set_by(function: ast.FunctionDef) -> Iterator[str]:
    for node in ast.walk(function):
        if isinstance(node, (ast.Attribute, ast.Subscript)) and not isinstance(node.ctx, ast.Load):
            yield ast.unparse(node).partition("[")[0]
        elif isinstance(node, ast.Attribute) and node.attr in _CHANGING_METHODS:
            yield ast.unparse(node.value)


def _functions_called_by(function: ast.FunctionDef) -> Iterator[str]:
    for node in ast.walk(function):
        if isinstance(node, ast.Call):
            called = ast.unparse(node.func)
            if called.rpartition(".")[2] in _our_names():
                yield called


@cache
def _our_names() -> set[str]:
    """Return the names of the functions, methods and classes in the paper's modules."""
    names = set()
    for path in PROJECT.glob("raft_threads/[a-z]*.py"):
        text = path.read_text(encoding="utf-8")
        names.update(re.findall(r"^ *(?:def|class) (\w+)", text, re.MULTILINE))
    return names
