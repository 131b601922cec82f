"""Finds what a diagram needs from a whole run: times, deliveries, cuts, and messages that changed nothing (§5.2)."""

from collections.abc import Iterator
from typing import Any

from raft_threads.messages import AppendEntries
from raft_threads.server.events.deliveries import Delivery, find_deliveries
from raft_threads.server.events.environment import Crashed, Link, LinksCut, LinksHealed, Record, links_between
from raft_threads.server.events.events import (
    ElectionTimerSet,
    Event,
    MessageReceived,
    ReplyReceived,
    Restarted,
    StateSummary,
    Stopped,
)
from raft_threads.server.events.trace import Trace


class Run:
    """A trace, and what follows from it as a whole. A position is that of a record, from 0."""

    def __init__(self, trace: Trace) -> None:
        self.header = trace.header
        self.records: list[Record] = trace.records
        self.seconds = _seconds_since_the_start(trace.records)
        self.deliveries = find_deliveries(trace.records)
        # The positions at which messages begin and end. A second copy has no beginning of its own.
        self.message_ends: dict[int, list[Delivery]] = {}
        for delivery in self.deliveries:
            for position in (None if delivery.again else delivery.sent, delivery.received):
                if position is not None:
                    self.message_ends.setdefault(position, []).append(delivery)
        # The positions at which the network changes, and which links are cut from then on.
        self.cuts = dict(_cuts(trace.records))
        # A real node that is crashed reports that it stops, like any other. Only the crash is worth telling.
        self.stops_before_crashes = set(_stops_before_crashes(trace.records))
        names = [*self.header.servers, *map(server_of, self.records)]
        names += [name for delivery in self.deliveries for name in (delivery.sender, delivery.receiver)]
        self.servers = list(dict.fromkeys(name for name in names if name is not None))
        self._quiet = _lost_again(self.deliveries)
        unchanged = _receipts_that_change_nothing(trace.records)
        for delivery in self.deliveries:
            if is_heartbeat(delivery.message) and not is_refusal(delivery.reply):
                if delivery.received is None or delivery.received in unchanged:
                    self._quiet.add(delivery)

    def is_quiet(self, delivery: Delivery) -> bool:
        """Return whether a message has no effect: a heartbeat that changes nothing, or the answer to one.

        Most messages have none. So has a message that is lost like the one before it.
        """
        return delivery in self._quiet


def server_of(record: Any) -> str | None:
    """Return the server that `record` is about, or None if it is about several."""
    name: str | None = getattr(record, "server", None)
    return name


def is_heartbeat(message: Any) -> bool:
    """Return whether `message` is an AppendEntries without entries (§5.2)."""
    return isinstance(message, AppendEntries) and not message.entries


def is_refusal(reply: Any) -> bool:
    """Return whether `reply` is a refusal."""
    return not getattr(reply, "vote_granted", getattr(reply, "success", True))


def _seconds_since_the_start(records: list[Record]) -> list[float]:
    """Return the time of each record. It never decreases: clocks may differ, but the records are in the right order."""
    seconds: list[float] = []
    latest = 0.0
    for record in records:
        latest = max(latest, record.when - records[0].when)
        seconds.append(latest)
    return seconds


def _stops_before_crashes(records: list[Record]) -> Iterator[int]:
    """Yield the positions at which a server stops without a failure of its own, and then is recorded as crashed."""
    stops: dict[str, int] = {}
    for position, record in enumerate(records):
        if isinstance(record, Stopped) and record.failure is None:
            stops[record.server] = position
        elif isinstance(record, Restarted):
            stops.pop(record.server, None)
        elif isinstance(record, Crashed) and record.server in stops:
            yield stops.pop(record.server)


def _receipts_that_change_nothing(records: list[Record]) -> set[int]:
    """Return the positions at which a server handled a message, and its state did not change.

    An election timer is set in the middle of a step. Its record shows the change before that of the message does.
    """
    unchanged: set[int] = set()
    states: dict[str, StateSummary] = {}
    for position, record in enumerate(records):
        if isinstance(record, Event) and not isinstance(record, ElectionTimerSet):
            if isinstance(record, (MessageReceived, ReplyReceived)) and states.get(record.server) == record.state:
                unchanged.add(position)
            states[record.server] = record.state
    return unchanged


def _lost_again(deliveries: list[Delivery]) -> set[Delivery]:
    """Return the lost messages that are the same as the one before between the same servers, if that was lost, too."""
    repeats: set[Delivery] = set()
    before: dict[tuple[str, str], Delivery] = {}
    for delivery in deliveries:
        previous = before.get((delivery.sender, delivery.receiver))
        before[delivery.sender, delivery.receiver] = delivery
        if previous is not None and delivery.lost is not None and previous.lost is not None:
            if (delivery.message, delivery.reply) == (previous.message, previous.reply):
                repeats.add(delivery)
    return repeats


# Cuts of the network


def _cuts(records: list[Record]) -> list[tuple[int, frozenset[Link]]]:
    cut: frozenset[Link] = frozenset()
    changes = []
    for position, record in enumerate(records):
        if isinstance(record, (LinksCut, LinksHealed)):
            cut = cut.union(record.links) if isinstance(record, LinksCut) else cut.difference(record.links)
            changes.append((position, cut))
    return changes


def text_of_cut(cut: frozenset[Link], servers: list[str]) -> str:
    """Return which links are cut: as the parts that remain connected, or one by one."""
    parts = parts_left(cut, servers)
    if parts:
        return "partition: " + " | ".join(" ".join(part) for part in parts)
    both = [f"{one}–{other}" for one, other in sorted(cut) if one < other and (other, one) in cut]
    one_way = [f"{one}→{other}" for one, other in sorted(cut) if (other, one) not in cut]
    return "partition: " + ", ".join(both + one_way)


def parts_left(cut: frozenset[Link], servers: list[str]) -> tuple[tuple[str, ...], ...]:
    """Return the parts of the cluster that remain connected, or none if the cut links do not divide it into parts."""
    parts: list[set[str]] = []
    for server in servers:
        whole = {other for other in servers if not {(server, other), (other, server)} & cut}
        joined = [part for part in parts if part & whole]
        parts = [part for part in parts if part not in joined] + [set().union(whole, {server}, *joined)]
    if set(links_between(parts)) != cut:
        return ()
    in_order = [tuple(server for server in servers if server in part) for part in parts]
    return tuple(sorted(in_order, key=lambda part: servers.index(part[0])))
