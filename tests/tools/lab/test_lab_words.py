"""What the lab says belongs to its picture: each notice and each card ends with its moment, and no click is dropped."""

import json
import urllib.parse
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from chromium import Browser
from lab_page import (
    WILLING_CLIPBOARD,
    box_of,
    choose,
    click,
    headline,
    labels,
    open_at,
    open_first_screen,
    open_solved,
    pause_at,
    says,
    shows,
    text_of,
)
from web_site import local_lab

from raft_threads.learn.lab.catalogue import catalogue
from raft_threads.learn.lab.command import main
from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.page_files import page_as_one_file
from raft_threads.learn.lab.puzzles import PUZZLES
from raft_threads.learn.lab.recorded import moments_of
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings
from raft_threads.learn.rules import RULES
from raft_threads.log import SnapshotMetadata
from raft_threads.server.events.environment import Crashed
from raft_threads.server.events.events import ElectionTimerSet, Restarted, StateSummary, Stopped
from raft_threads.server.events.trace import Header, Trace
from raft_threads.state import Role

pytestmark = pytest.mark.timeout(180)

PHONE = 390, 844
ONE_VOTE = "F2.RequestVote.2.1"
# Two candidates ask for votes at once.
TWO_TIMEOUTS = [[10_000, "timeout", "n1", "n3"]]
LOGS = "[...document.querySelectorAll('[data-log]')].map((log) => log.textContent)"


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with local_lab() as address:
        yield address


@pytest.fixture
def page(browser: Browser) -> Iterator[Browser]:
    """A window in which no script may fail. The browser also complains of a question that the lab rejects."""
    browser.reset()
    yield browser
    assert not [line for line in browser.complaints() if not line.startswith("Failed to load resource")]


def click_event(page: Browser, words: str) -> None:
    """Click the newest event in the list that has these words."""
    row = f"[...document.querySelectorAll('[data-event]')].find((row) => row.textContent.includes({json.dumps(words)}))"
    page.until(row)
    page.ask(f"{row}.click()")
    page.until("document.querySelector('[data-do=all-events]')")


def open_figure_8(page: Browser, url: str, keys: str = "") -> None:
    open_at(page, url, 1, play="figure-8")
    page.until("document.querySelector('.track .scene')")
    for key in keys:
        page.press(key)


# Acts


def test_between_two_scenes_a_server_crashes_in_the_cluster_on_screen(page: Browser, url: str) -> None:
    """Figure 8 has started over for (e). The scene before is (d), in which x=2 is gone."""
    open_figure_8(page, url, "nnnnn" + "," * 8)
    says(page, "S3 appends entry 2: x=2")
    logs, time = page.ask(f"[{LOGS}, +document.body.dataset.time]")
    for key in "2c":
        page.press(key)
    for _ in range(2):  # the page's address leads there, too
        says(page, "S2 crashes")
        shows(page, "[data-server=S2][data-role=down]")
        assert page.ask(LOGS) == logs and "x=2" in logs[1]
        assert page.ask("+document.body.dataset.time") == time + 2
        page.reload()


def test_a_reader_who_has_taken_a_figure_over_can_do_so_again_earlier(page: Browser, url: str) -> None:
    open_figure_8(page, url, "nn2c")
    says(page, "S2 crashes")
    for key in ",,,,3c":
        page.press(key)
    shows(page, "[data-server=S3][data-role=down]")
    assert not page.ask("document.querySelector('[data-server=S2][data-role=down]')")


def test_a_stored_link_still_takes_over_at_its_scene(page: Browser, url: str) -> None:
    pause_at(page, url, 561_002, [[561_001, "crash", "S2"]], version=None, play="figure-8", scene=1)
    says(page, "S2 crashes")
    assert page.ask("document.querySelector('[data-role=leader]').dataset.server") == "S5"


