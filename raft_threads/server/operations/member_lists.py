"""The commands `members add`, `remove` and `set`: which servers the cluster will have (§6).

The functions check the request before the change begins. They raise NotExecuted with one line that says what is wrong.
"""

from collections.abc import Iterable

from raft_threads.configuration import MAX_SERVERS, Configuration, Member, Members
from raft_threads.server.network.addresses import parse_address, parse_cluster, refuse_unreachable
from raft_threads.server.network.client_messages import Change, ChangeMembers, NotExecuted

CHANGE_UNDER_WAY = "another membership change is in progress; wait until it is complete"


def new_members(request: ChangeMembers, configuration: Configuration) -> Members:
    """Return the servers that the cluster will have after `request`. It has those of `configuration` now."""
    if configuration.is_joint:
        raise NotExecuted(CHANGE_UNDER_WAY)
    if not request.members:
        raise NotExecuted("name at least one server")
    if request.change is Change.REMOVE:
        return without(configuration.members, request.members)
    named = parse_members(request.members)
    return named if request.change is Change.SET else with_added(configuration.members, named)


def parse_members(texts: Iterable[str]) -> Members:
    """Return the servers in `texts`, each `id=host:port`."""
    try:
        addresses = parse_cluster(",".join(texts))
        refuse_unreachable(addresses)
    except ValueError as error:
        raise NotExecuted(str(error)) from error
    return tuple(Member(server, str(address)) for server, address in addresses.items())


def with_added(present: Members, added: Members) -> Members:
    """Return `present` and `added` servers."""
    for member in present:
        if member.address and parse_address(member.address).is_everywhere:
            raise NotExecuted(
                f"other servers can't connect to {member.id} at {member.address}",
                advice=f"first give it an address of its own: restart it with {member.id}=HOST:PORT in --cluster, and "
                f"with --listen {member.address}; if another server leads then, use `transfer {member.id}`",
            )
    for member in added:
        if member.id in {each.id for each in present}:
            raise NotExecuted(f"server {member.id} is already in the cluster")
        if member.address in {each.address for each in present}:
            raise NotExecuted(f"the cluster already has a server at {member.address}")
    if len(present) + len(added) > MAX_SERVERS:
        raise NotExecuted(f"a cluster can have at most {MAX_SERVERS} servers")
    return (*present, *added)


def without(present: Members, removed: Iterable[str]) -> Members:
    """Return the `present` servers without those that are `removed`, by id."""
    gone: set[str] = set()
    for name in removed:
        if name in gone:
            raise NotExecuted(f"server {name} is named twice")
        gone.add(name)
    unknown = sorted(gone - {member.id for member in present})
    if unknown:
        servers = ", ".join(member.id for member in present)
        raise NotExecuted(f"server {unknown[0]} is not in the cluster, which has {servers}")
    left = tuple(member for member in present if member.id not in gone)
    if not left:
        raise NotExecuted("a cluster needs at least one server; the last one cannot be removed")
    return left


def format_members(members: Members) -> tuple[str, ...]:
    """Return each server as `id=host:port`, or as its id alone if it needs no address."""
    return tuple(f"{member.id}={member.address}" if member.address else member.id for member in members)
