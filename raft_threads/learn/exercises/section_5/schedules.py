"""Schedules for typical mistakes that those of the rule book don't show, and a check of the election timer."""

from collections.abc import Sequence

from raft_threads.learn.checks.properties import (
    ELECTION_SAFETY,
    LEADER_COMPLETENESS,
    LIVENESS,
    LOG_MATCHING,
    STATE_MACHINE_SAFETY,
    InvariantViolation,
)
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.book.figure_2_rpcs import hear_an_empty_heartbeat, leave_a_leader_behind
from raft_threads.learn.rules.directed_cluster import DirectedCluster
from raft_threads.learn.rules.rule import Schedule, schedule
from raft_threads.learn.rules.server_names import FIVE
from raft_threads.learn.simulation.timings import PAPER
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.timing import Timing


class TimerRule:
    """An observer that raises if a message restarts the election timer and should not, or should and does not.

    Only for schedules in which no thread is interrupted. A server sets its timer just before it reports the message.
    """

    kinds: EventKinds | None = None

    def __init__(self) -> None:
        self._last: dict[str, Event] = {}
        self._restarted: dict[str, bool] = {}

    def observe(self, event: Event) -> None:
        """Compare the timer with Fig. 2."""
        before = self._last.get(event.server)
        self._last[event.server] = event
        match event:
            case events.MessageReceived():
                was_set = isinstance(before, events.ElectionTimerSet) and before.when == event.when > 0
                self._restarted[event.server] = was_set
                if isinstance(event.message, AppendEntries):
                    leads = event.message.term == event.state.term
                    self._check(
                        event, leads, "hears from its leader" if leads else "hears from a leader of an old term"
                    )
            case events.VoteGranted():
                self._check(event, True, f"votes for {event.candidate}")
            case events.VoteDenied():
                self._check(event, False, f"denies {event.candidate} its vote")

    def _check(self, event: Event, expected: bool, what: str) -> None:
        restarts = self._restarted[event.server]
        if restarts != expected:
            does = "restarts its election timer" if restarts else "does not restart its election timer"
            raise InvariantViolation("Election timeout", f"{event.server} {what}, and {does}")


class Endless:
    """An observer that ends a run in which servers do the same again and again."""

    kinds: EventKinds | None = None

    def __init__(self) -> None:
        self._left = 3000

    def observe(self, event: Event) -> None:
        """Count the event."""
        self._left -= 1
        if not self._left:
            raise InvariantViolation(LIVENESS, "the servers keep sending messages, but make no progress")


@schedule(LIVENESS)
def an_answer_is_lost(cluster: DirectedCluster) -> str:
    """n1 asks n2 for its vote. n2 votes for n1, and its answer is lost. n1 asks again in the same term."""
    cluster.connect_only("n1", "n2")
    cluster.cut_one_way([("n2", "n1")])
    cluster.start_election("n1")
    cluster.connect_only("n1", "n2")
    cluster.run_until(lambda: cluster.leads("n1"), "n1, the only candidate, is elected", 0.3)
    return "n1 was elected."


@schedule(ELECTION_SAFETY)
def a_vote_arrives_late(cluster: DirectedCluster) -> str:
    """n1 asks n2 for its vote in term 1, and starts another election in term 2. Then n2's vote of term 1 arrives."""
    cluster.connect_only("n1", "n2")
    cluster.hold("n2", "n1")
    cluster.start_election("n1", seconds=0.005)
    cluster.hold("n1", "n2", kind=RequestVote)
    cluster.start_election("n1", seconds=0.005)
    cluster.network.release("n2", "n1")
    cluster.run_for(0.01)
    return "n1 did not count it."


@schedule(LIVENESS, timing=PAPER)
def a_candidate_that_cannot_win(cluster: DirectedCluster) -> str:
    """n1 has committed an entry with n2, and crashes. n3 lacks the entry, and asks n2 for its vote every 0.1 s."""
    cluster.hold("n1", "n3", kind=AppendEntries)
    cluster.elect("n1")
    cluster.reach("n1", commit_index=1)
    cluster.crash("n1")
    for _ in range(8):
        if not cluster.leads("n2"):
            cluster.time_out("n3")
            cluster.run_for(0.1)
    cluster.run_until(lambda: cluster.leads("n2"), "n2 is elected", 0.01)
    return "n2 was elected."


