"""Questions on what is lost without a rule: the schedules of `run_demo.py break` (Fig. 3)."""

from __future__ import annotations

import random

from raft_threads.cli.hints import hint
from raft_threads.learn.quiz.question import Question, one_of
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.play_schedule import first_loss, run

# What a run without some rule can lose: the properties of Fig. 3, and three others.
LOSSES = sorted({rule.loses for rule in RULES.values() if rule.loses})


def what_is_lost(dice: random.Random, section: str = "") -> Question:
    """Ask what a run without a rule of `section` loses first; each property is as likely."""
    rules = [rule for rule in RULES.values() if rule.loses and f", {section}" in f", {rule.read}"]
    property = dice.choice(sorted({rule.loses for rule in rules}))
    rule = dice.choice([rule for rule in rules if rule.loses == property])
    assert rule.schedule is not None
    outcome = first_loss(rule)
    assert outcome.lost is not None, rule.id
    return Question(
        [
            f"One rule is missing ({rule.read}): {rule.says}",
            f"What happens instead: {rule.does}",
            f"A run: {rule.schedule.story}",
            "Which property is violated first? Three of them are not in Fig. 3: Liveness means that the cluster makes "
            "progress, Linearizability that some order of the clients' operations explains their results, and "
            "Persistence that a server keeps what it has acknowledged.",
        ],
        one_of(LOSSES, outcome.lost.property),
        [
            f"{outcome.lost.property} is violated: {outcome.lost.detail}.",
            f"With the rule, no property is violated: {run(rule.schedule, seed=outcome.seed).ending}",
            f"To see both runs: {hint('break', rule.id)}",
        ],
        [rule.id],
    )
