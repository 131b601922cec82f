"""Makes the tables of tests that the chapters had in earlier releases. `rule ID` prints a rule's tests now.

Nothing in the project uses this module. It is here only for programs that import it, so running it changes no page.
"""

from __future__ import annotations

import ast
import re
from itertools import groupby
from pathlib import Path

from raft_threads.cli.docstrings import shared_syntax_tree
from raft_threads.learn.rules import RULES, Rule
from raft_threads.learn.rules.find_code_and_tests import ROOT, marked_tests

HEADING = "## The tests"
NEXT = "## Questions"
# How docstrings name a part of the paper.
_PLACE = r"(?:[FS]\d[\w.]*\w|(?:Diss\. )?§[\d.]*\d|Fig\. \d+|[\d.]*\d)"
TABLE = """
| the test says | [step](../debugging.md#one-rule-in-its-test) through the rule |
|---|---|"""


def write(page: Path) -> None:
    """Write the list into a page: behind its part "Do"."""
    page.write_text(with_list(page.stem, page.read_text(encoding="utf-8")), encoding="utf-8")


def with_list(name: str, text: str) -> str:
    """Return the text of a page with its list as it must be. Without rules, there is none."""
    before, heading, after = text.partition(f"{NEXT}\n")
    rules = [rule for rule in RULES.values() if section_of(rule) == name.partition("-")[0]]
    rows = [row(says, list(tested)) for says, tested in groupby(rules, lambda rule: sentence_of(first_test(rule)))]
    part = "\n".join([HEADING, TABLE, *rows, "", ""]) if rows else ""
    return before.partition(f"{HEADING}\n")[0] + part + heading + after


def section_of(rule: Rule) -> str:
    """Return the section of the paper whose page lists a rule, such as "5.2": the last one that it is read with."""
    if rule.id.startswith("F2."):
        return f"5.{re.findall(r'§5[.](.)', rule.read)[-1]}"
    return rule.group.partition(".")[0].replace("F13", "7").lstrip("S")  # Fig. 13 belongs to §7


def first_test(rule: Rule) -> str:
    """Return the test that `run_demo.py step` opens."""
    return marked_tests()[rule.id][0]


def row(says: str, rules: list[Rule]) -> str:
    """Return a line of the list: what a test says, and the commands that open the rules that it tests first."""
    first, *others = rules
    also = "".join(f", `{rule.id}`" for rule in others)
    return f"| {says} | `python3 run_demo.py step {first.id}`{also} |"


def sentence_of(test: str) -> str:
    """Return what a test says: its docstring without the rule's id. If that is no sentence, its name is one."""
    file, _, name = test.partition("::")
    module = shared_syntax_tree((ROOT / file).read_text(encoding="utf-8"))
    function = next(each for each in module.body if isinstance(each, ast.FunctionDef) and each.name == name)
    says = " ".join((ast.get_docstring(function) or "").partition("\n\n")[0].split())
    says = re.sub(rf"^{_PLACE}(?:[,;]? (?:and )?{_PLACE})*(?:, [A-Z][\w ,-]+)?[:.] ", "", says)
    return says if says[:1].isupper() else f"{name[len('test_') :].replace('_', ' ').capitalize()}."
