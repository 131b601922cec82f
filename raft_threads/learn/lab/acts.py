"""What a reader can do to a cluster: each act is a name and arguments, and never waits (§5.5, §6, §7, §8).

Links store acts, so what an act does to the cluster never changes. Whatever is new gets an act of its own, and
the act that it replaces moves to earlier_links.py.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Protocol

from raft_threads import membership, state_machine
from raft_threads.learn.checks.properties import PERSISTENCE
from raft_threads.learn.lab.clients import PATIENCE, start_client
from raft_threads.learn.lab.losses import tell_of_loss
from raft_threads.learn.lab.moments import Moments
from raft_threads.learn.lab.partitions import cut_links, place_beside_its_leader
from raft_threads.learn.lab.settings import MOST_SERVERS, BadQuestion
from raft_threads.learn.lab.standings import MEMBER, NOT_ADDED, OUTSIDE, REMOVED
from raft_threads.learn.lab.words import Words
from raft_threads.learn.simulation.cluster import SimulatedCluster, address_of
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.messages import REPLY_TO
from raft_threads.server.events.environment import links_between
from raft_threads.server.events.sentences import listed
from raft_threads.server.network.client_messages import (
    Change,
    ChangeMembers,
    Command,
    Query,
    TakeSnapshot,
    TransferLeadership,
)
from raft_threads.server.storage.interface import StorageError
from raft_threads.state import Role

# A message takes long enough to be seen, and not too long for elections (§5.6). In the slow network it does.
WEATHER = Weather(10 * MILLISECOND, 15 * MILLISECOND)
SLOW_WEATHER = Weather(40 * MILLISECOND, 60 * MILLISECOND)
IS_NOT_NEEDED = "It is not a member, so the cluster does not need it."


class Run(Protocol):
    """What an act changes: `run.py` has the run itself."""

    cluster: SimulatedCluster
    moments: Moments
    client_numbers: Iterator[int]
    first_to_leave: Callable[[Sequence[str]], str]


def perform(run: Run, acts: Mapping[str, Callable[..., None]], name: Any, *arguments: Any) -> None:
    """Do the one of `acts` that a reader has clicked. Raises BadQuestion."""
    if name not in acts:
        raise BadQuestion(f"there is no act {name!r}; there are {', '.join(acts)}")
    try:
        acts[name](run, *arguments)
    except (TypeError, ValueError) as error:
        raise BadQuestion(f"{name}: {error}") from error


def present(run: Run) -> list[str]:
    """Return the servers in the picture, up or down."""
    return [server for server in run.cluster.servers if server not in run.moments.gone]


def known(run: Run, servers: Iterable[Any]) -> list[str]:
    """Return `servers` if they are. Raises BadQuestion."""
    names = list(servers)
    for name in names:
        if name not in present(run):
            raise BadQuestion(f"there is no server {name!r}; there are {', '.join(present(run))}")
    return names


# Servers


def crash(run: Run, *servers: str) -> None:
    """Crash servers that run."""
    for server in known(run, servers):
        if server in run.cluster.running:
            run.cluster.crash(server)


def restart(run: Run, *servers: str) -> None:
    """Start servers that are down."""
    for server in known(run, servers):
        if server not in run.cluster.running:
            try:
                run.cluster.restart(server)
            except StorageError as error:
                tell_of_loss(run.moments, PERSISTENCE, f"{server} cannot start: {error}")


def timeout(run: Run, *servers: str) -> None:
    """Have servers start an election as in a transfer: without Pre-Vote, and even if the others hear from a leader."""
    for server in known(run, servers):
        if why := _why_no_timeout(run.cluster, server):
            run.moments.explain_act(Words("can't time out", why, "", 2), s=server)
        if server in run.cluster.running:
            run.moments.is_forcing_an_election = True
            run.cluster.node(server).expire_election_timer()
            run.moments.is_forcing_an_election = False


def _why_no_timeout(cluster: SimulatedCluster, server: str) -> str:
    """Return why `server` starts no election; nothing if it does."""
    if server not in cluster.running:
        return "It is down, so it has no election timer."
    state = cluster.state(server)
    if membership.may_start_election(state):
        return ""
    if state.role is Role.LEADER:
        return "A leader has no election timer, because it waits for no heartbeats. Let a follower time out instead."
    return "Its own configuration doesn't include it, so it starts no elections."


# The network


def cut_off(run: Run, *servers: str) -> None:
    """Cut the links between these servers and all others."""
    group = known(run, servers)
    cut(run, *links_between([group, set(present(run)) - set(group)]))


def cut(run: Run, *links: Sequence[str]) -> None:
    """Cut links, each a sender and a receiver. Messages on their way there are lost."""
    cut_links(run.cluster, {(sender, receiver) for sender, receiver in (known(run, link) for link in links)})


def heal(run: Run) -> None:
    """Repair all links."""
    if not run.moments.cut:
        run.moments.explain_act(Words("There is no partition to heal", "All servers can reach each other.", "", 2))
    run.cluster.heal()


def lose(run: Run, number: int) -> None:
    """Lose a message on its way, also one that waits."""
    if all(flight.number != number for flight in run.cluster.network.under_way()):
        run.cluster.network.pause(number)
    for flight in [flight for flight in run.cluster.network.under_way() if flight.number == number]:
        is_answer = type(flight.message) in REPLY_TO.values()
        asks = flight.receiver if is_answer else flight.sender
        why = (
            f"It was on its way from {flight.sender} to {flight.receiver}. {asks} gets no reply. "
            "A server asks again if it still needs one."
        )
        run.moments.tell(Words("You drop a message", why, "F2.Leaders.3", 2))
        run.cluster.network.lose(number)


def hold(run: Run, number: int) -> None:
    """Stop a message on its way, or let it go on."""
    run.cluster.network.pause(number)


def slow(run: Run) -> None:
    """Have messages take four times as long, or as long as before."""
    network = run.cluster.network
    network.weather = SLOW_WEATHER if network.weather is not SLOW_WEATHER else WEATHER
    is_slow = network.weather is SLOW_WEATHER
    why = "Elections work only if a message takes much less time than an election timeout."
    run.moments.tell(Words(f"The network becomes {'slow' if is_slow else 'fast'}", why, "", 2), slow=is_slow)


def pre_vote(run: Run) -> None:
    """Have servers ask for pre-votes before they start an election, or no longer (Diss. §9.6)."""
    cluster = run.cluster
    cluster.options = replace(cluster.options, pre_vote=not cluster.options.pre_vote)
    for boot in cluster.running.values():
        boot.node.monitor.options = cluster.options
    is_on = cluster.options.pre_vote
    why = "A server first asks whether it would win. So a server that was disconnected does not depose the leader."
    run.moments.tell(Words(f"The servers {'use' if is_on else 'no longer use'} Pre-Vote", why, "", 2), pre_vote=is_on)


# Clients and operators


def put(run: Run, key: str, value: str, server: str) -> None:
    """Have a client ask `server` to set a key."""
    ask(run, f"{key}={value}", server, Command(state_machine.put_command(key, value), PATIENCE))


def get(run: Run, key: str, server: str) -> None:
    """Have a client ask `server` for a value, which is not written to the log (§8)."""
    ask(run, f"read {key}", server, Query(state_machine.get_command(key), PATIENCE))


def snapshot(run: Run, *servers: str) -> None:
    """Have servers compact their logs (§7)."""
    for server in servers:
        ask(run, f"snapshot of {server}", server, TakeSnapshot(PATIENCE))


def transfer(run: Run, target: str, leader: str) -> None:
    """Have the leader hand over to `target` (Diss. §3.10)."""
    ask(run, f"hand over to {target}", leader, TransferLeadership(known(run, [target])[0], PATIENCE))


def join(run: Run, leader: str) -> None:
    """Start another server on the leader's side of all walls, and have the leader add it to the cluster (§6)."""
    known(run, [leader])
    removed = [server for server in _servers_that_are(run, REMOVED) if server != leader]
    if len(present(run)) >= MOST_SERVERS and removed:
        why = "It was removed from the cluster, and the new server needs its place."
        take_away(run, run.first_to_leave(removed), why)
    place_and_add(run, start_newcomer(run), leader)


