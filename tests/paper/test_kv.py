"""The key-value store (§2): a deterministic state machine, whatever command it gets."""

import io
import json

import pytest
from drawing import store_with

from raft_threads import state_machine
from raft_threads.entry_format import MAX_COMMAND_BYTES
from raft_threads.server.network.client_messages import CommandResult
from raft_threads.server.network.wire import encode, read_message
from raft_threads.state_machine import KeyValueStore, decode_result
from raft_threads.store_format import MAX_COUNTER

GET, INCREMENT = state_machine.get_command("x"), state_machine.increment_command("x")
NOT_A_COMMAND = b'{"ok":false,"error":"not a command of the key-value store"}'
NOT_A_QUERY = b'{"ok":false,"error":"not a query of the key-value store"}'
# For Python, some of these are numbers.
NO_COUNTERS = ["", "1.0", " 1", "+1", "--1", "١", "1_0", "9" * 20, "9" * 5000]


# §2: state machines on all servers compute identical copies of the same state


@pytest.mark.parametrize("text", ["x", "", "ü€😀", "a\nb\r\0", '"\\{}', "%0A"])
def test_a_value_that_was_put_can_be_read_until_it_is_deleted(text):
    """§2: Any text may be a key and a value."""
    store, put = KeyValueStore(), state_machine.put_command(text, text)
    get, delete = state_machine.get_command(text), state_machine.delete_command(text)

    result = store.apply(get)
    assert result == b'{"ok":true,"value":null}'

    result = store.apply(put)
    assert result == b'{"ok":true}'

    result = store.apply(get)
    assert decode_result(result) == {"ok": True, "value": text}
    assert store.query(get) == result

    result = store.apply(delete)
    assert result == b'{"ok":true,"existed":true}'

    result = store.apply(delete)
    assert result == b'{"ok":true,"existed":false}'


def test_a_value_grows_by_what_is_appended():
    """§2: An absent key begins with an empty value."""
    store, a, b = KeyValueStore(), state_machine.append_command("x", "a"), state_machine.append_command("x", "b")

    store.apply(a)
    store.apply(b)

    assert store.items == {"x": "ab"}


