"""Calls each written function on its small cases, and shows the smallest one in which it doesn't meet a demand."""

import textwrap
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence, Set
from copy import copy
from functools import partial
from typing import Any

from raft_threads.learn.exercises.section_5 import demands, small_cases
from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions, Mistake, me_of
from raft_threads.learn.exercises.section_5.learner_api import OF_LEADERS
from raft_threads.learn.exercises.section_5.search import Attempt, Trouble, first_of
from raft_threads.learn.exercises.section_5.small_cases import Box, Case, entries_of
from raft_threads.log import Log, LogEntry
from raft_threads.messages import RequestVote, RequestVoteReply
from raft_threads.server.events.trace import Header, Trace
from raft_threads.state import Role, State

WIDTH = 100
CASES: dict[str, Callable[[], Iterator[Case]]] = {
    "see_term": small_cases.terms,
    "start_election": small_cases.no_leaders,
    "request_vote": small_cases.vote_requests,
    "request_vote_reply": small_cases.vote_replies,
    "hear_leader": small_cases.no_leaders,
    "restarts_timer": small_cases.answered_requests,
    "become_leader": small_cases.winners,
    "append_entries_for": small_cases.peers_to_send_to,
    "append_entries": small_cases.append_requests,
    "append_entries_reply": small_cases.append_replies,
    "is_up_to_date": small_cases.logs_to_compare,
    "advance_commit_index": small_cases.replicated_logs,
    "follow_commit_index": small_cases.accepted_requests,
    "apply": small_cases.entries_to_apply,
    "restart": small_cases.crashes,  # with what `to_save` returns
}


class WrongCase(Trouble):
    """A single call that doesn't meet a demand. Its `detail` is ready to print, and its trace is empty."""


def first_wrong_case(functions: Functions, names: Collection[str]) -> tuple[Attempt, Trouble] | None:
    """Return the smallest wrong case of the first of these functions that has one; None if none has."""
    return first_of(call for name in CASES if name in names for call in _calls_of(functions, name))


def first_wrong_function(functions: Functions, suspects: Sequence[str]) -> tuple[Attempt, Trouble] | None:
    """Return the smallest case of the first suspect that is wrong by itself; None if none is. The trouble names it.

    The case must fail among our functions, because the suspect may call a wrong one of the learner's. It must also fail
    among the learner's, because the suspect may rely on what those do.
    """
    written = functions.in_use
    for name in suspects:
        with functions.using(["to_save", name] if name == "restart" else [name]):
            for call in _calls_of(functions, "restart" if name == "to_save" else name):
                trouble = call.play()
                if trouble is not None and fails_with(functions, written, call):
                    return call, trouble._replace(function=name)
    return None


def fails_with(functions: Functions, theirs: Collection[str], attempt: Attempt) -> bool:
    """Return whether an attempt goes wrong with these functions of the learner, and ours for all others."""
    with functions.using(theirs):
        return attempt.play() is not None


def _calls_of(functions: Functions, name: str) -> Iterator[Attempt]:
    """Yield the call of a function in each of its cases, the smallest first."""
    story = f"A correct cluster can make this call of {name}:"
    for me, arguments in sorted(CASES[name](), key=_size_of):
        yield Attempt(story, partial(_try_case, functions, name, me, arguments))


def _size_of(case: Case) -> tuple[int, int, int]:
    me, arguments = case
    entries = getattr(arguments.get("request"), "entries", ())
    return len(me.servers), len(me.log) + len(entries), me.current_term


def _try_case(functions: Functions, name: str, me: Box, arguments: Mapping[str, Any]) -> Trouble | None:
    """Return the case and the first demand that it doesn't meet; None if it meets all."""
    try:
        state = _state_of(me, functions)
        if me.role is Role.LEADER:  # it need not keep its votes
            me = me._replace(votes=copy(me_of(state).votes))
        result, state = _call(functions, name, state, *arguments.values())
    except Mistake as mistake:
        return _trouble(me, arguments, {}, str(mistake))
    now = _box_of(state)
    unmet = next(getattr(demands, name)(me, now, result, **arguments), None)
    if unmet is None:
        return None
    changes = {field: value for field, value in now._asdict().items() if value != getattr(me, field)}
    returns = {} if result is None else {"applies" if name == "apply" else "returns": result}
    return _trouble(me, arguments, {**returns, "changes": _fields(changes) or "nothing"}, unmet)


