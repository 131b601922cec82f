"""`run_demo.py lab`: a live cluster in the browser."""

import argparse
import os
import sys
from contextlib import closing
from dataclasses import asdict
from typing import Any

from raft_threads.cli.hints import prog
from raft_threads.cli.output_files import refuse_unwritable
from raft_threads.cli.paths import user_path
from raft_threads.learn.lab.catalogue import catalogue
from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.moments import Moment
from raft_threads.learn.lab.page_files import page_as_one_file
from raft_threads.learn.lab.recorded import moments_in
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import BadQuestion, Settings, settings_of_schedule
from raft_threads.learn.lab.web import PageServer, open_in_browser, serving
from raft_threads.learn.your_raft.read_printed_lines import BadLines
from raft_threads.server.events.trace import BadTrace
from raft_threads.server.system.streams import complaint_about, printable

# How long a cluster of its own runs for a page that is saved (microseconds).
SAVED_TIME = 3_000_000


def main(argv: list[str]) -> int:
    """Run the lab until Ctrl-C, and return the exit code."""
    parser = build_parser()
    arguments = parser.parse_args(argv)
    try:
        settings, trace = begin_with(arguments)
    except (BadQuestion, BadLines, BadTrace) as error:
        parser.error(printable(str(error)))
    except OSError as error:
        parser.error(printable(complaint_about(error)))
    if arguments.save is not None:
        refuse_unwritable(parser, "--save", arguments.save)
        arguments.save.write_text(page_as_one_file(recording(settings, trace)), encoding="utf-8")
        print(f"{arguments.save}: open it in any browser")
        return 0
    return serve(arguments.port, arguments.open, settings, trace)


def build_parser() -> argparse.ArgumentParser:
    """Return the parser of the lab's arguments."""
    parser = argparse.ArgumentParser(
        prog=prog("lab"),
        description="Watch a live cluster in the browser: our own servers, in virtual time. Ctrl-C stops it.",
        epilog="WHAT can be a figure, like figure-8; a scenario, like story; break F2.Leaders.4, to see what fails "
        "without that rule; or trace FILE, a run that --trace or your own Raft has written.",
    )
    parser.add_argument(
        "play", nargs="*", type=os.path.expanduser, metavar="WHAT", help="what to play (default: a cluster of your own)"
    )
    parser.add_argument("--servers", type=int, default=5, metavar="N", help="how many servers, up to 9 (default: 5)")
    parser.add_argument("--seed", type=int, default=5, metavar="N", help="the seed for all random choices (default: 5)")
    parser.add_argument("--port", type=int, default=8000, metavar="N", help="0 for any free port (default: 8000)")
    parser.add_argument("--open", action="store_true", help="open the page in a browser")
    parser.add_argument(
        "--save", type=user_path, metavar="FILE.html", help="write a page that plays this in any browser, and exit"
    )
    return parser


def begin_with(arguments: argparse.Namespace) -> tuple[Settings, list[Moment]]:
    """Return the settings that the arguments ask for, and the moments of a trace. Raises BadQuestion and BadTrace."""
    kind, *names = arguments.play or [""]
    if kind == "break" and len(names) != 1 or kind == "trace" and not names or kind not in ("break", "trace") and names:
        raise BadQuestion(f"not {' '.join(arguments.play)!r}; play one of: figure-8, story, break RULE, trace FILE")
    if kind == "break":
        return settings_of_schedule(names[0]), []
    trace = moments_in(names) if kind == "trace" else []
    return Settings(arguments.servers, arguments.seed, play=kind), trace


def recording(settings: Settings, trace: list[Moment]) -> dict[str, Any]:
    """Return what a saved page plays: the run from its beginning to its end."""
    known = catalogue()
    if not trace:
        with closing(Run(settings)) as run:
            run.go_to(SAVED_TIME)
            trace = run.moments.told
    return {**known, "begin_with": asdict(settings), "acts": [], "moments": trace}


def serve(port: int, opens: bool, settings: Settings, trace: list[Moment]) -> int:
    """Serve the page until Ctrl-C. The cluster runs in this thread, so that a debugger can stop it."""
    engine = Engine(trace)
    try:
        server = PageServer(port, engine, catalogue(), asdict(settings))
    except (OSError, OverflowError) as error:
        print(f"{prog('lab')}: cannot listen on port {port}: {error}; --port 0 takes any free one", file=sys.stderr)
        return 1
    with serving(server):
        print(f"{server.url}  (Ctrl-C stops it)", flush=True)
        if opens:
            open_in_browser(server.url)
        try:
            engine.work()
        except KeyboardInterrupt:
            print()
    return 0
