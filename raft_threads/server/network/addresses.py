"""The servers' addresses, written like `n1=127.0.0.1:3300,n2=[::1]:3301`."""

import re
from collections.abc import Mapping
from typing import NamedTuple


class Address(NamedTuple):
    """A host name or IP address, and a TCP port. `str()` returns text like `[::1]:3300`."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_everywhere(self) -> bool:
        """Whether this means all addresses of a machine, like 0.0.0.0. Only a server can use it, for its own port."""
        return re.fullmatch("[0:.]+", self.host) is not None


_ADDRESS = re.compile(r"(?:\[(?P<bracketed>[^\]]+)\]|(?P<plain>[^\[\]:]+)):(?P<port>[0-9]{1,5})")
# The longest name in a message or a configuration (docs/wire-format.md).
_LONGEST_ADDRESS = 255
_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")


def parse_address(text: str) -> Address:
    """Return the address in `text`, `host:port` or `[ipv6]:port`. Raises ValueError if it is neither."""
    match = _ADDRESS.fullmatch(text)
    if match is None or not 0 < int(match["port"]) < 65536:
        raise ValueError(f"{text!r} is not an address; write host:port, or [host]:port for IPv6")
    if len(text) > _LONGEST_ADDRESS or not text.isprintable():
        raise ValueError(f"an address has at most {_LONGEST_ADDRESS} printable characters, unlike {text[:30]!r}...")
    return Address(match["bracketed"] or match["plain"], int(match["port"]))


def parse_cluster(text: str) -> dict[str, Address]:
    """Return the servers in `text`, `id=host:port` separated by commas, in that order.

    Raises ValueError if it is malformed, or has the same id or address twice.
    """
    cluster: dict[str, Address] = {}
    for part in split_list(text) or [""]:
        server, equals, address = part.partition("=")
        if not equals or not _ID.fullmatch(server):
            raise ValueError(f"{part!r} is not a server; write id=host:port, with commas between servers")
        if server in cluster:
            raise ValueError(f"server {server} is named twice")
        cluster[server] = parse_address(address)
        if len(set(cluster.values())) < len(cluster):
            raise ValueError(f"address {address} is given to two servers")
    if len(cluster) > 1:  # a single server needs no address for others
        refuse_unreachable(cluster)
    return cluster


def split_list(text: str) -> list[str]:
    """Return the parts of `text` between commas, as people write lists.

    There may be commas at the end, blanks anywhere, and semicolons or line ends instead of commas.
    """
    without_blanks_inside = re.sub(r"\s*([=:])\s*", r"\1", text)
    return [part for part in re.split(r"[\s,;]+", without_blanks_inside) if part]


def refuse_unreachable(cluster: Mapping[str, Address]) -> None:
    """Raise ValueError if an address in `cluster` only means all addresses of a machine, like 0.0.0.0."""
    for server, address in cluster.items():
        if address.is_everywhere:
            raise ValueError(
                f"{server}={address} means all addresses of a machine; write one that the other servers can connect "
                "to, and start the server itself with --listen"
            )


def format_cluster(cluster: dict[str, Address]) -> str:
    """Return `cluster` as `parse_cluster` reads it."""
    return ",".join(f"{server}={address}" for server, address in cluster.items())
