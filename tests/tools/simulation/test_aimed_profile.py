"""`simulate --profile aimed` and `all` find the mistakes of typical course projects, and accuse no safe form."""

import io
import os
import random
import re
import subprocess
import sys
from dataclasses import replace

import pytest
from course_projects import SAFE, VARIANTS, WRONG, edited_files, failures_of, make_copy
from edited_rules import Edit
from pages import ROOT
from processes import command_line, environment
from raw_sockets import free_addresses

from raft_threads import Timing, membership
from raft_threads.learn.rules import RULES
from raft_threads.learn.simulation import chaos
from raft_threads.learn.simulation.aimed import AIMED_SECONDS, DRIFT, draw_aimed_profile
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.primitives import Clock
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.server.network.addresses import format_cluster

LONG = pytest.mark.timeout(1800)


def first_failure(seeds=200, servers=5):
    results = (run(Plan(seed, servers, AIMED_SECONDS, "aimed", properties_only=True)) for seed in range(seeds))
    return next(result for result in results if result.failure is not None)


@pytest.mark.soak
@LONG
@pytest.mark.parametrize("name", WRONG)
def test_each_mistake_fails_within_200_seeds(name, tmp_path):
    make_copy(name, tmp_path)
    assert failures_of(tmp_path, range(200), exit_first=True)[0]


@pytest.mark.soak
@LONG
@pytest.mark.parametrize("name", SAFE)
def test_each_safe_form_passes_1000_seeds(name, tmp_path):
    make_copy(name, tmp_path)
    failures, printed = failures_of(tmp_path, range(1000), properties_only=bool(SAFE[name]))
    assert not failures, printed


def test_the_edits_of_all_variants_still_fit():
    assert len(WRONG) > 20 and all(
        len(edits) > len(SAFE[f"{name.partition(':')[0]}: the safe form"]) for name, edits in WRONG.items()
    )
    for name in VARIANTS:
        for file, text in edited_files(name).items():
            compile(text, file, "exec")


@pytest.mark.timeout(300)
def test_a_lease_that_never_expires_fails_seeds_that_the_safe_form_passes(tmp_path):
    make_copy("lease: it never expires", tmp_path / "wrong")
    make_copy("lease: the safe form", tmp_path / "safe")
    assert set(failures_of(tmp_path / "wrong", range(6), profile="aimed")[0].values()) == {"NotLinearizable"}
    assert not failures_of(tmp_path / "safe", range(6), profile="aimed")[0]


@pytest.mark.timeout(600)
def test_a_cache_of_answers_that_survives_restore_is_found():
    remember = "vars(self).setdefault('cache', {})"
    caches = Edit(
        "state_machine.KeyValueStore.query",
        '_get(self.items.get(require_text(fields["key"])), fields)',
        f"{remember}.setdefault(fields['key'], _get(self.items.get(fields['key']), fields))",
    )
    forgets = Edit(
        "state_machine.KeyValueStore.apply", "    if value is None:", f"    {remember}.clear()\n    if value is None:"
    )
    with caches.in_place(), forgets.in_place():
        failed = first_failure()
        assert failed.failure == "NotLinearizable"
        with Edit(
            "state_machine.KeyValueStore.restore", "self.items =", f"{remember}.clear(); self.items ="
        ).in_place():
            assert run(failed.plan).failure is None


def test_the_seeds_of_all_take_turns_and_the_replay_of_each_names_its_own_profile(say):
    with Edit(
        "server.node.state_from", "saved.current_term,\n", "saved.current_term + (saved.current_term and None),\n"
    ).in_place():
        said = say("simulate --profile all --seeds 0:5")
        replays = re.findall(r"replay: .* (simulate --seed \d --servers 3 --seconds (\S+) --profile (\S+))", said.out)
        assert {replay[1:] for replay in replays} == {("1.5", "aimed"), ("10", "hostile"), ("10", "mixed")}
        alone, by_name = (say(command).out for command in ("simulate --profile all --seed 1", replays[1][0]))
    assert re.findall("fingerprint .*", alone) == re.findall("fingerprint .*", by_name) != []


@pytest.mark.timeout(600)
def test_the_operator_often_adds_and_often_removes_just_one_server(monkeypatch):
    differences, begin = [], membership.begin_change

    def noting(state, new_members, now):
        old, new = set(state.configuration.servers), {member.id for member in new_members}
        differences.append((len(new - old), len(old - new)))
        begin(state, new_members, now)

    monkeypatch.setattr(membership, "begin_change", noting)
    seed = random.SystemRandom().randrange(1_000_000)
    print("seed", seed)
    profile = replace(draw_aimed_profile(random.Random(0)), between_changes=0.01)
    with SimulatedCluster([f"n{number}" for number in range(1, 8)], timing=Timing(), seed=seed) as cluster:
        chaos.Chaos(cluster, profile, random.Random(seed)).start()
        cluster.run_until(lambda: len(differences) >= 150, "150 changes have begun", timeout=600)
    ones = [differences.count(one) / len(differences) for one in ((1, 0), (0, 1))]
    assert min(ones) > 0.12 and 0.4 < sum(ones) < 1


