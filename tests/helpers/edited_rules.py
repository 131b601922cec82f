"""Edits that a learner might make to the rules, each with the verdict that `explore` must give."""

import ast
import difflib
import inspect
import textwrap
from contextlib import contextmanager
from typing import NamedTuple

from raft_threads.learn.explore._model import Bounds
from raft_threads.learn.rules.rule import replaced, resolve

COMPLETENESS, ONE_LEADER = "Leader Completeness is violated.", "Election Safety is violated."
MATCHING, SAME_ENTRIES = "Log Matching is violated.", "State Machine Safety is violated."
UP_TO_DATE = (
    "election.is_at_least_as_up_to_date",
    "(last_log_term, last_log_index) >= (log.last_term, log.last_index)",
)
OUR_TERM = ("replication.advance_commit_index", "state.log.term_at(n) == state.current_term")


class Edit(NamedTuple):
    """In `function`, `new` replaces `old`. The search gives `verdict` after so many `steps`, first within `bounds`."""

    function: str
    old: str
    new: str
    verdict: str = ""
    steps: int = 0
    bounds: Bounds = Bounds(2, commands=1)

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
        with replaced(resolve(owner), name, names[name]):
            yield


RESTARTS, LATE = Bounds(2, restarts=True), Bounds(2, late=True)
WRONG = {
    "commit an entry of any term": Edit(OUR_TERM[0], f" and {OUR_TERM[1]}", "", COMPLETENESS, 12, Bounds(4)),
    "the longer log wins": Edit(*UP_TO_DATE, "last_log_index >= log.last_index", COMPLETENESS, 8, Bounds(3)),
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
        Bounds(3),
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
    # This one is wrong. But a reply makes a majority of three servers, so its harm needs five.
    "a reply from an earlier term is believed": Edit(
        "replication.answers_our_leadership", " and state.current_term == request.term == reply.term", ""
    ),
}
