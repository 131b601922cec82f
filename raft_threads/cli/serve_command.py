"""The arguments of `raft-threads serve`."""

import argparse
import re
from dataclasses import replace
from typing import Any

from raft_threads.cli.cluster_options import add_cluster_arguments
from raft_threads.cli.commands import Parsed
from raft_threads.cli.hints import page_in_help
from raft_threads.server.network.addresses import Address, parse_address
from raft_threads.server.options import SERVER_OPTIONS, Options
from raft_threads.timing import Timing

_UNITS = {"": 1, "K": 1024, "M": 1024**2, "G": 1024**3}
_DEFAULT = Timing()
# With other election timeouts, there are as many heartbeats in the shortest one.
_HEARTBEATS = round(_DEFAULT.election_timeout_min / _DEFAULT.heartbeat_interval, 6)
_SHARE = "a third" if _HEARTBEATS == 3 else f"1/{_HEARTBEATS:.3g}"


def add_serve(commands: Any) -> None:
    """Add the parser of `serve`."""
    parser = commands.add_parser("serve", description="Run one server.")
    parser.add_argument("--id", required=True, help="this server's id in --cluster")
    add_cluster_arguments(parser)
    parser.add_argument(
        "--listen",
        metavar="HOST:PORT",
        help="where to listen, e.g. 0.0.0.0 for all addresses of this machine; the host or the port may be left out "
        "(default: this server's address in --cluster); any address but loopback needs --key-file",
    )
    parser.add_argument(
        "--allow-anyone",
        action="store_true",
        help="without --key-file, serve other users and machines, so that anyone who can connect can read and change "
        "all data; and start even if other users can read the files",
    )
    parser.add_argument(
        "--data-dir", required=True, metavar="DIR", help="the directory for this server's term, vote, log and snapshot"
    )
    parser.add_argument(
        "--election-timeout",
        type=parse_range,
        default=(_DEFAULT.election_timeout_min, _DEFAULT.election_timeout_max),
        metavar="MIN-MAX",
        help="the range of random election timeouts, in milliseconds "
        f"(default: {_DEFAULT.election_timeout_min * 1000:g}-{_DEFAULT.election_timeout_max * 1000:g})",
    )
    parser.add_argument(
        "--heartbeat-interval",
        type=parse_milliseconds,
        metavar="MS",
        help=f"milliseconds between a leader's heartbeats (default: {_SHARE} of the shortest election timeout)",
    )
    parser.add_argument(
        "--join",
        action="store_true",
        help="wait to be added to a cluster by `members add`; --cluster then needs only this server",
    )
    parser.add_argument(
        "--snapshot-threshold",
        type=parse_threshold,
        default=Options().snapshot_threshold,
        metavar="BYTES",
        help="compact the log when it reaches this size, e.g. 512K (default: 64M), or at 50,000 entries unless you "
        "allow more than 64M; off: only on request",
    )
    parser.add_argument(
        "--pre-vote",
        action="store_true",
        default=SERVER_OPTIONS.pre_vote,
        help="before an election, ask the other servers whether they would vote for this one (default)",
    )
    parser.add_argument(
        "--no-pre-vote",
        action="store_false",
        dest="pre_vote",
        help="hold elections as in the paper: then a server that can send but not receive can stop the cluster",
    )
    parser.add_argument(
        "--check-quorum",
        action="store_true",
        default=SERVER_OPTIONS.check_quorum,
        help="as leader, step down if no majority answers (default)",
    )
    parser.add_argument(
        "--no-check-quorum",
        action="store_false",
        dest="check_quorum",
        help="keep leading without a majority, as in the paper: then a partly broken network can stop the cluster",
    )
    parser.add_argument(
        "--all-cores",
        action="store_true",
        help=f"let a leader's threads use all cores: usually slower, see {page_in_help('performance.md')}",
    )
    parser.add_argument(
        "--log-level", choices=["debug", "info", "warning", "error"], default="info", help="default: info"
    )
    parser.set_defaults(parser=parser, complete=complete_serve_arguments, run=load_and_serve)


main = Parsed(add_serve)


def load_and_serve(arguments: argparse.Namespace) -> int:
    """Run the server. Loading it takes most of the start, so `--help` and wrong arguments don't wait for that."""
    from raft_threads.server.process.serve import serve

    return serve(arguments)


def complete_serve_arguments(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> None:
    """Check what argparse can't, and make options and timing. Exits with 2 if they are invalid."""
    if arguments.id not in arguments.cluster:
        parser.error(f"--id {arguments.id} is not among the servers in --cluster: {', '.join(arguments.cluster)}")
    if not arguments.data_dir:
        parser.error("--data-dir is empty; name a directory")
    if arguments.listen is not None:
        try:
            arguments.listen = parse_listen(arguments.listen, arguments.cluster[arguments.id])
        except ValueError as error:
            parser.error(f"--listen: {error}")
    arguments.options = replace(
        SERVER_OPTIONS,
        snapshot_threshold=arguments.snapshot_threshold,
        pre_vote=arguments.pre_vote,
        check_quorum=arguments.check_quorum,
    )
    shortest, longest = arguments.election_timeout
    interval = shortest / _HEARTBEATS if arguments.heartbeat_interval is None else arguments.heartbeat_interval
    try:
        arguments.timing = Timing(shortest, longest, interval)
    except ValueError as error:
        parser.error(str(error))


def parse_listen(text: str, own: Address) -> Address:
    """Return the address in `text`: `host:port`, only a host, or only a port. `own` has the other part."""
    if re.fullmatch("[0-9]{1,5}", text):
        text = str(own._replace(port=int(text)))
    elif text.count(":") != 1 and "]:" not in text:
        text = str(Address(text.strip("[]"), own.port))
    return parse_address(text)


def parse_threshold(text: str) -> int | None:
    """Return the bytes in a size like 512K or 64M; None for `off`."""
    if text == "off":
        return None
    match = re.fullmatch("([0-9]{1,12})([KMG]?)", text, re.IGNORECASE)
    if match is None or int(match[1]) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of bytes; write it like 512K or 64M, or off")
    return int(match[1]) * _UNITS[match[2].upper()]


def parse_milliseconds(text: str) -> float:
    """Return seconds for a number of milliseconds."""
    try:
        return float(text) / 1000
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of milliseconds") from error


def parse_range(text: str) -> Any:
    """Return both ends of a range in milliseconds, like `150-300`, in seconds."""
    shortest, dash, longest = text.partition("-")
    if not dash:
        raise argparse.ArgumentTypeError(f"{text!r} is not a range of milliseconds; write it like 150-300")
    return parse_milliseconds(shortest), parse_milliseconds(longest)
