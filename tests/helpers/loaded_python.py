"""A Python that has loaded the project, and forks itself for each program that `forked.py` asks for.

A request is four descriptors on standard input: a connection, and the program's three streams. The connection brings
its arguments, and takes back its process id and, in the end, its exit code.
"""

from __future__ import annotations

import gc
import json
import os
import runpy
import signal
import socket
import sys
import threading
from contextlib import suppress
from importlib import import_module
from multiprocessing.connection import Connection
from typing import NoReturn

OURS = ("server.serve", "learn.demo.cli", "learn.rules.pdb_commands", "learn.your_raft.check_raft.command")


def load() -> None:
    for name in ("pytest", *(f"raft_threads.{name}" for name in OURS)):
        with suppress(Exception):  # a program that needs the module gets the same error, and its test shows it
            import_module(name)
    gc.freeze()


def reap(*_: object) -> None:
    """Wait for the children that have ended, so that `time` counts their CPU time."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def fork_for_each_request() -> list[int]:
    """Return a request's descriptors, in a new process. Exit when the tests have ended."""
    signal.signal(signal.SIGCHLD, reap)
    with socket.socket(fileno=os.dup(0)) as requests:
        while descriptors := socket.recv_fds(requests, 1, 4)[1]:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                return descriptors
            for descriptor in descriptors:
                os.close(descriptor)
    os._exit(0)


def watch(program: int, test: Connection) -> NoReturn:
    """Report the program's exit code, which only its parent can get. Kill the program if the test ends first."""

    def kill_after_the_test() -> None:
        test.poll(None)
        with suppress(ProcessLookupError):
            os.kill(program, signal.SIGKILL)

    threading.Thread(target=kill_after_the_test).start()
    with suppress(ConnectionError):
        test.send_bytes(b"%d" % program)
    code = os.waitstatus_to_exitcode(os.waitpid(program, 0)[1])
    with suppress(ConnectionError):
        test.send_bytes(b"%d" % code)
    os._exit(0)


def take_streams(descriptors: list[int]) -> None:
    for number, (name, descriptor) in enumerate(zip(("stdin", "stdout", "stderr"), descriptors)):
        os.dup2(descriptor, number)
        os.close(descriptor)
        by_lines = name == "stderr" or os.environ.get("PYTHONUNBUFFERED")
        errors = getattr(sys, name).errors
        stream = open(number, "w" if number else "r", 1 if by_lines else -1, errors=errors, closefd=False)
        setattr(sys, name, stream)
        setattr(sys, f"__{name}__", stream)


def run(arguments: list[str]) -> None:
    """Do what `python` does with these arguments: `-m MODULE ...` or `SCRIPT ...`."""
    is_module = arguments[0] == "-m"
    sys.argv = arguments[is_module:]
    sys.path[0] = os.getcwd() if is_module else os.path.dirname(os.path.abspath(sys.argv[0]))
    sys.path[1:1] = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    if is_module:
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        runpy.run_path(sys.argv[0], run_name="__main__")


def main() -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)
    load()
    connection, *streams = fork_for_each_request()
    with Connection(connection) as test:
        arguments, directory, environment = json.loads(test.recv_bytes())
        if program := os.fork():
            for descriptor in streams:
                os.close(descriptor)
            watch(program, test)
    os.setsid()
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    take_streams(streams)
    run(arguments)


if __name__ == "__main__":
    main()
