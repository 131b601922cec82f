"""The lab without a browser: runs that can be played again, figures, schedules, traces, and what its server refuses."""

import http.client
import json
import os
import random
import re
import socket
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from io import StringIO
from pathlib import Path
from typing import Any

import pytest
from processes import ROOT, run_code, wait_until

from raft_threads.learn.checks.figure_3 import FigureThree
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.lab import page_files, web
from raft_threads.learn.lab.command import main
from raft_threads.learn.lab.differences import difference
from raft_threads.learn.lab.engine import Engine
from raft_threads.learn.lab.moments import Moment, servers_after
from raft_threads.learn.lab.puzzles import PUZZLES, Puzzle
from raft_threads.learn.lab.recorded import moments_in as moments_in_files
from raft_threads.learn.lab.recorded import moments_of
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import STORIES, Settings
from raft_threads.learn.lab.state_machines import shown
from raft_threads.learn.lab.web import PageServer, serving
from raft_threads.learn.lab.words import COUNTS_ON, Words
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.repeated_runs import in_pdb
from raft_threads.learn.rules.rule import REPLACED
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.server.events import events
from raft_threads.server.events.recorder import OF_HEARTBEATS
from raft_threads.server.events.trace import read_trace

# All that a reader can do, with its time (microseconds).
ACTS: list[list[Any]] = [
    [300_000, "put", "x", "1", "n1"],
    [500_000, "crash", "n2"],
    [900_000, "put", "y", "2", "n1"],
    [1_000_000, "cut-off", "n3", "n4"],
    [1_100_000, "get", "x", "n5"],
    [1_200_000, "timeout", "n3", "n1"],
    [1_300_000, "heal"],
    [1_310_000, "restart", "n2"],
    [1_500_000, "slow"],
    [1_600_000, "slow"],
    [1_610_000, "pre-vote"],
    [1_620_000, "pre-vote"],
    [1_700_000, "add", "n1"],
    [2_000_000, "snapshot", "n4"],
    [2_100_000, "transfer", "n2", "n1"],
    [2_300_000, "remove", "n3", "n5"],
    [2_400_000, "cut", ["n1", "n2"], ["n2", "n1"]],
    [2_410_000, "hold", 900],
    [2_420_000, "lose", 901],
]
END = 2_500_000
# Each rule once, and each way in which a figure can end: with a violated property, an error, a step that never comes,
# or well. All other pairs are long tests.
FIGURES_WITHOUT_A_RULE = {
    ("figure-5", "F2.RequestVote.2.1"),
    ("figure-4", "F2.RequestVote.2.2"),
    ("figure-9", "F2.AppendEntries.2"),
    ("figure-8", "F2.AppendEntries.3"),
    ("figure-1", "F2.State.2"),
    ("figure-12", "F2.Leaders.4"),
}
# With clients, a property that is violated on purpose, snapshots, and changes of members. tests/tools/figures and
# tests/tools/demo play all figures and stories, though not in the lab.
ONE_OF_EACH_KIND = ("figure-1", "figure-10", "figure-11", "figure-13", "story")
# One rule of Fig. 2 for each property. tests/tools/rules runs all schedules, though not in the lab.
ONE_FOR_EACH_PROPERTY = {rule.loses: rule.id for rule in RULES.values() if rule.schedule and rule.id.startswith("F2.")}


@pytest.fixture(name="engine")
def engine_that_is_closed() -> Iterator[Engine]:
    """Return an engine, which ends its run at the end: there can be one at a time."""
    with closing(Engine()) as engine:
        yield engine


def play(engine: Engine, to: int, acts: Sequence[Any] = (), known: int = 0, **settings: Any) -> list[Moment]:
    """Return the moments after the first `known`, up to the time `to`, as the page gets them: piece by piece."""
    told: list[Moment] = []
    reached = -1
    while reached < to:
        part = engine.answer(settings, list(acts), to, known + len(told))
        told += part["moments"]
        reached = part["now"]
    return told


def played_with(**settings: Any) -> Run:
    """Return a run whose story has been played. An open run would keep its changed rules for all later tests."""
    with closing(Run(Settings(**settings))) as played:
        return played


def moments_in(slices: int, acts: Sequence[Any] = ACTS, end: int = END, **settings: Any) -> str:
    """Return all moments of a run that is played in so many slices."""
    told: list[Moment] = []
    with closing(Engine()) as engine:
        for number in range(1, slices + 1):
            to = end * number // slices
            told += play(engine, to, [act for act in acts if act[0] <= to], len(told), **settings)
    return json.dumps(told)


# A run


