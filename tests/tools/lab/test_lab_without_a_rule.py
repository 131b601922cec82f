"""Without a rule, the lab still speaks to a student: it says what it saw, and gives no advice for real servers."""

import gc
import re
from contextlib import closing

import pytest
from lab_page import box_of, click, open_at, open_first_screen, open_solved, says, text_of
from web_site import local_lab

from raft_threads.learn.figures import FIGURES
from raft_threads.learn.lab.dead_ends import why_it_ends
from raft_threads.learn.lab.moments import servers_after
from raft_threads.learn.lab.puzzles import PUZZLES
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import STORIES, Settings
from raft_threads.learn.lab.state_machines import shown
from raft_threads.learn.rules import RULES
from raft_threads.server.network.client_messages import OutcomeUnknown

pytestmark = pytest.mark.timeout(900)
# An option, a command in backticks, a page, a call, or a server that speaks of itself.
NOT_FOR_STUDENTS = re.compile(r"--\w|`|\.md\b|\w\(|\bour (committed|term|log)\b|\bN\d|\b[A-Z][a-z]+[A-Z]\w+ that fits")
KEEPS_CONFLICTS = PUZZLES[2]


def moves_of(puzzle):
    return [*puzzle.given, *([move.time, *move.act] for move in puzzle.moves)]


def played(acts=(), then=(), **settings):
    """Return the moments of a run with `acts` at their times, and `then` others, with half a second around each."""
    with closing(Run(Settings(**settings))) as run:
        for time, *act in [*acts, *([None, *act] for act in then)]:
            run.go_to(time or run.now + 500_000)
            if not run.is_over:
                run.act(*act)
        run.go_to(run.now + 500_000)
        return run.moments.told


def headlines(moments):
    return [" ".join(each.get(part, "") for part in ("what", "why", "title", "text")) for each in moments]


def more_clicks(name):
    one, other, third = (f"{name[0]}{number}" for number in (1, 2, 3))
    operators = [["transfer", one, one], ["transfer", other, one], ["remove", third, one], ["snapshot", one]]
    return [["timeout", third], ["put", "y", "2", one], *operators]


@pytest.mark.parametrize(
    "puzzle",
    [pytest.param(each, id=each.rule, marks=[pytest.mark.soak] * (each != KEEPS_CONFLICTS)) for each in PUZZLES],
)
def test_no_headline_of_a_puzzle_that_is_played_on_without_any_rule_is_for_operators(puzzle):
    for rule in RULES:
        moments = played(
            moves_of(puzzle), more_clicks("S" if "play" in puzzle.run else "n"), **puzzle.run, without=rule
        )
        assert not list(filter(NOT_FOR_STUDENTS.search, headlines(moments))), rule


@pytest.mark.parametrize(
    "name", [pytest.param(each, marks=[pytest.mark.soak] * (each != "figure-1")) for each in FIGURES]
)
def test_no_headline_of_a_figure_without_any_rule_is_for_operators(name):
    for rule in RULES:
        assert not list(filter(NOT_FOR_STUDENTS.search, headlines(played(play=name, without=rule)))), rule


@pytest.mark.timeout(60)
def test_a_story_ends_although_its_client_never_gets_an_answer():
    (end,) = (moment for moment in played(play="exactly-once", without="F2.State.3") if "stuck" in moment)
    assert "gets no result" in end["why"]


@pytest.mark.soak
@pytest.mark.parametrize("name", STORIES)
def test_each_story_ends_without_any_rule(name):
    for rule in RULES:
        assert len(played(play=name, without=rule)) < 100_000, rule
        gc.collect()  # as the engine does


TWO_WRITES = [[301_000, "put", "x", "1", "n3"], [311_000, "put", "x", "2", "n2"], [321_000, "timeout", "n3"]]


@pytest.mark.parametrize(
    "rule, acts",
    [
        ("F2.AppendEntries.3", moves_of(KEEPS_CONFLICTS)),
        ("F2.State.7", moves_of(KEEPS_CONFLICTS)),
        ("F2.AllServers.2", TWO_WRITES),
    ],
)
def test_a_leader_says_only_that_a_follower_rejects_what_it_had_acknowledged(rule, acts):
    moments = played(acts, [["timeout", "n3"]], servers=3, without=rule)
    said = {moment["what"] for moment in moments if "finds that" in moment.get("what", "")}
    seen = r"finds that n\d rejects entries that it had acknowledged, according to matchIndex"
    assert said and all(re.fullmatch(seen, each) for each in said)


