"""What Fig. 2 and the docstrings demand of one call of each of the learner's functions.

Each function here has the name of the one that it checks. It gets the server before the call (`me`) and after it
(`now`), what was returned, and the arguments. It yields the demands that were not met. Where the paper leaves a choice,
each choice meets the demand. `checked_calls.py` has checked already that a function changes only its own fields.
"""

from collections.abc import Iterator

from raft_threads.learn.exercises.section_5.learner_api import CANDIDATE, FOLLOWER, LEADER, Reply, Request
from raft_threads.learn.exercises.section_5.small_cases import Box, entries_of, on_a_majority, term_at
from raft_threads.log import LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply

Unmet = Iterator[str]


def see_term(me: Box, now: Box, result: None, term: int) -> Unmet:
    if term > me.current_term and (now.current_term, now.role, now.voted_for) != (term, FOLLOWER, None):
        yield f"F2.AllServers.2: term {term} is newer, so n1 must be a follower in that term, and has not voted in it."
    if term <= me.current_term and (now.current_term, now.role, now.voted_for) != (
        me.current_term,
        me.role,
        me.voted_for,
    ):
        yield f"F2.AllServers.2: term {term} is not newer, so n1 keeps its term, its role and its vote."


def start_election(me: Box, now: Box, result: None) -> Unmet:
    if (now.current_term, now.role, now.voted_for, now.votes) != (me.current_term + 1, CANDIDATE, "n1", {"n1"}):
        yield "F2.Candidates.1: n1 must be a candidate in the next term, with only its own vote."


def request_vote(me: Box, now: Box, result: bool, request: RequestVote) -> Unmet:
    if request.term < me.current_term:
        grants, why = False, "F2.RequestVote.1: the request is from an old term, so n1 must deny its vote"
    elif me.voted_for not in (None, "n2"):
        grants, why = False, f"F2.RequestVote.2.1: n1 has voted for {me.voted_for} in this term, so it must deny n2"
    elif not _is_up_to_date(me, request):
        grants, why = False, "F2.RequestVote.2.2: n1's log is more up-to-date than n2's, so n1 must deny its vote"
    elif me.voted_for == "n2":
        grants, why = True, "F2.RequestVote.2: n2 has n1's vote, so it gets it again (compare ids with `==`, not `is`)"
    else:
        grants, why = True, "F2.RequestVote.2: n1 has voted for no other, and n2's log will do, so n2 gets the vote"
    voted_for = "n2" if grants else me.voted_for
    if (result, now.voted_for, now.role) != (grants, voted_for, me.role):
        yield f"{why}. Afterwards, voted_for is {voted_for}, and n1 is still a {me.role.value}."


def request_vote_reply(
    me: Box, now: Box, result: None, voter: str, request: RequestVote, reply: RequestVoteReply
) -> Unmet:
    if me.role is not CANDIDATE:
        if now._replace(votes=me.votes) != me:
            yield f"F2.Candidates.2: only a candidate counts votes, so this reply changes nothing on a {me.role.value}."
        return
    votes = me.votes | {voter} if reply.vote_granted and request.term == me.current_term else me.votes
    count = f"{len(votes)} of {len(me.servers)} servers voted for n1 in term {me.current_term}"
    if len(votes) <= len(me.servers) / 2:
        if (now.role, now.votes) != (CANDIDATE, votes):
            yield f"F2.Candidates.2: {count}, so it stays a candidate, with the votes of {', '.join(sorted(votes))}."
    elif now.role is not LEADER:
        yield f"F2.Candidates.2: {count}. That is a majority, so n1 must become leader: no other vote may ever come."
    else:
        yield from become_leader(me, now, None)


def hear_leader(me: Box, now: Box, result: None) -> Unmet:
    if now.role is not FOLLOWER:
        yield "F2.Candidates.3: another server leads this term, so n1 must be a follower."