@pytest.mark.parametrize(
    "act, what, why",
    [
        (["put", "y", "2", "n1"], "A client asks n1: y=2", "Only the leader handles"),
        (["put", "y", "2", "n1"], "The client gets its answer: y=2", "The leader has applied the command"),
        (["get", "x", "n1"], "The client reads 1", "without writing to its log"),
        (["get", "y", "n1"], "The client finds no such key", "without writing to its log"),
        (["snapshot", "n4"], "A client asks n4: snapshot of n4", "Each server takes its own"),
        (["snapshot", "n4"], "The client gets its answer: snapshot of n4", "The server reports"),
        (["transfer", "n4", "n1"], "The client gets its answer: hand over to n4", "the leader is now n4"),
        (["remove", "n4", "n1"], "The client gets its answer: remove n4", "C_new is committed"),
        (["timeout", "n4"], "times out at your request", "As in a leadership transfer"),
        (["cut-off", "n4"], "times out without hearing from a leader", "The timeout is random"),
    ],
)
def test_the_caption_of_an_act_gives_the_reason_that_fits_it(engine, act, what, why):
    told = play(engine, 1_500_000, [[400_000, "put", "x", "1", "n1"], [800_000, *act]])
    reasons = [moment["why"] for moment in told if moment.get("what") == what and moment["t"] >= 800_000]
    assert reasons and all(why in reason for reason in reasons)


def test_the_caption_of_an_unfinished_change_gives_no_advice_for_real_servers(engine):
    """The leader appends C_old,new while it is disconnected, and is deposed when it returns."""
    leader = next(moment["s"] for moment in play(engine, 800_000) if "has won" in moment.get("what", ""))
    other = "n1" if leader != "n1" else "n2"
    acts = [[800_000, "cut-off", leader], [800_000, "remove", other, leader], [2_000_000, "heal"]]
    told = play(engine, 3_000_000, acts)
    [why] = [moment["why"] for moment in told if "may or may not have been executed" in moment.get("what", "")]
    assert why == "This server lost its leadership before the membership change was complete."


def test_only_the_timeout_that_the_reader_asked_for_is_said_to_be_at_their_request(engine):
    told = play(engine, 1_500_000, [[400_000, "timeout", "n4"], [800_000, "cut-off", "n2"]])
    timeouts = [(moment["s"], moment["what"]) for moment in told if moment.get("what", "").startswith("times out")]
    assert [server for server, what in timeouts if "at your request" in what] == ["n4"]
    assert timeouts[-1] == ("n2", "times out without hearing from a leader")


@pytest.mark.parametrize("slices", [pytest.param(60, marks=pytest.mark.repeats), 3000])
def test_the_same_acts_give_the_same_moments_however_often_the_page_asks(slices: int) -> None:
    """To the byte: so a link shows the same run, and acting in the past keeps what was before."""
    in_one = moments_in(1)
    assert moments_in(slices) == in_one
    assert all(f'"act": {number}' in in_one for number in range(1, len(ACTS) + 1))
    for what in (
        "commits entry",
        "takes a snapshot",
        "C_old,new",
        "hands leadership over",
        "The network is partitioned",
    ):
        assert what in in_one


def test_an_act_in_the_past_changes_the_future_only(engine: Engine) -> None:
    """The page asks for the moments after those that it keeps."""
    before = play(engine, 400_000)
    play(engine, 600_000, known=len(before))
    acts = [[400_001, "crash", "n1"]]
    # Beyond the act: an answer may end when its time has come, and before it is done.
    changed = play(engine, 400_002, acts, len(before))
    assert {"act": 1, "t": 400_001} in changed and any(moment.get("what") == "crashes" for moment in changed)
    assert play(engine, 400_002, acts) == before + changed


def test_a_message_that_waits_can_be_lost() -> None:
    """It had left the network's list of messages on their way."""
    with closing(Run(Settings())) as played:
        played.go_to(175_000)
        number = played.cluster.network.under_way()[0].number
        played.act("hold", number)
        played.act("lose", number)
    assert any(each.get("flight") == number and each.get("lost") for each in played.moments.told)


def test_a_silence_can_be_skipped_up_to_the_next_message(engine: Engine) -> None:
    """It is seen from its beginning on."""
    told, now = play(engine, 1), 0
    while not any("flight" in moment for moment in told):
        part = engine.answer({}, [], 10**7, len(told), stop="message")
        told += part["moments"]
        now = part["now"]
    first = next(moment for moment in told if "flight" in moment)
    assert first["t"] <= now <= first["t"] + 1_000 < first["at"]


# What is said


