"""Tests that run in several processes end as they would in one: tests/helpers/all_cores.py."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any
from xml.etree import ElementTree

import all_cores
import pytest
from processes import environment, send_when_it_waits, wait_until
from raw_sockets import PATIENCE, ports_of
from systems import needs_fork
from terminals import Terminal

pytestmark = needs_fork

PYTEST = [sys.executable, "-m", "pytest", "-p", "all_cores", "-p", "no:randomly", "--processes=2", "--basetemp=tmp"]
PYTEST += ["-p", "no:unraisableexception"]  # it ends each run with five collections of garbage
# To open one end of a named pipe, a test waits until another process opens the other end.
MIXED = """
def test_fails():
    print("from a")
    open("meeting", "w").close()
    assert [1] == [2]
def test_exits(): os._exit(3)
def test_is_killed(): os.kill(os.getpid(), 9)
@pytest.mark.timeout(0.01, func_only=True)
def test_hangs():
    while True: pass
def test_comes_after_them(): pass
"""
GREEN = """
def test_passes():
    print("from b")
    open("meeting").close()
def test_warns(): warnings.warn("mind the gap")
def test_skips(): pytest.skip("not today")
"""
ENDLESS = """
@pytest.fixture
def server():
    yield
    open("stopped", "w").close()
def test_never_ends(server):
    open("meeting", "w").close()
    while True: time.sleep(0.01)
