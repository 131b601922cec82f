"""Space-time diagrams: what they show of a run, where it stands, and how it is drawn (§5)."""

import io
import re
from collections import Counter
from collections.abc import Iterator
from typing import Any
from xml.etree import ElementTree

import pytest
from svg_trees import SVG, groups, parsed, title_of, words_in
from traces import HEARTBEAT, REFUSED, WRITE, Script, busy, small

from raft_threads.learn.diagrams.labels import duration_text
from raft_threads.learn.diagrams.layout import LANE_WIDTH, Layout, fitted, lay_out, text_width
from raft_threads.learn.diagrams.run import Run, is_heartbeat
from raft_threads.learn.diagrams.space_time import Window, draw_up
from raft_threads.learn.diagrams.svg import draw_svg
from raft_threads.learn.diagrams.text import draw_text
from raft_threads.log import LogEntry, SnapshotMetadata
from raft_threads.messages import AppendEntries
from raft_threads.server.events import environment, events
from raft_threads.server.events.entry_text import command_text
from raft_threads.server.events.trace import Header, Trace, TraceWriter, read_trace
from raft_threads.state import Role

# What is shown


@pytest.mark.parametrize(
    "failure, told", [(None, ["crashes"]), ("the disk is full", ["stops: the disk is full", "crashes"])]
)
def test_the_crash_of_a_real_server_is_told_once_but_a_failure_before_it_stays(failure, told) -> None:
    """A cluster on sockets stops a server in order to crash it."""
    state = events.StateSummary(1, Role.FOLLOWER, None, None, 0, 0, 0, 0)
    start = events.Restarted("n1", 0.0, state, (), SnapshotMetadata())
    run = Run(
        Trace(Header(("n1",)), [start, events.Stopped("n1", 0.7, state, failure), environment.Crashed(0.8, "n1")])
    )
    assert [line.partition("n1 ")[2] for line in draw_text(run)[2:]] == told
    assert [mark.label for mark in draw_up(run).marks[1:]] == told


def test_a_lane_tells_role_and_term_from_row_to_row() -> None:
    """Fig. 4: follower, candidate, leader; and down, before the start and after a crash."""
    picture = draw_up(small().run())
    lane = [(stretch.role, stretch.term, stretch.new_term) for stretch in picture.lanes["n1"]]
    assert lane == [
        (None, 0, False),
        (Role.FOLLOWER, 0, True),
        (Role.CANDIDATE, 1, True),
        (Role.LEADER, 1, False),
        (None, 1, False),
    ]


def test_a_server_that_is_down_stays_down_whatever_it_still_says() -> None:
    """Threads that end may report a message after the node has stopped; only Restarted brings it back."""
    script = Script("n1", "n2", story="start; stop n1; answer n2 n1 write done; crash n1")
    assert draw_up(script.run()).lanes["n1"][-1].role is None
    script.event(events.Restarted, "n1", entries=(), start=SnapshotMetadata())
    picture = draw_up(script.run())
    assert [stretch.role for stretch in picture.lanes["n1"]] == [None, Role.FOLLOWER, None, Role.FOLLOWER]
    assert [mark.label for mark in picture.marks if mark.server == "n1"] == ["starts", "crashes", "starts"]


def test_each_message_is_an_arrow_with_its_kind_and_fate() -> None:
    """Two RPCs, their replies, and one that is lost. An idle heartbeat is left out."""
    arrows = [(arrow, arrow.delivery) for arrow in draw_up(small().run()).arrows]
    assert [(arrow.kind, way.reply is not None, way.sender, way.receiver, arrow.fate) for arrow, way in arrows] == [
        ("vote", False, "n1", "n2", "received"),
        ("vote", True, "n2", "n1", "received"),
        ("append", False, "n1", "n2", "received"),
        ("append", False, "n1", "n3", "lost"),
        ("append", True, "n2", "n1", "received"),
    ]


def test_a_heartbeat_is_of_no_effect_only_if_nothing_changed() -> None:
    """One that tells of a commit or a leader is not, nor is a refusal. Entries applied in between do not count."""
    script = Script(story="exchange n1 n2 heartbeat done; exchange n1 n2 heartbeat done")  # nothing was known before
    script.event(events.Applied, "n2", {"last_applied": 1}, entry=WRITE.entries[0], result=b"")
    script.send("n1", "n2", HEARTBEAT)
    script.event(events.ElectionTimerSet, "n2", {"commit_index": 1}, timeout=0.2)
    script.receive("n1", "n2", HEARTBEAT)
    script.exchange("n1", "n2", HEARTBEAT, REFUSED)
    run = script.run()
    heartbeats = [run.is_quiet(delivery) for delivery in run.deliveries if is_heartbeat(delivery.message)]
    assert heartbeats == [False, True, True, True, False, True, False]
    assert len(draw_up(run).arrows) == 3