def test_figure_7_lists_each_rejection_that_it_counts_and_calls_no_follower_leader() -> None:
    """§5.3: with the reason, and with the rule."""
    with closing(Run(Settings(play="figure-7"))) as run:
        told = run.moments.told
    elected, repaired = (at for at, moment in enumerate(told) if moment.get("scene") in (3, 4))
    rejections = [each for each in told[elected:repaired] if each.get("rule") == "F2.AppendEntries.2"]
    assert sorted((each["s"], each["what"].partition(": ")[2]) for each in rejections) == [
        ("a", "entry 10 is missing"),
        ("b", "entry 10 is missing"),
        ("e", "entry 10 is missing"),
        ("e", "entry 7 is not from term 5"),
        ("f", "entry 10 is not from term 6"),
        ("f", "entry 6 is not from term 5"),
    ]
    assert told[0]["servers"] == ["L", *"abcdef"]


def test_the_leader_that_violates_a_property_is_still_drawn_as_the_leader() -> None:
    """The checker ends the run in one of its threads, which is no failure of that server."""
    with closing(Run(Settings(play="figure-8", without="F2.Leaders.4"))) as run:
        assert "lost_property" in run.moments.told[-1] and run.moments.leaders() == ["S5"]


def test_every_kind_of_event_has_words_or_is_listed_as_having_none() -> None:
    """The page explains each event by a rule of the book; some have none in the paper."""
    wordless = {kind for kind in events.Event.__subclasses__() if "words" not in vars(kind)}
    assert wordless == OF_HEARTBEATS - {events.ReplySent}  # which has words for a rejection
    source = "".join(path.read_text(encoding="utf-8") for path in Path(events.__file__).parent.glob("[!.]*.py"))
    named = set(re.findall(r'"((?:F2|F13|S\d)\.[\w.]+)"', source))
    assert named and named <= RULES.keys()


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(
            name,
            marks=[pytest.mark.repeats] * (name not in ONE_OF_EACH_KIND) + [pytest.mark.soak] * (name == "snapshot"),
        )
        for name in [*FIGURES, *STORIES]
    ],
)
def test_every_figure_and_story_plays_and_can_be_taken_over_at_a_scene(name: str) -> None:
    """Up to a scene, the moments are the same; then its cluster goes on. The page shows what the servers store."""
    with closing(Run(Settings(play=name))) as whole:
        for server, boot in whole.cluster.running.items():
            assert whole.moments.known[server]["store"] == shown(boot.store.items)
    assert not [each for each in whole.moments.told if "lost_property" in each or "wrong" in each.get("why", "")]
    scenes = [index for index, moment in enumerate(whole.moments.told) if "scene" in moment]
    assert whole.is_over and scenes
    number = min(1, len(scenes) - 1)
    with closing(Run(Settings(play=name, scene=number))) as taken:
        assert taken.moments.told == whole.moments.told[: scenes[number] + 1]
        taken.go_to(taken.now + 100_000)
        assert not taken.is_over and taken.moments.told[scenes[number]]["t"] < taken.now


@pytest.mark.parametrize(
    "name, rule",
    [
        pytest.param(name, puzzle.rule, marks=[pytest.mark.soak] * ((name, puzzle.rule) not in FIGURES_WITHOUT_A_RULE))
        for name in [*FIGURES, *STORIES]
        for puzzle in PUZZLES
    ],
)
def test_without_a_rule_a_figure_plays_until_something_is_lost_or_says_why_it_stops(name: str, rule: str) -> None:
    """No rule of the menu's top may end the run with an error. The picture is there up to that moment."""
    played = played_with(play=name, without=rule)
    told = played.moments.told
    turns = [moment for moment in told if "lost_property" in moment or "stuck" in moment]
    assert played.is_over and len(told) > 50 and len(turns) <= 1
    assert not turns or turns == told[-1:] and turns[0]["why"].endswith("."), turns


@pytest.mark.parametrize("name, rule", [("figure-8", "F2.Leaders.1"), ("figure-12", "S7.4")])
def test_what_stands_in_for_a_missing_rule_forgets_no_wake_up(name: str, rule: str) -> None:
    assert "does not wake" not in str(played_with(play=name, without=rule).moments.told)


def test_a_leader_without_idle_heartbeats_still_answers_a_read() -> None:
    with closing(Run(Settings(servers=3, without="F2.Leaders.1"))) as lab:
        while not lab.moments.leaders():
            lab.go_to(lab.now + 10_000)
        lab.go_to(lab.now + 80_000)
        lab.act("get", "x", lab.moments.leaders()[0])
        lab.go_to(lab.now + 100_000)
        assert any(moment.get("what") == "answers a read" for moment in lab.moments.told)


