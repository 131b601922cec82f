"""The quiz accepts what a story supports, repeats no question, and leaves time to read the verdict."""

import io
import re
import sys
from itertools import islice

import pytest
from terminals import Terminal

from raft_threads.learn.quiz import asking
from raft_threads.learn.quiz.question import LETTERS
from raft_threads.learn.quiz.questions_on_losses import LOSSES, question_on
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.play_schedule import first_loss
from raft_threads.server.events.environment import LinksHealed
from raft_threads.server.events.events import VoteGranted


@pytest.mark.parametrize(
    "rule, right",
    [
        ("F2.State.2", {"Persistence", "Election Safety"}),
        ("F2.State.3", {"Persistence", "Leader Completeness"}),
        ("F2.State.7", {"Leader Completeness", "State Machine Safety"}),
        ("F2.AppendEntries.1", {"Persistence", "Leader Completeness"}),
        ("F2.AppendEntries.4", {"Persistence", "Leader Completeness"}),
        ("S6.8", {"Leader Completeness", "State Machine Safety"}),
        ("S6.11", {"Leader Completeness", "State Machine Safety"}),
        ("S7.1", {"Persistence", "Linearizability"}),
        ("S7.7", {"Linearizability"}),
    ],
)
def test_the_quiz_accepts_each_property_that_a_story_violates_and_break_names_them(rule, right, monkeypatch, say):
    question = question_on(RULES[rule])
    monkeypatch.setattr(asking, "draw_question", lambda *_: question)
    told = say("break", rule).out
    for letter, name in zip(LETTERS, LOSSES):
        quiz = asking.Quiz(1, 1, ["without"], io.StringIO(letter), io.StringIO())
        quiz.run()
        assert quiz.right == (name in right) == (f"{name} is violated" in told), name


@pytest.mark.parametrize(
    "words, kind", [(r"\d votes for|the vote of|with n\d's vote", VoteGranted), ("heals", LinksHealed)]
)
def test_the_votes_and_repairs_of_a_story_happen_in_its_run(words, kind):
    rules = [rule for rule in RULES.values() if rule.schedule and re.search(words, rule.schedule.story)]
    assert rules
    for rule in rules:
        assert any(isinstance(record, kind) for record in first_loss(rule).recorded.records), rule.id


def rules_asked(say, monkeypatch, *options):
    monkeypatch.setattr(sys, "stdin", io.StringIO("?\n" * 20))
    out = say("quiz", *options).out
    print(out)  # with the seed
    return re.findall(r" break\s+(\S+)", out)


@pytest.mark.parametrize("topics", ["joint", "snapshot", "session", "safe", "snapshot session"])
def test_by_default_no_question_comes_twice(topics, say, monkeypatch):
    asked = rules_asked(say, monkeypatch, *(f"--topic={topic}" for topic in topics.split()))
    assert 3 <= len(asked) == len(set(asked))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("topic, group", [("joint", "S6"), ("snapshot", "S7"), ("session", "S8")])
def test_a_topic_asks_about_each_rule_of_its_section_that_has_a_loss(topic, group):
    questions = islice(asking.questions_for(1, [topic]), asking.count_questions([topic], len(RULES)))
    asked = {rule for _, question in questions for rule in question.rules}
    assert {rule.id for rule in RULES.values() if rule.loses and rule.group == group} - asked == set()


def test_more_questions_than_there_are_can_be_asked_for(say, monkeypatch):
    assert len(rules_asked(say, monkeypatch, "--topic=session", "--questions=12")) == 12


def test_on_a_terminal_the_next_question_waits_for_enter():
    with Terminal([sys.executable, "run_demo.py", "quiz", "--topic", "votes"]) as terminal:
        for key in ("", "q"):
            terminal.read_until("Your answer")
            terminal.type("?")
            assert "== Question" not in terminal.read_until("Press Enter")
            terminal.type(key)
        assert terminal.end() == 0 and "0 of 2 right" in terminal.text
