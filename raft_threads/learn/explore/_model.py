"""Everything that can happen next in a cluster of three servers (§5). There is no clock, so all of it may.

Three ideas keep the number of states within Python's reach:

1. A step is a whole RPC, and only one message at a time is delayed. (A lost request changes nothing, so it is no step.)
2. A cluster has millions of states, but one server has only thousands. So a rule runs once for each state and message,
   and after that we look up its result.
3. Clusters that differ only in the servers' names behave alike, so they count once (`with_other_names`).
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from functools import cache
from itertools import permutations
from typing import Any, Callable, NamedTuple, Optional

from raft_threads import election, replication
from raft_threads.learn.explore import _safety
from raft_threads.learn.explore._servers import ALL_ENTRIES, NAMES, Server, View
from raft_threads.learn.explore._values import Numbering
from raft_threads.learn.simulation._watchdog import Calls, DoesNotReturn
from raft_threads.log import COMMAND
from raft_threads.messages import REPLY_TO, AppendEntries, RequestVote
from raft_threads.state import Role

# The numbers of n1, n2 and n3, of the delayed message, and of the history: see `Numbering`.
Cluster = tuple[int, ...]
DELAYED, HISTORY = 3, 4
_PAIRS = list(permutations(range(3), 2))


class Bounds(NamedTuple):
    """How far a search goes: the highest term, the most commands in one log, and which faults there are."""

    terms: int
    commands: int = 0
    restarts: bool = False
    late: bool = False


class Rpc(NamedTuple):
    """A request, and its reply if it has one yet."""

    sender: str
    receiver: str
    request: Any
    reply: Any = None


class Kind(Enum):
    """What a server does in a step. If it sends a request, the step also says what becomes of that."""

    TIMES_OUT, GETS_A_COMMAND, RESTARTS = range(3)
    CALLS, REPLY_IS_LOST, REPLY_IS_DELAYED, REQUEST_IS_DELAYED, REPLY_ARRIVES = range(3, 8)


class Step(NamedTuple):
    """A step, and the number of its Rpc. `is_late` says that it begins with the delayed message, not a new request."""

    kind: Kind
    server: str
    rpc: Optional[int] = None
    is_late: bool = False


class Model:
    """The states of a cluster, and the steps between them. The rules must stay the same while it is used."""

    def __init__(self, symmetry: bool = True) -> None:
        self._orders = list(permutations(range(3))) if symmetry else [(0, 1, 2)]
        other_orders = self._orders[1:]  # the first one changes no name
        renamings = [{NAMES[old]: NAMES[new] for new, old in enumerate(order)} for order in other_orders]
        self.numbering = Numbering(renamings)
        self.calls = Calls()
        self._no_message = self.numbering.number_of(None)
        # For each server, the number of its View. Many servers look the same, and the checks need only that.
        self._view_of: dict[int, int] = {}
        # A step that goes wrong gives its server a negative number, under which the error is kept here.
        self._errors: dict[int, BaseException] = {}
        for name in ("_alone", "_acted", "_between", "_requests", "_answer", "_hear", "_checked"):
            setattr(self, name, cache(getattr(self, name)))

    def first_cluster(self) -> Cluster:
        """Return three new servers."""
        servers = [self._number_of(Server.started(name)) for name in NAMES]
        return (*servers, self._no_message, self.numbering.number_of(_safety.History()))

    def steps(self, cluster: Cluster, bounds: Bounds) -> Iterator[tuple[Step, Cluster]]:
        """Yield each step that is possible, and the cluster after it. Its history is not up to date yet."""
        for place in range(3):
            for step, server in self._alone(cluster[place], bounds):
                after = list(cluster)
                after[place] = server
                yield step, tuple(after)
        may_delay = bounds.late and cluster[DELAYED] == self._no_message
        for sender, receiver in _PAIRS:
            if not self._requests(cluster[sender], NAMES[receiver])[1]:
                continue
            for step, sent, received, delayed in self._between(cluster[sender], cluster[receiver], may_delay):
                after = list(cluster)
                after[sender], after[receiver] = sent, received
                if may_delay:
                    after[DELAYED] = delayed
                yield step, tuple(after)
        if cluster[DELAYED] != self._no_message:
            yield from self._late_steps(cluster)

    def checked(self, cluster: Cluster) -> Cluster:
        """Return `cluster` with its history up to date. Raises InvariantViolation, or what a rule has raised."""
        n1, n2, n3, delayed, history = cluster
        if min(cluster) < 0:
            raise self._errors[min(cluster)]
        return n1, n2, n3, delayed, self._checked(self._view_of[n1], self._view_of[n2], self._view_of[n3], history)

    def with_other_names(self, cluster: Cluster) -> list[Cluster]:
        """Return `cluster` under each way to name its servers."""
        *servers, delayed, history = map(self.numbering.renamed, cluster)
        return [
            (servers[first][way], servers[second][way], servers[third][way], delayed[way], history[way])
            for way, (first, second, third) in enumerate(self._orders)
        ]

    def views(self, cluster: Cluster) -> list[View]:
        """Return the three servers."""
        return [self._view(server) for server in cluster[:3]]

    def has_committed(self) -> bool:
        """Return whether a server has committed an entry in any state so far. If not, safety is no wonder."""
        return any(self._view(server).committed for server in self._view_of)

    def rpc_of(self, step: Step) -> Optional[Rpc]:
        """Return the message of a step, if it has one."""
        return None if step.rpc is None else self.numbering.values[step.rpc]

    # The steps. The functions below take and return servers and messages by their numbers, and most are cached.

    def _alone(self, server: int, bounds: Bounds) -> list[tuple[Step, int]]:
        """Return what can happen to a server without a message."""
        view = self._view(server)
        commands = sum(entry.kind == COMMAND for entry in view.log)
        is_possible = {
            Kind.TIMES_OUT: view.role is not Role.LEADER and view.term < bounds.terms,
            Kind.GETS_A_COMMAND: view.role is Role.LEADER and commands < bounds.commands,
            Kind.RESTARTS: bounds.restarts,
        }
        return [(Step(kind, view.name), self._acted(server, kind)) for kind in is_possible if is_possible[kind]]

    def _between(self, sender: int, receiver: int, may_delay: bool) -> list[tuple[Step, int, int, int]]:
        """Return what one RPC can do: the step, both servers after it, and the message that it leaves delayed."""
        name, nothing = self._view(sender).name, self._no_message
        asker, requests = self._requests(sender, self._view(receiver).name)
        if asker < 0:
            return [(Step(Kind.CALLS, name, requests[0]), asker, receiver, nothing)]
        outcomes: dict[tuple[int, int, int], tuple[Kind, int]] = {}  # of steps with the same outcome, keep the first
        for request in requests:
            answerer, reply = self._answer(receiver, request)
            outcomes.setdefault((self._hear(asker, reply), answerer, nothing), (Kind.CALLS, reply))
            outcomes.setdefault((asker, answerer, nothing), (Kind.REPLY_IS_LOST, reply))
            if may_delay:
                outcomes.setdefault((asker, answerer, reply), (Kind.REPLY_IS_DELAYED, reply))
                outcomes.setdefault((asker, receiver, request), (Kind.REQUEST_IS_DELAYED, request))
        outcomes.pop((sender, receiver, nothing), None)
        return [(Step(kind, name, rpc), *outcome) for outcome, (kind, rpc) in outcomes.items()]

    def _late_steps(self, cluster: Cluster) -> Iterator[tuple[Step, Cluster]]:
        """Yield the ways in which the delayed message can arrive. Its sender may have repeated it in the meantime."""
        message, kind, after = cluster[DELAYED], Kind.REPLY_ARRIVES, list(cluster)
        rpc = self.numbering.values[message]
        sender, receiver = NAMES.index(rpc.sender), NAMES.index(rpc.receiver)
        after[DELAYED] = self._no_message
        if rpc.reply is None:
            after[receiver], message = self._answer(cluster[receiver], message)
            kind = Kind.CALLS
        heard = list(after)
        heard[sender] = self._hear(cluster[sender], message)
        yield Step(kind, rpc.sender, message, is_late=True), tuple(heard)
        if rpc.reply is None:
            yield Step(Kind.REPLY_IS_LOST, rpc.sender, message, is_late=True), tuple(after)

    def _acted(self, server: int, kind: Kind) -> int:
        acts = {Kind.TIMES_OUT: _time_out, Kind.GETS_A_COMMAND: _get_a_command, Kind.RESTARTS: Server.restart}
        return self._after(server, acts[kind])[0]

    def _requests(self, sender: int, peer: str) -> tuple[int, list[int]]:
        after, requests = self._after(sender, lambda server: _requests_for(server, peer))
        rpcs = [Rpc(self._view(sender).name, peer, request) for request in ([None] if after < 0 else requests)]
        return after, list(dict.fromkeys(map(self.numbering.number_of, rpcs)))

    def _answer(self, receiver: int, message: int) -> tuple[int, int]:
        rpc = self.numbering.values[message]
        after, reply = self._after(receiver, lambda server: _reply_to(server, rpc.request))
        return after, self.numbering.number_of(rpc._replace(reply=None if after < 0 else reply))

    def _hear(self, sender: int, message: int) -> int:
        rpc = self.numbering.values[message]
        if rpc.reply is None:  # the step has gone wrong at the receiver
            return sender
        is_vote = isinstance(rpc.request, RequestVote)
        rule: Any = election.handle_request_vote_reply if is_vote else replication.handle_append_entries_reply
        return self._after(sender, lambda server: rule(server.state, rpc.receiver, rpc.request, rpc.reply))[0]

    def _checked(self, *views_and_history: int) -> int:
        *views, history = [self.numbering.values[number] for number in views_and_history]
        return self.numbering.number_of(_safety.check_cluster(views, history))

    def _after(self, number: int, act: Callable[[Server], Any]) -> tuple[int, Any]:
        """Let a copy of a server `act`, save and apply. Return its number, and the result of `act`."""
        server, before = self.numbering.values[number].copy(), self._view(number)
        view = before
        try:
            with self.calls:
                result = act(server)
                server.save_and_apply()
            view = server.view()
            if act is not Server.restart:
                _safety.check_change(before, view)
            return self._number_of(server), result
        except (Exception, SystemExit, DoesNotReturn) as error:
            failed = -1 - len(self._errors)
            self._errors[failed] = error
            self._view_of[failed] = self.numbering.number_of(view)
            return failed, None

    def _number_of(self, server: Server) -> int:
        number = self.numbering.number_of(server)
        if number not in self._view_of:
            self._view_of[number] = self.numbering.number_of(server.view())
        return number

    def _view(self, server: int) -> View:
        view: View = self.numbering.values[self._view_of[server]]
        return view


def _time_out(server: Server) -> None:
    election.begin_election(server.state)
    election.become_leader_if_elected(server.state)


def _get_a_command(server: Server) -> None:
    replication.append_command(server.state, b"x")


def _requests_for(server: Server, peer: str) -> list[Any]:
    """Return what may be sent to `peer`. A leader may send all new entries, only the first, or a heartbeat."""
    if election.awaits_vote_of(server.state, peer):
        return [_expect(RequestVote, election.vote_request(server.state))]
    sizes = (ALL_ENTRIES, 1, 0) if server.state.role is Role.LEADER else ()
    return [_expect(AppendEntries, replication.append_entries_request(server.state, peer, most)) for most in sizes]


def _reply_to(server: Server, request: Any) -> Any:
    rule: Any = election.handle_request_vote if isinstance(request, RequestVote) else replication.handle_append_entries
    return _expect(REPLY_TO[type(request)], rule(server.state, request))


def _expect(kind: type[Any], message: Any) -> Any:
    if not isinstance(message, kind):
        raise TypeError(f"the rule returned {message!r}, and not a {kind.__name__}")
    return message
