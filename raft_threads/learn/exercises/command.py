"""`run_demo.py exercise`: make a copy of the project for an exercise, and test the functions written there."""

import argparse
import ast
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from raft_threads.cli.hints import NEEDS_CHECKOUT, hint, prog
from raft_threads.cli.paths import user_path
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.exercises.exercise import (
    PROJECT,
    Exercise,
    ExerciseError,
    all_exercises,
    exercise_named,
    functions_in,
)
from raft_threads.learn.exercises.rule_or_module.run_tests import check
from raft_threads.learn.exercises.rule_or_module.scratch_copy import exercise_in, make_scratch, refuse_unless_project
from raft_threads.learn.exercises.section_5 import command as section_5
from raft_threads.learn.exercises.threads import command as threads
from raft_threads.server.system.platforms import COMPARE, to_type
from raft_threads.server.system.streams import complaint_about, run_and_flush

DONE, NOT_YET, WRONG = 0, 1, 2
_READER_HAS_GONE = -1
CHECK, SOLUTION = "check", "solution"


def main(argv: Sequence[str]) -> int:
    """Run the command. Return 0, 1 if not all tests are green, 2 after an error, 130 after an interrupt."""
    parser = argparse.ArgumentParser(
        prog=prog("exercise"),
        usage="%(prog)s --list | raft DIR | threads DIR | NAME DIR | check [DIR [NAME]] | run DIR ... | solution NAME",
        description="Write a rule yourself, or all of §5. `raft DIR` makes DIR/raft.py, where you write §5 in an "
        "evening, and `run DIR lab` shows the servers that you wrote. `threads DIR` makes DIR/server.py, where you "
        "write a server's threads. `NAME DIR` copies the project to DIR, without the function of that rule. "
        "`check DIR` tests what you wrote there, and `solution NAME` shows our function.",
        epilog=f"Every exercise but `raft` and `threads` {NEEDS_CHECKOUT}. "
        "Exit codes: 0 done, or all tests green; 1 not all green yet; 2 an error.",
    )
    parser.add_argument("--list", action="store_true", help="list the exercises")
    parser.add_argument("what", nargs="?", metavar="NAME", help="a rule, like F2.Leaders.4, or a module")
    parser.add_argument("where", nargs="?", type=user_path, metavar="DIR", help="the directory of the scratch copy")
    parser.add_argument("expected", nargs="?", metavar="NAME", help=argparse.SUPPRESS)
    command = list(argv[2:]) if argv[:1] == [section_5.RUN] else []
    arguments = parser.parse_args(argv[:2] if command else argv)
    if arguments.list:
        print(f"{section_5.RAFT:20}{section_5.SAYS}")
        print(f"{threads.THREADS:20}{threads.SAYS}")
        print("\n".join(f"{name:20}{exercise.says}" for name, exercise in all_exercises().items()))
        return DONE
    if arguments.what is None or (arguments.what != CHECK and arguments.where is None):
        parser.error("name an exercise and a directory, like: exercise F2.Leaders.4 /tmp/commit; --list lists them")
    if arguments.what == CHECK:
        exit_code = run_and_flush(prog("exercise"), lambda: _perform(arguments, command), _READER_HAS_GONE)
        if exit_code != _READER_HAS_GONE:
            return exit_code
        # After `| head`, other commands end with 0. This exit code is a verdict, so check again, now without output.
        os.dup2(sys.stdout.fileno(), sys.stderr.fileno())  # it may have been the same pipe
    return _perform(arguments, command)


def _perform(arguments: argparse.Namespace, command: Sequence[str]) -> int:
    """Do what the `arguments` ask for, and return the exit code. `command` is what `run` runs."""
    try:
        exit_code = section_5.main(arguments.what, arguments.where, arguments.expected, command)
        if exit_code is None:
            exit_code = threads.main(arguments.what, arguments.where, arguments.expected)
        if exit_code is not None:
            return exit_code
        refuse_unless_project()
        if arguments.what == SOLUTION:
            print("\n\n".join(solution(exercise_named(str(arguments.where)))))
            return DONE
        if arguments.what == CHECK:
            return check_copy(arguments.where or Path(), arguments.expected)
        begin(arguments.what, arguments.where)
        return DONE
    except ExerciseError as error:
        complaint = str(error)
    except OSError as error:
        complaint = complaint_about(error)
    except KeyboardInterrupt:
        print()
        return INTERRUPTED
    print(f"{prog('exercise')}: {complaint}", file=sys.stderr)
    return WRONG


def begin(name: str, directory: Path) -> None:
    """Make a scratch copy, and print the next steps."""
    exercise = exercise_named(name)
    make_scratch(exercise, directory)
    directory = Path(os.path.abspath(directory))  # on Windows, /tmp/copy has no drive
    path = directory / exercise.path
    functions = functions_in(path.read_text(encoding="utf-8"))
    print(f"{directory} is a copy of the project. In it, write:")
    print("\n".join(f"   {name}, {path}:{functions[name].lineno}" for name in exercise.functions))
    print(f"Read {exercise.sections}, the docstrings and their comments. Then run the tests, as often as you like:")
    print(f"   {hint('exercise', CHECK, directory)}")


def solution(exercise: Exercise) -> list[str]:
    """Return the project's own functions, as they stand in its file."""
    text = (PROJECT / exercise.path).read_text(encoding="utf-8")
    functions = functions_in(text)
    return [str(ast.get_source_segment(text, functions[name], padded=True)) for name in exercise.functions]


def check_copy(directory: Path, expected: str | None = None) -> int:
    """Run the tests of what was written in `directory`. Raises ExerciseError if it is for another than `expected`."""
    directory = Path(os.path.abspath(directory))
    exercise = exercise_in(directory)
    if expected is not None and exercise.name != exercise_named(expected).name:
        raise ExerciseError(f"{directory} is a copy for {exercise.name}, not for {expected}")
    print(f"{exercise.name}: {exercise.says}", flush=True)
    if not check(exercise, directory, sys.stdout):
        return NOT_YET
    ours, yours = PROJECT / exercise.path, directory / exercise.path
    print(f"\nAll green. Compare with ours:\n   {to_type([COMPARE, str(yours), str(ours)])}")
    return DONE
