"""Finds the threads that collided, the steps that matter, and the rule that was broken. `explain.py` words them.

A step is known by its position among the steps of its server.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from raft_threads.learn.simulation.one_file import records as kind
from raft_threads.learn.simulation.one_file.records import ServerThread, Step

# The fields whose change explains the most come first.
OF_THE_TERM = ("role", "current_term")
FIELDS = (*OF_THE_TERM, "voted_for", "log", "commit_index")
# The end of the words of a read, which we only show if the log matters.
LOG_ENDS = ", whose log ends with entry "


def steps_of(thread: ServerThread) -> list[int]:
    """Return the positions of a thread's steps among those of its server, since it began its present work."""
    steps = thread.process.steps
    return [at for at in range(thread.began, len(steps)) if steps[at].thread is thread]


def takes_of(thread: ServerThread) -> list[int]:
    """Return the positions of the steps in which a thread took a lock."""
    return [at for at in steps_of(thread) if thread.process.steps[at].kind == kind.TAKE]


def has_started_over(thread: ServerThread, since: int) -> bool:
    """Return whether a thread has gone round a loop from position `since` on: it took a lock twice in one line."""
    places = [thread.process.steps[at].lines for at in takes_of(thread) if at >= since]
    return len(set(places)) < len(places)


def section(steps: Sequence[Step], position: int) -> list[int]:
    """Return the positions of one thread's steps around `position`, from taking the lock to releasing it."""
    thread, is_locked = steps[position].thread, bool(steps[position].locks)
    own = [at for at in range(max(0, position - 200), len(steps)) if steps[at].thread is thread]
    first = _start_of_section(steps, [at for at in own if at <= position])
    last = next((at for at in own if at >= position and is_end(steps[at])), own[-1])
    return [at for at in own if first <= at <= last and (is_locked or not steps[at].locks)]


def _start_of_section(steps: Sequence[Step], own: list[int]) -> int:
    """Return where the last of a thread's `own` steps took its lock; without one, where it last let go of the state."""
    takes = [at for at in own if steps[at].kind == kind.TAKE]
    if takes and steps[own[-1]].locks:
        return takes[-1]
    return max((at + 1 for at in own[:-1] if is_end(steps[at])), default=0)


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


def find_collision(thread: ServerThread, since: int, until: int | None = None) -> Collision | None:
    """Return the change that best explains why `thread` acted on something outdated, from `since` to `until`."""
    steps = thread.process.steps
    own = [at for at in steps_of(thread) if at >= since and (until is None or at <= until)]
    reads = [at for at in of_kind(steps, own, kind.READ) if steps[at].lines]
    if not reads:
        return None
    others = [at for at in range(reads[0], own[-1]) if steps[at].thread is not thread]
    change = _change_that_matters(steps, own, others)
    if change is None:
        return None
    read = _read_that_it_outdated(steps, reads, change, is_put=_is_end_of_put(steps[own[-1]]))
    retake, acts = _acts_after(steps, own, change)
    in_between = [at for at in own if read < at < acts[0]]
    return Collision(read, change, retake, acts, {steps[at].kind: at for at in reversed(in_between)})


def of_kind(steps: Sequence[Step], positions: Iterable[int], *kinds: str) -> list[int]:
    return [at for at in positions if steps[at].kind in kinds]


def _is_end_of_put(step: Step) -> bool:
    return step.kind == kind.DONE and not step.lines


def _change_that_matters(steps: Sequence[Step], own: list[int], others: list[int]) -> int | None:
    """Return which step of the other threads did the most to outdate what a thread had read."""
    changes = of_kind(steps, others, kind.WRITE)
    notifications = of_kind(steps, others, kind.NOTIFY)
    term_has_changed = any(steps[at].field in OF_THE_TERM for at in changes)
    if _is_end_of_put(steps[own[-1]]) and not term_has_changed:  # then only its wake-up matters
        return max(notifications, default=None) if steps[own[-1]].thread.woke_without_a_loop else None
    # A field that the thread has overwritten without the lock comes first.
    overwritten = {steps[at].field for at in of_kind(steps, own, kind.WRITE) if not steps[at].locks}
    ranks = sorted(FIELDS, key=lambda field: field not in overwritten)
    return min(changes, key=lambda at: ranks.index(steps[at].field), default=None)


