"""A history is the same in each form in which people and programs save it."""

import json
import re
from typing import Any

import pytest

from raft_threads.learn.checks.histories import BadHistory, Operation
from raft_threads.learn.checks.history_files import read_history

EVENTS: list[dict[str, Any]] = [
    {"process": 1, "type": "invoke", "f": "write", "key": "x", "value": "ä"},
    {"process": 2, "type": "invoke", "f": "read", "key": "x", "value": None},
    {"process": 1, "type": "ok", "f": "write", "key": "x", "value": "ä"},
    {"process": 2, "type": "ok", "f": "read", "key": "x", "value": "ä"},
]
LINES = "".join(json.dumps(event, ensure_ascii=False) + "\n" for event in EVENTS)
OPERATIONS = [Operation(1, "write", "x", "ä", 1, None, 3), Operation(2, "read", "x", None, 2, None, 4, result="ä")]


def without_positions(operations: list[Operation]) -> list[tuple[Any, ...]]:
    """Return what the operations did."""
    return [(each.process, each.f, each.key, each.argument, each.result) for each in operations]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end_of_line", ["\n", "\r\n", "\r"])
def test_lines_are_read_in_each_encoding_and_with_each_end_of_line(encoding: str, end_of_line: str) -> None:
    assert read_history(LINES.replace("\n", end_of_line).encode(encoding)).operations() == OPERATIONS


def test_an_array_is_read_on_one_line_and_on_many() -> None:
    """Positions are lines if these can tell the events from each other."""
    on_one_line = read_history(json.dumps(EVENTS).encode())
    assert (on_one_line.unit, on_one_line.operations()) == ("event", OPERATIONS)
    history = read_history(json.dumps(EVENTS, indent=2).encode())
    assert (history.unit, history.operations()[0].invoked) == ("line", 2)
    assert without_positions(history.operations()) == without_positions(OPERATIONS)
    for objects in ("\n".join(json.dumps(event, indent=2) for event in EVENTS), LINES.replace(", ", ",\n")):
        assert without_positions(read_history(objects.encode()).operations()) == without_positions(OPERATIONS)


def test_faults_that_jepsen_caused_are_no_operations() -> None:
    fault = json.dumps({"process": "nemesis", "type": "info", "f": "start", "value": ["n1", "n2"]}) + "\n"
    assert without_positions(read_history((fault + LINES + fault).encode()).operations()) == without_positions(
        OPERATIONS
    )


EDN = """
{:type :invoke, :f :write, :value [7 "a\\"b"], :time 1500000000, :process 0, :index 0} ; with a key
{:type :info, :f :start-partition, :value nil, :process :nemesis, :error {:a #{1 2}}}
#jepsen.history.Op{:type :ok, :f :write, :value [7 "a\\"b"], :time 2500000000, :process 0, :index 1}
{:type :invoke, :f :cas, :value [7 [1 -2]], :process 1} {:type :fail, :f :cas, :value [7 [1 -2]], :process 1}
"""


@pytest.mark.parametrize("text", [EDN, f"[{EDN}]", f"({EDN})\n"])
def test_jepsens_maps_are_read(text: str) -> None:
    write, cas = read_history(text.encode()).operations()
    assert write == Operation(0, "write", 7, 'a"b', 1, 1.5, 3, 2.5)
    assert (cas.key, cas.argument, cas.result) == (7, (1, -2), False)


def test_a_register_of_jepsen_has_no_key() -> None:
    text = "{:type :invoke :f :cas :value [1 2] :process 3}{:type :ok :f :cas :value [1 2] :process 3}"
    assert read_history(text.encode()).operations() == [Operation(3, "cas", None, (1, 2), 1, None, 2, None, True)]


def test_jepsens_log_is_read() -> None:
    lines = ["INFO  jepsen.core - Running test", "INFO  jepsen.util - 0\t:invoke\t:read\tnil"]
    lines += [":nemesis :info :start nil", "0 :ok :read 3"]
    assert read_history("\n".join(lines).encode()).operations() == [
        Operation(0, "read", None, None, 2, None, 4, None, 3)
    ]


LOG = "0 :invoke :cas [1 2]\n:nemesis :info :start #object[x]\n0 :ok :cas [1 2]\n1 :invoke :write 3\n1 :fail :write 3"


@pytest.mark.parametrize("case", [str.upper, str.title])
@pytest.mark.parametrize("text", [LINES, json.dumps(EVENTS), EDN, LOG], ids=["lines", "array", "EDN", "log"])
def test_types_and_operations_are_read_in_any_letter_case(text, case) -> None:
    printed = re.sub(r"\b(invoke|ok|fail|info|read|write|cas)\b", lambda found: case(found[0]), text)
    assert printed != text and read_history(printed.encode()).operations() == read_history(text.encode()).operations()