STALE_LEADER = [[520_000, "cut-off", "n2"], [920_000, "timeout", "n3"], [921_000, "put", "x", "1", "n2"]]
STALE_LEADER += [[931_000, "heal"], [1_331_000, "put", "x", "2", "n2"]]


@pytest.mark.parametrize(
    "run, doing, detail",
    [
        (
            {"play": "figure-9", "without": "F2.AppendEntries.2"},
            r"handling S\d's AppendEntries",
            "next entry has index",
        ),
        ({"servers": 3, "acts": STALE_LEADER, "without": "F2.AppendEntries.1"}, r"preparing .* n\d", "the snapshot"),
    ],
)
def test_a_server_that_cannot_go_on_is_named_with_its_work_and_our_exception_is_only_a_detail(run, doing, detail):
    moments = played(**run)
    (end,) = (moment for moment in moments if "stuck" in moment)
    assert re.fullmatch(r"Without the rule, \w\d can't go on", end["what"]) and re.match(f"It was {doing},", end["why"])
    assert detail in end["detail"] and not [line for line in headlines(moments) if detail in line]


def test_a_server_that_has_stopped_stays_down():
    assert servers_after(played(STALE_LEADER, servers=3, without="F2.AppendEntries.1"))["n3"]["role"] == "down"


def test_both_elections_of_a_term_are_told_although_one_winner_has_crashed():
    loss = played(play="figure-8", without="F2.RequestVote.2.1")[-1]
    assert loss["why"] == "Term 3 has had two leaders, S5 and S1."
    assert loss["how"] == [
        "S1 counted the votes of S1, S2 and S3.",
        "S5 counted the votes of S3, S4 and S5, and has crashed since.",
        "So S3 voted twice in term 3.",
    ]


def test_votes_of_an_earlier_term_do_not_count_as_second_votes():
    """S2 has won term 1, and goes on leading when it learns of term 2."""
    loss = played(play="figure-8", without="F2.AllServers.2")[-1]
    assert loss["how"][1:] == ["S2 was elected only in term 1."]


@pytest.mark.parametrize(
    "rule, awaited",
    [
        ("F2.AppendEntries.3", "S1 stores the same log as S5"),
        ("F2.Leaders.3.1", "S2 knows that its whole log is stored by S1, S2, S3, S4 and S5"),
    ],
)
def test_a_figure_that_is_stuck_says_in_a_students_words_what_does_not_happen(rule, awaited):
    end = played(play="figure-8", without=rule)[-1]
    assert end["why"] == f"The next step waits until {awaited}, but that doesn't happen."


@pytest.mark.parametrize("rule", ["F2.Candidates.1", "F2.Followers.1"])
def test_a_reason_has_one_full_stop(rule):
    why = played(play="break F2.Candidates.1", without=rule)[-1]["why"]
    assert "a leader is elected" in why and why.count(".") == 1


def test_a_reason_is_told_in_full_even_if_it_names_code():
    error = OutcomeUnknown("`apply` has not finished")
    assert why_it_ends(error, "", []).why == "The next step's request gets no result: `apply` has not finished."


def test_the_story_names_no_command_to_a_reader_of_the_page():
    assert not [line for line in headlines(played(play="story")) if "figure-7" in line]


@pytest.mark.parametrize(
    "name, rule, hidden",
    [
        ("figure-8", "F2.AppendEntries.1", "On S1, the known leader is S2, and not S1."),
        ("figure-8", "F2.Candidates.1.2", "On S1, votedFor is null, and not S1."),
        ("figure-12", "F2.State.2", "On S1, votedFor is null, and not S1."),
    ],
)
def test_a_scene_that_differs_only_in_what_is_not_drawn_keeps_its_title_and_names_that(name, rule, hidden):
    ours, theirs = ([each for each in played(play=name, without=without) if "title" in each] for without in (rule, ""))
    assert [scene["title"] for scene in ours] == [scene["title"] for scene in theirs]
    assert any(f"only in what the picture doesn't show. {hidden}" in scene["text"] for scene in ours)


