"""`run_demo.py quiz`: questions on the paper, each worked out by running the rules (§9.1)."""

import argparse
import random
import sys
from collections.abc import Sequence

from raft_threads.cli.hints import prog
from raft_threads.cli.notebooks import typed_lines
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.quiz.asking import SECTIONS, TOPICS, Ended, Quiz, count_questions

DONE = 0
QUESTIONS, MOST_QUESTIONS = 10, 1000
LARGEST_NEW_SEED = 9999


def main(argv: Sequence[str]) -> int:
    """Hold the quiz that `argv` asks for; return 0, or 130 if it was interrupted."""
    parser = build_parser()
    parser.set_defaults(questions=None)  # the topics decide
    arguments = parser.parse_args(argv)
    if arguments.list:
        print("\n".join(f"{name:10}{topic.asks} ({topic.sections})" for name, topic in TOPICS.items()))
        return DONE
    seed = random.randint(1, LARGEST_NEW_SEED) if arguments.seed is None else arguments.seed
    topics = arguments.topic or [topic for topic in TOPICS if topic not in SECTIONS]
    questions = arguments.questions or count_questions(topics, QUESTIONS)
    quiz = Quiz(seed, questions, topics, typed_lines(), sys.stdout)
    exit_code = DONE
    try:
        quiz.run()
    except Ended:
        pass
    except KeyboardInterrupt:
        exit_code = INTERRUPTED
    print(f"\n   {quiz.right} of {quiz.answered} right.")
    return exit_code


def parse_questions(text: str) -> int:
    """Return how many questions to ask."""
    if not (text.isdigit() and 1 <= int(text[:9]) <= MOST_QUESTIONS):
        raise argparse.ArgumentTypeError(f"expected a number of questions from 1 to {MOST_QUESTIONS}, not {text!r}")
    return int(text)


def build_parser() -> argparse.ArgumentParser:
    """Return the parser of the quiz's arguments."""
    parser = argparse.ArgumentParser(
        prog=prog("quiz"),
        description="Ask new questions each time, like those of the paper's user study (§9.1). The servers' own code "
        "computes the right answers, and the quiz explains them. Your answers may come from a pipe, one per line.",
        epilog="Exit code 0 when the quiz is over, whatever the score; 130 after Ctrl-C.",
    )
    parser.add_argument("--list", action="store_true", help="list the topics")
    parser.add_argument(
        "--topic",
        action="append",
        choices=TOPICS,
        metavar="TOPIC",
        help="ask only about this; may be repeated: " + ", ".join(TOPICS),
    )
    parser.add_argument(
        "--questions",
        type=parse_questions,
        default=QUESTIONS,
        metavar="N",
        help=f"how many (default: {QUESTIONS}, or fewer if the topics have no more)",
    )
    parser.add_argument("--seed", type=int, metavar="N", help="ask the questions of this seed (default: a new one)")
    return parser
