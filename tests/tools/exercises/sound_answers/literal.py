"""Figure 2 word for word, as a beginner would write it, with nothing that the exercise calls optional."""

from raft_threads.learn.exercises.section_5.learner_api import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    AppendEntries,
    RequestVoteReply,
)


def see_term(me, term):
    if term > me.current_term:
        me.current_term = term
        me.voted_for = None
        me.role = FOLLOWER


def start_election(me):
    me.role = CANDIDATE
    me.current_term += 1
    me.voted_for = me.id
    me.votes = {me.id}


def request_vote(me, request):
    if request.term < me.current_term:
        return False
    if (me.voted_for is None or me.voted_for == request.candidate_id) and is_up_to_date(me, request):
        me.voted_for = request.candidate_id
        return True
    return False


def request_vote_reply(me, voter, request, reply):
    if me.role == CANDIDATE and request.term == me.current_term and reply.vote_granted:
        me.votes.add(voter)
        if len(me.votes) > len(me.servers) / 2:
            become_leader(me)


def hear_leader(me):
    if me.role == CANDIDATE:
        me.role = FOLLOWER


def restarts_timer(me, request, reply):
    if isinstance(reply, RequestVoteReply):
        return reply.vote_granted
    return request.term == me.current_term


def become_leader(me):
    me.role = LEADER
    for server in me.servers:
        me.next_index[server] = me.log.last_index + 1
        me.match_index[server] = 0


def append_entries_for(me, peer):
    entries = []
    if me.log.last_index >= me.next_index[peer]:
        entries = me.log[me.next_index[peer] :]
    prev = me.next_index[peer] - 1
    return AppendEntries(me.current_term, me.id, prev, me.log[prev].term, entries, me.commit_index)


def append_entries(me, request):
    if request.term < me.current_term:
        return False
    if request.prev_log_index > me.log.last_index:
        return False
    if me.log[request.prev_log_index].term != request.prev_log_term:
        return False
    for entry in request.entries:
        if entry.index <= me.log.last_index and me.log[entry.index].term != entry.term:
            del me.log[entry.index :]
    for entry in request.entries:
        if entry.index > me.log.last_index:
            me.log.append(entry)
    return True


def append_entries_reply(me, peer, request, reply):
    if me.role != LEADER or request.term != me.current_term:
        return
    if reply.success:
        last = request.prev_log_index + len(request.entries)
        me.next_index[peer] = last + 1
        me.match_index[peer] = max(me.match_index[peer], last)
    elif me.next_index[peer] > 1:
        me.next_index[peer] -= 1


def is_up_to_date(me, request):
    if request.last_log_term != me.log.last_term:
        return request.last_log_term > me.log.last_term
    return request.last_log_index >= me.log.last_index


def advance_commit_index(me):
    for n in range(1, me.log.last_index + 1):
        count = 0
        for server in me.servers:
            if me.match_index[server] >= n:
                count += 1
        if n > me.commit_index and count > len(me.servers) / 2 and me.log[n].term == me.current_term:
            me.commit_index = n


def follow_commit_index(me, request):
    last_new = request.prev_log_index + len(request.entries)
    if request.leader_commit > me.commit_index and last_new > me.commit_index:
        me.commit_index = min(request.leader_commit, last_new)


def apply(me, state_machine):
    if me.commit_index > me.last_applied:
        me.last_applied += 1
        state_machine.apply(me.log[me.last_applied])


def to_save(me):
    return {"currentTerm": me.current_term, "votedFor": me.voted_for, "log": me.log}


def restart(me, saved):
    me.current_term = saved["currentTerm"]
    me.voted_for = saved["votedFor"]
    me.log = saved["log"]
