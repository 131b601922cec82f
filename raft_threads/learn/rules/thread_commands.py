"""`rule`, `break` and `step` for the rules of threads."""

import difflib
import os
import sys
import textwrap
from pathlib import Path
from typing import TYPE_CHECKING

from raft_threads.cli.hints import NEEDS_CHECKOUT, hint, is_project, page, prog
from raft_threads.cli.paragraphs import MARGIN, indented, wrapped
from raft_threads.learn.rules.book.threads import CHAPTER, FIRST_SERVER, ThreadRule
from raft_threads.learn.rules.find_code_and_tests import ROOT, place_of
from raft_threads.server.system.platforms import become

if TYPE_CHECKING:  # a list of rules needs no simulator
    from raft_threads.learn.simulation.one_file.command import Report

# Another version of Python may need another seed, since its `socketserver` runs in the simulator too.
MOST_SEEDS = 200


def statement(rule: ThreadRule) -> list[str]:
    """Return what a rule says, and why."""
    return [
        f"{rule.id}   not in the paper; read {page(CHAPTER)}",
        "",
        *wrapped(rule.says),
        *wrapped(f"Why: {rule.why}"),
    ]


def sheet(rule: ThreadRule) -> list[str]:
    """Return what `rule` prints."""
    place = place_of(f"raft_threads.first_server.Server.{rule.method}")
    code = ["", f"{place.path}, line {place.line}", "", *indented(place.text), ""]
    step = ["To step through it:", f"{MARGIN}{hint('step', rule.id)}", ""]
    lost = wrapped(f"{rule.does} {rule.loses} is violated.")
    without = ["Without it:", *lost, f"{MARGIN}{hint('break', rule.id)}"]
    return [*statement(rule), *code, *(step if is_project() else []), *without]


def difference(rule: ThreadRule) -> list[str]:
    """Return the edit as a diff without comments. Lines have their numbers in the edited file, as in the picture."""
    old, new = FIRST_SERVER.read_text(encoding="utf-8").splitlines(), rule.edited().splitlines()
    lines = []
    for group in difflib.SequenceMatcher(None, old, new).get_grouped_opcodes(1):
        rows = []
        for tag, first, end, new_first, new_end in group:
            rows += [("   ", "-", line) for line in old[first:end] if tag != "equal"]
            rows += [(f"{at + 1:3}", " " if tag == "equal" else "+", new[at]) for at in range(new_first, new_end)]
        code = textwrap.dedent("\n".join(line.partition("  #")[0] for _, _, line in rows)).split("\n")
        lines += [*(f"{number} {sign} {line}" for (number, sign, _), line in zip(rows, code) if line), ""]
    return lines


def run_without(rule: ThreadRule) -> tuple[int, Report]:
    """Return the seed that shows what the rule is for, and its report."""
    from raft_threads.learn.simulation.one_file.command import report_on
    from raft_threads.learn.simulation.one_file.imports import Program

    program = Program(str(FIRST_SERVER), rule.edited())
    for seed in range(rule.seed, rule.seed + MOST_SEEDS):
        report = report_on(program, seed)
        if rule.shows in report.caption and rule.id in report.rules:
            break
    return seed, report


def show_break(rule: ThreadRule, diagram: Path | None) -> int:
    """Print the edit, its picture, and the same seed without it. Return 0 if only the edited server goes wrong."""
    from raft_threads.learn.simulation.one_file.command import report_on
    from raft_threads.learn.simulation.one_file.imports import Program

    edit = ["", "The edit to raft_threads/first_server.py:", "", *indented("\n".join(difference(rule)))]
    print("\n".join([*statement(rule), *wrapped(f"Without it: {rule.does}"), *edit]))
    seed, report = run_without(rule)
    print("\n".join(["", f"What happens with seed {seed}:", "", *report.lines()]))
    if diagram is not None:
        diagram.write_text(report.picture.svg(report.caption), encoding="utf-8")
        print(f"\nDiagram: {diagram}")
    sound = report_on(Program(str(FIRST_SERVER)), seed)
    ending = sound.caption or f"All checks pass, and {sound.commands} calls of put return True. {rule.instead}"
    print("\n".join(["", "The same seed without the edit:", *wrapped(ending)]))
    return 0 if report.caption and not sound.caption else 1


def step(rule: ThreadRule) -> int:
    """Open pdb in `first_server.py`, at a moment at which the rule matters."""
    from raft_threads.learn.rules.repeated_runs import Move, in_pdb, type_in_next_program

    if not is_project():
        print(f"{prog('step')} {NEEDS_CHECKOUT}", file=sys.stderr)
        return 1
    lines = FIRST_SERVER.read_text(encoding="utf-8").splitlines()
    number = next(number for number, line in enumerate(lines, 1) if rule.stop in line)
    keys = "n: the next line; cluster.show(): all servers; back: the stop before; q: quit"
    print("\n".join([rule.id, *wrapped(rule.says), "", *wrapped(rule.notice), "", keys]), flush=True)
    type_in_next_program([f"tbreak {FIRST_SERVER}:{number}, {rule.when}", Move("c")])
    os.chdir(ROOT)
    simulate = ["simulate", "--server", str(FIRST_SERVER), "--seed", str(rule.seed)]
    become(in_pdb(["run_demo.py"], simulate))