@pytest.mark.parametrize("letter, size", [("x", 1), ("\x01", 6)])
def test_a_value_never_grows_beyond_what_can_be_read(letter, size):
    """Ours, not the paper's: a result has a limited size, even if many small commands have made it."""
    longest = letter * ((MAX_COMMAND_BYTES - 2) // size)
    store, append = store_with(x=longest[1:]), state_machine.append_command("x", letter)

    result = store.apply(append)
    assert result == b'{"ok":true}'

    result = store.apply(append)
    assert decode_result(result) == {"ok": False, "error": f"a value has at most {MAX_COMMAND_BYTES} bytes"}
    assert store.items == {"x": longest}

    answer = CommandResult(store.apply(GET))
    assert read_message(io.BytesIO(encode(answer))) == answer


@pytest.mark.parametrize(
    "items, expected, swapped",
    [({"x": "1"}, "1", True), ({"x": "1"}, "2", False), ({}, None, True), ({"x": "1"}, None, False)]
    + [({}, "1", False), ({"x": ""}, None, False), ({"x": ""}, "", True)],
)
def test_compare_and_swap_changes_a_value_only_if_it_is_the_expected_one(items, expected, swapped):
    """§2: None means that the key must be absent. An empty value is something else."""
    store, command = store_with(**items), state_machine.cas_command("x", expected, "new")

    result = decode_result(store.apply(command))

    assert result == ({"ok": True, "swapped": True} | ({} if swapped else {"swapped": False, "value": items.get("x")}))
    assert store.items == ({"x": "new"} if swapped else items)


@pytest.mark.parametrize(
    "command",
    [b"", b"\xff", b"null", b"[]", b"{}", b'{"op":"put"}', b'{"op":"put","key":1,"value":"x"}', b'{"op":["put"]}']
    + [b'{"op":"put","key":"x","value":1}', b'{"op":"append","key":"x","value":null}', b'{"op":"get","key":[]}']
    + [b'{"op":"fly","key":"x"}', b'{"op":"cas","key":"x","expected":1,"value":"y"}', b"[" * 100_000]
    + [b'{"op":"put","key":"x","value":"1"} 2', b'{"op":"put","key":"x","value":"1"}\x0c'],
)
def test_a_command_that_makes_no_sense_changes_nothing_and_gets_a_result(command):
    """§2: The command is in every server's log, and all must compute the same result."""
    store = KeyValueStore()

    result = store.apply(command)

    assert result == NOT_A_COMMAND
    assert store.items == {}


def test_blanks_around_a_command_make_no_difference():
    """§2: JSON allows them, and other people's clients may send them."""
    store = KeyValueStore()

    store.apply(b' \t\r\n{"op":"put","key":"x","value":"1"} \t\r\n')

    assert store.items == {"x": "1"}


# Counters


@pytest.mark.parametrize("items, by, value", [({}, 1, "1"), ({"x": "1"}, 40, "41"), ({"x": "41"}, -100, "-59")])
def test_increment_adds_to_a_number_and_begins_with_0(items, by, value):
    """§8: A counter shows whether a command was executed twice. Its value is text, as all values."""
    store, command = store_with(**items), state_machine.increment_command("x", by)

    result = store.apply(command)

    assert decode_result(result) == {"ok": True, "value": value}
    assert store.items == {"x": value}


@pytest.mark.parametrize("text", NO_COUNTERS)
def test_a_value_that_is_no_number_is_not_incremented(text):
    """§2: The result says why, and the value stays as it is."""
    store = store_with(x=text)

    result = decode_result(store.apply(INCREMENT))

    assert f"'x' holds {text[:50]!r}; a counter is a whole" in result["error"]
    assert store.items == {"x": text}


@pytest.mark.parametrize("sign", [1, -1])
def test_a_counter_ends_where_64_bits_end(sign):
    """Ours, not the paper's: a result has a limited size."""
    store, last = KeyValueStore(), str(sign * (2**63 - 1))
    to_the_end = state_machine.increment_command("x", sign * MAX_COUNTER)
    further, back = state_machine.increment_command("x", sign), state_machine.increment_command("x", -sign)

    result = store.apply(to_the_end)
    assert decode_result(result)["value"] == last

    result = store.apply(further)
    assert not decode_result(result)["ok"]
    assert store.items == {"x": last}

    result = store.apply(back)
    assert decode_result(result)["value"] == str(sign * (2**63 - 2))


@pytest.mark.parametrize("by", ["null", '"1"', "1.0", "true", "[]", "NaN", str(2**63), "9" * 5000])
def test_a_counter_is_incremented_by_a_whole_number(by):
    """§2: Any other command changes nothing."""
    store, command = KeyValueStore(), b'{"op":"increment","key":"x","by":%s}' % by.encode()

    result = store.apply(command)

    assert result == NOT_A_COMMAND
    assert store.items == {}


# §7: snapshots


def test_a_snapshot_has_a_readable_record_for_each_key():
    """§7: One can read a snapshot with `less`."""
    store = store_with(**{"x": "1", 'ü "quoted"\n': ""})

    records = list(store.capture())

    assert records == [b'["x","1"]', '["ü \\"quoted\\"\\n",""]'.encode()]


@pytest.mark.rule("S7.7")
def test_a_snapshot_has_the_state_of_the_moment_when_it_was_taken():
    """S7.7: A snapshot keeps the state of the moment when it was taken, even while later commands are applied."""
    store, append = store_with(x="1", y="2"), state_machine.append_command("y", "!")
    put, delete = state_machine.put_command("z", "3"), state_machine.delete_command("x")

    capture = store.capture()
    first = next(capture)
    for command in (append, put, delete):
        store.apply(command)

    assert [first, *capture] == [b'["x","1"]', b'["y","2"]']
    assert store.items == {"y": "2!", "z": "3"}


@pytest.mark.parametrize("records, items", [([b'["x","1"]', b'["y",""]'], {"x": "1", "y": ""}), ([], {})])
def test_a_store_that_is_restored_has_only_what_is_in_the_snapshot(records, items):
    """F13.8: The store is reset to the snapshot's contents."""
    store = store_with(old="gone")

    store.restore(iter(records))

    assert store.items == items


@pytest.mark.parametrize("halves", ["\ud83d\ude00", "\ud800", "\ude00\ud83d", "\\\ud83d"])
def test_text_that_is_not_unicode_survives_a_snapshot(halves):
    """§7: Two halves of a character must not become one. A restored server would differ from the others."""
    store, restored = store_with(**{"x": halves, halves[0]: "key"}), KeyValueStore()

    restored.restore(store.capture())

    assert restored.items == store.items


def test_two_halves_of_a_character_stay_two_halves():
    """§2: A command may append each half."""
    store, command = store_with(x="\ud83d"), json.dumps({"op": "append", "key": "x", "value": "\ude00"}).encode()

    result = store.apply(command)

    assert result == b'{"ok":true}'
    assert store.items == {"x": "\ud83d\ude00"}


@pytest.mark.parametrize(
    "record", [b"", b"\xff", b"{}", b"[]", b'["x"]', b'["x",1]', b'[null,"x"]', b'["x","y","z"]', b"[" * 100_000]
)
def test_a_record_that_makes_no_sense_is_refused_and_nothing_changes(record):
    """F13.8: The store keeps its contents unless it can replace all of them."""
    store, records = store_with(x="1"), [b'["y","2"]', record]

    with pytest.raises(ValueError, match="^not a record of the key-value store: b'"):
        store.restore(records)
    with pytest.raises(ValueError, match="^not a record of the key-value store: b'"):
        store.check(records)

    assert store.items == {"x": "1"}


# §8: read-only operations


@pytest.mark.parametrize(
    "query",
    [state_machine.put_command("x", "2"), INCREMENT, b"", b"{}", b'{"op":"get","key":1}', b'{"op":["get"],"key":"x"}']
    + [b"[" * 100_000],
)
def test_what_is_not_a_query_changes_nothing_and_gets_an_answer(query):
    """§8: A query is not in the log. It must not change the state of one server alone."""
    store = store_with(x="1")

    answer = store.query(query)

    assert answer == NOT_A_QUERY
    assert store.items == {"x": "1"}


# Not in the paper: a client's mistake


def test_text_that_is_not_unicode_is_refused_at_the_clients_edge():
    """Ours, not the paper's: a terminal that does not use UTF-8 sends such text."""
    with pytest.raises(ValueError, match="valid Unicode"):
        state_machine.put_command("x", "\udcff")


@pytest.mark.parametrize(
    "extra, is_applied",
    [
        ("[" * 800 + "]" * 800, True),
        ("[" * 901 + "]" * 901, False),
        ('{"a":' * 901 + "1" + "}" * 901, False),
        ('{"a":' * 2000 + "1" + "}" * 2000, False),
        ('"' + '[\\"' * 2000 + '"', True),
        ("[" + "[]," * 2000 + "1]", True),
        ("9" * 4300, True),
        ("9" * 4301, False),
    ],
    ids=["800 deep", "901 lists", "901 objects", "2000 deep", "in text", "2000 wide", "4300 digits", "4301 digits"],
)
def test_whether_a_command_is_applied_does_not_depend_on_pythons_own_limits(extra: str, is_applied: bool) -> None:
    """§2: Servers on different Pythons must get the same state."""
    store = KeyValueStore()
    store.apply(b'{"op":"put","key":"x","value":"1","extra":%s}' % extra.encode())
    assert store.items == ({"x": "1"} if is_applied else {})
