"""Checks what a program passes to `Client` and `RaftServer`, so that a slip fails at once, and names the argument."""

import os
from collections.abc import Mapping
from numbers import Real

from raft_threads.entry_format import check_size
from raft_threads.server.network.addresses import Address

# Locks reject very long timeouts. These 40 days are within their limit on every system, but not within that of Windows'
# sockets, which is 24.8 days.
LONGEST_LOCK_WAIT = 40 * 24 * 3600.0


def checked_bytes(name: str, value: object) -> bytes:
    """Return the command or query `value` as bytes that can't change. Raises TypeError, or ValueError if too large."""
    if not isinstance(value, (bytes, bytearray, memoryview)):
        advice = "; write b'...' or call .encode()" if isinstance(value, str) else ""
        raise TypeError(f"{name} must be bytes, not {type(value).__name__}{advice}")
    content = value if type(value) is bytes else bytes(value)
    check_size(content)
    return content


def checked_timeout(timeout: float) -> float:
    """Return `timeout`, or the longest one for `math.inf`. Raises TypeError if it is not a number."""
    if not isinstance(timeout, (float, Real)) or timeout != timeout:
        raise TypeError(f"timeout must be a number of seconds, not {timeout!r}; math.inf waits as long as it takes")
    return min(timeout, LONGEST_LOCK_WAIT)


def check_key(key: object) -> None:
    """Raise TypeError if `key` is the name of a key file. That would fail only at the first connection."""
    if isinstance(key, (str, bytes, os.PathLike)):
        raise TypeError("key must be a ClusterKey, not a path; pass raft_threads.ClusterKey(path)")


def checked_servers(name: str, servers: Mapping[str, Address]) -> dict[str, Address]:
    """Return a copy of `servers`. Raises TypeError if `parse_cluster` would not return such a thing."""
    advice = 'as parse_cluster("n1=host:4001,...") does'
    try:
        copy = dict(servers)
    except (TypeError, ValueError) as error:
        raise TypeError(f"{name} must map ids to addresses, {advice}; it is a {type(servers).__name__}") from error
    for server, address in copy.items():
        if not (isinstance(server, str) and isinstance(address, tuple) and len(address) == 2):
            raise TypeError(f"{name} must map ids to addresses, {advice}; it has {server!r}: {address!r}")
    return {server: Address(*address) for server, address in copy.items()}
