"""Our prompt reads a line exactly as pdb does, and `back` returns to the stop before, whatever was typed."""

import io
import pdb
import random
import re
from bdb import BdbQuit
from contextlib import suppress

import pytest
from terminals import Terminal
from walks import BY_HAND, TRACE, Walk

from raft_threads.learn.rules import repeated_runs
from raft_threads.learn.rules.pdb_commands import Words

PROGRAM = compile("\n".join(f"seen.append({line})" for line in range(200)), "<program>", "exec")
MOVES = ["s", " s", "\ts ", "n", "step ", "s;;s", "p 1 ;; n", "", " ", "\t", "go", "twice 7", "s;;", "until"]
OTHERS = [
    "seen.append('a')",
    "  seen.append('indented')",
    "!seen.append('!')",
    "! s = 5",
    "!",
    ";;",
    "seen.append('x');; seen.append('y')",
    "for each in 'bc':\n    seen.append(each)\n",
    "if seen:\n\tseen.append(';;')\nelse:\n\tpass\n \n",
    "seen.append('''one\ns\n\n;; back''')",
    "seen.append([\n1,\n])",
    "def function():\n    return 3\n\nseen.append(function())",
    "for each in 'bc':\n    1 +* 2",
    "1 +* 2",
    "unknown",
    "p (",
    "p seen[-1:]",
    "p $_frame.f_lineno",
    "seen.append($_frame.f_lineno)",
    "turn = 3",
    "back = test = when = 4",
    "seen.append(list(filter(None, [0, 1])))",
    "alias go s",
    "alias go seen.append('go')",
    "alias twice seen.append(%1);; n",
    "alias n seen.append('not n')",
    "unalias n",
    "? nothing",
    "# a comment",
    "display len(seen)",
]


class WentBack(BaseException):
    pass


def session(kind, lines):
    """Type `lines`. Return the line and the list `seen` as each stop was left, and what was printed."""
    seen, left, output = [], [], io.StringIO()

    class Watched(kind):
        def postloop(self):
            left.append((self.curframe.f_lineno, list(seen)))
            super().postloop()

    debugger = Watched(stdin=io.StringIO("".join(f"{line}\n" for line in lines)), stdout=output, readrc=False)
    with suppress(BdbQuit, WentBack):
        debugger.run(PROGRAM, {"seen": seen})
    return left, re.sub(r"0x[0-9A-Fa-f]+", "", output.getvalue())


@pytest.fixture(autouse=True)
def new_program(monkeypatch):
    """Let `back` end the session. Call this to begin the program that would replace it."""

    def become(command):
        raise WentBack

    def begin():
        monkeypatch.setattr(repeated_runs, "_typed", [])
        monkeypatch.setattr(repeated_runs, "_to_type", repeated_runs._passed_on())

    monkeypatch.setattr(repeated_runs, "become", become)
    monkeypatch.setattr(repeated_runs, "pass_history_on", lambda debugger: None)
    monkeypatch.setattr(repeated_runs, "_directory", ".")
    monkeypatch.setenv(repeated_runs._VARIABLE, "[]")
    begin()
    return begin


@pytest.mark.parametrize("seed", range(100))
def test_odd_input_does_what_it_does_in_pdb_and_back_returns_to_the_stop_before(seed, new_program):
    print("seed", seed)
    dice = random.Random(seed)
    lines = ["s", *(dice.choice(dice.choice([MOVES, OTHERS])) for _ in range(dice.randint(1, 25)))]
    left, printed = session(pdb.Pdb, lines)
    assert session(Words, lines) == (left, printed), lines

    new_program()
    session(Words, [*lines, dice.choice(["back", " back ", "p 1;;back"])])
    new_program()
    assert session(Words, [])[0][-1] == left[-2], lines


def test_back_repeats_no_command_that_only_looks():
    session(Words, ["l", "list 3", "p seen", "cluster.show()", "w", "seen.clear()", "s", "s", "back;; p 7"])
    assert repeated_runs._passed_on() == ["!seen.clear()", "s", "p 7"]


def test_in_a_terminal_blanks_and_blocks_do_not_end_the_run():
    with Terminal([*TRACE, f"{BY_HAND}::test_an_election"]) as terminal:
        walk = Walk(terminal)
        walk.keys("s s")
        terminal.ask(" ")  # like Enter, it repeats the `s`
        walk.type(" s")
        before = walk.line
        walk.type(" s")
        walk.type("back")
        assert walk.line == before

        terminal.type("for each in range(2):\n    looped = each\n")
        terminal.prompt()
        walk.type("s")
        before = walk.line
        walk.keys("s back")
        assert walk.line == before


def test_in_a_rule_the_log_has_the_indexes_of_the_paper():
    with Terminal([*TRACE, f"{BY_HAND}::test_a_write"]) as terminal:
        terminal.prompt()
        terminal.ask("b replication.append_command")
        terminal.ask("c")
        assert terminal.ask("p state.log[1]") == terminal.ask("p state.log.entry_at(1)") != ""
        assert "IndexError: the log holds entries 1 to 1, not 0" in terminal.ask("p state.log[0]")
        assert "entries_between" in terminal.ask("p state.log[1:]")
        assert terminal.ask("p [entry.index for entry in state.log]") == "[1]\n"
