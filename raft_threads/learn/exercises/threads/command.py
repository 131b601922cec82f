"""`run_demo.py exercise threads DIR`, and `check` and `solution` for what is written there."""

import ast
import textwrap
from bdb import BdbQuit
from pathlib import Path

from raft_threads.cli.hints import hint, page, this_python
from raft_threads.cli.paragraphs import wrapped
from raft_threads.learn.exercises.earlier_folders import add_earlier_fields_to_state
from raft_threads.learn.exercises.exercise import (
    NOTE,
    PROJECT,
    TO_BE_WRITTEN,
    ExerciseError,
    functions_in,
    functions_of,
    make_learners_file,
    missing_in,
)
from raft_threads.learn.exercises.threads import optional_parts
from raft_threads.learn.rules.book.threads import CHAPTER, FIRST_SERVER
from raft_threads.learn.rules.optional_parts import leaves_out
from raft_threads.server.system.platforms import to_type

THREADS, NAME, SEEDS = "threads", "server.py", range(32)
SAYS = "write the threads of a server, with a lock and a condition, in an hour"
TIMER_RULE = "F2.Followers.2"
NOT_ALONE = (
    "The election timer and the optional parts were not checked. For that, we run one server alone, and need `TIMING`, "
    "`call` and `answer` to work as they do in first_server.py."
)
INTRODUCTION = '''\
"""A Raft server whose threads are yours to write: the five methods that raise NotImplementedError.

The paper's rules are provided. Each is a plain function of `self.state` that never waits, and the docstrings name
those that you need. `self.changed` is the server's one lock, and its condition. `save` and `call` are ready to use.

`save` writes the state to disk, and then notifies all threads. The docstrings say where ours calls it. You may save
later, and only notify there, as long as the disk has each change before another server relies on it.
"""
'''
DOCSTRINGS = {
    "run_elections": """Start an election whenever the election timer runs out (§5.2). This thread runs forever.

Each timeout is `randomized_election_timeout(TIMING, random.random())` seconds long. `answer` restarts the timer
by setting `self.timer_restarted`, and this thread clears that again. When the timer runs out on a server whose
`self.state.role` is not `Role.LEADER`, call `election.begin_election(self.state)`, and `self.save()`.""",
    "ask_for_votes": """Ask `peer` for its vote whenever this server is a candidate (§5.2). This thread runs forever.

There is work when `election.awaits_vote_of(self.state, peer)`. The `request` is then
`election.vote_request(self.state)`, and its `reply` is `RequestVoteReply(*call(peer, request))`. Count that
with `election.handle_request_vote_reply(self.state, peer, request, reply)`, and `self.save()`.""",
    "replicate_to": """Send entries and heartbeats to `peer` while this server leads (§5.3). This thread runs forever.

Only a leader may make a `request`, with `replication.append_entries_request(self.state, peer)`. Its `reply` is
`AppendEntriesReply(*call(peer, request))`. Hand both to
`replication.handle_append_entries_reply(self.state, peer, request, reply)`, and `self.save()`. The next request
is due as soon as `replication.has_entries_for(self.state, peer)`, or else after
`TIMING.heartbeat_interval` seconds.""",
    "answer": """Return the reply to a peer's request (Fig. 2). Each request has a thread of its own.

If `kind` is "RequestVote", the reply is `election.handle_request_vote(self.state, RequestVote(*fields))`.
Otherwise it is `replication.handle_append_entries(self.state, AppendEntries(*fields))`. Restart the election
timer if `election.restarts_election_timer(reply, request_term=fields[0])`, and for no other request. Call
`self.save()` before you return.""",
    "put": """Replicate `command`, and return True once it is committed (§5.3). Several threads may call this at once.

Return False if this server is not the leader. Otherwise make an `entry` with
`replication.append_command(self.state, command.encode())`, and `self.save()`. The entry is committed when
`self.state.commit_index` reaches `entry.index` while `self.state.current_term` is still `entry.term`. If the term
changes first, return False, because a new leader may replace the entry.""",
}


