"""Messages as bytes (docs/wire-format.md): what goes in comes out, and nonsense is refused, never guessed at."""

import io
import json
import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from drawing import entries_of

from raft_threads import messages, replication
from raft_threads.configuration import MAX_SERVERS
from raft_threads.entry_format import MAX_COMMAND_BYTES, add_checksum
from raft_threads.log import COMMAND, LogEntry
from raft_threads.server.network import client_messages, wire
from raft_threads.server.network.wire import BadMessage, ConnectionEnded, Message, encode, read_message
from raft_threads.server.options import Options

MESSAGES: list[Message] = [
    client_messages.Hello("raft"),
    client_messages.Hello("x" * 255, "1", "2"),
    client_messages.Welcome("raft", "n2"),
    messages.RequestVote(3, "n1", 7, 2),
    messages.RequestVote(3, "n1", 7, 2, told_to_stand=True),
    messages.RequestVoteReply(3, True),
    messages.AppendEntries(2, "n1", 0, 0, (), 0),
    messages.AppendEntries(4, "n1", 2, 1, entries_of(1, 3, 4, first_index=3), 2),
    messages.AppendEntriesReply(4, True),
    messages.AppendEntriesReply(4, False, 2, 3),
    messages.InstallSnapshot(4, "n1", 12, 3, 0, b"any \n\r% bytes \x00\xff", False),
    messages.InstallSnapshot(4, "n1", 12, 3, 262_144, b"", True),
    messages.InstallSnapshotReply(4),
    messages.InstallSnapshotReply(4, bytes_stored=0),
    messages.PreVote(4, "n1", 7, 2),
    messages.PreVoteReply(3, False),
    messages.TimeoutNow(4, "n1"),
    messages.TimeoutNowReply(4),
    client_messages.Register(5),
    client_messages.Registered(12),
    client_messages.Command(b"any \n\r% bytes \x00\xff", 2.5),
    client_messages.Command(b"x", 2.5, client_id=12, sequence=7, first_unanswered=6),
    client_messages.Query(b"any \n\r% bytes \x00\xff", 2.5),
    client_messages.CommandResult(b""),
    client_messages.CommandResult(b"100%"),
    client_messages.Refusal(client_messages.Outcome.NOT_LEADER, "ask n2", "n2", "[::1]:3301"),
    *[client_messages.Refusal(outcome, "for a reason") for outcome in client_messages.Outcome],
    client_messages.ProgressRequest(),
    client_messages.Progress(True),
    client_messages.StatusRequest(),
    client_messages.ServerStatus("n1", "leader", 3, "n1", 5, 4, 6),
    client_messages.ServerStatus("n1", "candidate", 3, None, 0, 0, 0),
    client_messages.ServerStatus(
        "n1", "follower", 3, "n2", 12, 12, 12, snapshot_index=10, snapshot_bytes=300, log_bytes=70
    ),
    client_messages.MembersRequest(),
    client_messages.MembersReply(()),
    client_messages.MembersReply(("n1=127.0.0.1:3300", "n2=[::1]:3301"), ("n3",)),
    *[client_messages.ChangeMembers(change, ("n1=127.0.0.1:3300", "n2"), 5) for change in client_messages.Change],
    client_messages.TransferLeadership(None, 5),
    client_messages.TransferLeadership("n2", 5),
    client_messages.TakeSnapshot(5),
    client_messages.Done("the leader is now n2"),
    client_messages.ErrorReply("what?\nindeed"),
]
# What the page calls optional.
OPTIONAL = {
    "hello": {"sender", "receiver", "first_servers", "cluster_id", "directories"},
    "welcome": {"cluster_id", "members", "directories"},
    "request_vote": {"told_to_stand"},
    "append_entries_reply": {"conflict_term", "conflict_index"},
    "install_snapshot_reply": {"bytes_stored"},
    "command": {"client_id", "sequence", "first_unanswered"},
    "refusal": {"leader_id", "leader_address"},
    "status_reply": {"leader", "snapshot_index", "snapshot_bytes", "log_bytes"}
    | {"disk_writes", "requests_answered", "lost_entries"},
    "members_reply": {"new_members"},
    "transfer_leadership": {"target"},
}


def read(data: bytes) -> Message:
    """Read one message from `data`."""
    return read_message(io.BytesIO(data))