READ_AT_A_FOLLOWER = """
import sys
from raft_threads import Timing, parse_cluster
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.state_machine import get_command, put_command

n1, n2 = (KeyValueServer(name, parse_cluster(sys.argv[1]), name, timing=Timing(999, 999)) for name in ("n1", "n2"))
with n1, n2:
    n1.node.expire_election_timer()
    with n1.node.monitor.lock:
        n1.node.monitor.wait_until(lambda: n1.node.state.commit_index, float("inf"))
    n1.node.propose(put_command("x", "1"), 50)
    print(n2.node.read(get_command("x"), 50))
"""


def test_a_new_rpc_that_passes_the_simulator_works_on_real_sockets_too(tmp_path):
    """ReadIndex names neither a candidate nor a leader as its sender."""
    make_copy("follower reads: the safe form", tmp_path)
    command = [sys.executable, "-c", READ_AT_A_FOLLOWER, format_cluster(free_addresses("n1", "n2"))]
    ended = subprocess.run(command, cwd=tmp_path, env={**os.environ, "PYTHONPATH": ""}, capture_output=True, text=True)
    assert '"value":"1"' in ended.stdout, ended.stderr


def test_the_report_of_a_deposed_leaders_read_names_clients_servers_and_the_write_that_it_misses():
    with RULES["S8.8"].left_out():
        report = first_failure(seeds=10).report
    state = r"(n\d) \(leader in term (\d+), last_applied \d+"
    reader, stale, old_term = re.search(rf"(\w+-\d+) got the last answer from {state}", report).groups()
    writer, fresh, new_term = re.search(
        rf"It misses (\w+-\d+)'s \w+ .* -> ok, acknowledged by {state}", report
    ).groups()
    assert stale != fresh and int(old_term) < int(new_term)
    assert re.search(rf" s +{writer} +at {fresh} ", report) and re.search(rf" s +{reader} +at {stale} +read", report)
    assert "lines " not in report and "process " not in report


def test_an_exception_in_a_servers_own_code_is_reported_with_its_line_and_its_caller():
    with Edit("server.node.state_from", "saved.current_term,\n", "saved.comit_index,\n").in_place():
        report = first_failure(seeds=1).report
    assert re.search(r"raised at node.py:\d+ in state_from: .*\n +called from node.py:\d+ in _load", report), report


def test_a_commit_index_beyond_the_log_is_reported_with_the_thread_that_never_rests(monkeypatch):
    monkeypatch.setattr("raft_threads.learn.simulation.scheduler.MOST_STEPS_AT_ONE_INSTANT", 5000)
    beyond = Edit("server.node.state_from", "commit_index=start.last_included_index", "commit_index=1000")
    with beyond.in_place():
        report = first_failure(seeds=1).report
    assert re.search(r"/apply runs; it has work if there is a committed entry to apply", report), report
    assert "commit_index 1000" in report and "waits until" not in report


def test_the_clients_of_other_profiles_are_named_as_on_the_network():
    wrong = Edit("state_machine.KeyValueStore.query", "self.items.get(", "{}.get(")
    with wrong.in_place(), pytest.MonkeyPatch.context() as patch:
        patch.setattr("raft_threads.learn.simulation.recovery._check_read", lambda *read: None)  # it would come first
        report = run(Plan(0, 3, 1, "hostile")).report
    assert re.search(r"^  client-\d+ got the last answer from n\d \(", report, re.MULTILINE), report


@pytest.mark.parametrize("servers", [1, 2, 3, 4, 7])
def test_our_servers_follow_figure_2_in_a_cluster_of_any_size(servers):
    seed = random.SystemRandom().randrange(1_000_000)
    result = run(Plan(seed, servers, AIMED_SECONDS, "aimed"))
    assert result.failure is None and result.operations > 0, result.report or seed


def test_the_command_that_a_run_names_replays_it_in_another_process(tmp_path, say):
    assert "--seconds 1.5 " in Plan(3, 5, AIMED_SECONDS, "aimed").command()
    trace = io.StringIO()
    run(Plan(3, 5, AIMED_SECONDS, "aimed"), trace)
    command = command_line(*"simulate --profile aimed --servers 5 --seed 3 --trace".split(), str(tmp_path / "trace"))
    subprocess.run(command, env={**environment(), "PYTHONHASHSEED": "1"}, check=True, capture_output=True, cwd=ROOT)
    assert (tmp_path / "trace").read_bytes() == trace.getvalue().encode()
    assert say("diagram trace").code == 0


def test_a_clock_changes_its_rate_without_a_jump(cluster):
    clock = Clock(cluster.scheduler, drift=20)
    cluster.run_for(1)
    clock.change_drift(-20)
    assert clock.monotonic() == pytest.approx(1.02)
    cluster.run_for(1)
    assert clock.monotonic() == pytest.approx(2.0)


def test_the_page_states_the_drift_of_the_seeds():
    most = max(chaos.draw_profile(random.Random(seed)).drift for seed in range(100))
    page = " ".join((ROOT / "docs/simulation.md").read_text(encoding="utf-8").split())
    assert f"up to {DRIFT / 10:g} % fast or slow in `aimed` and `hostile`, and up to {most / 10:g} %" in page
