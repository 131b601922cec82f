"""Tells a run: a sentence for each step, the three logs beside it, and what was violated (Fig. 3)."""

from __future__ import annotations

import os
import textwrap
import traceback
from collections.abc import Iterator, Sequence
from itertools import zip_longest

from raft_threads.cli.hints import PROJECT
from raft_threads.learn.checks.properties import _STATEMENTS, COMMITMENT, InvariantViolation
from raft_threads.learn.diagrams.log_drawing import Row, draw_rows
from raft_threads.learn.explore._model import Bounds, Kind, Rpc, Step
from raft_threads.learn.explore._search import Run
from raft_threads.learn.explore._servers import NAMES, View
from raft_threads.learn.simulation._watchdog import DoesNotReturn
from raft_threads.log import LogEntry
from raft_threads.messages import RequestVote
from raft_threads.server.events.sentences import listed
from raft_threads.server.system.streams import printable
from raft_threads.state import Role

LEGEND = (
    "A box is an entry, with its term: [ ] committed, ( ) not yet. A new leader appends a no-op entry at once (§8)."
)
_SENTENCE_WIDTH = 41
_FATES = {Kind.REPLY_IS_LOST: ", but the reply is lost", Kind.REPLY_IS_DELAYED: ", but the reply is delayed"}


def lines_of(run: Run) -> list[str]:
    """Return each step's sentence, with the servers beside it as they are after the step."""
    lines = []
    for number, (sentence, logs) in enumerate(zip(sentences_of(run), pictures_of(run)), 1):
        texts = textwrap.wrap(sentence, _SENTENCE_WIDTH, initial_indent=f"{number:2}. ", subsequent_indent="    ")
        lines.append("")
        for text, log in zip_longest(texts, logs, fillvalue=""):
            lines.append(f"{text:{_SENTENCE_WIDTH}}  {log}".rstrip())
    return lines


def pictures_of(run: Run) -> Iterator[list[str]]:
    """Yield the three logs after each step."""
    committed: set[tuple[int, int]] = set()
    for _, _, servers in run.steps:
        committed |= {(entry.index, entry.term) for server in servers for entry in server.committed}
        rows = [Row(f"{each.name} {each.role.value + ',':10} term {each.term}", _terms(each)) for each in servers]
        yield draw_rows(rows, committed=committed)[1:]


def _terms(server: View) -> list[LogEntry]:
    """Return a log without its commands, as Fig. 7 and Fig. 8 draw it."""
    return [LogEntry(entry.index, entry.term) for entry in server.log]


def sentences_of(run: Run) -> Iterator[str]:
    """Yield what happens in each step."""
    before: Sequence[View] = [View(name, Role.FOLLOWER, 0, (), (), ()) for name in NAMES]
    delayed_in = 0
    for number, (step, rpc, after) in enumerate(run.steps, 1):
        place = NAMES.index(step.server)
        if rpc is None:
            yield _alone(step, before[place], after[place])
        else:
            receiver = NAMES.index(rpc.receiver)
            at_receiver = _changes(before[receiver], after[receiver])
            yield _exchange(step, rpc, delayed_in, at_receiver) + _and_then(before[place], after[place]) + "."
        if step.kind in (Kind.REPLY_IS_DELAYED, Kind.REQUEST_IS_DELAYED):
            delayed_in = number
        before = after


def _alone(step: Step, before: View, after: View) -> str:
    if step.kind is Kind.GETS_A_COMMAND:
        return f"A client gives {step.server} a command, for entry {len(before.log) + 1}."
    if step.kind is Kind.RESTARTS:
        changes = ["crashes", "restarts from its disk", *_changes(before._replace(role=after.role), after, "loses")]
        return f"{step.server} {listed(changes)}."
    return f"{step.server} times out, and {listed([f'runs for term {after.term}', *_changes(before, after)])}."


