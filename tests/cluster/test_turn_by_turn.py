"""Start here. In these tests you are the scheduler: each `cluster.turn` lets one thread of one server do its work.

The servers are real `Node`s, but their threads never start, and an RPC is a plain call. So step into a turn, with `s`
in pdb or F11 in VS Code, and you reach the rules. The tests follow the paper, and then the dissertation.

Each test has a transcript in the folder `transcripts`, with its comments, every message, and what each thread does.
"""

import pytest
from by_hand import ByHand, NothingToDo
from recording import Recorded, is_debugged

from raft_threads import NotLeader
from raft_threads.learn.simulation.debuggers import known_at_every_prompt
from raft_threads.log import REGISTER
from raft_threads.server.options import Options
from raft_threads.state import Role
from raft_threads.state_machine import get_command, increment_command, put_command

X_IS_1, GET_X, ADD_1_TO_X = put_command("x", "1"), get_command("x"), increment_command("x")
OK = b'{"ok":true}'


# §5.2: leader election


def test_an_election(cluster):
    """n1's election timeout elapses. Its own vote and that of n2 are two of three."""
    cluster.wait_for_timeout_of("n1")
    cluster.turn("n1/election-timer")
    assert cluster.state("n1").role is Role.CANDIDATE
    # Each peer has its own thread, so n1 need not wait for a slow one. Here, n1/peer-n3 never gets its turn.
    cluster.turn("n1/peer-n2")
    # A new leader appends a no-op: committing it also commits any entries of earlier leaders (§8).
    assert cluster.state("n1").role is Role.LEADER


def test_a_thread_that_has_nothing_to_do_sleeps(cluster):
    """A follower sends no requests, and starts no election before its timeout. So both threads keep sleeping."""
    with pytest.raises(NothingToDo, match="n1/peer-n2 waits until a request is due"):
        cluster.turn("n1/peer-n2")
    with pytest.raises(NothingToDo, match="waits until the election timeout elapses. That is in 150 ms"):
        cluster.turn("n1/election-timer")


def test_a_split_vote(cluster):
    """All three time out before any RequestVote arrives, and each votes for itself. So term 1 has no leader."""
    # Their timeouts are 150, 200 and 250 ms. But the machine is busy, so no thread runs until all three have elapsed.
    cluster.wait_for_timeout_of("n1", "n2", "n3")
    cluster.turn("n1/election-timer")
    cluster.turn("n2/election-timer")
    cluster.turn("n3/election-timer")
    cluster.turn("n1/peer-n2")
    cluster.turn("n1/peer-n3")
    assert cluster.state("n1").votes == {"n1": True, "n2": False, "n3": False}

    # n2 and n3 would get the same answers, so it takes a new election.
    # Each candidate waits for a random timeout, so another split vote is unlikely (§5.2). n1's is the shortest.
    cluster.wait_for_timeout_of("n1")
    cluster.turn("n1/election-timer")
    cluster.turn("n1/peer-n2")
    assert (cluster.state("n1").role, cluster.state("n1").current_term) == (Role.LEADER, 2)


def test_a_vote_that_arrives_after_the_term_has_changed_does_not_count(cluster):
    """While n1/peer-n2 waits for the reply, n1's lock is free. So n1's timer can start the next election."""

    def n1_times_out_again():
        # The reply is still in flight.
        cluster.wait_for_timeout_of("n1")
        cluster.turn("n1/election-timer")

    cluster.wait_for_timeout_of("n1")
    cluster.turn("n1/election-timer")
    cluster.before_next_reply = n1_times_out_again
    cluster.turn("n1/peer-n2")
    # The vote was for term 1. In term 2, n2 is free to vote for another candidate, so n1 must not count it.
    assert (cluster.state("n2").voted_for, cluster.state("n2").current_term) == ("n1", 1)
    assert (cluster.state("n1").role, cluster.state("n1").current_term) == (Role.CANDIDATE, 2)


# §5.3: log replication. `n1_leads` begins each test with n1 as leader, and its no-op as entry 1 of all logs.


@pytest.mark.usefixtures("n1_leads")
def test_a_write(cluster):
    """The leader appends the command, saves it, and sends it to n2. Then it is committed, and the leader applies it."""
    n1 = cluster.node("n1")
    proposal = n1.submit(X_IS_1)
    cluster.turn("n1/disk")
    cluster.turn("n1/peer-n2")
    assert n1.state.commit_index == 2
    cluster.turn("n1/apply")
    assert n1.result_of(proposal, timeout=0) == OK


