"""A reader makes random moves. After each, the headline belongs to the moment on screen, and an act has happened.

What the moment is comes from a second engine, which plays the page's link. `SEED=7 pytest ...` repeats the moves.
"""

import json
import os
import random
import re
import urllib.parse
from contextlib import closing
from typing import Any

import pytest
from chromium import Browser
from lab_page import WILLING_CLIPBOARD, box_of, pause_at
from lab_properties import check_picture
from web_site import local_lab

from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.moments import Moment

# Gives the test the page's player. "Play" ends with the first frame that has a cluster, so the seed decides all.
ONE_FRAME = """import('/player.js').then(({ Player: { prototype } }) => {
  const { frame } = prototype;
  prototype.frame = function () {
    window.player = this;
    if (!this.playing || this.place || this.waiting || this.question) return;
    frame.call(this, this.since + 250);
    if (this.story.count) this.playing = false;
  };
})"""
IS_STILL = "window.player && !player.playing && !player.place && !player.waiting && !player.question"
SEEN = """({
  link: player.link(), headline: document.querySelector('h1').textContent,
  last: player.story.moments[player.story.count - 1],
  changedAt: player.story.moments.slice(0, player.story.count).findLast(({ threads }) => !threads)?.t,
  down: [...document.querySelectorAll('[data-role=down]')].map((server) => server.dataset.server),
})"""
RULES = ["F2.RequestVote.2.1", "F2.AppendEntries.3", "F2.Leaders.4"]
RUNS = [
    ("cluster", "li:nth-child(1)"),
    ("cluster", "li:nth-child(4)"),
    ("figures", "[data-item=figure-8]"),
    ("figures", "[data-item=leader-crash]"),
    ("puzzles", "[data-item=puzzle-1]"),
]
# The acts, each with the names that it may have in a link.
ACTS = {"c": ("crash", "restart"), "t": ("timeout",), "x": ("cut-off",), "w": ("put",), "add": ("join",)}
MOVES = [*ACTS, *",,.. ", "ArrowLeft", "scene", "scene", "track", "event", "link", "rule", "run"]
REFUSALS = ("That is not possible.", "This run has ended here.")
# The notices that a move may end with. No notice outlasts the next move.
NOTICES = {
    **dict.fromkeys(ACTS, REFUSALS),
    "link": ("The link is copied.",),
    "rule": ("With the rule, no property is violated.", "Without the rule, nothing has gone wrong so far."),
}


def click(page: Browser, *selectors: str) -> None:
    page.ask(f"{list(selectors)}.forEach((each) => document.querySelector(each).click())")


def make(page: Browser, move: str, dice: random.Random) -> None:
    """Make a move. If the page doesn't offer it now, go one event forward."""
    events = page.ask("document.querySelectorAll('[data-event]').length")
    if move in "ctx":
        page.press(str(dice.randint(1, 3)))
        page.press(move)
    elif move == "add":
        click(page, "[data-menu=cluster]", "[data-do=add]")
    elif (
        move == "link"
        or move == "scene"
        and page.ask("document.querySelector('[data-do=scene]').matches(':enabled:not([hidden])')")
    ):
        click(page, f"[data-do={move}]")
    elif move == "track":
        track = box_of(page, ".track")
        page.click_at(track["x"] + dice.uniform(0.01, 0.99) * track["width"], track["y"] + 20)
        page.ask("document.activeElement.blur()")
    elif move == "event" and events:
        page.ask(f"document.querySelectorAll('[data-event]')[{dice.randrange(events)}].click()")
    elif move == "rule":
        items = [] if page.ask("player.run.without") else [f'[data-item="{dice.choice(RULES)}"] button']
        click(page, "[data-menu=rules]", *items)
    elif move == "run":
        menu, item = dice.choice(RUNS)
        click(page, f"[data-menu={menu}]", f".menu {item} button")
    else:
        page.press("." if move in ("scene", "event") else move)


