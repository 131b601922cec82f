"""Python on the site: a reader changes a rule of the paper, and a cluster in the browser shows what that does."""

import ast
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
from chromium import IS_INSTALLED, Browser
from edited_rules import STUCK, WRONG
from web_site import HAS_PYODIDE, served

from raft_threads import election
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.find_code_and_tests import text_of
from raft_threads.learn.rules.rule import replaced
from raft_threads.learn.simulation import scheduler
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.learn.site.browser import answers, written_rule
from raft_threads.learn.site.browser.worlds import Worlds
from raft_threads.learn.site.cards import card_of
from raft_threads.learn.site.packages import write_packages

# Python loads twice, and some machines are slow.
pytestmark = pytest.mark.timeout(300)
UP_TO_DATE = "F2.RequestVote.2.2"
COMPARISONS = [name for name, edit in WRONG.items() if edit.function.endswith("up_to_date") and edit.verdict != STUCK]
ONE_VOTE = "F2.RequestVote.2.1"
HEAD = "def has_not_voted_for_another(state: State, candidate_id: str) -> bool:\n    "
# What a reader may write in the place of the rule, and what the page says.
WRITTEN = {
    "return state.voted_for != 'nobody'": "Election Safety is violated.",
    "return False": "No property of Figure 3 is violated here. But no leader is elected.",
    "return state.voted is None": "Line 2: AttributeError: 'State' object has no attribute 'voted'",
    "return state.voted_for in (None, candidate_id)": "No violation was found, which doesn’t make your rule right.",
}
# Time goes by faster for what a page does at intervals, while `hurry` is a number.
HURRY = """const real = setInterval;
setInterval = (act, ms) => real(() => { for (let count = self.hurry ?? 1; count; count--) act(); }, ms);"""


def tried(text: str, rule: str = ONE_VOTE) -> dict[str, Any]:
    """Return the answer to a reader's text."""
    answer: dict[str, Any] = json.loads(answers.answer("try", json.dumps({"rule": rule, "text": text})))
    return answer


# Without a browser


def statements(code: str) -> list[str]:
    """Return the statements of a function, without its docstring."""
    function: Any = ast.parse(code).body[0]
    return [ast.dump(each) for each in function.body[ast.get_docstring(function) is not None :]]


def test_the_rules_own_texts_are_complete_and_can_take_their_places() -> None:
    """All at once, in a run with many faults. Then nothing is lost."""
    cards = [card_of(rule.id) for rule in RULES.values() if rule.schedule is not None]
    texts = {card["id"]: card["code"] for card in cards if card["uses"]}
    assert len(texts) > 60
    for rule, text in texts.items():
        assert statements(text) == statements(text_of(written_rule.function_of(rule))), rule
    with ExitStack() as places:
        for rule, text in texts.items():
            places.enter_context(written_rule.in_place(rule, text))
        assert run(Plan(seed=6, servers=5, seconds=1.0)).failure is None


@pytest.mark.parametrize(
    "rule",
    ["F2.Leaders.4", *(pytest.param(rule, marks=pytest.mark.repeats) for rule in ("F13.6", "S6.4", "S7.1", "S8.5"))],
)
def test_with_a_rules_own_text_its_run_loses_nothing(rule: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answers, "trouble_on_an_ordinary_day", lambda: None)
    monkeypatch.setattr(answers, "_search", lambda rule, trouble: {})
    assert answers.loss_in(tried(card_of(rule)["code"], rule)["moments"]) is None


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[] if "or the" in name else pytest.mark.repeats) for name in COMPARISONS]
)
def test_a_wrong_comparison_of_logs_gets_the_run_that_shows_its_harm(name: str) -> None:
    answer = tried(card_of(UP_TO_DATE)["code"].replace(WRONG[name].old, WRONG[name].new), UP_TO_DATE)
    assert answer["found"]["what"] == WRONG[name].verdict and len(answer["found"]["steps"]) == WRONG[name].steps


def test_without_a_finding_the_answer_says_how_far_the_search_looked(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answers, "_MOST_STATES", 1000)
    searched = tried(f"{HEAD}return state.voted_for in (None, candidate_id)")["searched"]
    assert searched.endswith(" states of small clusters, until it reached its limit")


