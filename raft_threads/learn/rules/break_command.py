"""`run_demo.py break F2.Leaders.4`: a cluster without a rule, up to the step at which something is lost."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from raft_threads.cli.docstrings import docstring_of
from raft_threads.cli.hints import hint
from raft_threads.cli.output_files import refuse_unwritable
from raft_threads.cli.paragraphs import MARGIN, WIDTH, continued, indented, wrapped
from raft_threads.cli.paths import user_path
from raft_threads.learn.checks.properties import LINEARIZABILITY
from raft_threads.learn.diagrams.command import write_svg
from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.diagrams.text import LEGEND as TEXT_LEGEND
from raft_threads.learn.diagrams.text import Note, draw_text
from raft_threads.learn.rules import Rule, resolve, thread_commands
from raft_threads.learn.rules.book.threads import APART, ThreadRule
from raft_threads.learn.rules.find_code_and_tests import path_of, text_of
from raft_threads.learn.rules.marked_step import ARROW, marked
from raft_threads.learn.rules.rule import Schedule
from raft_threads.learn.rules.rule_command import build_parser, chosen_rules_of_both_kinds, statement
from raft_threads.server.events.trace import Trace
from raft_threads.server.system.streams import aligned

if TYPE_CHECKING:
    from raft_threads.learn.rules.play_schedule import Outcome

EARLIER_STATES = "These states show it. They may be earlier than those in the picture:"


def main(argv: list[str]) -> int:
    """Run a cluster without one rule, or list what is lost without several."""
    parser = build_parser(
        "break",
        "Run a cluster without one rule of the paper, and then with it, to see what goes wrong: usually a property of "
        "Figure 3, liveness or linearizability is violated.",
    )
    parser.add_argument("--diagram", type=user_path, metavar="FILE", help="also draw the run, as an SVG")
    parser.add_argument("--whole", action="store_true", help="show the whole run, not just its decisive part")
    arguments = parser.parse_args(argv)
    rules, of_threads = chosen_rules_of_both_kinds(parser, arguments)
    if len(rules) + len(of_threads) > 1:
        print("\n".join(list_of_breaks(rules, of_threads)))
        return 0
    if of_threads:
        if arguments.diagram is not None:
            refuse_unwritable(parser, "--diagram", arguments.diagram)
        return thread_commands.show_break(of_threads[0], arguments.diagram)
    (rule,) = rules
    if rule.schedule is None:
        print("\n".join([*announcement(rule), "", *wrapped(f"A run without it violates no property. {rule.unseen}")]))
        print(f"{MARGIN}Its tests fail without it: {hint('rule', rule.id)}")
        return 0
    if arguments.diagram is not None:
        refuse_unwritable(parser, "--diagram", arguments.diagram)
    print("\n".join(announcement(rule)))
    return perform(rule, rule.schedule, arguments.diagram, arguments.whole)


def list_of_breaks(rules: Sequence[Rule], of_threads: Sequence[ThreadRule] = ()) -> list[str]:
    """Return a line for each rule: what is lost without it, and what servers do then."""
    rows = [(rule.id, rule.loses or "-", rule.does) for rule in rules]
    return aligned([*rows, *((rule.id, rule.loses, f"{APART} {rule.does}") for rule in of_threads)])


def announcement(rule: Rule) -> list[str]:
    """Return what the rule is, and what takes its place."""
    lines = [*statement(rule), *wrapped(f"Without it: {rule.does}")]
    for target, replacement in rule.replacements.items():
        name, text = resolve(target).__qualname__, text_of(replacement)
        lines += ["", f"In place of {name} in {path_of(target)}:", "", *indented(text)]
        original = "_" + name.rpartition(".")[2].strip("_")
        if f"{original}(" in text:
            lines += wrapped(f"({original} is the original function.)")
    return lines


def perform(rule: Rule, schedule: Schedule, diagram: Path | None, whole: bool) -> int:
    """Play the schedule without the rule, and with it; return 0 if only the first run loses something."""
    from raft_threads.learn.rules.client_lines import WithClients  # a list of rules needs no simulator
    from raft_threads.learn.rules.play_schedule import first_loss, play, run

    # In the other stories, a client only provides entries, and its lines would be in the way.
    player = WithClients() if rule.group in ("S7", "S8") or rule.loses == LINEARIZABILITY else None
    outcome = first_loss(rule, player)
    sound = run(schedule, seed=outcome.seed, player=player)
    lines, sound_lines = (draw_text(Run(each.recorded)) for each in (outcome, sound))
    print("\n".join(story(rule, schedule, outcome, marked(lines, sound_lines, rule.missed, whole))))
    if rule.also_loses and outcome.lost is not None:
        print("\n".join(["", *wrapped(" ".join(rule.other_losses))]))
    if schedule.then and outcome.lost is not None:
        with rule.left_out():
            end = play(schedule, outcome.seed, checks=False, to_the_end=True)
        print("\n".join(["", "If the run continues:", *wrapped(schedule.then), "", *picture(end)]))
    if diagram is not None:
        records = [each for each in outcome.recorded.records if not isinstance(each, Note)]
        recorded = Run(Trace(outcome.recorded.header, records))
        print(f"\nDiagram: {diagram}, {write_svg(recorded, diagram, f'without {rule.id}')}")
    print("\n".join(["", "The same with the rule in place:", *wrapped(ending(sound))]))
    return 0 if outcome.lost is not None and sound.lost is None else 1


def story(rule: Rule, schedule: Schedule, outcome: Outcome, drawn: Sequence[str]) -> list[str]:
    """Return what happens in a run without `rule`, the run as it is `drawn`, and the servers at its end."""
    from raft_threads.learn.simulation.show import later

    with rule.left_out():  # it may decide which members a server counts
        facts = continued(later(outcome.cluster))
    evidence = () if outcome.lost is None else outcome.lost.evidence
    paragraphs = docstring_of(schedule.play).split("\n\n")
    return [
        "",
        "What happens:",
        *(line for paragraph in paragraphs for line in wrapped(paragraph)),
        "",
        *drawn,
        "",
        *indented(TEXT_LEGEND),
        f"{ARROW}             the step in which the rule is missing",
        "",
        *picture(outcome),
        *facts,
        "",
        *wrapped(ending(outcome)),
        *indented("\n".join([EARLIER_STATES, *evidence] if evidence else [])),
    ]


def picture(outcome: Outcome) -> list[str]:
    """Return the logs at the end of a run."""
    from raft_threads.learn.simulation.show import logs_within

    cluster = outcome.cluster
    return indented("\n".join(logs_within(WIDTH - len(MARGIN), cluster) + cluster.undeclared_attributes()))


def ending(outcome: Outcome) -> str:
    """Return how a run ended, in a sentence or two."""
    if outcome.lost is None:
        return f"No property is violated. {outcome.ending}"
    return f"{outcome.lost.property} is violated: {outcome.lost.detail.removesuffix('.')}."