def test_where_a_rules_run_has_failed_the_page_says_that_it_has_ended(page: Browser, url: str) -> None:
    open_at(page, url, 10**8, play=f"break {ONE_VOTE}", without=ONE_VOTE)
    says(page, "Election Safety is violated")
    page.press("w")
    says(page, "This run has ended here")
    assert page.ask("document.body.dataset.lost") == "Election Safety"


def test_a_figure_keeps_its_scenes_if_an_act_fails(page: Browser, url: str) -> None:
    open_figure_8(page, url, "n")
    page.ask("import('/lab.js').then(({ lab }) => { lab.play = () => Promise.reject(new Error('stopped')); })")
    page.press("w")
    says(page, "The lab has stopped")
    page.press("n")
    says(page, "(b)")


@pytest.mark.parametrize(("keys", "effect"), [("1c", "[data-server=n1][data-role=down]"), ("w", ".clients rect")])
def test_a_rejected_act_does_not_block_the_next_one(page: Browser, url: str, keys: str, effect: str) -> None:
    pause_at(page, url, 300_000, servers=9)
    choose(page, "cluster", "[data-do=add]")
    says(page, "That is not possible")
    assert text_of(page, ".say p") == "There are already 9 servers, and there is no room for more."
    for key in f".,{keys}":
        page.press(key)
    page.until(f"document.querySelector('{effect}')")
    assert "not possible" not in headline(page)


@pytest.mark.parametrize(
    ("acts", "key", "why"),
    [([], "2", "A leader has no election timer"), ([[250_000, "add", "n2"]], "6", "Its own configuration doesn't")],
)
def test_a_server_that_cannot_time_out_says_why(page: Browser, url: str, acts: Any, key: str, why: str) -> None:
    pause_at(page, url, 252_000, acts)
    page.press(key)
    click(page, "[data-do=timeout]")
    says(page, f"n{key} can't time out")
    assert text_of(page, ".say p").startswith(why)


def test_an_event_of_a_list_that_is_scrolled_opens_at_its_top(page: Browser, url: str) -> None:
    pause_at(page, url, 900_000, [[300_000 + 100_000 * number, "put", "x", "1", "n2"] for number in range(5)])
    page.ask("document.querySelector('.grow').scrollTop = 400")
    click_event(page, "commits entry 4")
    assert box_of(page, ".event-part h2")["top"] >= box_of(page, ".grow")["top"]


@pytest.mark.parametrize("seconds", [0.01, 0.05, 0.3])
def test_the_time_line_of_a_trace_tells_a_crash_a_restart_and_a_stop_as_the_list_does(
    page: Browser, tmp_path: Path, seconds: float
) -> None:
    """On real sockets, a server reports that it stops just before its crash. The trace ends soon after."""
    state = StateSummary(1, Role.FOLLOWER, None, None, 0, 0, 0, 0)
    records = [
        Restarted("n1", 0.0, state, (), SnapshotMetadata()),
        Stopped("n1", 0.7, state, None),
        ElectionTimerSet("n1", 0.701, state._replace(role=Role.CANDIDATE), 0.2),  # a thread ends its last step
        Crashed(0.703, "n1"),
        Restarted("n1", 1.0, state, (), SnapshotMetadata()),
        Stopped("n1", 1.0 + seconds, state, None),
    ]
    moments = moments_of(Trace(Header(("n1",)), records))
    saved = tmp_path / "trace.html"
    saved.write_text(page_as_one_file({**catalogue(), "begin_with": {"play": "trace"}, "moments": moments}), "utf-8")
    page.open(saved.as_uri())
    shows(page, "[data-server=n1]")
    page.ask("document.querySelector('.track').focus()")
    page.press("End")
    marks = "[...document.querySelectorAll('.track :is(.crash, .restart, .stop)')]"
    assert page.ask(f"{marks}.map((each) => each.classList[0])") == ["stop", "restart", "crash"]
    texts = page.ask("[...document.querySelectorAll('.track text')].map((each) => each.textContent)")
    assert texts[-2:] == ["n1 restarts", "n1 crashes"] and labels(page) == {"n1": "stopped"}
    listed = page.ask("[...document.querySelectorAll('[data-event] span')].map((each) => each.textContent)")
    assert [line for line in listed if "starts" not in line] == ["n1 stops", "n1 crashes"]


