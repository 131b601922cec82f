"""My Raft: Figure 2 of the paper, in four stages. Write the functions in their order.

`me` is the server that runs a function. It has the State box of Figure 2:

    me.current_term    latest term that the server has seen
    me.voted_for       the candidate that got its vote in this term, or None
    me.log             the log entries; the first index is 1
    me.commit_index    highest entry that the server knows to be committed
    me.last_applied    highest entry that it has applied to its state machine
    me.next_index      on leaders, for each other server: the next entry to send to it
    me.match_index     on leaders, for each other server: the highest entry known to be replicated there

The last two are dictionaries: me.next_index["n2"]. There are also me.id; me.servers, which are all servers, and
me.peers, the others; me.role, which is FOLLOWER, CANDIDATE or LEADER; and me.votes, the set of servers that have voted
for this candidate.

me.log[7].term is the term of entry 7. me.log[7:] has the entries from 7 on, and del me.log[7:] deletes them.
me.log.append(entry) appends one, me.log.extend(entries) several, and me.log.pop() deletes the last one. There is no
me.log[-1]. me.log.last_index and me.log.last_term are 0 if the log is empty. me.log[0].term is 0.

Requests and replies have the fields of Figure 2, such as request.prev_log_index and reply.success. Threads, timers,
sockets and files are ours. They call your functions, one at a time on each server. A function that still has only
`...` is ours, too. So is the first entry of each leader: a no-op, which is an entry without a command (§8).

To see what happens, use print or breakpoint(). `exercise check` and the lab turn all logging off, because the servers
would log every crash and partition.
"""

from typing import Any

if __name__ == "__main__":  # as with an editor's Run button
    import importlib.util
    import sys

    print("This file is no program: our servers call its functions. Test it with `exercise check`.", file=sys.stderr)
    if not importlib.util.find_spec("raft_threads"):  # the import below would fail
        sys.exit(1)

from raft_threads.learn.exercises.section_5.learner_api import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    AppendEntries,
    AppendEntriesReply,
    Reply,
    Request,
    RequestVote,
    RequestVoteReply,
    Server,
    StateMachine,
)

# Stage 1. Elections (§5.1, §5.2)


def see_term(me: Server, term: int) -> None:
    """Adopt a newer term, and become a follower (F2.AllServers.2).

    We call this with the term of each request and reply, before another function of yours gets the message.
    In a new term, the server has not voted yet.
    """
    if term > me.current_term:
        me.current_term = term
        me.voted_for = None
        me.role = FOLLOWER


def start_election(me: Server) -> None:
    """Start a new term as a candidate, and vote for yourself (F2.Candidates.1).

    The server's election timeout has elapsed. Set me.role and me.votes, too. We restart the timer, and send the
    RequestVotes.
    """
    me.current_term += 1
    me.role = CANDIDATE
    me.voted_for = me.id
    me.votes = {me.id}


def request_vote(me: Server, request: RequestVote) -> bool:
    """Return whether the candidate gets our vote, and remember that vote (F2.RequestVote.1, F2.RequestVote.2).

    It does not if request.term is old, if we have voted for another candidate in this term, or if its log is older than
    ours. is_up_to_date(me, request) decides about the log. It is ours until stage 3.
    """
    if request.term < me.current_term:
        return False
    if me.voted_for in (None, request.candidate_id) and is_up_to_date(me, request):
        me.voted_for = request.candidate_id
        return True
    return False


def request_vote_reply(me: Server, voter: str, request: RequestVote, reply: RequestVoteReply) -> None:
    """Count a vote. With the votes of a majority, become leader (F2.Candidates.2).

    `request` is what we had asked `voter`. The reply may be late: perhaps we are no longer a candidate, or a candidate
    of a later term. To become leader, call become_leader(me), which is ours until stage 2.
    """
    if me.role is CANDIDATE and request.term == me.current_term and reply.vote_granted:
        me.votes.add(voter)
        if len(me.votes) > len(me.servers) / 2:
            become_leader(me)


def hear_leader(me: Server) -> None:
    """Give up a candidacy: another server leads this term (F2.Candidates.3).

    We call this on candidates and followers, when an AppendEntries of our current term arrives.
    """
    me.role = FOLLOWER


def restarts_timer(me: Server, request: Request, reply: Reply) -> bool:
    """Return whether a request restarts our election timer (F2.Followers.2).

    We call this after we have answered an AppendEntries or a RequestVote. isinstance(reply, RequestVoteReply) says
    which one it was. Only the current leader, and a candidate that got our vote, keep us from starting an election.
    """
    if isinstance(reply, RequestVoteReply):
        return reply.vote_granted
    return request.term == me.current_term


# Stage 2. Logs (§5.3)


def become_leader(me: Server) -> None:
    """Become leader: set me.role, me.next_index and me.match_index (F2.State.6, F2.State.7).

    A new leader guesses that all logs match its own, but does not know yet that any entry is replicated.
    Only a leader has the two dictionaries, so set me.role before you read them or add to them.
    """
    me.role = LEADER
    me.next_index = {peer: me.log.last_index + 1 for peer in me.peers}
    me.match_index = {peer: 0 for peer in me.peers}


