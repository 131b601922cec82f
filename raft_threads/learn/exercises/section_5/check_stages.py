"""`exercise check DIR`, if DIR has a raft.py: plays runs, tries small cases, and tells of the first mistake."""

import textwrap
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TextIO

from raft_threads.cli.docstrings import docstring_of
from raft_threads.cli.hints import hint
from raft_threads.learn.checks.properties import (
    ELECTION_SAFETY,
    LEADER_APPEND_ONLY,
    LEADER_COMPLETENESS,
    LIVENESS,
    LOG_MATCHING,
    STATE_MACHINE_SAFETY,
)
from raft_threads.learn.diagrams.command import write_svg
from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.diagrams.text import draw_text
from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.optional_parts import parts_missing_in
from raft_threads.learn.exercises.section_5.raft_file import RaftFile, Stage, stages
from raft_threads.learn.exercises.section_5.schedules import QUIET
from raft_threads.learn.exercises.section_5.search import Attempt, Trouble, first_trouble, function_to_blame
from raft_threads.learn.exercises.section_5.try_cases import (
    WrongCase,
    fails_with,
    first_wrong_case,
    first_wrong_function,
)
from raft_threads.learn.rules.optional_parts import leaves_out
from raft_threads.server.events.deliveries import Delivery
from raft_threads.server.events.events import PeerLostEntries, Stopped
from raft_threads.server.events.trace import Trace
from raft_threads.server.system.runtime import has_left_the_debugger

# A run or a small case that goes wrong.
_Found = tuple[Attempt, Trouble]
PROPERTIES = (ELECTION_SAFETY, LEADER_APPEND_ONLY, LOG_MATCHING, LEADER_COMPLETENESS, STATE_MACHINE_SAFETY, LIVENESS)
WIDTH = 100
# How many lines of the run are shown: the last ones.
LAST_LINES = 12
LEGEND = "F1 C1 L1: follower, candidate, leader in term 1.  3/1: entry 3, of term 1.  no-op: a leader's first entry"
# After each stage: a sentence, and what to run with the learner's functions.
AFTERWARDS = (
    ("Look at your elections, and then read §5.3:", "lab"),
    ("Look at your logs, and then read §5.4:", "lab figure-7"),
    ("Look at what your servers commit, and then read §5.5:", "lab figure-8"),
    ("This is Raft. Now run your servers as processes, and watch them survive kill -9:", "processes"),
)


def typed(*arguments: str) -> str:
    """Return a command of `exercise` as a learner can type it, from where they are."""
    return hint("exercise", *arguments)


def check(directory: Path, out: TextIO) -> bool:
    """Check the stages in their order; return whether all functions are written, and nothing goes wrong.

    Raises ExerciseError if the file can't be used.
    """
    functions = Functions(RaftFile(directory))
    written = functions.file.written
    new = [[name for name in stage.functions if name in written] for stage in stages()]
    whole = next((count for count, stage in enumerate(stages()) if len(new[count]) < len(stage.functions)), len(new))
    names = up_to(whole, new)
    is_at_end_of_stage = whole == len(new) or not new[whole]
    bridge = Bridge(functions, repeats=True)
    with functions.watchdog.on_duty(), bridge.in_place():
        functions.use(names)
        found = _first_mistake(bridge, names, at_random=is_at_end_of_stage) if names else None
        case = None
        if found is not None:
            found, case = _what_to_show(found, functions, new)
        wrong = whole if found is None else stage_of(found, functions, new)
        out.writelines(f"{stage.title}: green\n" for stage in stages()[:wrong])
        if found is not None:
            report_trouble(stages()[wrong], functions, up_to(wrong, new), found, out, case)
            return False
        missing = parts_missing_in(functions)
    if missing:
        out.write(f"{leaves_out(missing)}\n")
    if whole and is_at_end_of_stage:
        advice, command = AFTERWARDS[whole - 1]
        out.write(f"{advice}\n   {typed('run', str(directory), *command.split())}\n")
    if whole < len(new):
        title, needed = stages()[whole]
        following = next(name for name in needed if name not in written)
        count = f"{len(new[whole])} of {len(needed)} written" + (", and no mistake found" if new[whole] else "")
        out.write(f"{title}: {count}. Next:\n   {following}, {functions.file.line_of(following)}\n")
    return whole == len(new)


def _first_mistake(bridge: Bridge, names: list[str], at_random: bool) -> _Found | None:
    """Return a run or a single call that goes wrong. Random faults take longest, so they are last, and optional.

    Leave `bridge` as it was in that run, so that the run can be played again.
    """
    found = first_trouble(at_random=False)
    if found is not None:
        return found
    bridge.repeats = False
    found = first_trouble(at_random=False, schedules=QUIET) or first_wrong_case(bridge.functions, names)
    if found is not None:
        return found
    bridge.repeats = True
    return first_trouble(at_random, schedules=())


def _what_to_show(found: _Found, functions: Functions, new: Sequence[Sequence[str]]) -> tuple[_Found, _Found | None]:
    """Return the run or case for the report, and a case to show below it, if any.

    The learner's prints and breakpoints see the first of these, but not the search for it.
    """
    try:
        with functions.muted():
            (attempt, trouble), case = _prefer_a_wrong_function(found, functions, new)
    except Exception as error:  # a value of the learner's can break our code; the run is still worth showing
        if has_left_the_debugger(error):
            raise
        return found, None
    if attempt is not found[0]:
        attempt.play()
    return (attempt, trouble), case


