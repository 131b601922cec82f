"""Servers and commands as processes of their own: started, watched line by line, killed (§5.5)."""

import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from raw_sockets import PATIENCE

from raft_threads.learn.clusters.process_cluster import ServerProcess
from raft_threads.state import Role

ROOT = Path(__file__).resolve().parent.parent.parent


def command_line(*arguments: str) -> list[str]:
    """Return `python -m raft_threads` with these arguments."""
    return [sys.executable, "-m", "raft_threads", *arguments]


def environment() -> dict[str, str]:
    """Return an environment in which the package, and the tests' helpers, are found from anywhere."""
    return {**os.environ, "PYTHONPATH": os.pathsep.join([str(ROOT), str(ROOT / "tests" / "helpers")])}


def run(*arguments: str, timeout: float | None = PATIENCE, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command_line(*arguments), capture_output=True, text=True, timeout=timeout, env=environment(), **options
    )


def run_code(code: str, *arguments: str, timeout: float = PATIENCE) -> subprocess.CompletedProcess[str]:
    """Run `code` in a Python that has loaded nothing of ours."""
    command = [sys.executable, "-c", code, *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=timeout, env=environment())


def heed_ctrl_c() -> None:
    """Have a new process heed SIGINT as from a terminal, also when these tests run in a background that ignores it."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)


def send_when_it_waits(process: subprocess.Popen[Any], number: int) -> None:
    """Send a signal to a process once its main thread waits: for a key, a lock, an answer.

    One that comes just before that thread waits is not handled until the wait is over, in CPython. The same goes for
    one that another thread receives, which happens on a busy machine. So we send it to the main thread where we can.
    """
    wait_until(lambda: not main_thread_is_busy(process.pid), "its main thread does not wait for anything")
    send_to_thread = getattr(ctypes.CDLL(None), "tgkill", None) if sys.platform == "linux" else None
    if send_to_thread is None:
        process.send_signal(number)
    elif process.poll() is None:
        send_to_thread(process.pid, process.pid, int(number))  # the main thread has the id of its process


def wait_for_a_leaders_disk(node) -> None:
    """If `node` leads, wait until it has saved its log.

    A leader can commit without its own copy (Diss. §10.2.1). If it stops just then, it restarts with a shorter log than
    the others, and loses the one election that the test starts.
    """

    def has_saved() -> bool:
        with node.monitor.lock:
            return node.state.role is not Role.LEADER or node.state.is_saved()

    wait_until(has_saved, "the leader does not save its log")


def wait_until(predicate: Callable[[], bool], otherwise: str) -> None:
    """Look at other processes again and again, since no condition tells of them. Fails with `otherwise` in the end."""
    deadline = time.monotonic() + PATIENCE
    while not predicate():
        assert time.monotonic() < deadline, otherwise
        time.sleep(0.002)  # the other processes need the core


def main_thread_is_busy(pid: int) -> bool:
    """Return whether it runs, or would if it had a core; False where only the system can tell, as on macOS."""
    stat = Path(f"/proc/{pid}/task/{pid}/stat")
    return stat.exists() and " R " in stat.read_text(encoding="utf-8")


class ServeProcess(ServerProcess):
    """One `raft_threads serve` process of a test. A context manager that kills it."""

    def wait_for_line(self, pattern: str) -> str:
        """Wait until the process writes a line that fits; return it."""
        found = super().wait_for_line(pattern)
        assert found is not None, f"no line fits {pattern!r} in:\n" + "\n".join(self.lines)
        return found

    def wait_until_it_serves(self) -> None:
        self.wait_for_line(r" serves at ")

    def signal(self, number: int) -> None:
        self.process.send_signal(number)

    def exit_code(self) -> int:
        """Wait until the process has ended and all its output is read; return its exit code."""
        code = self.process.wait(PATIENCE)
        self._reader.join(PATIENCE)
        return code
