"""Breadth-first search through the states of a cluster. It finds a shortest run that goes wrong."""

import gc
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import NamedTuple

from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.model import FAILURES, Cluster, Model, Step, new_servers
from raft_threads.learn.explore.outside_state import OutsideState
from raft_threads.learn.explore.progress import CalmRuns
from raft_threads.learn.simulation.watchdog import Calls
from raft_threads.server.system.runtime import has_left_the_debugger

# A state of a single server, with the cached results of its rules, takes as much memory as so many of a cluster.
_WEIGHT_OF_A_SERVER = 20


class Run(NamedTuple):
    """A cluster at `first`, each step with the cluster after it, and the error in which that ends.

    If the error shows only in a check of progress, `calm_steps` are those of the perfect network that follow.
    """

    bounds: Bounds
    first: Cluster
    steps: list[tuple[Step, Cluster]]
    error: BaseException
    calm_steps: list[tuple[Step, Cluster]] | None = None


class TooManyStates(Exception):
    """The search has reached its limit."""


class Search:
    """Searches within one set of bounds after another. `states` says how far it has come."""

    def __init__(
        self, most_states: int, symmetry: bool = True, tell: Callable[[Search], None] = lambda search: None
    ) -> None:
        """Prepare to search. `tell` is called after every hundred states."""
        self._most_states = most_states
        self.symmetry = symmetry
        self._tell = tell
        self._visits = 0
        self.calls = Calls()
        # A step in which a rule raises one of these counts as impossible, and not as a run that goes wrong.
        self.ignored: tuple[type[Exception], ...] = ()
        # For each set of bounds so far: how many states were reached. The last set is complete only if `is_complete`.
        self.states: dict[Bounds, int] = {}
        self.is_complete = False
        # All runs of so many steps have been tried within the last bounds.
        self.depth = 0
        # The memory that the last bounds take, counted in states of a cluster.
        self.weight = 0
        # Whether an entry is committed in any state so far. Election Safety can be violated even if none is.
        self.has_committed = False

    def within_each(self, all_bounds: Iterable[Bounds]) -> Run | None:
        """Return the first run that goes wrong, or None. Raises TooManyStates, and NoVerdict."""
        outside_state = OutsideState()
        for bounds in all_bounds:
            gc.collect()  # frees the states of the bounds before
            run = self._within(Model(bounds, self.calls))
            if run is not None and has_left_the_debugger(run.error):
                raise run.error
            outside_state.check()
            if run is not None:
                return run
        self.is_complete = True
        return None

    def _within(self, model: Model) -> Run | None:
        bounds, calm_runs = model.bounds, CalmRuns(model)
        first = model.cluster_of(new_servers(bounds))
        came_from: dict[Cluster, tuple[Cluster, Step]] = {}
        tried: set[Cluster] = set()  # many steps lead to the very same cluster, which needs no second look
        seen: set[Hashable] = {self._key_of(model, first)}
        waiting = deque([(first, 0)])
        while waiting:
            cluster, self.depth = waiting.popleft()
            self._count(model, cluster, len(seen))
            error = calm_runs.what_goes_wrong_after(cluster) if bounds.progress else None
            if error is not None and not isinstance(error, self.ignored):
                return Run(bounds, first, _steps_to(cluster, came_from), error, calm_runs.steps)
            for step, unchecked in model.steps(cluster):
                if unchecked in tried:
                    continue
                tried.add(unchecked)
                try:
                    after = model.checked(unchecked)
                except self.ignored:
                    continue
                except FAILURES as error:
                    return Run(bounds, first, [*_steps_to(cluster, came_from), (step, unchecked)], error)
                if self.depth + 1 == bounds.steps:  # the run ends here, so there is no need to keep its last state
                    continue
                key = self._key_of(model, after)
                if key not in seen:
                    seen.add(key)
                    came_from[after] = (cluster, step)
                    waiting.append((after, self.depth + 1))
        return None

    def _key_of(self, model: Model, cluster: Cluster) -> Hashable:
        if not self.symmetry:
            return cluster
        return model.values.key_without_names(cluster.servers, cluster.delayed, cluster.history)

    def _count(self, model: Model, cluster: Cluster, states: int) -> None:
        self.states[model.bounds] = states
        self.has_committed |= bool(cluster.history.committed)
        self.weight = max(states, len(model.values) * _WEIGHT_OF_A_SERVER)
        if self.weight > self._most_states:
            raise TooManyStates
        self._visits += 1
        if self._visits % 100 == 0:
            self._tell(self)


def _steps_to(cluster: Cluster, came_from: dict[Cluster, tuple[Cluster, Step]]) -> list[tuple[Step, Cluster]]:
    steps = []
    while cluster in came_from:
        before, step = came_from[cluster]
        steps.append((step, cluster))
        cluster = before
    return steps[::-1]
