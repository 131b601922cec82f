"""A server's State and Log, changed so that they tell the world of each use."""

import sys
from functools import partial
from typing import Any

from raft_threads.learn.simulation.one_file import collisions
from raft_threads.learn.simulation.one_file import records as kind
from raft_threads.learn.simulation.one_file.records import Step
from raft_threads.learn.simulation.one_file.world import MAKE_REQUESTS, World
from raft_threads.log import Log
from raft_threads.state import Role, State


def mix_in(mixin: type, value: Any) -> None:
    """Make `value` an instance of `mixin` too, whichever subclass the server has chosen."""
    if not isinstance(value, mixin):
        own = type(value)
        # A copy or a pickle gets the server's own class, since ours is made here and has no name to be found by.
        methods = {"__reduce_ex__": lambda self, protocol: (object.__new__, (own,), dict(vars(self)))}
        value.__class__ = type(own.__name__, (mixin, own), methods)


def watched(field: str) -> Any:
    """Return a property that tells the world when a server's thread uses `field` of that server's state."""
    return property(partial(_get, field), partial(_set, field))


def _is_watched(state: Any) -> bool:
    """Return whether the run includes this use of `state`, by the caller of `_get` or `_set`."""
    world = World.current
    thread = world.threads.get(world.scheduler.current)
    # A log line that shows the state calls __repr__, and should not change the run.
    is_own = thread is not None and thread.process.state is state
    return is_own and sys._getframe(2).f_code.co_name != "__repr__" and not world.is_looking()


def _get(field: str, state: Any) -> Any:
    world = World.current
    thread = world.threads.get(world.scheduler.current)
    if thread and field not in thread.has_read and not world.looking_for and _is_watched(state):
        world.read(field, state.__dict__)
    if field == "role" and thread and _is_watched(state):
        thread.read_role_at = len(thread.process.steps)
    if field == "current_term" and sys._getframe(1).f_code.co_name in MAKE_REQUESTS and _is_watched(state):
        world.note_request(sys._getframe(1).f_code.co_name, vars(state))
    return state.__dict__[field]


def _set(field: str, state: Any, value: Any) -> None:
    if vars(state).get(field) != value and _is_watched(state):
        World.current.write(field, f"sets {field} = {getattr(value, 'value', value)}")
        if field == "log":
            mix_in(WatchedLog, value)
        elif value is Role.LEADER:
            World.current.states.note_votes(state)
    if field == "role" and (value is not vars(state).get(field) or value is Role.CANDIDATE) and _is_watched(state):
        World.current.change_role(vars(state)["role"], value)
    vars(state)[field] = value


class WatchedState(State):
    """The state of a running server."""

    role, current_term, voted_for, log, commit_index = map(watched, collisions.FIELDS)

    @property
    def leader_id(self) -> Any:
        """The leader. A follower sets it whenever it hears from that leader."""
        return vars(self)["leader_id"]

    @leader_id.setter
    def leader_id(self, leader: Any) -> None:
        world = World.current
        thread = world.threads.get(world.scheduler.current)
        if thread is not None and thread.process.state is self and leader not in (None, self.id):
            heard = Step(thread, world.lines(), kind.READ, f"hears from the leader {leader}", "", tuple(thread.locks))
            thread.process.heard = world.scheduler.now_ns, heard
        vars(self)["leader_id"] = leader


class WatchedLog(Log):
    """The log of a running server."""

    def append(self, entry: Any) -> None:
        """Tell the world, and append `entry`."""
        self._tell(f"appends entry {entry.index} of term {entry.term}")
        super().append(entry)

    def delete_from(self, index: int) -> None:
        """Tell the world, and delete the entries from `index` on."""
        self._tell(f"deletes entries from {index} on")
        super().delete_from(index)

    def _tell(self, words: str) -> None:
        world = World.current
        if not world.is_looking() and vars(world.me.process.state)["log"] is self:
            role = vars(world.me.process.state)["role"]
            world.write("log", words if role is Role.LEADER else f"{words} as a {role.value}")
