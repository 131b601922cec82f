"""What the shell says of servers that get no majority: why they can neither win an election nor commit (§5.2)."""

from collections import Counter
from typing import NamedTuple

from raft_threads.configuration import Configuration
from raft_threads.learn.clusters.leadership import Leadership
from raft_threads.server.events import events
from raft_threads.server.events.events import Event
from raft_threads.server.events.sentences import listed
from raft_threads.state import Role

# How many elections of a minority are shown. They go on forever, and would push all else off the screen.
ELECTIONS_SHOWN = 2
# The same for a server that reaches a majority, but is always denied. More, so that split votes are not hidden.
DEFEATS_SHOWN = 4
_OF_A_CANDIDATE = (events.ElectionTimedOut, events.BecameCandidate, events.SteppedDown)
_OF_A_VOTER = (events.VoteGranted, events.VoteDenied, events.RequestVoteDisregarded)


class _Minority(NamedTuple):
    """A server and those that it reaches. They are not a majority of its configuration."""

    servers: frozenset[str]
    configuration: Configuration

    def shortfall(self, server: str) -> str:
        """Return how many servers it would take, and which ones `server` reaches."""
        size = len(self.configuration.servers)
        majority = f"all {size} servers, which is {size // 2 + 1}"
        if self.configuration.is_joint:
            majority = "both C_old and C_new"
        others = sorted(self.servers - {server})
        reached = f"only {listed(others)}" if others else "no other server"
        return f"takes a majority of {majority}, and it reaches {reached}"


class Minorities:
    """Adds to the narration what no server can know, but the shell does: which links are cut, and who is down."""

    def __init__(self) -> None:
        self._minority_of: dict[str, _Minority] = {}
        self._elections: Counter[_Minority] = Counter()
        self._hidden: set[_Minority] = set()
        # How often each other server has timed out since a leader was elected. Only counted for the shell.
        self._timeouts: Counter[str] | None = None

    def update(self, now: Leadership) -> None:
        """Note which servers reach no majority `now`."""
        found = {server: _Minority(reached, now.configurations[server]) for server, reached in now.minorities().items()}
        if found != self._minority_of or self._timeouts is None:
            self._minority_of = found
            self.show_elections_again()

    def show_elections_again(self) -> None:
        """Show the next elections of each minority."""
        self._elections.clear()
        self._hidden.clear()
        self._timeouts = Counter()

    def text(self, event: Event, text: str) -> str:
        """Return what to say about `event` instead of `text`; blank if it belongs to a hidden election."""
        if isinstance(event, events.ConfigurationChanged):  # it may have a majority now
            self._minority_of.pop(event.server, None)
        server = event.candidate if isinstance(event, _OF_A_VOTER) else event.server
        minority = self._minority_of.get(server)
        if minority is None:
            return text if self._timeouts is None else _unless_always_defeated(event, text, server, self._timeouts)
        if isinstance(event, events.EntriesAppended) and event.state.role is Role.LEADER:
            return f"{event.words().sentence}. It can't commit it yet: that {minority.shortfall(event.server)} (§5.3)"
        if text and isinstance(event, _OF_A_CANDIDATE + _OF_A_VOTER):
            return "" if minority in self._hidden else self._text_of_election(event, text, minority)
        return text

    def _text_of_election(self, event: Event, text: str, minority: _Minority) -> str:
        shortfall = minority.shortfall(event.server)
        if isinstance(event, events.BecameCandidate):
            self._elections[minority] += 1
            if self._elections[minority] == 1:
                return f"{text}. It can't win: that {shortfall} (§5.2)"
        if isinstance(event, events.ElectionTimedOut) and self._elections[minority] >= ELECTIONS_SHOWN:
            self._hidden.add(minority)
            candidates = listed([server for server, its in self._minority_of.copy().items() if its == minority])
            return (
                f"times out again. Winning {shortfall}. So the elections of {candidates} go on, each in a new term. "
                "We hide them until something changes."
            )
        return text


def _unless_always_defeated(event: Event, text: str, candidate: str, timeouts: Counter[str]) -> str:
    """Return `text`, unless `candidate` loses one election after another, as it does if its log is behind (§5.4.1)."""
    if isinstance(event, events.BecameLeader):
        timeouts.clear()
    if isinstance(event, events.LeaderRecognized):
        del timeouts[candidate]
    if not text or not isinstance(event, _OF_A_CANDIDATE + _OF_A_VOTER):
        return text
    if timeouts[candidate] > DEFEATS_SHOWN:
        return ""
    if isinstance(event, events.ElectionTimedOut):
        timeouts[candidate] += 1
    if timeouts[candidate] > DEFEATS_SHOWN:
        return f"has lost {DEFEATS_SHOWN} elections in a row, and tries again. We hide them until something changes."
    return text