def test_figure_8_without_its_rule_loses_a_committed_entry() -> None:
    """§5.4.2: S1 commits entry 2 in (c), and in (d) S5 leads without it."""
    played = played_with(play="figure-8", without="F2.Leaders.4")
    assert [moment["title"][:3] for moment in played.moments.told if "title" in moment] == ["(a)", "(b)", "(c)"]
    assert played.moments.told[-1]["lost_property"] == "Leader Completeness"


def scenes_of(**settings: Any) -> list[tuple[str, str]]:
    return [(each["title"], each["text"]) for each in played_with(**settings).moments.told if "title" in each]


@pytest.mark.parametrize("name", ["figure-1", "figure-6"])
def test_a_figure_that_a_missing_rule_does_not_change_keeps_its_captions_as_conclusions_with_the_rule(
    name: str,
) -> None:
    """Figure 6 concludes that no server can be elected without entry 8, which only this rule guarantees."""
    before = "Leaving out F2.RequestVote.2.2 has changed nothing so far. With that rule:"
    expected = [(title, f"{before} {text}") for title, text in scenes_of(play=name)]
    assert scenes_of(play=name, without="F2.RequestVote.2.2") == expected


def test_a_figure_that_gets_to_the_same_picture_in_another_way_says_so() -> None:
    title, text = scenes_of(play="figure-13", without="F2.AllServers.1")[1]
    planned = scenes_of(play="figure-13")[1]
    assert title == planned[0] and text.startswith("This run got here in another way: first with “S1 applies entry")
    assert text.endswith(f"The figure, which has the rule, says: “{planned[1]}”")


def test_without_a_rule_a_story_announces_only_what_happens_with_it() -> None:
    """Here the old leader keeps the entry that the story says is replaced."""
    told = played_with(play="story", without="F2.AppendEntries.3").moments.told
    said = [each.get("title") or each["what"] for each in told if "title" in each or "x=3 to" in each.get("what", "")]
    assert "conflicting entry is replaced" in said[-1] and "can commit it" in said[-2]
    assert all(line.startswith("With F2.AppendEntries.3: ") for line in said)


def test_the_no_ops_of_two_leaders_of_the_first_term_are_equal_entries() -> None:
    """Each holds another id for the cluster, but Figure 3 knows nothing of that."""
    with closing(Run(Settings(servers=3, without="F2.RequestVote.2.1"))) as played:
        played.act("timeout", "n1", "n3")
        played.go_to(300_000)
    assert [each["lost_property"] for each in played.moments.told if "lost_property" in each] == ["Election Safety"]


def test_a_card_names_no_other_rule_than_the_one_that_is_left_out() -> None:
    """Here the logs don't show the violation, so the card has the servers' states."""
    how = played_with(play="break F13.7", without="F13.7").moments.told[-1]["how"]
    assert how and not [line for line in how if "F2." in line]


def test_a_cluster_in_which_a_server_never_waits_ends_with_a_line() -> None:
    """Without the rule that begins an election, a timeout that has elapsed stays elapsed."""
    with closing(Run(Settings(servers=3, without="F2.Candidates.1"))) as played:
        played.act("timeout", "n1")
        played.go_to(100_000)
    assert played.is_over and "never waits" in played.moments.told[-1]["why"]


@pytest.mark.parametrize(
    "rule",
    [
        pytest.param(rule.id, marks=() if rule.id in ONE_FOR_EACH_PROPERTY.values() else pytest.mark.soak)
        for rule in RULES.values()
        if rule.schedule
    ],
)
def test_every_schedule_tells_what_is_lost_without_its_rule(rule: str) -> None:
    """Once, and the property that the rule book names."""
    played = played_with(play=f"break {rule}", without=rule)
    lost = [moment["lost_property"] for moment in played.moments.told if "lost_property" in moment]
    assert lost == [RULES[rule].loses]


def test_a_schedule_first_says_what_will_happen() -> None:
    _, first, *rest = played_with(play="break F2.RequestVote.2.1", without="F2.RequestVote.2.1").moments.told
    assert first["title"] == "What will happen" and first["text"].startswith("n1 is elected with the vote of n2.")
    assert not any("title" in moment for moment in rest)


@pytest.mark.parametrize("without", ["F2.RequestVote.2.1", ""])
def test_a_schedule_can_be_taken_over_like_a_figure(without: str) -> None:
    with closing(Run(Settings(play="break F2.RequestVote.2.1", without=without, scene=0))) as played:
        played.go_to(10_000)
        played.act("timeout", "n1", "n3")
        played.go_to(100_000)
    assert any("has won" in each.get("what", "") for each in played.moments.told)
    assert any("lost_property" in each for each in played.moments.told) == bool(without)


