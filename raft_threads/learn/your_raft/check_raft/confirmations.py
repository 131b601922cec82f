"""What a candidate or a leader may have heard from the others: votes, and acknowledgements of its entries.

We count the most that a message can mean, so that no program is blamed for a majority that it really had.
"""

from collections import defaultdict
from typing import NamedTuple

from raft_threads.learn.your_raft.check_raft.traffic import Message


class Confirmation(NamedTuple):
    """A server says yes to the requests of a term, and to their entries up to an index."""

    server: str
    term: int
    last_index: int


class Confirmations:
    """Follows each message that may be a yes from its sender to its receiver."""

    def __init__(self) -> None:
        self._in_flight: dict[Message, list[Confirmation]] = {}
        # By receiver and term: the servers that may have said yes, each with its highest index.
        self._arrived: dict[tuple[str, int], dict[str, int]] = defaultdict(dict)

    def see_sent(self, message: Message, confirmations: list[Confirmation]) -> None:
        """Note the most that a message can confirm. That counts only if the message arrives."""
        self._in_flight[message] = confirmations

    def see_arrival(self, message: Message) -> None:
        """Note that the receiver has heard whatever this message can confirm."""
        for server, term, last_index in self._in_flight.pop(message, ()):
            heard = self._arrived[message.receiver, term]
            heard[server] = max(last_index, heard.get(server, last_index))

    def heard_by(self, server: str, term: int) -> dict[str, int]:
        """Return the servers that may have said yes to this one so far, each with its highest index."""
        return dict(self._arrived[server, term])
