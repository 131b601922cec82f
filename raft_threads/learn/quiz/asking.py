"""Asks on a terminal or a pipe, says whether an answer is right and why, and keeps the score."""

import random
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, TextIO

from raft_threads.cli.paragraphs import MARGIN, continued, wrapped
from raft_threads.learn.quiz.question import Block, Choice, Question
from raft_threads.learn.quiz.questions_on_commitment import how_far_a_leader_commits
from raft_threads.learn.quiz.questions_on_elections import who_can_win, who_votes
from raft_threads.learn.quiz.questions_on_followers import what_a_follower_does
from raft_threads.learn.quiz.questions_on_logs import which_logs_occur
from raft_threads.learn.quiz.questions_on_losses import rules_of, what_is_lost
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.find_code_and_tests import place_of

ENDS = frozenset({"q", "quit", "exit"})


class Topic(NamedTuple):
    """Something to ask about; `make` returns a new question, and works out its answer."""

    asks: str
    sections: str
    make: Callable[[random.Random], Question]


TOPICS: dict[str, Topic] = {
    "votes": Topic("which servers vote for a candidate", "§5.2, §5.4.1", who_votes),
    "election": Topic("which servers can win the next election", "§5.4.1", who_can_win),
    "follower": Topic("what a follower does with an AppendEntries", "§5.3", what_a_follower_does),
    "logs": Topic("which logs can occur", "§5.3, §5.4.1", which_logs_occur),
    "commit": Topic("how far a leader commits", "§5.3, §5.4.2", how_far_a_leader_commits),
    "without": Topic("what goes wrong without a rule", "Fig. 3", what_is_lost),
}
# Parts of the last topic. The quiz asks about them only if `--topic` names them.
SECTIONS = {"safe": "§5.4", "joint": "§6", "snapshot": "§7", "session": "§8"}
TOPICS.update(
    (name, Topic(f"what goes wrong without a rule of {section}", section, partial(what_is_lost, section=section)))
    for name, section in SECTIONS.items()
)
# The topics that have one question for each rule of a section. The others make up ever new ones.
_OF_RULES = {"without": "", **SECTIONS}


class Ended(Exception):
    """The input is at its end, or the player has typed q."""


def draw_question(seed: object, number: int, topic: str) -> Question:
    """Return question `number` of the quiz `seed`: the same each time."""
    return TOPICS[topic].make(random.Random(f"{seed} {number} {topic}"))


def topics_for(seed: object, topics: Sequence[str]) -> Iterator[str]:
    """Yield topics forever; each of `topics` once before any of them again."""
    dice = random.Random(f"{seed} topics")
    while True:
        yield from dice.sample(topics, len(topics))


def count_questions(topics: Sequence[str], most: int) -> int:
    """Return how many different questions `topics` have, up to `most`."""
    if not all(topic in _OF_RULES for topic in topics):
        return most
    return min(most, len({rule.id for topic in topics for rule in rules_of(_OF_RULES[topic])}))


def questions_for(seed: object, topics: Sequence[str]) -> Iterator[tuple[str, Question]]:
    """Yield topics and their questions forever. A rule comes again only if no other question is left."""
    asked: set[str] = set()

    def is_used_up(topic: str) -> bool:
        return topic in _OF_RULES and all(rule.id in asked for rule in rules_of(_OF_RULES[topic]))

    for number, topic in enumerate(topics_for(seed, topics), 1):
        if all(map(is_used_up, topics)):
            asked.clear()
        if is_used_up(topic):
            continue
        question = draw_question(seed, number, topic)
        if topic in _OF_RULES:
            if asked.issuperset(question.rules):
                question = what_is_lost(random.Random(f"{seed} {number}"), _OF_RULES[topic], asked)
            asked.update(question.rules)
        yield topic, question


class Quiz:
    """Asks `questions` questions of `topics`, reading answers from `keys` and writing to `out`."""

    def __init__(self, seed: object, questions: int, topics: Sequence[str], keys: TextIO, out: TextIO) -> None:
        self._seed = seed
        self._questions = questions
        self._topics = topics
        self._keys = keys
        self._say = partial(print, sep="\n", file=out, flush=True)
        self._out = out
        self.answered = 0
        self.right = 0

    def run(self) -> None:
        """Ask all questions. Raises Ended when the answers end before."""
        introduction = (
            "Type ? if you don't know, and q to quit. The answers are computed by the same code that the servers "
            f"run. `--seed {self._seed}` asks the same questions again."
        )
        self._say(*wrapped(introduction))
        for number, (topic, question) in zip(range(1, self._questions + 1), questions_for(self._seed, self._topics)):
            about = TOPICS[topic]
            self._say("", f"== Question {number} of {self._questions}: {about.asks}  [{about.sections}]")
            verdict = self._ask(question)
            if number < self._questions and self._keys.isatty() and self._out.isatty():
                # The next question would push the verdict off the screen. A long explanation may have done so, too.
                self._read(f"{verdict} Press Enter for the next question:")

    def _ask(self, question: Question) -> str:
        """Ask `question`, and explain its answer. Return the verdict."""
        self._show(question.asked)
        if isinstance(question.answers, Choice) and question.answers.options:
            self._show([options_of(question.answers)])
        answer = self._answer_to(question)
        self.answered += 1
        right = question.right_answers
        self.right += answer in right
        verdict = "Right" if answer in right else "The answer is" if answer is None else "Wrong. It is"
        verdict += f": {' or '.join(right)}."
        self._show([verdict, *question.why, ["Read:"]])
        for rule in map(RULES.__getitem__, question.rules):  # never wrapped: the places are to be copied
            place = place_of(rule.function)
            self._say(f"{MARGIN}  {rule.id} ({rule.read}), {place.path}:{place.line}")
        return verdict

    def _answer_to(self, question: Question) -> str | None:
        """Return the answer, None if the player doesn't know it; ask again until it can be understood."""
        while True:
            text = self._read(f"Your answer ({question.answers.hint}):")
            answer = question.answers.understand(text)
            if answer is not None or text.strip() == "?":
                return answer
            self._say(*wrapped(f"Please type {question.answers.hint} (or ? or q)."))

    def _read(self, prompt: str) -> str:
        """Return the next line of the player. Raises Ended."""
        self._say(f"\n{MARGIN}{prompt}", end=" ")
        text = self._keys.readline()
        if not self._keys.isatty():
            self._say(text.strip())
        if not text or text.strip().lower() in ENDS:
            raise Ended
        return text

    def _show(self, blocks: Sequence[Block]) -> None:
        for block in blocks:
            self._say("", *(wrapped(block) if isinstance(block, str) else continued(block)))


def options_of(answers: Choice) -> list[str]:
    """Return the options with their letters; there is an empty line between options of several lines."""
    lines: list[str] = []
    for letter, (first, *others) in zip(answers.labels, answers.options):
        lines += [*([""] if lines and others else []), f"{letter}  {first}", *(f"   {line}" for line in others)]
    return lines
