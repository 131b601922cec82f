"""Follows the output of `go test -v`, to find out whether two tests print at the same time.

A test that calls t.Parallel() is paused ("=== PAUSE"), and later continues ("=== CONT") beside the other such tests.
Their servers have the same names, so their states can't be told apart, and together they would seem to break rules.
"""

from __future__ import annotations

import re
from typing import Optional

ANNOUNCEMENT = re.compile(r"(?:=== (RUN|PAUSE|CONT)|--- (?:PASS|FAIL|SKIP):) +([^\s{]+)")
ONE_AT_A_TIME = "run one test at a time: go test -v -parallel 1 (in subtests, remove t.Parallel() instead)"


class GoTests:
    """The tests that are in progress at the current line of a file."""

    def __init__(self) -> None:
        # The test that started last, until it pauses or ends. The next test to start replaces it.
        self._started: Optional[str] = None
        self._parallel: dict[str, None] = {}
        self._has_printed = False

    def see(self, line: str) -> Optional[str]:
        """Note what `line` announces. Return the name of the test that continues there, if one does."""
        if "=== " not in line and "--- " not in line or not (found := ANNOUNCEMENT.search(line)):
            return None
        what, test = found.groups()
        if what == "RUN":
            self._started, self._has_printed = test, False
            return None
        if what == "CONT" and test == self._started:
            return None  # before Go 1.20, this line also says whose log message comes next
        if test == self._started:
            self._started = None
        # The servers of a test that has started them keep running while it is paused.
        if what == "CONT" or (what == "PAUSE" and self._has_printed):
            self._parallel[test] = None
        else:
            self._parallel = {each: None for each in self._parallel if not is_within(each, test)}
        return test if what == "CONT" else None

    def see_state(self) -> list[str]:
        """Note that a state is printed. If it may belong to either of two tests, return their names."""
        self._has_printed = True
        if not self._parallel:
            return []
        tests = [*self._parallel, *filter(None, [self._started])]
        innermost = max(tests, key=len)
        others = [test for test in tests if not is_within(innermost, test)]
        return sorted([innermost, others[0]]) if others else []


def is_within(test: str, other: str) -> bool:
    """Return whether `test` is the `other` test, or one of its subtests."""
    return f"{test}/".startswith(f"{other}/")