def retry(run: Run, server: str, leader: str) -> None:
    """Have the leader add a server that was started for that, and is not a member yet (§6). Raises BadQuestion."""
    known(run, [server, leader])
    if run.moments.standings.of(server) == REMOVED:
        raise BadQuestion(f"{server} was removed, and its term may depose the leader; add a new server instead")
    if server == leader or (server in run.moments.known and run.moments.standings.of(server) == MEMBER):
        raise BadQuestion(f"{server} is already in the cluster")
    terms = {name: run.moments.known.get(name, {}).get("term", 0) for name in present(run)}
    if terms[server] > max(terms[member] for member in _servers_that_are(run, MEMBER)):
        deposes = f"{server} is in term {terms[server]}, so its reply would depose the leader (§5.1)"
        raise BadQuestion(f"{deposes}; stop it, and add a new server")
    place_and_add(run, server, leader)


def place_and_add(run: Run, server: str, leader: str) -> None:
    """Put `server` on the leader's side of all walls, and have the leader add it."""
    known(run, [server, leader])
    place_beside_its_leader(run.cluster, run.moments, server, leader)
    ask_to_add(run, server, leader)


def dismiss(run: Run, server: str) -> None:
    """Stop a server that is not a member, for good (§6). That makes room for another one. Raises BadQuestion."""
    known(run, [server])
    standings = run.moments.standings
    if server not in run.moments.known or standings.of(server) not in OUTSIDE:
        raise BadQuestion(f"{server} is in the cluster, or is being added; only a server outside it can stop for good")
    if others := standings.may_still_add(server):
        raise BadQuestion(f"{server} may still become a member, because C_old,new is in the log of {listed(others)}")
    take_away(run, server, IS_NOT_NEEDED)


