"""The clients of a reader's cluster: each looks for the leader, asks once, and tells what it hears (§8)."""

import json
from collections.abc import Sequence
from typing import Any

from raft_threads.learn.lab.moments import Moments
from raft_threads.learn.lab.words import Words, as_sentence
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Exchange, Refused
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.server.network.client_messages import (
    Command,
    CommandResult,
    Done,
    MembersReply,
    Outcome,
    Refusal,
    TakeSnapshot,
)

# How long a client waits for an answer (seconds), and how many servers it asks.
PATIENCE = 3
MOST_TRIES = 20
# What the card of the last event adds if the client doesn't learn the outcome.
_GIVES_UP = (
    f"The lab's client follows redirects, and waits up to {PATIENCE} s for a result. If it gets none, it gives up, and "
    "does not try other servers."
)
_WHY_NO_RETRY = (
    "It must not just send the write again, because it can't tell whether the first copy is in a log. If it is, both "
    "copies may be committed, and the write is executed twice. A retry is safe only in a session, where the servers "
    "recognize a command by its serial number (§8). To see both cases, play the story “A command sent twice is "
    "executed once”."
)


def start_client(
    cluster: SimulatedCluster, moments: Moments, number: int, text: str, server: str, request: Any
) -> None:
    """Have client `number` send `request` to `server`, and to others until one leads. It has a thread of its own."""
    if isinstance(request, TakeSnapshot):
        why, rule = "Each server takes its own snapshots.", "S7.1"
    else:
        why, rule = "Only the leader handles clients' requests.", "S8.2"

    def main() -> None:
        at, answer = server, None
        for _ in range(MOST_TRIES):
            asks = Words(f"A client asks {at}: {text}", why, rule)
            moments.tell(asks.without(moments.without), client=number, text=text, server=at)
            answer = Exchange(cluster.network, "client", at, request).wait(PATIENCE * SECOND)
            if not (isinstance(answer, Refusal) and answer.outcome is Outcome.NOT_LEADER):
                break
            after = cluster.servers.index(at) + 1
            in_turn = [answer.leader_id, *cluster.servers[after:], *cluster.servers]
            at = next(each for each in in_turn if each and each not in moments.gone)
            cluster.scheduler.park("a while", 20 * MILLISECOND)
        hears = answer_to(text, answer, cluster.servers)
        more = {"detail": _why_it_gives_up(request)} if _is_unknown(answer) else {}
        moments.tell(hears.without(moments.without), client=number, text=text, server=at, done=True, **more)

    cluster.scheduler.spawn(f"client {number}", main)


def _is_unknown(answer: Any) -> bool:
    """Return whether `answer` leaves open what has become of the request."""
    return answer.outcome is Outcome.UNKNOWN if isinstance(answer, Refusal) else isinstance(answer, Refused | None)


def _why_it_gives_up(request: Any) -> str:
    return f"{_GIVES_UP} {_WHY_NO_RETRY}" if isinstance(request, Command) else _GIVES_UP


def answer_to(text: str, answer: Any, servers: Sequence[str]) -> Words:
    """Return the words for what a client hears."""
    if isinstance(answer, Refusal):
        fate = "may or may not have been executed" if answer.outcome is Outcome.UNKNOWN else "failed"
        return Words(f"The client hears: {text} {fate}", as_sentence(answer.message, servers), "", 2)
    if _is_unknown(answer):
        why = "It gives up, and does not know whether its request was executed."
        return Words(f"The client gets no answer: {text}", why, "", 2, "§8")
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
