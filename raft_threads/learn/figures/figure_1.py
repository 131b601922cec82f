"""Fig. 1: replicated state machines, and how a command gets to all of them (§2)."""

from typing import Any, NamedTuple

from raft_threads import replication, state_machine
from raft_threads.learn.diagrams.log_drawing import Row, draw_rows
from raft_threads.learn.figures.figure import Figure, draw_logs, finish_the_instant, items_of, new_cluster
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Exchange, math_ns
from raft_threads.messages import AppendEntries
from raft_threads.server.events.events import Applied, CommitAdvanced, EntriesAppended, MessageSent
from raft_threads.server.network.client_messages import Command
from raft_threads.server.node import Node
from raft_threads.state_machine import KeyValueStore

SERVERS = ("S1", "S2", "S3")
LEADER = "S1"
PATIENCE = 5.0  # seconds
# The number of an arrow is there once the command has taken it.
DIAGRAM = """\
  client          S1
+----------+     +--------------------------------------------------------+
| y=9      |-{1}-> | consensus module  -{2}->  log                            |
|          |     | {state:<20}{log:<34} |
|          |     |                          {3}                             |
|          |     |                          v                             |
| {answer:<8} |<-{4}- | {items:>40}               |
+----------+     +--------------------------------------------------------+
"""


class Step(NamedTuple):
    """One step of the command: when (seconds), along which arrow, and what happened."""

    when: float
    arrow: int
    what: str


def play(player: Player) -> None:
    """Send a command to the leader of three servers, and follow it until the answer arrives."""
    cluster = player.start(new_cluster(SERVERS))
    cluster.elect(LEADER)
    cluster.put("x", "3")
    cluster.put("y", "1")
    cluster.wait_until_applied_everywhere()
    mark, request = cluster.stream.mark(), Command(state_machine.put_command("y", "9"), PATIENCE)
    sent = Step(cluster.now, 1, f"the client sends y=9 to {LEADER}")
    exchange = Exchange(cluster.network, "client", LEADER, request)
    cluster.run_until(lambda: sent_entries(cluster, mark) == 2, "the leader sends the entry to both followers")
    finish_the_instant(cluster)
    player.show(
        "1 and 2: the leader's consensus module appends a client's command to its log",
        draw(cluster, [sent, *steps(cluster, mark)]),
        "The consensus module is Raft's part: it keeps the log the same on all servers. The state machine is a "
        "key-value store. The entry is on its way to S2 and S3, and no server has executed it yet. "
        "(Entry 1 is the leader's no-op, §8.)",
        [Stop(Node.propose), Stop(replication.append_command)],
    )
    cluster.run_until_event(Applied, lambda event: event.server == LEADER, mark)
    finish_the_instant(cluster)
    player.show(
        "3: a majority stores the entry, and the leader's state machine executes it",
        draw(cluster, [sent, *steps(cluster, mark)]),
        "S2 and S3 will execute the command when the leader tells them that it is committed.",
        [
            Stop(replication.append_new_entries, "entries"),
            Stop(replication.advance_commit_index),
            Stop(KeyValueStore.apply),
        ],
    )
    answer = state_machine.decode_result(exchange.wait(math_ns(PATIENCE)).result)
    answered = Step(cluster.now, 4, f"the client gets the answer: {text_of(answer)}")
    cluster.wait_until_applied_everywhere()
    player.show(
        "4: the client gets the state machine's answer",
        draw(cluster, [sent, answered, *steps(cluster, mark)], text_of(answer)),
        "All three servers have executed the same commands in the same order, so their state machines are in the "
        "same state. If S1 crashes now, the next leader has every command whose client got an answer.",
        [Stop(replication.follow_leader_commit, "leader_commit > state.commit_index"), Stop(KeyValueStore.apply)],
    )


def sent_entries(cluster: SimulatedCluster, mark: int) -> int:
    """Return how many messages with entries the leader has sent since `mark`."""
    sent = cluster.stream.events(MessageSent, LEADER, mark)
    return sum(isinstance(event.message, AppendEntries) and bool(event.message.entries) for event in sent)


def steps(cluster: SimulatedCluster, mark: int) -> list[Step]:
    """Return what the servers have done with the command since `mark`."""
    events = cluster.stream.events
    return [
        *(Step(event.when, 2, f"{event.server} appends entry 4") for event in events(EntriesAppended, since=mark)),
        *(Step(event.when, 2, f"{LEADER} commits entry 4") for event in events(CommitAdvanced, LEADER, mark)),
        *(Step(event.when, 3, f"{event.server} executes y=9") for event in events(Applied, since=mark)),
    ]


def text_of(answer: dict[str, Any]) -> str:
    """Return the state machine's answer: `ok: true`."""
    return ", ".join(f"{name}: {str(value).lower()}" for name, value in answer.items())


def draw(cluster: SimulatedCluster, taken: list[Step], answer: str = "") -> list[str]:
    """Return the figure, with a number in each arrow that was taken; all logs; and when each step happened."""
    state = cluster.state(LEADER)
    arrows = [str(arrow) if any(step.arrow == arrow for step in taken) else " " for arrow in range(5)]
    diagram = DIAGRAM.format(
        *arrows,
        state=f"{state.role.value}, term {state.current_term}",
        log=draw_rows([Row("", cluster.log_of(LEADER), state.commit_index)])[1].strip(),
        answer=answer,
        items=f"state machine: {items_of(cluster, LEADER)}",
    )
    machines = {server: f"state: {items_of(cluster, server)}" for server in SERVERS}
    times = [f"{step.when * 1000:7.1f} ms  {step.arrow}  {step.what}" for step in sorted(taken)]
    return [*diagram.splitlines(), "", *draw_logs(cluster, machines), "", *times]


FIGURE = Figure(
    "Replicated state machines",
    "§2",
    play,
    "§2; raft_threads/server/process/raft_server.py, raft_threads/server/node.py, raft_threads/state_machine.py.",
)
