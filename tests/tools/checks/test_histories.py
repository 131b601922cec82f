"""Recorded histories of clients: the format, what is refused, `check-history` as people and scripts see it (§8)."""

import io
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from commands_in_process import Said, Say
from processes import ROOT, run
from systems import IS_A_DIRECTORY

from raft_threads.learn.checks import command
from raft_threads.learn.checks.histories import NAMES, TYPES, BadHistory, History, Operation
from raft_threads.learn.checks.linearizability import Verdict

PAGE = ROOT / "docs" / "histories.md"


def event(type: str, f: str, value: Any = None, process: Any = 1, **more: Any) -> str:
    """Return a line of a history."""
    return json.dumps({"process": process, "type": type, "f": f, "key": "x", "value": value, **more})


def operations_of(*lines: str) -> list[Operation]:
    """Return the operations in these lines."""
    return History.from_lines(lines).operations()


# What is recorded


def test_a_history_is_written_and_read_again() -> None:
    history = History()
    history.invoke("a", "put", "x", "1", time=0.5)
    history.invoke(2, "cas", None, (None, True))
    history.ok("a", "put", "x", "1", time=0.75)
    history.info(2, "cas", None, (None, True))
    history.invoke(2, "get", "x")
    again = History.from_lines(history.to_lines())
    assert (again.operations(), again.to_lines()) == (history.operations(), history.to_lines())
    assert history.to_lines()[0] == (
        '{"process": "a", "type": "invoke", "f": "put", "key": "x", "value": "1", "time": 0.5}'
    )


def test_an_operation_knows_its_lines_its_times_and_its_result() -> None:
    """Blank lines are skipped, but they count."""
    lines = [event("invoke", "get", time=1), "", event("ok", "get", "v", time=2.5, node="n3")]
    assert operations_of(*lines) == [Operation(1, "read", "x", None, 1, 1, 3, 2.5, "v")]


def test_a_failed_cas_read_another_value_and_any_other_failure_did_nothing() -> None:
    (failed,) = operations_of(event("invoke", "cas", [1, 2]), event("fail", "cas"))
    assert failed.result is False
    for f, value in (("read", None), ("write", 1), ("append", "1"), ("delete", None)):
        assert operations_of(event("invoke", f, value), event("fail", f)) == []


def test_an_operation_without_an_answer_stays_open_and_its_process_goes_on() -> None:
    """It may take effect at any later time, or never. A read without an answer tells nothing."""
    lines = [event("invoke", "write", 1), event("info", "write"), event("invoke", "read"), event("info", "read")]
    first, second = operations_of(*lines, event("invoke", "write", 2))
    assert (first.returned, second.returned) == (None, None)


def test_read_is_get_and_write_is_put_and_no_key_is_null() -> None:
    lines = ['{"process": 1, "type": "invoke", "f": "write", "value": 1}', event("ok", "put", key=None)]
    lines += [event("invoke", "get"), event("ok", "read", 1)]
    assert [(each.f, each.key, each.returned) for each in operations_of(*lines)] == [
        ("write", None, 2),
        ("read", "x", 4),
    ]


# What is refused


