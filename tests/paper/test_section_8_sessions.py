"""§8, Diss. §6.3: sessions make each command take effect once, on every server alike, while they last."""

import io
import random

import pytest
from drawing import ADD_ONE, session_entry, sessions_of

from raft_threads import sessions as rules
from raft_threads import state_machine
from raft_threads.entry_format import MAX_COMMAND_BYTES
from raft_threads.log import COMMAND, NO_OP, REGISTER, SESSION_COMMAND, LogEntry
from raft_threads.messages import AppendEntries
from raft_threads.server.network.wire import encode, read_message
from raft_threads.sessions import MAX_REPLIES_PER_SESSION as MOST
from raft_threads.sessions import MAX_REPLY_BYTES_PER_SESSION as MOST_BYTES
from raft_threads.sessions import Session, Sessions, parse_session_command, session_command
from raft_threads.state_machine import KeyValueStore

# The answers of the counter, which tells how often a command was executed.
ONE, TWO, THREE, FOUR, FIVE = (b'{"ok":true,"value":"%d"}' % value for value in range(1, 6))
A_SIXTEENTH = bytes(MOST_BYTES // 16)
OPEN_SESSION, WITHOUT_SESSION = LogEntry(9, 1, REGISTER), LogEntry(9, 1, COMMAND, ADD_ONE)


class SilentCounter:
    """A state machine that counts its commands, and gives empty answers."""

    count = 0

    def apply(self, command):
        self.count += 1
        return b""


def clients_in(sessions):
    """Return the ids of the open sessions, the least recently used first, as a snapshot tells."""
    return [int(record.split()[1]) for record in sessions.capture() if record.startswith(b"session ")]


# "However, as described so far Raft can execute a command multiple times"


def test_without_a_session_a_command_that_is_sent_again_is_executed_twice():
    """§8: If the leader crashes before it answers, the client sends the command to the next one."""
    sessions = sessions_of(KeyValueStore())

    first = sessions.apply(WITHOUT_SESSION)
    second = sessions.apply(WITHOUT_SESSION)

    assert (first, second) == (ONE, TWO)


# "If it receives a command whose serial number has already been executed, it responds immediately without re-executing"


@pytest.mark.rule("S8.5")
def test_a_command_that_is_sent_again_gets_the_first_answer_and_is_not_executed_again():
    """S8.5: A command that arrives twice is executed once, and gets the same answer both times."""
    store, request = KeyValueStore(), session_entry(client=1, sequence=1)
    sessions = sessions_of(store, 1)

    first = sessions.apply(request)
    again = sessions.apply(request)

    assert first == again == ONE
    assert store.items == {"counter": "1"}


@pytest.mark.rule("S8.5")
def test_a_command_whose_answer_is_empty_is_not_executed_again():
    """S8.5: A state machine may answer with no bytes at all. The session remembers that answer like any other."""
    machine, request = SilentCounter(), session_entry(client=1, sequence=1)
    sessions = sessions_of(machine, 1)

    first = sessions.apply(request)
    again = sessions.apply(request)

    assert machine.count == 1, "an empty answer is an answer, so the command must not run twice"
    assert first == again == b""


@pytest.mark.rule("S8.5")
def test_each_client_has_its_own_serial_numbers():
    """S8.5: The same number of another client is another command."""
    sessions, of_1, of_2 = sessions_of(KeyValueStore(), 1, 2), session_entry(1, 1), session_entry(2, 1)

    answers = sessions.apply(of_1), sessions.apply(of_2), sessions.apply(of_1)

    assert answers == (ONE, TWO, ONE)


# Diss. §6.3: a client may have several commands under way, and says which answers it has


@pytest.mark.rule("S8.5")
@pytest.mark.parametrize("order", [(1, 2, 3, 4), (4, 3, 2, 1), (3, 1, 4, 2)])
def test_commands_of_one_client_may_be_applied_in_any_order_each_once(order):
    """S8.5: A command is new as long as its own number has no answer. Later numbers may have one."""
    sessions, answers = sessions_of(KeyValueStore(), 1), {}

    for sequence in order:
        answers[sequence] = sessions.apply(session_entry(1, sequence))
    assert list(answers.values()) == [ONE, TWO, THREE, FOUR]

    for sequence in reversed(order):
        assert sessions.apply(session_entry(1, sequence)) == answers[sequence]


def test_answers_that_the_client_has_are_forgotten():
    """Diss. §6.3: With its command 3, the client says that it has the answers to all before 2."""
    session = Session(1, {1: b"a", 2: b"bb"})

    kept = rules.forget_answered(session, first_unanswered=2)

    assert kept == Session(2, {2: b"bb"})


def test_a_late_command_brings_no_forgotten_answers_back():
    """§5.5: Requests may arrive out of order."""
    session = Session(2, {2: b"bb"})

    kept = rules.forget_answered(session, first_unanswered=1)

    assert kept == Session(2, {2: b"bb"})


def test_a_command_whose_answer_was_forgotten_is_not_executed_again():
    """Diss. §6.3: The client has the answer. Only a late copy of its request can ask again."""
    store, late, next_one = KeyValueStore(), session_entry(1, 1), session_entry(1, 2, first_unanswered=2)
    sessions = sessions_of(store, 1)

    answers = sessions.apply(late), sessions.apply(next_one), sessions.apply(late)

    assert answers == (ONE, TWO, None)
    assert store.items == {"counter": "2"}


@pytest.mark.parametrize(
    "session, sequence, can_be",
    [
        (Session(), 1, True),
        (Session(), MOST, True),
        (Session(), MOST + 1, False),
        (Session(), 2**63, False),
        (Session(2), MOST + 1, True),
        (Session(2), 1, False),
        (Session(1, dict.fromkeys(range(1, 16), A_SIXTEENTH)), 16, True),
        (Session(1, dict.fromkeys(range(1, 17), A_SIXTEENTH)), 17, False),
        (Session(1, dict.fromkeys(range(1, 18), A_SIXTEENTH)), 18, False),
    ],
)
def test_a_session_remembers_a_limited_number_of_replies_whatever_the_client_says(session, sequence, can_be):
    """Ours, not the paper's: a client must not fill the memory of every server, by many answers or by large ones."""
    can_be_executed = rules.can_be_executed(session, sequence)

    assert can_be_executed == can_be


def test_a_command_whose_number_is_too_far_ahead_of_the_first_unanswered_is_not_executed():
    """Ours, not the paper's: no command is executed whose answer the server can't remember."""
    store = KeyValueStore()
    sessions, beyond = sessions_of(store, 1), session_entry(1, MOST + 1)

    answer = sessions.apply(beyond)

    assert answer is None
    assert store.items == {}


def test_a_no_op_opens_no_session():
    """Diss. §6.3: Only a client opens one. A needless session could make that of a client expire."""
    sessions = sessions_of(KeyValueStore(), 1)

    sessions.apply(LogEntry(9, 1, NO_OP))

    assert clients_in(sessions) == [1]


def test_the_size_of_a_session_is_that_of_its_answers():
    """Ours, not the paper's: the limit is for all answers together."""
    session = Session(1, {1: b"a"})

    grown = rules.remember_reply(session, 2, b"bb")

    assert grown.reply_bytes == 3


# Diss. §6.3: sessions expire, on all servers alike


def test_a_session_that_is_used_becomes_the_most_recently_used_one():
    """Diss. §6.3: It moves to the end of the table, so it expires last."""
    table = {1: Session(), 2: Session()}

    rules.use_session(table, 1)

    assert list(table) == [2, 1]


def test_a_new_session_expires_the_least_recently_used_one():
    """Diss. §6.3: All servers must expire the same session. So the order of the log decides, rather than a clock."""
    sessions = sessions_of(KeyValueStore(), 1, 2, 3, max_sessions=3)

    answer = sessions.apply(OPEN_SESSION)

    assert answer == b""
    assert clients_in(sessions) == [2, 3, OPEN_SESSION.index]


@pytest.mark.parametrize("sequence", [1, 2])
def test_commands_of_an_expired_session_are_refused_whether_they_were_executed_or_not(sequence):
    """Diss. §6.3: The server can't know whether it has executed the command. So it opens no new session for it."""
    store, request = KeyValueStore(), session_entry(7, sequence)
    sessions = sessions_of(store, 1)

    answer = sessions.apply(request)

    assert answer is None
    assert store.items == {}
    assert clients_in(sessions) == [1]


@pytest.mark.parametrize(
    "sequence, first_unanswered", [(4, 2), (3, 2), (1, 1), (10_000, 2)], ids=["new", "repeated", "answered", "too far"]
)
def test_any_command_of_a_session_counts_as_its_use(sequence, first_unanswered):
    """Diss. §6.3: Even a command that is not executed shows that the client is there."""
    sessions, request = sessions_of(KeyValueStore(), 1, 2, 3), session_entry(1, sequence, first_unanswered)
    sessions._table[1] = Session(2, {3: ONE})

    sessions.apply(request)

    assert clients_in(sessions) == [2, 3, 1]


# Read-only operations


def test_a_query_needs_no_session_and_uses_none():
    """§8: A query is not in the log, so the other servers don't know of it."""
    sessions, get = sessions_of(KeyValueStore(), 1, 2), state_machine.get_command("counter")
    sessions.apply(session_entry(1, 1))

    answer = sessions.query(get)

    assert answer == ONE
    assert clients_in(sessions) == [2, 1]


def test_a_query_changes_nothing():
    """§8: Otherwise one server would differ from the others."""
    store = KeyValueStore()
    sessions = sessions_of(store, 1)

    answer = sessions.query(ADD_ONE)

    assert not state_machine.decode_result(answer)["ok"]
    assert store.items == {}


# Snapshots (§7) have the sessions, too


@pytest.mark.rule("F13.8")
def test_a_command_that_is_sent_again_after_a_restart_from_a_snapshot_is_not_executed_again():
    """F13.8: The snapshot has the answers, and the order in which sessions expire."""
    store, restarted = KeyValueStore(), sessions_of(KeyValueStore(), 5, max_sessions=2)
    sessions, request = sessions_of(store, 1, 2, max_sessions=2), session_entry(1, 3, 2)
    sessions.apply(request)

    restarted.restore(sessions.capture())
    again = restarted.apply(request)
    answered, next_one = restarted.apply(session_entry(1, 1)), restarted.apply(session_entry(1, 2, 2))

    assert again == ONE
    assert answered is None
    assert next_one == TWO
    assert clients_in(restarted) == [2, 1]


def test_a_snapshot_has_a_readable_record_for_each_session_and_answer():
    """§7: One can read a snapshot with `less`."""
    sessions = sessions_of(KeyValueStore(), 1, 2)
    sessions.apply(session_entry(1, 6, 6))

    records = list(sessions.capture())

    assert records == [b"session 2 1", b"session 1 6", b"reply 6 " + ONE, b'state ["counter","1"]']


@pytest.mark.parametrize(
    "records",
    [[], [b"session 1 1"], [b"session 1 6", b"reply 6 x y", b"reply 7 ", b"session 2 1", b'state ["x","1"]']],
    ids=["empty", "a session", "all kinds"],
)
def test_a_snapshot_of_restored_sessions_is_the_same(records):
    """F13.8: Nothing of the state before remains."""
    sessions = sessions_of(KeyValueStore(), 7)

    sessions.restore(records)

    assert list(sessions.capture()) == records
    sessions.check(records)


def test_a_snapshot_has_the_sessions_of_the_moment_when_it_was_taken():
    """S7.7: The server applies commands while another thread reads the records. They don't change."""
    sessions = sessions_of(KeyValueStore(), 1, 2, max_sessions=2)
    sessions.apply(session_entry(1, 1))
    before = list(sessions.capture())

    begun, not_begun = sessions.capture(), sessions.capture()
    first = next(begun)
    for entry in (session_entry(1, 2), session_entry(1, 3, 3), OPEN_SESSION):
        sessions.apply(entry)

    assert [first, *begun] == list(not_begun) == before
    assert clients_in(sessions) == [1, OPEN_SESSION.index]


@pytest.mark.parametrize(
    "records",
    [[b""], [b"gossip 1 2"], [b"session 1"], [b"session x 1"], [b"session 1 -1"], [b"session 1 1 1"], [b"reply 1 x"]]
    + [[b"session 1 1", b"reply 1"], [b"session 1 1", b"reply x y"], [b"state nonsense"]]
    + [[b'state ["x","1"]', b"session 1 1"], [b'state ["x","1"]', b'reply ["y","2"]']]
    + [[b"session %s 1" % (b"9" * 5000)]],
)
def test_records_that_make_no_sense_are_refused_and_nothing_changes(records, our_words):
    """F13.8: The server keeps its state unless it can replace all of it."""
    sessions = sessions_of(KeyValueStore(), 1)

    with pytest.raises(ValueError, match=our_words("^not a record of the")):
        sessions.restore(records)
    with pytest.raises(ValueError, match=our_words("^not a record of the")):
        sessions.check(records)

    assert list(sessions.capture()) == [b"session 1 1"]


# Ours, not the paper's: the entry of a command


@pytest.mark.parametrize("command", [b"", b" ", b"1 2 3", b"a\nb\r\0%", b'{"op":"get","key":"x"}', bytes(range(256))])
def test_a_command_is_read_from_its_entry_as_it_was_written(command):
    """Ours, not the paper's: a command may have any bytes."""
    entry = session_entry(client=3, sequence=12, first_unanswered=7, command=command)

    read = parse_session_command(entry.command)

    assert read == (3, 12, 7, command)


@pytest.mark.parametrize(
    "body",
    [b"", b"1", b"1 1", b"1 1 1", b"x 1 1 c", b"1 x 1 c", b"1 1 x c", b"-1 1 1 c", b"1  1 1 c", b" 1 1 1 c"]
    + [b"1 1 2 c", b"1 0 0 c", b"1 1 0 c", b"1 1.0 1 c", b"1 +1 1 c", b"1 1_0 1 c", b"1\t1\t1\tc", b"{} 1 1 c"]
    + [b"1 " + b"9" * 20 + b" 1 c", b"1 " + b"9" * 5000 + b" 1 c", "1 ١ 1 c".encode(), b"\xff\x00 1 1 c"],
)
def test_a_body_that_makes_no_sense_changes_nothing(body):
    """§2: The entry is in every server's log, and all must compute the same result."""
    store, entry = KeyValueStore(), LogEntry(9, 1, SESSION_COMMAND, body)
    sessions = sessions_of(store, 1, 2)

    answer = sessions.apply(entry)

    assert answer is None
    assert store.items == {}
    assert clients_in(sessions) == [1, 2]


@pytest.mark.parametrize("sequence, first_unanswered", [(0, 0), (1, 0), (1, 2), (-1, -1)])
def test_a_client_cannot_number_its_commands_in_a_way_that_makes_no_sense(sequence, first_unanswered, our_words):
    """Ours, not the paper's: a client has no answer to the command that it sends."""
    with pytest.raises(ValueError, match=our_words("first unanswered command")):
        session_command(1, sequence, first_unanswered, b"")


@pytest.mark.parametrize("letter", [b"x", b"\n"])
def test_the_largest_command_fits_in_a_session_too(letter):
    """Ours, not the paper's: the largest command has the largest numbers, and all its bytes are escaped."""
    largest = 2**63 - 1
    body = session_command(largest, largest, largest, letter * MAX_COMMAND_BYTES)
    entry = LogEntry(largest, largest, SESSION_COMMAND, body)

    sent = encode(AppendEntries(largest, "n1", largest - 1, largest, (entry,), largest))
    received = read_message(io.BytesIO(sent))

    assert received.entries == (entry,)


# At random


SEEDS = [*range(3), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(3, 200))]


