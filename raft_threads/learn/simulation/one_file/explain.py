"""Words a mistake: a sentence, the steps that show it, and the rule to read again.

`collisions.py` finds the threads that collided. `stalls.py` explains a cluster that is stuck.
"""

import ast
import re
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from raft_threads.cli.commands import sentence_of_rule
from raft_threads.learn.simulation.one_file import records as kind
from raft_threads.learn.simulation.one_file.collisions import (
    LOG_ENDS,
    OF_THE_TERM,
    Collision,
    find_collision,
    of_kind,
    outermost,
    rule_for,
    section,
    steps_of,
    steps_that_matter,
    takes_of,
)
from raft_threads.learn.simulation.one_file.picture import LANE, Picture, Row
from raft_threads.learn.simulation.one_file.records import MadeRequest, Process, ServerThread, Step
from raft_threads.learn.simulation.one_file.rules import SAYS
from raft_threads.learn.simulation.scheduler import Task
from raft_threads.server.system.streams import printable

WAITS = (kind.WAIT, kind.BLOCK, kind.SLEEP, kind.CALL)
_UNSEEN = (kind.READ, kind.REQUEST, kind.NOTIFY)
# The most lines of a picture. With its caption, a report then has at most 25.
TALLEST = 17


class Mistake(NamedTuple):
    """What went wrong, the steps that show it, the ids of the rules to read again, and which thread waits for which."""

    sentence: str
    steps: Sequence[Step] = ()
    rules: Sequence[str] = ()
    arrows: Sequence[tuple[ServerThread, ServerThread]] = ()

    def caption(self) -> str:
        """Return the sentence, and a line for each rule."""
        return "\n".join([printable(self.sentence), *map(_read_again, self.rules)])

    def picture(self, sources: Mapping[str, Sequence[str]]) -> Picture:
        """Return the steps as rows. Consecutive reads and writes in one line of the file share a row."""
        threads = list(dict.fromkeys(step.thread for step in self.steps))
        rows: list[Row] = []
        for step in self.steps:
            row = _row_for(step, threads.index(step.thread), sources)
            if row.code and rows and rows[-1][:3] == row[:3] and step.kind != kind.CALL:
                row = row._replace(note=_both_notes(rows.pop().note, row.note))
            rows.append(row)
        arrows = [(threads.index(waiting), threads.index(awaited)) for waiting, awaited in self.arrows]
        picture = Picture([printable(thread.name) for thread in threads], rows, arrows)
        while len(picture.text()) > TALLEST and _drop_a_row(rows):
            pass
        return picture


def _read_again(rule: str) -> str:
    says = SAYS.get(rule) or sentence_of_rule(rule)
    return f"Read again: {rule}, {says[0].lower()}{says[1:]}"


def _row_for(step: Step, lane: int, sources: Mapping[str, Sequence[str]]) -> Row:
    line, code = "", ""
    if step.lines and step.kind != kind.RELEASE:
        file, number = step.lines[-1]
        line = str(number)
        code = "" if step.kind == kind.TAKE else printable(shortened(sources[file][number - 1]))
    return Row(lane, line, code, printable(step.words), bool(step.locks), step.kind in WAITS)


def _both_notes(earlier: str, later: str) -> str:
    if earlier.startswith("sets "):
        later = later.removeprefix("sets ")
    return earlier if later in earlier else f"{earlier}, {later}"


