"""Runs a search for the command line, and says what it has found, or how far it has looked (Fig. 3)."""

import sys
from bdb import BdbQuit
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path

from raft_threads.cli.hints import hint, is_project, prog
from raft_threads.cli.paragraphs import MARGIN, wrapped
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.checks.exit_codes import NO_VERDICT
from raft_threads.learn.checks.properties import LIVENESS, InvariantViolation
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.outside_state import NoVerdict
from raft_threads.learn.explore.printing import legend_of, lines_of, verdict_of
from raft_threads.learn.explore.search import Run, Search, TooManyStates
from raft_threads.learn.explore.write_test_file import source_of_test
from raft_threads.learn.rules import RULES
from raft_threads.server.system.platforms import PYTHON_IN_VENV, to_type
from raft_threads.server.system.runtime import has_left_the_debugger

_NOTHING_ELSE = "No read is stale, and where progress is checked, the cluster recovers."
_LIMITS = (
    "Five servers get no command, and reads have at most three servers. So a read that is confirmed by a single "
    "answer passes, although it is stale with five."
)
_LIMITS_OF_ONE_SIZE = (
    "The members never change. Only with three servers is a read tried across a change of leader, so with any other "
    "number, a deposed leader that answers a read passes."
)
_NEVER_RUN = (
    "sessions, the key-value store, the extensions, timers and the rules that only decide when something is due, "
    "snapshots of several chunks, the threads, and first_server.py"
)


def search_and_report(
    all_bounds: Sequence[Bounds],
    most_states: int,
    symmetry: bool,
    without: str | None,
    test: Path | None,
    servers: int | None = None,
) -> int:
    """Search within each of the bounds, with or `without` a rule; print the result, and return the exit code.

    `servers` is the size of all clusters, if the user has chosen one.
    """
    search = Search(most_states, symmetry, lambda search: _show_progress(search, len(all_bounds)))
    if without:  # other code may rely on the rule, as `Log` on the consistency check, but the harm lies elsewhere
        search.ignored = (ValueError, LookupError, ArithmeticError)
    try:
        with RULES[without].left_out() if without else nullcontext(), search.calls.watched():
            try:
                run = search.within_each(all_bounds)
            finally:
                _overwrite_line("")
            if run is not None:
                _report_run(
                    run, source_of_test(run, search.calls, without), test, is_size_open=servers is None and not without
                )
                return 1
    except KeyboardInterrupt:
        _print(search, "Interrupted. So far, no property of Figure 3 is violated.")
        return INTERRUPTED
    except TooManyStates, MemoryError:
        _print(search, "The search has reached its limit on states, and found no violation so far.")
        advice = "Choose smaller bounds, or raise --max-states: a million states need about 1 GB."
        _paragraph(f"{advice} If you have added a field that keeps growing, there are infinitely many states.")
        return NO_VERDICT
    except (NoVerdict, BdbQuit, SystemExit) as error:
        why = "stopped in the debugger" if has_left_the_debugger(error) else error
        print(f"{prog('explore')}: no verdict: {why}", file=sys.stderr)
        return NO_VERDICT
    _report_all_clear(search, servers)
    return 0


def _report_all_clear(search: Search, servers: int | None) -> None:
    _print(search, f"No property of Figure 3 is violated in these {sum(search.states.values()):,} states.")
    if not search.has_committed:
        print("But no entry was committed in any of them.")
    print(_NOTHING_ELSE if any(bounds.progress for bounds in search.states) else "The search has checked safety only.")
    is_only_section_5 = all(bounds.section == 5 for bounds in search.states)
    proof = "This is not a proof: a mistake may need more servers, terms or faults than these bounds allow."
    limits = _LIMITS if servers is None else _LIMITS_OF_ONE_SIZE
    names = " If a rule depends on names, add --no-symmetry." * search.symmetry
    _paragraph((proof if is_only_section_5 else f"{proof} {limits}") + names)
    never_run = f"The search has never run {'§6 to §8, ' * is_only_section_5}{_NEVER_RUN}."
    _paragraph(f"{never_run} To check the same properties on threaded servers:")
    profile = "all" if servers is None else "aimed"  # the others change the cluster's size
    print(MARGIN + hint("simulate", "--servers", servers or 5, "--profile", profile, "--seeds", "0:200"))
    print("If that reports only your deliberate change, add --properties-only.")
    if is_project():
        _paragraph("The tests demand the paper's own rules, so those of a rule that you have changed will fail:")
        print(MARGIN + to_type([PYTHON_IN_VENV, "-m", "pytest", "tests/paper"]))


def _print(search: Search, verdict: str) -> None:
    """Print what the search has covered, and then the verdict: the table is longer than a screen."""
    lines = list(map(str, search.states))
    if lines and not search.is_complete:
        lines[-1] += f": only the runs of up to {search.depth} steps"
    for states, line in zip(search.states.values(), lines):
        print(*wrapped(line, f"{states:10,} states  "), sep="\n")
    _paragraph(verdict)


def _report_run(run: Run, source: str, test: Path | None, is_size_open: bool) -> None:
    what, detail = verdict_of(run.error)
    heading = f"This is a shortest run that goes wrong within these bounds: {run.bounds}."
    print(*wrapped(heading, ""), *wrapped(legend_of(run), ""), *lines_of(run), "", what, *wrapped(detail, ""), sep="\n")
    if is_size_open and isinstance(run.error, InvariantViolation) and run.error.property == LIVENESS:
        advice = "If your rules are meant for another number, pass it with --servers."
        _paragraph(f"This run has {run.bounds.servers} servers. {advice}")
    if test is not None:
        test.write_text(source, encoding="utf-8")
        print("\nTo replay the run, and to step through it:")
        for option in ("-rs", "--trace"):
            print(MARGIN + to_type([PYTHON_IN_VENV, "-m", "pytest", str(test), option]))


def _paragraph(text: str) -> None:
    print("", *wrapped(text, ""), sep="\n")


def _show_progress(search: Search, total: int) -> None:
    bounds, states = list(search.states.items())[-1]
    _overwrite_line(f"Bounds {len(search.states)} of {total}, {states:,} states, {search.depth} steps deep: {bounds}")


def _overwrite_line(text: str) -> None:
    if sys.stderr.isatty():
        print(f"\r{text:79.79}\r", end="", file=sys.stderr, flush=True)
