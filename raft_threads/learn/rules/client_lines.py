"""Adds the clients to the time line of `break`: a trace has only the messages between servers (§8)."""

from collections.abc import Callable
from typing import Any

from raft_threads.learn.diagrams.text import Note
from raft_threads.learn.rules.directed_cluster import DirectedCluster
from raft_threads.learn.rules.story_player import Player
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Flight
from raft_threads.log import LogEntry
from raft_threads.server.events.entry_text import command_text, shortened
from raft_threads.server.events.environment import MessageDelivered, MessageFate
from raft_threads.server.network.client_messages import Command, CommandResult, Query, Refusal, Registered
from raft_threads.state_machine import get_command
from raft_threads.store_format import format_result


class WithClients(Player):
    """Records a note when a server gets the request of a client or an operator, and when it answers."""

    def watch(self, cluster: SimulatedCluster) -> None:
        """Listen to the network of `cluster`."""
        network, record, tell = cluster.network, cluster.stream.record, cluster.network.tell
        assert record is not None and isinstance(cluster, DirectedCluster)

        def note(server: str, arrow: str, caller: str, text: str) -> None:
            if caller not in cluster.servers:
                record(Note(cluster.now, server, f"{arrow}{'operator' if caller == 'operator' else 'client'} {text}"))

        def note_request(fate: type[MessageFate], sender: str, receiver: str, number: int, message: Any) -> None:
            tell(fate, sender, receiver, number, message)
            if fate is MessageDelivered and receiver in cluster.running:
                note(receiver, "<-", sender, _text_of(message))

        def note_answer(flight: Flight) -> None:
            is_held = flight.left_ns > 0  # a schedule loses an answer by holding it back for good
            note(flight.sender, "->", flight.receiver, _text_of(flight.message) + "  LOST" * is_held)

        def note_read(server: str, key: str, read: Callable[[], str | None]) -> str | None:
            note(server, "<-", "client", _text_of(Query(get_command(key), 0)))
            value = read()
            note(server, "->", "client", _text_of(CommandResult(format_result({"ok": True, "value": value}))))
            return value

        network.tell, network.tell_of_flight, cluster.show_read = note_request, note_answer, note_read


def _text_of(message: Any) -> str:
    """Return a request or an answer in one line. A command is written as in the pictures of logs."""
    match message:
        case Command(command, sequence=sequence):
            said = f"#{sequence} " * (sequence is not None) + command_text(LogEntry(1, 1, command=command))
        case Query(query):
            said = command_text(LogEntry(1, 1, command=query))
        case CommandResult(result):
            said = shortened(result.decode(), 40)
        case Registered(client_id):
            said = f"session {client_id}"
        case Refusal():
            said = message.message
        case _:
            return type(message).__name__
    return f"{type(message).__name__}({said})"
