"""No name of a module that we replace reaches a real disk, clock, thread or socket unnoticed."""

import importlib
import inspect
import os
import pathlib
import re
import subprocess
import sys
import time
from contextlib import suppress

import pytest
from one_file_servers import FIRST, program
from processes import ROOT
from test_one_file_stand_ins import Alone, simulated

from raft_threads.learn.simulation.one_file import stand_ins
from raft_threads.learn.simulation.one_file.command import report_on
from raft_threads.learn.simulation.one_file.imports import Program
from raft_threads.learn.simulation.one_file.records import CannotSimulate

needs_lazy_imports = pytest.mark.skipif(sys.version_info < (3, 15), reason="Python 3.14 has no lazy imports")
MODULES = sorted(stand_ins.stand_ins().keys() - {"sys", "builtins"})
# These would change this process, or wait.
NOT_CALLED = {"umask", "tzset", "unregister", "register", "sleep"}


def public(owner):
    return [name for name in dir(owner) if not name.startswith("_")]


def real_ones(module):
    """Return the functions and classes that a server gets from the real module."""
    real, ours = importlib.import_module(module), vars(stand_ins.stand_ins()[module])
    return {name: ours[name] for name in public(real) if callable(ours.get(name)) and ours[name] is getattr(real, name)}


@pytest.mark.parametrize("module", MODULES)
def test_a_server_gets_a_real_function_or_class_only_if_that_is_known_to_be_harmless(module):
    errors = {name for name, each in real_ones(module).items() if inspect.isclass(each) and issubclass(each, Exception)}
    assert real_ones(module).keys() - errors <= {*stand_ins.HARMLESS.get(module, "").split(), "local"}


def test_a_function_that_a_later_python_adds_is_refused(monkeypatch):
    monkeypatch.setattr(os, "brand_new", os.listdir, raising=False)
    assert isinstance(stand_ins.stand_ins.__wrapped__()["os"].brand_new, stand_ins.Refused)


CALLS_EACH = """
import datetime, io, os, pathlib, time
def main():
    seen = {{}}
    for call in {calls!r}:
        try:
            result = eval(call)
            seen[call] = repr(list(result) if hasattr(result, "__next__") else result)
        except Exception as error:
            seen[call] = type(error).__name__
    return seen
"""


def results_of(calls):
    """Return what a server gets from each call. One that ends the run with a line is noticed, and has no result."""
    seen = {}
    for call in calls:
        with suppress(CannotSimulate):
            seen |= Alone(Program("elsewhere/server.py", CALLS_EACH.format(calls=[call])), 0).result_of("main")
    return {call: re.sub(r"0x[0-9a-fA-F]+", "", text) for call, text in seen.items()}


def callables_of(module):
    ours = vars(stand_ins.stand_ins()[module])
    usable = (name for name in public(importlib.import_module(module)) if callable(ours.get(name)))
    return [f"{module}.{name}" for name in usable if name not in NOT_CALLED]


@pytest.mark.parametrize("path", ["n1", "n1/state"])
@pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::DeprecationWarning", "ignore::EncodingWarning")
@pytest.mark.timeout(600)
def test_no_call_can_tell_what_the_real_disk_has(path, tmp_path, monkeypatch):
    """The real disk has the state of a real run, or nothing but its folder."""
    monkeypatch.chdir(tmp_path)
    calls = [f"{each}({path!r})" for module in ("os", "os.path", "io", "pathlib") for each in callables_of(module)]
    calls = [each for each in calls if not each.startswith("os.statvfs")]  # the free space changes by itself
    on_path = [f"pathlib.Path({path!r}).{name}" for name in [*public(pathlib.Path), "info.exists"]]
    calls += [f"{each}({arguments})" for each in on_path for arguments in ("", "'*'")]
    (tmp_path / "n1").mkdir()
    without = results_of(calls)
    (tmp_path / "n1" / "state").write_bytes(b"real")
    with_it = results_of(calls)
    differences = {call for call in calls if without.get(call) != with_it.get(call) and "Buffered" not in with_it[call]}
    assert len(with_it) > 100 and differences == set()
    assert [each.name for each in tmp_path.rglob("*")] == ["n1", "state"]


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_no_call_can_tell_the_real_time():
    classes = [f"datetime.{kind}.{name}" for kind in ("date", "datetime") for name in ("today", "now", "utcnow")]
    calls = [f"{each}({arguments})" for each in [*callables_of("time"), *classes] for arguments in ("", "0", "'%Y'")]
    first, second = results_of(calls), results_of(calls)
    this_year = [call for call, text in first.items() if re.search(rf"\b{time.localtime().tm_year}\b", text)]
    assert first == second and this_year == [] and "2014" in first["time.ctime()"]


@pytest.mark.parametrize(
    "lines, name",
    [
        ("import select; select.select; select.PIPE_BUF", "select.PIPE_BUF"),
        ("import threading; threading.get_native_id()", "threading.get_native_id"),
        ("import threading; type('Mine', (threading.Thread,), {})().native_id", "Thread.native_id"),
        ("import threading; threading.Lock().acquire_lock()", "Lock.acquire_lock"),
        ("socket.socket().makefile('rb').peek()", "SocketFile.peek"),
        ("socket.getfqdn()", "socket.getfqdn"),
        ("import io; io.FileIO('log')", "io.FileIO"),
    ],
)
def test_a_name_that_only_the_real_one_has_gets_one_line_and_no_blame(lines, name):
    if name == "select.PIPE_BUF" and sys.platform == "win32":
        pytest.skip("Windows lacks it, too")
    with pytest.raises(CannotSimulate, match=f"line 3: {name} can't be simulated"):
        simulated(lines)


LAZY = {
    "lazy from": ("from threading import", "lazy from threading import"),
    "lazy import": ("import random", "lazy import random"),
    "__lazy_modules__": ("import json", "__lazy_modules__ = ['threading', 'socket', 'socketserver']; import json"),
}


@needs_lazy_imports
@pytest.mark.parametrize("edit", LAZY.values(), ids=LAZY)
def test_a_lazy_import_gives_the_same_run(edit):
    assert report_on(program(FIRST, *edit), 1).lines() == report_on(program(FIRST), 1).lines()


@needs_lazy_imports
def test_a_lazy_import_of_a_function_of_random_draws_from_the_seed():
    text = "lazy from random import random\ndef main(): return random()"
    assert len({Alone(Program("server.py", text), 0).result_of("main") for _ in range(2)}) == 1


@needs_lazy_imports
def test_a_python_that_makes_all_imports_lazy_gives_the_same_run():
    command = [sys.executable, "run_demo.py", "simulate", "--server", "raft_threads/first_server.py", "--seed", "1"]

    def printed(**more):
        done = subprocess.run(command, cwd=ROOT, env=os.environ | more, capture_output=True, text=True)
        return done.returncode, done.stdout, done.stderr

    assert printed(PYTHON_LAZY_IMPORTS="all") == printed()
