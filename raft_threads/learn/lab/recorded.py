"""A trace as moments: of real servers, of a seed, of what a failed test left behind (docs/trace-format.md).

Or of what any other Raft has printed (docs/your-own-raft.md). Such a run ends where the judge finds the first mistake.
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress

from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.lab.moments import Moment, Moments, describe_message
from raft_threads.learn.lab.state_machines import Replicas
from raft_threads.learn.lab.words import Words
from raft_threads.learn.your_raft.read_printed_lines import Reader, is_recorded
from raft_threads.learn.your_raft.report_broken_rule import Mistake, mistake_of
from raft_threads.learn.your_raft.trace_from_states import ORIGIN, trace_of
from raft_threads.learn.your_raft.verdicts import first_wrong_run, verdicts
from raft_threads.messages import AppendEntriesReply
from raft_threads.server.events.events import BecameLeader, EntriesAppended, ReplyReceived
from raft_threads.server.events.trace import BadTrace, Trace, read_trace


def moments_in(names: Sequence[str]) -> list[Moment]:
    """Return the moments of a trace, or of printed lines. Raises BadTrace, BadLines and OSError.

    Of several runs, this is the first that is wrong.
    """
    if len(names) == 1 and is_recorded(names[0]):
        trace = read_trace(names[0])
        told = moments_of(trace)
        with suppress(LookupError, TypeError):  # metadata is free: only that of check-raft has such a mistake
            return ending_with(Mistake(**trace.header.metadata["mistake"]), told)
        return told
    shown = first_wrong_run(verdicts(Reader(names), keep=True))
    finding = next(iter(shown.findings), None)
    if finding is None:
        return moments_of(trace_of(shown.kept))
    return ending_with(mistake_of(finding), moments_of(trace_of(shown.kept[: finding.number])))


def ending_with(mistake: Mistake, told: list[Moment]) -> list[Moment]:
    """Add the moment at which the lab stops, and says what is wrong."""
    how = [mistake.sentence, *mistake.evidence, f"Read again: {', '.join(mistake.rules)}"]
    words = Words("This breaks a rule", mistake.sentence, mistake.rules[0], 2)
    return [*told, {"t": told[-1]["t"], **words._asdict(), "lost_property": mistake.property, "how": how}]


def moments_of(trace: Trace) -> list[Moment]:
    """Return the moments of a trace. It doesn't tell what is on disk, nor what threads do. Raises BadTrace."""
    run, now = Run(trace), 0
    moments, replicas = Moments(lambda: now), Replicas()
    moments.begin(run.servers)
    times = [round(second * 1e6) for second in run.seconds]
    is_printed = ORIGIN.items() <= trace.header.metadata.items()
    flights = _flights_by_position(run, times)
    for position, record in enumerate(run.records):
        now = times[position]
        try:
            moments.observe(record, **replicas.held_after(record))
        except LookupError as error:
            raise BadTrace(f"line {position + 2} of the trace needs an earlier line that is missing") from error
        if position in run.stops_before_crashes:  # links count moments, so this one stays, without its words
            stop = {name: value for name, value in moments.told[-1].items() if name not in Words._fields}
            moments.told[-1] = {**stop, "set": {**stop.get("set", {}), "stopped": False}}
        elif isinstance(record, BecameLeader):
            moments.tell_of_changes(record.server, match={})
        elif isinstance(record, ReplyReceived) and getattr(record.reply, "success", False):
            _tell_of_match(moments, record)
        if is_printed and isinstance(record, (BecameLeader, EntriesAppended)) and record.state.role.value == "leader":
            match = moments.known[record.server].get("match") or {}  # a printed entry is a saved one
            moments.tell_of_changes(record.server, match={**match, record.server: record.state.last_log_index})
        for flight in flights[position]:
            moments.tell(**flight)
    return moments.told


def _flights_by_position(run: Run, times: Sequence[int]) -> defaultdict[int, list[Moment]]:
    """Return the messages that leave, or are lost, at each record of `run`. `times` are those of the records."""
    flights: defaultdict[int, list[Moment]] = defaultdict(list)
    for number, delivery in enumerate(run.deliveries, 1):
        if delivery.sent is None:
            continue
        route = [delivery.sender, delivery.receiver]
        flight = {"flight": number, "ends": route, **describe_message(delivery.reply or delivery.message)}
        end = delivery.received if delivery.received is not None else delivery.lost
        flights[delivery.sent].append({**flight, "at": times[-1 if end is None else end], "left": 0})
        if delivery.lost is not None:  # at once, if no thread waits for a reply any longer
            flights[delivery.lost].append({**flight, "lost": True})
    return flights


def _tell_of_match(moments: Moments, event: ReplyReceived) -> None:
    """Note up to which entry a follower has the leader's log (§5.3)."""
    if isinstance(event.reply, AppendEntriesReply) and event.state.role.value == "leader":
        stored: int = event.message.prev_log_index + len(event.message.entries)  # type: ignore[union-attr, operator]
        match = moments.known[event.server].get("match") or {}
        moments.tell_of_changes(event.server, match={**match, event.peer: max(stored, match.get(event.peer, 0))})