@pytest.mark.usefixtures("n1_leads")
def test_a_follower_learns_of_a_commit_from_the_next_heartbeat(cluster):
    """n2 has the entry, but can't know that it is committed, so it must not apply it yet."""
    cluster.node("n1").submit(X_IS_1)
    cluster.turn("n1/disk")
    cluster.turn("n1/peer-n2")
    assert (cluster.state("n1").commit_index, cluster.state("n2").commit_index) == (2, 1)

    # n1 has no new entry to send, so n2 has to wait for a heartbeat.
    cluster.now += 0.050
    cluster.turn("n1/peer-n2")
    cluster.turn("n2/apply")
    assert cluster.state("n2").last_applied == 2


@pytest.mark.usefixtures("n1_leads")
def test_a_leader_sends_an_entry_before_its_own_disk_has_it(cluster):
    """The leader counts itself only after saving the entry (Diss. §10.2.1). Two followers are a majority without it."""
    n1 = cluster.node("n1")
    n1.submit(X_IS_1)
    cluster.turn("n1/peer-n2")
    # n1/disk has had no turn, so entry 2 is on only one disk of three.
    assert n1.state.commit_index == 1
    cluster.turn("n1/peer-n3")
    assert (n1.state.commit_index, n1.state.log.saved_index) == (2, 1)


@pytest.mark.usefixtures("n1_leads")
def test_a_new_leader_repairs_a_log(cluster):
    """Only n1 has x=1. n2 is elected, and n3 after it. n3 finds where the logs match, and n1 deletes its entry."""
    cluster.node("n1").submit(X_IS_1)
    cluster.turn("n1/disk")
    # n1 is slow, and sends nothing. The others elect n2, which puts its own entry at index 2.
    elect(cluster, "n2", voter="n3")
    cluster.turn("n2/peer-n3")
    # Then n2 is slow, too.
    elect(cluster, "n3", voter="n2")
    assert (cluster.terms_of("n1"), cluster.terms_of("n3")) == ([1, 1], [1, 2, 3])

    # n1's entry 2 conflicts with n3's. A rejection names the follower's term there, and where that term begins (§5.3).
    cluster.turn("n3/peer-n1")
    # n3 has entry 1 of that term, too, so it need not go back further than to entry 2.
    assert cluster.state("n3").next_index["n1"] <= 2, "the consistency check has failed at entry 2"
    cluster.turn("n3/peer-n1")
    # n3/disk has had no turn, so n3 doesn't count itself for entry 3, which is not committed yet.
    assert cluster.terms_of("n1") == [1, 2, 3]


# §5.4: safety


@pytest.mark.usefixtures("n1_leads")
def test_a_server_that_lacks_a_committed_entry_is_not_elected(cluster):
    """x=1 is committed on n1 and n2. Then n1 is disconnected, and n3 needs the vote of n2, whose log is longer."""
    cluster.node("n1").submit(X_IS_1)
    cluster.turn("n1/disk")
    cluster.turn("n1/peer-n2")

    # n1 is disconnected. If n3 became the leader, it would overwrite x=1.
    # n2's timeout elapses before n3's, but n2/election-timer is slow to notice.
    cluster.disconnected = {"n1"}
    cluster.wait_for_timeout_of("n3")
    cluster.turn("n3/election-timer")
    cluster.turn("n3/peer-n2")
    assert cluster.state("n3").votes == {"n3": True, "n2": False}


# §5.5: crashes


@pytest.mark.usefixtures("n1_leads")
def test_a_crash(cluster):
    """n2 restarts with the term, the vote and the entries that it has saved. The leader tells it what is committed."""
    cluster.node("n1").submit(X_IS_1)
    cluster.turn("n1/disk")
    cluster.turn("n1/peer-n2")

    # n2 crashes. commit_index and last_applied are volatile, so they start at 0, and n2 must apply its log again.
    cluster.restart("n2")
    n2 = cluster.state("n2")
    assert (n2.current_term, n2.voted_for, n2.log.last_index, n2.commit_index) == (1, "n1", 2, 0)

    cluster.now += 0.050
    cluster.turn("n1/peer-n2")
    cluster.turn("n2/apply")
    assert n2.last_applied == 2


