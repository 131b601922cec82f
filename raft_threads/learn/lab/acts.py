"""What a reader can do to a cluster: each act is a name and arguments, and never waits (§5.5, §6, §7, §8)."""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Protocol

from raft_threads import state_machine
from raft_threads.learn.checks.properties import PERSISTENCE
from raft_threads.learn.lab.losses import tell_of_loss
from raft_threads.learn.lab.moments import Moments
from raft_threads.learn.lab.settings import MOST_SERVERS, BadQuestion
from raft_threads.learn.lab.words import Words, as_sentence
from raft_threads.learn.simulation.cluster import SimulatedCluster, address_of
from raft_threads.learn.simulation.network import Exchange, Refused, Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.messages import REPLY_TO
from raft_threads.server.events.environment import links_between
from raft_threads.server.network.client_messages import (
    Change,
    ChangeMembers,
    Command,
    CommandResult,
    Done,
    MembersReply,
    Outcome,
    Query,
    Refusal,
    TakeSnapshot,
    TransferLeadership,
)
from raft_threads.server.storage.interface import StorageError

# How long a client waits for an answer (seconds), and how many servers it asks.
PATIENCE = 3
MOST_TRIES = 20
# A message takes long enough to be seen, and not too long for elections (§5.6). In the slow network it does.
WEATHER = Weather(10 * MILLISECOND, 15 * MILLISECOND)
SLOW_WEATHER = Weather(40 * MILLISECOND, 60 * MILLISECOND)


class Run(Protocol):
    """What an act changes: `run.py` has the run itself."""

    cluster: SimulatedCluster
    moments: Moments
    client_numbers: Iterator[int]


def perform(run: Run, name: Any, *arguments: Any) -> None:
    """Do what a reader has clicked. Raises BadQuestion."""
    if name not in ACTS:
        raise BadQuestion(f"there is no act {name!r}; there are {', '.join(ACTS)}")
    try:
        ACTS[name](run, *arguments)
    except (TypeError, ValueError) as error:
        raise BadQuestion(f"{name}: {error}") from error


def known(run: Run, servers: Iterable[Any]) -> list[str]:
    """Return `servers` if they are. Raises BadQuestion."""
    names = list(servers)
    for name in names:
        if name not in run.cluster.servers:
            raise BadQuestion(f"there is no server {name!r}; there are {', '.join(run.cluster.servers)}")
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
        if server in run.cluster.running:
            run.moments.is_forcing_an_election = True
            run.cluster.node(server).expire_election_timer()
            run.moments.is_forcing_an_election = False


# The network


def cut_off(run: Run, *servers: str) -> None:
    """Cut the links between these servers and all others."""
    group = known(run, servers)
    cut(run, *links_between([group, set(run.cluster.servers) - set(group)]))


def cut(run: Run, *links: Sequence[str]) -> None:
    """Cut links, each a sender and a receiver. Messages on their way there are lost."""
    cluster = run.cluster
    gone = {(sender, receiver) for sender, receiver in (known(run, link) for link in links)}
    cluster.cut_one_way(sorted(gone))
    for flight in cluster.network.under_way():
        if (flight.sender, flight.receiver) in gone:
            cluster.network.lose(flight.number)


def heal(run: Run) -> None:
    """Repair all links."""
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


def add(run: Run, leader: str) -> None:
    """Start another server, and have the leader add it to the cluster (§6)."""
    count = len(run.cluster.servers)
    if count >= MOST_SERVERS:
        raise BadQuestion(f"there are already {count} servers, and there is no room for more")
    server = f"{run.cluster.servers[0][0]}{count + 1}"
    run.cluster.start_newcomer(server)
    ask(run, f"add {server}", leader, ChangeMembers(Change.ADD, (f"{server}={address_of(server)}",), PATIENCE))


def remove(run: Run, server: str, leader: str) -> None:
    """Have the leader remove a server from the cluster (§6)."""
    ask(run, f"remove {server}", leader, ChangeMembers(Change.REMOVE, tuple(known(run, [server])), PATIENCE))


def ask(run: Run, text: str, server: str, request: Any) -> None:
    """Have a client send `request` to `server`, and to others until one leads. It has a thread of its own."""
    cluster, moments = run.cluster, run.moments
    known(run, [server])
    number = next(run.client_numbers)
    if isinstance(request, TakeSnapshot):
        why, rule = "Each server takes its own snapshots.", "S7.1"
    else:
        why, rule = "Only the leader handles clients' requests.", "S8.1"

    def main() -> None:
        at, answer = server, None
        for _ in range(MOST_TRIES):
            asks = Words(f"A client asks {at}: {text}", why, rule)
            moments.tell(asks.without(moments.without), client=number, text=text, server=at)
            answer = Exchange(cluster.network, "client", at, request).wait(PATIENCE * SECOND)
            if not (isinstance(answer, Refusal) and answer.outcome is Outcome.NOT_LEADER):
                break
            at = answer.leader_id or cluster.servers[(cluster.servers.index(at) + 1) % len(cluster.servers)]
            cluster.scheduler.park("a while", 20 * MILLISECOND)
        hears = answer_to(text, answer, cluster.servers)
        moments.tell(hears.without(moments.without), client=number, text=text, server=at, done=True)

    cluster.scheduler.spawn(f"client {number}", main)


def answer_to(text: str, answer: Any, servers: Sequence[str]) -> Words:
    """Return the words for what a client hears."""
    if isinstance(answer, Refusal):
        fate = "may or may not have been executed" if answer.outcome is Outcome.UNKNOWN else "failed"
        return Words(f"The client hears: {text} {fate}", as_sentence(answer.message, servers), "", 2)
    if answer is None or isinstance(answer, Refused):
        return Words(f"The client gets no answer: {text}", "The command may or may not have been executed.", "S8.3", 2)
    gets_its_answer = f"The client gets its answer: {text}"
    if isinstance(answer, Done):  # a transfer or a snapshot, which is not a command
        return Words(gets_its_answer, f"The server reports: {answer.message}.", "", 2)
    if isinstance(answer, MembersReply):
        return Words(gets_its_answer, "C_new is committed, so the change is complete.", "", 2)
    result = json.loads(answer.result) if isinstance(answer, CommandResult) else {}
    if "value" in result:
        reads = "finds no such key" if result["value"] is None else f"reads {result['value']}"
        return Words(f"The client {reads}", "The leader answered without writing to its log.", "S8.8", 2)
    return Words(gets_its_answer, "The leader has applied the command.", "F2.Leaders.2", 2)


NAMES = "put get crash restart timeout cut-off cut heal lose hold slow pre-vote add remove snapshot transfer".split()
ACTS: dict[str, Callable[..., None]] = {name: globals()[name.replace("-", "_")] for name in NAMES}
