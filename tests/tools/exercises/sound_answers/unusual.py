"""Takes an unusual but sound choice wherever the paper and the exercise leave one open."""

from raft_threads.learn.exercises.section_5.learner_api import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    AppendEntries,
)


def see_term(me, term):
    if term > me.current_term:
        me.current_term, me.voted_for, me.role = term, None, FOLLOWER
        me.votes.clear()


def start_election(me):
    see_term(me, me.current_term + 1)
    me.role, me.voted_for = CANDIDATE, me.id
    me.votes |= {me.id}


def request_vote(me, request):
    see_term(me, request.term)
    if request.term != me.current_term or me.role != FOLLOWER or not is_up_to_date(me, request):
        return False
    me.voted_for = me.voted_for or request.candidate_id
    return me.voted_for == request.candidate_id


def request_vote_reply(me, voter, request, reply):
    see_term(me, reply.term)
    if reply.vote_granted and reply.term == me.current_term:
        me.votes |= {voter}  # in any role: only a candidate acts on them
    if me.role == CANDIDATE and len(me.votes) > len(set(me.servers) - me.votes):
        become_leader(me)


def hear_leader(me):
    me.role = FOLLOWER
    me.votes.clear()


def restarts_timer(me, request, reply):
    return me.role == FOLLOWER and request.term == reply.term and getattr(reply, "vote_granted", True)


def become_leader(me):
    me.role = LEADER
    me.next_index.update(dict.fromkeys(me.peers, me.log.last_index + 1))
    me.match_index.update(dict.fromkeys(me.peers, 0))


def append_entries_for(me, peer):
    prev = me.next_index[peer] - 1
    entries = tuple(me.log[prev + 1 :])[:2]
    commit = min(me.commit_index, prev + len(entries))  # the follower would commit no further
    return AppendEntries(me.current_term, me.id, prev, me.log[prev].term, entries, commit)


def append_entries(me, request):
    see_term(me, request.term)
    if request.term != me.current_term:
        return False
    hear_leader(me)
    terms = {entry.index: entry.term for entry in me.log[1:]}
    if terms.get(request.prev_log_index, 0) != request.prev_log_term:
        return False
    missing = []
    for entry in reversed(request.entries):
        if terms.get(entry.index) == entry.term:
            break  # we have all earlier ones, too (Log Matching)
        missing.append(entry)
    while missing and me.log.last_index >= missing[-1].index:
        del me.log[me.log.last_index :]
    while missing:
        me.log.append(missing.pop())
    follow_commit_index(me, request)
    return True


def append_entries_reply(me, peer, request, reply):
    see_term(me, reply.term)
    if (me.role, me.current_term) != (LEADER, request.term):
        return
    if request.prev_log_index != me.next_index[peer] - 1:
        return  # even a success: the network might have lost it, too
    if reply.success:
        me.match_index[peer] = max(me.match_index[peer], request.prev_log_index + len(request.entries))
        advance_commit_index(me)
    me.next_index[peer] = me.match_index[peer] + 1  # after a rejection, all the way back to what must fit


def is_up_to_date(me, request):
    return (request.last_log_term - me.log.last_term or request.last_log_index - me.log.last_index) >= 0


def advance_commit_index(me):
    for entry in me.log[me.commit_index + 1 :]:
        copies = sum(me.match_index.get(server, 0) >= entry.index for server in me.servers)
        if entry.term == me.current_term and 2 * copies > len(me.servers):
            me.commit_index = entry.index
            return  # Figure 2 allows any such N; the next reply commits the next one


def follow_commit_index(me, request):
    confirmed = request.entries[-1].index if request.entries else request.prev_log_index
    while me.commit_index < min(confirmed, request.leader_commit):
        me.commit_index += 1


def apply(me, state_machine):
    first, me.last_applied = me.last_applied + 1, min(me.last_applied + 2, me.commit_index)
    for index in range(first, me.last_applied + 1):
        state_machine.apply(me.log[index])


def to_save(me):
    saved = {f"entry {entry.index}": entry for entry in me.log[1:]}
    if me.current_term != me.log.last_term:
        saved["term"] = me.current_term
    if me.voted_for:
        saved["vote"] = me.voted_for
    return saved


def restart(me, saved):
    while (name := f"entry {me.log.last_index + 1}") in saved:
        me.log.append(saved[name])
    see_term(me, saved.get("term", me.log.last_term))
    me.voted_for = saved.get("vote")