def test_every_message_comes_out_as_it_went_in() -> None:
    """docs/wire-format.md: one after the other on a stream, whatever lines they carry, until the stream ends."""
    assert {type(message) for message in MESSAGES} == set(wire.NAMES)
    stream = io.BytesIO(b"".join(encode(message) for message in MESSAGES))
    for message in MESSAGES:
        assert read_message(stream) == message
    with pytest.raises(ConnectionEnded):
        read_message(stream)


def test_an_entry_travels_as_the_line_it_is_stored_as() -> None:
    """docs/storage-format.md: and the receiver keeps these bytes."""
    (entry,) = entries_of(1)
    data = encode(messages.AppendEntries(1, "n1", 0, 0, (entry,), 0))
    assert data.endswith(b"\n" + entry.line)
    received = read(data)
    assert isinstance(received, messages.AppendEntries) and received.entries[0].line == entry.line


def append_entries(header: str, *lines: bytes) -> bytes:
    """Return an append_entries of term 4 after entry 2 of term 1, with `header` added."""
    fields = '"type":"append_entries","term":4,"leader_id":"n1","prev_log_index":2,"prev_log_term":1,"leader_commit":0'
    return b"{%s%s}\n" % (fields.encode(), header.encode()) + b"".join(lines)


ENTRY = entries_of(3, first_index=3)[0].line
SNAPSHOT = (
    b'{"type":"install_snapshot","term":4,"leader_id":"n1","last_included_index":12,"last_included_term":3,'
    b'"offset":0,"done":true,"lines":1}\n'
)

NONSENSE = {
    "no JSON": b"hello\n",
    "not an object": b"[1,2]\n",
    "no type": b"{}\n",
    "a strange type": b'{"type":"gossip"}\n',
    "a type that is no text": b'{"type":["status"]}\n',
    "nested too deep": b"[" * 60_000 + b"\n",
    "an enormous number": b'{"type":"request_vote_reply","term":' + b"9" * 5000 + b',"vote_granted":true}\n',
    "broken off in the header": b'{"type":"stat',
    "broken off before its lines": append_entries(',"lines":1'),
    "broken off before a command": b'{"type":"command","timeout":1,"lines":1}\n',
    "broken off in a line": append_entries(',"lines":1', ENTRY[:-3]),
    "a field too many": b'{"type":"status","x":1}\n',
    "a field missing": b'{"type":"request_vote_reply","term":1}\n',
    "truth for a number": b'{"type":"request_vote_reply","term":true,"vote_granted":true}\n',
    "a number for truth": b'{"type":"request_vote_reply","term":1,"vote_granted":1}\n',
    "a number too large": b'{"type":"request_vote_reply","term":9223372036854775808,"vote_granted":true}\n',
    "a negative number": b'{"type":"request_vote_reply","term":-1,"vote_granted":true}\n',
    "an empty name": b'{"type":"hello","cluster":""}\n',
    "a name that forges a line of a log": b'{"type":"hello","cluster":"raft","sender":"a\\nb"}\n',
    "a name that draws on a terminal": b'{"type":"hello","cluster":"raft","sender":"\\u001b[2J"}\n',
    "a name that is not Unicode": b'{"type":"hello","cluster":"raft","sender":"\\ud800"}\n',
    "a long name": b'{"type":"hello","cluster":"' + b"x" * 256 + b'"}\n',
    "a strange outcome": b'{"type":"refusal","outcome":"perhaps","message":""}\n',
    "no patience": b'{"type":"command","timeout":0,"lines":1}\nx\n',
    "not a number of seconds": b'{"type":"command","timeout":NaN,"lines":1}\nx\n',
    "endless patience": b'{"type":"command","timeout":Infinity,"lines":1}\nx\n',
    "a command without its line": b'{"type":"command","timeout":1}\n',
    "a command of two lines": b'{"type":"command","timeout":1,"lines":2}\nx\ny\n',
    "more than an hour": b'{"type":"take_snapshot","timeout":3600.5}\n',
    "a session number too large": b'{"type":"registered","client_id":9223372036854775808}\n',
    "a command before the first": b'{"type":"command","timeout":1,"first_unanswered":-1,"lines":1}\nx\n',
    "members that are no list": b'{"type":"members_reply","members":"n1"}\n',
    "members without members": b'{"type":"members_reply"}\n',
    "a member without a name": b'{"type":"members_reply","members":[""]}\n',
    "a member with a long name": b'{"type":"members_reply","members":["%s"]}\n' % (b"x" * 513),
    "a member that draws": b'{"type":"members_reply","members":["\\u001b[2J"]}\n',
    "too many members": b'{"type":"members_reply","members":[%s"n"]}\n' % (b'"n",' * MAX_SERVERS),
    "new members that are no list": b'{"type":"members_reply","members":[],"new_members":{}}\n',
    "a strange change": b'{"type":"change_members","change":"swap","members":["n1"],"timeout":1}\n',
    "a change without members": b'{"type":"change_members","change":"add","members":null,"timeout":1}\n',
    "a transfer without a target": b'{"type":"transfer_leadership","target":"","timeout":1}\n',
    "a snapshot that may be done": SNAPSHOT.replace(b"true", b"0") + b"x\n",
    "a snapshot before its beginning": SNAPSHOT.replace(b'"offset":0', b'"offset":-1') + b"x\n",
    "a snapshot without data": SNAPSHOT.replace(b'"lines":1', b'"lines":0'),
    "a candidate told something else": b'{"type":"request_vote","term":1,"candidate_id":"n1","last_log_index":0,'
    b'"last_log_term":0,"told_to_stand":"yes"}\n',
    "lines where there are none": b'{"type":"status","lines":1}\nx\n',
    "too many lines": append_entries(f',"lines":{wire.MAX_LINES + 1}'),
    "a header too long": b'{"type":"status"' + b" " * wire.MAX_HEADER_BYTES + b"}\n",
    "a command too long": b'{"type":"command","timeout":1,"lines":1}\n' + b"x" * (MAX_COMMAND_BYTES + 1) + b"\n",
    "too much in all": append_entries(',"lines":3', *[b"x" * (wire.MAX_LINE_BYTES - 1) + b"\n"] * 3),
    "a damaged entry": append_entries(',"lines":1', ENTRY.replace(b"command", b"commanb")),
    # int() takes minutes for millions of digits, or raises an error of its own.
    "an enormous index": append_entries(',"lines":1', add_checksum(b"9" * MAX_COMMAND_BYTES + b" 1 command x")),
    "a gap": append_entries(',"lines":1', entries_of(3, first_index=4)[0].line),
    "falling terms": append_entries(',"lines":2', ENTRY, entries_of(2, first_index=4)[0].line),
    "a term below the one before": append_entries("", b"")
    .replace(b'"prev_log_term":1', b'"prev_log_term":4')
    .replace(b"}\n", b',"lines":1}\n')
    + ENTRY,
    "a term beyond the leader's": append_entries(',"lines":1', entries_of(5, first_index=3)[0].line),
}