def look(page: Browser) -> dict[str, Any]:
    """Wait until the page has followed the move, and return what it shows."""
    page.until(IS_STILL)
    page.press("Shift")  # waits for the next frame
    seen: dict[str, Any] = page.ask(SEEN)
    return {**seen, **json.loads(urllib.parse.unquote(seen["link"][1:]))}


def moments_up_to(seen: dict[str, Any], engine: Engine) -> list[Moment]:
    """Return what has happened up to the moment on screen."""
    told: list[Moment] = []
    while len(told) < seen["count"]:
        answer = engine.answer(seen["run"], seen["acts"], seen["time"] + 1, len(told), far=True)
        assert answer["moments"] or not answer["whole"] and answer["now"] <= seen["time"], "the link leads elsewhere"
        told += json.loads(json.dumps(answer["moments"]))
    return told[: seen["count"]]


def is_about(headline: str, moment: Moment) -> bool:
    """Return whether `headline` tells `moment`. It may tell it of several servers, in the plural."""
    if "title" in moment or "s" not in moment:
        return headline.removeprefix("Next: ").startswith(moment.get("title") or moment["what"])
    numbers = re.findall(r"\d+", moment["what"])
    has_numbers = not numbers or re.findall(r"\d+", headline)[-len(numbers) :] == numbers
    return has_numbers and f" {moment['what'][:2]}" in headline and (moment["s"] in headline or " more " in headline)


def check_headline(headline: str, told: list[Moment], may_be_small: bool) -> None:
    """It tells the last scene or the last large event; after a step, the last listed event; a loss; or a result."""
    if told and "to_read" in told[-1] and headline == f"{told[-1]['to_read'][0]}.":
        return
    lasts = [
        next((each for each in reversed(told) if "title" in each or each.get("size", -1) >= size), None)
        for size in (2, 1, *[0] * may_be_small)
    ]
    losses = [each for each in told if "lost_property" in each and lasts[0] and each["t"] >= lasts[0]["t"] - 1]
    assert any(is_about(headline, each) if each else not headline for each in [*lasts, *losses]), (headline, lasts)


def check_act(move: str, before: dict[str, Any], seen: dict[str, Any], told: list[Moment]) -> None:
    """The act is in the run and on screen, at the moment that the reader saw; or else nothing has changed."""
    if seen["headline"] in REFUSALS:
        assert seen["link"] == before["link"]
        assert move == "add" or seen["headline"] == REFUSALS[1]
        return
    time, name, *servers = seen["acts"][-1]
    assert name in ACTS[move] and before["changedAt"] <= time <= before["time"] + 2
    # The clock stops at a loss, even if that comes in the microsecond before the act.
    if not told[-1].keys() & {"lost_property", "stuck"}:
        assert sum("act" in moment for moment in told) == len(seen["acts"])
        assert name != "crash" or servers[0] in seen["down"]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("length", [60, pytest.param(300, marks=pytest.mark.soak)])
def test_after_any_move_the_headline_belongs_to_the_picture(browser: Browser, length: int) -> None:
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"SEED={seed}")
    dice, page = random.Random(seed), browser
    page.reset()
    with local_lab() as url, closing(Engine()) as engine:
        pause_at(page, url, 300_000, servers=9)
        page.ask(ONE_FRAME)
        page.ask(WILLING_CLIPBOARD)
        seen = look(page)
        for move in dice.choices(MOVES, k=length):
            make(page, move, dice)
            before, seen = seen, look(page)
            print(f"{move!r}: {seen['headline']}", seen["run"], seen["acts"], seen["time"], seen["count"])
            check_picture(page)
            told = moments_up_to(seen, engine)
            if seen["count"] == seen["run"].get("moments") and "to_read" in seen["last"]:
                told[-1]["to_read"] = seen["last"]["to_read"]  # a story that is taken over here doesn't get to sum up
            assert told[-1:] == ([seen["last"]] if seen["count"] else [])
            if seen["headline"] not in NOTICES.get(move, ()):
                check_headline(seen["headline"], told, may_be_small=move == "event")
            if move in ACTS:
                check_act(move, before, seen, told)
        page.open("about:blank")
    assert not [line for line in page.complaints() if "status of 400" not in line]
