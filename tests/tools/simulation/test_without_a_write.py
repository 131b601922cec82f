"""A write repairs much, so each seed also checks what must work before the next one (§5.4.2, §8)."""

import math
import re

import pytest
from edited_rules import NO_NO_OP, OUR_TERM, SKIPS_THE_NO_OP, SKIPS_THE_NO_OP_AND_READS, Edit

from raft_threads import NotExecuted, election, replication
from raft_threads.learn.simulation import recovery
from raft_threads.learn.simulation.aimed import Rounds
from raft_threads.learn.simulation.chaos import Chaos
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.server.events.events import EntriesAppended
from raft_threads.server.network.client_messages import OutcomeUnknown
from raft_threads.server.node import Node
from raft_threads.state import Role

pytestmark = pytest.mark.timeout(600)
LEADER_IS_CUT_OFF = r"the cluster was idle, and then n\d, the leader, was cut off"
AFTER_THE_FAULTS = "the faults and the clients have stopped, with no write since"


def results(seeds, servers=3, properties_only=True):
    """Yield short seeds, so that most of their time goes to the checks at the end."""
    return (run(Plan(seed, servers, 0.001, "aimed", properties_only)) for seed in range(seeds))


def first_failure(seeds=30, **plan):
    return next((result for result in results(seeds, **plan) if result.failure is not None), None)


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    """A stuck cluster costs real time until its limit."""
    monkeypatch.setattr(recovery, "RECOVERY", 5.0)
    monkeypatch.setattr(SimulatedCluster, "patience", 5.0)


# A new leader whose whole log is committed appends no no-op


@pytest.fixture
def deposed_leaders_answer(monkeypatch):
    """Let a deposed leader tell its clients that it doesn't know, so that they need not wait for another entry."""
    result_of = Node.result_of

    def wait_only_as_leader(node, proposal, timeout):
        monitor, state = node.monitor, node.monitor.state
        with monitor.lock:
            monitor.wait_until(
                lambda: state.role is not Role.LEADER or state.last_applied >= proposal.index, monitor.now() + timeout
            )
            if state.last_applied < proposal.index:
                raise OutcomeUnknown("this server has been deposed, or the time is up")
        return result_of(node, proposal, timeout)

    monkeypatch.setattr(Node, "result_of", wait_only_as_leader)


def test_a_read_after_an_idle_failover_must_not_wait_for_a_write(deposed_leaders_answer):
    with SKIPS_THE_NO_OP.in_place():
        failed = first_failure()
    assert re.match(f"{LEADER_IS_CUT_OFF}, with no write at the others since: a read is not answered", failed.report)
    assert re.search(r"last error: the read waits for entry \d+, which was not committed", failed.report)
    assert failed.failure == "NoProgress" and not failed.is_departure


def test_the_client_of_a_deposed_leader_must_not_wait_for_another_write():
    with SKIPS_THE_NO_OP_AND_READS.in_place():
        failed = first_failure()
    assert re.match(f"{LEADER_IS_CUT_OFF}, got a write, and returned, .*: the writer has no answer", failed.report)
    assert failed.failure == "NoProgress" and not failed.is_departure


def test_the_safe_form_passes_although_a_deposed_leader_keeps_an_abandoned_entry(deposed_leaders_answer):
    with SKIPS_THE_NO_OP_AND_READS.in_place():
        assert first_failure(seeds=10) is None


def test_without_the_option_that_entry_is_a_departure(deposed_leaders_answer, monkeypatch):
    monkeypatch.setattr(Rounds, "play", lambda rounds, seconds: None)
    with SKIPS_THE_NO_OP_AND_READS.in_place():
        failed = first_failure(properties_only=False)
    assert re.match(r"n\d has not saved and applied all of its log", failed.report) and failed.is_departure


def test_a_leader_may_append_its_no_op_only_when_a_read_needs_it(monkeypatch):
    begin_read = Node._begin_read

    def append_and_begin_read(node, query):
        with node.monitor.lock:
            if node.state.role is Role.LEADER and node.state.log.last_term < node.state.current_term:
                election.append_no_op(node.state)
                node.monitor.react()
        return begin_read(node, query)

    monkeypatch.setattr(Node, "_begin_read", append_and_begin_read)
    with NO_NO_OP.in_place():
        assert first_failure(seeds=10) is None


# Other mistakes that the next write would repair


