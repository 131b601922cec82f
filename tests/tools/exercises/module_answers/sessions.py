"""A model's answer to `exercise sessions`, written from the stubs and the paper alone."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import NamedTuple

from raft_threads.entry_format import is_number
from raft_threads.log import COMMAND, REGISTER, SESSION_COMMAND, LogEntry
from raft_threads.state_machine import LazyRecords, StateMachine

# All servers must have the same limits, or their states would differ after the same log.
MAX_SESSIONS = 10_000
MAX_REPLIES_PER_SESSION = 1000
MAX_REPLY_BYTES_PER_SESSION = 16 * 1024 * 1024


class SessionCommand(NamedTuple):
    """The parts of a SESSION_COMMAND entry. `sequence` is the command's number, unique in its session."""

    client_id: int
    sequence: int
    first_unanswered: int
    command: bytes


def session_command(client_id: int, sequence: int, first_unanswered: int, command: bytes) -> bytes:
    if min(client_id, sequence, first_unanswered) < 1:
        raise ValueError("numbers begin at 1")
    if first_unanswered > sequence:
        raise ValueError(f"the client already has the answer to command {sequence}")
    return b"%d %d %d %s" % (client_id, sequence, first_unanswered, command)


def parse_session_command(body: bytes) -> SessionCommand | None:
    fields = body.split(b" ", 3)
    if len(fields) != 4 or not all(is_number(field) for field in fields[:3]):
        return None
    client_id, sequence, first_unanswered = map(int, fields[:3])
    if client_id < 1 or not 1 <= first_unanswered <= sequence:
        return None
    return SessionCommand(client_id, sequence, first_unanswered, fields[3])


class Session(NamedTuple):
    """A client's session: the answers that it may still need, by number (§8).

    The client has the answers to all commands before `first_unanswered`.
    """

    first_unanswered: int = 1
    replies: Mapping[int, bytes] = {}

    @property
    def reply_bytes(self) -> int:
        return sum(len(reply) for reply in self.replies.values())


# The sessions by client id, the least recently used one first.
SessionTable = dict[int, Session]


def open_session(table: SessionTable, client_id: int, max_sessions: int) -> None:
    table[client_id] = Session()
    expire_least_recently_used(table, max_sessions)


def expire_least_recently_used(table: SessionTable, max_sessions: int) -> None:
    while len(table) > max_sessions:
        del table[next(iter(table))]


def use_session(table: SessionTable, client_id: int) -> Session | None:
    session = table.pop(client_id, None)
    if session is not None:
        table[client_id] = session
    return session


def forget_answered(session: Session, first_unanswered: int) -> Session:
    if first_unanswered <= session.first_unanswered:
        return session
    replies = {sequence: reply for sequence, reply in session.replies.items() if sequence >= first_unanswered}
    return Session(first_unanswered, replies)


def remembered_reply(session: Session, sequence: int) -> bytes | None:
    return session.replies.get(sequence)


def can_be_executed(session: Session, sequence: int) -> bool:
    in_window = session.first_unanswered <= sequence < session.first_unanswered + MAX_REPLIES_PER_SESSION
    return in_window and session.reply_bytes < MAX_REPLY_BYTES_PER_SESSION


def remember_reply(session: Session, sequence: int, reply: bytes) -> Session:
    return Session(session.first_unanswered, {**session.replies, sequence: reply})


class Sessions:
    """The sessions and the state machine. The apply thread passes committed entries to it."""

    def __init__(self, machine: StateMachine, max_sessions: int = MAX_SESSIONS) -> None:
        self._machine = machine
        self._max_sessions = max_sessions
        self._table: SessionTable = {}

    def apply(self, entry: LogEntry) -> bytes | None:
        if entry.kind == COMMAND:
            return self._machine.apply(entry.command)
        if entry.kind == SESSION_COMMAND:
            return self._execute_once(entry.command)
        if entry.kind == REGISTER:
            open_session(self._table, entry.index, self._max_sessions)
        return b""

    def _execute_once(self, body: bytes) -> bytes | None:
        request = parse_session_command(body)
        if request is None:
            return None
        session = use_session(self._table, request.client_id)
        if session is None:
            return None
        session = forget_answered(session, request.first_unanswered)
        reply = remembered_reply(session, request.sequence)
        if reply is None and can_be_executed(session, request.sequence):
            reply = self._machine.apply(request.command)
            session = remember_reply(session, request.sequence, reply)
        self._table[request.client_id] = session
        return reply

    def query(self, query: bytes) -> bytes:
        return self._machine.query(query)

    def capture(self) -> Iterator[bytes]:
        sessions = list(self._table.items())
        records = self._machine.capture()
        if not isinstance(records, LazyRecords):  # only those may be read later
            records = list(records)
        return LazyRecords(chain(_session_records(sessions), (b"state " + record for record in records)))

    def restore(self, records: Iterable[bytes]) -> None:
        table, rest = _split(records)
        state_records = list(rest)
        self._machine.check(state_records)  # its restore might fail halfway
        self._machine.restore(state_records)
        self._table = table

    def check(self, records: Iterable[bytes]) -> None:
        _, state_records = _split(records)
        self._machine.check(state_records)


def _split(records: Iterable[bytes]) -> tuple[SessionTable, Iterator[bytes]]:
    table: SessionTable = {}
    state_records: list[bytes] = []
    for record in records:
        if state_records or record.startswith(b"state "):
            state_records.append(_state_record(record))
        else:
            _restore_session_record(table, record)
    return table, iter(state_records)


def _session_records(sessions: Iterable[tuple[int, Session]]) -> Iterator[bytes]:
    for client_id, session in sessions:
        yield b"session %d %d" % (client_id, session.first_unanswered)
        for sequence in sorted(session.replies):
            yield b"reply %d %s" % (sequence, session.replies[sequence])


def _restore_session_record(table: SessionTable, record: bytes) -> None:
    fields = record.split(b" ", 2)
    if len(fields) == 3 and fields[0] == b"session" and is_number(fields[1]) and is_number(fields[2]):
        table[int(fields[1])] = Session(int(fields[2]))
    elif len(fields) == 3 and fields[0] == b"reply" and is_number(fields[1]) and table:
        client_id = next(reversed(table))
        table[client_id] = remember_reply(table[client_id], int(fields[1]), fields[2])
    else:
        raise ValueError(f"not a record of the sessions: {record[:100]!r}")


def _state_record(record: bytes) -> bytes:
    if not record.startswith(b"state "):
        raise ValueError(f"not a record of the state machine: {record[:100]!r}")
    return record[len(b"state ") :]
