"""What all commands that read a user's file have in common: exit codes, limits, and text that stays text."""

import errno
import io
import json
import sys
from xml.etree import ElementTree

import pytest
from processes import ROOT

from raft_threads.learn.checks import command as check_history
from raft_threads.learn.checks import exit_codes
from raft_threads.learn.your_raft import check_trace_command
from raft_threads.server.system import text_files

HEADER = '{"raft_threads_trace":1,"servers":["n1"],"metadata":{}}\n'
RED = "n1\x1b[31m\nforged"
MARKUP = "<!--<script></script>]]>&\"'"


@pytest.fixture
def run(say, tmp_path):
    """Run a command on a file that has this text."""

    def with_file(command, text):
        (tmp_path / "file").write_bytes(text.encode())
        words = {"lab": ["run_demo.py", "lab", "--save", tmp_path / "page.html", "trace"]}.get(command, command.split())
        return say(*words, tmp_path / "file")

    return with_file


def lines(*records):
    return "".join(json.dumps(record) + "\n" for record in records)


def two_leaders(name, **more):
    return lines(*({"server": each, "term": 1, "role": "leader", "voted_for": each, **more} for each in (name, "n2")))


def stale_read(process=1, value=2):
    return lines(*({"process": process, "type": type, "f": "read", "value": value} for type in ("invoke", "ok")))


@pytest.fixture
def trace():
    """A trace with one record of each kind."""
    return (ROOT / "tests" / "released" / "records.trace").read_text(encoding="utf-8")


# Exit code 1 means "wrong"


@pytest.mark.parametrize(
    "text, complaint",
    [
        ("1\t:invoke\t:cas\t[1 2]\n1\t:ok\t:cas\t[1", "line 2: not EDN"),
        ("1 :invoke :write " + "[" * 5000, "line 1: not EDN"),
        ('1 :invoke :write "\\q"', "line 1: not EDN"),
        ("{:process 1 :type :invoke :f :read :time 1%s}" % ("0" * 400), 'line 1: "time"'),
        ("{:type " + ";" * 100, "line 1: not EDN"),
        ("x" * 500_000, "line 1: not JSON"),
    ],
    ids=["torn", "deep", "odd escape", "huge time", "a comment of semicolons", "no blanks"],
)
def test_a_damaged_history_is_named_by_its_line(run, text, complaint):
    """The last two took exponential and quadratic time: hours, at this size."""
    said = run("check-history", text)
    assert said.code == 2 and complaint in said.err and said.err.count("\n") == 1


@pytest.mark.parametrize("value", ['{"n1" ##Inf}', "[##-Inf ##NaN]", "[\\] \\space]", "{:a #_ :b 1}", "[#'a/b]"])
@pytest.mark.parametrize("form", ["{} :{} :{} {}", "{{:process {} :type :{} :f :{} :value {}}}"])
def test_the_nemesis_may_report_any_value_of_clojure(run, form, value):
    events = [(1, "invoke", "read", "nil"), (":nemesis", "info", "bump", value), (1, "ok", "read", "nil")]
    assert run("check-history", "\n".join(form.format(*event) for event in events)).code == 0


def test_a_long_number_can_be_shown(run):
    said = run("check-history", stale_read(value=10**300))
    assert (said.code, said.err) == (1, "") and "(301 characters)" in said.out


@pytest.mark.parametrize("command, code", [("check-trace", 2), ("diagram", 1), ("lab", 2)])
def test_a_time_that_no_clock_shows_is_named_by_its_line(run, command, code):
    said = run(command, HEADER + lines({"event": "Crashed", "when": 10**400, "server": "n1"}))
    assert said.code == code and "file:2: when: should be a number" in said.err


def test_the_lab_names_the_line_of_a_server_that_never_started(run, trace):
    votes = [line for line in trace.splitlines(keepends=True) if '"VoteReceived"' in line]
    said = run("lab", HEADER + votes[0].replace('"server":"', '"server":"other '))
    assert said.code == 2 and "line 2 of the trace" in said.err


@pytest.mark.parametrize(
    "change, cause",
    [
        (lambda text: text.replace("\n", "\r"), "file:1: the lines end in CR; save the file with LF or CR LF\n"),
        (lambda text: text.replace("\n", "\n  \n", 1), "file:2: this line is empty"),
        (lambda text: "# run 7\n" + text, "file:2: this is the header of a recorded trace"),
    ],
)
def test_a_trace_that_an_editor_has_changed_is_rejected_with_the_cause(run, trace, change, cause):
    said = run("check-trace", change(trace))
    assert said.code == 2 and cause in said.err