@pytest.mark.parametrize(
    "text, other",
    [
        (LINES, '{"process": "nemesis", "type": "info", "f": "Delete"}'),
        (EDN, "{:process :nemesis, :type :info, :f :Delete}"),
        (LOG, "12:00 :INFO :db starts"),
        (LOG, "12:00 :INFO :read config from disk"),
        (LOG, ":nemesis :INFO :delete n1"),
    ],
    ids=["lines", "EDN", "log", "log level before an operation's name", "fault with an operation's name"],
)
def test_a_fault_or_a_log_level_with_capitals_is_no_operation(text, other) -> None:
    assert read_history(f"{text}\n{other}".encode()).operations() == read_history(text.encode()).operations()


@pytest.mark.parametrize("other", ["summary :OK :write 1", "7 :Fail :cas [1 2]", "db :OK :read #object[x"])
def test_an_answer_with_capitals_is_an_ordinary_line_unless_its_process_has_invoked_something(other) -> None:
    history = read_history(f"{other}\n{LOG}\n{other}".encode())
    assert history.operations() == read_history(f"\n{LOG}".encode()).operations()


@pytest.mark.parametrize("case", [str.lower, str.upper])
def test_an_answer_without_an_invocation_is_rejected_if_it_is_written_like_the_logs_events(case) -> None:
    with pytest.raises(BadHistory, match="line 2: ok for process 1, which has nothing pending"):
        read_history(case("0 :invoke :write 1\n1 :ok :read 2").encode())


@pytest.mark.parametrize("invoker, answerer", [("01", "1"), ("c2", '"c2"')])
def test_an_answer_with_capitals_may_spell_its_process_in_another_way(invoker, answerer) -> None:
    log = f"{invoker} :invoke :read nil\n{answerer} :OK :read 2"
    assert read_history(log.encode()).operations() == read_history(log.lower().encode()).operations()


@pytest.mark.parametrize("invoke", [" :invoke", ", :invoke"])
def test_a_log_may_have_capitals_only_in_its_answers(invoke) -> None:
    printed = LOG.replace(":ok", ":OK").replace(":fail", ":Fail").replace(" :invoke", invoke)
    assert read_history(printed.encode()).operations() == read_history(LOG.encode()).operations()


@pytest.mark.parametrize("case", [str.lower, str.upper])
def test_an_unknown_operation_in_a_log_is_rejected_in_any_letter_case(case) -> None:
    with pytest.raises(BadHistory, match='line 3: "f" must be one of'):
        read_history(case("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :set 2\n0 :ok :set 2").encode())


def test_keys_and_values_keep_their_case_in_a_history_that_go_has_printed(say, tmp_path) -> None:
    steps = [("Invoke", "Put", "a"), ("OK", "Put", "a"), ("Invoke", "Get", None), ("OK", "Get", "A")]
    events = [{"process": 1, "type": type, "f": f, "key": "X", "value": value} for type, f, value in steps]
    (tmp_path / "go.json").write_text(json.dumps(events), encoding="utf-8")
    said = say("check-history go.json")
    assert said.code == 1 and 'key "X": no order explains' in said.out


@pytest.mark.parametrize(
    "content, complaint",
    [
        ("ä".encode("cp1252"), "not a history: it is not UTF-8 text; save it as UTF-8"),
        (b'[{"process": 1},\n', "line 2: the closing ] is missing"),
        (b'[\n{"process": 1,\n', "line 2: not JSON: "),
        (b"[1, 2]", "event 1: not a JSON object"),
        (b"[]\n[]", "line 1: unexpected text after the closing ]"),
        (b"{:type :ok", "line 1: not EDN: it ends too early"),
        (b"{:type}", "line 1: not EDN: a map with a key that has no value"),
        (b"{:type ]}", "line 1: not EDN: unexpected ]"),
        (b"{:a " + b"[" * 100_000, "line 1: not EDN: "),
        (b"{:process 1 :type :invoke :f :txn}", 'line 1: "f" must be one of'),
    ],
)
def test_what_is_no_history_is_refused_in_one_line(content: bytes, complaint: str) -> None:
    with pytest.raises(BadHistory) as refused:
        read_history(content)
    assert str(refused.value).startswith(complaint) and "\n" not in str(refused.value)


@pytest.mark.parametrize("times, is_noted", [([1, 4, 2, 3], True), ([1, 2, 2, None], False)])
def test_times_that_go_back_get_a_note(say, tmp_path, times, is_noted) -> None:
    """As in two clients' files that were joined."""
    by_client = sorted(EVENTS, key=lambda event: event["process"])
    file = tmp_path / "joined.jsonl"
    file.write_text("\n".join(json.dumps({**event, "time": time}) for event, time in zip(by_client, times)), "utf-8")
    said = say("check-history", file)
    assert (said.code, "the time goes backward at line 3" in said.out) == (0, is_noted)
