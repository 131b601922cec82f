"""`raft-threads put, get, delete, append, cas, increment, status`: the commands for clients (§8).

Each function returns an exit code: 0 done; 1 the answer is no (no such key, another value, no server answers); 3 not
executed; 4 may or may not have been executed. argparse itself exits with 2.
"""

import argparse
import json
import shutil
import sys
from collections.abc import Callable
from functools import partial
from typing import Any

from raft_threads.cli.cluster_options import add_allow_anyone, add_cluster_arguments, add_timeout
from raft_threads.cli.commands import Parsed
from raft_threads.server.client.client import Client, RefusedByStore
from raft_threads.server.client.cluster_status import NEEDS_A_LEADER
from raft_threads.server.client.leader_requests import how_many_answered
from raft_threads.server.client.one_cluster import other_clusters
from raft_threads.server.client.server_reports import ServerReport
from raft_threads.server.network.client_messages import NotExecuted, OutcomeUnknown
from raft_threads.server.storage.interface import REJOIN
from raft_threads.server.system.running_time import CLOCK, RUNNING_TIME
from raft_threads.server.system.signals import interruptible
from raft_threads.server.system.streams import aligned, printable
from raft_threads.state_machine import OPERATIONS
from raft_threads.store_format import MAX_COUNTER

DONE, NO, NOT_EXECUTED, UNKNOWN = 0, 1, 3, 4

Run = Callable[[Client, argparse.Namespace], int]


def add_client_commands(commands: Any) -> None:
    """Add the parsers of all commands in this module."""
    parsers = {}
    for name, operation in OPERATIONS.items():
        run = {"get": get, "delete": delete, "cas": cas, "increment": increment}.get(name, execute)
        texts = operation.fields if run is execute else {}
        parsers[name] = add_command(commands, name, run, operation.purpose, {"key": "the key, any text", **texts})
    swap = parsers["cas"]
    swap.usage = "%(prog)s --cluster SERVERS KEY EXPECTED NEW\n       %(prog)s --cluster SERVERS --absent KEY NEW"
    swap.add_argument("values", metavar="[EXPECTED] NEW", nargs="+", help="the expected value, and the new one")
    swap.add_argument("--absent", action="store_true", help="set KEY only if it is absent; give only NEW")
    swap.set_defaults(complete=complete_cas_arguments)
    explanation = OPERATIONS["increment"].fields["by"]
    parsers["increment"].add_argument("by", metavar="BY", nargs="?", type=parse_amount, default=1, help=explanation)
    show = add_command(commands, "status", status, "show the state of every server", {})
    show.add_argument("--wide", action="store_true", help="print all columns, even if the terminal is too narrow")
    show.add_argument("--json", action="store_true", help="print a list of JSON objects instead of a table")


main = Parsed(add_client_commands)


def add_command(
    commands: Any, name: str, run: Run, purpose: str, positionals: dict[str, str], timeout: float = 5.0
) -> Any:
    """Add the parser of a command, with its positional arguments; return it. `run` executes the command."""
    parser = commands.add_parser(name, description=f"{purpose[0].upper()}{purpose[1:]}.")
    add_cluster_arguments(parser)
    add_allow_anyone(parser)
    add_timeout(parser, timeout, f"{timeout:g}")
    for positional, explanation in positionals.items():
        parser.add_argument(positional, metavar=positional.upper(), help=explanation)
    parser.set_defaults(parser=parser, complete=lambda parser, arguments: None, run=partial(run_with_client, run))
    return parser


def run_with_client(run: Run, arguments: argparse.Namespace) -> int:
    """Call `run` with a client of the cluster in `arguments`; return the exit code. Errors are one line."""
    client = Client(
        arguments.cluster,
        cluster_name=arguments.cluster_name,
        key=arguments.key_file,
        allow_anyone=arguments.allow_anyone,
        timeout=arguments.timeout,
        runtime=RUNNING_TIME,
    )
    with CLOCK.watching(), client:
        try:
            return interruptible(partial(run, client, arguments))
        except OutcomeUnknown as error:
            return complain(arguments, f"may or may not have been executed: {error}", UNKNOWN)
        except RefusedByStore as error:
            return complain(arguments, str(error), NO)
        except NotExecuted as error:
            return complain(arguments, f"not executed: {error}", NOT_EXECUTED)
        except ValueError as error:
            return complain(arguments, str(error), NOT_EXECUTED)


