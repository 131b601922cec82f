"""A model's answer to `exercise membership`, written from the stubs and the paper alone."""

from raft_threads import election, replication
from raft_threads.configuration import Configuration, Member, Members, format_configuration, parse_configuration
from raft_threads.entry_format import BadLine
from raft_threads.log import CONFIGURATION
from raft_threads.messages import RequestVote, RequestVoteReply
from raft_threads.state import CatchUp, Role, State

# A new server must catch up within this many rounds. If even the last one takes longer than an election timeout, the
# server is too slow for the cluster (Diss. §4.2.1).
MAX_ROUNDS = 10


class ChangeRefused(Exception):
    """The leader rejects a membership change, and nothing has changed. The text says why in one line."""


# Catching up (§6, the first issue; Diss. §4.2.1)


def begin_change(state: State, new_members: Members, now: float) -> None:
    refuse_impossible_change(state, new_members)
    learners = new_servers(state.configuration, new_members)
    state.catch_up = CatchUp(new_members, learners)
    follow_configuration(state)
    for learner in learners:
        begin_round(state, learner.id, 1, now)


def refuse_impossible_change(state: State, new_members: Members) -> None:
    if change_is_under_way(state):
        raise ChangeRefused("another membership change is in progress")
    if not new_members:
        raise ChangeRefused("a cluster needs at least one server")
    if len({member.id for member in new_members}) != len(new_members):
        raise ChangeRefused("a server id occurs twice")
    try:
        parse_configuration(format_configuration(Configuration(new_members)))
    except BadLine as error:
        raise ChangeRefused(f"the new members are invalid: {error}") from error
    if set(new_members) == set(state.configuration.members):
        raise ChangeRefused("the cluster already has exactly these members")


def change_is_under_way(state: State) -> bool:
    return state.catch_up is not None or state.configuration.is_joint or not latest_configuration_is_committed(state)


def new_servers(configuration: Configuration, new_members: Members) -> tuple[Member, ...]:
    return tuple(member for member in new_members if member.id not in configuration)


def begin_round(state: State, learner: str, number: int, now: float) -> None:
    catch_up = state.catch_up
    catch_up.round_of[learner] = number
    catch_up.goal_of[learner] = state.log.last_index
    catch_up.began_at[learner] = now


def record_catch_up(state: State, learner: str, now: float, election_timeout: float) -> float:
    catch_up = state.catch_up
    if catch_up is None or learner not in catch_up.round_of or learner in catch_up.caught_up:
        return -1
    if state.match_index.get(learner, 0) < catch_up.goal_of[learner]:
        return -1
    seconds = now - catch_up.began_at[learner]
    if seconds < election_timeout:
        catch_up.caught_up.add(learner)
    elif catch_up.round_of[learner] < MAX_ROUNDS:
        begin_round(state, learner, catch_up.round_of[learner] + 1, now)
    else:
        give_up_change(state)
        raise ChangeRefused(f"{learner} did not catch up within {MAX_ROUNDS} rounds")
    return seconds


def give_up_change(state: State) -> None:
    state.catch_up = None
    follow_configuration(state)


# Joint consensus (§6, Fig. 11)


def begin_joint_consensus_if_caught_up(state: State) -> None:
    catch_up = state.catch_up
    if catch_up is not None and all(learner.id in catch_up.caught_up for learner in catch_up.learners):
        state.catch_up = None
        append_configuration(state, Configuration(state.configuration.members, catch_up.new_members))


def advance_change(state: State) -> bool:
    if state.role is not Role.LEADER:
        return False
    last_index = state.log.last_index
    if state.catch_up is not None:
        begin_joint_consensus_if_caught_up(state)
    elif state.configuration.is_joint:
        leave_joint_consensus_if_committed(state)
    else:
        step_down_if_removed(state)
    return state.log.last_index != last_index or state.role is not Role.LEADER


def leave_joint_consensus_if_committed(state: State) -> None:
    if state.role is Role.LEADER and state.configuration.is_joint and latest_configuration_is_committed(state):
        append_configuration(state, Configuration(state.configuration.new_members))
        replication.advance_commit_index(state)


def step_down_if_removed(state: State) -> None:
    if state.role is not Role.LEADER or state.configuration.is_joint:
        return
    if latest_configuration_is_committed(state) and state.id not in state.configuration:
        election.become_follower(state)
        state.leader_id = None


def latest_configuration_is_committed(state: State) -> bool:
    return state.log.configuration_index <= state.commit_index


def append_configuration(state: State, configuration: Configuration) -> None:
    state.log.append_new(state.current_term, CONFIGURATION, format_configuration(configuration))
    follow_configuration(state)


def follow_configuration(state: State) -> None:
    peers = state.peers
    for peer in peers:
        state.next_index.setdefault(peer, state.log.last_index + 1)
        state.match_index.setdefault(peer, 0)
    for table in (state.next_index, state.match_index, state.reads.answered):
        for former_peer in table.keys() - {state.id, *peers}:
            del table[former_peer]


# Elections while the members change (§6, the third issue)


def may_start_election(state: State) -> bool:
    log = state.log
    if state.role is Role.LEADER:
        return False
    if state.id in state.configuration:
        return True
    # A snapshot's configuration is committed, and the log knows none before it.
    if latest_configuration_is_committed(state) or log.configuration_index < log.first_index:
        return False
    return state.id in log.configuration_at(log.configuration_index - 1)


def disregards(request: RequestVote, hears_from_leader: bool) -> bool:
    return hears_from_leader and not request.told_to_stand


def disregarding_reply(state: State) -> RequestVoteReply:
    return RequestVoteReply(state.current_term, False)


# Joining with an empty disk. The paper has no such rules: its servers never lose their disks.
