"""Diagrams as text, `raft-threads diagram`, and the demo's --trace and --diagram (docs/trace-format.md)."""

from collections.abc import Callable
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from commands_in_process import Say
from svg_trees import words_in
from systems import IS_A_DIRECTORY, with_slashes
from traces import DONE, HEARTBEAT, WRITE, Script, small

from raft_threads.cli.hints import hint
from raft_threads.learn.diagrams.space_time import MOST_ROWS, Window
from raft_threads.learn.diagrams.text import draw_text
from raft_threads.log import LogEntry
from raft_threads.server.events import environment, events
from raft_threads.server.events.trace import TraceWriter

ROOT = Path(__file__).resolve().parents[3]


# The text


def test_the_text_has_a_column_for_each_server_and_a_line_for_each_event() -> None:
    """Role letters and terms, arrows, what is lost, and heartbeats of no effect in one line."""
    script = small()
    script.around(environment.LinksCut, links=(("n2", "n3"), ("n3", "n2")))
    script.event(events.ElectionTimerSet, "n2", timeout=0.2)
    lost = "LOST: the network is partitioned"
    assert draw_text(script.run()) == [
        "  seconds  n1  n2  n3",
        " 0.000000  F0          n1 starts",
        " 0.001000  |   F0      n2 starts",
        " 0.002000  |   |   F0  n3 starts",
        " 0.003000  F0  |   |   n1 times out",
        " 0.004000  C1  |   |   n1 candidate, term 1",
        " 0.005000  C1  |   |   n1 ->n2 RequestVote(term 1, last 0/0)",
        " 0.006000  |   F1  |   n2 <-n1 RequestVote(term 1, last 0/0)",
        " 0.007000  |   F1  |   n2 votes for n1",
        " 0.008000  |   F1  |   n2 ->n1 RequestVoteReply(term 1, granted)",
        " 0.009000  L1  |   |   n1 <-n2 RequestVoteReply(term 1, granted)",
        " 0.010000  L1  |   |   n1 leads term 1",
        " 0.011000  L1  |   |   n1 appends 1: x=1",
        " 0.012000  L1  |   |   n1 ->n2 AppendEntries(term 1, prev 0/0, [1/1 x=1], commit 0)",
        f" 0.013000  L1  |   |   n1 ->n3 AppendEntries(term 1, prev 0/0, [1/1 x=1], commit 0)  {lost}",
        " 0.014000  |   F1  |   n2 <-n1 AppendEntries(term 1, prev 0/0, [1/1 x=1], commit 0)",
        " 0.015000  |   F1  |   n2 appends 1: x=1",
        " 0.016000  |   F1  |   n2 ->n1 AppendEntriesReply(term 1, success)",
        " 0.018000  L1  |   |   n1 <-n2 AppendEntriesReply(term 1, success)",
        " 0.019000  L1  |   |   n1 commits 1",
        " 0.020000  L1  |   |   n1 applies 1: x=1",
        " 0.021000  |   |   |   ... 2 messages that had no effect",
        " 0.025000      |   |   n1 crashes",
        " 0.026000      |   |   ~~~ partition: n2–n3 ~~~",
    ]


def test_two_messages_of_no_effect_are_shown_and_arrivals_out_of_order_told() -> None:
    """A line that says less than those it stands for would be no gain."""
    script = Script("n1", "n2")
    script.exchange("n1", "n2", HEARTBEAT, DONE)
    script.send("n1", "n2", HEARTBEAT)
    script.receive("n1", "n2", HEARTBEAT)
    script.receive("n1", "n2", HEARTBEAT)
    script.event(events.LeaderRecognized, "n2", leader="n1")
    lines = draw_text(script.run(), Window(0.0035))
    assert [line[19:] for line in lines[1:]] == ["... 2 messages that had no effect", "n2 follows n1 in term 0"]
    lines = draw_text(script.run(), Window(0.0055))
    assert [line[19:] for line in lines[1:]] == [
        "n2 <-n1 AppendEntries(term 1, prev 0/0, [], commit 0)  AGAIN",
        "n2 follows n1 in term 0",
    ]


def test_lines_of_text_are_cut_to_the_width_and_never_broken() -> None:
    """--width; and commands with newlines stay on their line."""
    script = Script("n1", "n2")
    script.event(events.EntriesAppended, "n1", entries=(LogEntry(1, 1, "command", b"a\nb\x1b[2J"),))
    script.send("n1", "n2", WRITE)
    whole, cut = draw_text(script.run()), draw_text(script.run(), width=40)
    assert len(whole) == len(cut) == 3
    assert whole[1].endswith("appends 1: a\\nb\\x1b[2J")
    assert [len(line) <= 40 for line in cut] == [True] * 3 and cut[2].endswith("…")