def test_the_card_of_a_client_that_gives_up_says_so_and_why_it_must_not_write_again(page: Browser, url: str) -> None:
    """n1 names n2, which has crashed. No card shows code of the client library, which this client does not run."""
    pause_at(page, url, 3_500_000, [[400_000, "crash", "n2"], [400_000, "put", "x", "1", "n1"]])
    cards = {}
    for event in ("A client asks n1", "The client gets no answer"):
        lines = "[...document.querySelectorAll('[data-event]')]"
        page.ask(f"{lines}.find((each) => each.textContent.includes('{event}')).click()")
        says(page, event)
        shows(page, "[data-do=all-events]")
        cards[event] = text_of(page, ".event-part")
        page.press("Escape")
        shows(page, "[data-event]")
    assert "server/client/" not in str(cards)
    for words in ("gives up", "does not try other servers", "executed twice", "session", "§8"):
        assert words in cards["The client gets no answer"]


def test_only_a_write_with_an_unknown_outcome_is_warned_against_a_retry() -> None:
    with closing(Run(Settings())) as run:
        for time, *act in [
            [400_000, "put", "x", "1", "n2"],
            [500_000, "crash", "n2"],
            [500_000, "put", "x", "2", "n2"],
            [500_000, "get", "x", "n2"],
        ]:
            run.go_to(time)
            run.act(*act)
        run.go_to(4_000_000)
        details = {each["text"]: each.get("detail", "") for each in run.moments.told if each.get("done")}
    assert details["x=1"] == "" and "executed twice" in details["x=2"]
    assert "gives up" in details["read x"] and "write" not in details["read x"]


@pytest.mark.parametrize("keys", ["", "f"], ids=["with all cards", "in a lecture"])
def test_exactly_once_shows_the_duplicate_commands_and_ends_with_its_result(page: Browser, url: str, keys: str) -> None:
    whole = """[...document.querySelectorAll('[data-log=n1] .entry span')].filter((each) =>
      each.checkVisibility() && each.scrollWidth <= each.clientWidth).map((each) => each.textContent)"""
    pause_at(page, url, 7_070_668, play="exactly-once")
    says(page, "Next: The same again")
    for key in keys:
        page.press(key)
    assert page.ask(whole).count("m+1") == 5
    page.ask("document.querySelector('[data-do=scene]').click()")
    says(page, "Checked: ")
    assert headline(page) == "Checked: in a session, 3 increments count as 3; without one, they counted as 5."
    assert [text[:2] for text in page.ask(whole) if text.endswith("n+1")] == ["#1", "#2", "#2", "#3", "#3"]


def test_the_story_of_pre_vote_ends_with_its_own_result_too() -> None:
    with closing(Run(Settings(play="pre-vote"))) as run:
        assert run.moments.told[-1]["what"].endswith("still leads it")


def click_slowly(page: Browser, selector: str, meanwhile: Callable[[], None]) -> None:
    """Press the mouse's button on an element, and release it after something else has happened."""
    box = box_of(page, selector)
    point = box["x"] + box["width"] / 2, box["y"] + box["height"] / 2
    page.mouse("mouseMoved", *point)
    page.mouse("mousePressed", *point, button="left", clickCount=1)
    meanwhile()
    page.press("Shift")  # waits for the next frame
    page.mouse("mouseReleased", *point, button="left", clickCount=1)


def test_a_click_on_an_event_counts_although_another_event_comes_before_the_release(page: Browser, url: str) -> None:
    def write() -> None:
        page.press("w")
        shows(page, ".clients rect")

    pause_at(page, url, 300_000)
    pressed = page.ask("document.querySelector('[data-event]').dataset.event")
    click_slowly(page, "[data-event]", write)
    shows(page, f"[data-do=all-events][data-focus='{pressed}']")


