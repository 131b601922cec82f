"""`raft-threads members, transfer, snapshot`: the commands for operators (§6, §7; Diss. §3.10).

Exit codes as in `client_commands.py`; 3 also means that the cluster refused the change.
"""

import argparse
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from raft_threads.cli.client_commands import DONE, add_command, run_with_client
from raft_threads.cli.cluster_options import (
    add_allow_anyone,
    add_cluster_arguments,
    add_timeout,
    parse_name,
    parse_servers,
)
from raft_threads.cli.commands import Parsed
from raft_threads.server.client.client import Client
from raft_threads.server.network.addresses import refuse_unreachable, split_list
from raft_threads.server.network.client_messages import Change, MembersReply
from raft_threads.server.system.streams import printable

# Timeouts in seconds. A new server may take long to catch up (§6), and so may a large snapshot (§7).
SHORT, LONG = 5.0, 60.0
CHANGES = (
    ("add", "ID=HOST:PORT", "add servers that were started with --join"),
    ("remove", "ID", "remove servers, even if they are down; majorities of the old and new members must be running"),
    ("set", "ID=HOST:PORT", "replace the cluster's servers with these"),
)


def add_operator_commands(commands: Any) -> None:
    """Add the parsers of all commands in this module."""
    add_members(commands)
    purpose = "hand leadership over to server ID"
    handover = add_command(commands, "transfer", transfer, purpose, {})
    handover.add_argument(
        "id",
        metavar="ID",
        nargs="?",
        type=parse_name,
        help="the next leader (default: the most up-to-date server that answers)",
    )
    purpose = "make server ID compact its log now"
    compaction = add_command(commands, "snapshot", snapshot, purpose, {}, LONG)
    compaction.add_argument("id", metavar="ID", nargs="?", help="which server (default: all in --cluster)")
    compaction.set_defaults(complete=complete_snapshot_arguments, run=run_snapshot)


main = Parsed(add_operator_commands)


def add_members(commands: Any) -> None:
    """Add the parser of `members`, and one for each change. Options may come before or after the change."""
    purpose = "show the cluster's servers, or change them"
    parser = commands.add_parser("members", description=f"{purpose.capitalize()}. Without a CHANGE, list them.")
    add_cluster_arguments(parser, required=False)
    add_allow_anyone(parser)
    add_timeout(parser, None, "5; 60 for changes")
    run = partial(run_with_client, members)
    parser.set_defaults(parser=parser, complete=complete_members_arguments, run=run)
    actions = parser.add_subparsers(dest="change", metavar="[CHANGE]")
    for name, metavar, help_text in (("list", "", "print every server as id=host:port"), *CHANGES):
        action = actions.add_parser(name, help=help_text, description=f"{help_text.capitalize()}.")
        # Keep the options that were given before the change.
        add_cluster_arguments(action, required=False, name=argparse.SUPPRESS, key=argparse.SUPPRESS)
        add_allow_anyone(action, argparse.SUPPRESS)
        add_timeout(action, argparse.SUPPRESS, "5; 60 for changes")
        if metavar:
            kind = parse_ids if name == "remove" else parse_members
            action.add_argument(
                "servers", metavar=metavar, nargs="+", type=kind, help="one or more, separated by spaces or commas"
            )


def complete_members_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Set the timeout and the list of servers. Exits with 2 if --cluster is missing."""
    if "cluster" not in arguments:
        parser.error("the following arguments are required: --cluster")
    changes = arguments.change not in (None, "list")
    if arguments.timeout is None:
        arguments.timeout = LONG if changes else SHORT
    arguments.servers = [server for servers in arguments.servers for server in servers] if changes else []


def parse_members(text: str) -> list[str]:
    """Return the servers in `text`, each as `id=host:port`."""
    servers = parse_servers(text)
    try:
        refuse_unreachable(servers)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error
    return [f"{server}={address}" for server, address in servers.items()]


def parse_ids(text: str) -> list[str]:
    """Return the ids in `text`."""
    return [parse_name(part) for part in split_list(text) or [""]]


def members(client: Client, arguments: argparse.Namespace) -> int:
    """Change the cluster's servers if there is a change to make, and print them (§6)."""
    if arguments.change in (None, "list"):
        reply = client.members()
    else:
        if arguments.change != "remove" and sys.stderr.isatty():
            print(f"waiting up to {arguments.timeout:g} s for new servers to start and catch up", file=sys.stderr)
        reply = client.change_members(Change(arguments.change), arguments.servers)
    print("\n".join(member_lines(reply)))
    return DONE


def member_lines(reply: MembersReply) -> list[str]:
    """Return a line for each server: `id=host:port`, and during a change whether it joins or leaves (§6)."""
    new = reply.members if reply.new_members is None else reply.new_members
    joining = [f"{member} (joining)" for member in new if member not in reply.members]
    return [member if member in new else f"{member} (leaving)" for member in reply.members] + joining


def transfer(client: Client, arguments: argparse.Namespace) -> int:
    """Hand leadership over, and print the new leader (Diss. §3.10)."""
    print(printable(client.transfer(arguments.id)))
    return DONE


def complete_snapshot_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Exit with 2 if the server is not in --cluster."""
    if arguments.id is not None and arguments.id not in arguments.cluster:
        parser.error(f"{arguments.id} is not among the servers in --cluster: {', '.join(arguments.cluster)}")


def run_snapshot(arguments: argparse.Namespace) -> int:
    """Make one server, or all of them, compact their logs (§7). Return the highest exit code."""
    servers = list(arguments.cluster) if arguments.id is None else [arguments.id]
    with ThreadPoolExecutor(len(servers)) as pool:
        return max(pool.map(lambda server: run_with_client(partial(snapshot, server=server), arguments), servers))


def snapshot(client: Client, arguments: argparse.Namespace, server: str = "") -> int:
    """Make `server` compact its log, and print its answer."""
    line = printable(f"{server}: {client.take_snapshot(server)}")
    print(f"{line}\n", end="")  # in one write, or another server's thread could print before the newline
    return DONE
