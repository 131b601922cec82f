"""The lines of the files `term_and_vote` and `server`: one JSON object with a checksum (Fig. 2; §5.1).

    247c436d {"current_term": 1, "voted_for": "n1"}
    b38c9f5d {"format": 3, "cluster": "raft", "id": "n1", "first_servers": ["n1"], "cluster_id": "5f3a90d1c2b47e68"}

A checksum only shows that the disk returns what was written. So these functions also check what kind of value each one
is.
"""

import json
from typing import Any, NamedTuple

from raft_threads.entry_format import BadLine, add_checksum, check_and_strip, is_number
from raft_threads.server.storage.interface import ClusterIdentity


class Owner(NamedTuple):
    """Whose directory this is. `identity` is None if none was saved."""

    format: int
    cluster: str
    server: str
    identity: ClusterIdentity | None = None


def format_object(value: dict[str, Any]) -> bytes:
    """Return the line for `value`."""
    return add_checksum(json.dumps(value).encode("ascii"))


def parse_object(line: bytes) -> dict[str, Any]:
    """Return the JSON object in `line`. Raises BadLine."""
    content = check_and_strip(line)
    try:
        value = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise BadLine(f"this is not JSON: {error}") from error
    if not isinstance(value, dict):
        raise BadLine("this is not a JSON object")
    return value


def whole_number(value: dict[str, Any], key: str, least: int) -> int:
    """Return the number at `key`. Raises BadLine if there is none from `least` on that an entry could have, too."""
    number = value.get(key)
    if type(number) is not int or number < least or not is_number(b"%d" % number):
        raise BadLine(f'"{key}" must be a whole number of at least {least}')
    return number


def text(value: dict[str, Any], key: str) -> str:
    """Return the text at `key`. Raises BadLine if there is none."""
    found = value.get(key)
    if not isinstance(found, str):
        raise BadLine(f'"{key}" must be text')
    return found


def format_term_and_vote(current_term: int, voted_for: str | None) -> bytes:
    """Return the line of `term_and_vote`."""
    return format_object({"current_term": current_term, "voted_for": voted_for})


def parse_term_and_vote(line: bytes) -> tuple[int, str | None]:
    """Return current_term and voted_for. Raises BadLine."""
    value = parse_object(line)
    current_term = whole_number(value, "current_term", least=0)
    if "voted_for" in value and value["voted_for"] is None:
        return current_term, None
    return current_term, text(value, "voted_for")


def format_owner(owner: Owner) -> bytes:
    """Return the line of `server`."""
    value: dict[str, Any] = {"format": owner.format, "cluster": owner.cluster, "id": owner.server}
    if owner.identity is not None:
        value.update(owner.identity._asdict())
    return format_object(value)


def parse_owner(line: bytes) -> Owner:
    """Return what `server` says. Raises BadLine."""
    value = parse_object(line)
    owner = Owner(whole_number(value, "format", least=1), text(value, "cluster"), text(value, "id"))
    if "first_servers" not in value:
        return owner
    first_servers = value["first_servers"]
    if not (isinstance(first_servers, list) and all(isinstance(server, str) for server in first_servers)):
        raise BadLine('"first_servers" must be a list of ids')
    cluster_id = None if value.get("cluster_id") is None else text(value, "cluster_id")
    return owner._replace(identity=ClusterIdentity(tuple(first_servers), cluster_id))