@pytest.mark.parametrize("data", NONSENSE.values(), ids=NONSENSE.keys())
def test_nonsense_is_refused_in_one_line(data: bytes) -> None:
    """docs/wire-format.md: an unknown message, a wrong type, a frame too long."""
    assert read(SNAPSHOT + b"x\n") == messages.InstallSnapshot(4, "n1", 12, 3, 0, b"x", True), (
        "what is damaged here is whole"
    )
    with pytest.raises(BadMessage) as error:
        read(data)
    assert 0 < len(str(error.value)) < 500 and "\n" not in str(error.value)


def test_the_largest_numbers_and_the_largest_entry_fit() -> None:
    """docs/wire-format.md: numbers up to 2^63-1; what a client may write into a log can also be replicated."""
    largest = 2**63 - 1
    entry = LogEntry(largest, largest, COMMAND, b"\n" * MAX_COMMAND_BYTES)
    request = messages.AppendEntries(largest, "n1", largest - 1, largest, (entry,), largest)
    assert read(encode(request)) == request


def header_of(message: Message) -> tuple[dict[str, object], bytes]:
    """Return the fields of a message, and its lines."""
    first, newline, rest = encode(message).partition(b"\n")
    return json.loads(first), newline + rest


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: type(message).__name__)
def test_optional_fields_may_be_left_out_or_be_null_and_no_others(message: Message) -> None:
    """docs/wire-format.md: optional."""
    header, lines = header_of(message)
    kind = str(header["type"])
    for field in set(header) - {"type", "lines"}:
        without = json.dumps({name: value for name, value in header.items() if name != field}).encode() + lines
        null = json.dumps({**header, field: None}).encode() + lines
        if field in OPTIONAL.get(kind, ()):
            assert read(without) == read(null)
        else:
            for data in (without, null):
                with pytest.raises(BadMessage, match=field):
                    read(data)