@pytest.mark.parametrize("change", ["role", "size"])
def test_a_click_on_a_server_counts_although_it_changes_before_the_release(
    page: Browser, url: str, change: str
) -> None:
    """The picture changes its size when the headline needs another line."""

    def crash() -> None:
        page.press("c")
        says(page, "n1 and n2 crash")

    pause_at(page, url, 300_000)
    page.press("1")
    page.press("2", shift=True)
    click_slowly(page, "[data-server=n1] .name", crash if change == "role" else lambda: page.resize(1280, 796))
    page.until("document.querySelector('.controls .chosen').textContent == 'n1:'")


# Notices


def test_a_write_before_the_first_scene_is_made_and_hides_no_caption(page: Browser, url: str) -> None:
    open_figure_8(page, url, "w")
    page.until("document.querySelector('.clients').textContent.includes('x=1')")
    for key in "++ ":
        page.press(key)
    page.until("/has won|commits|gets its answer/.test(document.querySelector('h1').textContent)")


def test_the_notice_of_a_copied_link_ends_with_the_next_move(page: Browser, url: str) -> None:
    open_figure_8(page, url, "nn")
    says(page, "(b)")
    page.ask(WILLING_CLIPBOARD)
    click(page, "[data-do=link]")
    says(page, "The link is copied")
    page.press("ArrowLeft")
    says(page, "(a)")


def test_the_notice_of_a_replay_gives_way_to_an_event(page: Browser, url: str) -> None:
    open_at(page, url, 100_000, TWO_TIMEOUTS, without=ONE_VOTE)
    click(page, "[data-do=put-back]")
    says(page, "With the rule, no property is violated")
    click_event(page, "an election")
    assert "starts an election" in headline(page)


def test_in_a_saved_page_the_notice_gives_way_to_the_next_scene(page: Browser, tmp_path: Path) -> None:
    """Whether the reader steps there, or the clock runs there."""
    saved = tmp_path / "figure-8.html"
    assert main(["--save", str(saved), "figure-8"]) == 0
    page.open(saved.as_uri())
    page.until("document.querySelector('.track .scene')")
    # The clock runs from the start, so a slow machine may be past the first scene by now.
    page.ask("document.querySelector('.track').dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' }))")
    for key in "nw":
        page.press(key)
    says(page, "This is a recording")
    page.press("n")
    says(page, "(b)")
    for key in " w":
        page.press(key)
    says(page, "(c)")


