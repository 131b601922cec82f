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
from raft_threads.learn.lab.settings import STORIES, Settings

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
# Plays a whole story like that. Returns for each scene its headlines, with the seconds for which each stays.
HEADLINES = """import('/headline.js').then(({ Headline }) => {
  const [headline, scenes] = [new Headline(player), []];
  let now = 0;
  player.see(player.story.moments.findIndex(({ title }) => title) + 1);
  while (!player.isOver) {
    const said = [];
    player.play();
    Object.assign(player, { pace: 3, since: now });
    while (player.playing) {
      player.frame((now += 40));
      const { what } = headline.words(now);
      if (said.at(-1)?.[0] != what) said.push([what, 0]);
      said.at(-1)[1] += 0.04;
    }
    scenes.push(said);
  }
  return scenes;
})"""
# By story, the result of each scene.
RESULTS = {
    "story": [
        "n2 has won the election with the votes of a majority",
        "x=1 and y=2 are committed",
        "n3 has committed x=3, but n2 can't commit lost=1",
        "lost=1 has failed",
        "n3 has read its log from its disk",
        "no server applied lost=1",
    ],
    "election": ["no term had two leaders"],
    "split-vote": ["half of the votes are not enough", "left term 1 without a leader; after random timeouts, n3 won"],
    "replication": ["n3 has committed x=1", "committed all entries without n2", "n2 has received the three writes"],
    "leader-crash": ["n2 has committed x=1", "n3 has what n2 had committed", "n2 has received x=2"],
    "partition": ["n2 is the leader", "n2 has committed nothing new", "Only the majority could commit"],
    "membership": [
        "n1, n2 and n3 are the members",
        "C_old,new was committed before C_new",
        "n3 stepped down when C_new",
        "n1, n2 and n3 into n2, n4 and n5",
    ],
    "snapshot": ["no log is longer than 200 kB", "n2 got a snapshot", "n2 and n4 caught up from snapshots"],
    "exactly-once": ["3 increments count as 5", "3 increments count as 3"],
    "pre-vote": ["term rose from 1 to 2, so its return made the leader n3 step down", "n2 still leads it"],
    "check-quorum": ["n3 still thinks it is the leader", "after 0.59 s; without it, the client waited 1.20 s"],
    "transfer": ["n3 has handed over to n2", "without a leader for 73 ms, and the crash for 379 ms"],
}
LETTERS_PER_SECOND = 25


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
    page.until("document.querySelector('[data-server]')")
    take_the_clock(page)
    page.until("player.isOver && !player.place")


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


def headlines_of(page: Browser, url: str, play: str) -> list[list[tuple[str, float]]]:
    open_story(page, url, play)
    scenes: list[list[tuple[str, float]]] = page.ask(HEADLINES)
    return scenes


def can_be_read(result: str, said: list[tuple[str, float]]) -> bool:
    return any(result in what and seconds >= max(1.9, len(result) / LETTERS_PER_SECOND) for what, seconds in said)


@pytest.mark.parametrize("play", STORIES)
def test_the_result_of_each_scene_can_be_read_in_the_headline_and_the_last_one_stays(browser, url, play) -> None:
    scenes = headlines_of(browser, url, play)
    *earlier, last = zip(RESULTS[play], scenes, strict=True)
    assert not [(result, said) for result, said in earlier if not can_be_read(result, said)]
    assert last[0] in scenes[-1][-1][0]
    assert max(sum(seconds for _, seconds in said) for said in scenes) < 60


def test_check_quorum_says_that_the_leader_has_stepped_down_although_the_partition_heals_at_once(browser, url) -> None:
    assert can_be_read("n3 has stepped down", headlines_of(browser, url, "check-quorum")[1])


def test_the_first_scene_of_transfer_does_not_go_back_to_older_news(browser, url) -> None:
    said = [what for what, _ in headlines_of(browser, url, "transfer")[0]]
    assert len([what for what in said if "n2 has won the election" in what]) <= 1


def test_a_story_without_a_rule_does_not_sum_up_what_it_has_not_checked() -> None:
    def sums(without: str) -> list[Moment]:
        return [each for each in moments_of("leader-crash", without) if "has committed x=1" in str(each.get("to_read"))]

    assert sums("") and not sums("S8.5")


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
