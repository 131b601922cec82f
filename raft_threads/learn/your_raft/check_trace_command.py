"""`raft-threads check-trace FILE...`: which rule does a Raft break? It reads what any program prints.

`docs/your-own-raft.md` says what to print. Traces of our own servers can be checked, too. Exit codes: 0 nothing is
wrong in this run, 1 something is, 2 wrong arguments or nothing to check.
"""

import argparse
import os
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from raft_threads.cli.commands import Parsed
from raft_threads.cli.hints import hint
from raft_threads.cli.output_files import refuse_unwritable
from raft_threads.cli.paths import user_path
from raft_threads.learn.checks.exit_codes import exit_code_of
from raft_threads.learn.checks.invariants import Invariants
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.your_raft.read_printed_lines import BadLines, Reader, is_recorded, open_text
from raft_threads.learn.your_raft.report_broken_rule import broken, points, sentence
from raft_threads.learn.your_raft.report_what_was_tried import Tried
from raft_threads.learn.your_raft.trace_from_states import ORIGIN, trace_of
from raft_threads.learn.your_raft.verdicts import Verdict, first_wrong_run, verdicts
from raft_threads.server.events.events import Event, Restarted
from raft_threads.server.events.trace import BadTrace, header_line, read_trace, record_line
from raft_threads.server.system.garbage import freeze_survivors
from raft_threads.server.system.streams import complaint_about, printable
from raft_threads.server.system.text_files import lines_of

SOUND, BROKEN, NOT_JUDGED = 0, 1, 2


def add_check_trace(commands: Any) -> None:
    """Add the parser of `check-trace`."""
    purpose = "Check what your own Raft has printed, in any language: which rule of Figure 2 does it break?"
    parser = commands.add_parser("check-trace", description=purpose)
    add = parser.add_argument
    add(
        "files",
        nargs="+",
        type=os.path.expanduser,
        metavar="FILE",
        help="what the servers printed: one file, or one for each; - for standard input",
    )
    add("--servers", type=int, metavar="N", help="how many servers there are (default: all that the lines name)")
    add("--slack", type=float, default=0.05, metavar="S", help="how far clocks may differ, in seconds (default: 0.05)")
    add("--roles", metavar="A,B,C", help="the names of roles that are printed as 0, 1, 2; none for an unused number")
    add("-o", "--output", type=user_path, metavar="TRACE", help="write a trace, for diagrams and the lab")
    parser.epilog = (
        "Exit codes: 0 nothing is wrong in this run; 1 something is; 2 wrong arguments, or nothing to check."
    )
    parser.set_defaults(parser=parser, complete=complete, run=run_check_trace)


main = Parsed(add_check_trace)