def test_a_schedule_lacks_the_rule_that_the_page_names_and_no_other() -> None:
    last = played_with(play="break F2.RequestVote.2.1", without="F2.Leaders.4").moments.told[-1]
    assert last["what"] == "No property is violated"


def test_a_server_that_refuses_its_disk_stays_down_and_the_page_says_why() -> None:
    """Fig. 2, persistent state: without a rule, a crash may take what the server needs to start."""
    with closing(Run(Settings())) as played:
        played.go_to(300_000)
        played.act("crash", "n2")
        del played.cluster.disks["n2"].files["term_and_vote"]
        played.act("restart", "n2")
        assert "n2" not in played.cluster.running
        assert "n2 cannot start: n2/term_and_vote is missing" in str(played.moments.told[-1])


def test_a_rule_that_is_left_out_is_a_difference_of_a_few_lines() -> None:
    """The whole function would hide them."""
    lines = difference(RULES["F2.RequestVote.2.1"])
    assert [line[0] for line in lines] == [" ", "-", "+"] and lines[2].strip("+ ") == "return True"
    for puzzle in PUZZLES:
        assert 1 <= sum(line[0] != " " for line in difference(RULES[puzzle.rule])) <= 5


def test_without_one_vote_per_term_an_election_has_two_winners() -> None:
    """It says who voted twice; with the rule, the same run loses nothing."""
    acts = [[10_000, "timeout", "n1", "n3"]]
    told = json.loads(moments_in(1, acts, 500_000, without="F2.RequestVote.2.1"))
    lost = next(moment for moment in told if "lost_property" in moment)
    assert lost["lost_property"] == "Election Safety" and "voted twice in term 1" in lost["how"][-1]
    assert "lost_property" not in moments_in(1, acts, 500_000)


@pytest.mark.parametrize("puzzle", PUZZLES, ids=lambda puzzle: puzzle.rule)
def test_the_moves_of_a_puzzle_lose_a_property_only_without_its_rule(puzzle: Puzzle) -> None:
    """The reader makes them one after the other, or asks for them."""
    lost = {}
    for without in (puzzle.rule, ""):
        with closing(Run(Settings(**puzzle.run, without=without))) as played:
            for time, *act in [*puzzle.given, *([move.time, *move.act] for move in puzzle.moves)]:
                played.go_to(time)
                assert played.now == time
                played.act(*act)
            played.go_to(played.now + 200_000)
        lost[without] = [each for each in played.moments.told if "lost_property" in each]
    assert lost[puzzle.rule] and not lost[""] and 2 <= len(puzzle.moves) <= 5
    one, other, conclusion = lost[puzzle.rule][0]["how"]
    assert one.endswith(".") and other.endswith(".") and conclusion.startswith("So ")


@pytest.mark.parametrize(
    ("rule", "says"),
    [
        ("F2.AppendEntries.2", ["Entry 2 of n3 is “no-op”, from term 2.", "Entry 2 of n1 is “lost”, from term 1."]),
        ("S6.8", ["Entry 3 of n1 is “C_old,new”, from term 1.", "n2 has no entry 3."]),
    ],
)
def test_a_violation_names_the_entries_in_which_two_logs_differ(rule: str, says: list[str]) -> None:
    """The ends of the logs may be equal, so they don't show it."""
    assert played_with(play=f"break {rule}", without=rule).moments.told[-1]["how"][:2] == says


def test_no_thread_is_said_to_wait_for_a_numbered_condition() -> None:
    """A client's thread waits on one for its write, and the disk's thread while a snapshot is saved."""
    with closing(Run(Settings(servers=3))) as played:
        played.go_to(300_000)
        played.act("snapshot", "n2")
        played.go_to(305_000)
        played.act("put", "x", "1", "n2")
        played.go_to(400_000)
    texts = {text for moment in played.moments.told for text in moment.get("threads", {}).values() if text}
    assert not [text for text in texts if "condition" in text]
    assert {"waits for the outcome of a client's request", "waits until no other thread uses the disk"} <= texts


