"""The functions in which pdb's `s` stops only now and then, and when it does.

A server asks some rules after every step, such as whether a read waits for a heartbeat. In most steps the answer is
no, and a stop there would only be in the way. But while a read does wait, that rule is what the reader came to see.

The conditions look at the state themselves, because a student may have put a breakpoint or a slip in any rule. The only
rule that they call is `State.configuration`.
"""

from collections.abc import Callable, Collection
from types import FrameType
from typing import Any

from raft_threads.configuration import Configuration
from raft_threads.state import Role, State


def _lacks_a_discarded_entry(state: State, peer: str) -> bool:
    return peer in state.next_index and state.next_index[peer] < state.log.first_index


def _counts_during_a_change(configuration: Configuration, servers: Collection[str]) -> bool:
    """Return whether two majorities are needed, or one of `servers` doesn't count: a learner, or a removed leader."""
    return configuration.is_joint or not set(servers) <= set(configuration.servers)


# For each function, its condition, which gets the same arguments.
CONDITIONS: dict[str, Callable[..., Any]] = {
    # §5.3, §5.5
    "replication.entries_to_apply": lambda state, _: state.commit_index > state.last_applied,
    "server.node.state_from": lambda _, saved, start: saved.current_term > 0,
    # §6
    "membership.record_catch_up": lambda state, learner, *_: state.catch_up and learner in state.catch_up.goal_of,
    "membership.begin_joint_consensus_if_caught_up": lambda state: state.catch_up,
    "membership.leave_joint_consensus_if_committed": lambda state: state.configuration.is_joint,
    "membership.step_down_if_removed": lambda state: state.id not in state.configuration,
    "membership.disregards": lambda request, hears_from_leader: hears_from_leader and not request.told_to_stand,
    "configuration.is_majority": _counts_during_a_change,
    "configuration.reached_by_majority": _counts_during_a_change,
    # §7
    "compaction.needs_snapshot": _lacks_a_discarded_entry,
    "compaction.must_reset_state_machine": lambda state: state.last_applied < state.log.start.last_included_index,
    "server.snapshot_transfer.close_if_over": lambda sender, *_: sender._reader,  # noqa: SLF001
    # §8
    "server.redirect.refuse_unless_leader": lambda monitor: monitor.state.role is not Role.LEADER,
    "reads.owes_heartbeat": lambda state, peer: state.reads.newest > state.reads.answered.get(peer, 0),
    "reads.record_heartbeat_answer": lambda state, peer, read_round: read_round > state.reads.answered.get(peer, 0),
    "server.peer_thread._note_reply": lambda monitor, *_: monitor.waiting.reads,
    "reads.may_be_answered": lambda *_: True,  # a server asks this only while a read waits
    "server.waiting_clients.end_futile_waits": lambda waiting, state: waiting.reads and state.role is not Role.LEADER,
    # Diss. §3.10, §6.2
    "extensions.timeout_now_is_due": lambda state, peer: state.extensions.transfer_target == peer,
    "extensions.last_contact_with_majority": lambda *_: True,  # a leader asks this only with check-quorum
}

# For each function, the last call that mattered. A rule may make its own condition false, and `s` must stay in it.
_last_calls: dict[str, FrameType] = {}


def matters(name: str, call: FrameType) -> bool:
    """Return whether to stop in this call of the function `name`, which is one of CONDITIONS."""
    if _last_calls.get(name) is not call:
        parameters = call.f_code.co_varnames[: call.f_code.co_argcount]
        if not CONDITIONS[name](*map(call.f_locals.get, parameters)):
            return False
        _last_calls[name] = call
    return True


def takes_round_of_a_read(line: str, frame: FrameType) -> bool:
    """Return whether this `line` notes, before a request leaves, which waiting reads its reply may confirm (§8)."""
    return line.strip().startswith("read_round = ") and bool(frame.f_locals["monitor"].waiting.reads)
