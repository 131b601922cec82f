"""A variant of Raft is judged by what it promises, and not by Figure 2 (docs/simulation.md, "Change the algorithm")."""

import re
from contextlib import contextmanager

import pytest
from edited_rules import FLEXIBLE_QUORUMS, MAJORITY, NO_NO_OP, SAFE, WRONG, Edit
from pages import ROOT, Page

from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.simulation import answers
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.recovery import check_read_after_restart
from raft_threads.learn.simulation.run import NotLinearizable, Plan, run
from raft_threads.log import LogEntry
from raft_threads.server.safeguards.impossible_messages import SafetyViolation
from raft_threads.server.storage.interface import StorageError
from raft_threads.state_machine import KeyValueStore
from raft_threads.timing import Timing

pytestmark = pytest.mark.timeout(600)  # a search tries up to 100 seeds
FIVE = ["n1", "n2", "n3", "n4", "n5"]
STATE = re.compile(r"^ +n\d: (?:leader|follower|candidate) in term \d+, .*commit_index \d+$", re.MULTILINE)
MENTION = "only a departure from Figure 2"


@contextmanager
def flexible_quorums(elect):
    election = FLEXIBLE_QUORUMS["four of five elect"]
    with election._replace(new=election.new.replace("4", str(elect))).in_place():
        with FLEXIBLE_QUORUMS["two of five commit"].in_place():
            yield


def first_failure(seeds=100, **plan):
    results = (run(Plan(seed, **{"seconds": 3, "profile": "hostile", **plan})) for seed in range(seeds))
    return next((result for result in results if result.failure is not None), None)


# The page's project


def commands_of_the_page():
    (box,) = (box for _, box in Page(ROOT / "docs/simulation.md").boxes if "explore --servers 5" in box)
    return [line.removeprefix("python3 ") for line in box.splitlines()]


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_the_safe_variant_of_the_page_passes_both_commands(say):
    with flexible_quorums(elect=4):
        assert [say(command).code for command in commands_of_the_page()] == [0, 0]


def test_the_unsafe_variant_of_the_page_violates_leader_completeness_in_both(say):
    with flexible_quorums(elect=3):
        explored = say(commands_of_the_page()[0])
        assert explored.code == 1 and "Leader Completeness is violated." in explored.out
        assert commands_of_the_page()[1].endswith("--properties-only --servers 5 --profile aimed --seeds 0:200 -x")
        failed = first_failure(servers=5, seconds=1.5, profile="aimed", properties_only=True)
        replayed = say("simulate" + failed.plan.command().rpartition(" simulate")[2])
    assert replayed.code == 1 and "failed: Leader Completeness" in replayed.out
    assert len(STATE.findall(replayed.out)) == 2 and MENTION not in replayed.out


@pytest.mark.parametrize("seeds", ["--seeds 0:3", "--seed 0"])
def test_the_safe_variant_fails_only_without_the_option_and_one_line_then_names_it(say, seeds):
    command = f"simulate --servers 5 --profile figure-2 --seconds 3 {seeds}"
    with flexible_quorums(elect=4):
        strict, lenient = say(command), say(f"{command} --properties-only")
    assert (strict.code, lenient.code) == (1, 0)
    assert strict.out.count("--properties-only") == 1 and MENTION in strict.out.splitlines()[-1]


def test_a_violated_property_is_not_called_a_departure(say):
    with WRONG["a voter wants a better log than its own"].in_place():
        said = say("simulate --seed 0 --seconds 0.1")
    assert said.code == 1 and "--properties-only" not in said.out


def test_a_seed_that_fails_with_the_option_but_loses_no_entry_also_names_its_first_departure():
    with WRONG["a denied vote is counted"].in_place():
        results = (run(Plan(seed, 3, 3, "hostile", properties_only=True)) for seed in range(100))
        failed = next(result for result in results if result.failure == "Election Safety")
        strict = run(Plan(failed.plan.seed, 3, 3, "hostile"))
    heading, departure = failed.report.splitlines()[-3:-1]
    assert f"departed from Figure 2 at {strict.virtual_seconds:.6f} s. That may be your deliberate change" in heading
    assert departure.strip() == strict.report.splitlines()[0] and strict.is_departure


def test_a_failure_without_an_earlier_departure_names_none():
    with Edit("election.is_stale", "return term", "return [][0] or term").in_place():
        assert "Figure 2" not in first_failure(properties_only=True).report