# The command


@pytest.fixture(name="traced")
def trace_in_the_directory(say: Say) -> Callable[..., None]:
    """Call it with a script to write its trace to `run.trace`, where commands run."""

    def traced(script: Script, **metadata: Any) -> None:
        with open("run.trace", "w", encoding="ascii", newline="\n") as file:
            writer = TraceWriter(file, script.servers, metadata)
            for record in script.records:
                writer.observe(record)

    return traced


def test_the_command_draws_beside_the_trace_or_where_it_is_told(say: Say, traced: Callable[..., None]) -> None:
    """docs/trace-format.md."""
    traced(small(), seed=7, profile={"nested": 1})
    assert say("diagram run.trace") == (0, "run.svg: 0.000 to 0.025 s\n", "")
    words = words_in(ElementTree.parse("run.svg").getroot())
    assert {"run.trace", "seed 7, 0.000 to 0.025 s"} <= set(words)
    assert say("diagram run.trace -o other --from 0.005 --to 0.010").code == 0
    assert "candidate, term 1" not in Path("other").read_text(encoding="utf-8")


def test_the_command_writes_text_to_standard_output_or_a_file(say: Say, traced: Callable[..., None]) -> None:
    """Whole lines, where there is no terminal."""
    traced(small())
    code, output, errors = say("diagram run.trace --text")
    assert (code, output.splitlines(), errors) == (0, draw_text(small().run()), "")
    assert say("diagram run.trace --text -o run.txt --width 30") == (0, "", "")
    assert Path("run.txt").read_text(encoding="utf-8").splitlines() == draw_text(small().run(), width=30)


def test_a_long_run_is_drawn_from_its_beginning(say: Say, traced: Callable[..., None]) -> None:
    """2,000 moments a picture, and the line says where it goes on."""
    script = Script("n1", "n2", story="start" + "; exchange n1 n2 write done" * (MOST_ROWS // 4 + 5))
    said_so = f"0.000 to 1.999 s, the first {MOST_ROWS} of {MOST_ROWS + 22} moments"
    go_on = hint("diagram", "run.trace", "--from", "1.999", "-o", "from-1.999.svg")
    traced(script)
    assert say("diagram run.trace").out == f"run.svg: {said_so}; to draw what follows: {go_on}\n"
    assert said_so in words_in(ElementTree.parse("run.svg").getroot())
    assert say("diagram run.trace --from 1.999").out == "run.svg: 1.999 to 2.021 s\n"


@pytest.mark.parametrize(
    "arguments, code, complaint",
    [
        ("no.trace", 1, "no.trace: No such file or directory"),
        ("..", 1, f"..: {IS_A_DIRECTORY}"),
        ("damaged.trace", 1, "damaged.trace:2: this is not JSON"),
        ("empty.trace", 1, "the trace contains no events"),
        ("empty.trace --text", 1, "the trace contains no events"),
        ("run.trace --from 99", 1, "the trace lasts 0.025 s, and has no events between"),
        ("run.trace --text --from 99", 1, "the trace lasts 0.025 s"),
        ("run.trace -o no/such.svg", 1, "no/such.svg: No such file or directory"),
        ("", 2, "the following arguments are required: TRACE"),
        ("run.trace --from x", 2, "'x' is not a number of seconds"),
        ("run.trace --from -1", 2, "a run starts at 0 seconds"),
        ("run.trace --to nan", 2, "a run starts at 0 seconds"),
        ("run.trace --from 2 --to 1", 2, "--from must not be later than --to"),
        ("run.trace --width 80", 2, "--width needs --text"),
        ("run.trace --text --width 3", 2, "--width needs --text, and must be at least 20"),
        ("run.trace -o run.trace", 2, "run.trace is the trace itself; name another file with -o"),
        ("run.svg", 2, "run.svg is the trace itself; name another file with -o"),
    ],
)
def test_what_is_wrong_is_said_in_one_line_and_the_trace_stays_as_it_is(
    arguments: str, code: int, complaint: str, say: Say, traced: Callable[..., None]
) -> None:
    """Exit code 1 for what is in the files, 2 for arguments."""
    traced(small())
    before = Path("run.trace").read_bytes()
    header = before.decode().splitlines()[0] + "\n"
    Path("damaged.trace").write_text(header + "{\n", encoding="utf-8")
    Path("empty.trace").write_text(header, encoding="utf-8")
    exit_code, output, errors = say(f"diagram {arguments}")
    assert (exit_code, output) == (code, "")
    last = with_slashes(errors.splitlines()[-1])
    assert complaint in last and last.startswith("raft-threads")
    assert code == 2 or len(errors.splitlines()) == 1
    assert Path("run.trace").read_bytes() == before and not Path("run.svg").exists()
