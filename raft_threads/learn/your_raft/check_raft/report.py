"""Asks the checkers of states and of histories about a run, and says what they have found."""

import json
import math
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from raft_threads.cli.hints import page
from raft_threads.learn.checks.command import summary
from raft_threads.learn.checks.histories import CAS, READ, WRITE, Operation, is_failed_cas
from raft_threads.learn.checks.linearizability import Window, check, describe
from raft_threads.learn.checks.properties import LINEARIZABILITY, LIVENESS
from raft_threads.learn.your_raft.check_raft.clients import NO_SUCH_KEY, OTHER_VALUE
from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.deletions import cause_of_deletion
from raft_threads.learn.your_raft.check_raft.faults import Faults
from raft_threads.learn.your_raft.check_raft.stale_reads import who_answered
from raft_threads.learn.your_raft.check_raft.trace_of_run import write_trace
from raft_threads.learn.your_raft.check_raft.traffic import KILLED, SENT, Step
from raft_threads.learn.your_raft.report_broken_rule import Mistake, broken, mistake_of, notes, points, read_again
from raft_threads.learn.your_raft.report_what_was_tried import NEEDED, unseen_commits
from raft_threads.server.events.sentences import counted, listed

# The notes of check-trace that guess at restarts and at names. Here, both are known.
NO_GUESS = ("run", "names", "alone", "commit_index")
DERIVED = (
    "These states follow from the messages on those lines: from last_log_index, entries, leader_commit and success."
)


class Result:
    """The first `mistake` of a run so far, if any, and the time since when the run is wrong."""

    def __init__(self, cluster: Cluster, timeout: float) -> None:
        self._cluster, self._history = cluster, cluster.clients.history()
        self.operations = self._history.operations()
        self.answers, self._verdicts = check(self.operations, timeout), cluster.record.verdicts()
        self._logs = cluster.record.logs.verdict()
        wrong = [verdict for verdict in (*self._verdicts, self._logs) if verdict is not None and verdict.findings]
        impossible = cluster.record.logs.first_impossible_request()
        wrong = [verdict for verdict in wrong if not impossible or verdict.findings[0].later.place < impossible.place]
        self._broken = min(wrong, key=lambda verdict: verdict.findings[0].later.place, default=None)
        self.mistake: Mistake | None = None
        self.wrong_since = math.inf
        if self._broken is not None:  # a broken rule is the cause, and a wrong answer only follows from it
            first = self._broken.findings[0]
            self.mistake, self.wrong_since = mistake_of(first), first.later.when or 0.0
        elif impossible is not None:
            self.mistake, self.wrong_since = _negative_index(impossible), impossible.when
        elif cluster.mixed_up is not None:
            self.mistake, self.wrong_since = cluster.mixed_up
        elif self.answers.windows:
            window = self.answers.windows[0]
            self.mistake = wrong_answers(window, cluster)
            self.wrong_since = max(operation.returned_at or 0.0 for operation in window.operations)

    @property
    def needs_first_index(self) -> str:
        """What to tell the user if printed logs can't be checked without that field."""
        return self._verdicts[0].needs_first_index

    def save(self, folder: Path, ended: float) -> Path:
        """Write the history and the trace, and return the path of the trace."""
        (folder / "history.jsonl").write_text("".join(f"{line}\n" for line in self._history.to_lines()), "utf-8")
        shown = self._logs if self._logs is not None and self._broken is self._logs else self._verdicts[0]
        states, end = shown.kept, min(ended, self.wrong_since)
        write_trace(folder / "run.trace", self._cluster.record, states, end, self.mistake)
        return folder / "run.trace"

    def text(self, faults: Faults) -> Iterator[str]:
        """Say what is wrong, or else what the run leaves open."""
        yield f"\n{summary(self.answers, self.operations)}"
        if self._broken is not None:
            cause = cause_of_deletion(self._broken.findings[0], self._cluster.record.traffic)
            yield from broken(self._broken, without=NO_GUESS, cause=cause)
            yield from points("Note:", [DERIVED] * (self._broken is self._logs))
        elif self.mistake is not None:
            yield f"Wrong: {self.mistake.sentence}\n"
            yield from (f"   {line}" for line in self.mistake.evidence)
            yield from read_again(self.mistake.rules)
        else:
            yield f"Nothing is wrong in this run: {counted(faults.count, 'fault')}. Another run may find more."
            yield from points("It has not tried:", faults.untried())
            yield from points("Not checked:", self._not_judged())
            yield from points("Note:", list(notes(self._verdicts[0], without=NO_GUESS).values()))
        if self.mistake and self._cluster.has_restarted and not any(self._cluster.disks.glob("*/*")):
            yield "\nThe servers saved nothing in $RAFT_FOLDER. If they are not meant to restart, leave out --kill."

    def _not_judged(self) -> list[str]:
        fields, judge = self._verdicts[0].states.fields, self._verdicts[-1].judge
        if self._cluster.record.printed:
            needed = {**NEEDED, "role": "leaders: print role as a word"}
            missing = [text for field, text in needed.items() if field not in fields]
            if len(self._cluster.names) > 1:
                missing += unseen_commits(self._verdicts[0].follower_commits, fields)
            return missing
        votes = [vote for term in judge.votes.votes.values() for vote in term.values() if vote.voted_for != vote.server]
        unknown = "votes, " * (not votes) + "leaders, " * (not judge.facts.leaders)
        advice = f'print states, with "log", on standard error ({page("your-own-raft.md")})'
        if self._logs is None:
            return [f"{unknown}logs and commits: {advice}"]
        if self._cluster.record.logs.doubt:
            return [f"logs and commits after {self._cluster.record.logs.doubt}; {advice}"]
        return [f"what messages don't show, such as a follower's commit_index: {advice}"]