def complete(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Refuse what the parser can't check by itself."""
    if not 0 <= arguments.slack < 3600:
        parser.error(f"--slack must be a number of seconds, not {arguments.slack}")
    if arguments.servers is not None and arguments.servers < 1:
        parser.error(f"--servers must be at least 1, not {arguments.servers}")
    if arguments.files.count("-") > 1 or ("-" in arguments.files and len(arguments.files) > 1):
        parser.error("standard input can't be read together with other files")
    if arguments.output is not None:
        if any(arguments.output.resolve() == Path(name).resolve() for name in arguments.files):
            parser.error("-o must not be one of the input files")
        refuse_unwritable(parser, "-o", arguments.output)


def run_check_trace(arguments: argparse.Namespace) -> int:
    """Judge the files, print the result, and return the exit code."""
    freeze_survivors()
    return exit_code_of("check-trace", lambda: check_files(arguments))


def check_files(arguments: argparse.Namespace) -> int:
    """Check the files that `arguments` name."""
    try:
        recorded = [name for name in arguments.files if is_recorded(name)]
        if recorded == arguments.files:
            return max(map(check_recorded, recorded))
        if recorded:
            return refuse(f"{recorded[0]} is a trace of a whole run; check it without the other files")
        reader = Reader(arguments.files)
        roles = arguments.roles and arguments.roles.lower().split(",")
        runs = verdicts(reader, roles, arguments.servers, arguments.slack, keep=arguments.output is not None)
        wrong: list[str] = []
        tried = Tried()
        shown = first_wrong_run(noted(runs, wrong, tried))
    except (BadLines, BadTrace) as error:
        return refuse(str(error))
    except OSError as error:
        return refuse(complaint_about(error))
    if reader.unreadable is not None and all(finding.lacks_a_line for finding in shown.findings):
        return refuse(f"{reader.unreadable}: this state is not valid JSON, so the run can't be checked; correct it")
    _print_report(shown, wrong, tried, reader, arguments.output)
    return BROKEN if shown.findings else SOUND


def _print_report(shown: Verdict, wrong: list[str], tried: Tried, reader: Reader, output: Path | None) -> None:
    """Print which runs are wrong, and explain the first. If none is, print what they have tried."""
    count = tried.counts["runs"]
    if wrong and count > 1:
        are = "is" if len(wrong) == 1 else "are"
        print("\n".join([f"{len(wrong)} of {count} runs {are} wrong.", *wrong, "", f"{name_of(shown)}:"]))
    lines = list(broken(shown) if wrong else tried.text(reader.skipped))
    if tried.needs_first_index:
        lines += points("Not checked:", [tried.needs_first_index])
    which = "the run" if wrong or count == 1 else f"the first run, {name_of(shown)}"
    print("\n".join([*lines, *how_to_see(shown, output, which)]))


def noted(runs: Iterable[Verdict], wrong: list[str], tried: Tried) -> Iterator[Verdict]:
    """Yield the runs. Note in `wrong` what is wrong with them, and in `tried` what they have tried."""
    for run in runs:
        if run.findings:
            wrong.append(f"   {name_of(run)}: {sentence(run.findings[0])}")
        tried.add(run)
        yield run


def name_of(run: Verdict) -> str:
    """Return what the run is called."""
    return run.name or "the beginning of the file"


def refuse(why: str) -> int:
    """Say why there is nothing to check."""
    print(f"check-trace: {printable(why)}", file=sys.stderr)
    return NOT_JUDGED


def how_to_see(verdict: Verdict, output: Path | None, which: str) -> list[str]:
    """Write the trace, if it is wanted, and say how to draw the run around what is wrong. `which` names it."""
    if output is None:
        return ["", f"To see {which}, add -o run.trace"]
    trace = trace_of(verdict.kept)
    with output.open("w", encoding="ascii", newline="\n") as file:
        file.write(header_line(trace.header))
        file.writelines(map(record_line, trace.records))
    window, first = "", next(iter(verdict.findings), None)
    if first is not None and None not in (first.earlier.when, first.later.when):
        start = verdict.kept[0].when or 0.0
        times = [(state.when or 0.0) - start for state in (first.earlier, first.later)]
        window = f" --from {max(0.0, min(times) - 0.1):.1f} --to {max(times) + 0.1:.1f}"
    diagram = hint("diagram", output)
    lab = hint("lab", "trace", output, "--open")
    return ["", f"See {which}:", f"   {diagram}{window}", f"   {lab}"]


# Traces of this project's servers


def check_recorded(name: str) -> int:
    """Judge a trace as the simulator judges a running cluster."""
    trace = read_trace(lines_of(open_text(name)) if name == "-" else name)
    if ORIGIN.items() <= trace.header.metadata.items():
        return refuse(f"{name}: this trace is only for drawing a run; check the lines that your servers printed")
    invariants = Invariants(trace.header.servers)
    count = 0
    terms: dict[str, int] = {}
    for number, record in enumerate(trace.records, 2):
        if not isinstance(record, Event):
            continue
        count += 1
        try:
            # A server that has never been in a term has nothing to forget, even if it restarts before it is added.
            if isinstance(record, Restarted) and _starts_as_a_new_server(record) and terms.get(record.server):
                invariants.forget(record.server)  # raises unless the server has been removed
            terms[record.server] = record.state.term
            invariants.observe(record)
        except InvariantViolation as violation:
            evidence = "".join(f"\n   {printable(line)}" for line in violation.evidence)
            print(f"Wrong: {printable(str(violation))}.\n\n   {printable(name)}:{number}{evidence}")
            return BROKEN
    if not count:
        return refuse(f"{name}: this trace has no server events")
    print(f"Nothing is wrong in this run: {count} events of {len(trace.header.servers)} servers.")
    return SOUND


def _starts_as_a_new_server(start: Restarted) -> bool:
    """Return whether a server starts on an empty disk, and waits to be added (§6). A trace has no record of a wipe."""
    return not (start.state.term or start.state.last_log_index or start.start.configuration.servers)
