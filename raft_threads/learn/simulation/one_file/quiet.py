"""The quiet case: a bare majority, one command, and then silence.

In the rest of a run, the next command or the reply of a spare server can wake a thread that waits for too much.
"""

from raft_threads.learn.simulation.one_file import stalls
from raft_threads.learn.simulation.one_file.cluster import Cluster
from raft_threads.learn.simulation.one_file.explain import Mistake
from raft_threads.learn.simulation.one_file.records import ServerThread

# A correct server may fail once, because of split votes, or an election while its `put` waits.
ATTEMPTS = 3
# We look at the cluster every 10 ms. With such a disk, we see an entry arrive before it is acknowledged.
SLOW_FSYNC_MS = 25
WHEN = "a bare majority is connected, and no commands arrive"


def commit_one_command(run: Cluster) -> None:
    """Partition a minority off, with the leader in it. The others must elect a leader, and commit a single command."""
    leader_first = sorted(run.servers, key=lambda name: name != run.leader())
    run.partition(*leader_first[: (len(run.servers) - 1) // 2])
    mistakes = []
    for _ in range(ATTEMPTS):
        mistake = _elect_a_leader(run) or _put_once(run)
        if mistake is None:
            return
        mistakes.append(mistake)
    run.fail(mistakes[0])


def _elect_a_leader(run: Cluster) -> Mistake | None:
    """Return why no leader is elected, or why it doesn't last for an election timeout; None if it does."""

    def has_a_leader() -> bool:
        return run.leader() not in run.partitioned and run.states.latest[run.leader()].leads()

    if not run.run_until(has_a_leader, run.progress_timeout(), puts=False):
        return run.hang(f"No server becomes leader while {WHEN}.")
    leader = run.leader()
    term = run.term(leader)
    if run.run_until(lambda: run.term(leader) > term, 1.5 * run.timeout, puts=False):
        sentence = f"No leader lasts while {WHEN}. Does a leader send heartbeats as soon as it is elected, and go on?"
        return Mistake(sentence, stalls.doings(run.running[leader]), ["F2.Leaders.1"])
    return None


def _put_once(run: Cluster) -> Mistake | None:
    """Return why the leader's `put` doesn't return True; None if it does."""
    run.put(run.running[run.leader()])
    put = run.puts[-1]
    demand = "A command must be committed and answered even if no other one follows."
    mistake = _wait_for(run, put, demand)
    if mistake is None and put not in run.successful_puts:
        return Mistake(f"{demand} But on the leader {put.process.name}, `put` returns False.", rules=["F2.Leaders.2"])
    return mistake


def commit_the_first_of_two(run: Cluster) -> None:
    """Partition the leader off between the commits of two commands. The first `put` must not wait for the second."""
    leader = run.running[run.leader()]
    followers = [each for each in run.running.values() if each is not leader]
    term, index = run.term(leader.name), leader.state.log.last_index + 1
    run.fsync_ms.update({each.name: SLOW_FSYNC_MS for each in followers})
    run.put(leader)
    first, command = run.puts[-1], run.last_command
    if not run.run_until(lambda: any(each.state.log.term_at(index) == term for each in followers), 1, puts=False):
        return  # there was an election
    run.put(leader)
    is_committed = run.run_until(lambda: run.states.is_committed(command), run.timeout, puts=False)
    connected = set(run.servers) - run.partitioned
    run.partition(*run.servers)
    if is_committed and max(map(run.term, connected)) == term:
        mistake = _wait_for(run, first, "A committed command must be answered even if a later one is not committed.")
        if mistake is not None:
            run.fail(mistake)


def _wait_for(run: Cluster, put: ServerThread, demand: str) -> Mistake | None:
    """Return the `demand`, and why `put` doesn't return; None if it does."""
    if run.run_until(lambda: put.task.done, run.progress_timeout(), puts=False):
        return None
    stuck = stalls.endless_put(put, run.recent(), run.sources, "does not return")
    return stuck._replace(sentence=f"{demand} But {stuck.sentence}", rules=stuck.rules or ["F2.Leaders.2"])
