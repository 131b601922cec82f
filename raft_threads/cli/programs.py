"""The two programs: `run_demo.py` for learning, `raft-threads` for servers. They list the commands, and run one."""

import argparse
import io
import sys
from bdb import BdbQuit
from contextlib import suppress
from typing import NamedTuple

from raft_threads import __version__
from raft_threads.cli.commands import HEADINGS, LEARNING, SERVING, Command
from raft_threads.cli.hints import PROJECT, for_this_place, is_project
from raft_threads.cli.load_errors import why_it_does_not_load
from raft_threads.server.system.runtime import LeftTheDebugger, NoThreadLeft
from raft_threads.server.system.streams import printable, run_and_flush

# The exit code after Ctrl-C: 128 plus the number of SIGINT, as a shell reports it.
INTERRUPTED = 130
EXIT_CODES = """\
Exit codes: 0 done; 1 the answer is no, or the server could not run; 2 wrong
arguments; 3 not executed; 4 may or may not have been executed."""
ONLY_IN_A_CHECKOUT = """\
`step` needs a checkout of the project's repository, because it runs the tests.
So does every exercise but `exercise raft`."""


class Program(NamedTuple):
    """What differs between the two programs. Each lists its `own` commands, and `first` is the heading of that list."""

    name: str
    does: str
    first: str
    own: dict[str, Command]
    other: str
    reader_has_gone: int

    @property
    def commands(self) -> dict[str, Command]:
        """All commands, as this program understands their names."""
        return {**SERVING, **LEARNING, **self.own}


RUN_DEMO = Program(
    "run_demo.py",
    "See Raft happen. Without a command, this plays the story.",
    "For a first visit:",
    LEARNING,
    "For servers and their clients: python3 -m raft_threads --list",
    reader_has_gone=0,
)
RAFT_THREADS = Program(
    "raft-threads",
    f"A replicated key-value store on Raft: its servers and their clients.\n\n{EXIT_CODES}",
    "For a first cluster:",
    SERVING,
    "To see how Raft works: python3 run_demo.py --list",
    reader_has_gone=INTERRUPTED,
)


def main(argv: list[str] | None = None) -> int:
    """Run `raft-threads` with `argv` (default: this process's arguments), and return its exit code."""
    return start(argv, RAFT_THREADS)


def main_of_demo(argv: list[str] | None = None) -> int:
    """Run `run_demo.py` in the same way. Return 0 if all checks held, 1 if not, 130 after an interrupt."""
    return start(argv, RUN_DEMO)


def start(argv: list[str] | None, program: Program) -> int:
    """Run the command in `argv`, or say what is wrong with it."""
    words = sys.argv[1:] if argv is None else argv
    try:
        return run_and_flush(program.name, lambda: run(words, program), program.reader_has_gone)
    except KeyboardInterrupt:
        return INTERRUPTED
    except BdbQuit:
        raise LeftTheDebugger(1) from None
    except NoThreadLeft as error:
        print(f"{program.name}: {error}", file=sys.stderr)
        return 2


def run(argv: list[str], program: Program) -> int:
    """Run the command in `argv`, or list the commands."""
    command = _command_in(argv, program)
    if command not in SERVING.values():  # what clients print is their data, and stays as it is
        allow_all_letters()
    if command is None:
        return overview(argv, program)
    try:
        function = command.load()
    except (SyntaxError, ImportError, NameError, AttributeError) as error:
        print(f"{program.name}: {why_it_does_not_load(error)}", file=sys.stderr)
        return 2
    return int(function(argv[1:]))


def _command_in(argv: list[str], program: Program) -> Command | None:
    name = argv[0] if argv else ""
    if program is RUN_DEMO and is_for_a_scenario(name):
        return LEARNING["story"]._replace(one_of_several=name or "story")
    return program.commands.get(name)


def is_for_a_scenario(first: str) -> bool:
    """Return whether a command line begins with an option of the demo's scenarios, or is empty."""
    return not first or first.startswith("-") and first not in ("-h", "--help", "--list", "--version")


def overview(argv: list[str], program: Program) -> int:
    """Print the program's commands, or say that it has no command of this name."""
    lists = listing(program)
    if not is_project():  # an installed package has no run_demo.py
        others = {name: command for name, command in LEARNING.items() if name not in SERVING}
        lists += f"\n\n{listing(RUN_DEMO._replace(own=others))}\n\n{ONLY_IN_A_CHECKOUT}"
    other = for_this_place(program.other) + ("" if PROJECT.samefile(".") else f"   (in {PROJECT})")
    ends = ["Each command has its own --help.", *[other] * is_project()]
    parser = argparse.ArgumentParser(
        prog=program.name,
        usage="%(prog)s [COMMAND] [ARGUMENTS]",
        description=program.does,
        epilog="\n".join([lists, "", *ends]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("command", nargs="?", help=argparse.SUPPRESS)
    parser.add_argument("--list", action="store_true", help="show only the list below")
    parser.add_argument("--version", action="version", version=f"raft-threads {__version__}")
    arguments, _ = parser.parse_known_args(argv)
    if arguments.list:
        print(lists)
        return 0
    if arguments.command is None:
        parser.error("name a command; --list shows them")
    misplaced = next((word for word in argv if word in program.commands), None)
    if misplaced is not None and argv[0].startswith("-"):
        parser.error(f"write the command before its options: {program.name} {misplaced} {printable(argv[0])} ...")
    import difflib  # only for a mistake, so that the other commands start sooner

    near = difflib.get_close_matches(arguments.command, program.commands, n=3)
    hint = f"did you mean {' or '.join(near)}?" if near else "--list shows them"
    parser.error(f"there is no command {arguments.command!r}; {hint}")


def listing(program: Program) -> str:
    """Return a line for each of the program's own commands."""
    lines = [program.first]
    for name, command in program.own.items():
        if name in HEADINGS:
            lines += ["", HEADINGS[name]]
        lines.append(f"  {name:14}{command.shows}")
    return "\n".join(lines)


def allow_all_letters() -> None:
    """Use question marks for characters that the terminal lacks, like §."""
    for stream in (sys.stdin, sys.stdout):
        if isinstance(stream, io.TextIOWrapper):
            with suppress(io.UnsupportedOperation):  # pdb has read its commands from there already
                stream.reconfigure(errors="replace")