def _drop_a_row(rows: list[Row]) -> bool:
    """Delete a row near the first third, since the ends say the most. Each lane keeps one. Return whether one went."""
    lanes = [row.lane for row in rows]
    spare = [at for at, lane in enumerate(lanes) if lanes.count(lane) > 1]
    if spare:
        del rows[min(spare, key=lambda at: abs(at - len(rows) // 3))]
    return bool(spare)


def shortened(code: str) -> str:
    """Return a line of code without its comment and its prefixes, and if it is still long, without arguments."""
    code = re.sub(r"\s+#.*|\b(self\.state|self|election|replication|Role)\.", "", code).strip()
    for long, short in ((r"^[\w, ]+(: \w+)? = (?=.*\()|(?<=\()state, ", ""), (r"(?<=\w)\((?!\)).*\)", "(...)")):
        code = re.sub(long, short, code) if len(code) > LANE - 5 else code
    return code if len(code) <= LANE - 5 else code[: LANE - 8] + "..."


def collision(thread: ServerThread, mistake: Mistake, since: int | None = None) -> Mistake | None:
    """Return `mistake` with the thread that changed the state after `thread` had read it, or None if there is none.

    Look at the steps from position `since` on, or else at the last two times that `thread` held the lock.
    """
    found = find_collision(thread, [0, 0, *takes_of(thread)][-2] if since is None else since)
    if found is None:
        return None
    return _caused_by(found, thread, mistake)


def _caused_by(found: Collision, thread: ServerThread, mistake: Mistake) -> Mistake:
    """Return `mistake` with the sentence, the steps and the rule for a collision of `thread`."""
    steps = thread.process.steps
    if field := steps[found.change].field:
        why = f"{thread.process.name}'s {field} changed {_between(steps[found.read], steps[found.acts[0]])}."
    else:
        why = "Its thread woke up for another change, and did not check again."
    return Mistake(f"{mistake.sentence} {why}", list(steps_that_matter(steps, found)), [rule_for(steps, found)])


def not_a_candidate(made: MadeRequest, voter: Process, sources: Mapping[str, Sequence[str]]) -> Mistake:
    """Return that a follower or a leader has asked for a vote, with the steps of the thread that made the request."""
    thread, steps = made.thread, made.thread.process.steps
    does = "votes for" if vars(voter.state)["voted_for"] == thread.process.name else "has a RequestVote from"
    sentence = f"{voter.name} {does} {thread.process.name}, which made its request as a {made.role}, not a candidate."
    request = steps[made.position]
    own = [at for at in range(made.position) if steps[at].thread is thread]
    last_call = max(of_kind(steps, own, kind.CALL), default=-1)
    own = [at for at in own if at > last_call]  # earlier steps were for an earlier request
    waits = of_kind(steps, own, kind.WAIT)
    reads = _reads_above(request, own)
    # A print reads the state too, so the last read need not be the check.
    passed = [at for at in reads if steps[at].words.startswith("sees a candidate")]
    start = max([*passed, *waits], default=0)
    found = find_collision(thread, start, made.position) if start in passed else None
    if found is not None and steps[found.change].field in OF_THE_TERM:
        return _caused_by(found, thread, Mistake(sentence))
    if start in waits and not _checks_again([steps[at] for at in own if at >= start], request, sources):
        mistake = Mistake(f"{sentence} Its thread woke up, and did not check again.", rules=["T5"])
    else:
        mistake = Mistake(sentence, rules=["F2.Candidates.1.4"])
        start = max(reads, default=made.position)
    first = section(steps, start)[0]
    shown = [steps[at]._replace(words=steps[at].words.partition(LOG_ENDS)[0]) for at in own if at >= first]
    return mistake._replace(steps=[*shown, request])


def _reads_above(request: Step, own: list[int]) -> list[int]:
    """Return the latest step that saw the role, for each line of the file that comes before that of `request`."""
    steps = request.thread.process.steps
    latest = {steps[at].lines: at for at in of_kind(steps, own, kind.READ) if steps[at].field != "voted_for"}
    return [at for lines, at in latest.items() if lines < request.lines]


def _checks_again(since_wait: Sequence[Step], request: Step, sources: Mapping[str, Sequence[str]]) -> bool:
    """Return whether a thread has gone back, passed an `if`, or left a loop, between a wait and `request`."""
    wait, *later = since_wait
    reads = [step.lines for step in later if step.kind == kind.READ]
    if not wait.lines or any(lines <= wait.lines for lines in reads):
        return True
    if any(sources[file][number - 1].lstrip().startswith("if ") for *_, (file, number) in reads):
        return True
    # A check of a field that we don't watch, such as `votes`, leaves no step.
    file, number = wait.lines[-1]
    loops = [node for node in ast.walk(ast.parse("\n".join(sources[file]))) if isinstance(node, ast.While)]
    bodies = [{(file, getattr(node, "lineno", 0)) for node in ast.walk(loop)} for loop in loops]
    has_left_a_loop = any((file, number) in body and body.isdisjoint(request.lines) for body in bodies)
    return has_left_a_loop or ".wait_for(" in sources[file][number - 1]


def unchecked_request(thread: ServerThread, mistake: Mistake) -> Mistake | None:
    """Return `mistake` with a change of role or term between `thread`'s last check and its request; or else None.

    This is for requests that `vote_request` has not made, such as one that a server builds by hand.
    """
    steps, own = thread.process.steps, steps_of(thread)
    # Under the lock, all that it reads along with the role is part of the check.
    starts = [at for at in own if steps[at].kind == kind.TAKE or not steps[at].locks]
    check = max((at for at in starts if at < thread.read_role_at), default=thread.began)
    # A thread that calls a peer may have put anything that it has read into its request.
    uses = (kind.REQUEST, kind.READ) if thread.calling else (kind.REQUEST,)
    made = max(of_kind(steps, own, *uses), default=check)
    found = find_collision(thread, check, made)
    if found is None or steps[found.change].field not in OF_THE_TERM:
        return None
    return _caused_by(found, thread, mistake)


def _between(read: Step, act: Step) -> str:
    first = read.lines[-1][1]
    if not act.lines:
        return f"after line {first}"
    last = act.lines[-1][1]
    return f"during line {first}" if last == first else f"between lines {first} and {last}"


def race(other: ServerThread, write: Step) -> list[Step]:
    """Return the last change that `other` made, with its lock if it has one, and then `write`."""
    theirs = [step for step in other.process.steps if step.thread is other]
    takes = [step for step in theirs if step.kind == kind.TAKE and other.locks]
    return [*takes[-1:], [step for step in theirs if step.kind == kind.WRITE][-1], write]


def without_the_lock(earlier: Step, later: Step) -> Mistake:
    """Return two changes of the state by different threads, for which they hold no lock in common."""
    careless, careful = (earlier, later) if later.locks else (later, earlier)
    steps = careful.thread.process.steps
    takes = [step for step in steps if step.thread is careful.thread and step.kind == kind.TAKE]
    lacks = "under another lock than" if careless.locks else "without the lock that"
    sentence = f"{careless.thread.name} changes the state {lacks} {careful.thread.name} takes."
    why = "The two did not overlap in this run, but nothing prevents that."
    return Mistake(f"{sentence} {why}", [*takes[-1:], careful, careless], ["T1"])


def not_committed(command: str, process: Process) -> Mistake | None:
    """Return that `put` has returned True too early, or for an entry that is gone.

    Return None if another thread has just committed it. The checker judges that commit when that thread is done.
    """
    sentence = f"put({command!r}) returns True, but no server has committed it."
    state = vars(process.state)
    for entry in state["log"].all_entries():
        if command.encode() in entry.command:
            if entry.index <= state["commit_index"]:
                return None
            why = f"It is entry {entry.index}, and commit_index is {state['commit_index']}."
            return Mistake(f"{sentence} {why}", rules=["F2.Leaders.2"])
    return Mistake(f"{sentence} It is not in {process.name}'s log, so compare the entry's term.")


def not_acknowledged(sentence: str, command: str, thread: ServerThread, result: object) -> Mistake:
    """Return `sentence`, and that a `put` has returned `result` for a command that was committed."""
    why = f"put({command!r}) returned {result!r}, but it must return True once its command is committed."
    return alone(thread, Mistake(f"{sentence} {why}"))


def alone(thread: ServerThread, mistake: Mistake) -> Mistake:
    """Return `mistake` with what `thread` did last."""
    steps, start = thread.process.steps, max(takes_of(thread), default=0)
    own = [steps[at] for at in steps_of(thread) if at >= start and steps[at].kind not in _UNSEEN]
    return mistake._replace(steps=own[-5:])


def holding(thread: ServerThread) -> list[Step]:
    """Return where a waiting thread took the locks that it holds, and where it waits: for a peer, if it calls one."""
    own = [step for step in thread.process.steps if step.thread is thread]
    takes = [step for step in own if step.kind == kind.TAKE]
    held = list({step.locks[-1]: step for step in takes if step.locks[-1] in thread.locks}.values())
    if len(held) == 1:
        held = [held[0]._replace(words=f"holds {thread.process.name}'s lock")]
    return [*held, _where_it_waits(own, takes)] if own else []


def _where_it_waits(own: list[Step], takes: list[Step]) -> Step:
    """Return a thread's last step. If it only sleeps between two attempts to reach a peer, return its last attempt."""
    last = own[-1]
    calls = [step for step in own if step.kind == kind.CALL]
    if not (last.thread.calling and calls and last.kind in (kind.CALL, kind.SLEEP)):
        return last
    return outermost(calls[-1], takes[-1]) if takes else calls[-1]


def deadlock(threads: Mapping[Task, ServerThread], task: Task) -> Mistake:
    """Return the threads that wait for each other's locks, beginning with `task`."""
    circle: list[ServerThread] = []
    while task in threads and threads[task] not in circle and task.blocked_on is not None:
        circle.append(threads[task])
        task = task.blocked_on.owner
    own = "A thread waits for a Lock that it holds itself. Only an RLock can be taken twice."
    why = own if len(circle) == 1 else "Each thread holds a lock that another one needs. Use one lock, or one order."
    return Mistake(f"Deadlock. {why}", [step for thread in circle for step in holding(thread)])


def lost_wake_up(thread: ServerThread, what: str = "keeps sleeping, although its condition is true") -> Mistake:
    """Return where `thread` waits, and the change of the state that should have woken it."""
    steps, own = thread.process.steps, steps_of(thread)[-1:]
    since = range(max(own, default=0), len(steps))
    changes = (of_kind(steps, since, kind.WRITE) if own else []) or of_kind(steps, since, kind.NOTIFY)
    if thread.waits_for is None:  # we don't know what it waits for, and a new term is the easiest to forget
        changes = [at for at in changes if steps[at].field in OF_THE_TERM][:1] or changes
    theirs = section(steps, changes[-1]) if changes else []
    shown = [steps[at] for at in own]
    shown += [steps[at] for at in theirs if steps[at].kind not in (kind.READ, kind.REQUEST, kind.BLOCK, kind.WAIT)]
    shown += [steps[at]._replace(lines=()) for at in of_kind(steps, theirs, kind.WAIT)]
    return Mistake(f"{thread.name} {what}: no thread has woken it.", shown, ["T6"])


def wrong_change_of_role(thread: ServerThread, before: str, after: str) -> Mistake:
    """Return a change of role that Fig. 4 doesn't have. Either the thread never checked the role, or too early."""
    mistake = Mistake(f"{thread.process.name} goes from {before} to {after}, but Figure 4 has no such arrow.")
    steps, since = thread.process.steps, [0, 0, *takes_of(thread)][-2]
    checks = [at for at in of_kind(steps, steps_of(thread), kind.READ) if at >= since and steps[at].field == "role"]
    too_early = collision(thread, mistake, checks[-1]) if checks else None
    if too_early is not None:
        return too_early
    if after == "leader":
        return alone(thread, mistake._replace(rules=["F2.Candidates.2"]))
    why = "A timeout may have elapsed just before the server won, so check the role under the lock before an election."
    return alone(thread, mistake._replace(sentence=f"{mistake.sentence} {why}"))