def _prefer_a_wrong_function(
    found: _Found, functions: Functions, new: Sequence[Sequence[str]]
) -> tuple[_Found, _Found | None]:
    """Blame the first function that fails its own small cases, if one does. Return the run, the case, or both.

    A run alone can accuse a correct function, because ours in its place may happen to avoid that run.
    """
    attempt, trouble = found

    def is_mended_by_our(name: str) -> bool:
        return not fails_with(functions, functions.in_use - {name}, attempt)

    suspects = [name for name in functions.file.written if name in functions.in_use]
    if trouble.function in suspects and is_mended_by_our(trouble.function):
        suspects = suspects[: suspects.index(trouble.function)]  # that one is wrong already
        if not trouble.detail.endswith("does not return"):  # or its case would keep the learner waiting again
            suspects.append(trouble.function)
    case = first_wrong_function(functions, suspects)
    if case is None:
        return found, None
    name = case[1].function
    if is_mended_by_our(name):
        may_name_another = isinstance(trouble, WrongCase) or trouble.function not in ("", name)
        if may_name_another:
            return case, None
        return (attempt, trouble._replace(function=name)), case
    # Another function is wrong, too. Tell of the earlier stage, or it would be called green.
    return min(case, found, key=lambda each: stage_of(each, functions, new)), None


def up_to(stage: int, names: Sequence[Sequence[str]]) -> list[str]:
    """Return the names of a stage, counted from 0, and of all before it."""
    return [name for each in names[: stage + 1] for name in each]


def stage_of(found: _Found, functions: Functions, new: Sequence[Sequence[str]]) -> int:
    """Return the number of the stage, from 0, whose functions make a run go wrong. `new` are those of each stage."""
    attempt, trouble = found
    for number, names in enumerate(new[:-1]):
        if trouble.function in names or (not trouble.function and fails_with(functions, up_to(number, new), attempt)):
            return number
    return len(new) - 1


def report_trouble(
    stage: Stage, functions: Functions, names: list[str], found: _Found, out: TextIO, case: _Found | None = None
) -> None:
    """Tell what went wrong, and then, which takes a moment, which of the functions `names` is to blame.

    A run says why the mistake matters, and the small `case` below it says what to fix.
    """
    attempt, trouble = found
    out.write("\n".join([f"{stage.title}: RED", "", *told(attempt, trouble, functions.file.path.parent), "", ""]))
    if case is not None:
        out.write("\n".join([*told(*case, functions.file.path.parent), "", ""]))
    out.flush()
    blamed = function_to_blame(functions.use, names, attempt, trouble)
    place = functions.file.line_of(blamed) if blamed else ""
    says = docstring_of(functions.ours[blamed]) if blamed else ""
    out.write("\n".join(accusation(blamed, place, says)) + "\n")


def told(attempt: Attempt, trouble: Trouble, directory: Path) -> list[str]:
    """Return the story of a run that went wrong, and its end as a picture. Draw all of it in run.svg."""
    if isinstance(trouble, WrongCase):
        return [attempt.story, "", trouble.detail]
    lost = f"{trouble.lost} is violated: " if trouble.lost in PROPERTIES else ""
    lines = [
        *textwrap.wrap(attempt.story, WIDTH),
        "",
        *textwrap.wrap(f"{lost}{trouble.detail}", WIDTH, break_on_hyphens=False),
    ]
    with suppress(OSError, ValueError):  # a run that ends at once has nothing to show
        run = RunThatFailed(trouble.trace, trouble.lost == LIVENESS)
        heading, *drawn = draw_text(run)
        lines += ["", *(f"   {line[: WIDTH + 20]}" for line in (heading, *drawn[-LAST_LINES:], LEGEND))]
        diagram = directory / "run.svg"
        write_svg(run, diagram, "a run of your servers")
        lines.append(f"\nThe whole run: {diagram}")
    return lines


class RunThatFailed(Run):
    """A run that ends with a failure. Its last messages matter, even if they changed nothing."""

    def __init__(self, trace: Trace, is_stuck: bool) -> None:
        """Take all of `trace` but the end of the server whose function failed: a message that it got is not lost.

        Nor has a disk lost entries: a function did. If the cluster `is_stuck`, it does the same again and again, so its
        last messages don't matter.
        """
        records = [
            each
            for each in trace.records
            if not isinstance(each, PeerLostEntries) and not (isinstance(each, Stopped) and each.failure)
        ]
        super().__init__(trace._replace(records=records))
        self._matters_from = len(records) - (0 if is_stuck else 2 * LAST_LINES)

    def is_quiet(self, delivery: Delivery) -> bool:
        """Return whether not to show a message."""
        return super().is_quiet(delivery) and (delivery.received or delivery.sent or 0) < self._matters_from


def accusation(name: str | None, place: str, says: str) -> list[str]:
    """Return which function is to blame, its `place`, and what it must do."""
    if name is None:
        return ["No single function is to blame: several are wrong, or they don't work together."]
    return [
        f"With our {name} in place of yours, this does not happen. Yours must do this:",
        f"   {place}",
        "",
        textwrap.indent(says, "   "),
    ]
