"""The companion in docs/ is right: its order, breakpoints, rules to break, figures, and the answers to questions."""

from __future__ import annotations

import re
import sys
from code import InteractiveConsole
from contextlib import redirect_stdout
from io import StringIO
from typing import Any

import pytest
from pages import README, ROOT, Answer, Page, Stop
from played_figures import watching

from raft_threads.__main__ import main_of_demo
from raft_threads.learn.demo.scenarios import SCENARIOS
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.rules import RULES, resolve, story_player
from raft_threads.learn.site.lessons import LESSONS

CHAPTERS = [Page(path) for path in sorted((ROOT / "docs" / "companion").glob("*.md"))]
ANSWERS = [pytest.param(each, id=f"{page.name}-{n}") for page in CHAPTERS for n, each in enumerate(page.answers(), 1)]
STOPS = [pytest.param(each, id=page.name) for page in CHAPTERS for each in page.stops()]


def test_the_pages_follow_one_another_as_the_readme_says() -> None:
    """Each leads to the one before it, to the README's table, and to the next."""
    order = re.findall(r"^\| \[[^]]+\]\(docs/companion/([^)]+)\)", README.text, re.MULTILINE)
    assert sorted(order) == [page.path.name for page in CHAPTERS]
    for before, name, after in zip(["", *order], order, [*order[1:], ""]):
        line = (ROOT / "docs" / "companion" / name).read_text(encoding="utf-8").splitlines()[2]
        index = "../../README.md#find-a-section"
        assert re.findall(r"\]\(([^)]+)\)", line) == [each for each in (before, index, after) if each], name


def test_every_chapter_opens_with_the_question_that_the_site_asks() -> None:
    for page in CHAPTERS:
        assert page.text.splitlines()[4] == LESSONS[page.path.stem].asks


# Breakpoints


@pytest.mark.parametrize("stop", STOPS)
def test_the_breakpoint_is_reached_by_the_run(stop: Stop) -> None:
    """In virtual time, as under pdb."""
    expected = story_player.Stop(resolve(stop.function), stop.condition)
    with watching([expected]) as reached:
        assert main_of_demo([stop.run, *["--clock", "virtual"] * (stop.run in SCENARIOS)]) == 0
    assert reached


# Questions


@pytest.mark.parametrize("answer", ANSWERS)
def test_the_answer_is_what_python_says(answer: Answer, monkeypatch: pytest.MonkeyPatch) -> None:
    """Typed line by line, as at a prompt: so a blank line ends each block, and none is within one."""
    printed = StringIO()
    monkeypatch.setattr(sys, "displayhook", lambda value: None)  # a prompt also shows what calls return
    with redirect_stdout(printed):
        console = Console()
        for line in [*answer.code.splitlines(), ""]:
            unfinished = console.push(line)
    assert not unfinished
    assert printed.getvalue() == answer.output


class Console(InteractiveConsole):
    """Python's prompt, at which a mistake is a mistake of the page."""

    def showtraceback(self) -> None:
        """Raise what was raised, instead of showing it."""
        raise

    def showsyntaxerror(self, *details: Any, **more: Any) -> None:
        """Raise what was raised, instead of showing it."""
        raise


def test_every_chapter_asks_questions_and_says_where_to_stop() -> None:
    for page in CHAPTERS:
        assert 2 <= len(page.answers()) <= 3 and page.stops(), page.name
        assert {"the-code", "left-open", "do", "questions"} <= page.anchors(), page.name


def test_every_chapter_has_a_rule_to_break_and_says_what_is_lost_without_it() -> None:
    """Word for word as `run_demo.py break` does, behind a few words of its own."""
    for page in CHAPTERS:
        ((said, rule),) = re.findall(
            r"^(Break it(?:.+\n)+)\n```\npython3 run_demo\.py break (\S+)\n```$", page.text, re.MULTILINE
        )
        does = RULES[rule].does
        expected = f"{does[0].lower()}{does[1:]} **{RULES[rule].loses}** is lost."
        assert " ".join(said.split()).endswith(expected), page.name


def test_every_chapter_plays_the_figures_that_it_names_to_read() -> None:
    """Those that can be played: Fig. 2 is the rule book, Fig. 3 is checked everywhere."""
    for page in CHAPTERS:
        (read,) = re.findall(r"^\*\*Read\*\*(?:.+\n)+", page.text, re.MULTILINE)
        named = [
            f"figure-{n}" for figures in re.findall(r"Fig\. ([\d, and]+)", read) for n in re.findall(r"\d+", figures)
        ]
        played = re.findall(r"^python3 run_demo\.py (figure-\d+)", page.text, re.MULTILINE)
        assert played == [name for name in named if name in FIGURES or name == "figure-16"], page.name


def test_every_choice_says_what_the_paper_says_what_we_do_what_others_do_and_what_follows() -> None:
    """docs/choices.md: four points each."""
    _, *choices = re.split("^### ", (ROOT / "docs" / "choices.md").read_text(encoding="utf-8"), flags=re.MULTILINE)
    for choice in choices:
        points = re.findall(r"^- \*\*(\w+)", choice, re.MULTILINE)
        assert points == ["Paper", "We", "Others", "So"], choice.splitlines()[0]
