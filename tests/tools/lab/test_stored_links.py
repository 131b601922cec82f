"""Links of 0.8.18 and 0.9.0 lead to the same moment today. A link has settings, acts, a time and a count of moments.

All numbers here were recorded with 0.8.18. A change to when servers send their requests can move them.
"""

import json
from contextlib import closing
from urllib.parse import quote

import pytest
from lab_page import says, shows
from web_site import local_lab

from raft_threads.learn.lab.engine import Engine

# The time and the count of each scene.
SCENES = {
    "figure-1": [(60500, 110), (62500, 124), (111000, 136)],
    "figure-4": [(271409, 33), (994072, 184), (1205878, 266)],
    "figure-5": [(1137316, 372), (1167316, 418), (1623701, 552)],
    "figure-6": [(80000, 345), (627000, 416)],
    "figure-7": [(1012000, 311), (1512000, 471), (2012000, 702), (3014500, 765), (3020000, 883), (3023000, 925)],
    "figure-8": [(61000, 160), (561000, 190), (1568000, 255), (3072000, 426), (4701000, 709), (5221000, 758)],
    "figure-9": [(107000, 167), (127000, 190), (685500, 369)],
    "figure-10": [(119000, 123), (143500, 184), (315000, 342)],
    "figure-11": [(219000, 130), (300000, 152), (383000, 225)],
    "figure-12": [(568000, 214), (578000, 219), (588000, 223)],
    "figure-13": [(567000, 150), (1058000, 220), (1672500, 335), (2178000, 359), (2697000, 522)],
}
# The number of servers, the acts as words, the time and the count, and the time and the server of the last event.
RUNS = [
    (
        3,
        "504202 put y 0 n1, 643932 restart n3, 891503 restart n1, 1024282 restart n3, 1414916 cut-off n1, 1859829 heal",
        2459829,
        577,
        (2012879, "n2"),
    ),
    (
        5,
        "631501 cut-off n1, 884624 heal, 1093339 put x 2 n2, 1161507 crash n5, 1278965 crash n1, 1468093 timeout n4",
        2068093,
        818,
        (1720300, "n3"),
    ),
    (
        3,
        "446224 slow, 760659 transfer n3 n3, 1211922 transfer n2 n3, 1370543 put x 3 n2, 1387348 cut-off n1, "
        "1688689 remove n1 n3",
        2288689,
        567,
        (2215807, "n1"),
    ),
]


def moments_until(time, run, acts=()):
    with closing(Engine()) as engine:
        moments = []
        while True:
            answer = engine.answer({**run, "is_earlier": True}, list(acts), time, len(moments), far=True)
            moments += answer["moments"]
            if answer["whole"] or (answer["now"] >= time and not answer["moments"]):
                return moments


@pytest.mark.parametrize("figure", SCENES)
def test_a_link_to_a_scene_of_a_figure_shows_that_scene(figure):
    moments = moments_until(10**9, {"play": figure})
    for scene, (time, count) in enumerate(SCENES[figure]):
        shown = moments[:count][-1]  # the page, too, shows the last moment if there are fewer
        assert (shown.get("scene"), shown["t"]) == (scene, time)


@pytest.mark.parametrize("servers, words, time, count, last", RUNS, ids=range(len(RUNS)))
def test_a_link_to_a_run_with_crashes_and_cuts_shows_the_same_run(servers, words, time, count, last):
    acts = [[int(act.split()[0]), *act.split()[1:]] for act in words.split(", ")]
    moments = moments_until(time, {"servers": servers}, acts)
    event = [moment for moment in moments if moment.get("what")][-1]
    assert len(moments) == count and (event["t"], event.get("s")) == last


def test_the_page_shows_the_scene_of_a_stored_link_and_so_does_the_link_that_it_makes_of_that(browser):
    time, count = SCENES["figure-8"][3]
    link = {"run": {"play": "figure-8"}, "acts": [], "time": time, "count": count}
    with local_lab() as url:
        browser.open(f"{url}#{quote(json.dumps(link))}")
        says(browser, "(d) S1 crashed")
        browser.until("location.hash.includes('version')")
        browser.open(browser.ask("location.href"))
        says(browser, "(d) S1 crashed")


def test_a_stored_link_into_the_puzzle_of_figure_8_still_has_its_card(browser):
    time, count = SCENES["figure-8"][1]
    run = {"play": "figure-8", "scene": 1, "without": "F2.Leaders.4"}
    link = {"run": run, "acts": [[time, "crash", "S5"]], "time": time + 1, "count": count + 50, "puzzle": 5}
    with local_lab() as url:
        browser.open(f"{url}#{quote(json.dumps(link))}")
        shows(browser, "[data-server=S5][data-role=down]")
        shows(browser, ".puzzle")
