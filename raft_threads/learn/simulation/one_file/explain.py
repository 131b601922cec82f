"""Explains a mistake: finds the threads that collided, keeps the steps that matter, and names the rule to read."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Optional

from raft_threads.learn.simulation.one_file import records as kind
from raft_threads.learn.simulation.one_file.picture import LANE, Picture, Row
from raft_threads.learn.simulation.one_file.records import Process, ServerThread, Step
from raft_threads.learn.simulation.one_file.rules import SAYS
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.scheduler import Task

WAITS = (kind.WAIT, kind.BLOCK, kind.SLEEP, kind.CALL)
# The fields whose change explains the most come first.
OF_THE_TERM = ("role", "current_term")
FIELDS = (*OF_THE_TERM, "voted_for", "log", "commit_index")
# The most lines of a picture. With its caption, a report then has at most 25.
TALLEST = 17
# The end of the words of a read, which we only show if the log matters.
LOG_ENDS = ", whose log ends with entry "


class Mistake(NamedTuple):
    """What went wrong, the steps that show it, and the ids of the rules to read again."""

    sentence: str
    steps: Sequence[Step] = ()
    rules: Sequence[str] = ()

    def caption(self) -> str:
        """Return the sentence, and a line that names the rules."""
        named = [f"{id}, {SAYS[id][0].lower()}{SAYS[id][1:-1]}" if id in SAYS else id for id in self.rules]
        return self.sentence + (f"\nRead again: {'; '.join(named)}." if named else "")

    def picture(self, sources: Mapping[str, Sequence[str]]) -> Picture:
        """Return the steps as rows. Consecutive reads and writes in one line of the file share a row."""
        threads = list(dict.fromkeys(step.thread for step in self.steps))
        rows: list[Row] = []
        for step in self.steps:
            file, number = step.lines[-1] if step.lines else ("", 0)
            lane, line = threads.index(step.thread), str(number) if number and step.kind != kind.RELEASE else ""
            code = shortened(sources[file][number - 1]) if line and step.kind != kind.TAKE else ""
            row = Row(lane, line, code, step.words, bool(step.locks), step.kind in WAITS)
            if code and rows and rows[-1][:3] == row[:3] and step.kind != kind.CALL:
                earlier = rows.pop().note
                note = row.note.removeprefix("sets ") if earlier.startswith("sets ") else row.note
                row = row._replace(note=earlier if note in earlier else f"{earlier}, {note}")
            rows.append(row)
        picture = Picture([thread.name for thread in threads], rows)
        while len(picture.text()) > TALLEST:
            del rows[len(rows) // 3]
        return picture


def shortened(code: str) -> str:
    """Return a line of code without its comment and its prefixes, and if it is still long, without arguments."""
    code = re.sub(r"\s+#.*|\b(self\.state|self|election|replication|Role)\.", "", code).strip()
    for long, short in ((r"^[\w, ]+(: \w+)? = (?=.*\()|(?<=\()state, ", ""), (r"(?<=\w)\((?!\)).*\)", "(...)")):
        code = re.sub(long, short, code) if len(code) > LANE - 5 else code
    return code if len(code) <= LANE - 5 else code[: LANE - 8] + "..."


def steps_of(thread: ServerThread) -> list[int]:
    """Return the positions of a thread's steps among those of its server, since it began its present work."""
    steps = thread.process.steps
    return [at for at in range(thread.began, len(steps)) if steps[at].thread is thread]


def takes_of(thread: ServerThread) -> list[int]:
    """Return the positions of the steps in which a thread took a lock."""
    return [at for at in steps_of(thread) if thread.process.steps[at].kind == kind.TAKE]


def section(steps: Sequence[Step], position: int) -> list[int]:
    """Return the positions of one thread's steps around `position`, from taking the lock to releasing it."""
    own = [at for at in range(max(0, position - 200), len(steps)) if steps[at].thread is steps[position].thread]
    starts = [at for at in own if at <= position and steps[at].kind == kind.TAKE] if steps[position].locks else []
    first = starts[-1] if starts else max((at + 1 for at in own if at < position and is_end(steps[at])), default=0)
    last = next((at for at in own if at >= position and is_end(steps[at])), own[-1])
    return [at for at in own if first <= at <= last and (steps[position].locks or not steps[at].locks)]


def is_end(step: Step) -> bool:
    """Return whether a thread lets go of the state with this step."""
    return step.kind in (kind.RELEASE, kind.WAIT, kind.SLEEP, kind.CALL) and not step.locks


