"""A model's answer to `exercise replication`, written from the stubs and the paper alone."""

from collections.abc import Sequence

from raft_threads import election
from raft_threads.log import COMMAND, Log, LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, Reply, Request
from raft_threads.state import Role, State, Unsaved

# The follower (Fig. 2, "AppendEntries RPC: Receiver implementation")


def handle_append_entries(state: State, request: AppendEntries) -> AppendEntriesReply:
    election.adopt_newer_term(state, request.term)
    if election.is_stale(state, request.term):
        return AppendEntriesReply(state.current_term, False)
    recognize_leader(state, request.leader_id)
    if not matches_previous_entry(state.log, request.prev_log_index, request.prev_log_term):
        return AppendEntriesReply(state.current_term, False)
    delete_conflicting_entries(state.log, request.entries)
    append_new_entries(state.log, request.entries)
    follow_leader_commit(state, request.leader_commit, last_new_index(request))
    return AppendEntriesReply(state.current_term, True)


def recognize_leader(state: State, leader_id: str) -> None:
    if state.role is Role.CANDIDATE:
        election.become_follower(state)
    state.leader_id = leader_id


def matches_previous_entry(log: Log, prev_log_index: int, prev_log_term: int) -> bool:
    return log.term_at(prev_log_index) == prev_log_term


def delete_conflicting_entries(log: Log, entries: Sequence[LogEntry]) -> None:
    index = first_conflict(log, entries)
    if index:
        log.delete_from(index)


def first_conflict(log: Log, entries: Sequence[LogEntry]) -> int:
    for entry in entries:
        if entry.index <= log.last_index and log.term_at(entry.index) != entry.term:
            return entry.index
    return 0


def append_new_entries(log: Log, entries: Sequence[LogEntry]) -> None:
    for entry in entries:
        if entry.index > log.last_index:
            log.append(entry)


def follow_leader_commit(state: State, leader_commit: int, last_new: int) -> None:
    state.commit_index = max(state.commit_index, min(leader_commit, last_new))


def last_new_index(request: AppendEntries) -> int:
    return request.prev_log_index + len(request.entries)


# All servers: applying (Fig. 2, "All Servers")


def entries_to_apply(state: State, max_entries: int) -> list[LogEntry]:
    last = min(state.commit_index, state.last_applied + max_entries)
    return state.log.entries_between(state.last_applied + 1, last)


def record_applied(state: State, index: int) -> None:
    state.last_applied = index


# The leader (Fig. 2, "Leaders")


def append_command(state: State, command: bytes, kind: str = COMMAND) -> LogEntry:
    return state.log.append_new(state.current_term, COMMAND, command)


def has_entries_for(state: State, peer: str) -> bool:
    return state.role is Role.LEADER and state.log.last_index >= state.next_index[peer]


def append_entries_request(
    state: State, peer: str, max_entries: int = 1000, max_bytes: int = 1024 * 1024
) -> AppendEntries:
    next_index = state.next_index[peer]
    return AppendEntries(
        term=state.current_term,
        leader_id=state.id,
        prev_log_index=next_index - 1,
        prev_log_term=state.log.term_at(next_index - 1),
        entries=entries_to_send(state.log, next_index, max_entries, max_bytes),
        leader_commit=state.commit_index,
    )


def handle_append_entries_reply(state: State, peer: str, request: AppendEntries, reply: AppendEntriesReply) -> None:
    election.adopt_newer_term(state, reply.term)
    if not answers_our_leadership(state, request, reply):
        return
    if reply.success:
        record_match(state, peer, last_new_index(request))
        advance_commit_index(state)
    else:
        back_up_next_index(state, peer, request, reply)


def answers_our_leadership(state: State, request: Request, reply: Reply) -> bool:
    return state.role is Role.LEADER and state.current_term == request.term == reply.term


def record_match(state: State, peer: str, index: int) -> None:
    state.match_index[peer] = max(state.match_index[peer], index)
    state.next_index[peer] = max(state.next_index[peer], index + 1)


def back_up_next_index(state: State, peer: str, request: AppendEntries, reply: AppendEntriesReply) -> None:
    state.next_index[peer] = index_to_try_next(state.log, request.prev_log_index, reply)


def advance_commit_index(state: State) -> None:
    index = index_stored_on_majority(state)
    if index > state.commit_index and state.log.term_at(index) == state.current_term:
        state.commit_index = index


def index_stored_on_majority(state: State) -> int:
    stored = sorted((state.match_index.get(server, 0) for server in state.configuration.servers), reverse=True)
    return stored[len(stored) // 2]


# Not in Fig. 2: skipping a whole term of conflicting entries (the end of §5.3)


def refusal_with_conflict(state: State, prev_log_index: int) -> AppendEntriesReply:
    term = state.log.term_at(prev_log_index)
    index = state.log.last_index + 1 if term is None else state.log.first_index_of_term(term)
    return AppendEntriesReply(state.current_term, False, term, index)


def index_to_try_next(log: Log, prev_log_index: int, reply: AppendEntriesReply) -> int:
    return prev_log_index if reply.conflict_index is None else reply.conflict_index


# Not in Fig. 2: the size of a message, and the leader's own disk (Diss. §10.2)


def entries_to_send(log: Log, first_index: int, max_entries: int, max_bytes: int) -> tuple[LogEntry, ...]:
    entries: list[LogEntry] = []
    size = 0
    for entry in log.entries_between(first_index, first_index + max_entries - 1):
        size += len(entry.line)
        if entries and size > max_bytes:
            break
        entries.append(entry)
    return tuple(entries)


def record_saved(state: State, written: Unsaved) -> None:
    state.record_saved(written)
    record_own_disk(state)


def record_own_disk(state: State) -> None:
    if state.role is Role.LEADER:
        state.match_index[state.id] = state.log.saved_index
        advance_commit_index(state)
