"""The demo, the shell and the quiz in IDLE, Thonny, PyCharm or a notebook, whose streams are no files of the system."""

import subprocess
import sys

import pytest
from processes import environment
from raw_sockets import PATIENCE, own_first_port

IN_A_CONSOLE = """
import builtins, io, os, sys, threading

class Bare:
    def isatty(self):
        return claims_to_be_a_terminal

    def write(self, text):
        return os.write(1, text.encode())

    def flush(self):
        pass

    def readline(self):
        for thread in threading.enumerate():
            if thread.name == "demo/terminal":  # a person types so slowly that it has looked at the terminal by then
                thread.join()
        return typed.readline()

class LikeIdle(Bare, io.TextIOBase):
    pass  # `fileno` raises UnsupportedOperation

class LikeJupyter(LikeIdle):
    def raw_input(self, prompt=""):  # the only way to ask: `sys.stdin` stays the empty one of the process
        line = typed.readline()
        if not line:
            raise NotImplementedError("this frontend does not support input requests")
        self.write(prompt + line)
        return line[:-1]

    raw_input.__module__ = "ipykernel.kernelbase"

from raft_threads.cli.programs import main_of_demo
from raft_threads.learn.demo import stage

stage.LETTERS_PER_SECOND = 10**6
kind, answer, text, *arguments = sys.argv[1:]
claims_to_be_a_terminal, typed = answer == "True", io.StringIO(text)
sys.stdout = sys.stderr = globals()[kind]()
if kind == "LikeJupyter":
    builtins.input = sys.stdout.raw_input
else:
    sys.stdin = sys.stdout
sys.exit(main_of_demo(arguments))
"""


@pytest.fixture(params=[("LikeIdle", True), ("Bare", True), ("Bare", False), ("LikeJupyter", False)], ids=str)
def run_in_console(request):
    def run(typed, *arguments):
        command = [sys.executable, "-c", IN_A_CONSOLE, *map(str, request.param), typed, *arguments]
        started_from_a_terminal = {**environment(), "TERM": "xterm", "NO_COLOR": ""}
        how = {"stdin": subprocess.DEVNULL, "capture_output": True, "encoding": "utf-8", "timeout": 3 * PATIENCE}
        done = subprocess.run(command, env=started_from_a_terminal, **how)
        assert done.returncode == 0, done.stdout + done.stderr
        assert "\x1b" not in done.stdout, "such a console would show the controls of a terminal as letters"
        return done.stdout

    return run


def test_the_shell_runs_every_command_and_its_pauses_need_no_descriptor(run_in_console):
    printed = run_in_console("put x 17\nget x\nlog\nquit\n", "shell", own_first_port())
    assert "   17\n" in printed and "x=17]" in printed


def test_the_story_plays_step_by_step(run_in_console):
    printed = run_in_console("\n" * 9, "story", "--step")
    assert "ok  no server applied lost=1" in printed
    assert printed.count("Enter: continue") > 1


def test_a_figure_waits_until_the_input_ends(run_in_console):
    assert run_in_console("\n\n", "figure-8", "--step").count("Enter: continue") == 3


def test_the_quiz_takes_answers(run_in_console):
    assert "0 of 1 right" in run_in_console("?\n", "quiz", "--questions", "1", "--seed", "1")