# §6: membership changes


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_leads")
def test_joint_consensus(cluster):
    """C_old is n1 n2 n3, and C_new is n2 n3 n4. n4 catches up, and then C_old,new needs a majority of each."""
    n1 = cluster.state("n1")
    cluster.start_new("n4")
    cluster.change_members("n1", ["n2", "n3", "n4"])
    # n4's log is empty, so it rejects the first request (§5.3). We add conflict_index: the first index that it lacks.
    cluster.turn("n1/peer-n4")
    cluster.turn("n1/peer-n4")
    assert n1.configuration.is_joint

    cluster.turn("n1/disk")
    cluster.turn("n1/peer-n2")
    # n1 and n2 are a majority of C_old. But of C_new, only n2 has entry 2, so it is not committed yet.
    assert n1.commit_index == 1
    cluster.turn("n1/peer-n4")
    # n2 and n4 are a majority of C_new. Now C_old can't decide alone any more, so it was safe to append C_new.
    # n1 is not in C_new, so it will step down once that entry is committed.
    assert n1.commit_index == 2
    assert n1.configuration.servers == ("n2", "n3", "n4")


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_is_halfway_through_a_change")
def test_a_leader_crashes_during_joint_consensus(cluster):
    """C_old is n1 n2 n3, and C_new is n2 n3 n4. n1 crashes before C_old,new is committed. n2 completes the change."""
    n2 = cluster.state("n2")
    # n1 has sent entry 2 to n2 and n4, but has not saved it yet.
    cluster.crash("n1")
    cluster.wait_for_timeout_of("n2")
    cluster.turn("n2/election-timer")
    cluster.turn("n2/peer-n4")
    # n2 and n4 are a majority of C_new. But n2's log has C_old,new, so it also needs a majority of C_old.
    assert n2.role is Role.CANDIDATE
    cluster.turn("n2/peer-n3")
    assert n2.role is Role.LEADER

    # Entry 2 is from an earlier term, so it is committed only together with the no-op (§5.4.2).
    cluster.turn("n2/disk")
    cluster.turn("n2/peer-n3")
    cluster.turn("n2/peer-n3")
    assert (n2.commit_index, n2.configuration.is_joint) == (3, False)

    # From now on, only C_new counts: n2 and n4 are enough, although they are not a majority of C_old.
    cluster.turn("n2/disk")
    cluster.turn("n2/peer-n4")
    assert (n2.commit_index, n2.configuration.servers) == (4, ("n2", "n3", "n4"))


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_has_appended_a_c_new_without_itself")
def test_a_leader_that_is_not_in_c_new_steps_down(cluster):
    """C_new is n2 n3 n4. n1 leads until that entry is committed, but it doesn't count itself."""
    n1 = cluster.state("n1")
    cluster.turn("n1/peer-n2")
    # n1 and n2 store entry 3. But n1 is not in C_new, so that is only one server of three.
    assert (n1.commit_index, n1.role) == (2, Role.LEADER)
    cluster.turn("n1/peer-n4")
    # n2 and n4 are a majority of C_new. They can now elect a leader without n1.
    assert (n1.commit_index, n1.role) == (3, Role.FOLLOWER)


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n3_was_removed_and_gets_no_heartbeats")
def test_a_removed_server_is_ignored(cluster):
    """C_new is n1 n2. n3 never got that entry, and hears from no leader. So it runs for election."""
    cluster.turn("n3/election-timer")
    # Term 2 would depose n1 (§5.1). But n2 has just heard from n1, so it neither votes nor adopts that term.
    cluster.turn("n3/peer-n2")
    # A leader does the same, as long as a majority answers it.
    cluster.turn("n3/peer-n1")
    assert [cluster.state(server).current_term for server in ("n1", "n2", "n3")] == [1, 1, 2]
    assert cluster.state("n1").role is Role.LEADER


