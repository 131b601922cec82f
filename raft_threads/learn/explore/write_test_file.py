"""A run as a pytest test: a straight list of calls on fresh servers, to step through in a debugger."""

import json
import textwrap
from collections.abc import Callable, Iterator
from typing import Any

from raft_threads.learn.explore.bounds import Bounds
from raft_threads.learn.explore.model import FAILURES, Fate, Step
from raft_threads.learn.explore.outside_state import NoVerdict
from raft_threads.learn.explore.printing import sentences_of, verdict_of
from raft_threads.learn.explore.search import Run
from raft_threads.learn.explore.section_5 import ALL_BYTES, Act
from raft_threads.learn.simulation.watchdog import Calls
from raft_threads.messages import RequestVote
from raft_threads.server.system.runtime import has_left_the_debugger

_FILE = '''"""A run that `explore` has found. {verdict}

If the rules change, the run may go differently. The test then passes, or is
skipped at the first step that is no longer possible.
"""

import pytest

{imports}

def only_if(is_possible, step, otherwise):
    if not is_possible:
        pytest.skip(f"step {{step}} is no longer possible: {{otherwise}}")

{edit}
def {name}():
{body}
'''
_IMPORTS = """from raft_threads import election, replication
from raft_threads.learn.explore.replay import Replay
{more}from raft_threads.state import Role
"""
_EDIT = '''
@pytest.fixture(autouse=True)
def without_the_rule():
    """Delete this function to see what the same run does with the rule."""
    with RULES["{rule}"].left_out():
        yield

'''
# The bounds that change what a server does, and not only which steps the search tries.
_KIND_OF_CLUSTER = ("servers", "spares", "changes", "snapshots", "reads", "slow_disk", "slow_apply")


def source_of_test(run: Run, calls: Calls, without: str | None = None) -> str:
    """Return a test that replays `run`, `without` a rule if one is named. Raises NoVerdict if it does not replay."""
    body = next((body for body in _bodies(run) if _ends_in(run.error, body, calls)), None)
    if body is None:
        raise NoVerdict(
            "a run goes wrong in the search, but not on fresh servers; a rule may depend only on its arguments, and "
            "if it remembers something, keep it in `State`"
        )
    return _FILE.format(
        verdict=verdict_of(run.error)[0],
        imports=_IMPORTS.format(more="from raft_threads.learn.rules import RULES\n" if without else ""),
        edit=_EDIT.format(rule=without) if without else "",
        name="test_figure_3_holds_in_this_run" if run.calm_steps is None else "test_the_cluster_recovers_from_this_run",
        body=textwrap.indent(body, "    "),
    )


def _ends_in(error: BaseException, body: str, calls: Calls) -> bool:
    """Return whether the `body` of a test fails as the search did. Here, nothing is cached or shared."""
    try:
        with calls:
            exec(_IMPORTS.format(more="") + body, {"only_if": lambda *condition: None})
    except FAILURES as again:
        if has_left_the_debugger(again):
            raise
        return type(again) is type(error) and verdict_of(again)[0] == verdict_of(error)[0]
    return False


def _bodies(run: Run) -> Iterator[str]:
    """Yield the ways to write `run`. In plain §5, a test can call the rules itself, which is easier to follow."""
    bounds = run.bounds
    if bounds.section == 5 and not bounds.slow_disk and not bounds.slow_apply:
        yield _body(run, "states", _calls_of_rules)
    yield _body(run, "servers", _calls_of_servers)


def _body(run: Run, variables: str, calls_of: Callable[[int, Step], list[str]]) -> str:
    ours: dict[str, Any] = run.bounds._asdict()
    kind = [f"{name}={ours[name]}" for name in _KIND_OF_CLUSTER if ours[name] != getattr(Bounds(0), name)]
    lines = [f"run = Replay({', '.join(kind)})", f"{', '.join(run.bounds.names)} = run.{variables}"]
    for number, (sentence, (step, _)) in enumerate(zip(sentences_of(run), run.steps), 1):
        lines += ["", *textwrap.wrap(f"{number}. {sentence}", 100, initial_indent="# ", subsequent_indent="# ")]
        lines += [*calls_of(number, step), "run.check_figure_3()"]
    if run.calm_steps is not None:
        lines += ["", "# From here on, the network is perfect.", "run.check_progress()"]
    return "\n".join(lines)