def test_what_is_lost_as_it_was_lost_before_is_of_no_effect() -> None:
    """§5.5: a leader that is cut off repeats itself. What arrived, and got no reply, is another matter."""
    lost = "; ".join(f"send n1 n2 {one}; give_up n1 n2 {one}" for one in ("write", "write", "ask", "write"))
    for story, quiet in (
        (lost, [False, True, False, False]),
        (
            "send n1 n2 write; receive n1 n2 write; give_up n1 n2 write; send n1 n2 write; give_up n1 n2 write",
            [False] * 2,
        ),
    ):
        run = Script(story=story).run()
        assert list(map(run.is_quiet, run.deliveries)) == quiet


def test_a_partition_is_told_by_its_parts_and_other_cuts_link_by_link() -> None:
    story = "start; cut n1-n3 n2-n3; send n1 n2 ask; cut n3-n4; send n1 n2 ask; heal n3>n4 n3>n1; send n1 n2 ask; "
    first, second, third = draw_up(Script("n1", "n2", "n3", "n4", story=story + "heal n1>n3 n4>n3 n2-n3").run()).bands
    assert (first.label, first.groups) == ("partition: n1–n3, n2–n3", ())
    assert (second.label, second.groups) == ("partition: n1 n2 n4 | n3", (("n1", "n2", "n4"), ("n3",)))
    assert (third.label, third.groups) == ("partition: n2–n3, n1→n3, n4→n3", ())
    assert first.last == second.first and second.last == third.first < third.last


def test_a_cut_that_lasts_until_the_end_is_drawn_to_the_end() -> None:
    script = Script("n1", "n2", story="start; cut n1>n2" + 3 * "; exchange n1 n2 write done")
    (band,) = draw_up(script.run()).bands
    assert (band.first, band.last) == (2, 14)
    (band,) = draw_up(script.run(), Window(0.006, 0.008)).bands
    assert (band.first, band.last) == (0, 2)


def test_a_stall_lasts_as_long_as_it_says() -> None:
    script = Script("n1", "n2", story="start")
    script.around(environment.Stalled, server="n1", thread="n1/disk", duration=0.0025)
    script.exchange("n1", "n2", WRITE, REFUSED)
    (pause,) = draw_up(script.run()).pauses
    assert (pause.server, pause.first, pause.last) == ("n1", 2, 4)


def test_a_window_knows_what_came_before_and_shows_messages_that_cross_its_edges() -> None:
    run = small().run()
    seconds = run.seconds
    received = next(delivery.received for delivery in run.deliveries if delivery.message == WRITE)
    assert received is not None
    picture = draw_up(run, Window(seconds[received], seconds[received + 1]))
    assert len(picture.rows) == 2
    assert [picture.lanes[name][0].role for name in ("n1", "n2")] == [Role.LEADER, Role.FOLLOWER]
    assert [(arrow.first, arrow.last, arrow.fate) for arrow in picture.arrows] == [(None, 0, "received")]
    picture = draw_up(run, Window(seconds[received - 2], seconds[received - 1]))
    leaving = [(arrow.first, arrow.last, arrow.fate) for arrow in picture.arrows]
    assert leaving == [(0, None, "in flight"), (1, None, "lost")]
    assert draw_up(run, Window(1e6)).rows == []


def test_time_never_goes_back_where_clocks_differ() -> None:
    script = Script("n1", "n2", story="start")
    for pause in (100, -60):
        script.pass_time(pause)
        script.event(events.ElectionTimedOut, "n1")
    assert script.run().seconds == pytest.approx([0.0, 0.001, 0.102, 0.102])


# Where it stands


def neighbours(layout: Layout) -> Iterator[tuple[Any, Any]]:
    """Yield the pairs of texts that are near enough to each other to touch."""
    ordered = sorted(layout.all_texts(), key=lambda text: text.box.top)
    for index, text in enumerate(ordered):
        for other in ordered[index + 1 : index + 60]:
            if other.box.top <= text.box.bottom:
                yield text, other


def test_no_two_texts_overlap_and_none_reaches_into_the_next_lane() -> None:
    """Names, labels, terms, times and cuts, at random; and many wide terms on one lane."""
    terms = Script("n1", "n2")
    for term in range(12_345_678, 12_345_690):
        terms.receive("n2", "n1", HEARTBEAT, term=term)
    for script in (busy(5, 3, 200), busy(8, 10, 200), terms):
        layout = lay_out(draw_up(script.run()))
        for text, other in neighbours(layout):
            assert not text.box.overlaps(other.box), f"{text} and {other}"
        for mark, label in layout.labels:
            assert layout.x_of(mark.server) + LANE_WIDTH / 2 < label.box.left
            assert label.box.right < layout.x_of(mark.server) + layout.pitch - LANE_WIDTH / 2
        assert max(text.box.right for text in layout.all_texts()) <= layout.width
        assert max(text.box.bottom for text in layout.all_texts()) <= layout.height
    assert len(layout.terms) == 12


