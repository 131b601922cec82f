"""§8: each operation appears to execute once, at one instant between invocation and answer; does this history look so?

Histories are told in short lines: `1 invoke write 5`, `1 ok write`, `1 info write`; and `1 write 5` for an operation
that is over before the next line, `1 read 5` for one that found 5, `1 cas! [1,2]` for a cas that found another value
than 1. Values are JSON. The key is x, or y in `1 read@y 5`.
"""

import itertools
import json
import random

import pytest

from raft_threads.learn.checks import linearizability
from raft_threads.learn.checks.histories import History
from raft_threads.learn.checks.linearizability import Verdict, Window, check, describe

PATIENCE = 30.0  # seconds; what takes so long has been searched in a foolish way


def told(story: str) -> History:
    """Return the history that a story tells, as said above: its lines end with semicolons."""
    history = History()
    for line in story.split("; "):
        process, *words = line.split(None, 3)
        type = words.pop(0) if words[0] in ("invoke", "ok", "fail", "info") else None
        f, _, key = words[0].partition("@")
        value = json.loads(words[1]) if len(words) > 1 else None
        if type is None:
            history.invoke(process, f.rstrip("!"), key or "x", value)
            type = "fail" if f.endswith("!") else "ok"
        getattr(history, type)(process, f.rstrip("!"), key or "x", value)
    return history


def is_linearizable(story: str) -> bool:
    """Return the verdict on the history that a story tells."""
    return check(told(story).operations(), PATIENCE).is_linearizable


def window_of(story: str) -> Window:
    """Return the one window of a history that is not linearizable."""
    (window,) = check(told(story).operations(), PATIENCE).windows
    return window


TWO_WRITES = "1 invoke write 1; 2 invoke write 2; 1 ok write; 2 ok write"
TWO_APPENDS = '1 invoke append "a"; 2 invoke append "b"; 1 ok append; 2 ok append'
WRITING = "1 write 0; 1 invoke write 1"
TWO_CAS = "1 write 0; 1 invoke cas [0,1]; 2 invoke cas [0,2]"
# A write without an answer may take effect at once, later or never: the leader may have crashed after it committed.
OPEN = "1 write 0; 2 invoke write 1; 2 info write"
LONG = "1 read 0; 1 write 3; 1 read 3; 1 write 0"
OPEN_CAS = "1 write 0; 2 invoke cas [1,2]; 2 info cas"

