"""Defensive: each function asserts what holds for its server and its arguments in a correct cluster."""

from raft_threads.learn.exercises.section_5.learner_api import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    AppendEntries,
    RequestVoteReply,
)


def check(me):
    assert sorted(me.servers) == sorted([me.id, *me.peers])
    assert me.role in (FOLLOWER, CANDIDATE, LEADER)
    assert me.voted_for is None or me.voted_for in me.servers
    assert 0 <= me.last_applied <= me.commit_index <= me.log.last_index
    assert me.log.last_term <= me.current_term
    check_entries(me.log[1:], 0, 0)
    if me.role != FOLLOWER:
        assert me.current_term > 0
        assert me.voted_for == me.id
    if me.role == CANDIDATE:
        assert me.id in me.votes
        assert me.votes <= set(me.servers)
        assert me.log.last_term < me.current_term
    if me.role == LEADER:
        assert all(0 <= me.match_index[peer] < me.next_index[peer] <= me.log.last_index + 1 for peer in me.peers)


def check_entries(entries, index, term):
    for entry in entries:
        assert entry.index == index + 1
        assert entry.term >= max(term, 1)
        index, term = entry.index, entry.term


def check_request(me, request):
    check(me)
    assert 0 < request.term <= me.current_term
    if isinstance(request, AppendEntries):
        assert (request.prev_log_index == 0) == (request.prev_log_term == 0)
        assert request.prev_log_term <= request.term
        assert all(entry.term <= request.term for entry in request.entries)
        check_entries(request.entries, request.prev_log_index, request.prev_log_term)
    else:
        assert (request.last_log_index == 0) == (request.last_log_term == 0)
        assert request.last_log_term < request.term


def check_reply(me, request, reply):
    check_request(me, request)
    assert request.term <= reply.term <= me.current_term
    if reply.vote_granted if isinstance(reply, RequestVoteReply) else reply.success:
        assert reply.term == request.term


def has(me, index, term):
    return index <= me.log.last_index and me.log[index].term == term


def is_majority(me, servers):
    return 2 * len(servers) > len(me.servers)


def see_term(me, term):
    check(me)
    assert term > 0
    if term > me.current_term:
        me.current_term, me.voted_for, me.role = term, None, FOLLOWER


def start_election(me):
    check(me)
    assert me.role != LEADER
    me.current_term += 1
    me.role, me.voted_for, me.votes = CANDIDATE, me.id, {me.id}


def request_vote(me, request):
    check_request(me, request)
    assert request.candidate_id in me.peers
    if request.term < me.current_term or me.voted_for not in (None, request.candidate_id):
        return False
    assert me.role == FOLLOWER
    if not is_up_to_date(me, request):
        return False
    me.voted_for = request.candidate_id
    return True


def request_vote_reply(me, voter, request, reply):
    check_reply(me, request, reply)
    assert voter in me.peers
    assert request.candidate_id == me.id
    if me.role != CANDIDATE or request.term != me.current_term:
        return
    assert (request.last_log_index, request.last_log_term) == (me.log.last_index, me.log.last_term)
    assert not is_majority(me, me.votes)
    if reply.vote_granted:
        me.votes.add(voter)
        if is_majority(me, me.votes):
            become_leader(me)


def hear_leader(me):
    check(me)
    assert me.role != LEADER
    me.role = FOLLOWER


def restarts_timer(me, request, reply):
    check_reply(me, request, reply)
    assert reply.term == me.current_term
    if isinstance(reply, RequestVoteReply):
        assert not reply.vote_granted or me.voted_for == request.candidate_id
        return reply.vote_granted
    assert request.term < me.current_term or me.role == FOLLOWER
    return request.term == me.current_term


def become_leader(me):
    check(me)
    assert me.role == CANDIDATE
    assert is_majority(me, me.votes)
    me.role = LEADER
    me.next_index = {peer: me.log.last_index + 1 for peer in me.peers}
    me.match_index = {peer: 0 for peer in me.peers}


def append_entries_for(me, peer):
    check(me)
    assert me.role == LEADER
    assert peer in me.peers
    prev = me.next_index[peer] - 1
    return AppendEntries(me.current_term, me.id, prev, me.log[prev].term, me.log[prev + 1 :], me.commit_index)


def append_entries(me, request):
    check_request(me, request)
    assert request.leader_id in me.peers
    if request.term < me.current_term:
        return False
    assert me.role != LEADER  # Election Safety
    if not has(me, request.prev_log_index, request.prev_log_term):
        assert request.prev_log_index > me.commit_index  # Leader Completeness
        assert not any(has(me, entry.index, entry.term) for entry in request.entries)  # Log Matching
        return False
    for entry in request.entries:
        if has(me, entry.index, entry.term):
            assert me.log[entry.index] == entry  # Log Matching
            continue
        if entry.index <= me.log.last_index:
            assert entry.index > me.commit_index  # Leader Completeness
            assert me.log.last_term < request.term  # Leader Append-Only
            del me.log[entry.index :]
        me.log.append(entry)
    return True


def append_entries_reply(me, peer, request, reply):
    check_reply(me, request, reply)
    assert peer in me.peers
    assert request.leader_id == me.id
    if me.role != LEADER or request.term != me.current_term:
        return
    assert has(me, request.prev_log_index, request.prev_log_term)
    assert all(has(me, entry.index, entry.term) for entry in request.entries)
    assert request.leader_commit <= me.commit_index
    if reply.success:
        me.match_index[peer] = max(me.match_index[peer], request.prev_log_index + len(request.entries))
        me.next_index[peer] = max(me.next_index[peer], me.match_index[peer] + 1)
    else:
        assert request.prev_log_index > 0
        me.next_index[peer] = max(me.match_index[peer] + 1, min(me.next_index[peer], request.prev_log_index))


def is_up_to_date(me, request):
    check_request(me, request)
    return (request.last_log_term, request.last_log_index) >= (me.log.last_term, me.log.last_index)


def advance_commit_index(me):
    check(me)
    assert me.role == LEADER
    assert 0 <= me.match_index[me.id] <= me.log.last_index
    for n in range(me.log.last_index, me.commit_index, -1):
        if has(me, n, me.current_term) and is_majority(me, [s for s in me.servers if me.match_index[s] >= n]):
            me.commit_index = n
            return


def follow_commit_index(me, request):
    check_request(me, request)
    assert me.role != LEADER
    assert request.term == me.current_term
    assert has(me, request.prev_log_index, request.prev_log_term)
    assert all(has(me, entry.index, entry.term) for entry in request.entries)
    me.commit_index = max(me.commit_index, min(request.leader_commit, request.prev_log_index + len(request.entries)))


def apply(me, state_machine):
    check(me)
    while me.last_applied < me.commit_index:
        state_machine.apply(me.log[me.last_applied + 1])
        me.last_applied += 1


def to_save(me):
    check(me)
    return {"id": me.id, "term": me.current_term, "vote": me.voted_for, "log": list(me.log[1:])}


def restart(me, saved):
    assert saved["id"] == me.id
    assert (me.role, me.current_term, me.voted_for) == (FOLLOWER, 0, None)
    assert me.log.last_index == me.commit_index == me.last_applied == 0
    me.current_term, me.voted_for = saved["term"], saved["vote"]
    for entry in saved["log"]:
        me.log.append(entry)
    check(me)
