"""Runs a search for the command line, and says what it has found, or how far it has looked (Fig. 3)."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Optional

from raft_threads.cli.hints import hint
from raft_threads.cli.paragraphs import MARGIN, wrapped
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.checks.exit_codes import NO_VERDICT
from raft_threads.learn.explore._model import Bounds, Model
from raft_threads.learn.explore._printing import LEGEND, bounds_in_words, lines_of, verdict_of
from raft_threads.learn.explore._search import Run, Search, TooManyStates
from raft_threads.learn.explore.replay import _source_of_test
from raft_threads.learn.rules import RULES
from raft_threads.server.system.platforms import PYTHON_IN_VENV, to_type

_NO_PROOF = (
    "This is no proof: a mistake may need more servers, terms, commands or late messages than these bounds allow. And "
    "it checks safety only. A cluster that never elects a leader is safe, too, so check progress with:"
)


def search_and_report(
    all_bounds: Sequence[Bounds], most_states: int, symmetry: bool, without: Optional[str], test: Optional[Path]
) -> int:
    """Search within each of the bounds, with or `without` a rule; print the result, and return the exit code."""
    model = Model(symmetry)
    search = Search(model, most_states, _show_progress)
    if without:  # without the consistency check, `Log` still refuses to have a gap, but the harm lies elsewhere
        search.ignored = (ValueError,)
    try:
        with RULES[without].left_out() if without else nullcontext(), model.calls.watched():
            try:
                run = search.within_each(all_bounds)
            finally:
                _overwrite_line("")
    except KeyboardInterrupt:
        _print("Interrupted. So far, no property of Figure 3 is violated. The search has covered:", search)
        return INTERRUPTED
    except (TooManyStates, MemoryError):
        _print("The search has reached its limit on states, and found no violation up to there:", search)
        advice = "Choose smaller bounds, or raise --max-states: a million states need about 1.3 GB."
        print(
            "", *wrapped(f"{advice} If you have added a field that keeps growing, the states never end.", ""), sep="\n"
        )
        return NO_VERDICT
    if run is None:
        _print(f"No property of Figure 3 is violated in these {sum(search.states.values()):,} states:", search)
        if not model.has_committed():
            print("\nBut in none of them has any entry been committed.")
        print("", *wrapped(_NO_PROOF, ""), f"{MARGIN}{hint('simulate', '--seeds', '0:20')}", sep="\n")
        return 0
    _print_run(run, list(search.states)[-1])
    if test is not None:
        _write_test(run, without, test)
    return 1


def _print(heading: str, search: Search) -> None:
    lines = [f"{states:10,} states  {bounds_in_words(bounds)}" for bounds, states in search.states.items()]
    if lines and not search.is_complete:
        lines[-1] += f": only the runs of up to {search.depth} steps"
    print(*wrapped(heading, ""), "", *lines, sep="\n")


def _print_run(run: Run, bounds: Bounds) -> None:
    what, detail = verdict_of(run.error)
    print(
        *wrapped(f"This is a shortest run that goes wrong within these bounds: {bounds_in_words(bounds)}.", ""),
        sep="\n",
    )
    print(*wrapped(LEGEND, ""), *lines_of(run), "", what, *wrapped(detail, ""), sep="\n")


def _write_test(run: Run, without: Optional[str], path: Path) -> None:
    path.write_text(_source_of_test(run, without), encoding="utf-8")
    print("\nTo replay the run, and to step through it:")
    for option in ("-rs", "--trace"):
        print(MARGIN + to_type([PYTHON_IN_VENV, "-m", "pytest", str(path), option]))


def _show_progress(search: Search) -> None:
    bounds, states = list(search.states.items())[-1]
    _overwrite_line(f"{bounds_in_words(bounds)}: {states:,} states, {search.depth} steps deep")


def _overwrite_line(text: str) -> None:
    if sys.stderr.isatty():
        print(f"\r{text:79}\r", end="", file=sys.stderr, flush=True)
