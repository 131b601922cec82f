"""`raft-threads diagram`: draw the space-time diagram of a trace (docs/trace-format.md).

Exit codes: 0 done, 1 the trace cannot be read or the drawing cannot be written. argparse itself exits with 2.
"""

import argparse
import shutil
import sys
from pathlib import Path
from typing import Any

from raft_threads.cli.commands import Parsed
from raft_threads.cli.hints import hint, prog
from raft_threads.cli.paths import user_path
from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.diagrams.space_time import SpaceTime, Window, draw_up
from raft_threads.learn.diagrams.svg import draw_svg
from raft_threads.learn.diagrams.text import draw_text
from raft_threads.server.events.trace import BadTrace, read_trace
from raft_threads.server.system.streams import complaint_about, printable

DONE, FAILED = 0, 1


class NothingToDraw(Exception):
    """The window has no event. The text is one line, and says how long the run lasts."""


def add_diagram(commands: Any) -> None:
    """Add the parser of `diagram`."""
    purpose = "draw the space-time diagram of a trace"
    parser = commands.add_parser("diagram", description=purpose.capitalize() + ", as SVG or as text.")
    add = parser.add_argument
    add("trace", metavar="TRACE", type=user_path, help=f"the trace, as {prog('story --trace')} writes one")
    add(
        "-o",
        "--output",
        metavar="FILE",
        type=user_path,
        help="the output file (default: TRACE with the extension .svg)",
    )
    add("--text", action="store_true", help="write a table for the terminal instead of an SVG")
    add("--from", dest="first", type=parse_moment, metavar="S", help="start S seconds into the trace")
    add("--to", dest="last", type=parse_moment, metavar="S", help="stop S seconds into the trace")
    add(
        "--width",
        type=int,
        metavar="N",
        help="with --text: shorten lines to N characters (default: the terminal's width)",
    )
    parser.set_defaults(parser=parser, complete=complete_diagram_arguments, run=run_diagram_command)


main = Parsed(add_diagram)


def complete_diagram_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Exit with 2 if the arguments contradict each other. argparse does not check that."""
    if arguments.first is not None and arguments.last is not None and arguments.first > arguments.last:
        parser.error("--from must not be later than --to")
    if arguments.width is not None and not (arguments.text and arguments.width >= 20):
        parser.error("--width needs --text, and must be at least 20")
    if arguments.output is None and not arguments.text:
        arguments.output = arguments.trace.parent / f"{arguments.trace.stem}.svg"
    if arguments.output is not None and arguments.output.resolve() == arguments.trace.resolve():
        parser.error(f"{arguments.output} is the trace itself; name another file with -o")


def parse_moment(text: str) -> float:
    """Return `text` as a number of seconds since a run began."""
    try:
        seconds = float(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds") from error
    if not 0 <= seconds < float("inf"):
        raise argparse.ArgumentTypeError("a run starts at 0 seconds")
    return seconds


def run_diagram_command(arguments: argparse.Namespace) -> int:
    """Draw the trace that `arguments` name; return the exit code."""
    window = Window(arguments.first, arguments.last)
    try:
        run = Run(read_trace(arguments.trace))
        if arguments.text:
            write_text(run, arguments, window)
        else:
            shows = write_svg(run, arguments.output, arguments.trace.name, window, arguments.trace)
            print(f"{arguments.output}: {shows}")
        return DONE
    except (BadTrace, NothingToDraw, OSError) as error:
        complaint = complaint_about(error) if isinstance(error, OSError) else str(error)
        print(f"raft-threads diagram: {printable(complaint)}", file=sys.stderr)
        return FAILED


def write_svg(run: Run, output: Path, title: str, window: Window = Window(), trace: Path | None = None) -> str:
    """Draw `window` of a run into the file `output`, and return what the drawing shows.

    If not all of it fits, the text also says how to draw the rest. `trace` is the run's file, if it has one.
    Raises NothingToDraw, and OSError when the file cannot be written.
    """
    refuse_empty(run, window)
    picture = draw_up(run, window)
    shows = summary(picture)
    facts = [f"{key} {value}" for key, value in run.header.metadata.items() if isinstance(value, (str, int, float))]
    output.write_text(draw_svg(picture, title, ", ".join([*facts, shows])), encoding="utf-8")
    if len(picture.rows) < picture.moments:
        return f"{shows}; {_how_to_continue(picture, trace)}"
    return shows


def _how_to_continue(picture: SpaceTime, trace: Path | None) -> str:
    start = f"{picture.rows[-1]:.3f}"
    command = hint("diagram", trace or "run.trace", "--from", start, "-o", f"from-{start}.svg")
    if trace is None:
        return f"to draw what follows, run this again with --trace run.trace, and then: {command}"
    return f"to draw what follows: {command}"


def write_text(run: Run, arguments: argparse.Namespace, window: Window) -> None:
    """Write the diagram as text, to a file or to standard output. Cut lines at --width, or where the terminal ends."""
    refuse_empty(run, window)
    width = arguments.width
    if width is None and arguments.output is None and sys.stdout.isatty():
        width = shutil.get_terminal_size().columns
    text = "".join(line + "\n" for line in draw_text(run, window, width))
    if arguments.output is None:
        sys.stdout.write(text)
    else:
        arguments.output.write_text(text, encoding="utf-8")


def refuse_empty(run: Run, window: Window) -> None:
    """Raise NothingToDraw if `window` contains no events."""
    if not run.records:
        raise NothingToDraw("the trace contains no events")
    if not any(map(window.holds, run.seconds)):
        raise NothingToDraw(f"the trace lasts {run.seconds[-1]:.3f} s, and has no events between --from and --to")


def summary(picture: SpaceTime) -> str:
    """Return which part of the run a picture shows."""
    first, last = (picture.rows[end] if picture.rows else 0.0 for end in (0, -1))
    shown = f"{first:.3f} to {last:.3f} s"
    if len(picture.rows) < picture.moments:
        shown += f", the first {len(picture.rows)} of {picture.moments} moments"
    return shown
