"""Where `step` stops: for each rule of the book, a call that decides the outcome of one of the rule's tests.

Read `stop.py` first. `tests/helpers/red_tests.py` checks every stop: the test must fail if that one call goes wrong.
It may import what `rules` may.
"""

from raft_threads.learn.rules.stops import figure_2, later_sections
from raft_threads.learn.rules.stops.stop import Stop

__all__ = ["STOPS", "Stop"]

# By the id of the rule.
STOPS: dict[str, Stop] = {stop.rule_id: stop for stop in (*figure_2.STOPS, *later_sections.STOPS)}