@pytest.mark.parametrize("rule", ["F2.AppendEntries.1", "F2.Followers.2"])
def test_only_one_scene_tells_of_the_first_event_that_differs_and_all_still_quote_the_figure(rule):
    texts = [each["text"] for each in played(play="figure-8", without=rule) if "title" in each]
    assert len(texts) == 6 and sum("got here in another way" in text for text in texts) == 1
    assert all("The figure, which has the rule, says" in text for text in texts)


@pytest.mark.parametrize(
    "play, rule, says, role",
    [("figure-8", "F2.State.4", "S5 led term 3", "down"), ("break S6.8", "S6.8", "n2 leads term 2", "leader")],
)
def test_a_violation_does_not_say_of_a_crashed_server_that_it_leads(play, rule, says, role):
    moments = played(play=play, without=rule)
    assert moments[-1]["why"].startswith(f"{says} without entry") and servers_after(moments)[says[:2]]["role"] == role


@pytest.mark.parametrize("rule", [rule.id for rule in RULES.values() if rule.schedule])
def test_the_page_gets_what_each_state_machine_really_holds(rule):
    with closing(Run(Settings(play=f"break {rule}", without=rule))) as run:
        told = servers_after(run.moments.told)
        held = {server: shown(boot.store.items) for server, boot in run.cluster.running.items()}
    assert {server: told.get(server, {}).get("store", {}) for server in held} == held


@pytest.mark.parametrize("rule, included", [("S7.1", {}), ("S7.7", {"x": "a"}), ("F13.8", {"x": "1"})])
def test_the_page_gets_what_a_snapshot_really_holds(rule, included):
    assert servers_after(played(play=f"break {rule}", without=rule))["n1"]["included"] == included


def test_a_server_that_never_rests_is_named():
    (end,) = (moment for moment in played(play="figure-5", without="F2.AppendEntries.5") if "stuck" in moment)
    assert re.fullmatch(r"Without the rule, S\d can't go on", end["what"]) and "in a loop" in end["why"]


def test_a_violation_that_a_server_notices_first_names_that_server_and_has_its_numbered_lines():
    moments = played(
        moves_of(KEEPS_CONFLICTS), [["timeout", "n3"]], **KEEPS_CONFLICTS.run, without=KEEPS_CONFLICTS.rule
    )
    (loss,) = (moment for moment in moments if moment.get("lost_property") == "Leader Completeness")
    assert loss["why"] == "n3 would replace n2's committed entry 2."
    assert [line[:13] for line in loss["how"]] == ["Entry 2 of n2", "Entry 2 of n3", "So the later "]


@pytest.mark.parametrize("name", ["figure-5", "figure-7", "figure-8"])
def test_a_scene_whose_picture_is_the_same_keeps_its_title(name):
    def titles(**settings):
        return [moment["title"] for moment in played(play=name, **settings) if "title" in moment]

    assert titles(without="F2.State.2") == titles()


@pytest.mark.parametrize("name, rule", [("figure-8", "F2.Leaders.4"), ("figure-13", "F13.1")])
def test_a_scene_that_differs_does_not_keep_its_title(name, rule):
    """In Figure 13, that title says that S3 rejects a deposed leader, which is just what it no longer does."""
    last = [moment for moment in played(play=name, without=rule) if "title" in moment][-1]
    assert last["title"].endswith(f"Without {rule}, the run differs from the figure")


def test_the_id_of_a_server_keeps_its_case_at_the_start_of_a_sentence():
    moments = played(then=[["transfer", "n2", "n2"]], servers=3)
    assert "n2 is already the leader." in [moment.get("why") for moment in moments]


@pytest.fixture
def page(browser):
    """A window at the lab, in which no script may fail."""
    browser.reset()
    with local_lab() as browser.url:
        yield browser
        assert not browser.complaints()
        browser.reset()


def test_after_a_click_on_the_time_line_an_arrow_key_goes_to_the_next_scene(page):
    open_at(page, page.url, 1, play="figure-8")
    page.until("document.querySelectorAll('.track .scene').length == 6")
    page.press("f")
    track = box_of(page, ".track")
    page.click_at(track["x"] + track["width"] * 1.5 / 6, track["y"] + track["height"] / 2)
    page.until("document.body.dataset.time > 100000")
    page.press("ArrowRight")
    says(page, "(b) S1 has crashed")
    page.press("ArrowRight")
    says(page, "(c) S5 has crashed")
    page.press("Home")
    page.until("document.body.dataset.time == 0")
    assert page.ask("getComputedStyle(document.querySelector('.track')).userSelect") == "none"  # or a drag gets stuck


