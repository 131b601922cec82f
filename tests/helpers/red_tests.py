"""A pytest plugin for another process: leaves out one rule after the other, and runs the tests that it is marked on.

    python -m pytest -p red_tests --red-tests OUT.json -m "rule and not soak" tests/...

For each rule it writes down which of its tests fails first when the rule is left out; None if none does. And whether
the first of its tests calls the rule's function, where `run_demo.py rule` sets a breakpoint.
"""

from __future__ import annotations

import json
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from types import FrameType
from typing import Any, Optional
from unittest import mock

import pytest
from simulated import SimulatedRuns

from raft_threads.learn.rules import RULES, Rule, resolve
from raft_threads.learn.rules.find_code_and_tests import code_of, marked_tests
from raft_threads.learn.simulation.cluster import SimulatedCluster


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--red-tests", type=Path, required=True)


def pytest_configure(config: pytest.Config) -> None:
    """Take the place of the loop that runs every test once."""
    # No one reads the output of these failures.
    mock.patch.object(SimulatedRuns, "leave_behind", lambda self: "").start()
    # Nor is there a reason to wait for long for what never happens without a rule (virtual seconds).
    SimulatedCluster.run_until.__defaults__ = (5.0,)
    config.pluginmanager.register(RedTests(config.getoption("--red-tests")))


class RedTests:
    """Runs the tests of each rule without the rule."""

    def __init__(self, output: Path) -> None:
        self._output = output
        self._failed = False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._failed = self._failed or report.failed

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Go through the rules, instead of the tests."""
        items: dict[str, list[pytest.Item]] = {}
        for item in session.items:
            items.setdefault(item.nodeid.partition("[")[0], []).append(item)
        found = {}
        for name, tests in marked_tests().items():
            rule = RULES[name]
            found[name] = (self._first_red(rule, tests, items), self._reaches(rule.function, items[tests[0]]))
        self._output.write_text(json.dumps(found))
        return True

    def _reaches(self, function: str, items: Sequence[pytest.Item]) -> bool:
        """Return whether a test calls a function, in whichever thread."""
        code = code_of(resolve(function))
        reached = False

        def look(frame: FrameType, event: str, _: Any) -> None:
            nonlocal reached
            reached = reached or frame.f_code is code
            if reached:
                sys.setprofile(None)

        threading.setprofile(look)
        sys.setprofile(look)
        try:
            return any(not self._fails(item) and reached for item in items)
        finally:
            sys.setprofile(None)
            threading.setprofile(None)

    def _first_red(self, rule: Rule, tests: Sequence[str], items: dict[str, list[pytest.Item]]) -> Optional[str]:
        """Return a test that fails without the rule. In the paper's folder, figures come last: some never end then."""
        for test in sorted(tests, key=lambda test: ("/paper/" not in test, "/test_figure_" in test)):
            with rule.left_out():
                if any(map(self._fails, items[test])):
                    return test
        return None

    def _fails(self, item: pytest.Item) -> bool:
        """Run a test, which may have run before."""
        assert isinstance(item, pytest.Function)
        item._initrequest()
        self._failed = False
        item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
        return self._failed
