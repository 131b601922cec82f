"""Random runs find these mistakes, some only after many seeds; what is sound passes all (Fig. 3, §8).

Most mistakes are rules that are left out, as the rule book has it. The others are here. Each search begins at seed 0.
"""

import re
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any

import pytest

from raft_threads import replication, sessions
from raft_threads.learn.exercises.section_5.schedules import an_acknowledgement_arrives_late
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.play_schedule import loss_in, play
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.guard import ForgottenWakeUp
from raft_threads.learn.simulation.run import Plan, run
from raft_threads.learn.simulation.sweep import Summary
from raft_threads.server import disk_thread, monitor, node, waiting_clients
from raft_threads.server.monitor import NEVER
from raft_threads.server.network.client_messages import NotExecuted, NotLeader
from raft_threads.server.storage.durable_files import Directory
from raft_threads.server.waiting_clients import Proposal
from raft_threads.state import Role


def reply_of_an_old_term_is_believed(patch: pytest.MonkeyPatch) -> None:
    """§5.3: a reply is handled without looking at term again."""
    patch.setattr(replication, "answers_our_leadership", lambda state, request, reply: state.role is Role.LEADER)


def snapshot_forgets_the_sessions(patch: pytest.MonkeyPatch) -> None:
    """§8, Diss. §6.3: the table of sessions is part of the state."""

    def capture(self: Any) -> Iterator[bytes]:
        return (record for record in original(self) if record.startswith(b"state "))

    original = sessions.Sessions.capture
    patch.setattr(sessions.Sessions, "capture", capture)


def followers_answer_before_fsync(patch: pytest.MonkeyPatch) -> None:
    """Fig. 2: persistent state is updated on stable storage before responding. Here a thread does it afterwards."""

    def save(self: Any) -> None:
        if self._state.role is not Role.FOLLOWER or not self._state.term_and_vote_are_saved():
            original(self)

    original = disk_thread.Disk.save
    patch.setattr(disk_thread.Disk, "save", save)
    patch.setattr(disk_thread.Disk, "due_at", lambda self: NEVER if self._state.is_saved() else 0.0)
    patch.setattr(disk_thread.Disk, "work", original)


def state_is_read_without_the_lock(patch: pytest.MonkeyPatch) -> None:
    """A server checks whether it is the leader first, and takes the lock then."""

    def submit(self: Any, kind: str, body: bytes) -> Proposal:
        if self.state.role is not Role.LEADER:
            raise NotLeader(self.state.leader_id)
        return original(self, kind, body)

    original = node.Node._submit
    patch.setattr(node.Node, "_submit", submit)


def if_for_while_around_the_wait_for_the_disk(patch: pytest.MonkeyPatch) -> None:
    """A thread that wakes up must check again whether another one was quicker."""

    def enter(self: Any) -> None:
        if self._in_use:
            self.is_free.wait()
        self._in_use = True

    def save(self: Any) -> None:
        if not self._state.is_saved() or self.identity is not self._saved_identity:
            with self:
                self.write()

    patch.setattr(disk_thread.Disk, "__enter__", enter)
    patch.setattr(disk_thread.Disk, "save", save)


def if_for_while_around_the_wait_for_something_to_do(patch: pytest.MonkeyPatch) -> None:
    """What was due when a thread was woken may not be any more: each heartbeat moves the election timeout."""

    def main(self: Any) -> None:
        with self._monitor.lock:
            while not self.ended:
                self.sleeps_until = self.due_at()
                seconds = self.sleeps_until - self._monitor.now()
                if seconds > 0:
                    self.wake.wait(None if seconds == NEVER else seconds)
                self.sleeps_until = 0.0
                if not self.ended:
                    self.work()
                    self._monitor.react()

    patch.setattr(monitor.Worker, "main", main)


def commit_does_not_wake_the_applier(patch: pytest.MonkeyPatch) -> None:
    """A lost notify: the thread that applies entries sleeps on."""

    def react(self: Any, *event: Any, **fields: Any) -> None:
        sleepers = {each: each.sleeps_until for each in self.workers if each.thread_name.endswith("/apply")}
        for sleeper in sleepers:
            sleeper.sleeps_until = 0.0
        try:
            original(self, *event, **fields)
        finally:
            for sleeper, sleeps_until in sleepers.items():
                sleeper.sleeps_until = sleeps_until

    original = monitor.Monitor.react
    patch.setattr(monitor.Monitor, "react", react)


def the_search_for_sleepers_overlooks_the_applier(patch: pytest.MonkeyPatch) -> None:
    """The same, in the function that decides whom to wake. The check must not rely on that function."""
    original = monitor.Monitor.sleepers_with_work
    patch.setattr(
        monitor.Monitor,
        "sleepers_with_work",
        lambda self: [w for w in original(self) if not w.thread_name.endswith("/apply")],
    )


def the_end_of_a_write_wakes_no_thread(patch: pytest.MonkeyPatch) -> None:
    """Another lost notify: the threads that wait for the disk sleep on."""
    patch.setattr(disk_thread.Disk, "__exit__", lambda self, *details: setattr(self, "_in_use", False))


def a_rename_is_not_synced(patch: pytest.MonkeyPatch) -> None:
    """Fig. 2: a file's new name is durable once its directory is synced. Until then a crash may bring the old file."""
    patch.setattr(Directory, "rename", Directory.move)


def a_former_leader_says_that_its_commands_were_not_executed(patch: pytest.MonkeyPatch) -> None:
    """Fig. 8: other servers may have their entries, and a later leader may commit them."""

    def end_waits(waiting: Any, state: Any) -> None:
        for proposal in waiting.proposals.take_range() if state.role is not Role.LEADER else ():
            proposal.fail(NotExecuted("this server no longer leads"))
        original(waiting, state)

    original = monitor.end_futile_waits
    patch.setattr(monitor, "end_futile_waits", end_waits)