def test_the_option_is_not_for_a_one_file_server(say):
    said = say("simulate --seed 0 --properties-only --server mine.py")
    assert said.code == 2 and "--properties-only is for our own servers" in said.err


# Other variants

HARMLESS = {
    "a leader commits only every second entry, and the last one": Edit(
        *MAJORITY, f"(n := {MAJORITY[1]}) - (n % 2 and n < state.log.last_index)"
    ),
    "a candidate accepts entries": SAFE["a candidate accepts entries without giving up its election"],
    "a leader keeps its votes": Edit("election.become_leader", "    state.votes = {}\n", ""),
    "commit_index may fall, as in Figure 2": Edit(
        "replication.follow_leader_commit",
        "max(state.commit_index,",
        "max(state.last_applied, state.log.start.last_included_index,",
    ),
}


@pytest.mark.parametrize("name", HARMLESS)
def test_a_seed_that_a_safe_variant_fails_by_figure_2_passes_by_its_properties(name):
    with HARMLESS[name].in_place():
        failed = first_failure()
        assert failed.is_departure, failed.report
        result = run(Plan(failed.plan.seed, 3, 3, "hostile", properties_only=True))
    assert result.failure is None, result.report


@pytest.mark.parametrize(
    "name, properties",
    [
        ("only the last term counts", {"Leader Completeness"}),
        ("a denied vote is counted", {"Election Safety", "Leader Completeness"}),
        ("the consistency check looks only at the index", {"Log Matching"}),
        ("a leader takes back an entry that a follower rejects", {"Leader Append-Only"}),
        ("a follower commits up to its own last entry", {"State Machine Safety", "Leader Completeness"}),
        ("always delete everything after prev_log_index", {"State Machine Safety", "Leader Completeness"}),
        # While clients keep the cluster busy, the next command or read pushes the one before it through.
        ("a follower commits only with new entries", {"NoProgress"}),
        ("a read waits for a later round", {"NoProgress"}),
    ],
)
def test_an_unsafe_variant_is_failed_by_a_property_with_the_states_that_show_it(name, properties):
    with WRONG[name].in_place():
        failed = first_failure(properties_only=True)
    assert failed.failure in properties and len(STATE.findall(failed.report)) >= 2, failed.report
    assert failed.report.endswith("--properties-only") and not failed.is_departure


@pytest.mark.parametrize("properties_only", [True, False])
def test_a_new_leader_that_answers_no_read_before_the_next_write_fails_with_a_short_report(properties_only):
    with NO_NO_OP.in_place():
        result = run(Plan(0, servers=5, seconds=1, profile="figure-2", properties_only=properties_only))
    assert result.failure == "NoProgress" and "read" in result.report.splitlines()[0]
    assert "waits for a request" not in result.report and "waits until" not in result.report  # idle threads


def test_the_read_after_the_restart_must_see_the_last_write():
    with SimulatedCluster(timing=Timing()) as cluster:
        cluster.put("progress", "not yet")
        with pytest.raises(NotLinearizable, match="a read returns 'not yet'"):
            check_read_after_restart(cluster)


def test_a_rule_that_raises_an_exception_is_named_with_its_line():
    with Edit("election.is_stale", "return term", "return [][0] or term").in_place():
        failed = first_failure(properties_only=True)
    assert failed.failure == "IndexError" and re.search(r"raised at election.py:\d+ in is_stale", failed.report)


def test_a_violation_that_a_server_notices_first_is_named_by_its_property(monkeypatch):
    def notice(state, request):
        raise SafetyViolation("Leader Completeness: n9 would replace our committed entry 1")

    monkeypatch.setattr("raft_threads.server.handlers.refuse_the_impossible", notice)
    failed = first_failure(properties_only=True)
    assert failed.failure == "Leader Completeness" and STATE.search(failed.report)


def test_the_rules_of_locks_still_hold():
    with pytest.raises(Exception, match="without holding its lock"), SimulatedCluster(properties_only=True) as cluster:
        state = cluster.state("n1")
        cluster.scheduler.spawn("n1/careless", lambda: state.current_term, cluster.running["n1"].group)
        cluster.run_for(1)


# Scenarios


def commit_on_two_of_five(cluster):
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    cluster.partition(FIVE[:2], FIVE[2:])
    cluster.put("x", "1", via="n1")


