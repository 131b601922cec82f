"""Marks the step of a run in which a rule is missing, and chooses the lines that `break` shows around it."""

import re
import shutil
import sys
from collections.abc import Container, Sequence

from raft_threads.cli.paragraphs import MARGIN, wrapped
from raft_threads.learn.rules.rule import Missed
from raft_threads.server.events.entry_text import shortened

ARROW = "-->"
# Of a long run, so many lines are shown before the marked one, after it, and at the end.
_BEFORE, _AFTER, _LAST = 6, 12, 4
# Before those and after them, so many lines are shown that a story turns on: a vote, an election won, a crash, a
# restart, a snapshot, and what clients ask and hear.
_TURNS = 10
_TURN = re.compile(
    r" (votes for \w+|leads term \d+|crashes|snapshot [\d–]+)$|^(?! *0\.0+ ).* starts(, \d+ entr\w+)?$"
    r"|(<-|->)client (Command|Query|Refusal)"
)


def marked(lines: Sequence[str], sound: Sequence[str], missed: Missed | None, whole: bool) -> list[str]:
    """Return the heading, the marked step and its effects; or the `whole` run. `sound` is the run with the rule."""
    step = effect = _first_difference(lines, sound)
    if missed is not None and (before := _line_before(missed, lines)):
        columns = lines[before].partition(missed.after.rpartition("; ")[2])[0]
        columns = re.sub(r"[FCL]\d+", lambda role: "|".ljust(len(role[0])), columns)  # that may be another server's
        said = [line.removeprefix(MARGIN) for line in wrapped(missed.says, first=MARGIN + columns)]
        step, effect = before + 1, max(effect, before) + len(said)
        lines = [*lines[:step], *said, *lines[step:]]
    turns = [number for number, line in enumerate(lines) if _TURN.search(line)]
    chosen = {0, effect, *range(step - _BEFORE, step + _AFTER + 1), *range(len(lines) - _LAST, len(lines))}
    chosen.update([each for each in turns if each < step][-_TURNS:], [each for each in turns if each > step][-_TURNS:])
    return _with_gaps(lines, range(len(lines)) if whole else chosen, step)


def _first_difference(lines: Sequence[str], sound: Sequence[str]) -> int:
    """Return where `lines` first differ from those of a sound run; where they end, if they don't.

    Whether a message is lost does not count: that is known only later.
    """
    pairs = ([line.partition("  LOST")[0].split() for line in pair] for pair in zip(lines, sound))
    return next((number for number, (ours, theirs) in enumerate(pairs) if ours != theirs), len(lines) - 1)


def _line_before(missed: Missed, lines: Sequence[str]) -> int:
    """Return the line after which the step comes; 0 if a reader has changed the code, so that there is none."""
    later, number = enumerate(lines), 0
    for text in missed.after.split("; "):
        number = next((at for at, line in later if f"  {text}" in line), 0)
    return number


def _with_gaps(lines: Sequence[str], chosen: Container[int], step: int) -> list[str]:
    """Return the `chosen` lines, with an arrow at `step`, and say how many are left out between them."""
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else None
    shown: list[str] = []
    left_out = 0
    for number, line in enumerate(lines):
        if number in chosen:
            if left_out:
                advice = "; --whole shows them" if len(shown) == 1 else ""
                shown.append(f"{MARGIN}      ... {left_out} line{'s' * (left_out > 1)}{advice}")
            text = (ARROW if number == step else MARGIN) + line
            shown.append(text if width is None else shortened(text, width))
            left_out = 0
        else:
            left_out += 1
    return shown