@pytest.mark.parametrize("name", ["figure-9", "figure-11", "story"])
def test_a_server_can_crash_in_a_figure_that_is_taken_over(name: str) -> None:
    """The figure's own notes ended the run."""
    with closing(Run(Settings(play=name, scene=1))) as played:
        server = played.cluster.servers[0]
        if server in played.cluster.running:
            played.act("crash", server)
        played.go_to(played.now + 1_000_000)
        played.act("restart", server)
        played.go_to(played.now + 1_000_000)
    assert not any("lost_property" in each for each in played.moments.told)


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=[pytest.mark.soak] * (name not in ("figure-8", "pre-vote", "break S8.4")))
        for name in [*FIGURES, *STORIES, "break S8.4", "break F2.Leaders.4"]
    ],
)
def test_a_figure_can_be_taken_over_at_any_moment(name: str) -> None:
    """Up to there the moments are the same, and the clock stands there. `SEED=7 pytest ...` repeats the choice."""
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"SEED={seed}")
    whole = played_with(play=name).moments.told
    counts = [count for count, moment in enumerate(whole, 1) if "threads" not in moment]
    crashes = [count for count in counts if whole[count - 1].get("what") == "crashes"]
    for count in [*random.Random(seed).sample(counts, 5), *crashes[:2], counts[-1]]:
        with closing(Run(Settings(play=name, moments=count))) as taken:
            assert taken.moments.told[:count] == whole[:count] and taken.now == whole[count - 1]["t"]
            taken.go_to(taken.now + 1)
            taken.act("crash", taken.cluster.servers[1])
            taken.go_to(taken.now + 400_000)
            assert not taken.is_over and not any("stuck" in each for each in taken.moments.told)


def test_no_reason_of_an_event_counts_on_the_rule_that_is_left_out() -> None:
    assert {*COUNTS_ON, *(rule for rules in COUNTS_ON.values() for rule in rules)} <= set(RULES)
    for rule in RULES.values():
        words = Words("acts", "It follows the rule.", rule.id)
        assert words.without(rule.id).why == f"The rule {rule.id} is left out. {rule.does}"
        assert words.without("") == words
    assert Words("uses C_new", "", "S6.1").without("S6.12").why == ""


def test_a_figure_that_is_taken_over_elects_a_leader_by_itself() -> None:
    """Its servers had no election timeouts of their own. The cuts that staged it are not told, and end."""
    with closing(Run(Settings(play="figure-8", scene=2))) as played:
        assert not any("cut" in moment for moment in played.moments.told)
        began = played.now
        played.act("crash", "S1")
        played.go_to(began + 2_000_000)
    assert any("has won" in each.get("what", "") and each["t"] > began for each in played.moments.told)


def test_a_test_that_fails_amid_a_figure_leaves_no_rule_replaced(monkeypatch: pytest.MonkeyPatch) -> None:
    """Figure 8 has no no-ops. The tests after it need them."""
    monkeypatch.delattr(Run, "act")
    with pytest.raises(AttributeError) as failure:  # pytest keeps a failure's traceback, and so its run
        test_a_figure_that_is_taken_over_elects_a_leader_by_itself()
    assert not REPLACED, failure


def test_a_trace_gives_the_moments_of_its_run() -> None:
    """Of a seed, of real servers, of a failed test: these files have one format."""
    lines = StringIO()
    assert run(Plan(7, seconds=0.3), lines).failure is None
    told = moments_of(read_trace(lines.getvalue().splitlines(keepends=True)))
    assert any("has won the election" in moment.get("what", "") for moment in told)
    assert [moment["t"] for moment in told] == sorted(moment["t"] for moment in told)
    assert any("at" in moment for moment in told) and any(moment.get("lost") for moment in told)


def test_another_programs_log_may_have_a_gap(tmp_path: Path) -> None:
    """The lab leaves out an entry of term 0."""
    lines = tmp_path / "all.txt"
    lines.write_text(json.dumps({"server": "n1", "term": 1, "log": [1, 0, 1]}), encoding="utf-8")
    assert servers_after(moments_in_files([str(lines)]))["n1"]["members"] == ["n1"]


# The server


@pytest.fixture(scope="module")
def server() -> Iterator[PageServer]:
    """A server on any free port. One thread drives the cluster, as in the lab, but unlike `work`, it can be ended."""
    page = PageServer(0, Engine(), {}, {})
    with ThreadPoolExecutor(1) as driver, serving(page):
        page.engine.ask = lambda question: driver.submit(page.engine.answer, **question).result()
        yield page
    page.engine.close()


