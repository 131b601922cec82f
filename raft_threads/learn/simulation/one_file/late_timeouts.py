"""Holds threads back between a timeout and its election, so that the timeout is stale when they go on.

That is a `Timer` that fires just as it is cancelled, or a timeout that waits in a queue.
"""

from raft_threads.learn.simulation.one_file import stalls
from raft_threads.learn.simulation.one_file.cluster import Cluster
from raft_threads.learn.simulation.one_file.records import Line
from raft_threads.learn.simulation.policies import MILLISECOND

# A server that has heard from its leader so recently can't have a new timeout yet.
JUST_NOW_NS = 50 * MILLISECOND


def provoke(run: Cluster) -> None:
    """Try both ways in which a timeout gets stale. The seeds take the lines on its way in turn."""
    places = sorted(place for place in run.timeout_places if place)
    for delay in (until_the_leader_is_heard, until_a_candidate_has_won) if places else ():
        delay(run, places[run.seed // 4 % len(places)])
        release(run)
        run.recover()


def until_the_leader_is_heard(run: Cluster, place: tuple[Line, ...]) -> None:
    """Keep the leader's heartbeats away until the followers have timed out, and then let them through."""
    run.partition(*run.servers)
    wait_for_timeouts(run, place)
    healed_ns = run.scheduler.now_ns
    run.partition()

    def is_heard() -> bool:
        return any(each.heard is not None and each.heard[0] >= healed_ns for each in run.running.values())

    run.run_until(is_heard, run.timeout / 2, puts=False)


def until_a_candidate_has_won(run: Cluster, place: tuple[Line, ...]) -> None:
    """Keep a candidate's votes away until it has timed out again, and then let them through."""
    run.partition(*run.servers)

    def candidates() -> list[str]:
        return [name for name in run.servers if run.states.latest[name].role == "candidate"]

    if run.run_until(candidates, 2 * run.timeout, puts=False):
        first = candidates()[0]
        must_try_again(run, first)
        wait_for_timeouts(run, place)
        run.partition()
        run.run_until(lambda: run.states.latest[first].leads(), run.timeout / 2, puts=False)


def must_try_again(run: Cluster, candidate: str) -> None:
    """Fail unless a candidate that gets no votes starts another election. Three servers rarely split the vote."""
    term = run.term(candidate)
    if not run.run_until(lambda: run.term(candidate) > term, run.progress_timeout(), puts=False):
        others = set(run.servers) - {candidate}
        sentence = f"{candidate} gets no votes, but doesn't try again."
        run.fail(stalls.hang(run.running.values(), others, sentence, run.recent()))


def wait_for_timeouts(run: Cluster, place: tuple[Line, ...]) -> None:
    """Set the trap, and wait until it has caught a thread of each server but the leader."""
    run.timeout_trap = place

    def are_all_caught() -> bool:
        caught = {step.thread.process.name for _, step in run.held_timeouts}
        return all(name in caught or run.states.latest[name].leads() for name in run.servers)

    run.run_until(are_all_caught, 2 * run.timeout, puts=False)


def release(run: Cluster) -> None:
    """Let the delayed threads go on. Fail if one starts an election although its server has just heard a leader."""
    held, run.held_timeouts, run.timeout_trap = run.held_timeouts, [], None
    outdated = []
    for since_ns, delay in held:
        run.scheduler.unpark(delay.thread.task)
        process = delay.thread.process
        if process.heard is not None and process.heard[0] > max(since_ns, run.scheduler.now_ns - JUST_NOW_NS):
            outdated.append((delay, process.heard[1], run.term(process.name)))
    run.scheduler.park("the cluster", 3 * MILLISECOND)
    for delay, heard, term in outdated:
        state = vars(delay.thread.process.state)
        if state["current_term"] > term and state["voted_for"] == state["id"]:
            run.fail(stalls.stale_timeout(delay, heard))