@pytest.mark.parametrize("rule", ["F2.RequestVote.2.1", "F2.Leaders.4"])
def test_beside_a_violation_in_figure_8_the_labels_of_the_ring_can_be_read(page, rule):
    open_at(page, page.url, 10**9, play="figure-8", without=rule)
    page.until("document.body.dataset.lost")
    page.press("Shift")  # waits for the next frame
    label = "document.querySelector('.ring .label')"
    assert page.ask(f"parseFloat(getComputedStyle({label}).fontSize) * {label}.getScreenCTM().a") >= 12
    assert box_of(page, ".ring")["bottom"] <= box_of(page, "footer")["top"]


@pytest.mark.parametrize("rule", [rule.id for rule in RULES.values() if rule.loses == "Linearizability"])
def test_the_cross_is_on_the_read_whose_answer_the_violation_names(page, rule):
    open_at(page, page.url, 10**9, play=f"break {rule}", without=rule)
    says(page, "Linearizability is violated")
    value = re.search(r"a client read (\w+)", text_of(page, ".say p"))[1]
    marked = "[...document.querySelectorAll('.clients .wrong')].map((each) => each.textContent)"
    assert page.ask(marked) == [f"x? → x = {value} ✗"]


def test_the_code_that_is_left_out_has_the_name_of_its_own_file(page):
    open_at(page, page.url, 10**9, play="break F13.8", without="F13.8")
    says(page, "Linearizability is violated")
    assert re.search(r"sessions\.py:\d+.*def restore", text_of(page, ".rule-part"), re.DOTALL)


def test_the_votes_for_a_leader_that_has_crashed_are_drawn_too(page):
    open_at(page, page.url, 10**9, play="figure-8", without="F2.RequestVote.2.1")
    page.until("document.querySelector('.votes .counted')")
    assert page.ask("document.querySelectorAll('.votes .counted').length") == 4


def test_an_entry_that_a_snapshot_replaces_is_not_drawn_as_committed_in_another_log(page):
    """n1 and n2 have entry 2 of term 1. n1 installs a snapshot that ends with entry 2 of term 2."""
    open_at(page, page.url, 10**9, play="break F13.7", without="F13.7")
    page.until("document.body.dataset.lost")
    dashed = "[...document.querySelectorAll('[data-log] [data-index=\"2\"].open')]"
    assert page.ask(f"{dashed}.map((each) => each.parentNode.dataset.log)") == ["n2"]


def test_a_lecture_shows_the_question_of_each_puzzle_in_large_letters(page):
    open_first_screen(page, page.url)
    for number, puzzle in enumerate(PUZZLES):
        click(page, "[data-menu=puzzles]")
        page.ask(f"document.querySelectorAll('.menu button')[{number}].click()")
        page.until(f"document.querySelector('.puzzle .steps')?.textContent.includes('{number + 1} of')")
        page.press("f")
        assert text_of(page, ".puzzle") == puzzle.question
        assert page.ask("parseFloat(getComputedStyle(document.querySelector('.puzzle h2')).fontSize)") >= 20
        assert box_of(page, ".log-card")["bottom"] <= box_of(page, "footer")["top"]
        page.press("f")


def test_a_lecture_shows_that_a_puzzle_is_solved(page):
    open_solved(page, page.url, 0)
    page.press("f")
    assert text_of(page, ".puzzle") == "Solved in 2 moves"


def test_our_exception_is_shown_only_to_a_reader_who_chooses_the_event(page):
    open_at(page, page.url, 10**9, play="figure-9", without="F2.AppendEntries.2")
    page.until("/can't go on/.test(document.querySelector('h1').textContent)")
    assert "next entry has index" not in text_of(page, "body")
    click(page, "[data-event]")
    page.until("/ValueError: the next entry has index/.test(document.querySelector('.event-part').textContent)")


def test_a_notice_that_begins_with_the_id_of_a_server_keeps_its_case(page):
    page.open(f"{page.url}picture.css")
    sentences = "import('/state.js').then(({ asSentence }) => ['n2 is down', 'no such act'].map(asSentence))"
    assert page.ask(sentences) == ["n2 is down.", "No such act."]
