"""What the dissertation adds to the paper: Pre-Vote (§9.6), leadership transfer (§3.10), check-quorum (§6.2).

Raft is correct without them. `serve` uses Pre-Vote and check-quorum, and the demo doesn't (`server/options.py`). A
transfer happens only on command. Every function works on plain state, never blocks, and is called with the lock held.

Chapter: docs/companion/dissertation.md.
"""

from collections.abc import Mapping

from raft_threads import election, membership
from raft_threads.messages import PreVote, PreVoteReply, TimeoutNow, TimeoutNowReply
from raft_threads.state import Role, State

# Pre-Vote (Diss. §9.6)
#
# A disconnected server times out again and again. When it returns, its newer term deposes a healthy leader.
# With Pre-Vote, a server first asks the others whether they would vote for it. It increments its term only if a
# majority says yes.


def begin_pre_vote(state: State) -> None:
    """Begin to ask all other servers whether they would vote for us. Our term and our vote stay as they are.

    A candidate first returns to follower state. Our election timeout has elapsed, so we no longer name a leader.
    """
    if state.role is Role.CANDIDATE:
        election.become_follower(state)
    state.leader_id = None
    state.extensions.pre_votes = {state.id: True}


def pre_vote_request(state: State) -> PreVote:
    """Return the PreVote for all other servers. It has the fields of the RequestVote that may follow."""
    return PreVote(
        term=state.current_term + 1,
        candidate_id=state.id,
        last_log_index=state.log.last_index,
        last_log_term=state.log.last_term,
    )


def awaits_pre_vote_of(state: State, peer: str) -> bool:
    """Return whether we are asking for pre-votes, and `peer` has not answered."""
    return state.extensions.pre_votes is not None and peer not in state.extensions.pre_votes


def handle_pre_vote(state: State, request: PreVote, hears_from_leader: bool) -> PreVoteReply:
    """Answer whether we would vote for the candidate. No state changes, so the server needn't write to disk."""
    return PreVoteReply(term=state.current_term, vote_granted=would_grant_vote(state, request, hears_from_leader))


def would_grant_vote(state: State, request: PreVote, hears_from_leader: bool) -> bool:
    """Return whether we hear from no leader, and the candidate has a newer term and a log as up-to-date as ours."""
    return (
        not hears_from_leader
        and request.term > state.current_term
        and election.is_at_least_as_up_to_date(state.log, request.last_log_index, request.last_log_term)
    )


def handle_pre_vote_reply(state: State, peer: str, request: PreVote, reply: PreVoteReply) -> None:
    """Count `peer`'s answer, if we are still asking for this term."""
    election.adopt_newer_term(state, reply.term)
    if state.extensions.pre_votes is not None and request.term == state.current_term + 1:
        state.extensions.pre_votes.setdefault(peer, reply.vote_granted)


def would_be_elected(state: State) -> bool:
    """Return whether a majority would vote for us. Then we start the election."""
    votes = state.extensions.pre_votes
    return votes is not None and state.configuration.is_majority({voter for voter, granted in votes.items() if granted})


# Leadership transfer (Diss. §3.10)
#
# The leader stops accepting commands, brings the target's log up to date, and asks it to start an election immediately.


class TransferRefused(Exception):
    """The leader rejects a transfer. The text says why in one line."""


def begin_transfer(state: State, target: str | None) -> str:
    """Begin to hand over to `target`, or to the most up-to-date follower; return its id. Raises TransferRefused."""
    target = target or most_up_to_date_follower(state)
    refuse_impossible_transfer(state, target)
    state.extensions.transfer_target = target
    state.extensions.target_told = False
    return target


def most_up_to_date_follower(state: State) -> str:
    """Return the follower with the highest match_index. Raises TransferRefused if there is none."""
    followers = [server for server in state.configuration.servers if server != state.id]
    if not followers:
        raise TransferRefused("there is no other server to hand over to")
    return max(followers, key=lambda server: state.match_index[server])


def refuse_impossible_transfer(state: State, target: str) -> None:
    """Raise TransferRefused if `target` already leads or can't be elected, or if a transfer is in progress."""
    if target == state.id:
        raise TransferRefused(f"{target} is already the leader")
    if target not in state.configuration:
        servers = ", ".join(state.configuration.servers)
        raise TransferRefused(f"{target} is not one of the cluster's servers: {servers}")
    if state.extensions.transfer_target is not None:
        raise TransferRefused(f"leadership is being handed over to {state.extensions.transfer_target}")


def takes_commands(state: State) -> bool:
    """Return whether we accept commands: we lead, and aren't handing over to a target that must catch up."""
    return state.role is Role.LEADER and state.extensions.transfer_target is None


def timeout_now_is_due(state: State, peer: str) -> bool:
    """Return whether to send TimeoutNow: `peer` is the target, stores our whole log, and has not answered yet."""
    return (
        state.extensions.transfer_target == peer
        and state.role is Role.LEADER
        and not state.extensions.target_told
        and state.match_index[peer] == state.log.last_index
    )


def timeout_now_request(state: State) -> TimeoutNow:
    """Return the request that makes the target start an election."""
    return TimeoutNow(term=state.current_term, leader_id=state.id)


def handle_timeout_now(state: State, request: TimeoutNow) -> TimeoutNowReply:
    """Answer a leader that hands over to us. Then start an election if `should_start_election`."""
    election.adopt_newer_term(state, request.term)
    return TimeoutNowReply(term=state.current_term)


def should_start_election(state: State, request: TimeoutNow) -> bool:
    """Return whether `request` is from the current term, and we may start an election."""
    return not election.is_stale(state, request.term) and membership.may_start_election(state)


def handle_timeout_now_reply(state: State, peer: str, request: TimeoutNow, reply: TimeoutNowReply) -> None:
    """Record that the target has received our TimeoutNow."""
    election.adopt_newer_term(state, reply.term)
    if state.extensions.transfer_target == peer and state.current_term == request.term:
        state.extensions.target_told = True


def give_up_transfer(state: State) -> None:
    """Continue as leader: the target did not take over in time."""
    state.extensions.transfer_target = None


# Check-quorum (Diss. §6.2)
#
# A disconnected leader can't commit anything, and doesn't know that it was replaced. If it steps down, its clients
# look for another leader instead of waiting. The same check decides whether a leader ignores a RequestVote (§6).
#
# Surprisingly, without check-quorum that rule of §6 can stall a cluster. Followers that hear from a leader ignore all
# candidates. If the leader reaches only a minority, and every majority needs a vote from there, no server can win.


def hears_from_majority(state: State, answered_at: Mapping[str, float], since: float) -> bool:
    """Return whether a majority, including us, has answered at `since` (monotonic seconds) or later."""
    answered = {peer for peer, when in answered_at.items() if when >= since}
    return state.configuration.is_majority(answered | {state.id})


def last_contact_with_majority(state: State, answered_at: Mapping[str, float], now: float) -> float:
    """Return when a majority last answered (monotonic seconds); `now` if we are a majority by ourselves."""
    return state.configuration.reached_by_majority({**answered_at, state.id: now})


def step_down_without_majority(state: State) -> None:
    """Return to follower state, without a known leader (Diss. §6.2)."""
    if state.role is Role.LEADER:
        election.become_follower(state)
        state.leader_id = None