def test_a_restarted_follower_must_apply_its_log_without_a_new_entry(monkeypatch):
    handle, follow = replication.handle_append_entries, replication.follow_leader_commit

    def note_entries(state, request):
        state.has_got_entries = getattr(state, "has_got_entries", False) or bool(request.entries)
        return handle(state, request)

    def restart_a_follower(rounds, seconds):
        cluster = rounds._cluster
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        cluster.restart(min(set(cluster.servers) - {cluster.find_leader()}))

    monkeypatch.setattr(Rounds, "play", restart_a_follower)
    assert first_failure(seeds=3) is None
    monkeypatch.setattr(replication, "handle_append_entries", note_entries)
    monkeypatch.setattr(
        replication, "follow_leader_commit", lambda state, *commit: state.has_got_entries and follow(state, *commit)
    )
    assert re.match(rf"{AFTER_THE_FAULTS}: not within 5 s: entry \d+ is applied by", first_failure().report)


@pytest.mark.parametrize("wakes_after, is_forgotten", [(None, True), (0.9, False)])
def test_a_thread_that_the_faults_leave_waiting_must_go_on_without_a_write(monkeypatch, wakes_after, is_forgotten):
    stop = Chaos.stop

    def stop_and_leave_a_thread(chaos):
        stop(chaos)
        cluster, scheduler = chaos._cluster, chaos._cluster.scheduler
        task = scheduler.spawn("n1/helper", lambda: scheduler.park("the next entry"), cluster.running["n1"].group)
        if wakes_after is None:
            cluster.stream.reactions.append(
                (lambda e: isinstance(e, EntriesAppended), lambda _: scheduler.unpark(task))
            )
        else:
            scheduler.call_at(scheduler.now_ns + int(wakes_after * 1e9), lambda: scheduler.unpark(task))

    monkeypatch.setattr(Chaos, "stop", stop_and_leave_a_thread)
    failed = first_failure(seeds=5)
    assert "n1/helper waits for the next entry and is not woken" in failed.report if is_forgotten else failed is None


def test_a_leader_that_has_been_idle_must_answer_a_read_without_a_write(monkeypatch):
    submit, read, sleeps_at = Node._submit, Node.read, {}

    def wake_and_submit(node, kind, body):
        sleeps_at[node, node.status().term] = node.monitor.now() + 1
        return submit(node, kind, body)

    def read_unless_asleep(node, query, timeout):
        if node.monitor.now() > sleeps_at.get((node, node.status().term), math.inf):
            raise NotExecuted("the leader sleeps")
        return read(node, query, timeout)

    monkeypatch.setattr(Rounds, "play", lambda rounds, seconds: None)
    monkeypatch.setattr(Node, "_submit", wake_and_submit)
    monkeypatch.setattr(Node, "read", read_unless_asleep)
    report = first_failure().report
    assert re.match("the cluster was idle, with no write since: a read is not answered: .*the leader sleeps", report)


# Figure 8


def let_equal_logs_count_as_committed(monkeypatch):
    """Let a new leader commit its log, and append nothing, if a majority of its voters have the same last entry."""
    equal, vote, lead = {}, election.handle_request_vote, election.become_leader

    def compare_and_vote(state, request):
        last = (state.log.last_term, state.log.last_index)
        equal[state.id, request.candidate_id, request.term] = last == (request.last_log_term, request.last_log_index)
        return vote(state, request)

    def commit_and_lead(state):
        alike = {voter for voter in state.votes if equal.get((voter, state.id, state.current_term))}
        if state.configuration.is_majority({*alike, state.id}):
            state.commit_index = state.log.last_index
        lead(state)

    monkeypatch.setattr(election, "handle_request_vote", compare_and_vote)
    monkeypatch.setattr(election, "become_leader", commit_and_lead)


@pytest.fixture
def only_figure_8(monkeypatch):
    """Leave out the other rounds."""
    play = Rounds.play
    monkeypatch.setattr(Rounds, "play", lambda rounds, seconds: play(rounds, 0))


def test_a_leader_that_takes_equal_logs_for_committed_loses_an_entry(
    only_figure_8, deposed_leaders_answer, monkeypatch
):
    with SKIPS_THE_NO_OP_AND_READS.in_place():
        with monkeypatch.context() as patch:
            let_equal_logs_count_as_committed(patch)
            failed = first_failure(seeds=100, servers=5)
        assert failed.failure == "Leader Completeness" and run(failed.plan).failure is None


def test_a_leader_that_commits_old_entries_by_counting_loses_one(only_figure_8):
    with Edit(*OUR_TERM, "True").in_place():
        failed = first_failure(seeds=100, servers=5)
    assert failed.failure == "Leader Completeness" and "by counting replicas" in failed.report
    assert run(failed.plan).failure is None