def outermost(step: Step, other: Step) -> Step:
    """Return `step` at its line in the function of `other`: `reply = call(...)` says more than a line of `call`."""
    return step._replace(lines=step.lines[: len(other.lines) or None])


class Collision(NamedTuple):
    """Positions of steps: a thread reads, another one changes the state, the first takes the lock again, and acts."""

    read: int
    change: int
    retake: list[int]
    acts: list[int]
    # The first step of each kind that the first thread took between reading and acting.
    gap: dict[str, int]


def find_collision(thread: ServerThread, since: int) -> Optional[Collision]:
    """Return the change that best explains why `thread` acted on something outdated, from position `since` on."""
    steps, own = thread.process.steps, [at for at in steps_of(thread) if at >= since]
    reads = [at for at in own if steps[at].kind == kind.READ and steps[at].lines]
    if not reads:
        return None
    others = [at for at in range(reads[0], own[-1]) if steps[at].thread is not thread]
    changes = [at for at in others if steps[at].kind == kind.WRITE]
    is_put = steps[own[-1]].kind == kind.DONE and not steps[own[-1]].lines
    if is_put and not any(steps[at].field in OF_THE_TERM for at in changes):  # then only its wake-up matters
        changes = [at for at in others if steps[at].kind == kind.NOTIFY][-1:] or changes
    if not changes:
        return None
    overwritten = {steps[at].field for at in own if steps[at].kind == kind.WRITE and not steps[at].locks}
    ranks = [*(field for field in FIELDS if field in overwritten), *FIELDS, ""]
    change = min(changes, key=lambda at: ranks.index(steps[at].field))
    earlier, is_vote = [at for at in reads if at < change], steps[change].field == "voted_for"
    read = ([at for at in earlier if (steps[at].field == "voted_for") == is_vote] or earlier)[0 if is_put else -1]
    acts = [at for at in own if steps[at].kind in (kind.WRITE, kind.DONE) and at > change][-3:] or own[-1:]
    retake = [at for at in takes_of(thread) if change < at < acts[-1]][-1:]
    acts = [at for at in acts if at > max(retake, default=0)]
    return Collision(read, change, retake, acts, {steps[at].kind: at for at in reversed(own) if read < at < acts[0]})


def rule_for(steps: Sequence[Step], found: Collision) -> str:
    """Return the rule that was broken, which depends on what the thread did between reading and acting."""
    if not found.retake or set(steps[found.read].locks).isdisjoint(steps[found.change].locks):
        return "T1"
    is_put = not steps[found.acts[-1]].lines
    if found.gap.keys() & {kind.CALL, kind.SLEEP} or (kind.WAIT in found.gap and is_put and steps[found.change].field):
        return "T4"
    return "T5" if kind.WAIT in found.gap else "T2"


def steps_that_matter(steps: Sequence[Step], found: Collision) -> Iterator[Step]:
    """Yield the steps of a collision, and where both threads take and release the lock around them."""
    read, change, retake, acts, gap = found
    field, theirs = steps[change].field, section(steps, change)
    shown = {read, change, *retake, *acts, *(gap[each] for each in (kind.CALL, kind.SLEEP) if each in gap)}
    shown |= {at for at in (*section(steps, read), *theirs) if steps[at].kind in (kind.TAKE, kind.RELEASE, kind.WAIT)}
    if field in OF_THE_TERM:
        shown |= {at for at in theirs if steps[at].kind == kind.WRITE and steps[at].field in OF_THE_TERM}
    shown.update([at for at in theirs if at < change and steps[at].field == field and not steps[at].locks][-1:])
    for at in sorted(shown):
        step = steps[at] if field == "log" else steps[at]._replace(words=steps[at].words.partition(LOG_ENDS)[0])
        if at in theirs and is_end(step):  # where the other thread goes on to wait does not matter
            step = step._replace(lines=())
        yield outermost(step, steps[read]) if step.kind == kind.CALL else step