def restarts_timer(me: Box, now: Box, result: bool, request: Request, reply: Reply) -> Unmet:
    restarts = reply.vote_granted if isinstance(reply, RequestVoteReply) else request.term == me.current_term
    if result != restarts:
        yield "F2.Followers.2: each vote that n1 grants restarts the timer, and each request of the current leader."


def become_leader(me: Box, now: Box, result: None) -> Unmet:
    indexes = {(now.next_index.get(peer), now.match_index.get(peer)) for peer in me.servers[1:]}
    if now.role is not LEADER or indexes != {(len(me.log) + 1, 0)}:
        yield f"F2.State.6, F2.State.7: a new leader has next_index {len(me.log) + 1} and match_index 0 for each peer."


def append_entries_for(me: Box, now: Box, result: AppendEntries, peer: str) -> Unmet:
    previous = me.next_index[peer] - 1
    if (result.term, result.leader_id, result.prev_log_term) != (me.current_term, "n1", term_at(me.log, previous)):
        yield f"F2.Leaders.3: the request must carry n1's term, its id, and the term of entry {previous}."
    needed = entries_of(me.log)[previous:]
    if result.entries != needed[: max(2, len(result.entries))]:
        yield f"F2.Leaders.3: the request must carry the entries from {previous + 1} on: all, or at least two."
    # It does no harm to hold back what the peer may not have yet.
    if not min(me.commit_index, me.match_index[peer]) <= result.leader_commit <= me.commit_index:
        yield f"F2.Leaders.3: leader_commit must be n1's commit_index, {me.commit_index}."


def append_entries(me: Box, now: Box, result: bool, request: AppendEntries) -> Unmet:
    previous = request.prev_log_index
    if request.term < me.current_term:
        if result or now != me:
            yield "F2.AppendEntries.1: the request is from an old term, so n1 must reject it, and change nothing."
    elif previous > len(me.log) or term_at(me.log, previous) != request.prev_log_term:
        # The entry at prev_log_index conflicts with the leader's, so it may be deleted now or later.
        may_remain = [me.log, *(me.log[:last] for last in range(previous - 1, len(me.log)))]
        if result or now.commit_index != me.commit_index or now.log not in may_remain:
            lacks = f"n1 has no entry {previous} of term {request.prev_log_term}"
            yield f"F2.AppendEntries.2: {lacks}, so it must reject the request, and keep the entries before it."
    elif not result:
        yield "F2.AppendEntries.2: the request is of n1's term, and fits its log at prev_log_index, so n1 must accept."
    else:
        yield from _store_entries(me, now, request)
        if now.commit_index != me.commit_index:  # step 5 may be done here already
            yield from follow_commit_index(me, now, None, request)


def _store_entries(me: Box, now: Box, request: AppendEntries) -> Unmet:
    leaders_log = me.log[: request.prev_log_index] + tuple(entry.term for entry in request.entries)
    conflicts = [index for index, (ours, theirs) in enumerate(zip(me.log, leaders_log), 1) if ours != theirs]
    if conflicts:
        if now.log != leaders_log:
            yield (
                f"F2.AppendEntries.3: entry {conflicts[0]} conflicts, so n1 must delete it and all that follow it, "
                "and then append the new entries."
            )
    elif now.log[: len(me.log)] != me.log:
        yield (
            "F2.AppendEntries.3: no entry conflicts (same index, different term), so n1 must delete none. The request "
            "may be late, and the leader may have committed an entry because n1 has acknowledged it."
        )
    elif now.log != max(me.log, leaders_log, key=len):
        yield "F2.AppendEntries.4: n1 must append exactly those entries that are not in its log yet."


def append_entries_reply(
    me: Box, now: Box, result: None, peer: str, request: AppendEntries, reply: AppendEntriesReply
) -> Unmet:
    if now.role is not me.role:
        yield f"F2.AllServers.2: the reply has no newer term, so n1 stays a {me.role.value}."
    elif me.role is LEADER:
        yield from _update_indexes(me, now, peer, request, reply)
    if now.commit_index != me.commit_index and (me.role is not LEADER or now.commit_index not in on_a_majority(now)):
        yield "F2.Leaders.4: a leader may commit only an entry of its own term that a majority stores."


