"""What all events have: a server, its state (Fig. 2), and words. `events.py` lists the kinds."""

from dataclasses import dataclass
from typing import NamedTuple, Protocol

from raft_threads.state import Role, State


class StateSummary(NamedTuple):
    """The values of Fig. 2's State box that are cheap to copy, at one moment."""

    term: int
    role: Role
    voted_for: str | None
    leader_id: str | None
    commit_index: int
    last_applied: int
    last_log_index: int
    last_log_term: int
    last_included_index: int = 0


def summarize(state: State) -> StateSummary:
    """Return the present values of `state`."""
    return StateSummary(
        state.current_term,
        state.role,
        state.voted_for,
        state.leader_id,
        state.commit_index,
        state.last_applied,
        state.log.last_index,
        state.log.last_term,
        state.log.start.last_included_index,
    )


class Words(NamedTuple):
    """What is said about an event.

    `sentence` lacks its subject, the server. Diagrams have the `short` form, if there is one. The lab adds `why` the
    server did that, and the id of the `rule` that fired; `read` names the section if the first one of the rule is not
    the right one.
    """

    sentence: str
    short: str = ""
    why: str = ""
    rule: str = ""
    # Where the lab tells it: 2 in the headline, 3 there before others, 4 before all; 1 in the list only; 0 only to a
    # reader who chose the server.
    size: int = 1
    # How a diagram draws it: as a `start`, `stop`, `election`, `vote`, `refusal`, `leader`, `append`, `commit`, or as
    # `applied`. It does not draw others: arrows and colours show them.
    mark: str = ""
    read: str = ""
    # What an operator should conclude and do. Only a server's log says this: elsewhere, a rule may be missing.
    advice: str = ""


@dataclass(frozen=True)
class Event:
    """Something that server `server` did at `when` (monotonic seconds), and its state after that."""

    server: str
    when: float
    state: StateSummary

    def words(self) -> Words:
        """Return what to say about this event: nothing about timers and messages, which every heartbeat has."""
        return Words("")


EventKinds = frozenset[type[Event]]


class Observer(Protocol):
    """Gets the events of a server: those of `kinds`, or all if that is None."""

    kinds: EventKinds | None

    def observe(self, event: Event) -> None:
        """Note `event`. This must be fast, and must not call the node, whose lock is held."""