def _call(functions: Functions, name: str, state: State, *arguments: Any) -> tuple[Any, State]:
    """Call a function as a server does. Return its result, and the server's state afterwards."""
    bridge = Bridge(functions)
    if name == "restart" and name not in functions.in_use:  # ours doesn't know the names in their dict
        on_disk = {field: getattr(state, field) for field in ("id", "current_term", "voted_for", "log")}
        return None, bridge.State(**on_disk)
    if name == "restart":
        saved = functions.run("to_save", me_of(state))
        restarted = State("n1", state.configuration.servers)
        functions.run("restart", me_of(restarted), saved)
        return None, restarted
    if name == "apply":
        return bridge.entries_to_apply(state, max_entries=1000), state
    if name == "append_entries_for":
        return bridge.append_entries_request(state, arguments[0], max_entries=1000, max_bytes=1_000_000), state
    if name in ("request_vote", "restarts_timer", "append_entries"):
        return bridge.decide(name, state, *arguments), state
    if name == "follow_commit_index":
        functions.call("append_entries", state, *arguments)  # it may do a part of the work
    result = functions.call(name, state, *arguments)
    return result if name == "is_up_to_date" else None, state


def _state_of(me: Box, functions: Functions) -> State:
    """Return the server of a case. It gets its role from the learner's functions, as it would in a run."""
    state = State("n1", me.servers, me.current_term, me.voted_for, Log(entries_of(me.log)))
    if me.role is not Role.FOLLOWER:
        _run_for_election(state, me, functions)
    state.role, state.commit_index, state.last_applied = me.role, me.commit_index, me.last_applied
    state.next_index, state.match_index = dict(me.next_index), dict(me.match_index)
    return state


def _run_for_election(state: State, me: Box, functions: Functions) -> None:
    """Go back to the term before, and collect `me.votes`. A candidate with a majority is about to become leader."""
    log = state.log
    state.log = Log([entry for entry in entries_of(me.log) if entry.term < me.current_term], log.start)
    state.current_term, state.voted_for = me.current_term - 1, None
    functions.run("start_election", me_of(state))
    request = RequestVote(me.current_term, "n1", state.log.last_index, state.log.last_term)
    for count, voter in enumerate(sorted(me.votes - {"n1"}), 2):
        if me.role is Role.CANDIDATE and count > len(me.servers) / 2:
            me_of(state).votes |= {voter}
        else:
            functions.run("request_vote_reply", me_of(state), voter, request, RequestVoteReply(request.term, True))
    state.log = log


def _box_of(state: State) -> Box:
    me = me_of(state)
    log = tuple(entry.term for entry in me.log)
    volatile = me.commit_index, me.last_applied, me.servers, me.votes, state.next_index or {}, state.match_index or {}
    return Box(me.role, me.current_term, me.voted_for, log, *volatile)


def _trouble(me: Box, arguments: Mapping[str, Any], outcome: Mapping[str, Any], why: str) -> Trouble:
    """Return a case as a table: the server before the call, the arguments, the outcome. Below it is `why`."""
    fields = {field: value for field, value in me._asdict().items() if value or field not in ("votes", *OF_LEADERS)}
    rows = {"n1": _fields(fields), **arguments, **outcome}
    table = [
        textwrap.fill(_text_of(value), WIDTH, initial_indent=f"   {title:9}", subsequent_indent=" " * 12)
        for title, value in rows.items()
    ]
    lines = [*table, "   3/1: entry 3, of term 1", "", textwrap.fill(why, WIDTH, break_on_hyphens=False)]
    return WrongCase("", "\n".join(lines), Trace(Header(me.servers), []))


def _fields(values: Mapping[str, Any]) -> str:
    """Return `name=value` for each field. A log is shown by its entries."""
    shown = {name: entries_of(value) if name == "log" else value for name, value in values.items()}
    return ", ".join(f"{name}={_text_of(value)}" for name, value in shown.items())


def _text_of(value: Any) -> str:
    if isinstance(value, LogEntry):
        return f"{value.index}/{value.term}"
    if hasattr(value, "_fields"):  # a message; the fields with defaults are not in Fig. 2
        fields = {name: each for name, each in value._asdict().items() if name not in value._field_defaults}
        return f"{type(value).__name__}({_fields(fields)})"
    if isinstance(value, Mapping):
        return "{" + " ".join(f"{key}:{each}" for key, each in value.items()) + "}"
    if isinstance(value, (Set, tuple, list)):
        return "[" + " ".join(sorted(map(_text_of, value))) + "]"
    return value.name if isinstance(value, Role) else str(value)
