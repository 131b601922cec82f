"""Turns the options of `explore` into bounds, and into a rule of the rule book to leave out."""

from raft_threads.cli.hints import hint
from raft_threads.learn.checks.properties import LIVENESS, STATEMENTS
from raft_threads.learn.explore.bounds import DEFAULT_BOUNDS, Bounds, bounds_with
from raft_threads.learn.explore.outside_state import MODULES, NoVerdict
from raft_threads.learn.rules import Rule, UnknownRule, rule_named

# These rules are in the paper's modules, but they only decide when something is due.
_OF_TIMERS = ("F2.Followers.2", "F13.Followers.1", "S6.12", "S7.6")
# The search runs these, but their harm takes a clock, several chunks, or more than its bounds allow.
_OUT_OF_REACH = ("F2.RequestVote.1", "F13.1", "F13.5", "F13.7", "S8.7")


def bounds_to_search(
    terms: int | None, commands: int | None, restarts: bool, late: bool, servers: int | None = None
) -> list[Bounds]:
    """Return our bounds; or the user's, after those of ours that fit into them, since these are searched sooner."""
    if terms is None and commands is None and not restarts and not late:
        return list(DEFAULT_BOUNDS) if servers is None else bounds_with(servers)
    widest = Bounds(3 if terms is None else terms, commands or 0, restarts, late, servers or 3)
    alike = [bounds for bounds in DEFAULT_BOUNDS if bounds == Bounds(*bounds[:4], widest.servers, steps=bounds.steps)]
    fitting = [bounds for bounds in alike if all(ours <= theirs for ours, theirs in zip(bounds[:4], widest[:4]))]
    return list(dict.fromkeys([*fitting, widest]))


def rule_to_leave_out(name: str) -> Rule:
    """Return the rule with this id. Raises NoVerdict."""
    try:
        rule = rule_named(name)
    except UnknownRule as error:
        raise NoVerdict(str(error)) from error
    if not all(is_run(rule, function) for function in rule.replacements):
        why = "is a rule of the timers, the threads or the clients, and the search runs none of those"
    elif rule.id in _OUT_OF_REACH:
        why = "does no harm within the bounds of the search"
    else:
        return rule
    raise NoVerdict(f"{rule.id} {why}; to see what it is for, run: {hint('break', rule.id)}")


def bounds_without(rule: Rule, all_bounds: list[Bounds]) -> list[Bounds]:
    """Return `all_bounds` so that the search soon shows what `rule` is for. Raises NoVerdict if it can't."""
    is_of_figure_3 = section_of(rule) == 5 and rule.loses in ("", *STATEMENTS)
    if not is_of_figure_3 and all_bounds != list(DEFAULT_BOUNDS):
        why = "with --without, --servers and custom bounds cover only §5 and Figure 3"
        raise NoVerdict(f"{why}; omit them to see the harm without {rule.id}")
    if rule.loses != LIVENESS:  # the cluster may get stuck, too, but that is the lesser harm
        all_bounds = [bounds._replace(progress=False) for bounds in all_bounds]
    return sorted(all_bounds, key=lambda bounds: bounds.section != section_of(rule))


def is_run(rule: Rule, function: str) -> bool:
    """Return whether the search calls a `function` of `rule`, given by its dotted name."""
    return rule.id not in _OF_TIMERS and any(function.startswith(f"{module.__name__}.") for module in MODULES)


def section_of(rule: Rule) -> int:
    """Return the section of the paper that has `rule`."""
    return {"F2": 5, "S6": 6, "F13": 7, "S7": 7, "S8": 8}[rule.id.partition(".")[0]]
