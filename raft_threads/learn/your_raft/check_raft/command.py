"""`raft-threads check-raft PROGRAM`: run a Raft in a bad network, and name the rule that it breaks."""

import argparse
import os
import sys
import tempfile
from pathlib import Path

from raft_threads.cli.hints import for_this_place, hint, page, prog, this_python
from raft_threads.cli.paths import user_path
from raft_threads.learn.checks.exit_codes import exit_code_of
from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.faults import Faults
from raft_threads.learn.your_raft.check_raft.protocol import FROM_N0, may_expect_n0
from raft_threads.learn.your_raft.check_raft.report import Result
from raft_threads.learn.your_raft.check_raft.run_log import Record
from raft_threads.learn.your_raft.check_raft.server_process import NotJudged
from raft_threads.learn.your_raft.check_trace_command import BROKEN, NOT_JUDGED, SOUND
from raft_threads.learn.your_raft.read_printed_lines import BadLines
from raft_threads.learn.your_raft.report_broken_rule import points
from raft_threads.server.system.platforms import to_type
from raft_threads.server.system.running_time import CLOCK
from raft_threads.server.system.signals import interrupted_once
from raft_threads.server.system.streams import complaint_about

LONGEST_RUN = 120
# Of two servers, none can be disconnected without stopping the other.
SIZES = (1, 3, 4, 5, 6, 7)
OUR_OPTIONS = ("--servers", "--from-n0", "--time", "--kill", "-o")
# A server may print one step in two lines. So a mistake ends the run only when it is so many seconds old.
SETTLED = 0.2
PURPOSE = """\
Run your own Raft, in any language, on an unreliable network: which rule of
Figure 2 does it break? It speaks Maelstrom's protocol: docs/your-own-raft.md"""
EXAMPLES = """\
A script, and a compiled program:
  {check_raft} {example}
  {check_raft} --servers 5 --kill ./my-raft

Exit codes: 0 nothing is wrong in this run; 1 something is; 2 wrong arguments,
or the program could not be checked."""


def main(argv: list[str]) -> int:
    """Run the program until something is wrong, or to the end. Print the result, and return the exit code."""
    arguments = parse(argv)
    return exit_code_of("check-raft", lambda: run_program(arguments))


def run_program(arguments: argparse.Namespace) -> int:
    """Check the program that `arguments` name."""
    try:
        arguments.output.mkdir(parents=True, exist_ok=True)
        log = (arguments.output / "run.log").open("w", encoding="utf-8", errors="replace", newline="\n")
        with interrupted_once(), log, tempfile.TemporaryDirectory(prefix="check-raft-") as disks:
            record = Record(server_names(arguments), log)
            with record.clock.watching(), CLOCK.watching():
                return check(Cluster(arguments.program, Path(disks), record), arguments)
    except (BadLines, OSError) as error:
        print(f"check-raft: {complaint_about(error) if isinstance(error, OSError) else error}", file=sys.stderr)
        return NOT_JUDGED


def parse(argv: list[str]) -> argparse.Namespace:
    """Return the arguments, or exit with what is wrong with them."""
    usage = "%(prog)s [OPTIONS] PROGRAM [ITS ARGUMENTS]"
    example = to_type([this_python(), page("my_raft.py")])
    purpose, examples = for_this_place(PURPOSE), EXAMPLES.format(check_raft=hint("check-raft"), example=example)
    parser = argparse.ArgumentParser(
        prog("check-raft"), usage, purpose, examples, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--servers", type=int, default=3, choices=SIZES, metavar="N", help="1 server, or 3 to 7 (default: 3)")
    add("--from-n0", action="store_true", help="name the servers n0, n1, ... as Maelstrom does, not n1, n2, ...")
    add("--time", type=float, metavar="S", help="start new faults for S seconds (default: until each has run)")
    add("--kill", action="store_true", help="kill servers, too: they must save their state in $RAFT_FOLDER")
    add(
        "-o",
        "--output",
        type=user_path,
        default="raft-run",
        metavar="FOLDER",
        help="where to save the run (default: raft-run)",
    )
    add("program", nargs=argparse.REMAINDER, help=argparse.SUPPRESS)
    arguments = parser.parse_args(argv)
    if arguments.program[:1] == ["--"]:
        del arguments.program[0]
    elif late := [word for word in arguments.program if word.split("=")[0] in OUR_OPTIONS]:
        parser.error(f"put {late[0]} before the program; if it is the program's own option, put -- before the program")
    if not arguments.program:
        parser.error(f"name the program to run, such as ./my-raft, or {example}")
    arguments.program[0] = os.path.expanduser(arguments.program[0])
    if arguments.time is not None and not 0 <= arguments.time <= LONGEST_RUN:
        parser.error(f"--time must be 0 to {LONGEST_RUN} seconds, not {arguments.time:g}; to test longer, run it again")
    return arguments


def server_names(arguments: argparse.Namespace) -> list[str]:
    """Return the names of the servers."""
    first = 0 if arguments.from_n0 else 1
    return [f"n{first + number}" for number in range(arguments.servers)]


class MistakeFound(Exception):
    """Ends the run."""


def watch(cluster: Cluster) -> None:
    """Judge the run so far, again and again. The network waits meanwhile, so use a tenth of the time at most."""
    begun = cluster.record.now()
    if Result(cluster, timeout=0.2).wrong_since < begun - SETTLED:
        raise MistakeFound
    cluster.after(max(SETTLED, 10 * (cluster.record.now() - begun)), watch, cluster)


def check(cluster: Cluster, arguments: argparse.Namespace) -> int:
    """Harm the cluster, end its processes, and report."""
    faults, problem, at_the_start = Faults(cluster, arguments.kill), "", None
    try:
        faults.begin()
        at_the_start = "\n".join(cluster.record.exceptions.lines())
        watch(cluster)
        faults.run(arguments.time)
    except (MistakeFound, NotJudged) as reason:
        problem = str(reason)
    finally:
        ended = cluster.record.now()
        cluster.kill(cluster.running)
    result = Result(cluster, timeout=30.0)
    trace = result.save(arguments.output, ended)
    if result.answers.undecided and not result.mistake:
        problem = problem or "it takes too long to check the clients' answers; run it again"
    if not result.mistake:
        problem = problem or result.needs_first_index
    exceptions = list(points("The first exception of each server:", cluster.record.exceptions.lines()))
    advice = [f"\n{FROM_N0}"] * may_expect_n0(cluster.names, "\n".join([problem, *exceptions]), at_the_start)
    if result.mistake or not problem:
        print("\n".join([*result.text(faults), *([] if problem else exceptions + advice)]))
    if result.mistake or len(cluster.record.shown) > len(cluster.names) or not problem:
        lab = hint("lab", "trace", trace, "--open")
        print(f"\n{cluster.record.log.name} has all messages. See the run:\n   {lab}", flush=True)
    if problem:
        print("\n".join([f"check-raft: {problem}", *exceptions, *advice]), file=sys.stderr)
    return BROKEN if result.mistake else NOT_JUDGED if problem else SOUND