# §7: log compaction


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_has_applied_a_write_that_n3_lacks")
def test_install_snapshot(cluster):
    """n3 lacks x=1, and n1 discards that entry when it takes a snapshot. So n1 sends n3 the snapshot instead."""
    cluster.ask_for_snapshot("n1")
    # Only n1/apply changes the state machine, so that thread captures the state. Another one does the slow write.
    cluster.turn("n1/apply")
    cluster.turn("n1/snapshot")
    assert cluster.log_of("n1") == []

    # next_index[n3] is 2, and entry 2 is no longer in n1's log: [===] is in the snapshot. It fits into one chunk.
    cluster.turn("n1/peer-n3")
    # Fig. 13's reply has only a term. n3's state machine still lacks x=1, so n3/apply loads the snapshot.
    cluster.turn("n3/apply")
    assert (cluster.state("n3").last_applied, cluster.state("n1").match_index["n3"]) == (2, 2)


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_has_compacted_an_entry_that_n3_seems_to_lack")
def test_a_snapshot_comes_in_chunks_and_later_entries_are_retained(cluster):
    """n3 has entries 2 and 3, but its reply was lost. So n1 sends it a snapshot up to entry 2, in three chunks."""
    # Each reply says how many bytes n3 has, and the next chunk begins there.
    cluster.turn("n1/peer-n3")
    cluster.turn("n1/peer-n3")
    assert cluster.state("n3").incoming.bytes_stored == 160
    # n3's entry 2 has the same term as the snapshot's last entry, so n3 retains what follows it (Fig. 13, rule 6).
    cluster.turn("n1/peer-n3")
    # n3 has acknowledged entry 3, and can't know that the reply was lost. n1 might have committed that entry.
    assert [entry.index for entry in cluster.log_of("n3")] == [3]


# §8: clients


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n1_leads")
def test_a_follower_redirects_a_client(cluster):
    """A client doesn't know the leader, and tries n2. n2 knows it from n1's AppendEntries, which carry leader_id."""
    with pytest.raises(NotLeader) as rejection:
        cluster.node("n2").submit(X_IS_1)
    assert rejection.value.leader_id == "n1"
    # n2 has appended nothing, so the client can safely send the command again.
    cluster.node("n1").submit(X_IS_1)
    assert (cluster.terms_of("n1"), cluster.terms_of("n2")) == ([1, 1], [1])


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n2_leads_after_the_reply_to_a_command_was_lost")
def test_a_command_that_is_sent_again_is_executed_once(cluster):
    """n1 executed command #1, but crashed before its reply arrived. The client sends #1 again, to the new leader n2."""
    # The session's id is 2, the index of the entry that opened it. n2 appends the command like any other.
    retry = cluster.submit_in_session("n2", session=2, number=1, command=ADD_1_TO_X)
    cluster.turn("n2/disk")
    cluster.turn("n2/peer-n3")
    # n2 has applied entry 3, so its session remembers the reply to #1. Entry 5 gets that reply, and x stays 1.
    cluster.turn("n2/apply")
    assert cluster.node("n2").result_of(retry, timeout=0) == b'{"ok":true,"value":"1"}'
    assert cluster.node("n2").state_machine.items == {"x": "1"}


@pytest.mark.after_section_5
@pytest.mark.usefixtures("n2_leads_but_does_not_know_that_a_write_is_committed")
def test_a_new_leader_holds_a_read_back_until_its_no_op_is_committed(cluster):
    """n1 told a client that x is 1, and crashed. n2 has that entry, but its commit_index is still 1."""
    # commit_index is from an earlier term, so it may be too low. The read waits for entry 3, the no-op.
    read = cluster.node("n2")._begin_read(GET_X)
    # n3 lacks entry 2, and rejects the request. But it accepts term 2, and that confirms that n2 leads.
    cluster.turn("n2/peer-n3")
    # If n2 answered now, it would say that x has no value.
    with pytest.raises(NothingToDo):
        cluster.turn("n2/apply")

    # Committing the no-op also commits entry 2. n2 applies both entries, and then answers.
    cluster.turn("n2/peer-n3")
    cluster.turn("n2/apply")
    cluster.turn("n2/apply")
    assert read.wait(timeout=0) == b'{"ok":true,"value":"1"}'


@pytest.mark.usefixtures("n1_leads")
def test_a_read(cluster):
    """The leader answers only after a majority has answered a heartbeat, because it may have been deposed."""
    # A client reads the key x, which has no value. n1/apply must not answer yet.
    read = cluster.node("n1")._begin_read(GET_X)
    with pytest.raises(NothingToDo):
        cluster.turn("n1/apply")
    # n1 and n2 are a majority. If n2 is still in term 1, no newer leader was elected before the read arrived.
    cluster.turn("n1/peer-n2")
    cluster.turn("n1/apply")
    assert read.wait(timeout=0) == b'{"ok":true,"value":null}'


@pytest.mark.usefixtures("n2_has_been_elected_without_n1")
def test_a_deposed_leader_learns_of_it_before_it_answers_a_read(cluster):
    """n1 doesn't know that n2 leads term 2. The reply to its heartbeat tells it."""
    # If n1 answered at once, it would miss any write that n2 has committed in the meantime.
    read = cluster.node("n1")._begin_read(GET_X)
    cluster.turn("n1/peer-n3")
    with pytest.raises(NotLeader):
        read.wait(timeout=0)


