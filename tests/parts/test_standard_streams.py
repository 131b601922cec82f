"""What both programs do when their output cannot be written, and without a terminal at all."""

import errno
import os
import subprocess
import sys
from pathlib import Path

import pytest
from processes import ROOT, environment
from systems import needs_a_posix_shell

from raft_threads.server.system.streams import complaint_about

RULE = "run_demo.py rule --list"
QUIZ = "run_demo.py quiz --seed 1"
HELP = "run_demo.py figure-8 --help"
SIMULATE = "-m raft_threads simulate --seed 1 --seconds 0.1"


def run(command: str, streams: str = "", stdout: int = subprocess.DEVNULL) -> tuple[int, list[str]]:
    """Run one of our commands; return its exit code, and what it complains of. A shell redirects the `streams`."""
    shell = ["bash", "-c", f'exec "$@" {streams}', "bash"] if streams else []
    done = subprocess.run(
        [*shell, sys.executable, *command.split()],
        stdout=stdout,
        stderr=subprocess.PIPE,
        cwd=ROOT,
        env=environment(),
        text=True,
        timeout=50,
    )
    return done.returncode, done.stderr.splitlines()


@needs_a_posix_shell
@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no /dev/full")
@pytest.mark.parametrize("command", [RULE])
def test_a_full_disk_is_one_clear_line(command: str) -> None:
    """Whatever was to be printed."""
    code, complaints = run(command, "<&- >/dev/full")
    assert (code, len(complaints)) == (1, 1)
    assert complaints[0].endswith(": cannot write: No space left on device")


def test_an_error_that_is_about_no_output_is_not_said_to_be() -> None:
    """A connection that is refused, as `bench` may meet one. Errors about files have the file's name."""
    refused = OSError(errno.ECONNREFUSED, "Connection refused")
    assert complaint_about(refused) == f"[Errno {errno.ECONNREFUSED}] Connection refused"
    assert complaint_about(OSError(errno.ENOENT, "No such file", "x.json")) == "x.json: No such file"
    assert complaint_about(OSError(errno.ENOSPC, "No space left")) == "cannot write: No space left"


@pytest.mark.parametrize("command, code", [(HELP, 0), (SIMULATE, 130)])
def test_a_reader_that_has_gone_is_no_complaint(command: str, code: int) -> None:
    """The demo is over then as if it was seen to its end; a measurement was interrupted."""
    read, write = os.pipe()
    os.close(read)
    try:
        assert run(command, stdout=write) == (code, [])
    finally:
        os.close(write)


@needs_a_posix_shell
@pytest.mark.parametrize("command", [QUIZ])
def test_a_program_without_any_stream_does_its_work(command: str) -> None:
    """As a service manager may start it; at the end of its input a quiz is over."""
    assert run(command, "<&- >&- 2>&-") == (0, [])