def a_removed_leader_lets_its_clients_wait(patch: pytest.MonkeyPatch) -> None:
    """§6: no leader will tell it what became of their commands."""
    patch.setattr(waiting_clients, "is_left_out", lambda state: False)


SOAK = [pytest.mark.soak, pytest.mark.timeout(600)]
# For each mistake, what it may be found by: the first of these that is met ends a run.
FOUND_BY: dict[Any, set[str]] = {
    "F2.State.2": {"Persistence"},
    "F2.RequestVote.2.1": {"One Vote per Term", "Election Safety"},
    "F2.RequestVote.2.2": {"Election Restriction"},
    "F2.AppendEntries.2": {"ValueError", "Log Matching", "Server State", "Commitment"},
    "F2.AppendEntries.5": {"Server State", "Commitment", "State Machine Safety"},
    "F2.Leaders.4": {"Commitment"},
    "S8.8": {"NotLinearizable"},
    snapshot_forgets_the_sessions: {"State Machine Safety"},
    state_is_read_without_the_lock: {"WithoutTheLock"},
    if_for_while_around_the_wait_for_the_disk: {"AssertionError"},
    if_for_while_around_the_wait_for_something_to_do: {"Election Timeout"},
    commit_does_not_wake_the_applier: {"ForgottenWakeUp"},
    the_search_for_sleepers_overlooks_the_applier: {"ForgottenWakeUp"},
    a_former_leader_says_that_its_commands_were_not_executed: {"FalseAnswer"},
    a_rename_is_not_synced: {"StorageError", "Persistence"},
}
# These take longer to find.
RARE: dict[Any, set[str]] = {
    "F2.AppendEntries.4": {"Server State", "Persistence", "Leader Completeness", "IndexError"},
    "S6.1": {"Membership"},
    "S6.4": {"Election Safety", "Commitment"},
    "S6.6": {"Election Safety", "Commitment", "Server State"},
    "S7.1": {"Snapshots", "State Machine Safety"},
    "S8.5": {"NotLinearizable"},
    the_end_of_a_write_wakes_no_thread: {"NoProgress"},  # every seed finds it, but only after a long wait
    a_removed_leader_lets_its_clients_wait: {"FutileWait"},
    followers_answer_before_fsync: {"Persistence"},
}


@pytest.mark.parametrize(
    "mistake, signs, seeds",
    [(mistake, signs, 60) for mistake, signs in FOUND_BY.items()]
    + [pytest.param(mistake, signs, 400, marks=SOAK) for mistake, signs in RARE.items()],
    ids=lambda value: getattr(value, "__name__", value) if not isinstance(value, (set, int)) else "",
)
def test_a_planted_bug_is_found_and_named(mistake: Any, signs: set[str], seeds: int) -> None:
    """The report says which property is lost, when and where, and how to see it again."""
    # A deposed leader's read must come after a write at the new leader, which random times rarely achieve.
    profile, seconds = ("aimed", 1.5) if mistake == "S8.8" else ("hostile", 2 if mistake == "S8.5" else 3)
    with pytest.MonkeyPatch.context() as patch, RULES[mistake].left_out() if mistake in RULES else nullcontext():
        if callable(mistake):
            mistake(patch)
        results = (run(Plan(seed, 3, seconds, profile)) for seed in range(seeds))
        result = next(result for result in results if result.failure is not None)
    assert result.failure in signs, result.report
    assert f"--seed {result.plan.seed} --servers 3 --seconds {seconds} --profile {profile}" in result.report


@pytest.mark.parametrize("how", ["with", "unlocked", "wait"])
def test_a_forgotten_wake_up_names_the_line_that_released_the_lock(how: str) -> None:
    def append_without_react(server: monitor.Monitor) -> None:
        with server.lock:  # with
            replication.append_command(server.state, b"x")
            if how == "unlocked":
                with server.unlocked:  # unlocked
                    pass
            elif how == "wait":
                server.step_ended.wait(1)  # wait

    with pytest.raises(ForgottenWakeUp) as raised, SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.run_for(0.01)
        cluster.begin(lambda: append_without_react(cluster.node("n1").monitor)).result()
    place = str(raised.value).splitlines()[1]
    assert re.match(r" +released at test_the_simulator_finds_planted_bugs.py:\d+ in append_without_react: ", place)
    assert place.endswith(f"# {how}")


def test_a_believed_old_reply_is_found_by_a_schedule_since_seeds_hardly_ever_do(monkeypatch) -> None:
    assert play(an_acknowledgement_arrives_late).error is None
    reply_of_an_old_term_is_believed(monkeypatch)
    outcome = play(an_acknowledgement_arrives_late, checks=False)
    assert loss_in(outcome.error).property == "Leader Completeness"


@pytest.mark.parametrize(
    "profile, servers, seeds",
    [
        pytest.param("hostile", 3, range(1), marks=pytest.mark.repeats),
        ("mixed", 5, range(6, 7)),
        pytest.param("hostile", 3, range(100), marks=SOAK),
        pytest.param("mixed", 5, range(100), marks=SOAK),
    ],
)
def test_sound_servers_pass_every_seed(profile: str, servers: int, seeds: range) -> None:
    """Fig. 3 after every event, progress afterwards, and linearizable answers."""
    summary = Summary()
    for seed in seeds:
        summary.add(run(Plan(seed, servers, 1.0, profile)))
    assert not summary.failures, summary.failures[0].report
    counts = summary.counts
    assert counts["BecameLeader"] > len(seeds) and counts["Crashed"] > 0 and counts["LinksCut"] > 0
