"""A reader presses whatever is visible, in any order. No page throws an exception, and its scenes still work.

`SEED=7 pytest ...` repeats the choices of a run. What there is to choose from also depends on the browser's clock, so
a test that fails lists what it has pressed, too.
"""

import os
import random

import pytest
from chromium import IS_INSTALLED
from web_site import HAS_PYODIDE, local_lab, served, write_site

pytestmark = pytest.mark.timeout(900)
needs_python = pytest.mark.skipif(
    not HAS_PYODIDE and not IS_INSTALLED, reason="no Pyodide: npm install pyodide, and set PYODIDE"
)
each_length = pytest.mark.parametrize("presses", [40, pytest.param(400, marks=pytest.mark.soak)])

WIDGETS = {
    "free play": ("index.html", ".hero"),
    "puzzle": ("index.html", "[data-run=puzzle]"),
    "figure": ("embed.html#figure-8", "main"),
    "story": ("embed.html#leader-crash", "main"),
    "question": ("section/5.4-safety.html", "[data-run=figure-8]"),
    "rule": ("rule/F2.RequestVote.2.1.html", "[data-rule]"),
}
KEYS = [*" ,.+-123cfhlmptwx", "ArrowLeft", "ArrowRight", "Escape"]
# Return the name and the middle of something to click. It chooses a kind first, or else a long list would get most
# clicks. Links are left out, because they leave the page.
CHOOSE = """((widget, first, second) => {
  const kinds = ["button", ".bar button, footer button", ".panel button, .told button, .acts button", "[data-menu]",
    "[data-server]", "[data-message], .track, summary"];
  const root = document.querySelector(".menu:not([hidden]):has(button)") ?? document.querySelector(widget);
  const visible = (kind) => [...root.querySelectorAll(kind)].filter((each) => each.checkVisibility());
  const pick = (all, chance) => all[Math.floor(all.length * chance)];
  const chosen = pick(pick(kinds.map(visible).filter((all) => all.length), first) ?? [root], second);
  chosen.scrollIntoView({ block: "nearest", behavior: "instant" });
  const { x, y, width, height } = chosen.getBoundingClientRect();
  return [chosen.textContent.slice(0, 60), x + width / 2, y + height / 2];
})"""
# The page may move a link under the mouse.
STAY = "addEventListener('click', (event) => event.target.closest('a') && event.preventDefault())"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The address of the whole site, since a click may ask for any recording."""
    directory = tmp_path_factory.mktemp("whole-site")
    write_site(directory, all_of_it=True)
    with served(directory) as address:
        yield address


@pytest.fixture
def page(browser):
    browser.reset()
    browser.call("Page.setDownloadBehavior", behavior="deny")
    yield browser
    browser.call("Page.setDownloadBehavior", behavior="default")
    browser.open("about:blank")


def open_widget(page, url, widget):
    page.open(url)
    page.until(f"document.querySelector('{widget}')")
    page.ask(f"document.querySelector('{widget}').scrollIntoView({{ behavior: 'instant' }})")
    page.until(f"document.querySelector('{widget} [data-server]')")


def wait_for_python(page):
    page.until("document.body.dataset.python != 'loading'", timeout=300)


def faults(page):
    """Status 400 is no fault: it is how the lab rejects an act, such as dropping a message that has arrived."""
    return [line for line in page.complaints() if "status of 400" not in line]


def press_at_random(page, widget, presses):
    """The first third may come while Python loads."""
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"SEED={seed}")
    dice = random.Random(seed)
    page.ask(STAY)
    for count in range(presses):
        if count > presses / 3:
            wait_for_python(page)
        if dice.random() < 0.2:
            key = dice.choice(KEYS)
            print(f"key {key!r}")
            page.press(key)
        else:
            name, x, y = page.ask(f"{CHOOSE}('{widget}', {dice.random()}, {dice.random()})")
            print(f"click {name!r}")
            page.click_at(x, y, shift=dice.random() < 0.1)
        assert not faults(page)


def check_scenes(page, widget):
    """Begin with the last scene, which is the first one that a take-over discards."""
    buttons = f"document.querySelectorAll('{widget} .scenes button')"
    says = f"document.querySelector('{widget} .say')"
    for number in reversed(range(page.ask(f"{buttons}.length"))):
        button = f"{buttons}[{number}]"
        page.ask(f"{says}.scrollIntoView({{ behavior: 'instant' }}), {button}.click()")
        assert not page.complaints()
        page.until(f"{button}.ariaPressed == 'true' && {says}.textContent.includes({button}.title)")


@needs_python
@each_length
@pytest.mark.parametrize("kind", WIDGETS)
def test_a_widget_survives_any_click(page, home, kind, presses):
    place, widget = WIDGETS[kind]
    open_widget(page, home + place, widget)
    press_at_random(page, widget, presses)
    check_scenes(page, widget)


@each_length
@pytest.mark.parametrize("kind", WIDGETS)
def test_a_widget_survives_any_click_in_a_browser_without_python(page, home, kind, presses):
    place, widget = WIDGETS[kind]
    script = page.call("Page.addScriptToEvaluateOnNewDocument", source="delete WebAssembly.Suspending")
    open_widget(page, home + place, widget)
    page.call("Page.removeScriptToEvaluateOnNewDocument", **script)
    press_at_random(page, widget, presses)
    check_scenes(page, widget)


def check_lab(page, url, presses):
    open_widget(page, url, "body")
    press_at_random(page, "body", presses)
    # The first one closes any menu. All come at once, so that the figure can't reach its first scene in between.
    buttons = ["[data-do=faster]", "[data-menu=figures]", "[data-item=figure-8] button", "[data-do=scene]"]
    page.ask(f"{buttons}.forEach((each) => document.querySelector(each).click())")
    page.until("document.querySelector('h1').textContent.startsWith('(a) S1 leads term 2')")
    assert not faults(page)


@each_length
def test_the_lab_survives_any_click(page, presses, capfd):
    with local_lab() as url:
        check_lab(page, url, presses)
    output, errors = capfd.readouterr()
    assert "Traceback" not in errors, output + errors


@needs_python
@each_length
def test_the_lab_of_the_site_survives_any_click(page, home, presses):
    check_lab(page, f"{home}lab.html", presses)


def test_going_back_from_the_first_event_closes_its_explanation(page):
    with local_lab() as url:
        open_widget(page, url, "body")
        page.press(".")
        page.until("document.querySelector('[data-event]')")
        page.ask("[...document.querySelectorAll('[data-event]')].at(-1).click()")
        earlier = "document.querySelector('[data-do=earlier]')"
        page.until(earlier)
        page.until(f"{earlier}?.click(), !{earlier}")
        assert not page.complaints()


def test_the_search_for_the_next_scene_ends_when_the_reader_leaves_the_figure(page):
    """A puzzle's cluster has no scenes, so the search would never end, and no later click would have its turn."""
    with local_lab() as url:
        open_widget(page, url, "body")
        page.ask("""var click = (...buttons) => buttons.forEach((each) => document.querySelector(each).click());
          click("[data-menu=figures]", "[data-item=figure-8] button", "[data-do=scene]");
          new Promise((done) => setTimeout(done)).then(() => click("[data-menu=puzzles]", ".menu button"))""")
        page.until("document.querySelectorAll('[data-server]').length == 3")
        for key in "1c":
            page.press(key)
        page.until("document.querySelector('[data-role=down]')")


