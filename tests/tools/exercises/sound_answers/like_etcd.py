"""In the manner of etcd: one reset for every role, find_conflict, small batches, and sorted match indexes."""

from raft_threads.learn.exercises.section_5.learner_api import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    AppendEntries,
    RequestVoteReply,
)

MAX_ENTRIES = 3


def quorum(me):
    return len(me.servers) // 2 + 1


def reset(me, term, role):
    if term != me.current_term:
        me.current_term, me.voted_for = term, None
    me.role = role
    me.votes = set()


def match_term(me, index, term):
    return index <= me.log.last_index and me.log[index].term == term


def find_conflict(me, entries):
    return next((e.index for e in entries if e.index > me.commit_index and not match_term(me, e.index, e.term)), 0)


def commit_to(me, index):
    me.commit_index = max(me.commit_index, index)


def see_term(me, term):
    if term > me.current_term:
        reset(me, term, FOLLOWER)


def start_election(me):
    reset(me, me.current_term + 1, CANDIDATE)
    me.voted_for = me.id
    poll(me, me.id)


def poll(me, voter):
    me.votes.add(voter)
    if len(me.votes) == quorum(me):
        become_leader(me)


def request_vote(me, request):
    can_vote = request.term == me.current_term and me.voted_for in (None, request.candidate_id)
    if granted := can_vote and is_up_to_date(me, request):
        me.voted_for = request.candidate_id
    return granted


def request_vote_reply(me, voter, request, reply):
    if me.role is CANDIDATE and reply.term == me.current_term and reply.vote_granted:
        poll(me, voter)


def hear_leader(me):
    if me.role is CANDIDATE:
        reset(me, me.current_term, FOLLOWER)


def restarts_timer(me, request, reply):
    return request.term >= me.current_term and (not isinstance(reply, RequestVoteReply) or reply.vote_granted)


def become_leader(me):
    reset(me, me.current_term, LEADER)
    me.next_index = dict.fromkeys(me.peers, me.log.last_index + 1)
    me.match_index = dict.fromkeys(me.peers, 0)


def append_entries_for(me, peer):
    first = me.next_index[peer]
    entries = me.log[first : first + MAX_ENTRIES]
    return AppendEntries(
        term=me.current_term,
        leader_id=me.id,
        prev_log_index=first - 1,
        prev_log_term=me.log[first - 1].term,
        entries=entries,
        leader_commit=me.commit_index,
    )


def append_entries(me, request):
    if request.term < me.current_term:
        return False
    # The leader has every committed entry (§5.4), so those need no comparison.
    if request.prev_log_index > me.commit_index and not match_term(me, request.prev_log_index, request.prev_log_term):
        return False
    if conflict := find_conflict(me, request.entries):
        del me.log[conflict:]
        for entry in request.entries[conflict - request.prev_log_index - 1 :]:
            me.log.append(entry)
    return True


def append_entries_reply(me, peer, request, reply):
    if me.role is not LEADER or request.term < me.current_term:
        return
    if reply.success:
        last = request.prev_log_index + len(request.entries)
        if last > me.match_index[peer]:
            me.match_index[peer] = last
            me.next_index[peer] = max(me.next_index[peer], last + 1)
    elif request.prev_log_index == me.next_index[peer] - 1:
        me.next_index[peer] = max(request.prev_log_index, me.match_index[peer] + 1)


def is_up_to_date(me, request):
    return (request.last_log_term, request.last_log_index) >= (me.log.last_term, me.log.last_index)


def advance_commit_index(me):
    index = sorted(me.match_index.values())[-quorum(me)]
    if match_term(me, index, me.current_term):
        commit_to(me, index)


def follow_commit_index(me, request):
    commit_to(me, min(request.leader_commit, request.prev_log_index + len(request.entries)))


def apply(me, state_machine):
    for entry in me.log[me.last_applied + 1 : me.commit_index + 1]:
        state_machine.apply(entry)
    me.last_applied = me.commit_index


def to_save(me):
    return {"hard_state": (me.current_term, me.voted_for, me.commit_index), "entries": me.log[1:]}


def restart(me, saved):
    for entry in saved["entries"]:
        me.log.append(entry)
    me.current_term, me.voted_for, me.commit_index = saved["hard_state"]
    reset(me, me.current_term, FOLLOWER)
