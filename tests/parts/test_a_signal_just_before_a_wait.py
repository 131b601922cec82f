"""A program that runs until a signal comes also ends if that comes just as its main thread begins to wait.

CPython then notes the signal, but wakes no thread. `interrupt_main` has the same effect, and needs no luck.
"""

import signal
import sys

import pytest
from processes import run_code
from raw_sockets import free_addresses, own_first_port
from terminals import Terminal

from raft_threads.server.system import signals

WITH_SUCH_A_SIGNAL = """
import _thread, os, signal, sys, threading, traceback
from processes import main_thread_is_busy, wait_until

def main_thread_waits():
    innermost = sys._current_frames()[threading.main_thread().ident]
    functions = [frame.f_code.co_name for frame, _ in traceback.walk_stack(innermost)]
    return waits_in in functions and not main_thread_is_busy(os.getpid())

def interrupt():
    wait_until(main_thread_waits, "the main thread does not wait")
    _thread.interrupt_main()

waits_in = sys.argv.pop(1)
signal.signal(signal.SIGINT, signal.default_int_handler)
threading.Thread(target=interrupt, daemon=True).start()
"""
COMMAND = """
from raft_threads.cli.programs import main
sys.exit(main())
"""
OWN_PROGRAM = """
from raft_threads import RaftServer
from raft_threads.server.network.addresses import Address
from raft_threads.state_machine import KeyValueStore

with RaftServer("n1", {"n1": Address("127.0.0.1", int(sys.argv[1]))}, sys.argv[2], KeyValueStore()) as server:
    try:
        server.node.wait_until_stopping()
    except KeyboardInterrupt:
        print("interrupted")
"""
FIRST_SERVER = """
from raft_threads import first_server
from raft_threads.learn.clusters import first_cluster

os.chdir(sys.argv.pop(1))
silent_keyboard, _ = os.pipe()
os.dup2(silent_keyboard, 0)
first_server.PORTS.clear()
first_server.PORTS["n1"] = 0
first_cluster.main(first_server.Server, first_server.PORTS)
"""


@pytest.fixture
def address():
    return free_addresses("n1")["n1"]


def test_it_ends_a_server(address, tmp_path):
    serve = ["serve", "--id", "n1", "--cluster", f"n1={address}", "--data-dir", str(tmp_path)]
    done = run_code(WITH_SUCH_A_SIGNAL + COMMAND, "wait_until_stopping", *serve)
    assert done.returncode == 0, done.stderr


def test_it_ends_the_wait_of_a_program_with_its_own_server(address, tmp_path):
    done = run_code(WITH_SUCH_A_SIGNAL + OWN_PROGRAM, "wait_until_stopping", str(address.port), str(tmp_path))
    assert done.stdout == "interrupted\n", done.stderr


def test_it_ends_the_lab():
    done = run_code(WITH_SUCH_A_SIGNAL + COMMAND, "work", "lab", "--port", "0")
    assert done.returncode == 0, done.stderr


def test_it_ends_the_first_server_although_no_line_is_typed(tmp_path):
    once_it_reads = """
def main_thread_waits(waits=main_thread_waits):
    answers_lines = any(frame.f_code.co_name == "answer" for frame in sys._current_frames().values())
    return answers_lines and waits()
"""
    done = run_code(WITH_SUCH_A_SIGNAL + once_it_reads + FIRST_SERVER, "serve", str(tmp_path), "n1")
    assert (done.returncode, done.stderr) == (1, "Stopped.\n")


@pytest.mark.parametrize("line", ["put x 1", "get x"])
def test_it_ends_the_wait_of_a_command_in_the_shell(line):
    patient_shell = """
from raft_threads.cli.programs import main_of_demo
from raft_threads.learn.demo import shell
shell.COMMAND_TIMEOUT = 3600
sys.exit(main_of_demo())
"""
    program = [sys.executable, "-c", WITH_SUCH_A_SIGNAL + patient_shell, "_sleep_until_over"]
    with Terminal([*program, "shell", own_first_port()]) as shell:
        shell.read_until("raft> ")
        shell.type("partition 1 | 2 | 3")
        shell.read_until("raft> ")
        shell.type(line)
        shell.read_until("stopped waiting")
        shell.read_until("raft> ")
        shell.type("quit")
        assert shell.end() == 0


@pytest.mark.skipif(not hasattr(signal, "SIGURG"), reason="this system has no SIGURG")
def test_waking_the_main_thread_leaves_a_programs_other_calls_and_its_own_handler_alone(monkeypatch):
    sent = []
    monkeypatch.setattr(signals, "signal_thread", lambda thread, number: sent.append(number))
    with signals.waking_main_thread() as wake:
        wake()
        signal.signal(signal.SIGURG, print)
        signals.in_another_thread(wake)
    assert signal.signal(signal.SIGURG, signal.SIG_DFL) is print
    assert sent == []