@schedule(LIVENESS, servers=FIVE, timing=PAPER)
def an_old_leader_is_still_heard(cluster: DirectedCluster) -> str:
    """n1 leads term 1. It hears no server, but the others hear it. n2 was elected in term 2, and has crashed."""
    cluster.elect("n1")
    cluster.isolate("n1")
    cluster.elect("n2")
    cluster.run_for(0.01)
    cluster.crash("n2")
    cluster.heal()
    cluster.cut_one_way([(other, "n1") for other in FIVE[1:]])
    cluster.run_until(lambda: any(cluster.leads(each) for each in FIVE[2:]), "another leader is elected", 2.0)
    return "Another leader was elected."


@schedule(LIVENESS)
def a_log_is_empty(cluster: DirectedCluster) -> str:
    """n1 and n2 have an entry that n3 lacks. n2 is elected, and looks for the last entry that n3 has: there is none."""
    cluster.connect_only("n1", "n2")
    cluster.elect("n1")
    cluster.reach("n2", last_index=1)
    cluster.heal()
    cluster.hold("n1", "n3")
    cluster.elect("n2")
    cluster.run_until(lambda: cluster.terms_of("n3") == cluster.terms_of("n2"), "n3 has all of n2's entries", 1.0)
    return "n3 got all entries."


@schedule(STATE_MACHINE_SAFETY)
def a_heartbeat_does_not_fit(cluster: DirectedCluster) -> str:
    """n1 has an entry 2 that no other server has. n2 and n3 commit another one. Then n3 leads, and n1 gets an empty
    heartbeat, with prev_log_index 2."""
    leave_a_leader_behind(cluster)
    cluster.reach("n3", last_index=2)
    cluster.start_election("n3")
    cluster.reach("n3", commit_index=2)
    hear_an_empty_heartbeat(cluster, "n3")
    return "n1 rejected it, because its entry 2 is from another term."


@schedule(LOG_MATCHING)
def a_conflicting_entry_is_newer(cluster: DirectedCluster) -> str:
    """Only n1 has an entry 2 of term 1, and only n2 has one of term 2. n3 elects n1 in term 3, so n2 must replace its
    entry with an older one."""
    cluster.begin("n1")
    cluster.isolate("n1")
    cluster.propose(b"older", via="n1")
    cluster.hold("n2", "n1", "n3", kind=AppendEntries)
    cluster.elect("n2")
    cluster.heal()
    cluster.run_until(lambda: not cluster.leads("n1"), "n1 hears of term 2")
    cluster.elect("n1")
    cluster.run_until(lambda: cluster.terms_of("n2") == cluster.terms_of("n1"), "n2's log matches n1's", 1.0)
    return "n2 replaced its entry 2."


@schedule(LEADER_COMPLETENESS)
def a_log_is_shorter(cluster: DirectedCluster) -> str:
    """n1 commits entry 2 with n2, and is partitioned off. n3, which has only entry 1, starts an election."""
    cluster.begin("n1")
    cluster.connect_only("n1", "n2")
    cluster.propose(b"x", via="n1")
    cluster.reach("n1", commit_index=2)
    cluster.connect_only("n2", "n3")
    cluster.start_election("n3", tries=2)
    return "n2 did not vote for n3: its own log is longer."


@schedule(LIVENESS)
def a_shorter_log_is_newer(cluster: DirectedCluster) -> str:
    """n1 has entries 2 and 3 of term 1 that no other server has. n2 has an entry 2 of term 2, and asks n1 for its
    vote."""
    cluster.begin("n1")
    cluster.isolate("n1")
    for command in (b"lost", b"lost too"):
        cluster.propose(command, via="n1")
    cluster.start_election("n2")
    cluster.reach("n2", last_applied=2)
    cluster.crash("n3")
    cluster.crash("n2")
    cluster.start_again("n2")
    cluster.heal()
    cluster.time_out("n2")
    cluster.run_until(lambda: cluster.leads("n2"), "n2 is elected", 0.2)
    return "n1 voted for n2."


