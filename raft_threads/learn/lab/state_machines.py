"""What the page shows of a server's state machine, its `store`, and of what its snapshot has `included` (§2, §7)."""

import io
from collections.abc import Iterable, Mapping
from typing import Any

from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.events import environment, events
from raft_threads.server.events.entry_text import shortened
from raft_threads.server.storage.snapshot_format import read_records
from raft_threads.sessions import Sessions
from raft_threads.state_machine import KeyValueStore

# In characters.
_LONGEST_VALUE = 30
_CHANGES_THE_STORE = (events.Restarted, events.Applied, events.StateMachineReset)
_CHANGES_THE_SNAPSHOT = (events.Restarted, events.SnapshotTaken, events.SnapshotInstalled)
_restore = Sessions.restore  # a run without F13.8 replaces it, but its snapshots are intact


def held_after(record: environment.Record, cluster: SimulatedCluster) -> dict[str, Any]:
    """Return what `record` may have changed, as the server itself has it. Without a rule, its log doesn't tell."""
    held: dict[str, Any] = {}
    if isinstance(record, _CHANGES_THE_STORE):
        held["store"] = shown(cluster.running[record.server].store.items)
    if isinstance(record, _CHANGES_THE_SNAPSHOT):
        file = cluster.disks[record.server].files.get("snapshot")
        held["included"] = _shown_of(read_records(io.BytesIO(file.contents).readlines()[1:]) if file else [])
    return held


class Replicas:
    """A trace has no state machines, so this applies its entries again, to stores of our own."""

    def __init__(self) -> None:
        self._stores: dict[str, KeyValueStore] = {}
        self._sessions: dict[str, Sessions] = {}
        # What they held after each entry, for servers that load a snapshot.
        self._contents: dict[int, list[bytes]] = {0: []}

    def held_after(self, record: environment.Record) -> dict[str, Any]:
        """Follow `record`, and return what it may have changed. Raises KeyError if its server has never started."""
        match record:
            case events.Restarted():
                self._stores[record.server] = KeyValueStore()
                self._sessions[record.server] = Sessions(self._stores[record.server])
            case events.Applied():
                sessions = self._sessions[record.server]
                if record.result is not None:
                    sessions.apply(record.entry)
                if record.entry.index not in self._contents:
                    self._contents[record.entry.index] = list(sessions.capture())
            case events.StateMachineReset():
                self._sessions[record.server].restore(self._contents.get(record.metadata.last_included_index, []))
        held: dict[str, Any] = {}
        if isinstance(record, _CHANGES_THE_STORE):
            held["store"] = shown(self._stores[record.server].items)
        if isinstance(record, _CHANGES_THE_SNAPSHOT):
            held["included"] = _shown_of(self._contents.get(record.state.last_included_index, []))
        return held


def shown(items: Mapping[str, str]) -> dict[str, str]:
    """Return what the page shows of a state machine: the beginnings of long values."""
    return {key: shortened(value, _LONGEST_VALUE) for key, value in items.items()}


def _shown_of(records: Iterable[bytes]) -> dict[str, str]:
    store = KeyValueStore()
    _restore(Sessions(store), records)
    return shown(store.items)
