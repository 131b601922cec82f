"""A chosen server hides nothing that happens, and the mouse can let go of it."""

from collections.abc import Iterator

import pytest
from chromium import Browser
from lab_page import box_of, choose, let_time_pass, open_first_screen, pause_at, take_the_clock, text_of
from lab_properties import hidden_events
from web_site import local_lab

pytestmark = pytest.mark.timeout(300)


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


def click_server(page: Browser, server: str, shift: bool = False) -> None:
    page.click(f"[data-server={server}] .disc", shift)


def chosen(page: Browser) -> list[str]:
    page.press("Shift")  # waits for the next frame
    found: list[str] = page.ask("[...document.querySelectorAll('[aria-pressed=true]')].map((it) => it.dataset.server)")
    return found


def test_the_list_goes_on_after_the_chosen_server_has_crashed(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    take_the_clock(page)
    click_server(page, "n2")
    assert chosen(page) == ["n2"]
    page.click("[data-do=crash]")
    let_time_pass(page, 600_000)
    page.click("[data-do=put]")
    let_time_pass(page, 100_000)
    assert chosen(page) == ["n2"] and "The client gets its answer: x=1" in text_of(page, ".events")


def test_a_chosen_server_adds_its_small_events(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    before = set(text_of(page, ".event-part").splitlines())
    click_server(page, "n1")
    assert chosen(page) == ["n1"]
    after = set(text_of(page, ".event-part").splitlines())
    assert before < after and any("follows n2" in line or "follow n2" in line for line in after - before)


@pytest.mark.parametrize(("item", "servers"), [(2, 5), (4, 9)])
def test_the_threads_of_a_leader_leave_room_for_three_events_during_the_tour(page, url, item, servers) -> None:
    open_first_screen(page, url)
    take_the_clock(page)
    choose(page, "cluster", f"li:nth-child({item}) button")
    page.until(f"document.querySelectorAll('[data-server]').length == {servers}")
    page.ask("player.playing = false")
    let_time_pass(page, 400_000)
    click_server(page, "n2")
    assert chosen(page) == ["n2"] and text_of(page, ".tour") and "Threads of n2" in text_of(page, ".server-part")
    for size in page.size, (1366, 650), (1024, 768):
        page.resize(*size)
        assert not hidden_events(page), size


def test_the_card_of_the_next_server_begins_at_its_top(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000, servers=9)
    click_server(page, "n2")
    assert chosen(page) == ["n2"] and page.ask("(document.querySelector('.server-part').scrollTop = 30)")
    assert page.ask("document.querySelector('.server-part').scrollTop") > 0
    click_server(page, "n1")
    assert chosen(page) == ["n1"] and page.ask("document.querySelector('.server-part').scrollTop") == 0


def test_a_second_click_lets_go_of_a_server_but_picks_one_of_several(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    click_server(page, "n1")
    click_server(page, "n2", shift=True)
    assert chosen(page) == ["n1", "n2"]
    click_server(page, "n2")
    assert chosen(page) == ["n2"]
    click_server(page, "n2")
    assert not chosen(page)


@pytest.mark.parametrize("space", [".ring", ".say", ".controls .gap"])
def test_a_click_on_empty_space_lets_go_of_a_server(page: Browser, url: str, space: str) -> None:
    pause_at(page, url, 300_000)
    click_server(page, "n2")
    assert chosen(page) == ["n2"]
    box = box_of(page, space)
    page.click_at(box["right"] - 4, box["top"] + 2)
    assert not chosen(page)