@pytest.mark.parametrize(
    ("rule", "name"),
    [
        ("S6.4", "a majority of either configuration elects"),
        pytest.param("S6.1", "one server at a time", marks=pytest.mark.repeats),
        ("S7.5", "a snapshot is sent although the entry is there"),
        pytest.param("S8.8", "the heartbeats of an earlier read count", marks=pytest.mark.repeats),
    ],
)
def test_a_rule_of_a_later_section_is_searched_within_the_bounds_of_that_section(rule: str, name: str) -> None:
    with written_rule.in_place(rule, card_of(rule)["code"].replace(WRONG[name].old, WRONG[name].new)):
        found = answers._search(RULES[rule], None)["found"]
    assert found["what"] == WRONG[name].verdict


def test_a_rule_with_a_variable_of_its_own_gets_no_verdict() -> None:
    text = f"asked = []\n{HEAD}asked.append(1)\n    return state.voted_for in (None, candidate_id)"
    assert tried(text)["wrong"].startswith("no verdict: a rule changes `asked` in election.py")


def test_a_rule_that_does_nothing_is_safe_and_useless() -> None:
    """The run does not say why all went well: that is true of our rule only."""
    answer = tried(f"{HEAD}return False")
    assert answers.loss_in(answer["moments"]) is None and answer["moments"][-1]["why"] == ""
    assert answer["trouble"] == "no leader is elected"


@pytest.mark.parametrize(
    ("rule", "body", "says"),
    [
        ("F2.State.7", "pass", "Liveness"),
        ("F2.State.3", "return False", "with this rule, a thread of a server always finds more to do, and never waits"),
    ],
)
def test_a_run_that_never_comes_to_its_end_is_told(
    monkeypatch: pytest.MonkeyPatch, rule: str, body: str, says: str
) -> None:
    monkeypatch.setattr(scheduler, "MOST_STEPS_AT_ONE_INSTANT", 2_000)
    head = card_of(rule)["code"].partition(":\n")[0]
    answer = tried(f"{head}:\n    {body}", rule)
    assert (answer.get("wrong") or answers.loss_in(answer["moments"])) == says


@pytest.mark.parametrize(
    "loop", ["while True: pass", "for _ in iter(int, 1): pass", "any(False for _ in iter(int, 1))"]
)
def test_a_loop_without_an_end_is_named_with_its_line(loop: str) -> None:
    answer = tried(f"{HEAD}state.votes\n    {loop}\n    return True")
    assert "this loop does not end" in answer["wrong"] and answer["line"] == 3


@pytest.mark.parametrize(
    ("text", "says", "line"),
    [
        ("", "there is no function has_not_voted_for_another here; the servers call it by this name", None),
        (HEAD.replace("not_", "") + "pass", "there is no function has_not_voted_for_another here", None),
        (HEAD.replace("candidate_id", "candidate") + "pass", "arguments: has_not_voted_for_another(state, cand", None),
        (f"{HEAD}return is None", "Python can't read this: invalid syntax", 2),
        (f"{HEAD}raise SystemExit", "SystemExit", 2),
        (f"{HEAD}state.voted_for = object", "TypeError: Object of type type is not JSON serializable", None),
        (f"{HEAD}return missing(state)", "NameError: name 'missing' is not defined", 2),
    ],
)
def test_what_can_not_run_is_told_in_one_line(text: str, says: str, line: object) -> None:
    """And the project's function is as before."""
    before = vars(election).copy(), election.has_not_voted_for_another.__code__
    answer = tried(text)
    assert says in answer["wrong"] and "\n" not in answer["wrong"] and answer["line"] == line
    assert before == (vars(election), election.has_not_voted_for_another.__code__)


def results_of_test_it(folder: Path, rule: str, body: str) -> dict[str, str]:
    """Return the list that "Test it" shows for a function with this body. Only the site's packages have the project."""
    write_packages(folder)
    for name in ("raft.zip", "tests.zip"):
        shutil.unpack_archive(folder / name, folder)
    card = card_of(rule)
    head = card["code"].partition(":\n")[0]
    question = json.dumps({"rule": rule, "text": f"{head}:\n    {body}", "tests": card["tests"]})
    program = f"from raft_threads.learn.site.browser.answers import answer; print(answer('check', {question!r}))"
    ended = subprocess.run([sys.executable, "-c", program], cwd=folder, capture_output=True, text=True, check=True)
    results: dict[str, str] = json.loads(ended.stdout.splitlines()[-1])["tests"]
    return results


