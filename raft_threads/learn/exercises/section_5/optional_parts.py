"""What our `append_entries_reply` does, and a learner's need not. Without it, some entries are sent again."""

from raft_threads.learn.exercises.section_5.checked_calls import Functions, Mistake, me_of
from raft_threads.log import Log, LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply
from raft_threads.state import Role, State

# The replies after which next_index stays at 4: match_index, the request's prev_log_index, and whether it succeeded.
REPLIES = {
    "ignoring the rejection of an earlier request": [(0, 4, False), (0, 1, False)],
    "keeping next_index above match_index after a rejection": [(3, 3, False)],
    "not lowering next_index after a late success": [(1, 1, True)],
}


def parts_missing_in(functions: Functions) -> list[str]:
    """Return the optional parts that the `append_entries_reply` in use leaves out."""
    return [says for says, replies in REPLIES.items() if any(_next_index(functions, *each) != 4 for each in replies)]


def _next_index(functions: Functions, match_index: int, prev_log_index: int, success: bool) -> int | None:
    """Return what becomes of a next_index of 4 after the reply to a heartbeat; None if the function fails."""
    log = Log(LogEntry(index, 1) for index in range(1, 5))
    leader = State("n1", ("n1", "n2", "n3"), 1, "n1", log, role=Role.LEADER)
    leader.next_index = {"n2": 4, "n3": 5}
    leader.match_index = {"n1": 4, "n2": match_index, "n3": 0}
    request = AppendEntries(1, "n1", prev_log_index, 1, (), 0)
    try:
        functions.run("append_entries_reply", me_of(leader), "n2", request, AppendEntriesReply(1, success))
    except Mistake:
        return None
    return leader.next_index.get("n2")