def test_a_cluster_that_departs_from_figure_2_names_the_option():
    with flexible_quorums(elect=4), pytest.raises(InvariantViolation) as raised, SimulatedCluster(FIVE) as cluster:
        commit_on_two_of_five(cluster)
    assert sum("properties_only=True" in note for note in raised.value.__notes__) == 1


def test_with_the_option_it_runs_until_a_property_is_violated():
    with flexible_quorums(elect=3), SimulatedCluster(FIVE, properties_only=True) as cluster:
        commit_on_two_of_five(cluster)
        with pytest.raises(InvariantViolation, match="Leader Completeness: n3 leads term 2 without entry 2"):
            cluster.elect("n3")


def test_an_entry_that_only_a_follower_has_committed_must_survive_too():
    eager = Edit("replication.follow_leader_commit", "min(leader_commit, last_new)", "last_new")
    with eager.in_place(), SimulatedCluster(FIVE, properties_only=True) as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.partition(FIVE[:2], FIVE[2:])
        cluster.replicate("n1", "n2", new="x=1")
        with pytest.raises(InvariantViolation, match="Leader Completeness: n3 leads term 2 without entry 2"):
            cluster.elect("n3")


def test_a_lost_disk_is_failed_only_when_it_does_harm():
    with SimulatedCluster(properties_only=True) as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.isolate("n3")
        cluster.put("x", "1")
        for server in ("n1", "n2"):
            cluster.crash(server)
        cluster.wipe("n2", stays_a_member=True)
        cluster.restart("n2")
        cluster.heal()
        with pytest.raises(InvariantViolation, match="Leader Completeness"):
            cluster.elect("n3")


def test_not_executed_is_certain_once_an_earlier_index_is_committed_in_a_later_term():
    with SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.elect("n2")
        cluster.wait_until_applied_everywhere()
        checked = answers.Answers("n1", cluster.scheduler, cluster.stream)
        assert not checked._doubt_about(LogEntry(5, 1)) and checked._doubt_about(LogEntry(5, 2))


# What docs/your-own.md says that the simulator notices


class Forgetful(KeyValueStore):
    snapshots_are_tested = True  # or the server itself would notice that nothing is left

    def restore(self, records):
        super().restore(list(records)[1:])


class Nondeterministic(KeyValueStore):
    def apply(self, command):
        return str(id(self)).encode()


@pytest.mark.parametrize("machine", [Forgetful, Nondeterministic])
def test_state_machines_that_differ_are_noticed(machine):
    with pytest.raises(InvariantViolation, match="State Machine Safety: the state machines differ"):
        with SimulatedCluster(state_machine=machine) as cluster:
            cluster.elect("n1")
            cluster.client().execute(b'{"op":"put","key":"x","value":"1"}')
            cluster.wait_until_applied_everywhere()
            cluster.take_snapshot("n2")
            cluster.restart("n2")
            cluster.client().delete("x")
            cluster.wait_until_applied_everywhere()


def restart_n2_from_a_snapshot(cluster):
    cluster.elect("n1")
    client = cluster.client()
    client.put("x", "1")
    cluster.wait_until_applied_everywhere()
    cluster.take_snapshot("n2")
    cluster.restart("n2")
    client.put("x", "2")
    cluster.wait_until_applied_everywhere()


def test_a_snapshot_without_sessions_is_explained_by_what_nothing_means_and_who_has_restored_one():
    with Edit("sessions.Sessions.restore", "self._table = table", "self._table = {}").in_place():
        with pytest.raises(InvariantViolation) as raised, SimulatedCluster() as cluster:
            restart_n2_from_a_snapshot(cluster)
    assert re.search('gives nothing on n2, .* "nothing" means that the server has no session', str(raised.value))
    assert str(raised.value).endswith("n2 had restored a snapshot up to entry 3, and n1 had restored no snapshot")


def test_a_restore_that_raises_value_error_ends_the_run_with_the_line_of_a_real_server():
    class Picky(KeyValueStore):
        def restore(self, records):
            raise ValueError(f"{len(records)} is too few")

    line = r"^the snapshot belongs to another state machine: 1 is too few \(says Picky.restore\)"
    with pytest.raises(StorageError, match=line), SimulatedCluster(state_machine=Picky) as cluster:
        restart_n2_from_a_snapshot(cluster)