@pytest.mark.parametrize(
    "line, complaint",
    [
        ("{", "not JSON: Expecting property name"),
        ('{"process": 2, "type": "ok", "f": "read", "key": "x"}', 'the "value" of a successful read'),
        ("[1]", "not a JSON object"),
        ("[" * 100_000, "not JSON"),
        ('{"process": 1, "f": "read"}', '"type" must be one of invoke, ok, fail, info'),
        (event("done", "read"), '"type" must be one of'),
        (event("invoke", "fly"), '"f" must be one of read, get,'),
        ('{"process": 1, "type": "invoke", "f": ["read"]}', '"f" must be one of'),
        (event("invoke", "read", process=None), '"process" must be'),
        (event("invoke", "read", process=True), '"process" must be'),
        (event("invoke", "read", key=1.5), '"key" must be'),
        (event("invoke", "read", key=False), '"key" must be'),
        (event("invoke", "read", time="noon"), '"time" must be'),
        (event("invoke", "write", [1]), 'the "value" of a write must be'),
        (event("invoke", "write", float("nan")), 'the "value" of a write must be'),
        ('{"process": 1, "type": "invoke", "f": "write"}', 'the "value" of a write must be'),
        (event("invoke", "append", 1), 'the "value" of an append must be text'),
        (event("invoke", "cas", 1), r'the "value" of a cas must be \[expected, new\]'),
        (event("invoke", "cas", [1, 2, 3]), r'the "value" of a cas must be \[expected, new\]'),
        (event("invoke", "cas", [1, {}]), r'the "value" of a cas must be \[expected, new\]'),
        (event("ok", "read", 1), "ok for process 1, which has nothing pending"),
        (event("info", "read", process="p"), "info for process 'p', which has nothing pending"),
    ],
)
def test_a_line_that_makes_no_sense_is_refused(line: str, complaint: str) -> None:
    with pytest.raises(BadHistory, match=f"^line 3: {complaint}") as refused:
        operations_of(event("invoke", "read", process=2), "", line)
    assert "\n" not in str(refused.value)


@pytest.mark.parametrize(
    "line, complaint",
    [
        (event("invoke", "read"), 'process 1 invokes read while delete of key "x" from line 1 is pending'),
        (event("ok", "read", 1), 'ok for read of key "x", but delete of key "x" from line 1 is pending'),
        (event("fail", "delete", key="y"), 'fail for delete of key "y", but delete of key "x"'),
        (event("ok", "delete", key=None), 'ok for delete of key null, but delete of key "x"'),
        (event("ok", "delete", "yes"), 'the "value" of a successful delete must be true, false or null'),
        (event("ok", "delete", 1), 'the "value" of a successful delete must be true, false or null'),
    ],
)
def test_an_answer_that_does_not_belong_to_what_is_pending_is_refused(line: str, complaint: str) -> None:
    with pytest.raises(BadHistory, match=f"^line 2: {complaint}"):
        operations_of(event("invoke", "delete"), line)


def test_what_is_refused_while_recording_is_not_recorded() -> None:
    history = History()
    history.invoke(1, "get", "x")
    mistakes: list[Callable[[], None]] = [
        lambda: history.ok(1, "get", "y", "1"),
        lambda: history.ok(1, "get", "x", [1]),
        lambda: history.invoke(1, "get", "x"),
        lambda: history.invoke(2, "append", "x", 1),
        lambda: history.fail(2, "get", "x"),
    ]
    for mistake in mistakes:
        with pytest.raises(BadHistory, match="line 2: "):
            mistake()
    history.ok(1, "get", "x", "1")
    assert len(history.to_lines()) == 2 and len(history.operations()) == 1


# The command


GOOD = [event("invoke", "put", "1"), event("ok", "put"), event("invoke", "get"), event("ok", "get", "1")]


def checked(say: Say, *lines: str) -> Said:
    """Check a history of these lines."""
    Path("h").write_text("".join(line + "\n" for line in lines), encoding="utf-8")
    code, out, err = say("check-history h")
    return Said(code, without_time(out), err)


def without_time(text: str) -> str:
    """Return `text` with no time that the check took."""
    return re.sub(r"checked in \d+\.\d+ s", "checked in ... s", text)