def test_an_answer_that_follows_the_figure_passes_and_is_told_what_it_leaves_out(tmp_path: Path) -> None:
    results = results_of_test_it(tmp_path, "F2.Leaders.3.2", "state.next_index[peer] -= 1")
    assert not any(results.values())
    assert list(results)[-1].startswith("Optional, and missing from yours: ignoring the answer to an earlier request; ")


def test_what_a_hint_demands_is_checked_even_if_the_test_belongs_to_another_rule(tmp_path: Path) -> None:
    """The hint says that commit_index must not decrease."""
    body = "state.commit_index = min(leader_commit, last_new)"
    results = results_of_test_it(tmp_path, "F2.AppendEntries.5", body)
    assert [name for name, why in results.items() if why] == ["test_a_late_heartbeat_never_takes_the_commit_index_back"]


@pytest.mark.parametrize(
    ("rule", "says"),
    [("F2.Leaders.3.2", "Optional: keeping next_index above match_index."), ("F2.Followers.1", "the rest is optional")],
)
def test_a_hint_calls_optional_what_is_not_checked(rule: str, says: str) -> None:
    assert says in card_of(rule)["hint"]


@pytest.mark.parametrize(("rule", "says"), [("F2.State.6", "Call `append_no_op`"), ("S7.7", "Use `store_format")])
def test_a_hint_says_what_a_stub_calls_required(rule, says):
    assert f"Required: {says}" in card_of(rule)["hint"]


def test_a_cluster_without_a_rule_leaves_it_to_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """They take turns in one Python, and the first may end last."""
    worlds, rule = Worlds(), election.is_stale
    monkeypatch.setattr(election, "is_stale", rule)  # puts it back if this test fails
    with worlds.of("one"):
        context = replaced(election, "is_stale", str)
        context.__enter__()
    with worlds.of("other"):
        assert election.is_stale is rule
    with worlds.of("one"):
        assert election.is_stale is str
        context.__exit__(None, None, None)
    with worlds.of("one"):
        assert election.is_stale is rule


# In a browser


@contextmanager
def beginning_with(browser: Browser, script: str) -> Iterator[None]:
    """Run a script in each page before all others."""
    added = browser.call("Page.addScriptToEvaluateOnNewDocument", source=script)
    yield
    browser.call("Page.removeScriptToEvaluateOnNewDocument", **added)


@pytest.fixture(scope="module")
def page(site: Path, browser: Browser) -> Iterator[Browser]:
    """The front page, with Python. Its clock can run faster."""
    browser.reset()
    with served(site) as browser.home, beginning_with(browser, HURRY):
        browser.open(browser.home)
        browser.ask("document.querySelector('[data-rule]').scrollIntoView()")
        browser.until("document.querySelector('textarea')")
        yield browser
        assert not browser.complaints()


def press(page: Browser, text: str) -> None:
    """Click the button that begins with `text`."""
    page.ask(f"[...document.querySelectorAll('button')].find((each) => each.textContent.startsWith('{text}')).click()")


def verdict(page: Browser) -> str:
    """Return what the page says in the end."""
    page.until("document.querySelector('.told > div:not(.busy), .told button')", 120)
    if page.ask("!!document.querySelector('.told .busy')"):
        press(page, "Show the end")
        page.until("document.querySelector('.told > div:not(.busy)')")
    said: str = page.ask("document.querySelector('.told strong').textContent")
    return said


def write(page: Browser, text: str) -> None:
    """Type a function into the rule's card."""
    page.ask(
        f"document.querySelector('textarea').select(), document.execCommand('insertText', false, {json.dumps(text)})"
    )


