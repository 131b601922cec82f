"""`run_demo.py rule F2.Leaders.4`: a rule of the paper, why it is there, its code, and its tests."""

import argparse

from raft_threads.cli.hints import hint, page, prog
from raft_threads.cli.paragraphs import MARGIN, indented, wrapped
from raft_threads.learn.rules import RULES, Rule, UnknownRule, rules_about, thread_commands
from raft_threads.learn.rules.book.threads import APART, ThreadRule, thread_rules_about
from raft_threads.learn.rules.find_code_and_tests import marked_tests, place_of


def main(argv: list[str]) -> int:
    """Print one rule, or a list of several."""
    rule = one_rule("rule", "Show a rule of the paper, or of threads: why it is there, its code, and its tests.", argv)
    if rule is not None:
        print("\n".join(thread_commands.sheet(rule) if isinstance(rule, ThreadRule) else sheet(rule)))
    return 0


def one_rule(command: str, description: str, argv: list[str]) -> Rule | ThreadRule | None:
    """Return the rule that the arguments of `command` name. If they mean several, list them, and return None."""
    parser = build_parser(command, description)
    rules, of_threads = chosen_rules_of_both_kinds(parser, parser.parse_args(argv))
    if len(rules) + len(of_threads) == 1:
        return rules[0] if rules else of_threads[0]
    rows = [*((rule.id, rule.says) for rule in rules), *((rule.id, f"{APART} {rule.says}") for rule in of_threads)]
    width = max(len(id) for id, _ in rows)
    print("\n".join(f"{id:{width}}  {says}" for id, says in rows))
    return None


def build_parser(name: str, description: str) -> argparse.ArgumentParser:
    """Return the parser of a command about one rule."""
    parser = argparse.ArgumentParser(
        prog=prog(name),
        description=description,
        epilog=f"{page('rules.md')} lists the ids: F2.Leaders.4 is the fourth bullet for leaders in Fig. 2, F13.6 "
        "step 6 of Fig. 13, S6.4 the fourth rule in the text of §6. T1 to T7 are the rules of threads. "
        "Case does not matter.",
    )
    parser.add_argument(
        "rule", nargs="*", metavar="RULE", help="its id, or words to look for, like: timeout (default: list all rules)"
    )
    parser.add_argument("--list", action="store_true", help="list all rules, in the order of the paper")
    return parser


def chosen_rules(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> list[Rule]:
    """Return the rules that the arguments mean. If there is none, exit with 2 and a line that names similar ids."""
    try:
        return list(RULES.values()) if arguments.list or not arguments.rule else rules_about(arguments.rule)
    except UnknownRule as error:
        parser.error(str(error))


def chosen_rules_of_both_kinds(
    parser: argparse.ArgumentParser, arguments: argparse.Namespace
) -> tuple[list[Rule], list[ThreadRule]]:
    """Return the rules of the paper that the arguments mean, and the rules of threads."""
    of_threads = thread_rules_about([] if arguments.list else arguments.rule)
    try:
        if arguments.rule and not arguments.list:
            rules_about(arguments.rule)
    except UnknownRule:
        if of_threads:
            return [], of_threads
    return chosen_rules(parser, arguments), of_threads


def statement(rule: Rule) -> list[str]:
    """Return what a rule says, and why."""
    return [f"{rule.id}   {rule.read}", "", *wrapped(rule.says), *wrapped(f"Why: {rule.why}")]


def sheet(rule: Rule) -> list[str]:
    """Return what `rule` prints about one rule."""
    place, tests = place_of(rule.function), marked_tests().get(rule.id)
    lines = [*statement(rule), "", f"{place.path}, line {place.line}", "", *indented(place.text), ""]
    if tests:
        lines += [
            "To step through it, in a test whose outcome it decides:",
            f"{MARGIN}{hint('step', rule.id)}",
            "",
            "Its tests:",
            *(f"{MARGIN}{test}" for test in tests),
        ]
    else:
        lines.append("Its tests are not installed: they are in a checkout of the project.")
    lost = f"{rule.loses} is violated." if rule.loses else "A run without it violates no property."
    lost += "".join(f" So is {name}." for name in rule.also_loses)
    return [*lines, "", "Without it:", *wrapped(f"{rule.does} {lost}"), f"{MARGIN}{hint('break', rule.id)}"]