def _read_that_it_outdated(steps: Sequence[Step], reads: list[int], change: int, is_put: bool) -> int:
    """Return the last read before `change` of what it changed. `put` relies on its first one: the check of the role."""
    earlier = [at for at in reads if at < change]
    is_vote = steps[change].field == "voted_for"
    fitting = [at for at in earlier if (steps[at].field == "voted_for") == is_vote] or earlier
    return fitting[0] if is_put else fitting[-1]


def _acts_after(steps: Sequence[Step], own: list[int], change: int) -> tuple[list[int], list[int]]:
    """Return where a thread took the lock again after `change`, if it did, and its last acts from there on."""
    later = [at for at in own if at > change]
    acts = of_kind(steps, later, kind.WRITE, kind.DONE)[-3:] or own[-1:]
    retake = [at for at in of_kind(steps, later, kind.TAKE) if at < acts[-1]][-1:]
    return retake, [at for at in acts if at > max(retake, default=0)]


def rule_for(steps: Sequence[Step], found: Collision) -> str:
    """Return the rule that was broken, which depends on what the thread did between reading and acting."""
    is_put = not steps[found.acts[-1]].lines  # it needs no lock to return
    if not (found.retake or is_put) or set(steps[found.read].locks).isdisjoint(steps[found.change].locks):
        return "T1"
    if found.gap.keys() & {kind.CALL, kind.SLEEP}:
        return "T4"
    if is_put and steps[found.change].field and found.gap.keys() & {kind.WAIT, kind.WRITE}:
        return "T4"
    if kind.WAIT not in found.gap:
        return "T2"
    return "T4" if found.retake and _has_looped(steps, found) else "T5"


def _has_looped(steps: Sequence[Step], found: Collision) -> bool:
    """Return whether the thread went back to the line of its read after the change, as a `while` around a wait does."""
    read = steps[found.read]
    later = steps[found.retake[0] : found.acts[-1]]
    return any(step.thread is read.thread and step.kind == kind.READ and step.lines == read.lines for step in later)


def steps_that_matter(steps: Sequence[Step], found: Collision) -> Iterator[Step]:
    """Yield the steps of a collision, and where both threads take and release the lock around them."""
    theirs = section(steps, found.change)
    for at in sorted({*_own_steps_to_show(steps, found), *_their_steps_to_show(steps, found.change, theirs)}):
        step = steps[at]
        if steps[found.change].field != "log":
            step = step._replace(words=step.words.partition(LOG_ENDS)[0])
        if at in theirs and is_end(step):  # where the other thread goes on to wait does not matter
            step = step._replace(lines=())
        yield outermost(step, steps[found.read]) if step.kind == kind.CALL else step


def _own_steps_to_show(steps: Sequence[Step], found: Collision) -> list[int]:
    locking = of_kind(steps, section(steps, found.read), kind.TAKE, kind.RELEASE, kind.WAIT)
    waiting = [found.gap[each] for each in (kind.CALL, kind.SLEEP) if each in found.gap]
    # A request that is made after the reply has come is not the one that the reply answers.
    after_change = [at for at in range(found.change, found.acts[-1]) if steps[at].thread is steps[found.read].thread]
    requests = of_kind(steps, after_change, kind.REQUEST)[-1:]
    return [found.read, *locking, *waiting, *found.retake, *requests, *found.acts]


def _their_steps_to_show(steps: Sequence[Step], change: int, theirs: list[int]) -> list[int]:
    field = steps[change].field
    shown = [change, *of_kind(steps, theirs, kind.TAKE, kind.RELEASE, kind.WAIT)]
    if field in OF_THE_TERM:
        shown += [at for at in of_kind(steps, theirs, kind.WRITE) if steps[at].field in OF_THE_TERM]
    unlocked = [at for at in theirs if at < change and steps[at].field == field and not steps[at].locks]
    return shown + unlocked[-1:]
