"""At each scene, and in crowded clusters, the properties of helpers/lab_properties.py hold.

The tests with random clicks check the same properties.
"""

from collections.abc import Iterator
from contextlib import closing

import pytest
from chromium import Browser
from lab_page import (
    box_of,
    choose,
    let_time_pass,
    open_at,
    open_first_screen,
    pause_at,
    shows,
    take_the_clock,
    text_of,
)
from lab_properties import check_picture, covered_texts, false_labels, false_stores, text_sizes
from web_site import local_lab

from raft_threads.learn.figures import FIGURES
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import STORIES, Settings
from raft_threads.learn.rules import RULES

pytestmark = pytest.mark.timeout(300)

BREAKS = [rule.id for rule in RULES.values() if rule.schedule]
RUNS = [
    *({"play": name} for name in (*FIGURES, *STORIES)),
    *({"play": f"break {rule}", "without": rule} for rule in BREAKS),
    *(pytest.param({"play": f"break {rule}"}, marks=pytest.mark.soak) for rule in BREAKS),
]
# How many moments there are up to each scene, each violation, and the end.
SCENES = """import('/state.js').then(({ isTurn }) => player.story.moments.flatMap(
  (moment, at, all) => isTurn(moment) || at == all.length - 1 ? [at + 1] : []))"""
SMALLER_WINDOWS = [(1366, 650), (1024, 768), (1000, 640), (390, 844)]
SIX = [f"n{number}" for number in range(1, 7)]
MISHAPS = {
    "none": [],
    "the leader is cut off": [["cut-off", "n2"]],
    "all restart": [["crash", *SIX], ["restart", *SIX]],
}


def writes(time: int, count: int, value: str = "1") -> list[list[object]]:
    return [[time + 1_000 * number, "put", "xyz"[number % 3], value, "n2"] for number in range(count)]


def removals(servers: int) -> list[list[object]]:
    """Return acts that remove all servers but the leader."""
    numbers = [*range(servers, 2, -1), 1]
    return [[400_000 + 120_000 * turn, "remove", f"n{number}", "n2"] for turn, number in enumerate(numbers)]


# By name: the number of servers, the acts, and the time to look at.
CROWDS = {
    "a short snapshot": (9, [*writes(300_000, 3), [500_000, "snapshot", "n2"], *writes(700_000, 3)], 1_000_000),
    "a long log": (5, [*writes(300_000, 3), [500_000, "snapshot", "n2"], *writes(700_000, 12)], 1_000_000),
    "a change": (9, [*writes(300_000, 2, "1000"), [400_000, "remove", "n4", "n2"]], 430_000),
    "a label at each server": (9, [*writes(300_000, 3), *removals(9)], 1_400_000),
    "labels of two lines": (8, [*writes(300_000, 3), *removals(8), [1_390_000, "crash", "n8", "n6", "n4"]], 1_400_000),
    "three leaders": (
        9,
        [
            [300_000, "cut-off", "n2"],
            [310_000, "timeout", "n1"],
            [350_000, "cut-off", "n1"],
            [360_000, "timeout", "n3"],
        ],
        3_000_000,
    ),
}


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with local_lab() as address:
        yield address


@pytest.fixture
def page(browser: Browser) -> Iterator[Browser]:
    """A window in which no script may fail."""
    browser.reset()
    yield browser
    assert not browser.complaints()


def scenes(page: Browser, url: str, **run: str) -> Iterator[None]:
    """Show one scene of a run after the other."""
    open_at(page, url, 10**9, **run)
    page.until("document.querySelector('[data-server]')")
    take_the_clock(page)
    page.until("player.isWhole && !player.place")
    for count in page.ask(SCENES):
        page.ask(f"player.see({count})")
        page.press("Shift")  # waits for the next frame
        yield


def check_with_and_without_a_lecture(page: Browser) -> None:
    """No text is smaller in a lecture, except by the little that larger names of servers take from the boxes."""
    check_picture(page)
    usual = text_sizes(page)
    page.press("f")
    check_picture(page)
    assert not {
        kind: (usual[kind], size) for kind, size in text_sizes(page).items() if size < 0.98 * usual.get(kind, 0)
    }
    page.press("f")


@pytest.mark.parametrize("run", RUNS, ids=lambda run: " without ".join(run.values()))
def test_the_properties_hold_at_each_scene_and_a_lecture_makes_no_text_smaller(page, url, run) -> None:
    for _ in scenes(page, url, **run):
        check_with_and_without_a_lecture(page)
    with closing(Run(Settings(**run))) as ended:
        assert not false_stores(page, ended.cluster)