def _update_indexes(me: Box, now: Box, peer: str, request: AppendEntries, reply: AppendEntriesReply) -> Unmet:
    known, previous = me.match_index[peer], request.prev_log_index
    # The reply to any earlier request may be ignored, as if it were lost.
    is_latest = request.term == me.current_term and previous == me.next_index[peer] - 1
    if request.term != me.current_term:
        proven, why = known, "a reply from an earlier term says nothing about n1's present log"
    elif reply.success:
        proven, why = max(known, previous + len(request.entries)), f"{peer} has accepted this request"
    else:
        proven, why = known, f"{peer} has rejected this request"
    if now.match_index[peer] > proven or (is_latest and now.match_index[peer] < proven):
        yield f"F2.Leaders.3.1: {why}, so its match_index must be {proven}."
    if now.match_index["n3"] != me.match_index["n3"]:
        yield f"F2.State.7: a reply of {peer} says nothing about n3's log."
    if is_latest and not reply.success and previous > known and now.next_index[peer] > previous:
        yield f"F2.Leaders.3.2: {why}, so n1 must try an earlier entry: next_index must be at most {previous}."


def is_up_to_date(me: Box, now: Box, result: bool, request: RequestVote) -> Unmet:
    if result != _is_up_to_date(me, request):
        yield (
            "F2.RequestVote.2.2: the log with the later last term is more up-to-date; with the same last term, the "
            "longer log is. Equal logs are as up-to-date as each other."
        )


def _is_up_to_date(me: Box, request: RequestVote) -> bool:
    return (request.last_log_term, request.last_log_index) >= (term_at(me.log, len(me.log)), len(me.log))


def advance_commit_index(me: Box, now: Box, result: None) -> Unmet:
    allowed = [n for n in on_a_majority(me) if n > me.commit_index]  # Fig. 2 doesn't ask for the highest one
    if now.commit_index not in (me.commit_index, *allowed):
        yield (
            "F2.Leaders.4: a leader may commit only an entry of its own term that a majority stores (Fig. 8). "
            "It counts itself only for what its own disk stores: me.match_index[me.id]."
        )
    elif now.commit_index == me.commit_index and allowed and allowed[0] <= me.match_index["n1"]:
        # Only the dissertation lets a leader commit before its own disk is done, so it may wait for that.
        yield f"F2.Leaders.4: a majority stores entry {allowed[-1]}, which is of n1's term, so n1 must commit it."


def follow_commit_index(me: Box, now: Box, result: None, request: AppendEntries) -> Unmet:
    confirmed = request.prev_log_index + len(request.entries)
    commit_index = max(me.commit_index, min(request.leader_commit, confirmed))
    if now.commit_index != commit_index:
        yield (
            f"F2.AppendEntries.5: the leader has committed up to index {request.leader_commit}, and the request "
            f"confirms n1's log up to index {confirmed}, so commit_index must be {commit_index}."
        )


def apply(me: Box, now: Box, result: list[LogEntry]) -> Unmet:
    if result[-1].index > me.commit_index:
        yield f"F2.AllServers.1: entry {result[-1].index} is not committed, so n1 must not apply it."


def restart(me: Box, now: Box, result: None) -> Unmet:
    if now.commit_index > me.commit_index:  # Fig. 2 doesn't save it, but that does no harm
        yield "F2.State.4: a restart commits no entry."
    if now.last_applied != 0:
        yield "F2.State.5: the state machine is empty after a restart, so last_applied must be 0."
    if (now.role, now.current_term, now.voted_for, now.log) != (FOLLOWER, me.current_term, me.voted_for, me.log):
        yield "F2.State.1 to F2.State.3: n1 must restart as a follower, with the same term, vote and log."
