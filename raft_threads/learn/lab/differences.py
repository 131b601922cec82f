"""The code of a rule that is left out, as a difference: what servers no longer run, and what they run instead."""

import ast
from difflib import SequenceMatcher

from raft_threads.cli.docstrings import syntax_tree
from raft_threads.learn.rules import Rule
from raft_threads.learn.rules.find_code_and_tests import place_of, text_of


def difference(rule: Rule) -> list[str]:
    """Return the lines, each with " ", "-" or "+" before it."""
    lines: list[str] = []
    for target, replacement in rule.replacements.items():
        (heading, old), (_, new) = parts_of(place_of(target).text), parts_of(text_of(replacement))
        if f"_{target.rpartition('.')[2].strip('_')}(" in "".join(
            new
        ):  # it calls the rule's own code, and adds to that
            old = []
        lines += [" " + line for line in heading]
        for kind, begin, end, new_begin, new_end in SequenceMatcher(None, old, new, autojunk=False).get_opcodes():
            if kind == "equal":
                lines += [" " + line for line in old[begin:end]]
            else:
                lines += ["-" + line for line in old[begin:end]] + ["+" + line for line in new[new_begin:new_end]]
    return lines


def parts_of(text: str) -> tuple[list[str], list[str]]:
    """Return the lines of a function's heading, and those of its body without the docstring."""
    definition = syntax_tree(text).body[0]
    assert isinstance(definition, (ast.FunctionDef, ast.ClassDef))
    lines, first = text.split("\n"), definition.body[0]
    heading = lines[definition.lineno - 1 : first.lineno - 1]
    begin = (first.end_lineno or 0) if ast.get_docstring(definition) is not None else first.lineno - 1
    return heading, [line for line in lines[begin:] if line.strip()] or ["    pass"]
