"""Breadth-first search through the states of a cluster. It finds a shortest run that violates Fig. 3."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Callable, NamedTuple, Optional

from raft_threads.learn.explore._model import Bounds, Cluster, Model, Rpc, Step
from raft_threads.learn.explore._servers import View
from raft_threads.learn.simulation._watchdog import DoesNotReturn

# Small bounds come first, because most mistakes show within them. The states multiply with each thing that is allowed,
# so later bounds widen one thing at the cost of the others. Figure 8 needs four terms.
QUICK_BOUNDS = (Bounds(2, restarts=True), Bounds(2, commands=1), Bounds(3))
DEFAULT_BOUNDS = (
    *QUICK_BOUNDS,
    Bounds(2, late=True),
    Bounds(4),
    Bounds(2, commands=1, restarts=True),
    Bounds(3, restarts=True),
    Bounds(3, commands=1),
)
# A state of a single server, with the cached results of its rules, takes as much memory as so many of a cluster.
_WEIGHT_OF_A_SERVER = 20


class Run(NamedTuple):
    """Steps, each with its message and the servers after it, and the error in which the last one ends."""

    steps: list[tuple[Step, Optional[Rpc], list[View]]]
    error: BaseException


class TooManyStates(Exception):
    """The search has reached its limit."""


class Search:
    """Searches within one set of bounds after another. `states` says how far it has come, even after Ctrl-C."""

    def __init__(self, model: Model, most_states: int, tell: Callable[[Search], None] = lambda search: None) -> None:
        """Prepare to search. `tell` is called after every thousand states."""
        self._model = model
        self._most_states = most_states
        self._tell = tell
        # A step in which a rule raises one of these counts as impossible, and not as a run that goes wrong.
        self.ignored: tuple[type[Exception], ...] = ()
        # For each set of bounds so far: how many states were reached. The last set is complete only if `is_complete`.
        self.states: dict[Bounds, int] = {}
        self.is_complete = False
        # All runs of so many steps have been tried within the last bounds.
        self.depth = 0

    def within_each(self, all_bounds: Iterable[Bounds]) -> Optional[Run]:
        """Return the first run that goes wrong, or None. Raises TooManyStates."""
        for bounds in all_bounds:
            run = self.within(bounds)
            if run is not None:
                return run
        self.is_complete = True
        return None

    def within(self, bounds: Bounds) -> Optional[Run]:
        """Return a shortest run within `bounds` that goes wrong, or None. Raises TooManyStates."""
        model, first = self._model, self._model.first_cluster()
        self.states[bounds], self.depth = 1, 0
        seen = {first}
        came_from: dict[Cluster, tuple[Cluster, Step]] = {}
        waiting = deque([(first, 0)])
        while waiting:
            cluster, self.depth = waiting.popleft()
            for step, unchecked in model.steps(cluster, bounds):
                if unchecked in seen:
                    continue
                try:
                    after = model.checked(unchecked)
                except self.ignored:
                    continue
                except (Exception, SystemExit, DoesNotReturn) as error:
                    came_from[unchecked] = (cluster, step)
                    return self._run_to(unchecked, came_from, error)
                if after not in seen:
                    seen.update(model.with_other_names(after))
                    came_from[after] = (cluster, step)
                    waiting.append((after, self.depth + 1))
                    self._count_one_more(bounds)
        return None

    def _count_one_more(self, bounds: Bounds) -> None:
        self.states[bounds] += 1
        if max(self.states[bounds], len(self._model.numbering.values) * _WEIGHT_OF_A_SERVER) > self._most_states:
            raise TooManyStates
        if self.states[bounds] % 1000 == 0:
            self._tell(self)

    def _run_to(self, last: Cluster, came_from: dict[Cluster, tuple[Cluster, Step]], error: BaseException) -> Run:
        steps = []
        while last in came_from:
            before, step = came_from[last]
            steps.append((step, self._model.rpc_of(step), self._model.views(last)))
            last = before
        return Run(steps[::-1], error)
