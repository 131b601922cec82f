"""Makes docs/rules.md of the rule book: `python -m raft_threads.learn.rules.write_rules_page > docs/rules.md`."""

import sys
from collections.abc import Iterator
from itertools import groupby

from raft_threads.learn.rules import HEADINGS, RULES, Rule, resolve
from raft_threads.learn.rules.book import threads
from raft_threads.learn.rules.find_code_and_tests import path_of

INTRODUCTION = """\
# The rule book

Here are all {rules} rules of Figures 2 and 13 and of §6 to §8, in our words. `rule` prints one with its reason, code
and tests, `break` runs a cluster without it, and `step` opens a debugger where it decides a test:

```
python3 run_demo.py rule F2.Leaders.4
python3 run_demo.py break F2.Leaders.4
python3 run_demo.py step F2.Leaders.4
```

`F2.Leaders.4` is the fourth bullet for leaders in Fig. 2, and `F2.Leaders.3.1` the first one below the third bullet.
`F13.6` is step 6 of Fig. 13. §6 to §8 have no bullets, so `S6.4` is the fourth rule in the text.

Most rules are small functions over plain state. Those that describe what a thread or a client does, such as sending
heartbeats, are in `raft_threads/server`, and F2.State.4 is a default value in the class `State`.

The last column names what a run without the rule violates: a property of Fig. 3, **Liveness** (the cluster makes no
progress, or deposes a healthy leader), **Linearizability** (no order of the clients' operations explains their results)
or **Persistence** (a server loses its term or vote in a restart, or an acknowledged entry that no later leader has
replaced). If a run violates two, `break` stops at the one that is listed first.
"""
MADE_BY = """
---

This page is generated from [raft_threads/learn/rules](../raft_threads/learn/rules/__init__.py):
`python3 -m raft_threads.learn.rules.write_rules_page > docs/rules.md`
"""


def page() -> str:
    """Return the page."""
    introduction = INTRODUCTION.format(rules=len(RULES))
    return "\n".join([introduction.rstrip(), *sections(), *of_threads(), MADE_BY])


def sections() -> Iterator[str]:
    """Return a heading and a table for each part of the paper."""
    for heading, rules in groupby(RULES.values(), key=lambda rule: HEADINGS[rule.group]):
        yield f"\n## {heading}\n"
        yield "| | the rule | code | violated without it |"
        yield "|---|---|---|---|"
        yield from map(row, rules)


def of_threads() -> Iterator[str]:
    """Return the rules of threads, each with its picture."""
    yield f"\n## {threads.HEADING}\n"
    yield f"[Threads and locks]({threads.CHAPTER}) explains them. `rule`, `break` and `step` work for them too."
    for rule in threads.THREAD_RULES.values():
        yield f"\n**{rule.id}. {rule.says}** {rule.why}\nWithout it: {rule.does}\n"
        yield f"![The threads of a server without {rule.id}](pictures/{rule.id}.svg)"


def row(rule: Rule) -> str:
    """Return a rule's line of the table."""
    function = f"[`{resolve(rule.function).__qualname__}`](../{path_of(rule.function)})"
    violated = ", ".join([rule.loses or "nothing", *rule.also_loses])
    return f"| {rule.id} | {rule.says} | {function} | {violated} |"


if __name__ == "__main__":
    sys.stdout.write(page())