LINEARIZABLE = [
    "1 write 1; 2 write 2; 3 read 2",
    "1 read null; 1 write 1; 1 read 1; 1 write null; 1 read null",
    '1 write "w"; 1 append ""; 1 append "b"; 3 read "wb"',
    # Nothing can be appended to a number: no answer would have come
    '1 write 1; 2 invoke write "w"; 1 append "a"',
    '1 write 1; 2 invoke append "a"; 1 read 1',
    "1 cas [null,1]; 2 cas [1,2]; 3 read 2; 3 cas [2,null]; 3 read null",
    "1 cas! [1,2]; 1 write 2; 1 cas! [1,3]; 1 read 2",
    "1 delete false; 1 write 1; 1 delete true; 1 delete false; 1 read null",
    "1 write 1; 1 delete null; 1 read null",
    # Our store's other operations do what the store does
    "1 write 1; 1 invoke increment 2; 1 ok increment 3; 2 read 3; 2 cas [3,0]; 2 increment 1",
    '1 invoke increment 1; 2 invoke increment 1; 1 ok increment "2"; 2 ok increment 1',
    '1 write "1"; 1 invoke increment 2; 1 ok increment; 1 invoke increment 1; 2 read "3"; 2 read "4"; 1 ok increment',
    # At the same time: in any order, but in one order for all
    f"{TWO_WRITES}; 3 read 1",
    f"{TWO_WRITES}; 3 read 2",
    f'{TWO_APPENDS}; 3 read "ba"',
    f"{WRITING}; 2 read 0; 2 read 1; 1 ok write",
    f"{WRITING}; 2 read 0; 2 read 0; 1 ok write; 2 read 1",
    f"{WRITING}; 2 invoke read; 3 read 1; 1 ok write; 2 ok read 0",
    f"{TWO_CAS}; 1 ok cas; 2 fail cas; 3 read 1",
    # Without an answer
    f"{OPEN}; 1 read 1",
    f"{OPEN}; {LONG}; {LONG}; {LONG}; {LONG}; 1 read 1",
    f"{OPEN}; {LONG}; {LONG}; {LONG}; {LONG}",
    f"{OPEN}; 3 invoke write 1; 1 read 1; 1 write 2; 1 read 1",
    "1 invoke write 2; 2 invoke write 1; 1 ok write; 2 ok write; 3 invoke write 1; 2 invoke read; 1 invoke write 3; "
    "2 ok read 1; 2 invoke write 2; 1 ok write; 2 ok write; 1 read 1",
    f"{OPEN_CAS}; 1 write 1; 1 read 2",
    f"{OPEN_CAS}; 1 write 1; 1 cas! [1,5]",
    "1 write 0; 2 invoke delete; 1 delete false",
    "1 write 0; 2 invoke delete; 1 cas! [0,1]; 1 read null",
    "2 invoke write 7; 1 delete true",
    "1 write 0; 2 invoke write 7; 1 cas! [0,1]",
    '1 append "a"; 2 invoke append "b"; 1 cas! ["a","c"]',
    "1 invoke write 1; 1 info write; 1 write 2; 1 read 2; 1 read 1",
    # Several keys
    "1 write@x 1; 2 write@y 2; 3 read@x 1; 3 read@y 2",
]
NOT_LINEARIZABLE = [
    "1 write 1; 2 write 2; 3 read 1",
    "1 write 1; 1 read null",
    '1 read ""',
    '1 append "a"; 2 append "b"; 3 read "ba"',
    '1 append "a"; 2 append "b"; 3 read "a"',
    '1 append "a"; 2 read "aa"',
    '1 write 1; 1 append "a"',
    "1 write 1; 2 cas [2,3]",
    "1 cas [1,2]",
    "1 write 1; 2 cas [1,2]; 3 cas [1,2]",
    "1 write 1; 2 cas! [1,2]",
    "1 cas! [null,2]",
    "1 write 2; 1 cas! [1,3]; 1 read 3",
    "1 delete true",
    "1 write 1; 1 delete false",
    "1 write 1; 1 delete null; 1 read 1",
    f"{TWO_WRITES}; 3 read 1; 3 read 2",
    f'{TWO_APPENDS}; 3 read "b"',
    f"{WRITING}; 2 read 1; 3 read 0; 1 ok write",
    f"{TWO_CAS}; 1 ok cas; 2 ok cas",
    f"{TWO_CAS}; 1 fail cas; 2 fail cas",
    f"{OPEN}; 1 read 1; 1 write 2; 1 read 1",
    f"{OPEN}; 3 invoke write 1; 1 read 1; 1 write 2; 1 read 1; 1 write 2; 1 read 1",
    '1 invoke append "a"; 2 read "aa"',
    # A counter shows whether a command was executed twice
    "1 invoke increment 1; 1 ok increment 2",
    "1 invoke increment 1; 2 invoke increment 1; 1 ok increment 1; 2 ok increment 1",
    '1 increment 1; 2 read "2"',
    "1 write 0; 1 read 1; 2 invoke write 1",
    f"{OPEN}; 1 read 1; 1 write 2; 1 read 1; 3 invoke write 1; 1 read 1",
    f"{OPEN_CAS}; 1 read 2",
    '1 append "a"; 2 invoke append ""; 1 cas! ["a","c"]',
    "1 write@x 1; 2 read@y 1",
]


@pytest.mark.parametrize("story", LINEARIZABLE)
def test_some_order_explains_all_answers(story: str) -> None:
    assert is_linearizable(story)


@pytest.mark.parametrize("story", NOT_LINEARIZABLE)
def test_no_order_explains_all_answers(story: str) -> None:
    assert not is_linearizable(story)


@pytest.mark.parametrize("written, read", [*itertools.permutations(["1", '"1"', "true", "1.0"], 2)])
def test_values_are_the_same_only_if_their_types_are(written: str, read: str) -> None:
    """For Python 1 == True == 1.0."""
    assert is_linearizable(f"1 write {written}; 1 read {written}; 1 cas! [{read},5]")
    for wrong in (f"1 read {read}", f"1 cas [{read},5]", f"1 read {written}; 1 read {read}"):
        assert not is_linearizable(f"1 write {written}; {wrong}")
    assert not is_linearizable(f"1 invoke write {written}; 2 read {read}")
    both = f"1 invoke write {written}; 2 invoke write {read}"
    assert is_linearizable(f"{both}; 3 read {written}; 3 read {read}")


def test_a_number_and_a_text_are_different_keys() -> None:
    history = History()
    for f in ("put", "get"):
        for key, value in ((1, "a"), ("1", "b"), (None, "c")):
            history.invoke("p", f, key, value if f == "put" else None)
            history.ok("p", f, key, value)
    assert check(history.operations()).is_linearizable


# The window: the answers that contradict each other


