"""Runs servers whose processes propose commands themselves, like programs that use PySyncObj or our `Node`.

Each process reads questions from standard input, one line of JSON each, and answers with one line.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from concurrent.futures import TimeoutError as TimedOut
from contextlib import ExitStack, contextmanager
from typing import Any

from raft_threads.learn.bench.rounds import BenchFailed, Round
from raft_threads.learn.clusters.process_cluster import PACKAGE_PARENT, PATIENCE
from raft_threads.server.system.platforms import APART
from raft_threads.server.system.signals import signals_held

LOOK_EVERY = 0.05


@contextmanager
def running(commands: Mapping[str, Sequence[str]], **popen: Any) -> Iterator[dict[str, subprocess.Popen[str]]]:
    """Run a process for each command, and finally kill them."""
    with ExitStack() as stack:
        processes = {}
        with signals_held():
            for name, command in commands.items():
                process = subprocess.Popen(command, text=True, **APART, **popen)
                processes[name] = stack.enter_context(process)
                stack.callback(process.kill)
        yield processes


class Members:
    """The processes of one cluster."""

    def __init__(self, processes: Mapping[str, subprocess.Popen[str]]) -> None:
        self._processes = processes

    def ask(self, member: str, question: str, *details: Any, seconds: float = 0.0) -> Any:
        """Return the result of a member's method `question`, which works for `seconds`. Raises BenchFailed."""
        process = self._processes[member]
        assert process.stdin is not None and process.stdout is not None
        timeout = seconds + 2 * PATIENCE  # a member whose own patience ends can say more
        reader = ThreadPoolExecutor(1)  # pipes have no timeout
        try:
            process.stdin.write(json.dumps([question, *details]) + "\n")
            process.stdin.flush()
            return json.loads(reader.submit(process.stdout.readline).result(timeout))
        except TimedOut as error:
            raise BenchFailed(f"{member} did not answer within {timeout:g} s; measure again") from error
        except (OSError, ValueError) as error:
            raise BenchFailed(f"the process of {member} has exited; see above") from error
        finally:
            reader.shutdown(wait=False)  # at the latest, it ends with the process

    def leader(self) -> str:
        """Wait until a member leads; return it. Raises BenchFailed."""
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            for member in self._processes:
                if self.ask(member, "leads"):
                    return member
            time.sleep(LOOK_EVERY)
        raise BenchFailed(f"no server was elected within {PATIENCE:g} s")

    def load(self, seconds: float, *details: Any) -> Round:
        """Make the leader propose commands for `seconds`, after a quarter of that time to warm up."""
        leader = self.leader()
        others = {name: process.pid for name, process in self._processes.items() if name != leader}
        self.ask(leader, "load", {}, seconds / 4, *details, seconds=seconds / 4)
        return Round(**self.ask(leader, "load", others, seconds, *details, seconds=seconds))


@contextmanager
def members(module: str, arguments: Mapping[str, Sequence[str]]) -> Iterator[Members]:
    """Run `python -m module` with the `arguments` of each member."""
    commands = {name: [sys.executable, "-m", module, *each] for name, each in arguments.items()}
    with running(commands, cwd=PACKAGE_PARENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as processes:
        yield Members(processes)


def answer_questions(member: object) -> None:
    """Answer questions until standard input ends or one fails. Then end this process, with all threads."""
    try:
        for line in sys.stdin:
            question, *details = json.loads(line)
            answer = getattr(member, question)(*details)
            print(json.dumps(vars(answer) if isinstance(answer, Round) else answer), flush=True)
    except Exception as error:
        print(f"{type(error).__name__}: {error}", file=sys.stderr, flush=True)
    finally:
        os._exit(0)
