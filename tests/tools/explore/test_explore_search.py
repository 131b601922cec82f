"""`explore` finds the harm of a wrong rule, accuses no safe one, and its shortcuts lose no state (§5, Fig. 3)."""

from functools import cache
from itertools import permutations
from pathlib import Path

import pytest
from edited_rules import ONE_LEADER, RESTARTS, SAFE, WRONG, Edit

from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.explore._model import Bounds, Model
from raft_threads.learn.explore._printing import verdict_of
from raft_threads.learn.explore._search import DEFAULT_BOUNDS, Search
from raft_threads.learn.explore._servers import NAMES
from raft_threads.learn.explore._values import frozen
from raft_threads.learn.explore.replay import _source_of_test
from raft_threads.learn.rules import RULES

NO_LIMIT = 10**9


def search(*all_bounds):
    return Search(Model(), NO_LIMIT).within_each(all_bounds)


def replay(run):
    """Run the test that `--test` writes: on fresh states, and without anything that the search has cached."""
    run_test(_source_of_test(run))


def run_test(source):
    names = {}
    exec(source, names)
    names["test_figure_3_holds_in_this_run"]()


def replay_or_stop(run):
    try:
        replay(run)
    except pytest.skip.Exception as stopped:
        assert "is no longer possible: n" in str(stopped)


def test_our_rules_violate_nothing_within_quick_bounds():
    """`.ci/run` searches within the default bounds."""
    assert search(RESTARTS) is None


def by_size(edit):
    """The large searches run in `.ci/run`."""
    return [pytest.mark.repeats, pytest.mark.timeout(600)] if edit.bounds.terms > 2 else []


@pytest.mark.parametrize("edit", [pytest.param(edit, id=name, marks=by_size(edit)) for name, edit in WRONG.items()])
def test_a_wrong_rule_gets_a_shortest_run_that_replays_on_fresh_states(edit):
    assert edit.bounds in DEFAULT_BOUNDS
    with edit.in_place():
        run = search(edit.bounds)
        assert (verdict_of(run.error)[0], len(run.steps)) == (edit.verdict, edit.steps)
        with pytest.raises(InvariantViolation) as raised:
            replay(run)
    assert str(raised.value) == str(run.error)
    replay_or_stop(run)


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", SAFE)
def test_an_edit_that_is_safe_within_the_default_bounds_is_not_accused(name):
    with SAFE[name].in_place():
        assert search(*DEFAULT_BOUNDS) is None


def test_an_edit_that_the_paper_calls_safe_is_not_accused():
    with SAFE["also commit an old entry that all servers store"].in_place():
        assert search(Bounds(2)) is None


# These need more than the first bounds. The edit of Figure 8 is among WRONG, too.
LATER = {"F2.AppendEntries.2": pytest.mark.repeats, "F2.AppendEntries.4": pytest.mark.repeats}
OF_SAFETY = [
    pytest.param(rule, id=rule.id, marks=LATER.get(rule.id, []))
    for rule in RULES.values()
    if rule.id.startswith("F2.") and rule.loses not in ("", "Liveness", "Linearizability") and rule.id != "F2.Leaders.4"
]


@pytest.mark.parametrize("rule", OF_SAFETY)
def test_without_a_rule_of_figure_2_that_safety_needs_a_run_goes_wrong_and_replays(rule, say):
    assert say("run_demo.py", "explore", "--without", rule.id, "--test", "test_run.py").code == 1
    with rule.left_out(), pytest.raises(InvariantViolation):
        run_test(Path("test_run.py").read_text(encoding="utf-8"))


def test_a_field_that_a_learner_adds_counts_as_state():
    """A voter gives in at the third request. The second one changes nothing but the new field."""
    asked_before = "[state.__dict__.setdefault('asked', []).append(request.candidate_id), len(state.asked)][1] > 2"
    with Edit("election.grants_vote", "    return (", f"    return {asked_before} or (").in_place():
        run = search(Bounds(1))
    assert verdict_of(run.error)[0] == ONE_LEADER


class Recording(Model):
    """Notes each state that the search reaches, in a form that is the same under all names."""

    def __init__(self, symmetry):
        super().__init__(symmetry)
        self.reached = []
        self.key = cache(lambda number, names: hash(frozen(self.numbering.values[number], dict(zip(NAMES, names)))))

    def with_other_names(self, cluster):
        ways = [frozenset(self.key(number, names) for number in cluster) for names in permutations(NAMES)]
        self.reached.append(frozenset(map(hash, ways)))
        return super().with_other_names(cluster)


@pytest.mark.parametrize(
    "bounds",
    [
        Bounds(1, late=True),
        pytest.param(Bounds(1, restarts=True, late=True), marks=pytest.mark.repeats),
        pytest.param(Bounds(2), marks=pytest.mark.repeats),
        pytest.param(
            Bounds(1, commands=1, restarts=True, late=True), marks=[pytest.mark.soak, pytest.mark.timeout(600)]
        ),
    ],
    ids=str,
)
def test_with_and_without_symmetry_the_search_reaches_the_same_states_up_to_names(bounds):
    reduced, whole = Recording(symmetry=True), Recording(symmetry=False)
    for model in (reduced, whole):
        assert Search(model, NO_LIMIT).within(bounds) is None
    assert set(reduced.reached) == set(whole.reached)
    assert len(set(reduced.reached)) == len(reduced.reached) < len(whole.reached) / 4
