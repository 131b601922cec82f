"""What the lab says if a run without a rule can't go on, although no property is violated.

Our exceptions were written for programmers, and for servers that have all rules, so the cause that they name may be
wrong here. The reader is told what we saw instead: which server failed, and what it was doing.
"""

import traceback
from collections.abc import Collection
from typing import NamedTuple

from raft_threads.learn.lab.words import as_sentence
from raft_threads.learn.simulation.scheduler import Livelock
from raft_threads.messages import REPLY_TO
from raft_threads.server.network.client_messages import NoResult

_RUN_ENDS = "the run can't continue"
# What a thread does when it has no message at hand, by the beginning of its name. The rest of that names a peer.
_WORK = {
    "peer-": "preparing its next request to {}",
    "heartbeat-": "preparing a heartbeat for {}",
    "rpc-from-": "handling a request",
    "election-timer": "starting an election",
    "apply": "applying entries",
    "disk": "saving its state",
    "snapshot": "writing a snapshot",
    "step-down": "checking whether a majority still answers it",
    "starter": "starting",
}


class DeadEnd(NamedTuple):
    """`what` happens, `why` in a sentence, and a `detail` for a reader who chooses that line in the list of events."""

    what: str
    why: str
    detail: str = ""


def why_it_ends(error: Exception, thread: str, servers: Collection[str]) -> DeadEnd:
    """Return the words for `error`, which the `thread` of one of the `servers` may have raised, or else the story."""
    text = str(error).partition("\n")[0]
    server, _, job = thread.partition("/")
    detail = f"Our code has raised {type(error).__name__}{f': {text}' if text else ''}."
    if isinstance(error, TimeoutError):
        _, _, awaited = text.partition(": ")
        if awaited.endswith(" that fits"):  # that names a class of events
            return DeadEnd(_RUN_ENDS, "The next step waits for an event that never comes.", detail)
        if awaited:
            return DeadEnd(
                _RUN_ENDS, f"The next step waits until {awaited.removesuffix('.')}, but that doesn't happen."
            )
        return DeadEnd(_RUN_ENDS, as_sentence(text.partition(";")[0], servers))
    if isinstance(error, NoResult):
        return DeadEnd(_RUN_ENDS, f"The next step's request gets no result: {error.reason}.")
    if server not in servers:
        return DeadEnd(_RUN_ENDS, "The next step counts on something that has not happened in this run.", detail)
    what, doing = f"{server} can't go on", _what_it_was_doing(job, error)
    if isinstance(error, Livelock):
        return DeadEnd(what, f"It was {doing}, and is stuck in a loop that never waits.")
    return DeadEnd(what, f"It was {doing}, and our code, which counts on the rule, has failed.", detail)


def _what_it_was_doing(job: str, error: Exception) -> str:
    """Return what a server's thread, such as `peer-n2`, was doing when it raised `error`."""
    kind = next((kind for kind in _WORK if job.startswith(kind)), "")
    peer = job.removeprefix(kind)
    seen = [value for frame, _ in traceback.walk_tb(error.__traceback__) for value in frame.f_locals.values()]
    kinds_of_messages = tuple(REPLY_TO) if kind == "rpc-from-" else tuple(REPLY_TO.values())
    message = next((each for each in seen if isinstance(each, kinds_of_messages)), None)
    if message is not None and peer:
        return f"handling {peer}'s {type(message).__name__}"
    return _WORK.get(kind, "at work in its thread {}").format(peer)
