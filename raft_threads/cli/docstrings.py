"""Docstrings that users get to read: they must be there with `python3 -OO`, too."""

import ast
import inspect
import sys
import textwrap
from collections.abc import Callable
from functools import cache, lru_cache
from typing import Any, cast


@cache
def docstring_of(function: Callable[..., Any]) -> str:
    """Return the docstring of a function. If Python has dropped it, read it from the function's file."""
    if sys.flags.optimize < 2:
        return inspect.cleandoc(function.__doc__ or "")
    definition: Any = syntax_tree(textwrap.dedent(inspect.getsource(function))).body[0]
    return ast.get_docstring(definition) or ""


def syntax_tree(text: str, file: str = "<unknown>") -> ast.Module:
    """Parse `text`, and keep its docstrings. With `-OO`, `ast.parse` drops them."""
    return cast(ast.Module, compile(text, file, "exec", ast.PyCF_ONLY_AST, dont_inherit=True, optimize=0))


@lru_cache(maxsize=32)
def shared_syntax_tree(text: str) -> ast.Module:
    """Parse a file only once, for callers that look up one function after another. They must not change the tree."""
    return syntax_tree(text)
