"""The search within one set of bounds, with a result that can be sent to another process (Fig. 3)."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import NamedTuple

from raft_threads.cli.paragraphs import wrapped
from raft_threads.learn.checks.properties import LIVENESS, InvariantViolation
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.printing import legend_of, lines_of, verdict_of
from raft_threads.learn.explore.search import Run, Search, TooManyStates
from raft_threads.learn.explore.write_test_file import source_of_test
from raft_threads.learn.rules import RULES


class Settings(NamedTuple):
    """What is the same for all bounds. `without` is the id of a rule to leave out."""

    most_states: int
    symmetry: bool
    without: str | None


class WrongRun(NamedTuple):
    """A run that goes wrong, as lines to print and as the source of a test."""

    lines: list[str]
    test: str
    is_stuck: bool


class Outcome(NamedTuple):
    """What the search has found within `bounds`. Unless it `is_complete`, it has tried the runs of `depth` steps."""

    bounds: Bounds
    states: int
    depth: int
    is_complete: bool = False
    has_committed: bool = False
    wrong_run: WrongRun | None = None


def search_within(bounds: Bounds, settings: Settings, tell: Callable[[Search], None]) -> Outcome:
    """Search until a run goes wrong, or there are too many states. Raises NoVerdict. `Search` explains `tell`."""
    search, without, wrong_run = Search(settings.most_states, settings.symmetry, tell), settings.without, None
    if without:  # other code may rely on the rule, as `Log` on the consistency check, but the harm lies elsewhere
        search.ignored = (ValueError, LookupError, ArithmeticError)
    with RULES[without].left_out() if without else nullcontext(), search.calls.watched():
        try:
            run = search.within_each([bounds])
        except TooManyStates, MemoryError:
            run = None
        if run is not None:
            is_stuck = isinstance(run.error, InvariantViolation) and run.error.property == LIVENESS
            wrong_run = WrongRun(_lines_about(run), source_of_test(run, search.calls, without), is_stuck)
    states = sum(search.states.values())
    return Outcome(bounds, states, search.depth, search.is_complete, search.has_committed, wrong_run)


def _lines_about(run: Run) -> list[str]:
    what, detail = verdict_of(run.error)
    heading = f"This is a shortest run that goes wrong within these bounds: {run.bounds}."
    return [*wrapped(heading, ""), *wrapped(legend_of(run), ""), *lines_of(run), "", what, *wrapped(detail, "")]
