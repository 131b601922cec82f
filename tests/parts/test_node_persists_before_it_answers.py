"""Fig. 2: persistent state is updated on stable storage before responding to RPCs. Diss. §10.2: one write for many."""

from pathlib import Path

import pytest
from doubles import NEVER, PATIENCE, Background, Bench, Waits, agree, silent
from drawing import append_entries, entries_of
from processes import wait_until
from raw_sockets import free_addresses
from snapshots import saved_in

from raft_threads import replication
from raft_threads.messages import AppendEntriesReply, Reply, Request, RequestVote, RequestVoteReply
from raft_threads.server.events import events
from raft_threads.server.network.transport import RequestRefused
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.storage.interface import SavedState


@pytest.mark.rule("F2.Candidates.1.2")
def test_a_candidate_saves_its_term_and_vote_before_it_asks_for_votes() -> None:
    """Fig. 2: or it could vote again in that term after a crash."""
    with Bench() as bench:
        bench.begin_write(bench.node.expire_election_timer)
        bench.see(events.BecameCandidate)
        assert bench.transport.sent() == []
        bench.storage.gate.open()
        bench.transport.wait_for(lambda peer, request: isinstance(request, RequestVote))
        assert bench.storage.writes[0] == (1, "n1")


@pytest.mark.rule("F2.State.2")
def test_a_voter_saves_its_vote_before_it_answers() -> None:
    """Fig. 2. The same request may come twice (§5.5): the second answer promises what the first one does."""
    with Bench() as bench:
        answer = bench.begin_write(lambda: bench.transport.deliver("n2", RequestVote(1, "n2", 0, 0)))
        waits = Waits(bench.node.disk.is_free)
        again = Background(lambda: bench.transport.deliver("n2", RequestVote(1, "n2", 0, 0)))
        waits.wait_for(1)
        assert bench.storage.writes == []
        bench.storage.gate.open()
        assert answer.result() == again.result() == RequestVoteReply(1, True)
        assert bench.storage.writes == [(1, "n2")]


@pytest.mark.rule("F2.State.3")
def test_a_follower_saves_entries_before_it_answers_and_the_term_before_the_entries() -> None:
    """Fig. 2: so that no saved entry is of a term beyond the saved one."""
    with Bench() as bench:
        request = append_entries(1, 1, term=1, leader_id="n2")
        answer = bench.begin_write(lambda: bench.transport.deliver("n2", request))
        assert bench.storage.writes == []
        bench.storage.gate.open()
        assert answer.result() == AppendEntriesReply(1, True)
        assert bench.storage.writes == [(1, None), [(1, 1), (2, 1)]]


@pytest.mark.rule("F2.Followers.1")
def test_a_heartbeat_that_changes_nothing_is_answered_without_the_disk() -> None:
    """Fig. 2: nothing to save."""
    with Bench(saved=SavedState(1, None, [])) as bench:
        bench.transport.deliver("n2", append_entries(term=1, leader_id="n2"))
        assert bench.storage.writes == []


def test_the_leader_sends_entries_while_its_own_disk_is_busy_and_counts_itself_only_then() -> None:
    """Diss. §10.2.1."""

    def only_n2_answers(peer: str, request: Request) -> Reply:
        return silent(peer, request) if peer == "n3" else agree(peer, request)

    with Bench(answer=only_n2_answers) as bench:
        bench.lead()
        answer = bench.begin_write(lambda: bench.node.propose(b"x", PATIENCE))
        bench.transport.wait_for(lambda peer, request: peer == "n2" and getattr(request, "prev_log_index", 0) == 2)
        assert bench.node.status().commit_index == 1, "n2 has it; one of three, as the leader's own disk does not"
        bench.storage.gate.open()
        assert answer.result() == b"1"


def test_one_write_saves_all_that_came_together_while_the_disk_was_busy() -> None:
    """Diss. §10.2: group commit. When a write ends, one of the threads that wait writes, and the others wait again."""
    bench = Bench(saved=SavedState(1, None, []))
    disk, log = bench.node.disk, bench.node.state.log
    waits = Waits(disk.is_free)

    def append_and_save() -> None:
        with bench.node.monitor.lock:
            log.append(entries_of(1, first_index=log.last_index + 1)[0])
            disk.save()

    savers = [bench.begin_write(append_and_save)]
    for count in range(1, 5):
        savers.append(Background(append_and_save))
        waits.wait_for(count)
    bench.storage.gate.let_one_through()
    waits.wait_for(4 + 3)
    bench.storage.gate.open()
    for saver in savers:
        saver.result()
    assert (disk.writes, bench.storage.writes) == (2, [[(1, 1)], [(index, 1) for index in range(2, 6)]])


