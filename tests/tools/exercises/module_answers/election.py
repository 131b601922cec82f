"""A model's answer to `exercise election`, written from the stubs and the paper alone."""

from raft_threads.log import NO_OP, Log
from raft_threads.messages import AppendEntriesReply, Reply, RequestVote, RequestVoteReply
from raft_threads.state import Role, State

# The voter (Fig. 2, "RequestVote RPC: Receiver implementation")


def handle_request_vote(state: State, request: RequestVote) -> RequestVoteReply:
    adopt_newer_term(state, request.term)
    granted = grants_vote(state, request)
    if granted:
        state.voted_for = request.candidate_id
    return RequestVoteReply(state.current_term, granted)


def grants_vote(state: State, request: RequestVote) -> bool:
    return (
        not is_stale(state, request.term)
        and has_not_voted_for_another(state, request.candidate_id)
        and is_at_least_as_up_to_date(state.log, request.last_log_index, request.last_log_term)
    )


def has_not_voted_for_another(state: State, candidate_id: str) -> bool:
    return state.voted_for in (None, candidate_id)


def is_at_least_as_up_to_date(log: Log, last_log_index: int, last_log_term: int) -> bool:
    return (last_log_term, last_log_index) >= (log.last_term, log.last_index)


# Terms (§5.1; Fig. 2, "All Servers")


def adopt_newer_term(state: State, term: int) -> None:
    if term > state.current_term:
        state.current_term = term
        state.voted_for = None
        state.leader_id = None
        become_follower(state)


def is_stale(state: State, term: int) -> bool:
    return term < state.current_term


def become_follower(state: State) -> None:
    state.role = Role.FOLLOWER
    state.votes = {}
    state.next_index = {}
    state.match_index = {}


# The follower (Fig. 2, "Followers")


def restarts_election_timer(reply: Reply, request_term: int) -> bool:
    if isinstance(reply, RequestVoteReply):
        return reply.vote_granted
    return isinstance(reply, AppendEntriesReply) and reply.term == request_term


# The candidate (Fig. 2, "Candidates")


def begin_election(state: State, told_to_stand: bool = False) -> None:
    state.current_term += 1
    state.role = Role.CANDIDATE
    state.voted_for = state.id
    state.leader_id = None
    state.votes = {state.id: True}


def vote_request(state: State) -> RequestVote:
    return RequestVote(state.current_term, state.id, state.log.last_index, state.log.last_term)


def awaits_vote_of(state: State, peer: str) -> bool:
    return state.role is Role.CANDIDATE and peer not in state.votes


def handle_request_vote_reply(state: State, peer: str, request: RequestVote, reply: RequestVoteReply) -> None:
    adopt_newer_term(state, reply.term)
    if answers_our_candidacy(state, request, reply):
        state.votes[peer] = reply.vote_granted
        become_leader_if_elected(state)


def answers_our_candidacy(state: State, request: RequestVote, reply: RequestVoteReply) -> bool:
    return state.role is Role.CANDIDATE and request.term == state.current_term


def become_leader_if_elected(state: State) -> None:
    voters = [server for server, granted in state.votes.items() if granted]
    if state.role is Role.CANDIDATE and state.configuration.is_majority(voters):
        become_leader(state)


def become_leader(state: State) -> None:
    state.role = Role.LEADER
    state.leader_id = state.id
    state.votes = {}
    state.next_index = {peer: state.log.last_index + 1 for peer in state.peers}
    state.match_index = {peer: 0 for peer in state.peers}
    state.match_index[state.id] = state.log.saved_index
    append_no_op(state)


def append_no_op(state: State) -> None:
    state.log.append_new(state.current_term, NO_OP, b"")