CHECKERS = [("check-history", check_history, "check"), ("check-trace", check_trace_command, "verdicts")]


@pytest.mark.parametrize("error, words", [(MemoryError, "not enough memory"), (KeyError, "report this bug")])
@pytest.mark.parametrize("command, module, function", CHECKERS)
def test_a_checker_that_fails_gives_no_verdict(run, monkeypatch, command, module, function, error, words):
    def fail(*arguments, **options):
        raise error

    monkeypatch.setattr(module, function, fail)
    said = run(command, stale_read())
    assert said.code == 2 and words in said.err.splitlines()[-1]


def test_a_full_disk_is_no_verdict(run, monkeypatch):
    class Full(io.StringIO):
        def write(self, text):
            raise OSError(errno.ENOSPC, "No space left")

    monkeypatch.setattr(exit_codes, "forget_the_rest", lambda: None)
    with monkeypatch.context() as patch:
        patch.setattr(sys, "stdout", Full())
        assert run("check-history", stale_read(value=None)).code == 2


# The limit for a line


@pytest.mark.parametrize(
    "command, first, code",
    [
        *[("check-history", "\n", 2), ("check-history", "\r", 2), ("check-trace", "\n", 2), ("lab", "\n", 2)],
        *[("check-trace", HEADER, 2), ("diagram", HEADER, 1), ("lab", HEADER, 2)],
    ],
)
def test_a_line_past_the_limit_is_rejected(run, monkeypatch, command, first, code):
    monkeypatch.setattr(text_files, "LONGEST_LINE", 1000)
    monkeypatch.setattr(text_files, "PIECE", 100)
    said = run(command, first + "x" * 1001)
    assert said.code == code and "2: this line is longer than the limit of 0.001 MB" in said.err


@pytest.mark.parametrize("read", [text_files.whole_content, lambda file: b"".join(text_files.lines_of(file))])
def test_the_rest_of_a_long_line_is_not_read(monkeypatch, read):
    monkeypatch.setattr(text_files, "LONGEST_LINE", 1000)
    monkeypatch.setattr(text_files, "PIECE", 100)
    short_lines = (b"x" * 999 + b"\n") * 5
    assert read(io.BytesIO(short_lines)) == short_lines
    file = io.BytesIO(b"x" * 10_000)
    with pytest.raises(text_files.LineTooLong):
        read(file)
    assert file.tell() <= 1100


# The user's text stays text


@pytest.mark.parametrize(
    "command, text",
    [
        ("check-trace", two_leaders(RED)),
        ("check-trace", lines({"server": RED, "term": 1, "role": "candidate", "voted_for": RED})),
        ("check-trace", lines({"run": RED}) + two_leaders("n1") + lines({"run": "next"}) + two_leaders("n1")),
        ("check-history", stale_read(process=RED)),
        *[(command, HEADER.replace("1", json.dumps(RED), 1)) for command in ("check-trace", "diagram", "lab")],
    ],
    ids=["wrong", "sound", "name of a run", "process", "check-trace", "diagram", "lab"],
)
def test_control_characters_from_a_file_are_shown_and_not_obeyed(run, command, text):
    said = run(command, text)
    assert "n1\\x1b[31m\\nforged" in said.out + said.err and "\x1b" not in said.out + said.err


def test_control_characters_in_a_recorded_trace_are_shown_and_not_obeyed(run, trace):
    said = run("check-trace", trace.replace('"n1"', json.dumps(RED)))
    assert said.code == 1 and "\\x1b[31m" in said.out and "\x1b" not in said.out


def data_in(page):
    """Return the text of each element with JSON. A browser would look for tags in it, so none may begin."""
    texts = [part.partition(">")[2].partition("</script>")[0] for part in page.split('type="application/json"')[1:]]
    assert texts and not any("<" in text for text in texts)
    return [json.loads(text) for text in texts]


def test_markup_in_a_run_stays_data_in_a_saved_page(run, tmp_path):
    assert run("lab", two_leaders(MARKUP)).code == 0
    (recording,) = data_in((tmp_path / "page.html").read_text(encoding="utf-8"))
    assert json.dumps(MARKUP) in json.dumps(recording)


def test_markup_in_a_run_stays_text_in_a_diagram(run, trace, tmp_path):
    assert run("diagram", trace.replace('"n1"', json.dumps(MARKUP))).code == 0
    assert MARKUP in list(ElementTree.parse(tmp_path / "file.svg").getroot().itertext())
