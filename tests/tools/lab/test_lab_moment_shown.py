"""Captions, cards, counters and buttons are true of the moment on screen: without a rule, and after a rewind."""

from collections.abc import Iterator

import pytest
from chromium import Browser
from lab_page import (
    box_of,
    choose,
    click,
    headline,
    open_at,
    open_first_screen,
    open_solved,
    pause_at,
    says,
    shows,
    text_of,
)
from web_site import local_lab

from raft_threads.learn.lab.puzzles import PUZZLES

pytestmark = pytest.mark.timeout(180)

ONE_VOTE = "F2.RequestVote.2.1"
PHONE = 390, 844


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


def rewind(page: Browser) -> None:
    """Click the left end of the time line."""
    track = box_of(page, ".track")
    page.click_at(track["x"] + 1, track["y"] + 20)
    page.until("document.body.dataset.time == 0")
    page.ask("document.activeElement.blur()")


def step_back_until(page: Browser, condition: str) -> None:
    while not page.ask(f"!!({condition})"):
        page.press(",")


def play_on(page: Browser, microseconds: int) -> None:
    """Click "Continue anyway", and pause a while later, unless the lab stops by itself."""
    time = page.ask("+document.body.dataset.time")
    for key in "++":
        page.press(key)
    click(page, "[data-do=go-on]")
    page.until(f"document.body.dataset.time > {time}")
    page.until(f"document.body.dataset.time > {time + microseconds} || document.body.dataset.playing == 'false'")
    if page.ask("document.body.dataset.playing") == "true":
        page.press(" ")


# Without a rule


def test_without_its_rule_figure_8_says_that_s1_has_committed_x_2(page: Browser, url: str) -> None:
    pause_at(page, url, 1, play="figure-8")
    choose(page, "rules", '[data-item="F2.Leaders.4"] button')
    page.until("document.querySelector('[data-menu=rules]').textContent.includes('Left out')")
    page.ask("document.querySelector('.track').dispatchEvent(new KeyboardEvent('keydown', { key: 'Home' }))")
    for scene in "abc":
        page.press("n")
        says(page, f"({scene})")
    shows(page, "[data-log=S1] [data-index='2'][data-committed=true]")
    caption = text_of(page, ".say")
    assert "has not committed" not in caption
    assert "On S1, commitIndex is 2, and not 0. On S1, the state machine is x=2, and not empty." in caption


@pytest.mark.parametrize("number", [1, 5])
def test_two_leaders_violate_nothing_more_until_their_logs_are_seen_to_differ(
    page: Browser, url: str, number: int
) -> None:
    """Each leader's first no-op holds another id for the cluster, which the picture doesn't show."""
    open_solved(page, url, number - 1)
    play_on(page, 300_000)
    assert page.ask("document.body.dataset.lost") == "Election Safety"
    for key in "1w3w ":
        page.press(key)
    says(page, "Log Matching is violated")
    card = text_of(page, ".lost.card")
    assert "“x=1”" in card and "“y=2”" in card and "read again" not in card
    assert "x=1" in text_of(page, "[data-log=n1]") and "y=2" in text_of(page, "[data-log=n3]")


def test_after_two_leaders_the_run_goes_on_with_its_logs_and_ordinary_headlines(page: Browser, url: str) -> None:
    acts = [[300_000, "put", "x", "1", "n2"], [400_000, "crash", "n2"], [410_000, "timeout", "n1", "n3"]]
    pause_at(page, url, 500_000, acts)
    choose(page, "rules", f'[data-item="{ONE_VOTE}"] button')
    says(page, "Election Safety is violated")
    colour = "getComputedStyle(document.querySelector('h1')).color"
    red = page.ask(colour)
    play_on(page, 100_000)
    page.press("w")
    page.until("!/violated/.test(document.querySelector('h1').textContent)")
    assert "x=1" in text_of(page, ".log-card") and page.ask(colour) != red
    assert not page.ask("document.querySelector('[data-do=go-on]')")
    shows_no_votes = "![...document.querySelectorAll('svg text')].some((each) => each.textContent.startsWith('votes'))"
    page.until(shows_no_votes)
    assert box_of(page, ".log-card")["bottom"] <= box_of(page, "footer")["top"]


