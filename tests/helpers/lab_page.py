"""Opens the lab's page at a moment, and reads it."""

import json
import urllib.parse
from typing import Any

from chromium import Browser

from raft_threads.learn.lab.puzzles import PUZZLES

# Whether a headless browser lets a page copy depends on its version, and on what was clicked before.
WILLING_CLIPBOARD = "navigator.clipboard.writeText = async () => {}"


def open_at(page: Browser, url: str, time: int, acts: Any = (), version: Any = 2, **run: Any) -> None:
    """Open the link to a moment (microseconds) of a run."""
    link = {"run": run, "acts": acts, "time": time, "version": version}
    page.open(f"{url}#{urllib.parse.quote(json.dumps(link))}")


def pause_at(page: Browser, url: str, time: int, acts: Any = (), **run: Any) -> None:
    """Open the link to a moment (microseconds) of a run. There the clock stands still."""
    open_at(page, url, time, acts, **run)
    page.until(f"document.body.dataset.time > {time} - 60000 && document.body.dataset.playing == 'false'")


def headline(page: Browser) -> str:
    """Return what the page says."""
    said: str = page.ask("document.querySelector('h1').textContent")
    return said


def box_of(page: Browser, selector: str) -> dict[str, float]:
    """Return where an element is."""
    box: dict[str, float] = page.ask(f"document.querySelector('{selector}').getBoundingClientRect().toJSON()")
    return box


def text_of(page: Browser, selector: str) -> str:
    """Return what the reader sees of an element."""
    text: str = page.ask(
        f"(each => each.checkVisibility() ? each.innerText : '')(document.querySelector('{selector}'))"
    )
    return text


def says(page: Browser, beginning: str) -> None:
    """Wait for a headline."""
    page.until(f"document.querySelector('h1')?.textContent.startsWith({json.dumps(beginning)})")


def shows(page: Browser, selector: str) -> None:
    """Wait until an element is in sight."""
    page.until(f"document.querySelector({json.dumps(selector)})?.checkVisibility()")


def click(page: Browser, selector: str) -> None:
    """Scroll to an element and click it. On a small screen, it may be behind "More"."""
    element = f"document.querySelector({json.dumps(selector)})"
    page.until(element)
    if not page.ask(f"{element}.checkVisibility()") and text_of(page, "[data-do=more]"):
        page.click("[data-do=more]")
    shows(page, selector)
    page.ask(f"{element}.scrollIntoView({{ block: 'center' }})")
    page.click(selector)


def choose(page: Browser, menu: str, item: str) -> None:
    """Click an item of a menu."""
    click(page, f"[data-menu={menu}]")
    click(page, f".menu {item}")


def open_solved(page: Browser, url: str, number: int, before: Any = ()) -> None:
    """Open a puzzle after the moves of its hints, and others `before` them."""
    puzzle = PUZZLES[number]
    acts = [*puzzle.given, *before, *([move.time, *move.act] for move in puzzle.moves)]
    link = {
        "run": {**puzzle.run, "without": puzzle.rule},
        "acts": acts,
        "time": acts[-1][0] + 200_000,
        "puzzle": number,
        "version": 2,
    }
    page.open(f"{url}#{urllib.parse.quote(json.dumps(link))}")
    page.until("document.body?.dataset.lost")


def open_first_screen(page: Browser, url: str) -> None:
    page.open(url)
    says(page, "Click the server that will time out first")


def let_time_pass(page: Browser, microseconds: int) -> None:
    """Let so much time pass in a cluster that is paused. `take_the_clock` comes first."""
    page.ask(f"""player.inTurn(async () => {{
      const to = player.frontier + {microseconds};
      await player.playTo(to);
      player.seeTime(to, 0);
    }})""")
    page.press("Shift")  # waits for the next frame


def take_the_clock(page: Browser) -> None:
    """Give the test the page's `player`."""
    page.ask("""import('/player.js').then(({ Player: { prototype } }) => {
      const { frame } = prototype;
      prototype.frame = function (now) { window.player = this; return frame.call(this, now); };
    })""")
    page.until("window.player")


def labels(page: Browser) -> dict[str, str]:
    """Return what stands beside each server."""
    found: dict[str, str] = page.ask("""Object.fromEntries([...document.querySelectorAll('[data-server]')].map(
      (server) => [server.dataset.server, server.querySelector('.label')?.textContent ?? '']))""")
    return found


def messages_across_a_wall(page: Browser) -> list[str]:
    """Return the messages between servers whose way so far touches a wall around a part of the cluster."""
    found: list[str] = page.ask("""(() => {
      const walls = [...document.querySelectorAll('.cuts:not(:has(.severed)) .cut')];
      const trails = document.querySelectorAll('.trails path');
      const drawn = [...player.story.state.flights].filter(([number, { lost }]) =>
        document.querySelector(`[data-number="${number}${lost ? ' lost' : ''}"]`));
      const points = (path) => Array.from({ length: path.getTotalLength() }, (_, at) => path.getPointAtLength(at));
      const touches = (path) => points(path).some((point) => walls.some((wall) => wall.isPointInStroke(point)));
      return drawn.filter(([, { ends, lost }], at) => !lost && !ends.includes('client') && touches(trails[at]))
        .map(([, { kind, ends }]) => `${kind} ${ends}`);
    })()""")
    return found
