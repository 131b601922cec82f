"""Turns the options of `explore` into bounds, and into a rule of Fig. 2 to leave out."""

from __future__ import annotations

from typing import Optional

from raft_threads.cli.hints import hint
from raft_threads.learn.checks.properties import _STATEMENTS
from raft_threads.learn.explore._model import Bounds
from raft_threads.learn.explore._search import DEFAULT_BOUNDS
from raft_threads.learn.rules import Rule, UnknownRule, rule_named


class CannotExplore(Exception):
    """The search can't show what a rule is for. The text says why in one line, and what can."""


def bounds_to_search(terms: Optional[int], commands: Optional[int], restarts: bool, late: bool) -> list[Bounds]:
    """Return our bounds; or the user's, after those of ours that fit into them, since these are searched sooner."""
    if terms is None and commands is None and not restarts and not late:
        return list(DEFAULT_BOUNDS)
    widest = Bounds(3 if terms is None else terms, commands or 0, restarts, late)
    fitting = [bounds for bounds in DEFAULT_BOUNDS if all(ours <= theirs for ours, theirs in zip(bounds, widest))]
    return list(dict.fromkeys([*fitting, widest]))


def rule_to_leave_out(name: str) -> Rule:
    """Return the rule with this id. Raises CannotExplore."""
    try:
        rule = rule_named(name)
    except UnknownRule as error:
        raise CannotExplore(str(error)) from error
    if not rule.id.startswith("F2."):
        why = "is not in Figure 2, and the search has no snapshots, membership changes or clients"
    elif rule.loses and rule.loses not in _STATEMENTS:
        why = f"is needed for {rule.loses}, and the search checks only the safety properties of Figure 3"
    else:
        return rule
    raise CannotExplore(f"{rule.id} {why}; to see what it is for, run: {hint('break', rule.id)}")
