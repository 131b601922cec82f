"""What a person sees of the shell while servers print. tmux is the terminal, since it can say what its screen shows."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import pytest
from processes import ROOT, environment
from raw_sockets import PATIENCE, own_first_port
from terminals import Terminal

SHELL_THAT_HIDES_NO_ELECTION = (
    "from raft_threads.learn.demo import minorities; minorities.ELECTIONS_SHOWN = 10**9; "
    "from raft_threads.cli.programs import main_of_demo; main_of_demo()"
)


def arguments():
    return ["shell", "--pace", "fast", own_first_port()]


class Screen:
    def __init__(self, socket):
        self._socket = socket

    def tmux(self, *words):
        command = ["tmux", "-f", os.devnull, "-S", self._socket, *words]
        return subprocess.run(command, cwd=ROOT, env=environment(), capture_output=True, text=True, check=True).stdout

    def wait_for(self, holds):
        deadline = time.monotonic() + PATIENCE
        while not holds(text := self.tmux("capture-pane", "-p").rstrip()):
            assert time.monotonic() < deadline, text
        return text


@pytest.fixture(name="screen")
def shell_in_80_by_24():
    pytest.importorskip("readline")
    if shutil.which("tmux") is None:
        pytest.skip("there is no tmux")
    with tempfile.TemporaryDirectory() as folder:  # tmp_path may be too long for a socket
        screen = Screen(f"{folder}/tmux")
        command = [sys.executable, "-c", SHELL_THAT_HIDES_NO_ELECTION, *arguments()]
        screen.tmux("new-session", "-d", "-x", "80", "-y", "24", *command)
        yield screen
        screen.tmux("kill-server")


def newest_term(text):
    return max(map(int, re.findall(r"term (\d+)", text)), default=0)


@pytest.mark.parametrize("value", ["ac", "x" * 90 + "ac"], ids=["one row", "two rows"])
def test_elections_appear_above_the_prompt_and_leave_text_and_cursor_alone(screen, value):
    screen.wait_for(lambda text: text.endswith("raft>"))
    screen.tmux("send-keys", "cut 1", "Enter", "cut 2", "Enter")
    screen.wait_for(lambda text: "between {n2}" in screen.tmux("capture-pane", "-p", "-S", "-"))
    screen.tmux("send-keys", f"put x {value}", "Left")
    typed = screen.wait_for(lambda text: text.endswith("ac"))
    screen.wait_for(lambda text: newest_term(text) > newest_term(typed) + 3)
    screen.tmux("send-keys", "b")
    screen.wait_for(lambda text: text.replace("\n", "").endswith(f"raft> put x {value[:-1]}bc"))


def test_without_readline_the_shell_prints_plain_lines():
    code = "import os, runpy, sys; sys.modules['readline'] = None; os.environ['TERM'] = 'xterm'; del sys.argv[0]"
    code += "; runpy.run_path(sys.argv[0], run_name='__main__')"
    with Terminal([sys.executable, "-c", code, "run_demo.py", *arguments()]) as shell:
        shell.read_until("raft> ")
        shell.type("status")
        shell.type("q")
        assert shell.end() == 0 and "last entry" in shell.text and "\x1b" not in shell.text


def test_ctrl_c_drops_a_half_typed_line_and_on_an_empty_one_it_ends_the_shell():
    pytest.importorskip("readline")
    with Terminal([sys.executable, "run_demo.py", *arguments()]) as shell:
        shell.read_until("raft> ")
        os.write(shell.fileno(), b"put x")
        shell.read_until("put x")
        shell.interrupt_prompt("raft> ")
        shell.read_until("raft> ")
        shell.type("members")
        shell.read_until("   n1 n2 n3")
        shell.read_until("raft> ")
        os.write(shell.fileno(), b"get y")
        shell.read_until("get y")
        shell.interrupt_prompt("raft> ")
        shell.read_until("raft> ")
        shell.interrupt_prompt("Interrupted")
        assert shell.end() == 130


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["Ctrl-C", "SIGTERM"])
def test_ctrl_c_ends_the_wait_of_a_command_and_keeps_the_cluster_but_sigterm_ends_both(number):
    code = (
        "from raft_threads.learn.demo import shell; shell.COMMAND_TIMEOUT = 3600; "
        "from raft_threads.cli.programs import main_of_demo; raise SystemExit(main_of_demo())"
    )
    with Terminal([sys.executable, "-c", code, "shell", own_first_port()]) as shell:
        shell.read_until("raft> ")
        shell.type("partition 1 | 2 | 3")
        shell.read_until("raft> ")
        shell.type("put x 1")
        shell.read_until("believes that it leads")
        shell.send(number)
        if number == signal.SIGINT:
            shell.read_until("the command may still be executed")
            shell.read_until("raft> ")
            shell.type("quit")
        assert shell.end() == (0 if number == signal.SIGINT else 130)


def test_the_shell_ends_when_its_terminal_is_closed_and_does_not_run_the_half_typed_line(tmp_path):
    """With libedit, as on macOS, it used to spin forever."""
    with Terminal([sys.executable, "run_demo.py", *arguments(), "--trace", str(tmp_path / "trace")]) as shell:
        shell.read_until("raft> ")
        os.write(shell.fileno(), b"crash 1")
        shell.read_until("crash 1")
        shell.hang_up()
    assert "Crashed" not in (tmp_path / "trace").read_text(encoding="ascii")