@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(3, 100))])
def test_random_damage_is_refused_or_makes_another_message_but_nothing_worse(seed: int) -> None:
    """No bytes whatever may raise anything but BadMessage."""
    print(f"seed {seed}")
    dice = random.Random(f"damage {seed}")
    for _ in range(50):
        data = bytearray(b"".join(encode(dice.choice(MESSAGES)) for _ in range(2)))
        for _ in range(dice.randint(1, 5)):
            position = dice.randrange(len(data))
            data[position : position + dice.randint(0, 3)] = bytes(
                dice.choices(b'\n{}[]":,09\x00\xff', k=dice.randint(0, 2))
            )
        stream = io.BytesIO(bytes(data))
        with pytest.raises((BadMessage, ConnectionEnded)):
            while True:
                read_message(stream)


# Limits


BUFFER = io.DEFAULT_BUFFER_SIZE


class Endless(io.RawIOBase):
    """A caller that never stops sending; counts what was taken."""

    def __init__(self, beginning: bytes, then: bytes) -> None:
        self._chunks = self._all(beginning, then)
        self._rest = b""
        self.taken = 0

    @staticmethod
    def _all(beginning: bytes, then: bytes) -> Iterator[bytes]:
        yield beginning
        while True:
            yield then * (BUFFER // len(then))

    def readable(self) -> bool:
        """Say yes."""
        return True

    def readinto(self, buffer: bytearray) -> int:  # type: ignore[override]
        """Send as much as is wanted."""
        while not self._rest:
            self._rest = next(self._chunks)
        part = self._rest[: len(buffer)]
        self._rest = self._rest[len(part) :]
        buffer[: len(part)] = part
        self.taken += len(part)
        return len(part)


@pytest.mark.parametrize(
    "beginning, then, limit",
    [
        (b"", b"x", wire.MAX_HEADER_BYTES),
        (b'{"type":"status', b" ", wire.MAX_HEADER_BYTES),
        (b'{"type":"command","timeout":1,"lines":1}\n', b"x", wire.MAX_LINE_BYTES),
        (b'{"type":"query","timeout":1,"lines":1}\n', b"x", wire.MAX_LINE_BYTES),
        (SNAPSHOT, b"x", wire.MAX_LINE_BYTES),
        (b'{"type":"change_members","change":"add","members":[', b'"n",', wire.MAX_HEADER_BYTES),
        (append_entries(',"lines":10000'), b"x" * 4000 + b"\n", wire.MAX_FRAME_BYTES),
        (append_entries(',"lines":10001'), b"x\n", 0),
    ],
    ids=["no newline", "a long header", "a long command", "a long query", "a long chunk", "many members"]
    + ["many lines", "more lines than allowed"],
)
def test_no_more_is_read_than_the_limit_allows(beginning: bytes, then: bytes, limit: int) -> None:
    """However much comes: what is over the limit stays unread."""
    raw = Endless(beginning, then)
    with pytest.raises(BadMessage):
        read_message(io.BufferedReader(raw))  # type: ignore[type-var]
    assert raw.taken <= len(beginning) + limit + 2 * BUFFER


def test_a_follower_takes_as_much_as_a_leader_sends() -> None:
    """docs/wire-format.md: what a server sends at most, and what it takes at most."""
    assert Options().max_entries_per_message <= wire.MAX_LINES
    assert replication.MAX_BYTES_PER_MESSAGE + wire.MAX_HEADER_BYTES <= wire.MAX_FRAME_BYTES
    page = (Path(__file__).parent.parent.parent / "docs" / "wire-format.md").read_text(encoding="utf-8")
    assert f"at most {Options().max_entries_per_message:,} entries and 1 MiB of them" in page
    assert replication.MAX_BYTES_PER_MESSAGE == 1024 * 1024
    assert Options().max_chunk_bytes == 256 * 1024 <= MAX_COMMAND_BYTES
    assert "A chunk has at most 2 MiB; a server sends 256 KiB at a time" in " ".join(page.split())


def test_seconds_arrive_alike_however_they_were_written():
    """The simulator reads equal messages only once. So a run would otherwise depend on the runs before it."""
    whole, fraction = (read_message(io.BytesIO(encode(client_messages.Command(b"x", seconds)))) for seconds in (3, 3.0))
    assert repr(whole) == repr(fraction)
