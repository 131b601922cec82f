"""Edits that a learner might make to the rules, each with the verdict that `explore` must give."""

import ast
import difflib
import inspect
import textwrap
from contextlib import contextmanager, nullcontext
from typing import NamedTuple

from raft_threads.learn.explore.bounds import DEFAULT_BOUNDS, Bounds
from raft_threads.learn.rules.rule import replaced, resolve

COMPLETENESS, ONE_LEADER = "Leader Completeness is violated.", "Election Safety is violated."
MATCHING, SAME_ENTRIES = "Log Matching is violated.", "State Machine Safety is violated."
STALE, STUCK = "A read returns stale data.", "The cluster is stuck."
WRONG_SNAPSHOT = "A snapshot claims the wrong entries."
UP_TO_DATE = (
    "election.is_at_least_as_up_to_date",
    "(last_log_term, last_log_index) >= (log.last_term, log.last_index)",
)
OUR_TERM = ("replication.advance_commit_index", "state.log.term_at(n) == state.current_term")


def first_with(**fields):
    """Return the first of the default bounds that has these fields."""
    return next(bounds for bounds in DEFAULT_BOUNDS if bounds == bounds._replace(**fields))


class Edit(NamedTuple):
    """In `function`, `new` replaces `old`. The search gives `verdict` after so many `steps`, first within `bounds`.

    `also` is a second edit that belongs to it.
    """

    function: str
    old: str
    new: str
    verdict: str = ""
    steps: int = 0
    bounds: Bounds = first_with(commands=1)
    also: Edit | None = None

    def as_diff(self):
        """Return the lines that change, after their function and file. A mere insertion also gets the next line."""
        source = textwrap.dedent(inspect.getsource(resolve(f"raft_threads.{self.function}")))
        lines = list(difflib.ndiff(source.splitlines(), source.replace(self.old, self.new).splitlines()))
        shown = [number for number, line in enumerate(lines) if line[0] in "+-"]
        if not any(line[0] == "-" for line in lines):
            shown.append(shown[-1] + 1)
        *module, name = self.function.split(".")
        return "\n".join([f"  # in {name}, {'/'.join(module)}.py", *(lines[number] for number in shown)])

    @contextmanager
    def in_place(self):
        function = resolve(f"raft_threads.{self.function}")
        source = textwrap.dedent(inspect.getsource(function))
        assert source.count(self.old) == 1
        tree = ast.increment_lineno(ast.parse(source.replace(self.old, self.new)), function.__code__.co_firstlineno - 1)
        names = {}
        exec(compile(tree, function.__code__.co_filename, "exec"), function.__globals__, names)
        owner, _, name = f"raft_threads.{self.function}".rpartition(".")
        with replaced(resolve(owner), name, names[name]), self.also.in_place() if self.also else nullcontext():
            yield


