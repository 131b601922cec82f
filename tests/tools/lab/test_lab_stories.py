"""What a story says is true of its run, and the lab shows it."""

import re
from collections.abc import Iterator
from contextlib import closing

import pytest
from chromium import Browser
from lab_page import labels, open_at, says, take_the_clock
from web_site import local_lab

from raft_threads.learn.lab.moments import Moment
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings

pytestmark = pytest.mark.timeout(300)

VERDICT = "No property of Figure 3 was violated in this run"
# Plays at the pace of a story, with frames that are 40 ms apart. Returns how many seconds it takes to get to a moment.
SECONDS_UNTIL = """(async (count) => {
  Object.assign(player, { pace: 3, playing: true, since: 0 });
  let now = 0;
  while (player.story.count < count) player.frame((now += 40));
  player.playing = false;
  return now / 1000;
})"""


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with local_lab() as address:
        yield address


def moments_of(play: str, without: str = "") -> list[Moment]:
    with closing(Run(Settings(play=play, without=without))) as run:
        return run.moments.told


def counts_up_to(told: list[Moment], words: str) -> list[int]:
    """Return how many moments there are up to each one with these `words`."""
    return [count for count, moment in enumerate(told, 1) if words in moment.get("what", "")]


def open_story(page: Browser, url: str, play: str) -> None:
    page.reset()
    open_at(page, url, 10**9, play=play)
    says(page, "Checked")
    take_the_clock(page)


def see(page: Browser, count: int) -> None:
    page.ask(f"player.see({count})")
    page.press("Shift")  # waits for the next frame


def test_pre_vote_promises_neither_several_timeouts_nor_unanswered_pre_votes() -> None:
    told = moments_of("pre-vote")
    kinds = [moment.get("kind") for moment in told]
    assert kinds.count("PreVote") == kinds.count("PreVoteReply") > 0
    assert not [moment for moment in told if re.search("again and again|no replies", moment.get("text", ""))]


def test_check_quorum_draws_and_lists_each_read_and_its_answer(browser: Browser, url: str) -> None:
    told = moments_of("check-quorum")
    open_story(browser, url, "check-quorum")
    asked, answered = counts_up_to(told, "A client asks n3: read x"), counts_up_to(told, "Checked: the read ")
    for question, answer, heard in zip(asked, answered, ("timed out", "no: not leader"), strict=True):
        see(browser, question)
        says(browser, "A client asks n3: read x")
        assert browser.ask("document.querySelector('.clients').lastChild.textContent") == "x? → …"
        assert labels(browser)["n3"] == "still leader: 1 of 3"
        see(browser, answer)
        assert browser.ask("document.querySelector('.clients').lastChild.textContent") == f"x? → {heard}"


def test_a_read_of_check_quorum_gets_no_answer_if_the_reader_takes_over() -> None:
    asked, _ = counts_up_to(moments_of("check-quorum"), "read x")
    with closing(Run(Settings(play="check-quorum", moments=asked))) as run:
        run.go_to(run.now + 200_000)
        assert [moment["hears"] for moment in run.moments.told if "hears" in moment] == ["no answer"]


def test_exactly_once_skips_each_wait_of_the_client_and_announces_the_retry(browser: Browser, url: str) -> None:
    told = moments_of("exactly-once")
    open_story(browser, url, "exactly-once")
    retries = counts_up_to(told, "The client has got no answer, and sends")
    assert ["serial number" in told[count - 1]["why"] for count in retries] == [False, False, True, True]
    for count in retries:
        see(browser, max(each for each in counts_up_to(told, "commits entries") if each < count))
        assert browser.ask(f"{SECONDS_UNTIL}({count})") < 8
        says(browser, "The client has got no answer")


@pytest.mark.parametrize(
    ("play", "result"),
    [
        ("split-vote", r"term 1 without a leader.* n\d won term 2"),
        ("check-quorum", r"with CheckQuorum.* after 0\.59 s; without it.* 1\.20 s"),
        ("transfer", r"The transfer .* 73 ms, and the crash for 379 ms"),
        ("membership", r"n1, n2 and n3 into n2, n4 and n5"),
        ("snapshot", r"n2 and n4 caught up from snapshots"),
    ],
)
def test_the_last_headline_of_a_story_is_its_own_result(play: str, result: str) -> None:
    last = moments_of(play)[-1]
    assert re.search(result, last["what"]) and last["size"] > 1 and not last["why"]


@pytest.mark.parametrize(
    ("play", "without", "has_it"),
    [
        ("figure-8", "F2.AppendEntries.1", True),
        ("leader-crash", "S8.5", True),
        ("figure-8", "F2.Leaders.4", False),
        ("figure-8", "", False),
        ("figure-10", "S8.5", False),  # it violates Election Safety in any case
        ("exactly-once", "S8.5", False),  # its own check fails
    ],
)
def test_a_run_that_ends_well_without_a_rule_says_that_no_property_was_violated(play, without, has_it) -> None:
    assert (moments_of(play, without)[-1].get("what") == VERDICT) == has_it