def answer(port: int, method: str, path: str, question: Any = None, **headers: str) -> tuple[int, str, Any]:
    """Return status, text and headers of an answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    body = None if question is None else json.dumps(question)
    connection.request(method, path, body, {"Content-Type": "application/json", **headers})
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    return response.status, text, response.headers


def test_it_begins_without_looking_up_the_name_of_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    """On macOS that takes up to 35 seconds, for a name that the page never uses."""

    def look_up(name: str = "") -> str:
        raise AssertionError(f"it looks up {name}")

    monkeypatch.setattr(socket, "getfqdn", look_up)
    page = PageServer(0, Engine(), {}, {})
    page.server_close()
    page.engine.close()


def test_it_listens_on_this_machine_and_refuses_what_other_pages_ask(server: PageServer) -> None:
    """Any page can send a request to 127.0.0.1: the browser then names another host, or another content type."""
    assert server.server_address[0] == "127.0.0.1"
    question = {"run": {}, "acts": [], "to": 1, "known": 0}
    assert answer(server.server_port, "POST", "/play", question)[0] == 200
    for path in ("/", "/catalogue", "/where"):
        assert answer(server.server_port, "GET", path, Host="example.org")[0] == 403
    assert answer(server.server_port, "POST", "/play", question, Host="example.org:80")[0] == 403
    # A forwarded port: `ssh -L 9000:localhost:8000`.
    for name in ("localhost:9000", "127.0.0.1:9000", "[::1]:9000", "localhost"):
        assert answer(server.server_port, "GET", "/where", Host=name)[0] == 200
    assert answer(server.server_port, "GET", "/where", Host="localhost.example.org")[0] == 403
    assert answer(server.server_port, "POST", "/play", question, **{"Content-Type": "text/plain"})[0] == 415
    status, _, headers = answer(server.server_port, "GET", "/")
    assert status == 200 and "default-src 'none'" in headers["Content-Security-Policy"]
    for path in ("/../run.py", "/run.py", "/%2e%2e/run.py"):
        assert answer(server.server_port, "GET", path)[0] == 404


REJECTED = [({"Host": "example.org"}, 403), ({"Content-Type": "text/plain"}, 415)]


@pytest.mark.parametrize("headers, status", REJECTED)
def test_it_reads_a_question_before_it_rejects_it(server, monkeypatch, headers, status):
    """Closing with unread input resets the connection, and Windows then discards the answer."""
    monkeypatch.setattr(web, "BODY_TIMEOUT", 30)
    headers = {"Host": "localhost", "Content-Length": web.MOST_BYTES, **headers}
    lines = ["POST /play HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", "x" * web.MOST_BYTES]
    with socket.create_connection(server.server_address, 30) as browser, browser.makefile("rb") as answers:
        browser.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65536)  # so that we are still sending at a reset
        browser.sendall("\r\n".join(lines).encode())
        assert answers.read().startswith(b"HTTP/1.1 %d" % status)


@pytest.mark.parametrize("headers, status", REJECTED)
@pytest.mark.parametrize("length, timeout", [(10, 0.01), (web.MOST_BYTES + 1, None), ("many", None)])
def test_it_rejects_a_question_whose_body_never_comes(server, monkeypatch, headers, status, length, timeout):
    monkeypatch.setattr(web, "BODY_TIMEOUT", timeout)
    assert answer(server.server_port, "POST", "/play", **headers, **{"Content-Length": length})[0] == status


@pytest.mark.parametrize(
    "question",
    [
        {"acts": [[0, "explode", "n1"]]},
        {"acts": [[0, "crash", "n9"]]},
        {"acts": [[0, "put", "x"]]},
        {"acts": [[0, "cut", ["n1", "<b>"]]]},
        {"run": {"servers": 99}},
        {"run": {"without": "F2.Nothing.1"}},
        {"run": {"play": "figure-99"}},
        {"run": {"colour": "blue"}},
    ],
    ids=str,
)
def test_what_does_not_exist_is_refused_in_a_line(server: PageServer, question: Any) -> None:
    """And the next question is answered."""
    status, text, _ = answer(
        server.server_port, "POST", "/play", {"run": {}, "acts": [], "to": 10, "known": 0, **question}
    )
    assert status == 400 and json.loads(text)["error"].count("\n") == 0
    assert answer(server.server_port, "POST", "/play", {"run": {}, "acts": [], "to": 10, "known": 0})[0] == 200


def test_a_second_window_is_told_that_another_one_plays(engine: Engine) -> None:
    """Else the two would have the run played again in turns."""
    engine.answer({}, [], 10, 0, window="one")
    assert engine.answer({}, [], 10, 0, window="two") == {"elsewhere": True}
    assert "moments" in engine.answer({}, [], 10, 0, window="two", take=True)


def test_a_breakpoint_stops_the_cluster_and_the_page_is_told_where() -> None:
    """Under pdb the cluster runs in the main thread, and HTTP in another, which goes on."""
    command = in_pdb(["run_demo.py"], ["lab", "--port", "0"])
    # With a breakpoint, pdb watches every call of an import, which takes long.
    typed = "import raft_threads.learn.lab.command\nfrom raft_threads import election\nb election.begin_election\nc\n"
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as lab:
        assert lab.stdin is not None and lab.stdout is not None
        lab.stdin.write(typed)
        lab.stdin.flush()
        port = next(int(url[1]) for line in lab.stdout if (url := re.search(r"127\.0\.0\.1:(\d+)/", line)))
        with ThreadPoolExecutor() as page, ExitStack() as stack:
            stack.callback(lab.kill)
            page.submit(play_until_the_end, port)
            next(line for line in lab.stdout if "begin_election()" in line)  # asking all the time would slow it down
            wait_until(lambda: json.loads(answer(port, "GET", "/where")[1]), "the cluster does not stop")
            where = json.loads(answer(port, "GET", "/where")[1])
    assert where["thread"].endswith("/election-timer") and where["place"].startswith("election.py:")


def test_q_at_a_breakpoint_ends_the_lab_without_a_traceback() -> None:
    typed = "import raft_threads.learn.lab.command\nb raft_threads.election.begin_election\nc\nq\ny\n"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(in_pdb(["run_demo.py"], ["lab", "--port", "0"]), cwd=ROOT, text=True, **pipes) as lab:
        with ThreadPoolExecutor() as page, ExitStack() as stack:
            stack.callback(lab.kill)
            lab.stdin.write(typed)
            lab.stdin.close()
            port = next(int(url[1]) for line in lab.stdout if (url := re.search(r"127\.0\.0\.1:(\d+)/", line)))
            page.submit(play_until_the_end, port)
            assert not any("Traceback" in line for line in lab.stdout)


def play_until_the_end(port: int) -> None:
    """Ask for more as the page does, until the server is gone."""
    with suppress(OSError, http.client.HTTPException):
        while True:
            answer(port, "POST", "/play", {"run": {}, "acts": [], "to": 10**9, "known": 0})


# Files and the command


def test_the_page_is_installed_with_the_package() -> None:
    """`package_data` has a pattern for every file, and no file is missing from a page that is saved."""
    setup = (ROOT / "setup.cfg").read_text(encoding="utf-8")
    patterns = re.findall(r"page/\*\.(\w+)", setup)
    assert sorted(set(patterns)) == sorted({path.suffix[1:] for path in page_files.PAGE.glob("[!.]*")})
    assert set(page_files.MODULES) == {name for name in page_files.FILES if name.endswith(".js")}


def test_a_saved_page_needs_no_other_file(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """It has its script, its style, and all moments."""
    path = tmp_path / "run.html"
    assert main(["--save", str(path), "break", "f2.leaders.4"]) == 0
    text = path.read_text(encoding="utf-8")
    assert "Leader Completeness is violated" in text and str(path) in capsys.readouterr().out
    assert not re.search(r'(src|href)="(?!data:)', text) and "import {" not in text and "\nexport " not in text


@pytest.mark.parametrize(
    "wrong", [["figure-99"], ["break"], ["break", "F9"], ["trace", "/nowhere"], ["--servers", "0"]]
)
def test_wrong_arguments_are_told_in_a_line(wrong: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """With exit code 2."""
    with pytest.raises(SystemExit) as exit:
        main(wrong)
    assert exit.value.code == 2 and "error: " in capsys.readouterr().err.splitlines()[-1]


def test_the_properties_are_watched_by_the_checks_that_break_uses() -> None:
    """The lab has no check of its own."""
    with closing(Run(Settings(servers=1))) as played:
        assert isinstance(played._properties, FigureThree)


def test_each_button_that_the_manual_names_has_that_name() -> None:
    """The manual has a button's name in quotes, and with a capital letter."""
    manual = " ".join((ROOT / "docs/lab.md").read_text(encoding="utf-8").split())
    page = (ROOT / "raft_threads/learn/lab/page/index.html").read_text(encoding="utf-8")
    named = set(re.findall(r'"([A-Z][^"]*)"', manual))
    assert named and named <= set(re.findall(r"<button[^>]*>([^<]+)", page))


def test_a_new_run_frees_the_memory_of_the_one_before() -> None:
    """In another process, because `files_and_locks` remembers all locks, and so their clusters."""
    code = """import weakref
from raft_threads.learn.lab.engine import Engine
engine = Engine()
engine.answer({"seed": 1}, [], 300_000, 0)
before = weakref.ref(engine._run.cluster)
engine.answer({"seed": 2}, [], 1_000, 0)
print(before())
engine.close()"""
    assert run_code(code).stdout == "None\n"