# The dissertation: Pre-Vote, check-quorum and leadership transfer


@pytest.mark.beyond_the_paper
@pytest.mark.usefixtures("n3_uses_pre_vote_and_has_missed_the_heartbeats")
def test_a_server_that_returns_gets_no_pre_votes(cluster):
    """n3 was disconnected, and its timeout elapses just as it returns. It asks first, so n1 remains the leader."""
    # n3 stays a follower in term 1. Its PreVote only asks about term 2.
    cluster.turn("n3/election-timer")
    # n3's log is up-to-date. But n2 heard from n1 20 ms ago, so it says no.
    cluster.turn("n3/peer-n2")
    # A leader says no, too, as long as a majority answers it.
    cluster.turn("n3/peer-n1")
    assert cluster.state("n3").extensions.pre_votes == {"n3": True, "n2": False, "n1": False}

    # No term has changed, so n3 accepts the next heartbeat, and its reply deposes no leader.
    cluster.turn("n1/peer-n3")
    assert [cluster.state(server).current_term for server in ("n1", "n2", "n3")] == [1, 1, 1]
    assert (cluster.state("n1").role, cluster.state("n3").leader_id) == (Role.LEADER, "n1")


@pytest.mark.beyond_the_paper
@pytest.mark.usefixtures("with_check_quorum", "n1_leads")
def test_a_leader_that_hears_from_no_majority_steps_down(cluster):
    """n1 is disconnected, so no newer term reaches it. With check-quorum, it notices that no follower answers."""
    n1 = cluster.state("n1")
    cluster.disconnected = {"n1"}
    cluster.now += 0.050
    cluster.turn("n1/peer-n2")
    cluster.turn("n1/peer-n3")
    # One heartbeat may be lost by chance, so n1 waits for the longest election timeout, 300 ms.
    with pytest.raises(NothingToDo, match="That is in 250 ms"):
        cluster.turn("n1/step-down")

    cluster.now += 0.260
    cluster.turn("n1/step-down")
    # n1 is still in term 1. It now rejects clients, so they try another server instead of waiting.
    assert (n1.role, n1.current_term, n1.leader_id) == (Role.FOLLOWER, 1, None)


@pytest.mark.beyond_the_paper
@pytest.mark.usefixtures("n3_lacks_two_entries_and_gets_one_at_a_time")
def test_a_transfer_waits_until_the_successor_has_the_whole_log(cluster):
    """n1 hands over to n3, which lacks entries 2 and 3. With that log, n3 would get no vote from n1 or n2."""
    n1 = cluster.state("n1")
    cluster.begin_transfer("n1", "n3")
    # n1 accepts no more commands, or n3 might never catch up. Here, each request carries only one entry.
    cluster.turn("n1/peer-n3")
    assert (n1.match_index["n3"], n1.log.last_index) == (2, 3)
    # n3 has answered, so it is up. But it still lacks entry 3, so TimeoutNow is not due yet.
    cluster.turn("n1/peer-n3")
    assert (n1.match_index["n3"], n1.extensions.target_told) == (3, False)

    # Now n3 has the whole log.
    cluster.turn("n1/peer-n3")
    cluster.turn("n3/election-timer")
    # n2 has just heard from n1, and would ignore a candidate (§6). But told_to_stand says that n1 has asked for this.
    cluster.turn("n3/peer-n2")
    assert (cluster.state("n3").role, cluster.state("n3").current_term) == (Role.LEADER, 2)


# Where the tests begin


def turns(cluster, threads):
    for thread in threads.split():
        cluster.turn(thread)


def elect(cluster, candidate, voter):
    cluster.wait_for_timeout_of(candidate)
    cluster.turn(f"{candidate}/election-timer")
    cluster.turn(f"{candidate}/peer-{voter}")
    assert cluster.state(candidate).role is Role.LEADER


@pytest.fixture
def cluster(pytestconfig):
    """Return n1, n2 and n3, as followers with empty logs. Don't record under a debugger, which would step into that."""
    cluster = ByHand() if is_debugged(pytestconfig) else Recorded()
    with known_at_every_prompt(cluster):
        yield cluster


@pytest.fixture
def n1_leads(cluster):
    """Elect n1, and let all servers learn that its no-op is committed, and apply it."""
    elect(cluster, "n1", voter="n2")
    turns(cluster, "n1/disk n1/peer-n2 n1/peer-n3 n1/disk")
    cluster.now += 0.050
    turns(cluster, "n1/peer-n2 n1/peer-n3 n1/apply n2/apply n3/apply")


