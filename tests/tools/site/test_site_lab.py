"""The site's puzzle and its lab: what a reader clicks there, with Python in the browser and without."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from chromium import IS_INSTALLED, Browser
from web_site import HAS_PYODIDE, served

from raft_threads.learn.lab import site_address
from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.puzzles import PUZZLES
from raft_threads.learn.site.puzzles import BEGINS, END, MOVES, RULE, SETTINGS, SOLUTION, TURN, as_drawn, link_to, play

pytestmark = pytest.mark.timeout(300)
WITH_THE_RULE = "034 with the rule"


def told_by_engine(game: tuple[int, ...], without: str) -> list[dict[str, Any]]:
    """Return what the lab shows if a reader makes these moves there."""
    acts = [[BEGINS + turn * TURN, *MOVES[move]] for turn, move in enumerate(game)]
    told, now = [], 0
    with closing(Engine()) as engine:
        while now < acts[-1][0] + END:
            answer = engine.answer({**SETTINGS, "without": without}, acts, acts[-1][0] + END, len(told))
            told += answer["moments"]
            now = answer["now"]
    return [drawn for drawn in map(as_drawn, told) if drawn]


@pytest.mark.parametrize("game", [tuple(SOLUTION), (3, 0, 4), (1, 5, 5)])
def test_each_recorded_move_is_what_the_lab_plays(game: tuple[int, ...]) -> None:
    """A game that is won is recorded up to the loss."""
    recorded = play(game)
    moments = [moment for name, part in recorded.items() if name != WITH_THE_RULE for moment in part]
    assert moments == told_by_engine(game, RULE)[: len(moments)]
    assert ("lost_property" in moments[-1]) == (WITH_THE_RULE in recorded) == (game == tuple(SOLUTION))


def test_with_the_rule_the_same_moves_do_no_harm() -> None:
    last = play(tuple(SOLUTION))[WITH_THE_RULE]
    assert told_by_engine(tuple(SOLUTION), "")[-len(last) :] == last
    assert "denies n2 its vote in term 1" in [moment.get("what") for moment in last]


def test_a_copied_link_leads_to_the_site_once_there_is_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """The local lab's address leads nowhere for others."""
    assert site_address.known_address() == ""
    monkeypatch.setattr(site_address, "ADDRESS", "https://raft.org/")
    assert site_address.known_address() == "https://raft.org/"


# In a browser


@pytest.fixture
def page(site: Path, browser: Browser) -> Iterator[Browser]:
    """A page of the site. Nothing in it may fail, or ask another machine."""
    browser.reset()
    with served(site) as browser.home:
        yield browser
        assert not browser.complaints()


@pytest.fixture
def recorded_page(page: Browser) -> Iterator[Browser]:
    """A page in a browser that can't run Python."""
    script = page.call("Page.addScriptToEvaluateOnNewDocument", source="delete WebAssembly.Suspending")
    yield page
    page.call("Page.removeScriptToEvaluateOnNewDocument", **script)


def make_two_leaders(page: Browser) -> None:
    page.open(f"{page.home}embed.html#puzzle")
    for move in SOLUTION:
        page.until(f"document.querySelector('[data-move=\"{move}\"]:enabled')")
        page.click(f'[data-move="{move}"]')
    page.until("document.querySelector('.stage').dataset.lost == 'Election Safety'")
    page.until("document.querySelector('.question').textContent.includes('n3 voted twice in term 1')")


def test_a_button_of_the_solved_puzzle_does_nothing_once_it_has_started_again(recorded_page: Browser) -> None:
    """The button stays until the next frame is drawn."""
    page = recorded_page
    make_two_leaders(page)
    page.ask("['again', 'putBack'].forEach((name) => document.querySelector(`.question [data-do=${name}]`).click())")
    page.until("!document.querySelector('[data-do=putBack]')")
    assert "Left out:" in page.ask("document.querySelector('.question').textContent")


def test_a_reader_makes_two_leaders_and_puts_the_rule_back(recorded_page: Browser) -> None:
    page = recorded_page
    make_two_leaders(page)
    page.click("[data-do=putBack]")
    page.until("document.querySelector('.question').textContent.includes('n3 denies n2 its vote')")


