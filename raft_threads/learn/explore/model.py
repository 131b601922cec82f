"""Everything that can happen next in a cluster. There is no clock, so all of it may.

In a step, one server acts alone, or two servers exchange an RPC. Its request or its reply may be lost or delayed.
A step never changes a server: it makes a changed copy, so that the search can go on from both. A server's *place* is
its position in the cluster. `remembered` and `unique` only save time and memory, so you can read past them.
"""

from collections.abc import Iterator, Sequence
from enum import Enum
from typing import Any, NamedTuple

from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.explore import safety, section_5, section_6, section_7, section_8
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.safety import History, View
from raft_threads.learn.explore.section_5 import ALL_ENTRIES, Act, Rpc, Server
from raft_threads.learn.explore.shortcuts import Values, copy_of, remembered
from raft_threads.learn.simulation.watchdog import Calls, DoesNotReturn
from raft_threads.server.system.runtime import has_left_the_debugger
from raft_threads.state import Role

# How a step can go wrong: a property is violated, or a rule raises, exits, or never returns.
FAILURES = (Exception, SystemExit, DoesNotReturn)
_SERVERS = {5: section_5.Server, 6: section_6.Server, 7: section_7.Server, 8: section_8.Server}


class Cluster(NamedTuple):
    """One state of the search: the servers, the message that is delayed in the network, and the past."""

    servers: tuple[Server, ...]
    delayed: Rpc | None
    history: History


class Fate(Enum):
    """What becomes of an RPC."""

    COMPLETE, REQUEST_IS_LOST, REQUEST_IS_DELAYED, REPLY_IS_LOST, REPLY_IS_DELAYED, REPLY_ARRIVES = range(6)


class Step(NamedTuple):
    """What a server does. If it calls another one, `rpc` and `fate` say more. A delayed message needs no `act`."""

    server: str
    act: Act | None
    rpc: Rpc | None = None
    fate: Fate = Fate.COMPLETE


class Exchange(NamedTuple):
    """What an RPC leaves behind."""

    sender: Server
    receiver: Server
    delayed: Rpc | None = None


def new_servers(bounds: Bounds) -> list[Server]:
    """Return servers with empty disks, which run the rules of as many sections as `bounds` need."""
    return [_SERVERS[bounds.section](name, bounds) for name in bounds.names]