def main(what: str, where: Path | None, name: str | None) -> int | None:
    """Run `exercise WHAT WHERE NAME` if it is about a learner's server.py; return the exit code, or None if it is not.

    Raises ExerciseError.
    """
    directory = where or Path()
    if what == THREADS:
        begin(directory)
        return 0
    if what == "solution" and str(where) == THREADS:
        text = FIRST_SERVER.read_text(encoding="utf-8")
        methods = (functions_in(text)[f"Server.{each}"] for each in DOCSTRINGS)
        print("\n\n".join("\n".join(text.splitlines()[each.lineno - 1 : each.end_lineno]) for each in methods))
        return 0
    is_theirs = (directory / NAME).exists() and not any((directory / other).exists() for other in (NOTE, "raft.py"))
    if what == "check" and (name == THREADS or (name is None and is_theirs)):
        return 0 if check(directory / NAME) else 1
    return None


def blank() -> str:
    """Return `first_server.py` with a docstring in place of each body that the learner writes."""
    text = FIRST_SERVER.read_text(encoding="utf-8")
    lines, methods = text.splitlines(keepends=True), functions_in(text)
    for name, docstring in reversed(DOCSTRINGS.items()):
        method = methods[f"Server.{name}"]
        optional = "".join(f"# Optional: {part}\n" for part in optional_parts.BY_METHOD.get(name, ()))
        body = f'"""{docstring}\n"""\n{optional}raise NotImplementedError("{TO_BE_WRITTEN}{name}")\n'
        signature = lines[method.lineno - 1].partition("  #")[0].rstrip()
        lines[method.lineno - 1 : method.end_lineno] = [f"{signature}\n", textwrap.indent(body, " " * 8)]
    lines[: ast.parse(text).body[0].end_lineno] = [INTRODUCTION]
    text = "".join(lines).replace("os.path.dirname(os.path.dirname(__file__))", repr(str(PROJECT)))
    return text.replace("        self.file = open", "        self.timer_restarted = False\n        self.file = open")


def begin(directory: Path) -> None:
    """Make DIR/server.py, and print the next steps."""
    path = directory / NAME
    make_learners_file(path, blank(), "raft.py")
    print(f"{path} has five methods for you to write:")
    print_places(path, list(DOCSTRINGS))
    print(f"Read {page(CHAPTER)} and the docstrings. Then check what you wrote:")
    print(f"   {hint('exercise', 'check', directory)}")


def print_places(path: Path, names: list[str]) -> None:
    """Print where these methods are."""
    methods = functions_of(path)
    print("\n".join(f"   {name}, {path}:{methods[f'Server.{name}'].lineno}" for name in names))


def check(path: Path) -> bool:
    """Simulate the file; return whether all of it is written and right."""
    from raft_threads.learn.exercises.threads.lone_server import habits_of, request_without_reply  # slow to load
    from raft_threads.learn.simulation.one_file.command import Report, first_failure, tell_of_failure
    from raft_threads.learn.simulation.one_file.records import CannotSimulate

    methods = functions_of(path)
    present = [f"Server.{name}" for name in DOCSTRINGS if f"Server.{name}" in methods]  # others may have new names
    if missing := [name.partition(".")[2] for name in missing_in(methods, present)]:
        print(f"Not written yet: {len(missing)} of {len(DOCSTRINGS)}. A server needs all of them to run:")
        print_places(path, missing)
        return False
    add_earlier_fields_to_state()
    print(f"Simulating {path} with {len(SEEDS)} seeds.", flush=True)
    try:
        seed, report = first_failure(path, SEEDS)
        habits = None if report.caption else habits_of(str(path))
        # The picture would show the peer's thread, which can't use that None.
        may_lack_a_reply = "NoneType" in report.caption or (report.caption and not (report.commands or report.rules))
        if may_lack_a_reply and (request := request_without_reply(str(path))):
            report = Report(
                report.commands, f"`answer` returns None for the {request}. It must always return the reply."
            )
    except CannotSimulate as error:
        raise ExerciseError(str(error)) from error
    except BdbQuit as error:
        raise ExerciseError("stopped in the debugger") from error
    if report.caption:
        tell_of_failure(path, seed, report, None, repeat=True)
        return False
    if habits is not None and habits.mistake:
        print("\n".join(wrapped(f"All seeds passed, but the election timer is wrong. {habits.mistake}", first="")))
        print(f"   {hint('rule', TIMER_RULE)}")
        return False
    print(f"All green: {report.commands} calls of put returned True.")
    if habits is None:
        print("\n".join(wrapped(NOT_ALONE, first="")))
    elif habits.missing:
        print(leaves_out(habits.missing))
    print("Now run your file as three real processes, which keep their files in a temporary folder:")
    print(f"   {to_type([this_python(), str(path)])}\nCompare with ours:\n   {hint('exercise', 'solution', THREADS)}")
    return True
