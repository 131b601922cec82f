"""`raft-threads check-history FILE`: check whether a client history is linearizable (§8).

`docs/histories.md` describes the format. Exit codes: 0 linearizable, 1 not linearizable, 2 wrong arguments, an
invalid file or one without answers, 3 undecided after --timeout.
"""

import argparse
import math
import os
import sys
from contextlib import nullcontext
from typing import Any

from raft_threads.cli.commands import Parsed
from raft_threads.learn.checks.exit_codes import exit_code_of
from raft_threads.learn.checks.histories import READ, BadHistory, Operation, is_failed_cas
from raft_threads.learn.checks.history_files import read_history
from raft_threads.learn.checks.linearizability import Verdict, check, describe, name_of
from raft_threads.server.events.sentences import counted
from raft_threads.server.system.running_time import CLOCK
from raft_threads.server.system.streams import printable
from raft_threads.server.system.text_files import LineTooLong, whole_content

LINEARIZABLE, NOT_LINEARIZABLE, NOT_A_HISTORY, UNDECIDED = 0, 1, 2, 3


def add_check_history(commands: Any) -> None:
    """Add the parser of `check-history`."""
    purpose = "check whether a recorded client history is linearizable; if not, show the conflicting answers"
    parser = commands.add_parser(
        "check-history",
        description=purpose.capitalize() + ".",
        epilog="Exit codes: 0 linearizable; 1 not linearizable; 2 wrong arguments, or FILE is not a history, or has no "
        "answers; 3 undecided after --timeout.",
    )
    parser.add_argument(
        "file",
        type=os.path.expanduser,
        metavar="FILE",
        help="the history, as JSON or as Jepsen writes it; - for standard input",
    )
    parser.add_argument(
        "--ignore-failed-cas",
        action="store_true",
        help="a failed cas says nothing about the value, as in Jepsen (default: it found a different value)",
    )
    parser.add_argument(
        "--timeout",
        type=parse_timeout,
        default=60.0,
        metavar="S",
        help="give up after S seconds (default: 60), plus a few seconds to find conflicts",
    )
    parser.set_defaults(parser=parser, complete=lambda parser, arguments: None, run=run_check_history)


main = Parsed(add_check_history)


def parse_timeout(text: str) -> float:
    """Return a positive number of seconds."""
    try:
        seconds = float(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds") from error
    if not 0 < seconds < math.inf:
        raise argparse.ArgumentTypeError("the timeout must be a positive number of seconds")
    return seconds


def run_check_history(arguments: argparse.Namespace) -> int:
    """Check a history, print the result, and return the exit code."""
    return exit_code_of("raft-threads check-history", lambda: check_file(arguments))


def check_file(arguments: argparse.Namespace) -> int:
    """Check the history in the file that `arguments` name."""
    try:
        history = read_history(content_of(arguments.file))
        operations = history.operations()
        if all(operation.returned is None for operation in operations):
            raise BadHistory("nothing to check: it has no answers")
    except (OSError, BadHistory) as error:
        what = error.strerror if isinstance(error, OSError) and error.strerror else error
        print(printable(f"raft-threads check-history: {arguments.file}: {what}"), file=sys.stderr)
        return NOT_A_HISTORY
    if arguments.ignore_failed_cas:
        operations = [operation for operation in operations if not is_failed_cas(operation)]
    with CLOCK.watching():
        begun = CLOCK.monotonic()
        verdict = check(operations, arguments.timeout)
        seconds = CLOCK.monotonic() - begun
    print(f"{summary(verdict, operations)}; checked in {seconds:.3f} s")
    for window in verdict.windows:
        print("\n".join(describe(window, history.unit)))
    for note in notes(verdict):
        print(note)
    if history.time_goes_back_at is not None:
        print(
            f"Note: the time goes backward at {history.unit} {history.time_goes_back_at}, but only the order of the "
            f"{history.unit}s counts. If you have joined several clients' files, sort the {history.unit}s by time. "
            "All times must come from one clock, or the verdict may be wrong."
        )
    for key in verdict.undecided:
        print(f"{name_of(key)}: undecided after {arguments.timeout:g} s; try a longer --timeout")
    if verdict.is_linearizable:
        return LINEARIZABLE
    return NOT_LINEARIZABLE if verdict.windows else UNDECIDED


def notes(verdict: Verdict) -> list[str]:
    """Return what else may explain the conflicts: answers that mean something else than here."""
    operations = [operation for window in verdict.windows for operation in window.operations]
    result = []
    if any(map(is_failed_cas, operations)):
        result.append(
            "A failed cas is taken to have found a different value. If it may not have run, use --ignore-failed-cas."
        )
    if any(operation.f == READ and operation.result == "" for operation in operations):
        result.append('"" counts as a value. A read of an absent key must return null.')
    return result


def content_of(name: str) -> bytes:
    """Return the content of the file `name`, or of standard input for `-`. Raises OSError and BadHistory."""
    try:
        with nullcontext(sys.stdin.buffer) if name == "-" else open(name, "rb") as file:
            return whole_content(file)
    except LineTooLong as error:
        raise BadHistory(f"line {error.number}: {error}") from error


def summary(verdict: Verdict, operations: list[Operation]) -> str:
    """Return the result in one line."""
    answer = "not linearizable" if verdict.windows else "undecided" if verdict.undecided else "linearizable"
    keys = len({operation.key for operation in operations})
    unanswered = sum(operation.returned is None for operation in operations)
    return (
        f"{answer}: {counted(len(operations), 'operation')} on {counted(keys, 'key')}, "
        f"{unanswered} of them without an answer"
    )
