"""The lines of `cluster.show()` and `break` for what §6 to §8 add to Fig. 2: members, snapshots, sessions, redirects.

Each kind of line appears only once its section has come into play, so a reader of §5 sees none. Servers that agree
share a line. They come from fields, because a student may have put a slip in any rule. The one exception is
`State.configuration` (S6.6): the members to show are those that the server counts, even if that rule is wrong.
"""

import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from raft_threads.cli.paragraphs import WIDTH
from raft_threads.learn.simulation.debuggers import stack_of
from raft_threads.log import SnapshotMetadata
from raft_threads.server.events.entry_text import shortened
from raft_threads.server.monitor import Monitor
from raft_threads.server.node import Node
from raft_threads.server.system.streams import printable
from raft_threads.state import CatchUp, Role, State
from raft_threads.state_machine import KeyValueStore

# A server, and something to say about it.
Fact = tuple[str, str]


def of_nodes(nodes: Sequence[Node]) -> list[str]:
    """Return the lines for running servers."""
    return lines([*of_states([node.state for node in nodes]), *_machines(nodes), *_reasons(nodes)])


def of_states(states: Sequence[State]) -> list[Fact]:
    """Return the facts that need no node: the members (§6), and the snapshots that are on disk or arriving (§7)."""
    return [*_members(states), *_snapshots(states)]


def lines(facts: Iterable[Fact]) -> list[str]:
    """Return one line for each different fact, which begins with the servers that it is true of."""
    servers: dict[str, list[str]] = {}
    for server, fact in facts:
        servers.setdefault(fact, []).append(server)
    return [printable(f"{' '.join(names)}: {fact}") for fact, names in servers.items()]


# §6


def _members(states: Sequence[State]) -> list[Fact]:
    has_a_change = any(each.catch_up or each.configuration.is_joint or each.log.configurations[1:] for each in states)
    if not has_a_change and len({each.configuration for each in states}) <= 1:
        return []
    members = [(each.id, f"members {each.configuration}{' (C_new)' * _uses_c_new(each)}") for each in states]
    return members + [(each.id, learner) for each in states if each.catch_up for learner in _learners(each.catch_up)]


def _uses_c_new(state: State) -> bool:
    """Return whether the configuration comes from an entry that the pictures of logs call C_new."""
    return not state.configuration.is_joint and state.configuration is not state.log.configurations[0][1]


def _learners(catch_up: CatchUp) -> list[str]:
    progress = {learner: f"is catching up to entry {goal}" for learner, goal in catch_up.goal_of.items()}
    progress.update(dict.fromkeys(catch_up.caught_up, "has caught up"))
    return [f"learner {learner} {text}, and is in no majority yet" for learner, text in progress.items()]


# §7


def _snapshots(states: Sequence[State]) -> list[Fact]:
    facts = [(each.id, _snapshot(each.log.start)) for each in states if each.log.start.last_included_index]
    for state in states:
        if incoming := state.incoming:
            stored = "all" if incoming.installing else f"{incoming.bytes_stored} bytes"
            end = f"entry {incoming.last_included_index} of term {incoming.last_included_term}"
            facts.append((state.id, f"has received {stored} of {incoming.leader_id}'s snapshot up to {end}"))
    return facts


def _snapshot(metadata: SnapshotMetadata) -> str:
    end = f"entry {metadata.last_included_index} of term {metadata.last_included_term}"
    return f"snapshot up to {end}, with members {metadata.configuration}"


def _machines(nodes: Sequence[Node]) -> list[Fact]:
    """Return the state machines and sessions, once a snapshot, a session or a read depends on them."""
    if not any(map(_depends_on_its_machine, nodes)):
        return []
    captured = [(node.state.id, node.snapshots.captured) for node in nodes]
    return [
        *((server, f"is taking a {_snapshot(each.metadata)}") for server, each in captured if each),
        *((node.state.id, text) for node in nodes for text in contents(node.state_machine)),
        *((node.state.id, str(node.sessions)) for node in nodes if str(node.sessions)),
    ]


def _depends_on_its_machine(node: Node) -> bool:
    state = node.state
    has_a_snapshot = state.log.start.last_included_index or node.snapshots.captured
    return bool(has_a_snapshot or node.monitor.waiting.snapshot_index or str(node.sessions) or state.reads.newest)


def contents(machine: object) -> list[str]:
    """Return a line about a key-value store. To look into another machine, we would have to call it."""
    if not (isinstance(machine, KeyValueStore) and isinstance(getattr(machine, "items", None), dict)):
        return []
    items = " ".join(f"{key}={value}" for key, value in islice(machine.items.items(), WIDTH))
    return [f"state machine {shortened(items, WIDTH // 2) or 'is empty'}"]


# What matters only at certain moments


def _reasons(nodes: Sequence[Node]) -> list[Fact]:
    """Return what a server decides by just now: about a removed server (§6), a snapshot, a client, or a pre-vote."""
    frames = (frame for innermost in sys._current_frames().values() for frame in stack_of(innermost))
    asked = [each.f_locals.get("monitor") for each in frames if each.f_code.co_name == "refuse_unless_leader"]
    candidates = {node.state.id for node in nodes if node.state.role is Role.CANDIDATE}
    is_pre_vote = any(node.state.extensions.pre_votes for node in nodes)
    facts = []
    for node in nodes:
        may_deny = is_pre_vote or not candidates <= set(node.state.configuration.servers)
        facts += [(node.state.id, text) for text in _reasons_of(node.monitor, asked, may_deny)]
    return facts


def _reasons_of(monitor: Monitor, asked: Sequence[object], may_deny: bool) -> Iterator[str]:
    state, threshold = monitor.state, monitor.options.snapshot_threshold
    if may_deny and (contact := _recent_contact(monitor)):
        yield f"{contact} (the minimum election timeout is {monitor.timing.election_timeout_min * 1000:g} ms)"
    if threshold is not None and state.log.size_bytes >= threshold:
        yield f"its log has {state.log.size_bytes} bytes, and the threshold for a snapshot is {threshold}"
    if monitor in asked and state.role is not Role.LEADER:
        yield f"has a client's request, but takes {state.leader_id or 'no server'} for the leader"
    if monitor.waiting.reads and (index := monitor.waiting.reads[0].index) > state.commit_index:
        yield f"a read waits for entry {index}, but commit_index is {state.commit_index}"


def _recent_contact(monitor: Monitor) -> str:
    """Return the times that make a server say no to a candidate: those within the minimum election timeout.

    Older ones may be made up, because `time_out` moves them back. A leader's need not be those of answers, because it
    counts a peer's silence only from its own election.
    """
    state, contacts, now = monitor.state, monitor.contacts, monitor.now()
    since = now - monitor.timing.election_timeout_min
    if state.role is Role.LEADER:
        recent = {peer: now - when for peer, when in contacts.answered_at().items() if when >= since}
        peers = ", ".join(f"{peer} as in contact {seconds * 1000:.0f} ms ago" for peer, seconds in recent.items())
        return peers and f"counts {peers}"
    if state.leader_id is None or contacts.heard_from_leader_at <= max(since, 0.0):  # 0 means never
        return ""
    return f"heard from a leader {(now - contacts.heard_from_leader_at) * 1000:.0f} ms ago"