def complain(arguments: argparse.Namespace, text: str, exit_code: int) -> int:
    """Write one line to standard error, and return the exit code."""
    line = f"raft-threads {arguments.command}: {printable(text)}"
    print(f"{line}\n", end="", file=sys.stderr)  # in one write, because `snapshot` calls this in several threads
    return exit_code


def execute(client: Client, arguments: argparse.Namespace) -> int:
    """Call the client's method with the name of the command, for an operation whose answer is only that it is done."""
    texts = [getattr(arguments, name) for name in OPERATIONS[arguments.command].fields]
    getattr(client, arguments.command)(arguments.key, *texts)
    print("ok")
    return DONE


def get(client: Client, arguments: argparse.Namespace) -> int:
    """Print a key's value, and nothing else."""
    value = client.get(arguments.key)
    if value is None:
        return complain(arguments, f"no such key: {arguments.key}", NO)
    # On a terminal, don't print control characters from a value.
    print("\n".join(map(printable, value.split("\n"))) if sys.stdout.isatty() else value)
    return DONE


def delete(client: Client, arguments: argparse.Namespace) -> int:
    """Remove a key."""
    if not client.delete(arguments.key):
        return complain(arguments, f"no such key: {arguments.key}", NO)
    print("ok")
    return DONE


def cas(client: Client, arguments: argparse.Namespace) -> int:
    """Replace a key's value if it is the expected one."""
    if not client.cas(arguments.key, arguments.expected, arguments.new):
        finding = "exists" if arguments.expected is None else f"does not hold {arguments.expected!r}"
        return complain(arguments, f"nothing changed: {arguments.key} {finding}", NO)
    print("ok")
    return DONE


def complete_cas_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Set `expected` and `new`. Exits with 2 if there are too many values, or too few."""
    if len(arguments.values) != (1 if arguments.absent else 2):
        parser.error("cas takes KEY EXPECTED NEW, or --absent KEY NEW")
    arguments.expected = None if arguments.absent else arguments.values[0]
    arguments.new = arguments.values[-1]


def increment(client: Client, arguments: argparse.Namespace) -> int:
    """Add to a key's value, and print the sum."""
    print(client.increment(arguments.key, arguments.by))
    return DONE


def parse_amount(text: str) -> int:
    """Return `text` as a whole number that fits into a counter."""
    try:
        amount = int(text) if len(text) <= 20 else MAX_COUNTER + 1
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number") from error
    if abs(amount) > MAX_COUNTER:
        raise argparse.ArgumentTypeError(f"{text[:30]} is too large for a counter")
    return amount


def status(client: Client, arguments: argparse.Namespace) -> int:
    """Print the state of every server, as a table or as JSON."""
    reports, notes = client.status_and_notes()
    if arguments.json:
        print(json.dumps([report.values() for report in reports], indent=2))
        print("".join(f"{mistake}\n" for mistake in other_clusters(reports)), end="", file=sys.stderr)
    else:
        print("\n".join(table(reports, arguments.wide or has_room_for(table(reports)[: len(reports) + 1]))))
    answers = [report.status for report in reports if report.status]
    lacks_leader = not any(answer.role == "leader" for answer in answers)
    # A server that waits to be added need not be why there is no leader. Other notes name a more definite cause.
    knows_cause = any(not note.endswith(NEEDS_A_LEADER) for note in notes)
    if answers and lacks_leader and not knows_cause and not arguments.json:
        notes = [*notes, how_many_answered(len(answers), len(reports))]
    for note in notes:
        print(printable(note), file=sys.stderr)
    return DONE if answers else NO


def has_room_for(lines: list[str]) -> bool:
    """Return whether `lines` fit the output. Only a terminal has a width: scripts rely on getting every column."""
    return not sys.stdout.isatty() or max(map(len, lines)) <= shutil.get_terminal_size().columns


def table(reports: list[ServerReport], wide: bool = True) -> list[str]:
    """Return the lines of the status table. Unless it is `wide`, it lacks the columns for the log and the snapshot."""
    header = ["id", "address", "role", "term", "leader", "commit_index", "last_applied"]
    if wide:
        header += ["last_log_index", "snapshot_index", "snapshot_bytes", "log_bytes"]
    rows = [header]
    for report in reports:
        values = report.values()
        values["role"] = values["role"] or "unreachable"
        rows.append(["-" if values[name] is None else printable(str(values[name])) for name in header])
    return (
        aligned(rows)
        + other_clusters(reports)
        + [
            f"{name} has lost entries from its disk: {REJOIN}"
            for report in reports
            for name in report.values()["lost_entries"] or ()
        ]
    )
