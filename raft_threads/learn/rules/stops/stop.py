"""The record of a stop: which test `step` opens for a rule, at which call it stops, and what it shows there."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.find_code_and_tests import marked_tests


class Stop(NamedTuple):
    """A call of a rule's function that decides the outcome of a test.

    `test` is the name of a test with the rule's mark, and its case in brackets if it has several. The call is the
    first one in that test for which `when` is true. `values` are the expressions to print there, with "; " between
    them, and `point` says what to notice. All expressions can use the function's parameters and its module's names.

    If the decision is not made in the rule's own function, `inside` is the dotted name of the one that makes it.
    """

    rule_id: str
    test: str
    values: str
    point: str
    when: str = "True"
    inside: str = ""

    @property
    def function(self) -> str:
        """The dotted name of the function to stop in."""
        return self.inside or RULES[self.rule_id].function

    @property
    def test_id(self) -> str:
        """The name by which pytest selects the test and its case. Raises LookupError if the test is missing."""
        name, bracket, case = self.test.partition("[")
        for test in marked_tests().get(self.rule_id, ()):
            if test.endswith(f"::{name}"):
                return test + bracket + case
        raise LookupError(f"no test named {name} has the mark of {self.rule_id}")

    def is_at(self, module: dict[str, Any], arguments: Mapping[str, Any]) -> bool:
        """Return whether `when` is true for a call with these `arguments`. `module` has the function's global names."""
        return bool(eval(self.when, {**module, **arguments}))

    def values_at(self, module: dict[str, Any], arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return the value of each expression in that call."""
        return {expression: eval(expression, {**module, **arguments}) for expression in self.values.split("; ")}