def _servers_that_are(run: Run, standing: str) -> list[str]:
    return [server for server in present(run) if run.moments.standings.of(server) == standing]


def start_newcomer(run: Run) -> str:
    """Start a server whose name the cluster has never used, and return that. Raises BadQuestion."""
    if len(present(run)) >= MOST_SERVERS:
        waiting = _servers_that_are(run, NOT_ADDED)
        way_out = f"; try again to add {waiting[0]}, or stop it" if waiting else ""
        raise BadQuestion(f"there are already {len(present(run))} servers, and there is no room for more{way_out}")
    server = f"{run.cluster.servers[0][0]}{len(run.cluster.servers) + 1}"
    run.cluster.start_newcomer(server)
    return server


def take_away(run: Run, server: str, why: str) -> None:
    """Stop `server` for good, and take it out of the picture."""
    run.moments.take_away(server, why)
    if server in run.cluster.running:
        run.cluster.crash(server)


def ask_to_add(run: Run, server: str, leader: str) -> None:
    """Have a client ask the leader to add `server` (§6)."""
    ask(run, f"add {server}", leader, ChangeMembers(Change.ADD, (f"{server}={address_of(server)}",), PATIENCE))


def remove(run: Run, server: str, leader: str) -> None:
    """Have the leader remove a server from the cluster (§6)."""
    ask(run, f"remove {server}", leader, ChangeMembers(Change.REMOVE, tuple(known(run, [server])), PATIENCE))


def ask(run: Run, text: str, server: str, request: Any) -> None:
    """Have a new client send `request` to `server`. `text` is what the page calls it."""
    known(run, [server])
    start_client(run.cluster, run.moments, next(run.client_numbers), text, server, request)


NAMES = (
    *"put get crash restart timeout cut-off cut heal lose hold slow pre-vote snapshot transfer".split(),
    *"join retry remove dismiss".split(),
)
ACTS: dict[str, Callable[..., None]] = {name: globals()[name.replace("-", "_")] for name in NAMES}
