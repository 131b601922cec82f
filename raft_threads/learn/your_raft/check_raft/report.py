"""Asks the judge and the checker of histories about a run, and says what they have found."""

from __future__ import annotations

import math
from collections.abc import Iterator
from pathlib import Path
from typing import Optional

from raft_threads.cli.hints import page
from raft_threads.learn.checks.command import summary
from raft_threads.learn.checks.histories import READ
from raft_threads.learn.checks.linearizability import check, describe
from raft_threads.learn.checks.properties import LINEARIZABILITY
from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.faults import Faults
from raft_threads.learn.your_raft.check_raft.trace_of_run import write_trace
from raft_threads.learn.your_raft.report_broken_rule import Mistake, broken, mistake_of, notes, points, read_again
from raft_threads.learn.your_raft.report_what_was_tried import NEEDED
from raft_threads.server.events.sentences import counted

# The notes of check-trace that guess at restarts and at names. Here, both are known.
NO_GUESS = ("run", "names", "alone", "commit_index")


class Result:
    """The first `mistake` of a run so far, if any, and the time since when the run is wrong."""

    def __init__(self, cluster: Cluster, timeout: float) -> None:
        self._cluster, self._history = cluster, cluster.clients.history()
        self.operations = self._history.operations()
        self.answers, self._verdicts = check(self.operations, timeout), cluster.record.verdicts()
        wrong = [verdict for verdict in self._verdicts if verdict.findings]
        self._broken = min(wrong, key=lambda verdict: verdict.findings[0].later.place, default=None)
        self.mistake: Optional[Mistake] = None
        self.wrong_since = math.inf
        if self._broken is not None:  # a broken rule is the cause, and a wrong answer only follows from it
            first = self._broken.findings[0]
            self.mistake, self.wrong_since = mistake_of(first), first.later.when or 0.0
        elif self.answers.windows:
            window = self.answers.windows[0]
            last = max(window.operations, key=lambda operation: operation.returned or 0)
            sentence = f"{last.process}, a client, gets an answer that a single server could not have given."
            rules = ["F2.State.3"] * cluster.has_restarted + ["S8.8"] * (last.f == READ) + ["F2.Leaders.2"]
            self.mistake = Mistake(LINEARIZABILITY, sentence, describe(window, "history.jsonl, line"), rules)
            self.wrong_since = last.returned_at or 0.0

    def save(self, folder: Path, ended: float) -> Path:
        """Write the history and the trace, and return the path of the trace."""
        (folder / "history.jsonl").write_text("".join(f"{line}\n" for line in self._history.to_lines()))
        states, end = self._verdicts[0].kept, min(ended, self.wrong_since)
        write_trace(folder / "run.trace", self._cluster.record, states, end, self.mistake)
        return folder / "run.trace"

    def text(self, faults: Faults) -> Iterator[str]:
        """Say what is wrong, or else what the run leaves open."""
        yield f"\n{summary(self.answers, self.operations)}"
        if self._broken is not None:
            yield from broken(self._broken, without=NO_GUESS)
        elif self.mistake is not None:
            yield f"Wrong: {self.mistake.sentence}\n"
            yield from (f"   {line}" for line in self.mistake.evidence)
            yield from read_again(self.mistake.rules)
        else:
            yield f"Nothing is wrong in this run: {counted(faults.count, 'fault')}. Another run may find more."
            yield from points("It has not tried:", faults.untried())
            yield from points("Not judged:", self._not_judged())
            yield from points("Note:", list(notes(self._verdicts[0], without=NO_GUESS).values()))
        if self.mistake and self._cluster.has_restarted and not any(self._cluster.disks.glob("*/*")):
            yield "\nThe servers saved nothing in $RAFT_FOLDER. If they are not meant to restart, leave out --kill."

    def _not_judged(self) -> list[str]:
        fields, judge = self._verdicts[0].states.fields, self._verdicts[-1].judge
        if self._cluster.record.printed:
            needed = {**NEEDED, "role": "leaders: print role as a word"}
            return [text for field, text in needed.items() if field not in fields]
        votes = [vote for term in judge.votes.votes.values() for vote in term.values() if vote.voted_for != vote.server]
        unknown = "votes, " * (not votes) + "leaders, " * (not judge.facts.leaders)
        return [f'{unknown}logs and commits: print states, with "log", on standard error ({page("your-own-raft.md")})']