# After a rewind


@pytest.mark.parametrize(("number", "given"), [(5, ".cuts .cut"), (6, "[data-server=S5][data-role=down]")])
def test_a_move_before_the_beginning_of_a_puzzle_starts_it_again(
    page: Browser, url: str, number: int, given: str
) -> None:
    open_solved(page, url, number - 1)
    rewind(page)
    for key in "2t":
        page.press(key)
    says(page, "The puzzle starts again.")
    assert page.ask(f"!!document.querySelector('{given}')")
    assert PUZZLES[number - 1].question in text_of(page, ".puzzle") and "0 moves so far" in text_of(page, ".puzzle")
    for key in "2t":
        page.press(key)
    page.until("document.querySelector('.puzzle').innerText.includes('1 move so far')")


def test_writes_after_a_rewind_count_on_from_the_moment_shown(page: Browser, url: str) -> None:
    """Even if the keys come faster than the lab answers."""
    writes = [[200_000 * number + 100_000, "put", key, str(number), "n2"] for number, key in enumerate("xyz", 1)]
    pause_at(page, url, 900_000, writes)
    step_back_until(page, "document.body.dataset.time < 500000")
    assert text_of(page, "[data-do=put]").startswith("Write y = 2")
    page.ask(
        "for (const key of 'www') document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }))"
    )
    for key in "++ ":
        page.press(key)
    page.until("document.querySelector('[data-log=n2] [data-index=\"5\"]')")
    commands = page.ask("[...document.querySelectorAll('[data-log=n2] span')].map((each) => each.textContent)")
    assert sorted(commands) == ["no-op", "x=1", "x=4", "y=2", "z=3"]


def test_a_rewound_puzzle_counts_the_moves_up_to_the_moment_shown(page: Browser, url: str) -> None:
    open_solved(page, url, 1)
    step_back_until(page, "document.body.dataset.time < 500000")
    assert "2 moves so far" in text_of(page, ".puzzle")
    rewind(page)
    assert "0 moves so far" in text_of(page, ".puzzle")


def test_after_a_rewind_no_button_offers_a_server_that_is_not_added_yet(page: Browser, url: str) -> None:
    pause_at(page, url, 500_000, [[300_000, "add", "n2"]], servers=3)
    page.press("4")
    click(page, "[data-menu=server]")
    assert "n4" in text_of(page, ".menu")
    step_back_until(page, "!document.querySelector('[data-server=n4]')")
    assert "n4" not in text_of(page, ".controls") and not text_of(page, ".server-acts") and not text_of(page, ".menu")


def test_the_menu_of_a_server_closes_when_the_reader_chooses_another(page: Browser, url: str) -> None:
    """Or else "Remove n1 from the cluster" would remove n2."""
    pause_at(page, url, 500_000, [])
    page.press("1")
    click(page, "[data-menu=server]")
    page.press("+")
    assert "Remove n1" in text_of(page, ".menu")
    page.press("2")
    assert not text_of(page, ".menu")


@pytest.mark.parametrize(
    "before",
    [
        "document.body.dispatchEvent(new KeyboardEvent('keydown', { key: 'Escape', bubbles: true }))",
        "['[data-menu=puzzles]', '.menu button'].forEach((each) => document.querySelector(each).click())",
    ],
    ids=["Esc", "another run"],
)
def test_no_menu_opens_for_a_server_that_is_no_longer_chosen(page: Browser, url: str, before: str) -> None:
    """Its button stays on screen until the next frame."""
    pause_at(page, url, 500_000, [])
    page.press("1")
    page.ask(f"{before}, document.querySelector('[data-menu=server]').click()")
    assert not page.complaints() and not text_of(page, ".menu")