def test_a_refusal_speaks_of_a_newer_term_only_when_that_is_on_disk() -> None:
    """Fig. 2: current_term is persistent; or the server could be back in the older term after it spoke of the newer."""
    with Bench() as bench:
        vote = bench.begin_write(lambda: bench.transport.deliver("n2", RequestVote(1, "n2", 0, 0)))
        newer = Background(lambda: bench.transport.deliver("n3", append_entries(term=2, leader_id="n3")))
        bench.recorder.wait_until(lambda: bench.node.status().term == 2, "the newer term is adopted")
        bench.storage.gate.let_one_through()
        assert bench.recorder.events(events.ReplySent) == []
        bench.storage.gate.open()
        assert (vote.result(), newer.result()) == (RequestVoteReply(2, False), AppendEntriesReply(2, True))
        assert bench.storage.writes == [(1, "n2"), (2, None)]


@pytest.mark.parametrize("newer_term", [2, 3])
def test_a_candidate_that_was_ignored_gets_no_vote_if_the_leader_is_deposed_before_it_replies(newer_term: int) -> None:
    """Fig. 2: a vote restarts the election timer, so none may be granted on the side. The candidate asks again (§6)."""
    with Bench() as bench:
        bench.lead()
        bench.begin_write(lambda: bench.node.submit(b"x"))
        vote = Background(lambda: bench.transport.deliver("n2", RequestVote(3, "n2", 9, 2)))
        bench.see(events.RequestVoteDisregarded)
        bench.transport.answer = lambda peer, request: AppendEntriesReply(newer_term, False)
        bench.see(events.SteppedDown)
        bench.storage.gate.open()
        assert vote.result() == RequestVoteReply(1, False)
        assert bench.storage.writes[-1] == (newer_term, None)


def test_entries_replaced_while_the_disk_was_busy_are_written_again() -> None:
    """§5.3: what the disk got first is not what the log holds."""
    with Bench() as bench:
        request = append_entries(1, 1, term=1, leader_id="n2")
        old = bench.begin_write(lambda: bench.transport.deliver("n2", request))
        new = Background(lambda: bench.transport.deliver("n3", append_entries(1, 2, term=2, leader_id="n3")))
        bench.recorder.wait_until(lambda: bench.node.status().term == 2, "the new leader's entries are in the log")
        bench.storage.gate.open()
        assert (old.result(), new.result()) == (AppendEntriesReply(2, False), AppendEntriesReply(2, True))
        assert bench.storage.writes == [(1, None), [(1, 1), (2, 1)], (2, None), [(1, 1), (2, 2)]]


def test_a_failed_fsync_stops_the_server_for_good_and_says_so() -> None:
    """A retried fsync can report as saved what is lost. So the server answers no request, neither then nor later."""
    with Bench() as bench:
        waits = Waits(bench.node.disk.is_free)
        requests = [bench.begin_write(lambda: bench.transport.deliver("n2", RequestVote(1, "n2", 0, 0)))]
        requests.append(Background(lambda: bench.transport.deliver("n3", RequestVote(1, "n3", 0, 0))))
        waits.wait_for(1)
        bench.storage.fails = True
        bench.storage.gate.open()
        assert "the disk is broken" in str(bench.node.wait_until_stopping())
        assert bench.see(events.Stopped).failure == "the disk is broken"
        bench.storage.fails = False
        requests.append(Background(lambda: bench.transport.deliver("n2", RequestVote(1, "n2", 0, 0))))
        for request in requests:
            with pytest.raises(RequestRefused):
                request.result()
        assert bench.storage.writes == []


def test_a_server_goes_on_with_what_its_disk_holds() -> None:
    """Fig. 2, §5.5: term, vote and log."""
    with Bench(saved=SavedState(4, "n3", entries_of(1, 4))) as bench:
        status = bench.node.status()
        assert (status.term, status.role, status.last_log_index, status.commit_index) == (4, "follower", 2, 0)
        assert bench.transport.deliver("n2", RequestVote(4, "n2", 9, 9)) == RequestVoteReply(4, False)
        assert bench.transport.deliver("n3", RequestVote(4, "n3", 9, 9)) == RequestVoteReply(4, True)


def test_a_follower_saves_its_term_before_a_snapshot_of_that_term_replaces_the_old_one(tmp_path: Path) -> None:
    """§7: a snapshot with a later term than the saved one counts as damaged.

    A handler that finds the disk in use waits for it. Meanwhile the server applies the request's entries, and the
    snapshot thread may get the disk first. Here the test is that handler, and never gets it.
    """
    first = append_entries(1, term=1, leader_id="n2", leader_commit=1)
    second = append_entries(2, term=2, prev=(1, 1), leader_id="n3", leader_commit=2)
    with KeyValueServer("n1", free_addresses("n1", "n2", "n3"), tmp_path, timing=NEVER) as server:
        node = server.node
        with node.monitor.lock:
            replication.handle_append_entries(node.state, first)
            node.monitor.react()
            node.disk.save()
            replication.handle_append_entries(node.state, second)
            node.monitor.react()
        wait_until(lambda: node.status().last_applied == 2, "n1 does not apply the entries")
        assert node.take_snapshot(PATIENCE).last_included_term == 2
    assert saved_in(tmp_path).current_term == 2