@pytest.fixture
def n1_is_halfway_through_a_change(cluster, n1_leads):
    """Let n4 catch up, so that n1 appends C_old,new. Only n4 and n2 store it, and they are not a majority of C_old."""
    cluster.start_new("n4")
    cluster.change_members("n1", ["n2", "n3", "n4"])
    turns(cluster, "n1/peer-n4 n1/peer-n4 n1/peer-n4 n1/peer-n2")


@pytest.fixture
def n1_has_appended_a_c_new_without_itself(cluster, n1_is_halfway_through_a_change):
    """Commit C_old,new, so that n1 appends C_new, and let n1 save both."""
    turns(cluster, "n1/disk n1/disk n1/apply")


@pytest.fixture
def n3_was_removed_and_gets_no_heartbeats(cluster, n1_leads):
    """Change the cluster to n1 and n2. Then let n3's election timeout elapse, 20 ms after n2's last heartbeat."""
    cluster.change_members("n1", ["n1", "n2"])
    turns(cluster, "n1/disk n1/peer-n3 n1/peer-n2 n1/disk n1/peer-n2 n1/apply")
    cluster.now = cluster.node("n3").election.deadline - 0.020
    turns(cluster, "n1/peer-n2 n2/apply")
    cluster.wait_for_timeout_of("n3")


@pytest.fixture
def n1_has_applied_a_write_that_n3_lacks(cluster, n1_leads):
    cluster.node("n1").submit(X_IS_1)
    turns(cluster, "n1/disk n1/peer-n2 n1/apply")


@pytest.fixture
def n1_has_compacted_an_entry_that_n3_seems_to_lack(cluster, n1_leads):
    """Send n3 entries 2 and 3 before either is committed, and lose its reply. Commit entry 2, and take a snapshot."""
    n1 = cluster.node("n1")
    n1.monitor.options = Options(max_chunk_bytes=80)
    n1.submit(X_IS_1)
    cluster.turn("n1/peer-n2")
    n1.submit(put_command("y", "2"))
    cluster.lose_next_reply()
    turns(cluster, "n1/peer-n3 n1/disk n1/apply")
    cluster.ask_for_snapshot("n1")
    turns(cluster, "n1/apply n1/snapshot")
    cluster.now += 0.050


@pytest.fixture
def n2_leads_after_the_reply_to_a_command_was_lost(cluster, n1_leads):
    """Open a session, and let n1 execute its first command. n1 crashes, and n2 commits and applies its whole log."""
    cluster.node("n1")._submit(REGISTER, b"")
    cluster.submit_in_session("n1", session=2, number=1, command=ADD_1_TO_X)
    turns(cluster, "n1/disk n1/peer-n2 n1/peer-n3 n1/apply")
    cluster.crash("n1")
    elect(cluster, "n2", voter="n3")
    turns(cluster, "n2/disk n2/peer-n3 n2/apply n3/apply")


@pytest.fixture
def n2_leads_but_does_not_know_that_a_write_is_committed(cluster, n1_has_applied_a_write_that_n3_lacks):
    cluster.crash("n1")
    elect(cluster, "n2", voter="n3")
    cluster.turn("n2/disk")


@pytest.fixture
def n2_has_been_elected_without_n1(cluster, n1_leads):
    """n1 is slow, and sends no heartbeats."""
    elect(cluster, "n2", voter="n3")


@pytest.fixture
def n3_uses_pre_vote_and_has_missed_the_heartbeats(cluster, n1_leads):
    """Let n3's election timeout elapse, 20 ms after n2's last heartbeat."""
    cluster.node("n3").monitor.options = Options(pre_vote=True)
    cluster.now = cluster.node("n3").election.deadline - 0.020
    cluster.turn("n1/peer-n2")
    cluster.wait_for_timeout_of("n3")


@pytest.fixture
def with_check_quorum(cluster):
    """Restart n1, because it starts the thread n1/step-down only with this option."""
    cluster.options = Options(check_quorum=True)
    cluster.restart("n1")


@pytest.fixture
def n3_lacks_two_entries_and_gets_one_at_a_time(cluster, n1_has_applied_a_write_that_n3_lacks):
    n1 = cluster.node("n1")
    n1.submit(put_command("y", "2"))
    turns(cluster, "n1/disk n1/peer-n2 n1/apply")
    n1.monitor.options = Options(max_entries_per_message=1)
