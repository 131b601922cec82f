"""A story is a plain function that moves a cluster: a figure, a scenario of the demo, or the schedule of a rule.

The story decides what happens. Its player decides how that is shown: in a terminal, in the lab, or not at all.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from pathlib import Path
from typing import Any, NamedTuple

from raft_threads.learn.rules.find_code_and_tests import breakpoint_in, file_of
from raft_threads.learn.simulation.cluster import SimulatedCluster


class Stop(NamedTuple):
    """A function that the scene's play calls; with a `condition`, only the calls in which it holds are meant."""

    function: Callable[..., Any]
    condition: str = ""

    def command(self) -> str:
        """Return what to type at pdb's prompt to stop in the first line of the function's body."""
        is_ours = not Path(file_of(self.function)).is_absolute()  # the condition has the names of our own functions
        condition = f", {self.condition}" if self.condition and is_ours else ""
        return breakpoint_in(self.function) + condition


class Player:
    """Runs the clusters of a story, one at a time. This player shows nothing.

    The player stops a cluster, and not the story: in the lab, a reader may end the story and keep its cluster.
    """

    def __init__(self) -> None:
        self._running = ExitStack()

    def start(self, cluster: SimulatedCluster, rules: AbstractContextManager[None] = nullcontext()) -> SimulatedCluster:
        """Start `cluster` in place of the one before, and return it. `rules` changes our rules as long as it runs."""
        self.stop()
        self._running.enter_context(rules)
        self.watch(cluster)
        return self._running.enter_context(cluster)

    def stop(self) -> None:
        """Stop the cluster, if one runs."""
        self._running.close()

    def watch(self, cluster: SimulatedCluster) -> None:
        """Prepare to show a cluster that is about to start."""

    def annotate(self, notes: Mapping[str, str]) -> None:
        """Take the next scene's notes beside each server's log. Only a player that draws logs itself needs them."""

    def show(self, title: str, picture: Sequence[str], look: str, stops: Sequence[Stop]) -> None:
        """Show a scene of a figure: a `picture` of the cluster, what to `look` at, and breakpoints on the way there."""
