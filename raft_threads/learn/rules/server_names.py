"""The servers of schedules, and a test for their messages. Both are needed without the simulator."""

from raft_threads.messages import AppendEntries
from raft_threads.server.network.wire import Message

THREE = ("n1", "n2", "n3")
FIVE = (*THREE, "n4", "n5")


def carries(message: Message, entry: int) -> bool:
    """Return whether a message is an AppendEntries with the entry at this index."""
    return isinstance(message, AppendEntries) and any(each.index == entry for each in message.entries)
