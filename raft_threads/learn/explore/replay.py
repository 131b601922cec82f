"""What a test that `explore --test` has written needs: fresh servers, and the checks of the search."""

from typing import Any

from raft_threads.learn.explore import safety
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.model import Model, new_servers
from raft_threads.learn.explore.progress import CalmRuns
from raft_threads.learn.simulation.watchdog import Calls
from raft_threads.state import State


class Replay:
    """New servers. It does what their threads would do around the rules, and checks Fig. 3."""

    def __init__(self, **kind_of_cluster: Any) -> None:
        """Start three servers that run §5, or the kind of cluster in which the search has found the run."""
        self._bounds = Bounds(terms=0, **kind_of_cluster)
        self.servers = new_servers(self._bounds)
        self.states = [server.state for server in self.servers]
        self._servers = {server.name: server for server in self.servers}
        self._views = {server.name: server.view() for server in self.servers}
        self._history = safety.History()

    def save_and_apply(self, state: State) -> None:
        """Save what a rule has changed, and apply committed entries. Raises InvariantViolation."""
        self.end_step(self._servers[state.id])

    def end_step(self, server: Any) -> None:
        """Let one of the `servers` do all that follows a step, as far as it is not slow. Raises InvariantViolation."""
        before = self._views[server.name]
        server.end_step()
        self._views[server.name] = server.view()
        safety.check_change(before, self._views[server.name])

    def restart(self, state: State) -> State:
        """Return the state of a server after a crash: what it reads from its disk."""
        server = self._servers[state.id]
        server.restart()
        self._views[state.id] = server.view()
        self.end_step(server)
        return server.state

    def check_figure_3(self) -> None:
        """Raise InvariantViolation if a property does not hold."""
        self._history = safety.check_cluster(list(self._views.values()), self._history)

    def check_progress(self) -> None:
        """Go on with a perfect network. Raises InvariantViolation unless a command reaches all state machines."""
        model = Model(self._bounds, Calls())
        error = CalmRuns(model).what_goes_wrong_after(model.cluster_of(self.servers, self._history))
        if error is not None:
            raise error