def _negative_index(step: Step) -> Mistake:
    leader, index = step.message.sender, step.message.append_entries.prev_log_index
    sentence = f"{leader} sends prev_log_index {index}, which is before the start of its log."
    evidence = [f"{step.place}  {leader} to {step.message.receiver}", "Does next_index stop at the first entry?"]
    return Mistake(LIVENESS, sentence, evidence, ["F2.Leaders.3.2", "F2.State.6"])


def wrong_answers(window: Window, cluster: Cluster) -> Mistake:
    """Return what is wrong with answers that no order explains, and what the messages show of its cause."""
    last = max(window.operations, key=lambda operation: operation.returned or 0)
    sentence = f"{last.process}, a client, gets an answer that a single server could not have given."
    found = last.argument[0] if last.f == CAS else last.result
    reader, of_its_role = who_answered(last, cluster.record) if last.f == READ else ([], [])
    evidence = [*describe(window, "history.jsonl, line"), *reader]
    repeats, of_repeats = _repeats_of_write(cluster, window.key, found)
    after_a_kill = ["F2.State.3"] if _has_kill_between(window.operations[0], last, cluster) else []
    failed = next(filter(is_failed_cas, window.operations), None)
    if failed is not None:
        sentence = f"a cas from {failed.argument[0]} fails, although the key has that value both before and afterwards."
        rules = ["F2.AllServers.1", "F2.Leaders.2"]
    elif (window.key, found) in cluster.clients.rejected:
        code = cluster.clients.rejected[window.key, found]
        evidence.append(f"The request that wrote {found} got error {code}, which promises that it has no effect.")
        if code in (NO_SUCH_KEY, OTHER_VALUE):
            evidence += repeats or ["Was the cas executed twice, and did the client get the second answer?"]
            rules = [*of_repeats, "F2.AllServers.1"]
        else:
            evidence.append("If a request may still be committed, answer with error 0, or not at all.")
            rules = ["F2.Leaders.2"]
    elif of_its_role:
        rules = of_its_role
    elif repeats:
        evidence += repeats
        rules = of_repeats
    elif found is None and any(each.f == WRITE and each.argument == 0 for each in window.operations):
        evidence.append("Does the program take the value 0 for an absent key?")
        rules = [*after_a_kill, "F2.AllServers.1", "F2.Leaders.2"]
    else:
        rules = [*after_a_kill, "F2.Leaders.2"]
    if of_its_role is None:
        rules += ["S8.2", "S8.6", "S8.8"]
    return Mistake(LINEARIZABILITY, sentence, evidence, rules)


def _has_kill_between(first: Operation, last: Operation, cluster: Cluster) -> bool:
    began, ended = first.invoked_at or 0.0, last.returned_at or 0.0
    return any(step.what == KILLED and began <= step.when < ended for step in cluster.record.traffic)


def _repeats_of_write(cluster: Cluster, key: Any, value: Any) -> tuple[list[str], list[str]]:
    """Return what the messages show of a write that may have been executed twice, and the rules for that."""
    retries = []
    if forwards := cluster.forwarded.get((key, value)):
        lines = [str(step.place) for step in cluster.record.traffic if step.what == SENT and step.message in forwards]
        sender = forwards[0].sender
        retries.append(f"{sender} got no answer, and forwarded the write of {value} again: {listed(lines)}.")
    created = entries_that_write(cluster.messages.entries, key, value)
    if len(created) > 1:
        retries.append(f"Leaders have appended the write of {value} more than once: as {_places(created)}.")
    if retries:
        question = "Does a retry keep the id of the first try, and does the state machine remember ids?"
        return [*retries, question], ["S8.5", "S8.4"]
    # A value also comes back if a follower appends entries that it already has, and later leads. No leader has appended
    # that copy in its own term, so it is no retry.
    copies = [place for place in entries_that_write(cluster.messages.inherited, key, value) if place not in created]
    if created and copies:
        moved = f"The write of {value} is {_places(created)}, but a later leader has it as {_places(copies)}."
        return [moved, "Does a follower append entries that it already has?"], ["F2.AppendEntries.4"]
    return [], []


def _places(entries: list[tuple[int, int]]) -> str:
    return listed([f"entry {index} of term {term}" for index, term in entries[:4]])


def entries_that_write(entries: Mapping[tuple[int, int], Any], key: Any, value: Any) -> list[tuple[int, int]]:
    """Return the index and term of each entry that has a client's write, with the fields of its request."""
    if type(value) is not int or value == 0:  # many programs send 0 in the fields that a request doesn't use
        return []
    fields = [re.compile(field, re.IGNORECASE) for field in (rf'"key": {key}\b', rf'"(value|to)": {value}\b')]
    return sorted(place for place, entry in entries.items() if all(each.search(json.dumps(entry)) for each in fields))
