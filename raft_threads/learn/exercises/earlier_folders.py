"""Opens the exercise folders that earlier releases have made, without changing a learner's files."""

import ast
import re
from collections.abc import Iterable
from pathlib import Path

from raft_threads.learn.exercises.exercise import ExerciseError
from raft_threads.state import State

# The names in a copy's exercise.json, from before the exercises had the ids of their rules.
RULE_OF_EXERCISE = {
    "adopt-newer-term": "F2.AllServers.2",
    "begin-election": "F2.Candidates.1.1",
    "grants-vote": "F2.RequestVote.2",
    "up-to-date": "F2.RequestVote.2.2",
    "become-leader": "F2.State.6",
    "majority": "S6.4",
    "handle-append-entries": "F2.AppendEntries.1",
    "consistency-check": "F2.AppendEntries.2",
    "conflicting-entries": "F2.AppendEntries.3",
    "append-new-entries": "F2.AppendEntries.4",
    "append-entries-request": "F2.Leaders.3",
    "back-up": "F2.Leaders.3.2",
    "commit": "F2.Leaders.4",
    "follow-leader-commit": "F2.AppendEntries.5",
    "apply": "F2.AllServers.1",
}
# Where a copy looks for parts of the State, and where they are.
_FIELDS = {
    "servers": ("configuration", "servers"),
    "read_round": ("reads", "newest"),
    "acknowledged_round": ("reads", "answered"),
    **{name: ("extensions", name) for name in ("pre_votes", "transfer_target", "target_told", "told_to_stand")},
}
# The imports that we wrote into a learner's file, and today's. No line moves, because reports name lines.
_IMPORTS = {
    r"^from raft_threads\.learn\.companion\.own_raft\.figure_2 ": (
        "from raft_threads.learn.exercises.section_5.learner_api "
    ),
    r"^(from raft_threads\.state import .*)SafetyViolation, ": (
        r"from raft_threads.server.safeguards.impossible_messages import SafetyViolation; \1"
    ),
}


def with_todays_imports(text: str) -> str:
    """Return the text of a learner's file with today's place of each name that we imported for them."""
    for then, today in _IMPORTS.items():
        text = re.sub(then, today, text, flags=re.MULTILINE)
    return text


def refuse_joined_at(path: Path, functions: Iterable[ast.FunctionDef]) -> None:
    """Raise ExerciseError if one of a learner's `functions` needs the field that a State had before 0.9.0."""
    for node in (each for function in functions for each in ast.walk(function)):
        if isinstance(node, (ast.Name, ast.Attribute)):
            name = node.id if isinstance(node, ast.Name) else node.attr
            if name in ("joined_at", "ends_before_we_joined"):
                raise ExerciseError(
                    f"{path}, line {node.lineno}: `{name}` is gone, because real servers now reject an id that comes "
                    "back with an empty disk; delete that condition, and keep the rest of your function"
                )


def add_earlier_fields_to_state() -> None:
    """Let a learner's functions find their fields. Only a process that checks an exercise calls this."""
    for earlier, (record, name) in _FIELDS.items():
        setattr(State, earlier, _forwarded(record, name))


def _forwarded(record: str, name: str) -> property:
    """Return a property that is the field `name` of an object's `record`."""
    return property(
        lambda owner: getattr(getattr(owner, record), name),
        lambda owner, value: setattr(getattr(owner, record), name, value),
    )
