"""A run as a pytest test: a straight list of calls of the rules, on fresh states, to step through in a debugger."""

from __future__ import annotations

import textwrap
from typing import Optional

from raft_threads.learn.explore import _safety
from raft_threads.learn.explore._model import Kind, Rpc, Step
from raft_threads.learn.explore._printing import sentences_of, verdict_of
from raft_threads.learn.explore._search import Run
from raft_threads.learn.explore._servers import ALL_ENTRIES, NAMES, Server
from raft_threads.messages import RequestVote
from raft_threads.state import State


class Replay:
    """Three new servers. It does what their threads would do around the rules, and checks Fig. 3."""

    def __init__(self) -> None:
        self._servers = {name: Server.started(name) for name in NAMES}
        self._views = {name: server.view() for name, server in self._servers.items()}
        self._history = _safety.History()
        self.states = [server.state for server in self._servers.values()]

    def save_and_apply(self, state: State) -> None:
        """Save what a rule has changed, and apply committed entries. Raises InvariantViolation."""
        server, before = self._servers[state.id], self._views[state.id]
        server.save_and_apply()
        self._views[state.id] = server.view()
        _safety.check_change(before, self._views[state.id])

    def restart(self, state: State) -> State:
        """Return the state of a server after a crash: what it reads from its disk."""
        server = self._servers[state.id]
        server.restart()
        self._views[state.id] = server.view()
        self.save_and_apply(server.state)
        return server.state

    def check_figure_3(self) -> None:
        """Raise InvariantViolation if a property does not hold."""
        self._history = _safety.check_cluster(list(self._views.values()), self._history)


_BEGINNING = '''"""A run that `explore` has found. {verdict}

If the rules change, the run may take another course. The test then passes, or is
skipped at the first step that is no longer possible.
"""

import pytest

from raft_threads import election, replication
from raft_threads.learn.explore.replay import Replay
{more}from raft_threads.state import Role


def only_if(is_possible, step, otherwise):
    if not is_possible:
        pytest.skip(f"step {{step}} is no longer possible: {{otherwise}}")

{edit}
def test_figure_3_holds_in_this_run():
    run = Replay()
    n1, n2, n3 = run.states
'''
_EDIT = '''
@pytest.fixture(autouse=True)
def without_the_rule():
    """Delete this function to see what the same run does with the rule."""
    with RULES["{rule}"].left_out():
        yield

'''


def _source_of_test(run: Run, without: Optional[str] = None) -> str:
    """Return a test file that replays `run`, `without` a rule of the rule book if one is named."""
    more, edit = ("from raft_threads.learn.rules import RULES\n", _EDIT.format(rule=without)) if without else ("", "")
    lines = []
    for number, (sentence, (step, rpc, _)) in enumerate(zip(sentences_of(run), run.steps), 1):
        lines += ["", *textwrap.wrap(f"{number}. {sentence}", 100, initial_indent="# ", subsequent_indent="# ")]
        lines += _calls_alone(number, step) if rpc is None else _calls_of_rpc(number, step, rpc)
        lines.append("run.check_figure_3()")
    beginning = _BEGINNING.format(verdict=verdict_of(run.error)[0], more=more, edit=edit)
    return beginning + textwrap.indent("\n".join(lines), "    ") + "\n"


def _calls_alone(number: int, step: Step) -> list[str]:
    name = step.server
    if step.kind is Kind.RESTARTS:
        return [f"{name} = run.restart({name})"]
    if step.kind is Kind.GETS_A_COMMAND:
        calls = [_only_if_leader(number, name), f'replication.append_command({name}, b"x")']
    else:
        calls = [f'only_if({name}.role is not Role.LEADER, {number}, "{name} is the leader")']
        calls += [f"election.begin_election({name})", f"election.become_leader_if_elected({name})"]
    return [*calls, f"run.save_and_apply({name})"]


def _calls_of_rpc(number: int, step: Step, rpc: Rpc) -> list[str]:
    sender, receiver = rpc.sender, rpc.receiver
    if rpc.request is None:
        return _calls_for_any_request(sender, receiver)
    rule = (
        "election.handle_request_vote" if isinstance(rpc.request, RequestVote) else "replication.handle_append_entries"
    )
    is_delayed = step.is_late or step.kind in (Kind.REQUEST_IS_DELAYED, Kind.REPLY_IS_DELAYED)
    request, reply = ("late_request", "late_reply") if is_delayed else ("request", "reply")
    calls = [] if step.is_late else _calls_for_request(number, rpc, request)
    if step.kind not in (Kind.REQUEST_IS_DELAYED, Kind.REPLY_ARRIVES):
        calls += [f"{reply} = {rule}({receiver}, {request})", f"run.save_and_apply({receiver})"]
    if step.kind in (Kind.CALLS, Kind.REPLY_ARRIVES):
        calls += [f'{rule}_reply({sender}, "{receiver}", {request}, {reply})', f"run.save_and_apply({sender})"]
    return calls


def _calls_for_request(number: int, rpc: Rpc, request: str) -> list[str]:
    sender, receiver = rpc.sender, rpc.receiver
    if isinstance(rpc.request, RequestVote):
        otherwise = f"{sender} is not waiting for {receiver}'s vote"
        is_possible = f'election.awaits_vote_of({sender}, "{receiver}")'
        return [f'only_if({is_possible}, {number}, "{otherwise}")', f"{request} = election.vote_request({sender})"]
    arguments = f'{sender}, "{receiver}", max_entries={len(rpc.request.entries)}'
    return [_only_if_leader(number, sender), f"{request} = replication.append_entries_request({arguments})"]


def _calls_for_any_request(sender: str, receiver: str) -> list[str]:
    """Return the calls of a step in which the sender failed to make its request."""
    return [
        f'if election.awaits_vote_of({sender}, "{receiver}"):',
        f"    election.vote_request({sender})",
        f"for most in ({ALL_ENTRIES}, 1, 0) if {sender}.role is Role.LEADER else ():",
        f'    replication.append_entries_request({sender}, "{receiver}", max_entries=most)',
    ]


def _only_if_leader(number: int, name: str) -> str:
    return f'only_if({name}.role is Role.LEADER, {number}, "{name} is not the leader")'
