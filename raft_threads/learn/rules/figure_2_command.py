"""`run_demo.py figure-2`: the paper's summary of Raft, with the code for each rule."""

import argparse
from itertools import groupby

from raft_threads.cli.hints import hint, prog
from raft_threads.cli.paragraphs import continued, indented, wrapped
from raft_threads.learn.rules import HEADINGS, RULES, resolve
from raft_threads.learn.rules.find_code_and_tests import place_of

FIGURE = "Fig. 2, "
INTRODUCTION = (
    "A condensed summary of Raft, in our words. Below each rule is the code that implements it. Most are small "
    "functions over plain state, and the rest belong to the class State or to a server's threads."
)
COMMANDS = """\
{rule}    its reason, code and tests
{without}   what goes wrong without it"""


def main(argv: list[str]) -> int:
    """Print the figure."""
    description = "Show Figure 2, the paper's summary of Raft, with the code for each rule."
    argparse.ArgumentParser(prog=prog("figure-2"), description=description).parse_args(argv)
    lines = ["== Figure 2  [§5]", "", *wrapped(INTRODUCTION)]
    rules = [rule for rule in RULES.values() if HEADINGS[rule.group].startswith(FIGURE)]
    for group, members in groupby(rules, key=lambda rule: rule.group):
        lines += ["", f"-- {HEADINGS[group][len(FIGURE) :]}"]
        for rule in members:
            place = place_of(rule.function)
            function = f"   {resolve(rule.function).__qualname__}, {place.path}:{place.line}"
            lines += ["", *wrapped(f"{rule.id}  {rule.says}"), *continued([function])]
    harmless = [rule.id for rule in rules if rule.schedule is None]
    ending = (
        f"Leave out any of these {len(rules)} rules, and something breaks. The only exception is "
        f"{' and '.join(harmless)}: without it, a leader merely sends more than it needs to."
    )
    commands = COMMANDS.format(rule=hint("rule", "F2.Leaders.4"), without=hint("break", "F2.Leaders.4"))
    print("\n".join([*lines, "", *wrapped(ending), "", *indented(commands)]))
    return 0
