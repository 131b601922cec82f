"""The five properties of Fig. 3, for runs in which a rule is left out: such a run continues until one is lost.

`Invariants` stops a run at the first step that breaks a rule, when nothing may be lost yet.
"""

from raft_threads.learn.checks.event_states import StatesOfEvents
from raft_threads.learn.checks.invariants import raise_first
from raft_threads.learn.checks.judge import Judge
from raft_threads.server.events.events import Event, EventKinds


class FigureThree:
    """An observer that raises InvariantViolation at the event with which a property is lost.

    It must hear all events of a cluster, one at a time, from the first start on.
    """

    kinds: EventKinds | None = None

    def __init__(self) -> None:
        self._states = StatesOfEvents((), strict=False)
        self._judge = Judge()

    def observe(self, event: Event) -> None:
        """Check what `event` has changed."""
        state = self._states.state_after(event)
        if state is not None:
            raise_first([finding for finding in self._judge.see(state) if finding.is_lost])
