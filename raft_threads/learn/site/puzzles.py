"""The front page's puzzle: a rule is left out, and the reader has three moves to make two leaders in one term (§5.2).

There are few moves, so all of them are recorded, and any browser plays them.
"""

import html
import json
from itertools import product
from typing import Any
from urllib.parse import quote

from raft_threads.cli.process_pools import results_of
from raft_threads.learn.lab.moments import Moment
from raft_threads.learn.lab.puzzles import PUZZLES
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings
from raft_threads.learn.rules import RULES

QUESTION = "One rule is missing, and you are the network. Can you make two leaders in one term?"
RULE, SETTINGS = PUZZLES[0].rule, PUZZLES[0].run
LINKS = [("n1", "n2"), ("n2", "n3"), ("n1", "n3")]
CUTS: list[list[Any]] = [["cut", [one, other], [other, one]] for one, other in LINKS]
MOVES: list[list[Any]] = [*CUTS, *(["timeout", server] for server in ("n1", "n2", "n3"))]
# The moves that solve it, and what each is good for.
SOLUTION = {
    MOVES.index(CUTS[0]): "n1 and n2 can’t reach each other now, but both can reach n3.",
    MOVES.index(["timeout", "n1"]): "n1 asks n3 for its vote in term 1. n2 does not hear about it.",
    MOVES.index(["timeout", "n2"]): "So n2 starts term 1, too. It also asks n3.",
}
# When the first move comes; how long it takes until its messages have arrived; and how long the last one is played.
BEGINS, TURN, END = 1_000, 20_000, 50_000


def record_moves(jobs: int) -> dict[str, Any]:
    """Return all that can happen, played in so many processes.

    `played` has what follows each move: "03" is what move 3 does after move 0, and "" what was before. A game that the
    reader wins has its last move once more, with the rule: "034 with the rule".
    """
    played: dict[str, list[Moment]] = {}
    for _, turns in results_of(play, games(), jobs):
        played.update(turns)
    return {
        "name": "puzzle",
        "question": QUESTION,
        "rule": RULES[RULE].says,
        "run": {**SETTINGS, "without": RULE},
        "moves": MOVES,
        "solution": list(SOLUTION.items()),
        "more": link_to(1),
        "times": [BEGINS + turn * TURN for turn in range(len(SOLUTION))],
        "played": played,
    }


def link_to(number: int) -> str:
    """Return the end of the lab's address that begins another puzzle."""
    puzzle = PUZZLES[number]
    run = {**puzzle.run, "without": puzzle.rule}
    link = {"run": run, "acts": puzzle.given, "time": puzzle.begins, "puzzle": number, "version": 2}
    return f"#{quote(json.dumps(link))}"


def games() -> list[tuple[int, ...]]:
    """Return each choice of three moves. Two of them let servers time out, or else there can't be two leaders."""
    timeouts = range(len(CUTS), len(MOVES))
    choices = product(range(len(MOVES)), repeat=3)
    return [game for game in choices if game[-1] in timeouts and (game[0] in timeouts or game[1] in timeouts)]


def play(game: tuple[int, ...]) -> dict[str, list[Moment]]:
    """Return what follows each move of a game; if it is won, also what the last one does with the rule."""
    names = ["".join(map(str, game[:count])) for count in range(len(game) + 1)]
    turns = dict(zip(names, moments_after(game, RULE)))
    if any("lost_property" in moment for moment in turns[names[-1]]):
        turns[f"{names[-1]} with the rule"] = moments_after(game, "")[-1]
    return turns


def moments_after(game: tuple[int, ...], without: str) -> list[list[Moment]]:
    """Return the moments before the first move, and those after each."""
    run = Run(Settings(**SETTINGS, without=without))
    ends = [0]
    try:
        for turn, move in enumerate(game):
            run.go_to(BEGINS + turn * TURN)
            ends.append(len(run.moments.told))
            run.act(*MOVES[move])
        run.go_to(run.now + END)
    finally:
        run.close()
    told = run.moments.told
    over = next((count for count, moment in enumerate(told, 1) if "lost_property" in moment), len(told))
    return [list(filter(None, map(as_drawn, told[start:end]))) for start, end in zip(ends, [*ends[1:], over])]


def as_drawn(moment: Moment) -> Moment:
    """Return a moment without what threads do, which this picture does not show; empty if that was all."""
    drawn = {name: value for name, value in moment.items() if name not in ("thread", "threads") and value != {}}
    return drawn if drawn.keys() - {"t", "s"} else {}


def first_puzzle() -> str:
    """Return the puzzle's place on a page. Without JavaScript, it is a question with its answer."""
    answer = "".join(f"<li>{html.escape(why)}</li>" for why in SOLUTION.values())
    return f"""<section class="block" id="puzzle"><h2>Break it yourself</h2>
<div class="stage" data-run="puzzle"><p>{QUESTION}</p><p>The rule: “{html.escape(RULES[RULE].says)}”</p>
<ol>{answer}</ol></div></section>"""
