"""Runs a search for the command line, and says what it has found, or how far it has looked (Fig. 3)."""

import sys
from bdb import BdbQuit
from collections.abc import Sequence
from pathlib import Path

from raft_threads.cli.hints import hint, is_project, prog
from raft_threads.cli.paragraphs import MARGIN, wrapped
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.checks.exit_codes import NO_VERDICT
from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.jobs import Jobs
from raft_threads.learn.explore.outcome import Outcome, Settings, WrongRun
from raft_threads.learn.explore.outside_state import NoVerdict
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
    all_bounds: Sequence[Bounds], settings: Settings, jobs: int, test: Path | None, servers: int | None
) -> int:
    """Search within each of the bounds, in `jobs` processes; print the result, and return the exit code.

    `servers` is the size of all clusters, if the user has chosen one.
    """
    search = Jobs(all_bounds, settings)
    try:
        search.run(jobs)
    except KeyboardInterrupt:
        _print(search.outcomes, "Interrupted. So far, no property of Figure 3 is violated.")
        return INTERRUPTED
    except (NoVerdict, BdbQuit, SystemExit) as error:
        why = "stopped in the debugger" if has_left_the_debugger(error) else error
        print(f"{prog('explore')}: no verdict: {why}", file=sys.stderr)
        return NO_VERDICT
    last = search.outcomes[-1]
    if last.wrong_run is not None:
        _report_run(last.wrong_run, last.bounds, test, is_size_open=servers is None and not settings.without)
        return 1
    if not last.is_complete:
        _print(search.outcomes, "The search has reached its limit on states, and found no violation so far.")
        advice = "Choose smaller bounds, or raise --max-states: a million states need about 1 GB."
        _paragraph(f"{advice} If you have added a field that keeps growing, there are infinitely many states.")
        return NO_VERDICT
    _report_all_clear(search.outcomes, settings.symmetry, servers)
    return 0


def _report_all_clear(outcomes: Sequence[Outcome], symmetry: bool, servers: int | None) -> None:
    _print(outcomes, f"No property of Figure 3 is violated in these {sum(each.states for each in outcomes):,} states.")
    if not any(each.has_committed for each in outcomes):
        print("But no entry was committed in any of them.")
    print(_NOTHING_ELSE if any(each.bounds.progress for each in outcomes) else "The search has checked safety only.")
    is_only_section_5 = all(each.bounds.section == 5 for each in outcomes)
    proof = "This is not a proof: a mistake may need more servers, terms or faults than these bounds allow."
    limits = _LIMITS if servers is None else _LIMITS_OF_ONE_SIZE
    names = " If a rule depends on names, add --no-symmetry." * symmetry
    _paragraph((proof if is_only_section_5 else f"{proof} {limits}") + names)
    never_run = f"The search has never run {'§6 to §8, ' * is_only_section_5}{_NEVER_RUN}."
    _paragraph(f"{never_run} To check the same properties on threaded servers:")
    profile = "all" if servers is None else "aimed"  # the others change the cluster's size
    print(MARGIN + hint("simulate", "--servers", servers or 5, "--profile", profile, "--seeds", "0:200", "-x"))
    print("If that reports only your deliberate change, add --properties-only.")
    if is_project():
        _paragraph("The tests demand the paper's own rules, so those of a rule that you have changed will fail:")
        print(MARGIN + to_type([PYTHON_IN_VENV, "-m", "pytest", "tests/paper"]))


def _print(outcomes: Sequence[Outcome], verdict: str) -> None:
    """Print what the search has covered, and then the verdict: the table is longer than a screen."""
    for each in outcomes:
        part = "" if each.is_complete else f": only the runs of up to {each.depth} steps"
        print(*wrapped(f"{each.bounds}{part}", f"{each.states:10,} states  "), sep="\n")
    _paragraph(verdict)


def _report_run(run: WrongRun, bounds: Bounds, test: Path | None, is_size_open: bool) -> None:
    print(*run.lines, sep="\n")
    if is_size_open and run.is_stuck:
        advice = "If your rules are meant for another number, pass it with --servers."
        _paragraph(f"This run has {bounds.servers} servers. {advice}")
    if test is not None:
        test.write_text(run.test, encoding="utf-8")
        print("\nTo replay the run, and to step through it:")
        for option in ("-rs", "--trace"):
            print(MARGIN + to_type([PYTHON_IN_VENV, "-m", "pytest", str(test), option]))


def _paragraph(text: str) -> None:
    print("", *wrapped(text, ""), sep="\n")