def test_the_properties_hold_at_each_scene_of_figure_8_in_smaller_windows(page: Browser, url: str) -> None:
    for _ in scenes(page, url, play="figure-8"):
        for size in SMALLER_WINDOWS:
            page.resize(*size)
            check_picture(page)


@pytest.mark.parametrize("crowd", CROWDS)
def test_the_properties_hold_in_a_crowded_picture(page: Browser, url: str, crowd: str) -> None:
    servers, acts, time = CROWDS[crowd]
    pause_at(page, url, time, acts, servers=servers)
    take_the_clock(page)
    check_with_and_without_a_lecture(page)
    page.press(str(servers))
    for size in (page.size, *SMALLER_WINDOWS):
        page.resize(*size)
        check_picture(page)


@pytest.mark.parametrize("mishap", MISHAPS)
def test_the_properties_hold_at_each_event_while_a_server_is_added(page: Browser, url: str, mishap: str) -> None:
    with closing(Run(Settings())) as run:
        run.go_to(400_000)
        run.act("join", "n2")
        while run.cluster.state("n2").commit_index < 2:  # that is C_old,new
            run.go_to(run.now + 1_000)
        for act in MISHAPS[mishap]:
            run.act(*act)
    pause_at(page, url, 1_200_000, run.acts)
    take_the_clock(page)
    events = "player.story.moments.flatMap(({ size, t }, at) => size > 1 && t > 400000 ? [at + 1] : [])"
    for count in page.ask(events):
        page.ask(f"player.see({count})")
        page.press("Shift")
        check_picture(page)
    assert text_of(page, "[data-menu=cluster]") == "6 servers"


@pytest.mark.parametrize("servers", range(3, 10))
def test_the_bands_of_a_change_keep_clear_of_the_widest_state_machines(page: Browser, url: str, servers: int) -> None:
    """The first server that is up has the highest box, and here that is n2."""
    acts = [*writes(300_000, 2, "100"), [390_000, "crash", "n1"], [400_000, "remove", "n3", "n2"]]
    pause_at(page, url, 430_000, acts, servers=servers)
    take_the_clock(page)
    shows(page, ".council.new")
    check_with_and_without_a_lecture(page)


def test_the_checks_notice_a_covered_text_and_a_false_label(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    take_the_clock(page)
    page.ask("document.querySelector('.label tspan').setAttribute('y', 0)")
    page.ask("document.querySelector('.label tspan').textContent = 'removed'")
    assert "n2 / removed" in covered_texts(page) and false_labels(page) == {"n2": "removed"}


def test_a_snapshot_says_what_it_holds_only_if_all_of_that_fits(page: Browser, url: str) -> None:
    for servers, fits in (5, True), (9, False):
        pause_at(page, url, 700_000, [*writes(300_000, 3), [500_000, "snapshot", "n2"]], servers=servers)
        label, items = box_of(page, ".snapshot b"), box_of(page, ".snapshot span:last-child")
        assert (items["top"] < label["bottom"] - 1) == fits


def test_in_a_lecture_the_duplicates_of_exactly_once_are_large(page: Browser, url: str) -> None:
    *_, _ = scenes(page, url, play="exactly-once")
    page.press("f")
    sizes = """[...document.querySelectorAll('[data-log=n1] .entry span')].filter((each) => each.innerText[0] == '#')
      .map((each) => parseFloat(getComputedStyle(each).fontSize))"""
    assert len(page.ask(sizes)) == 5 and min(page.ask(sizes)) >= 16


def test_the_tour_makes_way_for_the_events_while_a_server_is_outside_the_cluster(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    take_the_clock(page)
    choose(page, "cluster", "li:nth-child(4) button")
    page.until("document.querySelectorAll('[data-server]').length == 9")
    page.ask("player.playing = false")
    let_time_pass(page, 400_000)
    page.ask("player.act('remove', 'n4', 'n2')")
    let_time_pass(page, 600_000)
    assert (
        text_of(page, ".outsiders") and box_of(page, ".older li:nth-child(2)")["bottom"] < box_of(page, "footer")["top"]
    )
    page.click("[data-offer=stop-n4]")
    shows(page, ".tour")


def test_a_headline_does_not_count_a_server_that_has_lost_the_entry_in_a_crash_since(page: Browser, url: str) -> None:
    acts = [[400_000, "join", "n2"], [502_000, "crash", *SIX], [502_000, "restart", *SIX]]
    pause_at(page, url, 520_000, acts)
    take_the_clock(page)
    lines = "player.story.state.told.filter(({ what }) => /appends? entry 3/.test(what)).map(({ servers }) => servers)"
    before, after = page.ask(lines)
    assert before == ["n2"] and after and "n2" not in after