class Counting(KeyValueStore):
    """A store that counts the commands that it executes."""

    executed = 0

    def apply(self, command):
        self.executed += 1
        return super().apply(command)


def restarted(sessions):
    """Return the sessions of a server that starts from a snapshot of these."""
    again = Sessions(KeyValueStore(), max_sessions=3)
    again.restore(sessions.capture())
    return again


def random_log(dice, length):
    """Return entries of clients that repeat themselves, overtake themselves, expire, and do not always make sense."""
    log, clients, next_sequence = [], [99_999], {}
    while len(log) < length:
        client = dice.choice(clients[-5:])
        sequence = max(1, next_sequence.get(client, 1) - dice.choice([0, 0, 0, 1, 2, 5]))
        next_sequence[client] = max(next_sequence.get(client, 1), sequence + dice.choice([1, 1, 1, 2]))
        first_unanswered = max(1, sequence - dice.choice([0, 1, 3]))
        command = dice.choice([ADD_ONE, state_machine.append_command("text", str(len(log))), b"nonsense"])
        kind = dice.choices([SESSION_COMMAND, REGISTER, COMMAND, NO_OP], [20, 2, 1, 1])[0]
        if kind == REGISTER:
            clients.append(len(log) + 1)
        body = session_command(client, sequence, first_unanswered, command)
        if kind == SESSION_COMMAND and dice.random() < 0.02:
            body = dice.getrandbits(200).to_bytes(25, "big") if dice.random() < 0.5 else body[: dice.randint(0, 9)]
        log.append(LogEntry(len(log) + 1, 1, kind, {SESSION_COMMAND: body, COMMAND: command}.get(kind, b"")))
    return log


@pytest.mark.parametrize("seed", SEEDS)
def test_servers_with_the_same_log_execute_each_command_once_wherever_they_were_restarted(seed):
    """Fig. 3, State Machine Safety: Servers give the same answers, from a log or from a snapshot and a log."""
    store = Counting()
    one, other = Sessions(store, max_sessions=3), Sessions(KeyValueStore(), max_sessions=3)
    dice, answers, repeated, refused = random.Random(f"same sessions {seed}"), {}, 0, 0

    for entry in random_log(dice, 400):
        before = store.executed
        answer = one.apply(entry)
        assert other.apply(entry) == answer
        if dice.random() < 0.1:
            other = restarted(other)
        if entry.kind == SESSION_COMMAND and answer is None:
            assert store.executed == before
            refused += 1
        elif entry.kind == SESSION_COMMAND:
            number = parse_session_command(entry.command)[:2]
            assert store.executed == before + (number not in answers)
            repeated += number in answers
            assert answers.setdefault(number, answer) == answer

    assert list(one.capture()) == list(other.capture()) == list(restarted(one).capture())
    assert len(clients_in(one)) <= 3
    assert len(answers) > 50 and repeated > 10 and refused > 10