def test_the_exit_code_says_whether_a_history_is_linearizable(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """0 yes; 1 no, and why; 3 undecided when the time was up."""
    code, out, err = checked(say, *GOOD, event("invoke", "put", "3", key=None))
    assert (code, err) == (0, "")
    assert out == "linearizable: 3 operations on 2 keys, 1 of them without an answer; checked in ... s\n"
    code, out, err = checked(say, *GOOD[:3], event("ok", "get", "2"))
    assert (code, err) == (1, "")
    assert out.splitlines() == [
        "not linearizable: 2 operations on 1 key, 0 of them without an answer; checked in ... s",
        'key "x": no order explains this answer, whatever the other operation on it did:',
        '  lines 3-4  process 1  read -> "2"',
        '  Nothing could have set the key to "2" before the read was answered.',
    ]
    monkeypatch.setattr(command, "check", lambda operations, timeout: Verdict((), ("x",)))
    code, out, err = checked(say, *GOOD)
    assert (code, err) == (3, "") and out.startswith("undecided: ")
    assert out.splitlines()[1:] == ['key "x": undecided after 60 s; try a longer --timeout']


def test_a_file_that_is_not_a_history_is_exit_code_2_and_one_line(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """A dash is standard input."""
    error = 'raft-threads check-history: h: line 5: "type" must be one of invoke, ok, fail, info\n'
    assert checked(say, *GOOD, "{}") == (2, "", error)
    Path("h").write_bytes(b"\xff")
    monkeypatch.setattr("sys.stdin", typed("no history"))
    for name, complaint in (
        ("h", "not UTF-8"),
        (".", IS_A_DIRECTORY),
        ("none", "No such file"),
        ("-", "line 1: not JSON"),
    ):
        code, out, err = say(f"check-history {name}")
        assert (code, out, err.count("\n")) == (2, "", 1)
        assert err.startswith(f"raft-threads check-history: {name}: ") and complaint in err
    monkeypatch.setattr("sys.stdin", typed("\n".join(GOOD)))
    assert say("check-history -").code == 0


def typed(text: str) -> io.TextIOWrapper:
    """Return a standard input with this text."""
    return io.TextIOWrapper(io.BytesIO(text.encode()), encoding="utf-8")


@pytest.mark.parametrize(
    "lines", [[], [""], [event("invoke", "put", 1)], [event("invoke", "get"), event("fail", "get")]]
)
def test_a_history_without_answers_is_not_called_linearizable(say: Say, lines: list[str]) -> None:
    error = "raft-threads check-history: h: nothing to check: it has no answers\n"
    assert checked(say, *lines) == (2, "", error)


def test_a_failed_cas_may_have_found_the_expected_value_if_it_did_not_take_place(say: Say) -> None:
    """Jepsen writes `fail` for both. The answer says so, and names the option."""
    lines = [*GOOD, event("invoke", "cas", ["1", "2"]), event("fail", "cas"), event("invoke", "get")]
    code, out, _ = checked(say, *lines, event("ok", "get", "1"))
    assert (code, out.splitlines()[-1]) == (
        1,
        "A failed cas is taken to have found a different value. If it may not have run, use --ignore-failed-cas.",
    )
    assert say("check-history --ignore-failed-cas h").code == 0
    assert "--ignore-failed-cas" not in checked(say, *GOOD[:3], event("ok", "get", "2")).out


def test_an_absent_key_that_was_read_as_empty_text_is_explained(say: Say) -> None:
    code, out, _ = checked(say, event("invoke", "get"), event("ok", "get", ""))
    assert (code, out.splitlines()[-1]) == (1, '"" counts as a value. A read of an absent key must return null.')


# The page


def test_the_pages_example_gives_what_the_page_says(tmp_path: Path) -> None:
    """docs/histories.md: file, command and output, as a user runs it."""
    history, session = re.findall(r"```\n(.*?)```", PAGE.read_text(encoding="utf-8"), re.DOTALL)
    command, expected = session.split("\n", 1)
    assert command == "$ python3 run_demo.py check-history stale.jsonl"
    (tmp_path / "stale.jsonl").write_text(history, encoding="utf-8")
    done = run("check-history", "stale.jsonl", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (1, "")
    assert without_time(done.stdout) == without_time(expected)


def test_the_page_lists_every_type_and_every_operation() -> None:
    first_cells = re.findall(r"^\| (`[^|]*) \|", PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    listed = {name for cell in first_cells for name in re.findall(r"`(\w+)`", cell)}
    assert {*TYPES, *NAMES} <= listed
    assert listed - {*TYPES, *NAMES} == {"process", "type", "f", "key", "value", "time"}