def test_a_copied_link_opens_the_lab_at_the_same_moment(recorded_page: Browser) -> None:
    """A figure is recorded, so it needs no Python."""
    page = recorded_page
    page.open(f"{page.home}lab.html#%7B%22run%22:%7B%22play%22:%22figure-8%22%7D,%22acts%22:[],%22time%22:1%7D")
    page.until("document.querySelector('.track .scene')")
    page.press("n")
    page.press("n")
    page.ask("navigator.clipboard.writeText = async (text) => (window.copied = text)")
    page.click("[data-do=link]")
    copied, time = page.ask("[copied, document.body.dataset.time]")
    page.open(copied)
    page.until(f"document.body.dataset.time == {time} && document.querySelector('h1').textContent.startsWith('(b)')")


def test_a_link_that_is_cut_short_gets_one_line_and_a_new_run(recorded_page: Browser) -> None:
    page = recorded_page
    page.open(f"{page.home}lab.html{link_to(1)[:-9]}")
    page.until("document.querySelector('h1').textContent.startsWith('This link does not work')")
    page.press(" ")
    page.until("document.querySelector('h1').textContent.startsWith('n2 has won')")


def test_a_step_ends_the_notice_that_a_figure_is_a_recording(recorded_page: Browser) -> None:
    page, says = recorded_page, "document.querySelector('.say').textContent"
    page.open(f"{page.home}embed.html#figure-8")
    page.until("document.querySelector('[data-server=S3]')")
    page.click("[data-server=S3]")
    page.until(f"{says}.startsWith('This is a recording')")
    page.click("[aria-label='one event forward']")
    page.until(f"{says}.startsWith('S1 crashes')")


@pytest.mark.skipif(not HAS_PYODIDE and not IS_INSTALLED, reason="no Pyodide: npm install pyodide, and set PYODIDE")
def test_python_in_the_browser_takes_a_figure_over_between_two_scenes(page: Browser) -> None:
    page.open(f"{page.home}lab.html#%7B%22run%22:%7B%22play%22:%22figure-8%22%7D,%22acts%22:[],%22time%22:1%7D")
    page.until("document.querySelector('.track .scene')")
    for key in "nnnnn,,,,,,,,2c":
        page.press(key)
    page.until("document.querySelector('h1').textContent == 'S2 crashes.'", timeout=200)  # Python loads
    assert "x=2" in page.ask("document.querySelector('[data-log=S3]').textContent")


@pytest.mark.skipif(not HAS_PYODIDE and not IS_INSTALLED, reason="no Pyodide: npm install pyodide, and set PYODIDE")
def test_the_lab_runs_a_cluster_in_the_browser(page: Browser) -> None:
    """Its leader crashes, and another one is elected."""
    page.open(f"{page.home}lab.html")
    page.until("document.querySelector('[data-server]')")
    page.press(" ")
    page.until("document.querySelector('[data-role=leader]')")
    page.click("[data-role=leader]")
    page.press("c")
    page.until("document.querySelector('[data-role=down]')", timeout=200)  # Python loads
    page.press("+")
    page.until("document.querySelector('[data-role=leader]')?.dataset.term > 1")


@pytest.mark.skipif(not HAS_PYODIDE and not IS_INSTALLED, reason="no Pyodide: npm install pyodide, and set PYODIDE")
def test_the_puzzle_that_the_front_page_links_to_is_solved_by_its_hints(page: Browser) -> None:
    """As in the local lab, a move is ticked once it has had its effect."""
    page.open(f"{page.home}lab.html{link_to(1)}")
    page.until(f"document.body?.dataset.time == {PUZZLES[1].begins}", timeout=200)  # Python loads
    for count, move in enumerate(PUZZLES[1].moves, 1):
        page.click("[data-do=hint]")
        page.until(f"document.querySelectorAll('.puzzle li').length == {count}")
        assert page.ask("document.querySelectorAll('.puzzle .done').length") == count - bool(move.effects)
    page.press(" ")
    page.until("document.body.dataset.lost == 'Leader Completeness'")
