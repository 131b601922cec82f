"""`explore` finds the harm of a wrong rule, accuses no safe one, and its shortcuts lose no state (Fig. 3)."""

from functools import cache
from itertools import permutations, takewhile
from pathlib import Path

import pytest
from edited_rules import ONE_LEADER, RESTARTS, SAFE, SKIPS_THE_NO_OP, STALE, STUCK, WRONG, Edit, first_with

from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.explore import choices
from raft_threads.learn.explore.bounds import DEFAULT_BOUNDS, QUICK_BOUNDS, Bounds, bounds_with
from raft_threads.learn.explore.outside_state import NoVerdict
from raft_threads.learn.explore.printing import verdict_of
from raft_threads.learn.explore.search import Search
from raft_threads.learn.explore.shortcuts import Renaming
from raft_threads.learn.explore.write_test_file import source_of_test
from raft_threads.learn.rules import RULES
from raft_threads.learn.simulation.watchdog import Calls

NO_LIMIT = 10**9
REPEATS = [pytest.mark.repeats, pytest.mark.timeout(600)]
SOAK = [pytest.mark.soak, pytest.mark.timeout(900)]


def search(*all_bounds):
    return Search(NO_LIMIT).within_each(all_bounds)


def run_test(source):
    """Run a test that `--test` writes: on fresh states, and without anything that the search has cached."""
    names = {}
    exec(source, names)
    (test,) = [function for name, function in names.items() if name.startswith("test_")]
    test()


def run_or_skip(source):
    try:
        run_test(source)
    except pytest.skip.Exception as stopped:
        assert "is no longer possible: n" in str(stopped)


@pytest.mark.parametrize(
    "bounds",
    [RESTARTS, first_with(progress=True), first_with(spares=1), first_with(snapshots=True), first_with(reads=1)],
    ids=str,
)
def test_nothing_goes_wrong_with_our_rules_within_small_bounds(bounds):
    """`.ci/run` searches within the default bounds."""
    assert search(bounds) is None


def test_a_third_term_figure_8_and_progress_in_section_5_come_before_any_later_section():
    """A reader of §5 has not met joint consensus, snapshots or reads."""
    first = list(takewhile(lambda bounds: bounds.section == 5, DEFAULT_BOUNDS))
    assert WRONG["commit an entry of any term"].bounds in first
    assert all(bounds in first for bounds in QUICK_BOUNDS if bounds.section == 5)
    assert all(bounds in first for bounds in DEFAULT_BOUNDS if bounds.section == 5 and bounds.progress)


def by_size(edit):
    if edit.bounds not in QUICK_BOUNDS and edit.bounds.section > 5:
        return SOAK
    return REPEATS if edit.bounds.terms > 2 or edit.steps > 8 else []


@pytest.mark.parametrize("edit", [pytest.param(edit, id=name, marks=by_size(edit)) for name, edit in WRONG.items()])
def test_a_wrong_rule_gets_a_shortest_run_that_replays_on_fresh_states(edit):
    """Once the edit is undone, the run is harmless or impossible."""
    assert edit.bounds in DEFAULT_BOUNDS
    with edit.in_place():
        run = search(edit.bounds)
        assert (verdict_of(run.error)[0], len(run.steps)) == (edit.verdict, edit.steps)
        source = source_of_test(run, Calls())
        with pytest.raises(type(run.error)) as raised:
            run_test(source)
    assert str(raised.value) == str(run.error)
    run_or_skip(source)


@pytest.mark.parametrize("edit", [pytest.param(edit, id=name, marks=SOAK) for name, edit in WRONG.items()])
def test_no_earlier_bounds_find_another_run(edit):
    """So a chapter shows the run that its reader gets."""
    with edit.in_place():
        assert search(*DEFAULT_BOUNDS).bounds == edit.bounds


@pytest.mark.parametrize("name", [pytest.param(name, marks=SOAK) for name in SAFE])
def test_an_edit_that_is_safe_within_the_default_bounds_is_not_accused(name):
    with SAFE[name].in_place():
        assert search(*DEFAULT_BOUNDS) is None