def collision(thread: ServerThread, mistake: Mistake, since: Optional[int] = None) -> Optional[Mistake]:
    """Return `mistake` with the thread that changed the state after `thread` had read it, or None if there is none.

    Look at the steps from position `since` on, or else at the last two times that `thread` held the lock.
    """
    found = find_collision(thread, [0, 0, *takes_of(thread)][-2] if since is None else since)
    if found is None:
        return None
    steps = thread.process.steps
    first, *last = (number for at in (found.read, found.acts[0]) for _, number in steps[at].lines[-1:])
    if last and last != [first]:
        place = f"between lines {first} and {last[0]}"
    else:
        place = f"{'during' if last else 'after'} line {first}"
    if field := steps[found.change].field:
        why = f"{thread.process.name}'s {field} changed {place}."
    else:
        why = "Its thread woke up for another change, and did not check again."
    return Mistake(f"{mistake.sentence} {why}", list(steps_that_matter(steps, found)), [rule_for(steps, found)])


def race(other: ServerThread, write: Step) -> list[Step]:
    """Return the last change that `other` made, with its lock if it has one, and then `write`."""
    theirs = [step for step in other.process.steps if step.thread is other]
    takes = [step for step in theirs if step.kind == kind.TAKE and other.locks]
    return [*takes[-1:], [step for step in theirs if step.kind == kind.WRITE][-1], write]


def alone(thread: ServerThread, mistake: Mistake) -> Mistake:
    """Return `mistake` with what `thread` did last."""
    steps, start = thread.process.steps, max(takes_of(thread), default=0)
    own = [steps[at] for at in steps_of(thread) if at >= start and steps[at].kind not in (kind.READ, kind.NOTIFY)]
    return mistake._replace(steps=own[-5:])


def holding(thread: ServerThread) -> list[Step]:
    """Return where a waiting thread took the locks that it holds, and where it waits: for a peer, if it calls one."""
    own = [step for step in thread.process.steps if step.thread is thread]
    takes = [step for step in own if step.kind == kind.TAKE]
    taken = {step.locks[-1]: step for step in takes if step.locks[-1] in thread.locks}
    is_calling = thread.calling and own and own[-1].kind in (kind.CALL, kind.SLEEP)
    last = [step for step in own if step.kind == kind.CALL or not is_calling][-1:]
    firsts = [
        step._replace(words=f"holds {thread.process.name}'s lock") if len(taken) == 1 else step
        for step in taken.values()
    ]
    return [*firsts, *(outermost(step, takes[-1]) if takes and is_calling else step for step in last)]


def hang(processes: Iterable[Process], away: set[str], sentence: str) -> Mistake:
    """Return who holds which lock and who waits for whom. Servers that are `away` are down or partitioned off."""
    threads = [thread for process in processes for thread in process.threads]
    waits = {thread: steps for thread in threads if (steps := holding(thread)) and steps[-1].kind in WAITS}

    def chain(thread: ServerThread) -> list[ServerThread]:
        """Return `thread`, the one that it waits for, and so on: for a lock's holder, or for the answer to its call."""
        found = [thread]
        for each in found:
            lock = each.task.blocked_on
            answers = (
                other for other in waits if other.process.name == each.calling and other.caller == each.process.name
            )
            following = (other for other in waits if lock in other.locks) if lock else answers
            following = (other for other in following if other.locks or other.task.blocked_on)
            found += [other for other in list(following)[-1:] if other not in found]
        return found

    chains = [chain(each) for each in waits if each.task.blocked_on and each.process.name not in away]
    chains = [each for each in chains if len(each) > 1]
    if chains:
        shown = max(chains, key=lambda each: (len(each) == 4, len(each)))[:6]
        steps = [
            step
            for thread in sorted(shown, key=lambda each: (not each.locks, each.process.name))
            for step in waits[thread]
        ]
        if any(each.locks and waits[each][-1].kind in (kind.CALL, kind.SLEEP) for each in shown):
            return Mistake(
                f"{sentence} A thread keeps its lock while it waits, so its server can't answer.", steps, ["T3"]
            )
        return Mistake(f"{sentence} A thread keeps its lock while it waits, and the others need that lock.", steps)
    for thread in waits:
        peers = {step.field for step in thread.process.steps if step.thread is thread and step.kind == kind.CALL}
        is_only = not any(each.calling in peers - away for each in thread.process.threads)
        peer = waits[thread][-1].field
        if peer in away and (thread.accepts or (is_only and len(peers) > 1)):
            why = f"{thread.name} serves no other peer while it waits for {peer}."
            return Mistake(f"{sentence} {why}", waits[thread], ["T7"])
    asleep = [each for each, steps in waits.items() if not each.task.wakes_by_itself and steps[-1].kind == kind.WAIT]
    for thread in asleep:
        steps = list(lost_wake_up(thread).steps)
        if len(steps) > 1 and not any(step.kind == kind.NOTIFY for step in steps):
            return Mistake(
                f"{sentence} The last change of {thread.process.name}'s state notified no thread.", steps, ["T6"]
            )
    return Mistake(sentence)