def test_rows_go_down_every_message_falls_and_the_axis_tells_the_true_time() -> None:
    """Also where everything happens at once. Names are repeated, so that one is always on the screen."""
    picture = draw_up(busy(9, 5, 200).run())
    layout = lay_out(picture)
    assert all(one < other for one, other in zip(layout.rows, layout.rows[1:]))
    for arrow in picture.arrows:
        if arrow.first is not None and arrow.last is not None:
            assert layout.rows[arrow.last] - layout.rows[arrow.first] >= 3
    assert len(layout.ticks) > 10 and {tick.text for tick in layout.ticks} <= {
        f"{second:.3f}" for second in picture.rows
    }
    assert Counter(tick.text for tick in layout.ticks).most_common(1)[0][1] == 1
    assert max(lower - upper for upper, lower in zip(layout.headings, layout.headings[1:])) < 1000


def test_a_quiet_phase_takes_little_room_and_a_long_wait_hardly_more_than_a_short_one() -> None:

    def height(exchange: str, pause: int) -> float:
        script = Script("n1", "n2", story=f"exchange n1 n2 heartbeat done{f'; {exchange}; pass_time {pause}' * 100}")
        return lay_out(draw_up(script.run())).height

    write = height("exchange n1 n2 write done", 50)
    assert height("exchange n1 n2 heartbeat done", 50) < write / 2
    assert height("exchange n1 n2 write done", 5000) < 2 * write


# The drawing


@pytest.mark.parametrize("script", [small(), busy(1, 5, 60), busy(2, 10, 120)], ids=["small", "five", "ten"])
def test_the_drawing_is_xml_with_a_lane_for_each_server_and_an_arrow_for_each_message(script: Script) -> None:
    """No script in it, and nothing from elsewhere; a lost message ends in a cross before it reaches the lane."""
    picture = draw_up(script.run())
    tree, layout = parsed(picture), lay_out(picture)
    for server in script.servers:
        assert server in words_in(tree)
        assert any(title_of(stretch).startswith(f"{server} is ") for stretch in groups(tree, "stretch"))
    assert len(groups(tree, "message")) == len(picture.arrows)
    assert {element.tag for element in tree.iter()} <= {
        SVG + name for name in "svg title style defs marker pattern path rect text g circle".split()
    }
    assert "http" not in draw_svg(picture, "").replace("http://www.w3.org/2000/svg", "")
    crossed = [each for each in groups(tree, "message") if each.find(f"{SVG}path[@class='cross']") is not None]
    assert len(crossed) == len(groups(tree, "lost")) == sum(arrow.fate == "lost" for arrow in picture.arrows) > 0
    for each in crossed:
        assert min(abs(line_of(each)[2] - layout.x_of(server)) for server in picture.servers) > LANE_WIDTH


def line_of(message: ElementTree.Element) -> tuple[float, ...]:
    """Return where a message's line begins and ends."""
    (path,) = [path for path in message.findall(f"{SVG}path") if path.get("class") == "line"]
    return tuple(float(number) for number in re.findall(r"[-\d.]+", path.get("d", "")))


def test_an_arrow_leads_from_the_sender_at_its_time_to_the_receiver_at_a_later_one() -> None:
    picture = draw_up(small().run())
    layout, arrow = lay_out(picture), picture.arrows[0]
    x1, y1, x2, y2 = line_of(groups(parsed(picture), "message", "vote")[0])
    assert arrow.first is not None and arrow.last is not None
    assert (x1, x2) == (layout.x_of("n1") + LANE_WIDTH / 2, layout.x_of("n2") - LANE_WIDTH / 2)
    assert (y1, y2) == pytest.approx((layout.rows[arrow.first], layout.rows[arrow.last]), abs=0.1)


def test_pointing_at_a_message_tells_all_of_it() -> None:
    request = AppendEntries(7, "n1", 4, 6, (LogEntry(5, 7, "command", b"abc"), LogEntry(6, 7, "noop", b"")), 3)
    script = Script()
    script.exchange("n1", "n2", request, REFUSED)
    sent, reply = (title_of(each) for each in groups(parsed(draw_up(script.run())), "message"))
    assert sent.splitlines() == [
        "AppendEntries from n1 to n2",
        "term: 7",
        "leader_id: n1",
        "prev_log_index: 4",
        "prev_log_term: 6",
        "entries: 2",
        "  5 (term 7) abc",
        "  6 (term 7) no-op",
        "leader_commit: 3",
        "sent at 0.000000 s, received at 0.001000 s, after 1 ms",
    ]
    assert reply.splitlines()[4:] == [
        "conflict_index: 1",
        "in answer to AppendEntries(term 7, prev 4/6, [5/7 abc, 6/7 no-op], commit 3)",
        "sent at 0.002000 s, received at 0.003000 s, after 1 ms",
    ]