def _exchange(step: Step, rpc: Rpc, delayed_in: int, at_receiver: list[str]) -> str:
    """Return what becomes of a request and its reply, up to where the sender acts."""
    if rpc.request is None:
        return f"{rpc.sender} prepares a request for {rpc.receiver}"
    if step.kind is Kind.REPLY_ARRIVES:
        return f"{rpc.receiver}'s reply from step {delayed_in} reaches {rpc.sender} at last"
    text = (
        f"{rpc.sender}'s request from step {delayed_in} reaches {rpc.receiver} at last"
        if step.is_late
        else _request(rpc)
    )
    if step.kind is Kind.REQUEST_IS_DELAYED:
        return f"{text}, but the request is delayed"
    if rpc.reply is None:
        return f"{text}; {rpc.receiver} {listed(at_receiver)}" if at_receiver else text
    return f"{text}; {rpc.receiver} {listed([_answer(rpc), *at_receiver])}{_FATES.get(step.kind, '')}"


def _request(rpc: Rpc) -> str:
    if isinstance(rpc.request, RequestVote):
        return f"{rpc.sender} asks {rpc.receiver} for its vote in term {rpc.request.term}"
    return f"{rpc.sender} sends {rpc.receiver} {_entries(rpc.request.entries) or 'a heartbeat'}"


def _answer(rpc: Rpc) -> str:
    reason = f" (it is in term {rpc.reply.term})" if rpc.reply.term > rpc.request.term else ""
    if isinstance(rpc.request, RequestVote):
        return "grants it" if rpc.reply.vote_granted else f"denies it{reason}"
    return (
        "accepts" if rpc.reply.success else "rejects" + (reason or f" (no match at entry {rpc.request.prev_log_index})")
    )


def _and_then(before: View, after: View) -> str:
    changes = _changes(before, after)
    return f"; {after.name} {listed(changes)}" if changes else ""


def _changes(before: View, after: View, takes_out: str = "deletes") -> list[str]:
    """Return what a server has done that matters to Fig. 3."""
    gone = [entry for entry in before.log if entry not in after.log]
    committed = after.committed[len(before.committed) :]
    ahead_of_commitment = [entry for entry in after.applied[len(before.applied) :] if entry not in after.committed]
    happens = {
        "steps down": before.role is Role.LEADER and after.role is not Role.LEADER,
        "becomes leader": after.role is Role.LEADER and (before.role, before.term) != (Role.LEADER, after.term),
        f"{takes_out} {_entries(gone)}": gone,
        f"commits {_entries(committed)}": committed,
        f"applies {_entries(ahead_of_commitment)}": ahead_of_commitment,
    }
    return [text for text in happens if happens[text]]


def _entries(entries: Sequence[LogEntry]) -> str:
    indexes = [str(entry.index) for entry in entries]
    return f"{'entry' if len(indexes) == 1 else 'entries'} {listed(indexes)}" if indexes else ""


def verdict_of(error: BaseException) -> tuple[str, str]:
    """Return in a few words what has gone wrong, and then the details."""
    if isinstance(error, InvariantViolation):
        detail = f"{error.detail}."
        if error.property == COMMITMENT:
            return "A committed entry is deleted.", f"{detail} Figure 3 rests on committed entries staying in the log."
        statement, section = _STATEMENTS[error.property]
        return f"{error.property} is violated.", f'{detail} The property says: "{statement}" ({section})'
    if isinstance(error, DoesNotReturn):
        return "A rule never returns.", f"It was stopped{where(error)}"
    return (
        "A rule fails.",
        f"{printable(traceback.format_exception_only(type(error), error)[-1].strip())}{where(error)}",
    )


def where(error: BaseException) -> str:
    """Return the line at which `error` was raised; in election.py or replication.py, if they have called that line."""
    frames = traceback.extract_tb(error.__traceback__)
    theirs = [frame for frame in frames if os.path.dirname(frame.filename) != os.path.dirname(__file__)]
    rules = [frame for frame in theirs if os.path.basename(frame.filename) in ("election.py", "replication.py")]
    if not theirs:
        return "."
    frame = (rules or theirs)[-1]
    return printable(f" at {frame.filename.removeprefix(f'{PROJECT}{os.sep}')}, line {frame.lineno}: {frame.line}")


def bounds_in_words(bounds: Bounds) -> str:
    """Return what `bounds` allow, like "2 terms, 1 command, restarts"."""
    words = [f"{bounds.terms} term{'s' * (bounds.terms > 1)}"]
    words += [f"{bounds.commands} command{'s' * (bounds.commands > 1)}"] if bounds.commands else []
    words += ["restarts"] if bounds.restarts else []
    words += ["late messages"] if bounds.late else []
    return ", ".join(words)
