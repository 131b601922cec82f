"""A learner may put anything into a field of the state. The report of the failed test must survive that."""

import sys
from dataclasses import fields

import pytest
from drawing import leader
from lessons import lessons

from raft_threads.learn.exercises.exercise import PROJECT, exercise_named, read_source
from raft_threads.learn.exercises.rule_or_module.run_tests import run, stages_of
from raft_threads.learn.exercises.rule_or_module.scratch_copy import make_scratch
from raft_threads.state import State


@pytest.mark.parametrize("field", [each.name for each in fields(State)])
def test_a_state_is_described_whatever_a_field_holds(field, request):
    for wrong in (None, 7, "candidate", {"n1"}, ["n1"]):
        n1 = leader(1, 1)
        setattr(n1, field, wrong)
        with pytest.raises(ZeroDivisionError) as failure:
            divmod(1, 0)

        sections = dict(lessons(request.node, failure))

        assert "voted_for" in sections["The servers now"]
        assert f"{field}={wrong!r}" in repr(n1)


@pytest.mark.parametrize(
    ("ours", "theirs", "reason"),
    [
        ("{state.id: True}", "{state.id}", "assert {'n1'} == {'n1': True}"),
        ("role = Role.CANDIDATE", 'role = "candidate"', "assert 'candidate' is <Role.CANDIDATE"),
    ],
)
def test_a_wrong_type_is_shown_beside_the_right_one(ours, theirs, reason, tmp_path):
    exercise = exercise_named("F2.Candidates.1.1")
    make_scratch(exercise, tmp_path)
    (tmp_path / exercise.path).write_text(read_source(PROJECT / exercise.path).replace(ours, theirs), encoding="utf-8")
    _, tests = stages_of(exercise, exercise.functions)[0]

    outcome = run(sys.executable, tmp_path, tests)

    assert reason in "\n".join(outcome.failures.values()), outcome


def test_a_test_of_whole_servers_is_reported_although_its_run_cannot_be_drawn(tmp_path):
    exercise = exercise_named("F2.Candidates.1.1")
    make_scratch(exercise, tmp_path)
    text = read_source(PROJECT / exercise.path).replace("role = Role.CANDIDATE", 'role = "candidate"')
    (tmp_path / exercise.path).write_text(text, encoding="utf-8")

    outcome = run(sys.executable, tmp_path, ["tests/cluster/test_figure_8_on_servers.py"])

    assert outcome.failures, outcome