@pytest.mark.parametrize(
    "name, bounds",
    [
        ("also commit an old entry that all servers store", Bounds(2)),
        ("an even number of servers commits on half of them, and elects with more", first_with(servers=4)),
        pytest.param(  # here, two servers split the vote forever if they time out by strict turns
            "an even number of servers commits on half of them, and elects with more",
            first_with(servers=3, spares=1, progress=True),
            marks=REPEATS,
        ),
        ("no no-op", first_with(spares=1, progress=True)),
        ("no no-op", first_with(reads=1, progress=True)),
        ("a leader whose log is committed skips the no-op, and reads without it", first_with(reads=1, progress=True)),
        ("a leader whose log is committed skips the no-op, and reads without it", first_with(spares=1, progress=True)),
        pytest.param(
            "one server at a time, once an entry of the leader's term is committed",
            WRONG["one server at a time"].bounds,
            marks=REPEATS,
        ),
    ],
    ids=str,
)
def test_a_safe_edit_is_not_accused_within_the_bounds_where_it_matters(name, bounds):
    with SAFE[name].in_place():
        assert search(bounds) is None


def is_taken(rule):
    try:
        return bool(choices.rule_to_leave_out(rule.id).loses)
    except NoVerdict:
        return False


# These need more than the first bounds of their sections. The edit of Figure 8 is among WRONG, too.
LATER = dict.fromkeys(["F2.AppendEntries.4", "F2.Leaders.3", "S6.3", "S6.9", "S7.3", "S8.6"], REPEATS)
LATER |= dict.fromkeys(["F2.AppendEntries.2", "F2.Leaders.3.1", "F2.Leaders.3.2", "F2.Leaders.4", "F13.6"], SOAK)
LATER |= dict.fromkeys(["S6.6", "S7.2", "S8.8", "F2.Candidates.3"], SOAK)


@pytest.mark.parametrize(
    "rule", [pytest.param(rule, id=rule.id, marks=LATER.get(rule.id, [])) for rule in RULES.values() if is_taken(rule)]
)
def test_without_any_rule_that_it_takes_a_run_goes_wrong_and_replays(rule, say):
    said = say("run_demo.py", "explore", "--without", rule.id, "--test", "test_run.py")
    assert said.code == 1 and (STUCK in said.out) == (rule.loses == "Liveness")
    assert (STALE in said.out) == rule.id.startswith("S8.") and max(map(len, said.out.splitlines()[1:-2])) <= 80
    with rule.left_out(), pytest.raises(InvariantViolation):
        run_test(Path("test_run.py").read_text(encoding="utf-8"))


def test_a_field_that_a_learner_adds_counts_as_state():
    """A voter gives in at the third request. The second one changes nothing but the new field."""
    asked_before = "[state.__dict__.setdefault('asked', []).append(request.candidate_id), len(state.asked)][1] > 2"
    with Edit("election.grants_vote", "    return (", f"    return {asked_before} or (").in_place():
        run = search(Bounds(1))
    assert verdict_of(run.error)[0] == ONE_LEADER


def reached(bounds, symmetry, monkeypatch):
    """Return each state that the search reaches, in a form that is the same under all names."""
    renamings = [cache(Renaming(dict(zip(bounds.names, names))).key_of) for names in permutations(bounds.names)]
    states = []

    def note(search, model, cluster, count):
        values = (*cluster.servers, cluster.delayed, cluster.history)
        states.append(frozenset(hash(frozenset(map(key_of, values))) for key_of in renamings))

    monkeypatch.setattr(Search, "_count", note)
    assert Search(NO_LIMIT, symmetry).within_each([bounds]) is None
    return states


@pytest.mark.parametrize(
    "bounds",
    [
        Bounds(1, late=True),
        Bounds(1, changes=1, snapshots=True, whole_rpcs=True, steps=7),
        pytest.param(Bounds(1, restarts=True, late=True), marks=REPEATS),
        pytest.param(Bounds(1, servers=4, whole_rpcs=True), marks=REPEATS),
        pytest.param(Bounds(2), marks=SOAK),
        pytest.param(Bounds(1, commands=1, restarts=True, late=True), marks=SOAK),
    ],
    ids=str,
)
def test_with_and_without_symmetry_the_search_reaches_the_same_states_up_to_names(bounds, monkeypatch):
    reduced, whole = reached(bounds, True, monkeypatch), reached(bounds, False, monkeypatch)
    assert set(reduced) == set(whole)
    assert len(set(reduced)) == len(reduced) < len(whole) / 4


def test_with_three_servers_too_a_read_that_waits_for_a_skipped_no_op_is_found_unless_the_read_appends_it():
    all_bounds = [bounds for bounds in bounds_with(3) if bounds.reads and bounds.progress]
    appends = "if state.log.last_term < state.current_term: state.log.append_new(state.current_term, 'noop', b'')"
    with SKIPS_THE_NO_OP.in_place():
        assert verdict_of(search(*all_bounds).error)[0] == STUCK
        with Edit("reads.begin_read", "state.reads.newest += 1", f"state.reads.newest += 1\n    {appends}").in_place():
            assert search(*all_bounds) is None