@pytest.mark.parametrize(
    "story, window",
    [
        (
            "1 write 1; 1 read 1; 2 write 5; 2 read 5; 1 write 2; 3 cas! [7,8]; 3 read@y null; 4 read 1; 1 write 3",
            "write 2, read 1",
        ),
        ("1 write 1; 1 read 1; 2 read 9; 1 read 1", "read 9"),
        (
            '1 append "a"; 2 append "b"; 3 read "ab"; 1 append "c"; 2 append "d"; 3 read "abd"',
            "append c, read abd",
        ),
        # Two reads must have been of two writes, and only one is left
        ("1 invoke write 1; 2 write 2; 2 read 1; 2 write 2; 2 read 1; 1 ok write", "read 1, write 2, read 1"),
        # Of two that would do, the later one
        ("1 invoke write 1; 2 read 1; 2 write 2; 2 write 3; 2 read 1", "read 1, write 3, read 1"),
        # Of several contradictions, the one whose last answer came first
        ("1 write 1; 1 read 2; 1 read 3; 1 write 4; 1 read 1", "read 2"),
        # The write of 1 was over before that of 2 began, so it cannot explain the read
        ("1 invoke write 1; 2 read 1; 1 ok write; 1 write 2; 2 read 1", "write 2, read 1"),
    ],
)
def test_the_window_holds_what_contradicts_and_nothing_else(story: str, window: str) -> None:
    found = window_of(story)
    named = [f"{each.f} {each.result if each.f == 'read' else each.argument}" for each in found.operations]
    assert ", ".join(named) == window and found.is_minimal


def test_the_window_is_what_it_is_when_time_is_up(monkeypatch: pytest.MonkeyPatch) -> None:
    """It is right, but not as small as can be, and says so. Of a long one, the last operations are shown."""
    monkeypatch.setattr(linearizability, "LONG_QUESTIONS", 0)
    window = window_of("1 write 1; 1 write 2; 1 read 1; 1 read 2")
    assert (len(window.operations), window.is_minimal) == (4, False)
    assert describe(window)[-1] == "  (a shorter list may exist, but finding it would take too long)"
    lines = describe(window_of("; ".join(["1 write 1"] * 60 + ["1 read 2"])))
    assert len(lines) == 1 + 1 + 50 + 1 and lines[1] == "  (11 more)" and lines[-2].endswith("read -> 2")


def test_a_window_is_shown_with_lines_times_processes_and_results() -> None:
    history = told('1 write "a"; 1 cas ["a","b"]')
    history.invoke(77, "cas", "x", ["b", None], time=1.0)
    history.fail(77, "cas", "x", time=1.25)
    history.invoke(5, "get", None)
    history.ok(5, "get", None, 1)
    window, without_key = check(history.operations()).windows
    assert describe(without_key)[0] == "the register: no order explains this answer:"
    assert describe(window) == [
        'key "x": no order explains these 2 answers, whatever the other operation on it did:',
        '  lines 3-4  ?-? s          process 1   cas "a" "b" -> ok',
        '  lines 5-6  1.000-1.250 s  process 77  cas "b" null -> another value',
        "  After this cas, nothing could have changed the key so that the cas gets this answer.",
    ]
    assert describe(window_of('1 append "a"; 2 delete false'))[1:-1] == [
        '  lines 1-2  process 1  append "a" -> ok',
        "  lines 3-4  process 2  delete -> did not exist",
    ]
    long_value = describe(window_of(f'1 read "{"a" * 500}"'))[1]
    assert len(long_value) < 200 and long_value.endswith('aaa" (500 characters)')


# Hard histories


def test_appends_of_many_clients_are_ordered_as_the_read_says() -> None:
    """Not by trying all of their orders."""
    letters = "abcdefghijklmnopqrstuvwxyz"
    begun = "; ".join(f'{letter} invoke append "{letter}"' for letter in letters)
    ended = "; ".join(f"{letter} ok append" for letter in letters)
    assert is_linearizable(f'{begun}; {ended}; 1 read "{letters[::-1]}"')
    assert not is_linearizable(f'{begun}; {ended}; 1 read "{letters[:-1]}a"')
    assert is_linearizable(f'{begun}; 1 read "{letters[::-2]}"')


def test_many_operations_without_an_answer_are_no_trouble_where_no_client_saw_them() -> None:
    lost = [f'{n} invoke append "{n},"' for n in range(2, 40)] + [f"w{n} invoke write {n}" for n in range(40)]
    seen = ['1 append "x"', '1 read "x"', "1 delete true"] * 5
    assert is_linearizable("; ".join([*lost, *seen]))
    assert len(window_of("; ".join([*lost, *seen, '1 append "x"', '1 read "y"'])).operations) == 1


def test_when_time_is_up_a_key_is_undecided_and_a_contradiction_elsewhere_still_counts() -> None:
    """Whether an order exists is NP-complete: some histories are too hard."""
    chance = random.Random(1)
    numbers = range(30)
    lines = [f"{n} invoke cas [{chance.choice(numbers)},{chance.choice(numbers)}]" for n in numbers]
    lines += [f"w{n} invoke write {n}" for n in numbers] + [f"w{n} ok write" for n in numbers]
    lines += [f"r read {chance.choice(numbers)}" for _ in range(60)]
    verdict = check(told("; ".join([*lines, "r read@y 1"])).operations(), timeout=0.1)
    assert [window.key for window in verdict.windows] == ["y"] and verdict.undecided == ("x",)
    assert not Verdict((), ("x",)).is_linearizable
