"""Commands that work for minutes, and start processes for it, end at once when they are told to: Ctrl-C, SIGTERM."""

import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
from processes import ROOT, command_line, environment, heed_ctrl_c, wait_until
from raw_sockets import PATIENCE
from systems import needs_signals

pytestmark = needs_signals


def processes() -> list[tuple[str, ...]]:
    """Return each process's id, parent, state and command. A minimal Linux has no `ps`, and macOS has no /proc."""
    if not Path("/proc/self/stat").exists():
        lines = subprocess.run(["ps", "-ww", "-eo", "pid=,ppid=,stat=,args="], capture_output=True, text=True).stdout
        return [tuple(line.split(None, 3)) for line in lines.splitlines()]
    found: list[tuple[str, ...]] = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended since
            state, parent = (process / "stat").read_text(encoding="utf-8").rpartition(")")[2].split()[:2]
            command = (process / "cmdline").read_text(errors="replace", encoding="utf-8").replace("\0", " ")
            found.append((process.name, parent, state, command))
    return found


def children(parent: int, word: str) -> dict[int, str]:
    """Return those of a process's children that have a word in their commands, by process id."""
    return {int(pid): command for pid, ppid, _, command in processes() if ppid == str(parent) and word in command}


def is_there(pid: int) -> bool:
    """Return whether a process lives. A zombie does not."""
    return any(each == str(pid) and not state.startswith("Z") for each, _, state, _ in processes())


@pytest.mark.parametrize(
    "command, starts, count, number",
    [
        ("simulate --seeds 0:100 --seconds 1000 --jobs 2", "spawn_main", 2, signal.SIGINT),
        ("explore --jobs 2", "spawn_main", 2, signal.SIGINT),
        ("explore --jobs 2", "spawn_main", 2, signal.SIGTERM),
        ("figure-16 --real --trials 100 --lines 150-300", "serve", 5, signal.SIGTERM),
    ],
)
def test_a_measurement_that_is_interrupted_twice_leaves_no_process_and_no_traceback(
    command: str, starts: str, count: int, number: signal.Signals
) -> None:
    """Ctrl-C goes to all processes of a terminal, SIGTERM to one. The second signal comes while it cleans up."""
    started: dict[int, str] = {}
    with subprocess.Popen(
        command_line(*command.split()),
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
        cwd=ROOT,
        env=environment(),
        start_new_session=True,
        preexec_fn=heed_ctrl_c,
    ) as process:

        def has_started_all() -> bool:
            started.update(children(process.pid, starts))
            return len(started) >= count

        try:
            wait_until(has_started_all, f"{command} does not start {count} processes")
            (os.killpg if number is signal.SIGINT else os.kill)(process.pid, number)
            process.send_signal(number)
            _, errors = process.communicate(timeout=PATIENCE)
        except BaseException:
            os.killpg(process.pid, signal.SIGKILL)
            raise
        assert "Traceback" not in errors and "Error" not in errors, errors
        assert process.returncode in (130, -number)  # the second one may come when all is over
    wait_until(lambda: not any(map(is_there, started)), f"{started} are left")


@pytest.mark.soak
def test_a_sweep_goes_on_when_its_terminal_is_closed_if_it_was_told_so() -> None:
    with subprocess.Popen(
        ["nohup", *command_line("simulate", "--seeds", "0:4", "--seconds", "0.5", "--jobs", "2")],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
        cwd=ROOT,
        env=environment(),
        start_new_session=True,
    ) as process:
        wait_until(lambda: len(children(process.pid, "spawn_main")) == 2, "it does not start two processes")
        os.killpg(process.pid, signal.SIGHUP)
        output, _ = process.communicate(timeout=PATIENCE)
    assert (process.returncode, output.split(":")[0]) == (0, "4 seeds")


def test_the_processes_of_a_sweep_end_when_it_is_killed() -> None:
    command = command_line(*"simulate --seeds 0:100 --seconds 1000 --jobs 2".split())
    with subprocess.Popen(command, stderr=subprocess.DEVNULL, env=environment(), start_new_session=True) as process:
        try:
            wait_until(lambda: len(children(process.pid, "spawn_main")) == 2, "it does not start two processes")
            started = children(process.pid, "spawn_main")
            process.kill()
            wait_until(lambda: not any(map(is_there, started)), f"{started} are left")
        except BaseException:
            os.killpg(process.pid, signal.SIGKILL)
            raise
