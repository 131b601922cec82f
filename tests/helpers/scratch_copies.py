"""Makes the scratch copy of an exercise, and checks it."""

import io
from pathlib import Path
from unittest import mock

import pytest

from raft_threads.learn.exercises.exercise import PROJECT, all_exercises, read_source
from raft_threads.learn.exercises.rule_or_module import run_tests, scratch_copy
from raft_threads.learn.exercises.rule_or_module.run_tests import check, stages_of
from raft_threads.learn.exercises.rule_or_module.scratch_copy import make_scratch

EXERCISES = all_exercises()
# A green check runs up to 2,000 tests, even with only its first stage: it then looks for what the answer leaves out.
# On a busy machine, that takes longer than the usual limit.
WHOLE_CHECK = pytest.mark.timeout(600)
RULE = "F2.RequestVote.2.2"
EMPTY = '    raise NotImplementedError("to be written: is_at_least_as_up_to_date")\n'
RIGHT = """    return (last_log_term, last_log_index) >= last(log)


def last(log):
    return log.last_term, log.last_index
"""


def copy_for(name: str) -> Path:
    """Make a scratch copy where commands run; return the file in which to write.

    It has only the files that `check` reads. On a slow disk, to copy all the others takes longer than the check.
    """
    with mock.patch.object(scratch_copy, "COPIED", [EXERCISES[name].path]):
        make_scratch(EXERCISES[name], Path("copy"))
    return Path("copy") / EXERCISES[name].path


def run_only_stage(number: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let `check` run only this stage, and not the optional tests: they take longer, and never change its verdict."""
    monkeypatch.setattr(run_tests, "stages_of", lambda *written: stages_of(*written)[number - 1 : number])
    monkeypatch.setattr(run_tests, "what_is_left_out", lambda *_: "")


def checked(name: str) -> tuple[bool, str]:
    """Check the scratch copy; return whether all is green, and what is said."""
    out = io.StringIO()
    return check(EXERCISES[name], Path("copy").absolute(), out), out.getvalue()


def checked_with(name: str, ours: str, theirs: str) -> tuple[bool, str]:
    """Check our own answer, with the text `theirs` in place of `ours`."""
    source = read_source(PROJECT / EXERCISES[name].path)
    assert source.count(ours) == 1
    copy_for(name).write_text(source.replace(ours, theirs), encoding="utf-8")
    return checked(name)
