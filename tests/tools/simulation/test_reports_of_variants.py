"""The seeds find a variant's mistakes with writes, disks and next_index, and each report leads to the mistake."""

import random
import re

import pytest
from edited_rules import FLEXIBLE_QUORUMS, MAJORITY, OUR_TERM, SAFE, WRONG, Edit

from raft_threads import NotExecuted, NotLeader, election, replication
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.simulation import stuck_leaders
from raft_threads.learn.simulation.aimed import AIMED_SECONDS, draw_aimed_profile
from raft_threads.learn.simulation.client_history import ClientHistory, NotLinearizable
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Exchange
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.server.network.client_messages import Command, OutcomeUnknown
from raft_threads.server.node import Node

pytestmark = pytest.mark.timeout(900)


def first_failure(seeds=range(200)):
    results = (run(Plan(seed, 5, AIMED_SECONDS, "aimed", properties_only=True)) for seed in seeds)
    return next(result for result in results if result.failure is not None)


# Writes at followers

WITHOUT_OTHER_CLIENTS = [
    seed for seed in range(200) if not draw_aimed_profile(random.Random(f"{seed} profile")).clients
]


def let_followers_forward(monkeypatch, times, error):
    """Let a follower pass a write on to its leader so many `times`, and then raise `error`."""
    propose = Node.propose

    def forward(node, command, timeout):
        try:
            return propose(node, command, timeout)
        except NotLeader as rejection:
            for _ in range(times if rejection.leader_id else 0):
                network = node.monitor.transport._network
                Exchange(network, "follower", rejection.leader_id, Command(command, timeout)).wait(SECOND // 10)
            raise error from None

    monkeypatch.setattr(Node, "propose", forward)


def test_a_follower_that_forwards_a_write_twice_fails_and_one_that_forwards_it_once_passes(monkeypatch):
    with monkeypatch.context() as patch:
        let_followers_forward(patch, 2, OutcomeUnknown("forwarded"))
        failed = first_failure(WITHOUT_OTHER_CLIENTS[:20])
    let_followers_forward(monkeypatch, 1, OutcomeUnknown("forwarded"))
    assert failed.failure == "NotLinearizable" and run(failed.plan).failure is None


def test_a_write_that_is_rejected_and_yet_executed_is_named_with_the_server_that_rejected_it(monkeypatch):
    let_followers_forward(monkeypatch, 1, NotExecuted("ask the leader"))
    report = first_failure().report
    rejected = r"""-\d+'s \w+ "[\d.]+ " on key "\w" was reported as not executed at \S+ s, rejected by n\d \(follower"""
    assert re.search(rejected + r'.*: "ask the leader"\n  But n\d executed it at \S+ s, as entry \d+', report), report
    assert "Nothing could have set" not in report


def test_a_rejected_delete_is_named_beside_the_answers_that_it_would_explain(cluster):
    def delete_and_deny_it():
        client.delete("x")
        raise NotExecuted("no")

    cluster.elect("n1")
    client, history = cluster.client(), ClientHistory(cluster)
    history.record("put", "x", "1", lambda: client.put("x", "1"))
    history.record("delete", "x", None, delete_and_deny_it)
    history.record("get", "x", None, lambda: client.get("x"))
    with pytest.raises(NotLinearizable, match='delete of key "x" was reported as not executed at .*, rejected by n1'):
        history.check()


# Lost entries

COUNTS_ITSELF_EARLY = Edit(*MAJORITY, MAJORITY[1].replace("state.match_index", "{**state.match_index, state.id: 1e9}"))


def test_a_leader_that_counts_its_copy_before_it_is_on_disk_is_found_and_the_report_shows_that_copy():
    with COUNTS_ITSELF_EARLY.in_place():
        report = first_failure().report
    commit = r"first committed by (n\d), at \S+ s. It was then on disk at n\d and n\d, and only in memory at \1\."
    assert re.search(commit, report), report
    assert re.search(r"concerns this entry, at \S+ s:\n   Persistence: n\d has counted itself as storing", report)


@pytest.mark.soak
def test_the_mistake_of_figure_8_is_found():
    with Edit(*OUR_TERM, "True").in_place():
        assert "by counting replicas" in first_failure().report


def test_the_report_of_a_variant_names_the_last_departure_about_the_lost_entry_and_not_the_first_of_all():
    with FLEXIBLE_QUORUMS["two of five commit"].in_place():
        report = first_failure().report
    entry = re.search(r"without entry (\d+ of term \d+)", report)[1]
    assert re.search(rf"Entry {entry} was first committed by n\d, at \S+ s. It was then on disk at n\d", report)
    assert re.search(rf"concerns this entry, .*\n   Commitment: n\d commits entry {entry}, which only", report), report
    assert "first departed" not in report


def let_voters_hand_over_their_logs(monkeypatch, compares_with_its_request):
    """Let a voter with a better log vote anyway. The candidate adopts that log, if it is better than its own."""
    logs, is_up_to_date = {}, election.is_at_least_as_up_to_date
    vote, count = election.handle_request_vote, election.handle_request_vote_reply

    def vote_and_hand_over(state, request):
        logs.setdefault((state.id, request), state.log.all_entries())
        return vote(state, request)

    def adopt_and_count(state, peer, request, reply):
        entries = [entry for entry in logs.get((peer, request), ()) if entry.index > state.commit_index]
        ours = request if compares_with_its_request else election.vote_request(state)
        if entries and reply.vote_granted and election.answers_our_candidacy(state, request, reply):
            if (entries[-1].term, entries[-1].index) > (ours.last_log_term, ours.last_log_index):
                replication.delete_conflicting_entries(state.log, entries)
                replication.append_new_entries(state.log, entries)
        count(state, peer, request, reply)

    def has_all_entries_or_no_better_log(log, *last):
        return log.start.last_included_index == 0 or is_up_to_date(log, *last)

    monkeypatch.setattr(election, "is_at_least_as_up_to_date", has_all_entries_or_no_better_log)
    monkeypatch.setattr(election, "handle_request_vote", vote_and_hand_over)
    monkeypatch.setattr(election, "handle_request_vote_reply", adopt_and_count)


def test_a_mistake_that_needs_an_election_among_three_different_logs_is_found(monkeypatch):
    """Fig. 7: the candidate adopts a committed entry, and then an abandoned one in its place."""

    def result_of(seed, is_wrong):
        with monkeypatch.context() as patch:
            let_voters_hand_over_their_logs(patch, compares_with_its_request=is_wrong)
            return run(Plan(seed, 5, AIMED_SECONDS, "aimed", properties_only=True))

    failed = next(result for seed in range(60) if (result := result_of(seed, is_wrong=True)).failure)
    assert failed.failure == "Leader Completeness" and result_of(failed.plan.seed, is_wrong=False).failure is None


# Majorities of the wrong servers


def begin_to_replace_n2_and_n3(cluster):
    cluster.elect("n1")
    cluster.put("x", "1")
    cluster.begin_change("n1", "n4", "n5", via="n1")
    cluster.run_until(lambda: cluster.state("n1").configuration.is_joint, "n1 has appended C_old,new")
    cluster.connect_only("n1", "n2")


@pytest.mark.parametrize(
    "edit, wrong",
    [
        (WRONG["a majority of either configuration elects"], "leads term 2 with votes from only n1 and n2"),
        (WRONG["a majority of C_old alone commits"], "which only n1 and n2 store"),
    ],
)
def test_a_server_that_counts_among_the_old_members_is_told_the_members_that_it_had_to_count(edit, wrong):
    needs = "but it needs a majority of n1, n2 and n3, and a majority of n1, n4 and n5"
    with edit.in_place(), pytest.raises(InvariantViolation, match=f"{wrong}, {needs}"):
        with SimulatedCluster(["n1", "n2", "n3", "n4", "n5"], bootstrap=["n1", "n2", "n3"]) as cluster:
            begin_to_replace_n2_and_n3(cluster)
            cluster.run_for(0.1)
            cluster.elect("n2")


# Exceptions


def test_a_wrong_argument_that_fails_in_a_simulated_part_is_reported_with_the_line_that_passed_it():
    with Edit("server.peer_thread.exchange", "request, timeout)", "request, None)").in_place():
        failed = first_failure(range(1))
    assert failed.failure == "TypeError"
    assert re.search(r"raised at peer_thread.py:\d+ in exchange: .*\n +called from peer_thread.py", failed.report)


def test_a_failed_check_is_not_reported_with_the_line_at_which_the_last_client_waits(monkeypatch):
    propose = Node.propose_in_session

    def propose_without_the_lock(node, *arguments):
        return node.state.role and propose(node, *arguments)

    monkeypatch.setattr(Node, "propose_in_session", propose_without_the_lock)
    failed = first_failure(WITHOUT_OTHER_CLIENTS[:1])
    assert failed.failure == "WithoutTheLock" and "raised at" not in failed.report, failed.report


# Leaders that get nowhere

INDEXES = r"(n\d) has next_index \{.*\} and match_index \{.*\}\."
REJECTION = r"\1 sends (n\d) .*; \2 rejects \(no match at entry \d+\)\. That makes \d+ rejections in a row"
BOUNCES = Edit(
    "replication.index_to_try_next",
    "max(1, min(bypass, prev_log_index))",
    "max(1, log.last_index - (prev_log_index == log.last_index - 1))",
)


def test_a_next_index_that_bounces_fails_long_before_the_time_limit_with_its_indexes_and_its_rejection():
    with BOUNCES.in_place():
        failed = first_failure()
    assert failed.failure == "NoProgress" and "never finds where" in failed.report and failed.virtual_seconds < 20
    assert re.search(rf"{INDEXES}\n +{REJECTION}", failed.report) and ".py:" not in failed.report, failed.report


def test_a_cluster_that_reaches_the_time_limit_gets_the_same_lines_and_no_frame_of_the_simulator(monkeypatch):
    monkeypatch.setattr(stuck_leaders, "MOST_FUTILE_REJECTIONS", None)
    monkeypatch.setattr(SimulatedCluster, "patience", 3.0)
    monkeypatch.setattr("raft_threads.learn.simulation.recovery.RECOVERY", 3.0)
    # After each second rejection, this leader has nothing to send until the next heartbeat.
    slowly = BOUNCES._replace(new="log.last_index + (prev_log_index != log.last_index)")
    with slowly.in_place():
        failed = first_failure()
    assert failed.failure == "NoProgress" and re.search(rf"{INDEXES}\n +{REJECTION}", failed.report), failed.report
    assert "main runs" not in failed.report and __name__ not in failed.report


def test_a_leader_that_goes_back_one_entry_at_a_time_is_not_stuck(monkeypatch):
    monkeypatch.setattr(stuck_leaders, "MOST_FUTILE_REJECTIONS", 3)
    with SAFE["next_index goes back by one"].in_place(), SimulatedCluster() as cluster:
        cluster.stream.observers.append(stuck_leaders.StuckLeaders(cluster))
        cluster.elect("n1")
        cluster.crash("n3")
        cluster.replicate("n1", "n2", new="x=1 " * 10)
        cluster.elect("n2")
        cluster.restart("n3")
        cluster.wait_until_applied_everywhere()
