"""What a rule's card says: the rule, its code to change, and what one may use to write it (Fig. 2, Fig. 13)."""

import ast
import builtins
from collections.abc import Iterator
from typing import Any

from raft_threads.cli.docstrings import syntax_tree
from raft_threads.learn.lab.catalogue import PROPERTIES
from raft_threads.learn.rules import RULES, rules_asked_with
from raft_threads.learn.rules.find_code_and_tests import marked_tests, place_of
from raft_threads.learn.rules.optional_parts import optional_parts_for
from raft_threads.learn.rules.required_parts import what_is_required


def card_of(rule_id: str, cut: tuple[str, ...] = ()) -> dict[str, Any]:
    """Return all that a page needs of a rule. `cut` is the condition that matters, and what replaces it."""
    rule, place = RULES[rule_id], place_of(RULES[rule_id].function)
    card = {name: getattr(rule, name) for name in ("id", "says", "why", "read", "does", "loses")}
    card.update(
        place=f"{place.path}:{place.line}", cut=cut or None, code=place.text, uses=[], hint="", tests=tests_of(rule_id)
    )
    card["properties"] = {name: says for name, (says, _) in PROPERTIES.items()}
    function = next(iter(syntax_tree(place.text).body))
    if isinstance(function, ast.FunctionDef):  # a class is to be read only
        docstring = ast.get_docstring(function) or ""
        if docstring and len(function.body) > 1:
            lines = place.text.splitlines()
            del lines[function.body[0].lineno - 1 : function.body[0].end_lineno]
            card["code"] = "\n".join(lines)
        _, _, name = rule.function.split(".", 2)
        hint = [*docstring.split(), *what_is_required(name), *_what_is_optional(rule_id)]
        card.update(uses=sorted(set(uses_of(function))), hint=" ".join(hint))
    return card


def _what_is_optional(rule_id: str) -> list[str]:
    """Return the sentences that tell which parts of the docstring "Test it" does not require."""
    if any(test.startswith("tests/cluster/") for test in tests_of(rule_id)):
        return ["Only the rule itself is tested here, so the rest is optional."]
    return [f"Optional: {part.says}." for part in optional_parts_for(RULES[rule_id])]


def tests_of(rule_id: str) -> list[str]:
    """Return the tests of the function that is the rule, by pytest's names; those of whole servers if it has no others.

    The browser can't run those with real sockets, files and processes.
    """
    same = [rule.id for rule in rules_asked_with(RULES[rule_id])]
    tests = dict.fromkeys(test for each in same for test in marked_tests().get(each, ()))
    by_folder = ([test for test in tests if test.startswith(folder)] for folder in ("tests/paper/", "tests/cluster/"))
    return next(filter(None, by_folder), [])


def uses_of(function: ast.FunctionDef) -> Iterator[str]:
    """Yield what our function uses: `state.match_index`, `state.log.term_at(n)`, `leader_for(...)`."""
    waiting: list[ast.AST] = list(function.body)
    while waiting:
        node = waiting.pop()
        called = node.func if isinstance(node, ast.Call) else node
        if isinstance(called, ast.Attribute) and is_path(called) or isinstance(node, ast.Call) and is_ours(called):
            yield ast.unparse(called) + (arguments_of(node) if isinstance(node, ast.Call) else "")
            waiting += node.args if isinstance(node, ast.Call) else []
        else:
            waiting += ast.iter_child_nodes(node)


def is_path(node: ast.expr) -> bool:
    """Return whether an expression is names with dots between them."""
    return isinstance(node, ast.Name) or isinstance(node, ast.Attribute) and is_path(node.value)


def is_ours(called: ast.AST) -> bool:
    """Return whether a function is not one of Python's own."""
    return isinstance(called, ast.Name) and not hasattr(builtins, called.id)


def arguments_of(call: ast.Call) -> str:
    """Return the arguments if they are names. More would give the solution away."""
    is_simple = not call.keywords and all(isinstance(each, ast.Name) for each in call.args)
    return f"({', '.join(map(ast.unparse, call.args))})" if is_simple else "(...)"