def _calls_of_rules(number: int, step: Step) -> list[str]:
    """Return a step of §5 as calls of the rules, on the servers' states."""
    name, act, rpc = step.server, step.act, step.rpc
    leads = f'only_if({name}.role is Role.LEADER, {number}, "{name} is not the leader")'
    saves = f"run.save_and_apply({name})"
    if act == Act("restart"):
        return [f"{name} = run.restart({name})"]
    if act == Act("take_command"):
        return [leads, f'replication.append_command({name}, b"x")', saves]
    if act == Act("time_out"):
        may_run = f'only_if({name}.role is not Role.LEADER, {number}, "{name} is the leader")'
        return [may_run, f"election.begin_election({name})", f"election.become_leader_if_elected({name})", saves]
    if rpc is None:
        return []
    peer, late = rpc.receiver, _late(step)
    if isinstance(rpc.request, RequestVote):
        rule, otherwise = "election.handle_request_vote", f"{name} is not waiting for {peer}'s vote"
        sends = [f'only_if(election.awaits_vote_of({name}, "{peer}"), {number}, "{otherwise}")']
        sends += [f"{late}request = election.vote_request({name})"]
    else:
        rule = "replication.handle_append_entries"
        limits = f"max_entries={act and act.arguments[1]}, max_bytes={ALL_BYTES}"
        sends = [leads, f'{late}request = replication.append_entries_request({name}, "{peer}", {limits})']
    answers = [f"{late}reply = {rule}({peer}, {late}request)", f"run.save_and_apply({peer})"]
    return _parts_of(step, sends, answers, [f'{rule}_reply({name}, "{peer}", {late}request, {late}reply)', saves])


def _calls_of_servers(number: int, step: Step) -> list[str]:
    """Return any step as calls of the servers' methods, which call the rules."""
    name, act, rpc = step.server, step.act or Act("call"), f"{_late(step)}rpc"
    call, ends = f"{name}.{act.method}({', '.join(map(json.dumps, act.arguments))})", f"run.end_step({name})"
    if act.method == "restart":
        return [f"run.restart({name}.state)"]
    if act.method == "time_out":
        return [f'only_if(not {name}.leads, {number}, "{name} is the leader")', call, ends]
    if act.method in ("take_command", "begin_change", "take_read"):
        return [f'only_if({name}.leads, {number}, "{name} is not the leader")', call, ends]
    if step.rpc is None:
        return [call, ends]
    peer = step.rpc.receiver
    sends = [f"{rpc} = {call}", ends, f'only_if({rpc}, {number}, "{name} has no request for {peer}")']
    answers = [f"{rpc} = {peer}.answer({rpc})", f"run.end_step({peer})"]
    return _parts_of(step, sends, answers, [f"{name}.hear({rpc})", ends])


def _late(step: Step) -> str:
    """Return the prefix for the variables of a message that outlasts its step."""
    return "late_" if step.act is None or step.fate in (Fate.REQUEST_IS_DELAYED, Fate.REPLY_IS_DELAYED) else ""


def _parts_of(step: Step, sends: list[str], answers: list[str], hears: list[str]) -> list[str]:
    """Return those parts of an RPC that happen in `step`."""
    has_reply = step.rpc is not None and step.rpc.reply is not None
    happens = {Fate.COMPLETE: answers + hears * has_reply, Fate.REPLY_ARRIVES: hears}
    happens |= {Fate.REPLY_IS_LOST: answers, Fate.REPLY_IS_DELAYED: answers}
    return (sends if step.act else []) + happens.get(step.fate, [])