class Model:
    """The states of a cluster within `bounds`, and the steps between them. The rules must not change meanwhile."""

    def __init__(self, bounds: Bounds, calls: Calls) -> None:
        self.bounds = bounds
        self.values = Values(bounds.names)
        self._calls = calls

    def cluster_of(self, servers: Sequence[Server], history: History = History()) -> Cluster:
        """Return a state with these servers, and an empty network."""
        return Cluster(tuple(map(self.values.unique, servers)), None, self.values.unique(history))

    def steps(self, cluster: Cluster) -> list[tuple[Step, Cluster]]:
        """Return each step that is possible, and the cluster after it. That has yet to be `checked`."""
        roles = [server.state.role for server in cluster.servers]
        if self.bounds.whole_elections and Role.CANDIDATE in roles:
            asking = list(self._rpcs(cluster, [place for place, role in enumerate(roles) if role is Role.CANDIDATE]))
            if asking:
                return asking
        return [*self._acts(cluster), *self._rpcs(cluster, range(len(roles))), *self._late_messages(cluster)]

    def checked(self, cluster: Cluster) -> Cluster:
        """Return `cluster` with its history up to date. Raises InvariantViolation, or what a rule has raised."""
        history = self._checked(cluster.history, *map(self._view, cluster.servers))
        return cluster if history is cluster.history else Cluster(cluster.servers, cluster.delayed, history)

    def act(self, cluster: Cluster, place: int, act: Act) -> tuple[Step, Cluster]:
        """Return the step in which a server acts, whatever the bounds say."""
        servers = list(cluster.servers)
        servers[place], _ = self._after(servers[place], act)
        return Step(servers[place].name, act), cluster._replace(servers=tuple(servers))

    def whole_rpc(self, cluster: Cluster, sender: int, receiver: int) -> tuple[Step, Cluster] | None:
        """Return the step in which a server sends all that it can, and gets the reply; None if it sends nothing."""
        servers = list(cluster.servers)
        if receiver not in self._called_by(servers[sender]):
            return None
        act, servers[sender], rpc = self._requests(servers[sender], servers[receiver].name)[0]
        if rpc is not None:
            servers[receiver], rpc = self._answered(servers[receiver], rpc)
            servers[sender] = self._heard(servers[sender], rpc)
        return Step(servers[sender].name, act, rpc), cluster._replace(servers=tuple(servers))

    # The steps of a cluster

    def _acts(self, cluster: Cluster) -> Iterator[tuple[Step, Cluster]]:
        """Yield the steps in which a server acts alone."""
        for place, server in enumerate(cluster.servers):
            for step, changed in self._alone(server, cluster.history.last_write):
                servers = list(cluster.servers)
                servers[place] = changed
                yield step, Cluster(tuple(servers), cluster.delayed, cluster.history)

    def _rpcs(self, cluster: Cluster, senders: Sequence[int]) -> Iterator[tuple[Step, Cluster]]:
        """Yield the steps in which the server at one of these places calls another."""
        is_empty = cluster.delayed is None
        for sender in senders:
            for receiver in self._called_by(cluster.servers[sender]):
                for step, exchange in self._between(cluster.servers[sender], cluster.servers[receiver], is_empty):
                    servers = list(cluster.servers)
                    servers[sender], servers[receiver], delayed = exchange
                    yield step, Cluster(tuple(servers), delayed or cluster.delayed, cluster.history)

    def _late_messages(self, cluster: Cluster) -> Iterator[tuple[Step, Cluster]]:
        """Yield the ways in which the delayed message can arrive. Its sender may have repeated it in the meantime."""
        rpc, servers = cluster.delayed, list(cluster.servers)
        if rpc is None:
            return
        sender, receiver = self.bounds.names.index(rpc.sender), self.bounds.names.index(rpc.receiver)
        fate = Fate.REPLY_ARRIVES
        if rpc.reply is None:
            servers[receiver], rpc = self._answered(servers[receiver], rpc)
            fate = Fate.COMPLETE
        unheard = Cluster(tuple(servers), None, cluster.history)
        servers[sender] = self._heard(servers[sender], rpc)
        yield Step(rpc.sender, None, rpc, fate), Cluster(tuple(servers), None, cluster.history)
        if fate is Fate.COMPLETE and not self.bounds.whole_rpcs:
            yield Step(rpc.sender, None, rpc, Fate.REPLY_IS_LOST), unheard

    # The steps of one or two servers

    @remembered
    def _alone(self, server: Server, last_write: int) -> list[tuple[Step, Server]]:
        steps = [(Step(server.name, act), self._after(server, act)[0]) for act in server.acts(last_write)]
        return [(step, changed) for step, changed in steps if changed is not server]

    @remembered
    def _called_by(self, sender: Server) -> list[int]:
        """Return the places of the servers for which `sender` has a request."""
        peers = enumerate(self.bounds.names)
        return [place for place, peer in peers if peer != sender.name and self._requests(sender, peer)]

    @remembered
    def _requests(self, sender: Server, peer: str) -> list[tuple[Act, Server, Rpc | None]]:
        """Return each way to call `peer`, with the sender after it, and the request.

        A leader may send all new entries, only the first, or a heartbeat.
        """
        sizes = (ALL_ENTRIES, 1, 0) if sender.leads and not self.bounds.whole_rpcs else (ALL_ENTRIES,)
        acts = [Act("call", (peer, size)) for size in sizes]
        requests = [(act, *self._after(sender, act)) for act in acts]
        return [(act, caller, rpc) for act, caller, rpc in requests if rpc or caller is not sender]

    @remembered
    def _between(self, sender: Server, receiver: Server, network_is_empty: bool) -> list[tuple[Step, Exchange]]:
        """Return what one RPC can do. Of the steps that have the same result, keep the first."""
        is_undisturbed = self.bounds.whole_elections and not sender.leads
        may_lose = not self.bounds.whole_rpcs and not is_undisturbed
        may_delay = self.bounds.late and network_is_empty and not is_undisturbed
        steps: dict[Exchange, Step] = {}
        for act, caller, request in self._requests(sender, receiver.name):
            outcomes: list[tuple[Fate, Rpc | None, Exchange]] = []
            if request is not None:
                answerer, reply = self._answered(receiver, request)
                outcomes.append((Fate.COMPLETE, reply, Exchange(self._heard(caller, reply), answerer)))
                if may_lose:
                    outcomes.append((Fate.REPLY_IS_LOST, reply, Exchange(caller, answerer)))
                if may_delay:
                    outcomes.append((Fate.REPLY_IS_DELAYED, reply, Exchange(caller, answerer, reply)))
                    outcomes.append((Fate.REQUEST_IS_DELAYED, request, Exchange(caller, receiver, request)))
            # A lost request is a step only if making it has changed the sender.
            outcomes.append((Fate.REQUEST_IS_LOST, request, Exchange(caller, receiver)))
            for fate, rpc, exchange in outcomes:
                steps.setdefault(exchange, Step(sender.name, act, rpc, fate))
        steps.pop(Exchange(sender, receiver), None)
        return [(step, exchange) for exchange, step in steps.items()]

    def _answered(self, receiver: Server, rpc: Rpc) -> tuple[Server, Rpc]:
        answerer, with_reply = self._after(receiver, Act("answer", (rpc,)))
        return answerer, with_reply or rpc

    def _heard(self, sender: Server, rpc: Rpc) -> Server:
        if rpc.reply is None:  # the receiver has refused to answer, or has failed
            return sender
        return self._after(sender, Act("hear", (rpc,)))[0]

    @remembered
    def _after(self, server: Server, act: Act) -> tuple[Server, Any]:
        """Let a copy of `server` act, and end its step. Return that copy, and the Rpc that results, if any."""
        changed, rpc = copy_of(server), None
        try:
            with self._calls:
                rpc = getattr(changed, act.method)(*act.arguments)
                changed.end_step()
                if act.method != "restart":
                    safety.check_change(self._view(server), changed.view())
        except FAILURES as error:
            if has_left_the_debugger(error):
                raise
            # A rule that has raised may have left half a change behind, which can't be drawn.
            failed = changed if isinstance(error, InvariantViolation) else copy_of(server)
            failed.error = error
            return failed, None
        return self.values.unique(changed), rpc and self.values.unique(rpc)

    @remembered
    def _view(self, server: Server) -> View:
        if server.error is not None:
            raise server.error
        return self.values.unique(server.view())

    @remembered
    def _checked(self, history: History, *servers: View) -> History:
        extended = safety.check_cluster(servers, history)
        return history if vars(extended) == vars(history) else self.values.unique(extended)