MAJORITY = ("replication.index_stored_on_majority", "int(state.configuration.reached_by_majority(state.match_index))")
NO_NO_OP = Edit("election.become_leader", "append_no_op(state)", "pass")
_ALL_IS_COMMITTED = "0 < state.commit_index == state.log.last_index"
SKIPS_THE_NO_OP = NO_NO_OP._replace(new=f"{_ALL_IS_COMMITTED} or append_no_op(state)")
SKIPS_THE_NO_OP_AND_READS = SKIPS_THE_NO_OP._replace(
    also=Edit("reads.read_index", "== state.current_term:", f"== state.current_term or {_ALL_IS_COMMITTED}:")
)
ONE_AT_A_TIME = Edit(
    "membership.begin_joint_consensus_if_caught_up",
    "    state.catch_up = None",
    """    state.catch_up = None
    if len(set(state.configuration.members) ^ set(catch_up.new_members)) == 1:
        append_configuration(state, Configuration(catch_up.new_members))
        return""",
    COMPLETENESS,
    12,
    first_with(terms=3, servers=4, changes=1),
)
OWN_TERM_FIRST = Edit(
    ONE_AT_A_TIME.function,
    ONE_AT_A_TIME.old,
    f"""    if state.log.term_at(state.commit_index) != state.current_term:
        return
{ONE_AT_A_TIME.old}""",
)
ONE_AT_A_TIME_SAFELY = ONE_AT_A_TIME._replace(new=OWN_TERM_FIRST.new.replace(ONE_AT_A_TIME.old, ONE_AT_A_TIME.new))
RESTARTS, LATE = first_with(restarts=True), first_with(late=True)
CHANGES, SNAPSHOTS, PROGRESS = first_with(changes=2), first_with(snapshots=True), first_with(progress=True)
READS, RECOVERY = first_with(reads=2), first_with(restarts=True, progress=True)
PROGRESS_OF = {
    section: next(each for each in DEFAULT_BOUNDS if each.progress and each.section == section) for section in (6, 7, 8)
}
WRONG = {
    "commit an entry of any term": Edit(OUR_TERM[0], f" and {OUR_TERM[1]}", "", COMPLETENESS, 12, first_with(terms=4)),
    "the longer log wins": Edit(*UP_TO_DATE, "last_log_index >= log.last_index", COMPLETENESS, 8, first_with(terms=3)),
    "only the last term counts": Edit(*UP_TO_DATE, "last_log_term >= log.last_term", COMPLETENESS, 7),
    "the term or the index is at least ours": Edit(
        *UP_TO_DATE, "last_log_term >= log.last_term or last_log_index >= log.last_index", COMPLETENESS, 7
    ),
    "the vote is not saved": Edit(
        "state.State.unsaved",
        "else (self.current_term, self.voted_for)",
        "else (self.current_term, None)",
        ONE_LEADER,
        5,
        RESTARTS,
    ),
    "always delete everything after prev_log_index": Edit(
        "replication.handle_append_entries",
        "delete_conflicting_entries(state.log, request.entries)",
        "state.log.delete_from(request.prev_log_index + 1)",
        "A committed entry is deleted.",
        5,
        RESTARTS,
    ),
    "a vote from an earlier term is counted": Edit(
        "election.answers_our_candidacy",
        " and state.current_term == request.term == reply.term",
        "",
        ONE_LEADER,
        6,
        LATE,
    ),
    "the vote is not read from the disk": Edit(
        "server.node.state_from", "voted_for=saved.voted_for", "voted_for=None", ONE_LEADER, 5, RESTARTS
    ),
    "the last entry is not read from the disk": Edit(
        "server.node.state_from", "Log(saved.entries,", "Log(saved.entries[:-1],", COMPLETENESS, 6, RESTARTS
    ),
    "a follower forgets its vote when it hears from the leader": Edit(
        "replication.recognize_leader", "state.leader_id = leader_id", "state.voted_for = None", ONE_LEADER, 5, RESTARTS
    ),
    "a denied vote is counted": Edit("election.become_leader_if_elected", " if granted}", "}", ONE_LEADER, 4, RESTARTS),
    "the leader's own copy is a majority": Edit(
        "replication.index_stored_on_majority",
        "int(state.configuration.reached_by_majority(state.match_index))",
        "max(state.match_index.values())",
        COMPLETENESS,
        4,
        RESTARTS,
    ),
    "match_index is the leader's last index": Edit(
        "replication.handle_append_entries_reply",
        "last_new_index(request)",
        "state.log.last_index",
        COMPLETENESS,
        5,
        RESTARTS,
    ),
    "the consistency check looks only at the index": Edit(
        "replication.matches_previous_entry",
        "log.term_at(prev_log_index) == prev_log_term",
        "prev_log_index <= log.last_index",
        MATCHING,
        8,
        first_with(terms=3),
    ),
    "a follower commits up to its own last entry": Edit(
        "replication.follow_leader_commit",
        "last_new))",
        "state.log.last_index))",
        SAME_ENTRIES,
        6,
        RESTARTS,
    ),
    "a leader takes back an entry that a follower rejects": Edit(
        "replication.back_up_next_index",
        "    agreement =",
        "    state.log.delete_from(state.log.last_index)\n    agreement =",
        "Leader Append-Only is violated.",
        6,
        RESTARTS,
    ),
    "a new leader deletes the entries that it has not committed": Edit(
        "election.become_leader",
        "    state.role = Role.LEADER",
        "    state.log.delete_from(state.commit_index + 1)\n    state.role = Role.LEADER",
        COMPLETENESS,
        5,
        RESTARTS,
    ),
    "a follower goes back to an older leader's term": Edit(
        "replication.handle_append_entries",
        "    if election.is_stale(",
        "    if state.role is Role.FOLLOWER:\n        state.current_term = request.term\n    if election.is_stale(",
        COMPLETENESS,
        5,
        RESTARTS,
    ),
    "a new leader commits its whole log": Edit(
        "election.become_leader",
        "    append_no_op(state)",
        "    state.commit_index = state.log.last_index\n    append_no_op(state)",
        COMPLETENESS,
        10,
        first_with(terms=4),
    ),
    # Other sizes, late messages, and a slow disk
    "half is a majority": Edit(
        "configuration.Configuration.is_majority", "> len(ids)", ">= len(ids)", ONE_LEADER, 2, first_with(servers=2)
    ),
    "votes are kept for the next election": Edit(
        "election.begin_election",
        "state.votes = {state.id: True}",
        "state.votes[state.id] = True",
        ONE_LEADER,
        8,
        first_with(servers=4),
    ),
    "the first answer commits": Edit(
        *MAJORITY, "sorted(state.match_index.values())[-2:][0]", COMPLETENESS, 7, first_with(servers=5)
    ),
    "a leader counts entries that it has not saved": Edit(
        "replication.index_stored_on_majority",
        "(state.match_index)",
        "({**state.match_index, state.id: state.log.last_index})",
        COMPLETENESS,
        6,
        first_with(slow_disk=True),
    ),
    "a leader counts a command before its own write": Edit(
        "replication.append_command",
        "    return ",
        "    state.match_index[state.id] = state.log.last_index + 1\n    return ",
        COMPLETENESS,
        7,
        first_with(slow_disk=True),
    ),
    "match_index is taken from the present next_index": Edit(
        "replication.handle_append_entries_reply",
        "last_new_index(request)",
        "min(state.next_index[peer] - 1 + len(request.entries), state.log.last_index)",
        COMPLETENESS,
        8,
        first_with(commands=1, late=True),
    ),
    "commit an entry of any term, without a no-op": Edit(
        OUR_TERM[0], f" and {OUR_TERM[1]}", "", COMPLETENESS, 14, first_with(terms=4, commands=1), also=NO_NO_OP
    ),
    "a leader counts what it has sent as stored": Edit(
        "replication.append_entries_request",
        "    return AppendEntries(",
        "    state.match_index[peer] = state.log.last_index\n    return AppendEntries(",
        COMPLETENESS,
        5,
        RESTARTS,
    ),
    "a candidate needs two votes": Edit(
        "election.become_leader_if_elected",
        "state.configuration.is_majority(voters)",
        "len(voters) >= 2",
        ONE_LEADER,
        4,
        first_with(servers=4),
    ),
    # §6
    "one server at a time": ONE_AT_A_TIME,
    "one server at a time, but two changes at once": ONE_AT_A_TIME_SAFELY._replace(
        verdict=COMPLETENESS,
        steps=7,
        bounds=CHANGES,
        also=Edit("membership.refuse_impossible_change", "change_is_under_way(state)", "state.catch_up"),
    ),
    "one server at a time, but one may join while another leaves": ONE_AT_A_TIME_SAFELY._replace(
        new=ONE_AT_A_TIME_SAFELY.new.replace("== 1:", "in (1, 2) and len(catch_up.learners) == 1:"),
        verdict=COMPLETENESS,
        steps=9,
        bounds=first_with(spares=1, new_size=3),
    ),
    "one server at a time, but a new server counts while it catches up": ONE_AT_A_TIME_SAFELY._replace(
        verdict=COMPLETENESS,
        steps=7,
        bounds=first_with(spares=1, new_size=4),
        also=Edit(
            MAJORITY[0],
            "    return",
            "    if state.catch_up:\n        return sorted(state.match_index.values())[-2]\n    return",
        ),
    ),
    "a majority of either configuration elects": Edit(
        "configuration.Configuration.is_majority", "all([", "any([", COMPLETENESS, 6, CHANGES
    ),
    "a majority of C_new alone commits": Edit(
        "configuration.Configuration.reached_by_majority",
        "for ids in self.sets:",
        "for ids in self.sets[-1:]:",
        COMPLETENESS,
        5,
        CHANGES,
    ),
    "a majority of C_old alone commits": Edit(
        "configuration.Configuration.reached_by_majority",
        "for ids in self.sets:",
        "for ids in self.sets[:1]:",
        COMPLETENESS,
        14,
        first_with(spares=1, new_size=1),
    ),
    "a deleted configuration stays in use": Edit(
        "log.Log.delete_from", " if each[0] < index]", "]", COMPLETENESS, 11, first_with(terms=4, changes=1)
    ),
    # §7
    "a snapshot of the whole log": Edit(
        "compaction.snapshot_metadata",
        "(state.last_applied)",
        "(state.log.last_index)",
        WRONG_SNAPSHOT,
        6,
        SNAPSHOTS,
    ),
    "a snapshot of all that is committed": Edit(
        "compaction.snapshot_metadata", "(state.last_applied)", "(state.commit_index)", WRONG_SNAPSHOT, 7, SNAPSHOTS
    ),
    "a follower with the snapshot has the whole log": Edit(
        "compaction.handle_install_snapshot_reply",
        "request.last_included_index",
        "state.log.last_index",
        STUCK,
        5,
        PROGRESS_OF[7],
    ),
    "a long log needs no snapshot": Edit(
        "compaction.is_known_already", "state.commit_index", "state.log.last_index", STUCK, 6, PROGRESS_OF[7]
    ),
    "the state machine is never reset": Edit(
        "compaction.must_reset_state_machine", "return state", "return False and state", SAME_ENTRIES, 10, SNAPSHOTS
    ),
    "a follower keeps its commit_index when it installs a snapshot": Edit(
        "compaction.install_snapshot",
        "max(state.commit_index, metadata.last_included_index)",
        "state.commit_index",
        "A rule fails.",
        6,
        first_with(snapshots=True, changes=1),
    ),
    # §8
    "a leader trusts its role": Edit(
        "reads.leadership_is_confirmed",
        " and state.configuration.is_majority(answered | {state.id})",
        "",
        STALE,
        9,
        READS,
    ),
    "a read waits only until its index is committed": Edit(
        "reads.may_be_answered", "state.last_applied", "state.commit_index", STALE, 6, first_with(reads=1)
    ),
    "the heartbeats of an earlier read count": Edit(
        "reads.leadership_is_confirmed", "newest >= read_round", "newest > 0", STALE, 10, READS
    ),
    "a late answer counts for the newest round": Edit(
        "reads.record_heartbeat_answer",
        "max(read_round, state.reads.answered.get(peer, 0))",
        "state.reads.newest",
        STALE,
        10,
        first_with(reads=1, late=True),
    ),
    # Progress
    "a voter wants a better log than its own": Edit(*UP_TO_DATE, UP_TO_DATE[1].replace(">=", ">"), STUCK, 0, PROGRESS),
    "the vote is never cleared": Edit(
        "election.adopt_newer_term", "state.voted_for = None", "pass", STUCK, 3, PROGRESS
    ),
    "next_index stops at 2": Edit(
        "replication.back_up_next_index", "max(agreement,", "max(2, agreement,", STUCK, 3, RECOVERY
    ),
    "next_index is never backed up": Edit(
        "replication.handle_append_entries_reply",
        "back_up_next_index(state, peer, request, reply)",
        "pass",
        STUCK,
        3,
        RECOVERY,
    ),
    "a follower commits only with new entries": Edit(
        "replication.last_new_index",
        "request.prev_log_index + len(request.entries)",
        "request.entries[-1].index if request.entries else 0",
        STUCK,
        0,
        PROGRESS,
    ),
    "match_index is one too low": Edit(
        "replication.record_match", "[peer], index)", "[peer], index - 1)", STUCK, 0, PROGRESS
    ),
    "the current term is stale": Edit("election.is_stale", "term < state", "term <= state", STUCK, 0, PROGRESS),
    "joint consensus never ends": Edit(
        "membership.advance_change", "leave_joint_consensus_if_committed(state)", "pass", STUCK, 2, PROGRESS_OF[6]
    ),
    "a new server never catches up": Edit(
        "membership.record_catch_up", "[learner] < catch_up", "[learner] <= catch_up", STUCK, 2, PROGRESS_OF[6]
    ),
    "a removed server never runs for election": Edit(
        "membership.may_start_election",
        "log.configuration_index > state.commit_index",
        "False",
        STUCK,
        6,
        PROGRESS_OF[6],
    ),
    "a snapshot is sent although the entry is there": Edit(
        "compaction.needs_snapshot", "] < state", "] <= state", STUCK, 0, PROGRESS_OF[7]
    ),
    "a read waits for a later round": Edit(
        "reads.leadership_is_confirmed", "newest >= read_round", "newest > read_round", STUCK, 3, PROGRESS_OF[8]
    ),
    "a leader whose log is committed skips the no-op, but a read waits for it": SKIPS_THE_NO_OP._replace(
        verdict=STUCK, steps=7, bounds=PROGRESS_OF[8]
    ),
}
# For five servers only, so these are not among the others, which `explore` judges with every size.
FLEXIBLE_QUORUMS = {
    "four of five elect": Edit(
        "election.become_leader_if_elected", "state.configuration.is_majority(voters)", "len(voters) >= 4"
    ),
    "two of five commit": Edit(*MAJORITY, "sorted(state.match_index.values())[-2]"),
}
SAFE = {
    "also commit an old entry that all servers store": Edit(
        *OUR_TERM, "(state.log.term_at(n) == state.current_term or min(state.match_index.values()) >= n)"
    ),
    "next_index starts at 1": Edit("election.become_leader", "state.log.last_index + 1", "1"),
    "next_index goes back by one": Edit(
        "replication.back_up_next_index",
        "index_to_try_next(state.log, request.prev_log_index, reply)",
        "request.prev_log_index",
    ),
    "both the term and the index must be at least ours": Edit(
        *UP_TO_DATE, "last_log_term >= log.last_term and last_log_index >= log.last_index"
    ),
    "an even number of servers commits on half of them, and elects with more": Edit(
        "configuration.Configuration.reached_by_majority", "(len(reached) - 1) // 2", "len(reached) // 2"
    ),
    "no no-op": NO_NO_OP,
    "a leader whose log is committed skips the no-op, and reads without it": SKIPS_THE_NO_OP_AND_READS,
    "a candidate accepts entries without giving up its election": Edit(
        "replication.recognize_leader", "election.become_follower(state)", "pass"
    ),
    "one server at a time, once an entry of the leader's term is committed": ONE_AT_A_TIME_SAFELY,
    "a follower installs a snapshot unless it has applied all of it": Edit(
        "compaction.is_known_already", "state.commit_index", "state.last_applied"
    ),
    "a read waits for the leader's whole log": Edit(
        "reads.read_index", "return state.commit_index", "return state.log.last_index"
    ),
}