def sleepers(process: Process) -> list[Step]:
    """Return where the threads of a server wait. One thread for each line is enough."""
    waits = (step for thread in process.threads for step in holding(thread)[-1:] if step.kind in WAITS and step.lines)
    return list({step.lines: step for step in waits}.values())[:4]


def deadlock(threads: Mapping[Task, ServerThread], task: Task) -> Mistake:
    """Return the threads that wait for each other's locks, beginning with `task`."""
    circle: list[ServerThread] = []
    while task in threads and threads[task] not in circle and task.blocked_on is not None:
        circle.append(threads[task])
        task = task.blocked_on.owner
    own = "A thread waits for a Lock that it holds itself. Only an RLock can be taken twice."
    why = own if len(circle) == 1 else "Each thread holds a lock that another one needs. Use one lock, or one order."
    return Mistake(f"Deadlock. {why}", [step for thread in circle for step in holding(thread)])


def lost_wake_up(thread: ServerThread, what: str = "sleeps on, although what it waits for is true") -> Mistake:
    """Return where `thread` waits, and the last change of the state since."""
    steps, own = thread.process.steps, steps_of(thread)[-1:]
    changes = [at for at in range(own[0], len(steps)) if steps[at].kind == kind.WRITE] if own else []
    changes = changes or [at for at in range(max(own, default=0), len(steps)) if steps[at].kind == kind.NOTIFY]
    theirs = [at for at in section(steps, changes[-1]) if steps[at].kind != kind.READ] if changes else []
    shown = [steps[at] for at in own] + [steps[at] for at in theirs if steps[at].kind not in (kind.BLOCK, kind.WAIT)]
    shown += [steps[at]._replace(lines=()) for at in theirs if steps[at].kind == kind.WAIT]
    return Mistake(f"{thread.name} {what}: no thread has woken it.", shown, ["T6"])


def needless_election(follower: Process, leader: Process, away: str, calls: Sequence[tuple[int, Any]]) -> Mistake:
    """Return why `follower` starts an election although it can reach its leader. The last of `calls` is now."""
    steps = follower.steps
    start = max(at for at, step in enumerate(steps) if step.kind == kind.WRITE and step.field == "role")
    election = [
        steps[at] for at in section(steps, start) if steps[at].kind == kind.WRITE and steps[at].field in OF_THE_TERM
    ]
    sentence = f"{follower.name} starts an election, although it is connected to its leader."
    ours = [
        (when, call) for when, call in calls if not call or (call.thread.process, call.field) == (leader, follower.name)
    ]
    if len(ours) < 2:  # we can't tell how long the leader was silent
        return Mistake(sentence, election, ["F2.Followers.2", "T7"])
    recent = [pair for pair in zip(ours, ours[1:]) if pair[1][0] >= calls[-1][0] - 20 * MILLISECOND]
    (began, call), (ended, _) = max(recent, key=lambda pair: pair[1][0] - pair[0][0])
    if ended - began < 100 * MILLISECOND:
        return Mistake(f"{sentence} A heartbeat did not restart its timer.", election, ["F2.Followers.2"])
    sentence += f" {leader.name} sent it nothing for {(ended - began) // MILLISECOND} ms"
    waits = [
        each for when, each in calls if each and when < ended and (each.thread.process, each.field) == (leader, away)
    ]
    if not waits:
        return Mistake(f"{sentence}.", election, ["F2.Leaders.1"])
    wait = max(
        reversed(waits),
        key=lambda each: (bool(leader.guards and leader.guards & set(each.locks)), each.thread is call.thread),
    )
    takes = [step for step in leader.steps if step.thread is wait.thread and step.kind == kind.TAKE] or [wait]
    if leader.guards and leader.guards & set(wait.locks):
        return Mistake(
            f"{sentence}, as it waited with its lock.", [takes[-1], outermost(wait, takes[-1]), *election], ["T3"]
        )
    shown = [call._replace(words=f"calls {follower.name}"), wait][call.thread is not wait.thread :]
    shown = [outermost(step, takes[-1]) for step in shown]
    return Mistake(f"{sentence}, while it waited for {away}.", [*shown, *election], ["T7"])
