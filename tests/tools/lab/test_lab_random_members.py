"""A reader clicks at random on what the page offers, also to change the members (§6).

What is true comes from the servers of a second run with the same acts. `SEED=7 pytest ...` repeats the clicks.
"""

import json
import os
import random
from contextlib import closing
from typing import Any

import pytest
from chromium import Browser
from lab_page import headline, labels, let_time_pass, messages_across_a_wall, pause_at, take_the_clock, text_of
from lab_properties import check_picture, false_stores
from web_site import local_lab

from raft_threads.learn.lab.losses import leaders_by_term
from raft_threads.learn.lab.moments import Moment
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings
from raft_threads.learn.lab.standings import OUTSIDE

# Where the page offers acts: the menu to open, if any, and the buttons. Changes of members come most often.
OFFERS = [
    *[("cluster", "[data-do=add]")] * 3,
    *[("server", "[data-do=remove], [data-do=add-again], [data-do=stop]")] * 3,
    *[("", "[data-offer]")] * 2,
    *[("", ".server-acts [data-do]")] * 3,
    ("server", ".menu button"),
    ("server", "[data-do=snapshot]"),
    ("", "[data-do=put]"),
    ("", "[data-do=heal], [data-do=put]"),
    ("", "[data-do=heal]"),
]
PAUSES = [2_000, 5_000, 20_000, 40_000, 200_000, 500_000]


class Truth:
    """Who is a member, by the logs of the servers."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.members = set(run.cluster.servers)
        self.members_ever = set(self.members)
        self._commit_index = 0

    def follow(self, acts: list[list[Any]], now: int) -> None:
        """Do the new `acts`, and go on until `now`."""
        for time, *act in acts[len(self.run.acts) :]:
            self.run.go_to(time)
            self.run.act(*act)
        self.run.go_to(now)
        for state in map(self.run.cluster.state, self.run.cluster.running):
            for index in range(
                max(self._commit_index + 1, state.log.start.last_included_index), state.commit_index + 1
            ):
                self._commit_index = index
                self.members = {member.id for member in state.log.configuration_at(index).members} or self.members
                self.members_ever |= self.members

    def current_leaders(self) -> list[str]:
        """Return the server that leads the newest term that has had a leader, unless it has stopped leading."""
        terms = leaders_by_term(self.run.moments.told)
        newest = max(terms, default=0)
        return [each for each in self.run.moments.leaders() if self.run.cluster.state(each).current_term == newest]


def click_any(page: Browser, dice: random.Random) -> str:
    """Choose a server, and click a button. Return its text; nothing if the page offers none of the kind."""
    server = dice.choice(sorted(labels(page)))
    menu, buttons = dice.choice(OFFERS)
    page.press("Escape")
    page.ask(f"document.querySelector('[data-server={server}]').dispatchEvent(new MouseEvent('click'))")
    if menu:
        page.ask(
            f"(button => button.checkVisibility() && button.click())(document.querySelector('[data-menu={menu}]'))"
        )
    offered = f"[...document.querySelectorAll({json.dumps(buttons)})].filter((each) => each.checkVisibility())"
    count = page.ask(f"{offered}.length")
    if not count:
        page.press("Escape")
        return ""
    text = page.ask(f"(button => (button.click(), button.textContent))({offered}[{dice.randrange(count)}])")
    page.until("!player.waiting && !player.question")
    page.press("Shift")  # waits for the next frame
    return f"{server}: {text}"


def check_walls(told: list[Moment]) -> None:
    """No message gets through between two parts that the page has drawn a wall between."""
    side: dict[str, int] = {}
    for moment in told:
        if "parts" in moment:
            side = {server: number for number, part in enumerate(moment["parts"]) for server in part}
        if side and "flight" in moment and "lost" not in moment and "client" not in moment["ends"]:
            assert side.get(moment["ends"][0]) == side.get(moment["ends"][1]), moment


def check_labels(page: Browser, truth: Truth) -> None:
    shown, cluster = labels(page), truth.run.cluster
    header = page.ask("document.querySelector('[data-menu=cluster]').textContent")  # a lecture hides it
    assert int(header.split()[0]) == len(truth.members)
    assert truth.members | set(cluster.running) <= set(shown) and len(shown) <= 9
    for leader in truth.current_leaders():
        assert not any(shown[server].startswith(OUTSIDE) for server in cluster.state(leader).configuration.servers)
    for server, label in shown.items():
        assert ("removed" in label) == (server in truth.members_ever - truth.members), (server, label)
        assert ("crashed" in label) == (server not in cluster.running), (server, label)
        if server in truth.members:
            assert "not added" not in label, server
        elif server in cluster.running and server not in {
            *truth.members_ever,
            *cluster.state(server).configuration.servers,
        }:
            assert label in ("not started", "not added", "can’t vote") or "snapshot" in label, (server, label)


def check_standings(told: list[Moment]) -> None:
    """Also between two clicks, no moment puts a server outside the cluster that the newest leader counts."""
    servers: dict[str, dict[str, Any]] = {}
    standings, newest = {}, 0
    for moment in told:
        standings = moment.get("standings", standings)
        servers.setdefault(moment.get("s", ""), {}).update(moment.get("set", {}))
        leaders = [each for each in servers.values() if each.get("role") == "leader"]
        newest = max([newest, *(leader["term"] for leader in leaders)])
        for leader in (each for each in leaders if each["term"] == newest):
            counted = [*leader["members"], *(leader["new_members"] or ())]
            assert not any(standings.get(server) in OUTSIDE for server in counted), moment


def check_answers(told: list[Moment]) -> None:
    """Each act has words at once, and each request ends with a sentence."""
    for place, act in ((place, moment) for place, moment in enumerate(told) if "act" in moment):
        assert any("what" in moment and moment["t"] <= act["t"] + 10_000 for moment in told[place:]), act
    last = {moment["client"]: moment for moment in told if "client" in moment}
    assert all(moment.get("done") and len(moment["why"].split()) > 2 for moment in last.values()), last


@pytest.mark.timeout(900)
@pytest.mark.parametrize("length", [30, pytest.param(150, marks=pytest.mark.soak)])
def test_after_any_clicks_walls_hold_labels_fit_and_each_act_is_answered(browser: Browser, length: int) -> None:
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"SEED={seed}")
    dice, page = random.Random(seed), browser
    settings = {"servers": dice.choice([3, 5, 8, 9]), "seed": seed}
    page.reset()
    with local_lab() as url, closing(Run(Settings(**settings))) as run:
        pause_at(page, url, 400_000, **settings)
        take_the_clock(page)
        truth = Truth(run)
        for _ in range(length):
            clicked = click_any(page, dice)
            print(clicked, "|", headline(page), text_of(page, ".say p"))
            if clicked and page.ask("player.acts.length") == len(run.acts):
                assert headline(page) == "That is not possible." and "failed" not in text_of(page, ".say p")
            check_picture(page)
            if dice.random() < 0.3:
                page.press("f")  # a lecture, until the next click
            let_time_pass(page, dice.choice(PAUSES))
            check_picture(page)
            truth.follow(*page.ask("[player.acts, player.frontier]"))
            check_labels(page, truth)
            assert not false_stores(page, run.cluster)
            assert not messages_across_a_wall(page)
        page.open("about:blank")
        run.go_to(run.now + 4_500_000)  # a client asks for a second at most, and then waits for three
        check_walls(run.moments.told)
        check_standings(run.moments.told)
        check_answers(run.moments.told)
    assert not [line for line in page.complaints() if "status of 400" not in line]