def append_entries_for(me: Server, peer: str) -> AppendEntries:
    """Return the next AppendEntries for `peer`, with the entries from next_index on (F2.Leaders.3).

    It is AppendEntries(term, leader_id, prev_log_index, prev_log_term, entries, leader_commit). If the peer needs no
    entries, this is a heartbeat. You may limit the number of entries in one request, to two or more.
    """
    previous = me.next_index[peer] - 1
    return AppendEntries(
        me.current_term, me.id, previous, me.log[previous].term, me.log[previous + 1 :], me.commit_index
    )


def append_entries(me: Server, request: AppendEntries) -> bool:
    """Store the leader's entries, and return whether our log now has them (F2.AppendEntries.1 to F2.AppendEntries.4).

    Reject an old term, and entries that don't fit our log at prev_log_index. Delete only what conflicts. The request
    may be late, or arrive twice. request.entries is a tuple, and each entry has an index and a term. Step 5 of the
    figure is follow_commit_index, in stage 3.
    """
    if request.term < me.current_term:
        return False
    if request.prev_log_index > me.log.last_index or me.log[request.prev_log_index].term != request.prev_log_term:
        return False
    for entry in request.entries:
        if entry.index <= me.log.last_index and me.log[entry.index].term != entry.term:
            del me.log[entry.index :]
        if entry.index > me.log.last_index:
            me.log.append(entry)
    return True


def append_entries_reply(me: Server, peer: str, request: AppendEntries, reply: AppendEntriesReply) -> None:
    """Learn from a reply what `peer` has, or that we must try an earlier entry (F2.Leaders.3.1, F2.Leaders.3.2).

    `request` is what we had sent. The reply may be late, or arrive twice; we may no longer lead that term. We send the
    next AppendEntries. next_index must stay at least 1, the first index of a log, even if a rejection arrives twice.

    Optional: ignoring the rejection of an earlier request; keeping next_index above match_index after a rejection; not
    lowering next_index after a late success. Without these, we only send some entries again.
    """
    if me.role is not LEADER or request.term != me.current_term:
        return
    if reply.success:
        match = request.prev_log_index + len(request.entries)
        me.match_index[peer] = max(me.match_index[peer], match)
        me.next_index[peer] = max(me.next_index[peer], match + 1)
    elif request.prev_log_index == me.next_index[peer] - 1:
        me.next_index[peer] = max(me.next_index[peer] - 1, me.match_index[peer] + 1)


# Stage 3. Commitment and safety (§5.3, §5.4)


def is_up_to_date(me: Server, request: RequestVote) -> bool:
    """Return whether the candidate's log is at least as up-to-date as ours (F2.RequestVote.2.2).

    Compare the last entries: request.last_log_index and request.last_log_term with ours. §5.4.1 says how.
    """
    return (request.last_log_term, request.last_log_index) >= (me.log.last_term, me.log.last_index)


def advance_commit_index(me: Server) -> None:
    """Commit what a majority stores, if it is from our own term (F2.Leaders.4).

    We call this on leaders, after each reply, and after each write to our own disk. That disk may be slower than the
    others: me.match_index[me.id] says how much of our log it has.
    """
    for n in range(me.commit_index + 1, me.log.last_index + 1):
        stored = sum(me.match_index[server] >= n for server in me.servers)
        if stored > len(me.servers) / 2 and me.log[n].term == me.current_term:
            me.commit_index = n


def follow_commit_index(me: Server, request: AppendEntries) -> None:
    """Commit what the leader has committed, as far as this request has confirmed our log (F2.AppendEntries.5).

    We call this after append_entries has returned True. The request may be late: commit_index never decreases.
    """
    last_new = request.prev_log_index + len(request.entries)
    me.commit_index = max(me.commit_index, min(request.leader_commit, last_new))


def apply(me: Server, state_machine: StateMachine) -> None:
    """Apply each committed entry once, in order: state_machine.apply(entry) (F2.AllServers.1).

    It is enough to apply one entry in each call, because we call this until none is left.
    """
    while me.commit_index > me.last_applied:
        me.last_applied += 1
        state_machine.apply(me.log[me.last_applied])


# Stage 4. Restarts (§5.5, and the State box of Figure 2)


def to_save(me: Server) -> dict[str, Any]:
    """Return the persistent state, as a dict with names of your choice (F2.State.1 to F2.State.3).

    It is on disk before the server answers. A server that is killed has only this when it starts again.
    """
    return {"current_term": me.current_term, "voted_for": me.voted_for, "log": me.log}


def restart(me: Server, saved: dict[str, Any]) -> None:
    """Continue after a crash with `saved`, the dict that to_save returned last (§5.5).

    Everything else in `me` is new and empty, as Figure 2 initializes it. We call this once both functions are yours.
    """
    me.current_term = saved["current_term"]
    me.voted_for = saved["voted_for"]
    me.log = saved["log"]
