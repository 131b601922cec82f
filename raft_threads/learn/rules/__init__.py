"""The rule book: each rule of the paper in one record; and the commands `rule`, `break`, `step` and `figure-2`.

It may import the folders of `learn` up to `bench`. Read `rule.py` first, then a part of the paper in `book/`: there, a
rule's record follows the schedule that shows the damage, and decorates the function that leaves the rule out.
"""

import difflib
from collections.abc import Sequence

from raft_threads.cli.hints import prog
from raft_threads.learn.rules.book import (
    figure_2_rpcs,
    figure_2_servers,
    figure_2_state,
    figure_13,
    section_6,
    section_7,
    section_8,
)
from raft_threads.learn.rules.rule import Rule, resolve

__all__ = [
    "HEADINGS",
    "RULES",
    "Rule",
    "UnknownRule",
    "are_of_figure_2",
    "resolve",
    "rule_named",
    "rules_about",
    "rules_asked_with",
]

# By id, in the order of the paper.
RULES: dict[str, Rule] = {
    rule.id: rule
    for part in (figure_2_state, figure_2_rpcs, figure_2_servers, figure_13, section_6, section_7, section_8)
    for rule in vars(part).values()
    if isinstance(rule, Rule)
}

# What the groups of rules are called.
HEADINGS = {
    "F2.State": "Fig. 2, State",
    "F2.RequestVote": "Fig. 2, RequestVote RPC: receiver implementation",
    "F2.AppendEntries": "Fig. 2, AppendEntries RPC: receiver implementation",
    "F2.AllServers": "Fig. 2, All Servers",
    "F2.Followers": "Fig. 2, Followers",
    "F2.Candidates": "Fig. 2, Candidates",
    "F2.Leaders": "Fig. 2, Leaders",
    "F13": "Fig. 13, InstallSnapshot RPC: receiver implementation",
    "F13.Leaders": "Fig. 13, leaders and followers",
    "F13.Followers": "Fig. 13, leaders and followers",
    "S6": "§6, cluster membership changes",
    "S7": "§7, log compaction: what Fig. 13 does not say",
    "S8": "§8, client interaction",
}

# An error names at most this many rules. The six for leaders are not too many.
MOST_NAMED = 8


class UnknownRule(Exception):
    """There is no such rule. The text is one line, with the ids that begin like it, or are most like it."""


def rule_named(text: str) -> Rule:
    """Return the rule with the id `text`, in capitals or not. Raises UnknownRule."""
    by_name = {name.lower(): rule for name, rule in RULES.items()}
    rule = by_name.get(text.lower())
    if rule is None:
        begin_so = [name for name in by_name if name.startswith(text.lower())]
        near = begin_so or difflib.get_close_matches(text.lower(), by_name, n=4, cutoff=0.5)
        ids = ", ".join(by_name[name].id for name in near)
        hint = f"did you mean {ids}?" if 0 < len(near) <= MOST_NAMED else f"`{prog('rule')}` lists all of them"
        raise UnknownRule(f"there is no rule {text}; {hint}")
    return rule


def rules_about(words: Sequence[str]) -> list[Rule]:
    """Return the rule with this id, those whose ids begin so, or those whose text has all `words`.

    Raises UnknownRule if there is none.
    """
    text = " ".join(words).lower()
    by_id = [rule for name, rule in RULES.items() if f"{name.lower()}.".startswith(f"{text.rstrip('.')}.")]
    found = [rule for rule in by_id if rule.id.lower() == text] or by_id
    found = found or [rule for rule in RULES.values() if all(word in text_of(rule) for word in text.split())]
    return found or [rule_named(" ".join(words))]


def rules_asked_with(rule: Rule) -> list[Rule]:
    """Return the rules that a function must follow if it is written for `rule`.

    Several rules can name one function. Those in later parts of the paper don't count: a reader has not got there yet.
    """
    same = [each for each in RULES.values() if each.function == rule.function]
    return [each for place, each in enumerate(same) if place < same.index(rule) or each.group == rule.group]


def are_of_figure_2(rules: Sequence[Rule]) -> bool:
    """Return whether all `rules` are in Fig. 2. A function for them need not handle anything that comes after §5."""
    return all(rule.id.startswith("F2.") for rule in rules)


def text_of(rule: Rule) -> str:
    """Return what a reader may look for in a rule, in small letters."""
    return f"{rule.id} {rule.says} {rule.why} {rule.function}".lower()