@schedule(LEADER_COMPLETENESS, servers=FIVE, timing=Timing(0.400, 3600.0, PAPER.heartbeat_interval))
def an_acknowledgement_arrives_late(cluster: DirectedCluster) -> str:
    """n2 acknowledges entries 2 and 3 of n1, which leads term 1. n3 replaces them on n1 in term 2. n1 leads term 3, and
    sends another entry 3 to n4 alone. Then n2's acknowledgement arrives. n1 is isolated, and n5 runs for election."""
    cluster.hold("n2", "n1", kind=AppendEntriesReply)
    cluster.begin("n1")
    cluster.hold("n1", *FIVE[2:], kind=AppendEntries)  # n1 would wait for a lost request as long as for n2's reply
    for command in (b"replaced", b"replaced, too"):
        cluster.propose(command, via="n1")
    cluster.network.release("n2", "n1", 0)  # so n1 sends both at once
    cluster.reach("n2", last_index=3)
    cluster.hold("n3", "n2", kind=AppendEntries)
    cluster.start_election("n3")
    cluster.run_until(lambda: cluster.terms_of("n1") == [1, 2], "n1 gets n3's entry 2")
    for server in FIVE[2:]:
        cluster.network.release("n1", server)
    cluster.hold("n1", "n2", "n3", "n5", kind=AppendEntries)
    cluster.start_election("n1", seconds=0.3)
    cluster.reach("n4", last_index=3)
    cluster.network.release("n2", "n1")
    cluster.run_for(0.01)
    cluster.partition(["n1", "n4"], ["n2", "n3", "n5"])
    cluster.start_election("n5", tries=2)
    return "n5 was elected. Entry 3 is not lost, as it was not committed."


@schedule(LEADER_COMPLETENESS)
def a_leader_crashes_while_its_disk_writes(cluster: DirectedCluster) -> str:
    """n1 sends entry 2 to n2, which stores it. n1 crashes while its own disk still writes that entry. Then n3 asks n1
    for its vote."""
    cluster.begin("n1")
    cluster.connect_only("n1", "n2")
    cluster.set_sync_time("n1", 1)
    cluster.propose(b"x", via="n1")
    cluster.reach("n2", last_index=2)
    cluster.run_for(0.01)
    cluster.crash("n1", bytes_written=0)
    cluster.set_sync_time("n1", 0)
    cluster.start_again("n1")
    cluster.connect_only("n1", "n3")
    cluster.start_election("n3")
    return "n3 was elected. Entry 2 is not lost, as it was not committed."


def _one_command(cluster: DirectedCluster, majority: Sequence[str]) -> str:
    cluster.connect_only(*majority)
    cluster.start_election("n1")
    cluster.run_until(lambda: cluster.leads("n1"), "n1, which has the votes of a majority, becomes leader", 0.01)
    cluster.propose(b"x", via="n1")
    cluster.run_until(lambda: all(cluster.state(each).last_applied == 2 for each in majority), "all apply the command")
    return "All of them applied it."


@schedule(LIVENESS)
def two_of_three_are_enough(cluster: DirectedCluster) -> str:
    """n3 is partitioned off, and each message arrives once. n1 asks n2 for its vote, and then gets a single command."""
    return _one_command(cluster, FIVE[:2])


@schedule(LIVENESS, servers=FIVE)
def three_of_five_are_enough(cluster: DirectedCluster) -> str:
    """n4 and n5 are partitioned off, and each message arrives once. n1 asks n2 and n3 for their votes, and then gets a
    single command."""
    return _one_command(cluster, FIVE[:3])


# In the other schedules, a repeated reply or a spare server can make up for a mistake.
QUIET = [two_of_three_are_enough, three_of_five_are_enough]
# Those of Fig. 2's rules, and the others above: each once, the shortest stories first.
SCHEDULES = sorted(
    {
        id(each): each
        for each in [*(rule.schedule for rule in RULES.values() if rule.id.startswith("F2.")), *globals().values()]
        if isinstance(each, Schedule) and each not in QUIET
    }.values(),
    key=lambda each: len(each.story),
)