"""


def write(folder: Path, **files: str) -> None:
    os.mkfifo(folder / "meeting")
    (folder / "pytest.ini").touch()
    for name, text in files.items():
        (folder / f"{name}.py").write_text(f"import os, time, warnings, pytest\n{text}", encoding="utf-8")


def run(folder: Path, *options: str) -> subprocess.CompletedProcess[str]:
    command = [*PYTEST, *options]
    return subprocess.run(command, cwd=folder, env=environment(), capture_output=True, text=True, timeout=PATIENCE)


@pytest.fixture(scope="module")
def mixed(tmp_path_factory: pytest.TempPathFactory) -> SimpleNamespace:
    folder = tmp_path_factory.mktemp("mixed")
    write(folder, test_a=MIXED, test_b=GREEN)
    done = run(folder, "-ra", "--junitxml=junit.xml", "--durations=3", "--durations-min=0")
    return SimpleNamespace(folder=folder, code=done.returncode, out=done.stdout + done.stderr)


def test_two_files_run_at_the_same_time_and_each_test_counts_once(mixed: SimpleNamespace) -> None:
    assert mixed.code == 1 and "4 failed, 3 passed, 1 skipped, 1 warning in" in mixed.out
    assert re.findall(r"^test_b\.py (\S+)", mixed.out, re.MULTILINE) == ["..s"]


def test_a_failure_shows_its_own_output_and_no_other(mixed: SimpleNamespace) -> None:
    assert "At index 0 diff: 1 != 2" in mixed.out and "\nfrom a\n" in mixed.out and "from b" not in mixed.out


def test_a_process_that_dies_fails_the_test_that_it_ran(mixed: SimpleNamespace) -> None:
    deaths = re.findall(r"_ (test_\w+) _+\nthe process that ran this test ended with (\D+\d)", mixed.out)
    assert deaths == [("test_exits", "exit code 3"), ("test_is_killed", "signal 9")]


def test_timeouts_warnings_skips_and_durations_are_reported(mixed: SimpleNamespace) -> None:
    for line in ("test_hangs - Failed: Timeout", "UserWarning: mind the gap", ": not today", r"\ds call +test_"):
        assert re.search(line, mixed.out)


def test_the_junit_file_and_the_last_failures_are_complete(mixed: SimpleNamespace) -> None:
    junit = ElementTree.parse(mixed.folder / "junit.xml")
    assert (len(junit.findall(".//testcase")), len(junit.findall(".//failure"))) == (8, 4)
    assert (mixed.folder / ".pytest_cache/v/cache/lastfailed").read_text(encoding="utf-8").count("test_a.py::") == 4


@pytest.mark.parametrize(("statement", "code"), [("assert False", 1), ("pytest.exit('enough', 7)", 7)])
def test_the_first_failure_or_an_exit_ends_the_other_processes(tmp_path: Path, statement: str, code: int) -> None:
    write(tmp_path, test_a=ENDLESS, test_b=f"def test_ends(): open('meeting').read(); {statement}")
    assert run(tmp_path, "-x").returncode == code and (tmp_path / "stopped").exists()


@pytest.mark.parametrize("option", ["--ff", "--nf"])
def test_the_failed_or_newest_file_runs_first_although_it_is_the_shortest(tmp_path: Path, option: str) -> None:
    write(tmp_path, test_a=ENDLESS, test_b=ENDLESS, test_c="def test_fails(): assert False")
    for name in ("test_a.py", "test_b.py"):
        os.utime(tmp_path / name, (0, 0))
    if option == "--ff":
        run(tmp_path, "test_c.py")
    assert "1 failed" in run(tmp_path, option, "-x").stdout


def test_ctrl_c_ends_all_processes_quietly_after_their_fixtures(tmp_path: Path) -> None:
    write(tmp_path, test_a=ENDLESS, test_b="def test_meets(): open('meeting').read(); open('met', 'w').close()")
    pipes: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with subprocess.Popen(PYTEST, cwd=tmp_path, env=environment(), **pipes) as process:
        try:
            wait_until((tmp_path / "met").exists, "the tests do not start")
        finally:
            send_when_it_waits(process, signal.SIGINT)
        out, err = process.communicate(timeout=PATIENCE)  # the workers have these pipes open, too
    assert (process.returncode, err) == (2, "") and "Traceback" not in out and (tmp_path / "stopped").exists()


def test_a_breakpoint_in_a_test_opens_pdb_and_all_tests_run(tmp_path: Path) -> None:
    stops = "def test_first(): pass\ndef test_stops():\n    term = 7\n    breakpoint()\n    pass\ndef test_last(): pass"
    write(tmp_path, test_a=stops, test_b="def test_other(): pass", test_c="def test_other(): pass")
    with Terminal(PYTEST, tmp_path) as terminal:
        assert "test_stops()" in terminal.prompt()
        assert terminal.ask("p term") == "7\n"
        terminal.type("c")
        assert terminal.end() == 0 and " 5 passed in " in terminal.text


def test_without_a_private_name_of_pytest_the_tests_run_in_one_process(tmp_path: Path) -> None:
    write(tmp_path, test_a="def test_one(): pass", test_b="def test_other(): pass")
    done = run(tmp_path, "-p", "no:tmpdir")
    assert done.returncode == 0 and " 2 passed in " in done.stdout, done.stdout


@pytest.mark.parametrize("editor", ["VS Code", "PyCharm"])
def test_the_plugin_of_an_editor_gets_one_process(editor: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """VS Code's plugin notes a test's file when the test starts, and needs that note to report the result."""
    monkeypatch.setattr(all_cores, "is_traced", lambda: False)
    monkeypatch.setattr(all_cores.threading, "active_count", lambda: 1)
    config = SimpleNamespace(getoption={"capture": "fd"}.get, pluginmanager=pytest.PytestPluginManager())
    config.pluginmanager.register(ModuleType("teamcity.pytest_plugin"), "pytest-teamcity")
    assert not all_cores.needs_one_process(config), "teamcity-messages is only installed"
    if editor == "VS Code":
        config.pluginmanager.register(ModuleType("vscode_pytest"))
    else:
        config._teamcityReporting = object()
    assert all_cores.needs_one_process(config)


def test_two_processes_never_get_the_same_port() -> None:
    """Not even if they try the same blocks in the same order."""
    one, other = ports_of.__wrapped__(1), ports_of.__wrapped__(1)
    assert len({next(ports) for ports in (one, other) for _ in range(60)}) == 120


@pytest.mark.parametrize("option", ["--pdb", "--trace", "-s", "--setup-show", "--log-cli-level=INFO", "--collect-only"])
def test_a_person_who_watches_gets_one_process(
    option: str, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    def needs_one(*options: str) -> bool:
        values = vars(pytestconfig._parser.parse_known_args(options))
        return all_cores.needs_one_process(
            SimpleNamespace(getoption=values.get, pluginmanager=pytest.PytestPluginManager())
        )

    monkeypatch.setattr(all_cores, "is_traced", lambda: False)
    monkeypatch.setattr(all_cores.threading, "active_count", lambda: 1)
    assert needs_one(option) and not needs_one()
    monkeypatch.setattr(all_cores, "is_traced", lambda: True)
    assert needs_one()