@pytest.mark.skipif(not HAS_PYODIDE and not IS_INSTALLED, reason="no Pyodide: npm install pyodide, and set PYODIDE")
class TestInABrowser:
    def test_a_cluster_answers_to_a_changed_rule(self, page: Browser) -> None:
        """The verdict comes after the run."""
        for text, says in WRITTEN.items():
            write(page, HEAD + text)
            press(page, "Run it")
            assert verdict(page).startswith(says)

    def test_the_search_finds_what_the_rules_own_run_does_not_show(self, page: Browser) -> None:
        write(page, f"{HEAD}return state.voted_for in (None, candidate_id) or state.log.last_index == 1")
        press(page, "Run it")
        assert verdict(page) == "Election Safety is violated."
        assert "n1 times out" in page.ask("document.querySelector('.told ol').textContent")

    def test_a_failed_test_says_what_was_expected(self, page: Browser) -> None:
        write(page, f"{HEAD}return True")
        press(page, "Test it")
        assert verdict(page) == "Failed: 2 of the project’s 2 tests of this rule."
        assert "this must be true: not reply.vote_granted" in page.ask("document.querySelector('.tests').textContent")

    def test_a_right_answer_passes_the_tests_of_other_rules_too(self, page: Browser) -> None:
        write(page, f"{HEAD}return state.voted_for in (None, candidate_id)")
        press(page, "Test it")
        assert verdict(page) == "The project’s tests of this rule pass."

    def test_python_starts_again_after_a_loop_that_can_not_be_counted(self, page: Browser) -> None:
        """The other clusters of the page are played again, up to where they were."""
        flip(page, "n4", "down")
        write(page, f"{HEAD}return max(iter(int, 1))")
        press(page, "Run it")
        page.ask("self.hurry = 9")
        assert verdict(page).startswith("For 10 s, Python did nothing but run your code")
        page.ask("self.hurry = 1")
        flip(page, "n4", "follower")

    def test_the_editor_is_no_trap_for_the_keyboard(self, page: Browser) -> None:
        """Tab indents only for one who types. Escape, then Tab, leaves the field; Ctrl+Enter runs the rule."""
        is_there = "document.activeElement === document.querySelector('textarea')"
        for keys, stays in (["Tab"], False), (["x", "Tab"], True), (["Escape", "Tab"], False):
            page.ask("document.querySelector('textarea').focus()")
            for key in keys:
                page.press(key)
            assert page.ask(is_there) is stays
        write(page, f"{HEAD}return is None")
        page.call("Input.dispatchKeyEvent", type="keyDown", key="Enter", windowsVirtualKeyCode=13, modifiers=2)
        assert verdict(page).startswith("Line 2: Python can't read this")

    def test_the_page_says_that_python_is_loading_only_until_it_has_loaded(self, page: Browser) -> None:
        """The search takes much longer than that."""
        page.open(f"{page.home}rule/{ONE_VOTE}.html")
        page.until("document.querySelector('textarea')")
        write(page, f"{HEAD}return state.voted_for in (None, candidate_id)")
        press(page, "Run it")
        page.until("document.body.dataset.python === 'ready'", 120)
        assert "Python is loading" not in page.ask("document.querySelector('.told').outerHTML")

    def test_a_browser_that_can_not_run_python_says_which_ones_can(self, page: Browser) -> None:
        """What happens without the rule is recorded, so it shows that, too. All code is in sight on a projector."""
        page.resize(1024, 768)
        with beginning_with(page, "delete WebAssembly.Suspending"):
            page.open(f"{page.home}rule/{ONE_VOTE}.html")
        page.until("document.querySelector('textarea')")
        editor = "document.querySelector('.editor')"
        assert page.ask(f"{editor}.scrollWidth - {editor}.clientWidth") == 0
        press(page, "Leave the rule out")
        assert verdict(page) == "Election Safety is violated."
        write(page, f"{HEAD}return False")
        press(page, "Run it")
        assert verdict(page) == "This browser can’t run your code."
        assert "Firefox from version 153 on, can" in page.ask("document.querySelector('.told').textContent")


def flip(page: Browser, server: str, role: str) -> None:
    """Click a server of the first cluster, which crashes it or starts it again. Only Python can do that."""
    page.ask("document.querySelector('.hero .stage').scrollIntoView({ block: 'center', behavior: 'instant' })")
    page.click(f".hero [data-server={server}]")
    page.until(f"document.querySelector('.hero [data-server={server}]').dataset.role === '{role}'", 120)