def test_pointing_at_a_mark_tells_the_servers_state() -> None:
    """Fig. 2's State box, after the step."""
    labels = groups(parsed(draw_up(small().run())), "label")
    (label,) = [each for each in labels if "commits" in "".join(each.itertext())]
    assert title_of(label).splitlines() == [
        "CommitAdvanced at 0.019000 s",
        "server: n1",
        "previous: 0",
        "state: term 1, role leader, voted_for n1, leader_id n1, commit_index 1, last_applied 0, last_log_index 1, "
        "last_log_term 1, last_included_index 0",
    ]


def test_everything_is_escaped_and_what_xml_cannot_hold_is_written_out() -> None:
    """Commands are bytes of anybody's making, and so are the texts of errors."""
    nasty = '<script>alert("1 & 2")</script>]]>'
    script = Script("n1", "n2")
    entry = LogEntry(1, 1, "command", nasty.encode() + b"\x00\xff\x1b")
    script.send("n1", "n2", AppendEntries(1, "n1", 0, 0, (entry,), 0))
    script.event(events.EntriesAppended, "n1", entries=(LogEntry(1, 1, "command", b"<&>\x07"),))
    script.event(events.Stopped, "n2", failure="\ud800 <b>")
    tree = parsed(draw_up(script.run()), title=nasty)
    assert nasty in words_in(tree)
    assert nasty + "\\x00\\xff\\x1b" in title_of(groups(tree, "message")[0])
    assert {"appends 1: <&>\\x07", "stops: \\ud800 <b>"} <= set(words_in(tree))


def test_the_same_trace_gives_the_same_drawing() -> None:
    file, script = io.StringIO(), busy(4, 6, 60)
    writer = TraceWriter(file, script.servers)
    for record in script.records:
        writer.observe(record)
    again = Run(read_trace(io.StringIO(file.getvalue())))
    assert draw_svg(draw_up(again), "a run") == draw_svg(draw_up(script.run()), "a run")


# The words


@pytest.mark.parametrize(
    "kind, body, text",
    [
        ("command", b'{"op":"put","key":"x","value":"1"}', "x=1"),
        ("command", b'{"op":"append","key":"x","value":"1"}', "x+=1"),
        ("command", b'{"op":"cas","key":"x","expected":null,"value":"1"}', "x:=1?"),
        ("command", b'{"op":"delete","key":"x"}', "del x"),
        ("command", b'{"op":"get","key":"x"}', "get x"),
        ("command", b'{"op":"increment","key":"n","by":-2}', "n-2"),
        ("command", b'{"op":"put","key":"a long key","value":"1"}', "a long key=1"),
        ("command", b'{"op":"put","key":"a longer key","value":"1"}', "a longer ke…"),
        ("command", b'{"op":"put","key":"\\n","value":"1"}', "\\n=1"),
        ("command", b"not JSON\n", "not JSON\\n"),
        ("command", b"[1]", "[1]"),
        ("command", b"\xff", "\\xff"),
        ("command", b"[" * 100_000, "[[[[[[[[[[[…"),
        ("noop", b"", "no-op"),
        ("register", b"", "register"),
        ("session", b'9 2 1 {"op":"increment","key":"n","by":1}', "#2 n+1"),
        ("session", b"makes no sense", "makes no se…"),
        ("configuration", b'{"servers":{"n1":"","n2":""}}', "C_new"),
        ("configuration", b'{"servers":{"n1":"","n2":""},"new_servers":{"n2":"","n3":""}}', "C_old,new"),
    ],
)
def test_an_entry_is_told_in_a_few_characters(kind: str, body: bytes, text: str) -> None:
    """§8: a command of a session with its number; §6: C_old,new by both sets."""
    assert command_text(LogEntry(1, 1, kind, body)) == text


def test_texts_and_durations_are_short() -> None:
    assert fitted("short", 100) == "short"
    cut = fitted("a very long text that does not fit", 60)
    assert cut.endswith("…") and text_width(cut) <= 60
    assert [duration_text(s) for s in (2.0, 0.0123456, 0.00085, 0.0)] == ["2 s", "12.3 ms", "850 µs", "0 µs"]
    assert [duration_text(s) for s in (0.9999, 0.00099999)] == ["1 s", "1 ms"]
