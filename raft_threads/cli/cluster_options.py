"""Arguments that many commands have: the cluster, its name, its key file, a timeout."""

from __future__ import annotations

import argparse
import os
from contextlib import suppress
from typing import Any, Optional, Union

from raft_threads.cli.hints import page_in_help
from raft_threads.server.network.addresses import Address, parse_cluster
from raft_threads.server.network.keys import ClusterKey

EXAMPLE_CLUSTER = "n1=127.0.0.1:3300,n2=127.0.0.1:3301,n3=127.0.0.1:3302"


def add_cluster_arguments(parser: Any, required: bool = True, name: str = "raft", key: Optional[str] = None) -> None:
    """Add `--cluster`, `--cluster-name` and `--key-file`. `name` and `key` are the defaults of the latter two."""
    parser.add_argument(
        "--cluster",
        required=required,
        default=None if required else argparse.SUPPRESS,
        type=parse_servers,
        metavar="SERVERS",
        help=f"all servers as id=host:port, e.g. {EXAMPLE_CLUSTER}; IPv6 as n1=[::1]:3300",
    )
    parser.add_argument(
        "--cluster-name",
        default=name,
        type=parse_name,
        metavar="NAME",
        help="the cluster's name; servers and clients with another name are rejected (default: raft)",
    )
    parser.add_argument(
        "--key-file",
        default=key,
        type=parse_key,
        metavar="FILE",
        help=f"the cluster's key file; only programs with the same file can connect ({page_in_help('production.md')})",
    )


def add_timeout(parser: Any, default: Union[float, str, None] = 5.0, shown: str = "5") -> None:
    """Add `--timeout`; the help shows the default as `shown`."""
    parser.add_argument(
        "--timeout",
        type=parse_seconds,
        default=default,
        metavar="S",
        help=f"give up after S seconds (default: {shown})",
    )


def parse_servers(text: str) -> dict[str, Address]:
    """Call `parse_cluster`, and turn its error into one that argparse shows."""
    try:
        return parse_cluster(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def parse_key(path: str) -> ClusterKey:
    """Return the key in the file `path`."""
    try:
        import ssl  # only here: encryption is an option, and some Pythons lack it
    except ImportError as error:
        raise argparse.ArgumentTypeError(
            "this Python has no ssl module; use one that was built with OpenSSL"
        ) from error
    try:
        return ClusterKey(path)
    except OSError as error:
        code = getattr(error, "reason", None)  # OpenSSL has none for a key or a certificate that it can't read at all
        if code:
            reason = f"OpenSSL rejects it ({code}); the key must belong to the first certificate, and be long enough"
        elif _has_encrypted_key_and_certificate(path):  # after a prompt, any failure is "Invalid argument"
            reason = (
                "its key needs a passphrase; either that was wrong or could not be asked for, or the key does not "
                "belong to the first certificate"
            )
        elif isinstance(error, ssl.SSLError):
            reason = "it does not contain a key and a certificate"
        else:
            reason = str(error.strerror)
        raise argparse.ArgumentTypeError(f"{path}: {reason}") from error


def _has_encrypted_key_and_certificate(path: str) -> bool:
    """Return whether the file has a key with a passphrase, and a certificate. Python's error doesn't say so."""
    text = b""
    if os.path.isfile(path):  # opening a pipe again could block
        with suppress(OSError), open(path, "rb") as file:
            text = file.read(1_000_000)  # a key file has a few kB, but a wrong file may be huge
    return b"ENCRYPTED" in text and b"CERTIFICATE-----" in text


def parse_name(text: str) -> str:
    """Return `text` if it is a valid name (docs/wire-format.md)."""
    if not (0 < len(text) <= 255 and text.isprintable()):
        raise argparse.ArgumentTypeError("a name must have 1 to 255 printable characters")
    return text


def parse_seconds(text: str) -> float:
    """Return a positive number of seconds, an hour at most."""
    try:
        seconds = float(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds") from error
    if not 0 < seconds <= 3600:
        raise argparse.ArgumentTypeError("the timeout must be positive, and at most an hour")
    return seconds