# Labels and notices


@pytest.mark.parametrize(
    ("size", "keys"), [((1280, 800), ""), ((1280, 800), "f"), ((1000, 640), ""), ((800, 500), ""), (PHONE, "")], ids=str
)
def test_the_membership_story_names_its_configurations_in_the_logs(
    page: Browser, url: str, size: tuple[int, int], keys: str
) -> None:
    page.resize(*size)
    open_at(page, url, 10**8, play="membership")
    shows(page, "[data-index='11']")
    for key in keys:
        page.press(key)
    labels = """[...document.querySelectorAll('[data-log=n5] .entry:has(sub)')].map((entry) => {
      const [box, label] = [entry, entry.querySelector('sub')].map((each) => each.getBoundingClientRect());
      const fits = label.width > 0 && label.right <= box.right && label.bottom <= box.bottom + 1;
      return fits && entry.querySelector('span').textContent;
    })"""
    assert page.ask(labels) == ["Cold,new", "Cnew"] * 3
    places = "[...document.querySelectorAll('[data-index=\"5\"]')].map((each) => each.getBoundingClientRect().left)"
    assert len(set(page.ask(places))) == 1


@pytest.mark.parametrize("way", ["Esc", "button"])
@pytest.mark.parametrize("size", [(880, 700), PHONE], ids=str)
def test_in_a_narrow_window_the_tour_can_be_ended(page: Browser, url: str, size: tuple[int, int], way: str) -> None:
    page.resize(*size)
    open_first_screen(page, url)
    assert text_of(page, "[data-do=skip]") == "Skip the tour"
    for key in "++ ":
        page.press(key)
    click(page, "[data-do=next]:enabled")
    page.until("document.querySelector('.tour').innerText.includes('Write')")
    assert "right" not in text_of(page, ".tour")
    if way == "Esc":
        page.press("Escape")
    else:
        page.click("[data-do=skip]")
    page.until("document.querySelector('.tour').hidden")


def test_esc_that_leaves_something_else_keeps_the_tour(page: Browser, url: str) -> None:
    open_first_screen(page, url)
    page.press(" ")
    for key in "1f?":
        page.press(key)
        page.press("Escape")
        assert text_of(page, ".tour") and not text_of(page, ".server-acts")


@pytest.mark.parametrize("clipboard", ["{ writeText: () => Promise.reject(new Error('denied')) }", "undefined"])
def test_a_link_that_the_browser_does_not_copy_is_not_said_to_be_copied(
    page: Browser, url: str, clipboard: str
) -> None:
    pause_at(page, url, 300_000)
    page.ask(f"Object.defineProperty(navigator, 'clipboard', {{ value: {clipboard} }}) && true")
    click(page, "[data-do=link]")
    says(page, "The link is")
    assert headline(page) == "The link is not copied." and "page’s address" in text_of(page, ".say p")


def test_a_story_says_that_it_is_loading(page: Browser, url: str) -> None:
    pause_at(page, url, 300_000)
    page.ask("""import('/lab.js').then(({ lab, lab: { play } }) => {
      const held = new Promise((release) => (window.release = release));
      lab.play = (question) => held.then(() => play(question));
    })""")
    choose(page, "figures", "[data-item=story] button")
    page.until("!document.querySelector('[data-server]')")
    assert headline(page) == "The run is loading."
    page.ask("release()")
    says(page, "Next: The servers start")


def test_the_reason_for_what_several_servers_do_speaks_of_each(page: Browser, url: str) -> None:
    pause_at(page, url, 300_002, [[300_000, "crash", "n1", "n2", "n3"]])
    says(page, "n1, n2 and n3 crash.")
    assert text_of(page, ".say p") == "Each keeps only what is on its disk."
    page.press("1")
    for key in "23":
        page.press(key, shift=True)
    page.press("c")
    says(page, "n1, n2 and n3 start")
    assert text_of(page, ".say p").startswith("Each one’s term")
