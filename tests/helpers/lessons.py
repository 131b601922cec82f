"""What a failed test teaches: its servers as the paper draws them, its rules, and how to see them work."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from traceback import walk_tb

import pytest

from raft_threads.cli.hints import hint
from raft_threads.learn.diagrams.log_drawing import LEGEND
from raft_threads.learn.quiz.random_states import draw
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.rule_command import statement
from raft_threads.learn.simulation.show import remarks
from raft_threads.state import State

# Of rules that are equally suspect, so many are named.
MOST_SUSPECTS = 4
SIMPLEST_FIRST = ("/paper/test_section_", "/paper/", "")


def lessons(item: pytest.Item, error: pytest.ExceptionInfo[BaseException]) -> Iterator[tuple[str, str]]:
    """Yield sections for the report of a failed test, each a title and a text."""
    states = servers_of(item, error)
    if states:
        facts = [f"{state.id}: voted_for {state.voted_for}  {'  '.join(remarks(state))}".rstrip() for state in states]
        yield "The servers now", "\n".join([*draw(states), LEGEND, *facts])
    names = [name for mark in item.iter_markers("rule") for name in mark.args]
    for name in names:
        if any(other.startswith(f"{name}.") for other in names):
            continue  # the test is about a part of this rule
        commands = [
            f"   Step through it:  {hint('step', name)}",
            f"   Run without it:   {hint('break', name)}",
        ]
        yield f"The paper's rule {name}", "\n".join(statement(RULES[name])[2:] + commands)


def servers_of(item: pytest.Item, error: pytest.ExceptionInfo[BaseException]) -> list[State]:
    """Return the states that the test's own function has in its variables."""
    name = getattr(item, "originalname", "")
    frames = [frame for frame, _ in walk_tb(error.tb) if frame.f_code.co_name == name]
    states = [value for frame in frames[:1] for value in frame.f_locals.values() if isinstance(value, State)]
    return list({id(state): state for state in states}.values())


def suspects(reports: Iterable[pytest.TestReport]) -> list[str]:
    """Return the rules that are most likely broken: those of whose tests the largest part fails.

    Only the simplest tests count that fail. A test of a section calls one rule, but a figure needs several, and whole
    servers need them all.
    """
    failed: dict[str, bool] = {}
    rules: dict[str, list[str]] = {}
    for report in reports:
        test = report.nodeid.partition("[")[0]
        failed[test] = failed.get(test, False) or report.failed
        rules[test] = dict(report.user_properties).get("rules", [])  # type: ignore[assignment]
    for simple in SIMPLEST_FIRST:
        tests = [test for test in failed if simple in test and rules[test]]
        if any(failed[test] for test in tests):
            break
    else:
        return []
    score = {name: score_of([test for test in tests if name in rules[test]], failed, rules) for name in RULES}
    return [name for name in RULES if score[name] == max(score.values())]


def score_of(tests: list[str], failed: dict[str, bool], rules: dict[str, list[str]]) -> tuple[float, float]:
    """Return how suspect a rule is with these `tests`. A failure counts less if the test has other rules, too."""
    failures = [1 / len(rules[test]) for test in tests if failed[test]]
    return (len(failures) / max(1, len(tests)), sum(failures))


def advice(reports: Iterable[pytest.TestReport]) -> list[str]:
    """Return the last lines of a run in which tests of rules have failed: where to look first."""
    names = suspects(reports)
    lines = [f"   {name}: {RULES[name].says}" for name in names[:MOST_SUSPECTS]]
    more = [f"   and {len(names) - MOST_SUSPECTS} more"] * (len(names) > MOST_SUSPECTS)
    return [*(["Look first at the rule whose tests fail most:"] if names else []), *lines, *more]