def test_the_advice_after_leaving_out_a_rule_stays_until_the_reader_acts(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    choose(page, "rules", f'[data-item="{ONE_VOTE}"] button')
    page.until("document.body.dataset.time > 400000")
    assert headline(page) == "Without the rule, nothing has gone wrong so far."
    page.press("2")
    assert headline(page) == "Without the rule, nothing has gone wrong so far."
    page.press("c")
    says(page, "n2 crashes")


def test_n_ends_a_notice_while_the_clock_runs(page: Browser, url: str) -> None:
    pause_at(page, url, 300_002, [[300_000, "crash", "n2"]])
    # The clock runs, but no time passes: a slow machine must not miss the election.
    player = "import('/player.js').then(({ Player: { prototype } }) => { %s })"
    page.ask(player % "window.real = prototype.frame; prototype.frame = () => {};")
    choose(page, "rules", '[data-item="F2.Leaders.4"] button')
    says(page, "Without the rule, nothing has gone wrong so far")
    page.until("document.body.dataset.playing == 'true'")
    page.press("n")
    page.ask(player % "prototype.frame = real;")
    page.until("document.body.dataset.playing == 'false'")
    assert "starts an election" in headline(page)


def test_the_explanation_of_an_event_ends_when_the_picture_moves_on(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    click_event(page, "has won")
    page.press(".")
    page.until("!document.querySelector('[data-do=all-events]')")
    assert "has won" not in headline(page)


def test_a_run_that_can_not_be_saved_gets_a_message(page: Browser) -> None:
    with local_lab() as url:
        pause_at(page, url, 300_000)
    click(page, "[data-do=save]")
    says(page, "The run is not saved")
    assert "run_demo.py lab" in text_of(page, ".say")


def test_the_message_of_a_failed_save_ends_once_the_run_is_saved(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    before = headline(page)
    page.call("Page.setDownloadBehavior", behavior="deny")
    page.ask("window.real = fetch; window.fetch = () => Promise.reject(new Error('stopped'))")
    click(page, "[data-do=save]")
    says(page, "The run is not saved")
    page.ask("window.fetch = real")
    click(page, "[data-do=save]")
    says(page, before)
    page.call("Page.setDownloadBehavior", behavior="default")


# Puzzles and rules


def test_a_solved_puzzle_says_so_with_the_number_of_moves_and_what_comes_next(page: Browser, url: str) -> None:
    open_solved(page, url, 0, before=[[5_000, "heal"]])
    assert "Solved in 3 moves" in text_of(page, ".puzzle") and PUZZLES[1].question in text_of(page, ".puzzle")
    click(page, "[data-do=next-puzzle]")
    page.until("document.querySelector('.puzzle').textContent.includes('2 of 6')")
    assert "Solved" not in text_of(page, ".puzzle")


def test_the_card_explains_the_violation_that_the_headline_tells(page: Browser, url: str) -> None:
    """Moves between two violations don't count for the puzzle."""
    open_solved(page, url, 0)
    for key in "1w3w++ ":
        page.press(key)
    page.until("document.querySelector('h1').textContent.match(/^(?!Election).* is violated/)")
    assert headline(page) == f"{text_of(page, '.lost.card h2')} is violated."
    assert "Solved in 2 moves" in text_of(page, ".puzzle")


def test_the_last_puzzle_says_that_it_is_the_last(page: Browser, url: str) -> None:
    open_solved(page, url, len(PUZZLES) - 1)
    assert "Solved in 5 moves" in text_of(page, ".puzzle") and "last of the 6 puzzles" in text_of(page, ".puzzle")
    click(page, "[data-do=end-puzzles]")
    shows(page, "[data-server=n5]")
    assert not text_of(page, ".puzzle")


def test_a_puzzle_ends_when_another_rule_is_left_out(page: Browser, url: str) -> None:
    open_solved(page, url, 0)
    click(page, "[data-do=put-back]")
    page.until("document.querySelector('.puzzle').textContent.includes('The rule is back')")
    choose(page, "rules", '[data-item="F2.AppendEntries.3"] button')
    page.until("document.querySelector('[data-menu=rules]').textContent.includes('F2.AppendEntries.3')")
    assert not text_of(page, ".puzzle")


@pytest.mark.parametrize(
    ("rule", "event"),
    [
        (ONE_VOTE, " for n3"),
        ("F2.State.2", " as a follower in term 1"),
        ("F2.Leaders.4", "commits"),
        ("S8.8", "a read"),
    ],
)
def test_an_event_says_that_its_rule_is_left_out(page: Browser, url: str, rule: str, event: str) -> None:
    open_at(page, url, 10**8, play=f"break {rule}", without=rule)
    page.until("document.body.dataset.lost")
    click_event(page, event)
    assert text_of(page, ".say p") == f"The rule {rule} is left out. {RULES[rule].does}"
    card = page.ask("document.querySelector('.event-part').textContent")
    assert "The rule that you left out" in card and "Leave this rule out" not in card


@pytest.mark.parametrize(
    ("rule", "event"),
    [("S6.9", "prepares to send its log"), ("S6.10", "appends entry 3"), ("S6.11", "commits entries 3 to 4")],
)
def test_an_event_of_a_membership_change_names_the_rule_that_is_left_out(rule: str, event: str) -> None:
    with closing(Engine()) as engine:
        moments: list[Any] = []
        while not (found := [each for each in moments if each.get("what", "").startswith(event)]):
            answer = engine.answer({"play": f"break {rule}", "without": rule}, [], 10**8, len(moments), far=True)
            assert answer["moments"]
            moments += answer["moments"]
    assert found[0]["why"] == f"The rule {rule} is left out. {RULES[rule].does}"


# The tour, and loading the page


def test_the_tour_counts_a_write_in_a_new_cluster(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    for key in "++ w":
        page.press(key)
    page.until("document.querySelector('[data-index=\"2\"][data-committed=true]')")
    click(page, "[data-do=next]:enabled")
    choose(page, "cluster", "button")
    page.until("document.querySelectorAll('[data-server]').length == 3")
    page.press("w")
    page.until("document.querySelectorAll('.tour .done').length == 2")


def test_a_reload_keeps_the_first_screen_and_the_step_of_the_tour(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    page.until("location.hash")
    page.reload()
    says(page, "Click the server that will time out first")
    for key in "++ ":
        page.press(key)
    click(page, "[data-do=next]:enabled")
    is_at_step_2 = "document.querySelector('.tour')?.textContent.includes('step 2 of 6')"
    page.until(f"{is_at_step_2} && history.state.tour.step == 1")
    page.reload()
    page.until(is_at_step_2)


def test_a_reload_keeps_the_tour_and_the_lecture_mode_while_the_run_goes_on(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    for key in " f":
        page.press(key)
    page.until("history.state?.isLecture")
    page.ask("""window.isOld = true, requestAnimationFrame = (frame) => {
      requestAnimationFrame = () => {};
      location.reload();
      frame(performance.now() + 2000);  // the new page is slow to come
    }""")
    page.until("!window.isOld && document.querySelector('[data-server]')")
    assert page.ask("document.body.matches('.lecture')")
    assert "step 1 of 6" in page.ask("document.querySelector('.tour').textContent")


def test_the_address_follows_the_run_again_if_the_reader_stays_after_all(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    page.until("location.hash")
    page.ask("window.before = location.hash, dispatchEvent(new Event('beforeunload'))")
    page.press(" ")
    page.until("location.hash != window.before")


def test_a_reload_keeps_the_lecture_mode_but_a_link_for_others_does_not_have_it(page: Browser, url: str) -> None:
    open_figure_8(page, url, "f")
    page.reload()
    shows(page, "[data-server]")
    assert not text_of(page, "header")
    page.open(page.ask("location.href"))
    shows(page, "[data-server]")
    assert not page.ask("document.body.matches('.lecture')")


GOOD_LINK = urllib.parse.quote('{"run":{"servers":3},"acts":[],"time":300000}')
BAD_LINKS = {
    "cut short": (GOOD_LINK[:-8], "cut short"),
    "cut within an escape": (GOOD_LINK[:-1], "cut short"),
    "broken JSON": (GOOD_LINK.replace("%3A", "", 1), "damaged"),
    "no run": ("%7B%22time%22:1%7D", "damaged"),
    "an act without a time": (GOOD_LINK.replace("%5B%5D", "[[%22heal%22]]"), "damaged"),
    "no such puzzle": (GOOD_LINK.replace("%7D%2C", "%7D,%22puzzle%22:9,"), "names a puzzle"),
    "too many servers": (GOOD_LINK.replace("%3A3%7D", ":30%7D"), "1 to 9 servers"),
    "no such server": (GOOD_LINK.replace("%5B%5D", "[[5,%22crash%22,%22n4%22]]"), "no server 'n4'"),
    "no trace": ("%7B%22run%22:%7B%22play%22:%22trace%22%7D%7D", "without a trace"),
}


@pytest.mark.parametrize("kind", BAD_LINKS)
def test_a_bad_link_gets_one_line_and_a_working_lab(page: Browser, url: str, kind: str) -> None:
    link, cause = BAD_LINKS[kind]
    page.open(f"{url}#{link}")
    says(page, "This link does not work")
    assert cause in text_of(page, ".say p")
    for key in "5c":
        page.press(key)
    says(page, "n5 crashes")


def test_a_link_that_counts_no_moments_opens_at_its_time(page: Browser, url: str) -> None:
    page.open(f"{url}#{urllib.parse.quote(json.dumps({'run': {}, 'time': 300_000, 'count': 0}))}")
    shows(page, "[data-role=leader]")
    assert headline(page)


# Keys and small screens


def test_enter_on_an_event_keeps_the_focus_in_the_list(page: Browser, url: str) -> None:
    """Enter again leads back to the same line."""
    pause_at(page, url, 300_000)
    index = page.ask("document.querySelectorAll('[data-event]')[2].focus(), document.activeElement.dataset.event")
    page.press("Enter")
    shows(page, "[data-do=all-events]")
    assert page.ask("!!document.activeElement.closest('.event-part')")
    page.press("Enter")
    page.until(f"document.activeElement.dataset.event == {index}")


@pytest.mark.parametrize("size", [PHONE, (800, 500), (844, 390)], ids=str)
def test_on_a_small_screen_the_lecture_mode_has_picture_logs_and_a_way_back(
    page: Browser, url: str, size: tuple[int, int]
) -> None:
    page.resize(*size)
    pause_at(page, url, 300_000)
    choose(page, "figures", "[data-do=lecture]")
    for part in ".ring", ".logs", ".show-all":
        shows(page, part)
        assert 0 < box_of(page, part)["height"] and box_of(page, part)["bottom"] <= size[1]
    click(page, ".show-all")
    shows(page, "[data-do=more]")


@pytest.mark.parametrize("size", [PHONE, (844, 390)], ids=str)
def test_on_a_phone_a_lecture_goes_on_without_keys_and_its_picture_is_in_sight(
    page: Browser, url: str, size: tuple[int, int]
) -> None:
    open_figure_8(page, url, "fnn")
    page.resize(*size)
    for scene in "(c)", "(d)":
        assert text_of(page, "[data-do=play]") == "Play" and box_of(page, ".track")["width"] > 200
        page.click("[data-do=scene]")
        says(page, scene)
        assert box_of(page, ".say")["height"] < size[1] / 3
        assert box_of(page, "[data-server=S4]")["bottom"] <= box_of(page, "footer")["top"] < size[1]


def test_on_a_phone_each_rule_of_the_menu_has_the_whole_width(page: Browser, url: str) -> None:
    page.resize(*PHONE)
    pause_at(page, url, 300_000)
    click(page, "[data-menu=rules]")
    assert (
        min(page.ask("[...document.querySelectorAll('.menu li > :first-child')].map((rule) => rule.offsetWidth)")) > 300
    )
    assert box_of(page, ".menu")["right"] <= PHONE[0]


@pytest.mark.parametrize("size", [PHONE, (1280, 800)], ids=str)
@pytest.mark.parametrize("figure", ["figure-8", "figure-10", "figure-13"])
def test_no_bar_of_the_time_line_covers_starts_over(
    page: Browser, url: str, figure: str, size: tuple[int, int]
) -> None:
    page.resize(*size)
    open_at(page, url, 1, play=figure)
    page.until("document.querySelector('.track .again + text')")
    boxes = "[...document.querySelectorAll('.track %s')].map((each) => each.getBoundingClientRect().toJSON())"
    for label in page.ask(boxes % ".again + text"):
        beside = [bar for bar in page.ask(boxes % "rect") if bar["bottom"] > label["bottom"] - label["height"] / 2]
        assert beside and all(bar["right"] <= label["left"] or bar["left"] >= label["right"] for bar in beside)