@needs_python
def test_after_a_click_on_a_server_each_button_still_shows_its_scene(page, home):
    open_widget(page, f"{home}embed.html#figure-8", "main")
    page.click("[data-server=S3]")
    page.until("document.querySelector('[data-server=S3]').dataset.role == 'down'", timeout=300)
    check_scenes(page, "main")


@needs_python
def test_the_button_of_a_scene_cancels_a_click_that_python_has_not_answered(page, home):
    """The first time, Python is still loading. The second time, it is at work on the click."""
    open_widget(page, f"{home}embed.html#figure-8", "main")
    page.ask("""var unanswered = 0, post = Worker.prototype.postMessage, hear = ({ data }) => data.id && unanswered--;
      Worker.prototype.postMessage = function (question) {
        unanswered++, this.addEventListener("message", hear), post.call(this, question);
      }""")
    for _ in range(2):
        page.ask("""document.querySelector('[data-server=S3]').dispatchEvent(new Event('click'));
          new Promise((done) => setTimeout(done)).then(() => document.querySelector('[data-scene="3"]').click())""")
        page.until("document.body.dataset.python == 'ready' && !unanswered", timeout=300)
        page.press("Escape")  # waits for the next frame
        assert page.ask("document.querySelector('main').dataset.playing") == "false"
        assert page.ask("document.querySelector('.say').textContent").startswith("(d)")
