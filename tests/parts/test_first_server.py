"""The whole server in one file: started, killed and restarted as processes. The checks judge what it did."""

import errno
import json
import os
import random
import re
import socket
import stat
import subprocess
import sys
from io import BytesIO
from pathlib import Path
from queue import SimpleQueue
from threading import Event, Lock
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import Mock

import pytest
import watched_first_server
from drawing import entries_of, terms_of
from processes import ROOT, environment
from raw_sockets import PATIENCE, free_addresses
from systems import windows_lacks
from terminals import CTRL_D, Terminal

from raft_threads import first_server, replication
from raft_threads.learn.clusters.first_cluster import _IN_THE_DEMO, FirstCluster, answer, demo, serve
from raft_threads.learn.your_raft.read_printed_lines import Reader
from raft_threads.learn.your_raft.verdicts import verdicts
from raft_threads.log import LogEntry
from raft_threads.state import State

NAMES = list(first_server.PORTS)


@pytest.fixture(autouse=True)
def _servers_find_their_modules(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", environment()["PYTHONPATH"])


def watched_cluster(folder: Path, bug: str = "no bug") -> FirstCluster:
    """Return a cluster whose servers print their states."""
    ports = {name: address.port for name, address in free_addresses(*NAMES).items()}
    return FirstCluster(str(folder), sys.executable, watched_first_server.__file__, bug, json.dumps(ports))


def mistakes(folder: Path) -> list[str]:
    """Return what `check-trace` finds in the printed states (Fig. 2, Fig. 3)."""
    (verdict,) = verdicts(Reader(sorted(map(str, folder.glob("*.jsonl")))))
    return [finding.sentence for finding in verdict.findings]


def test_the_demo_says_what_happens_and_loses_nothing(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """§5.5: a leader is killed with `kill -9`, and restarts from its file."""
    with watched_cluster(tmp_path) as cluster:
        demo(cluster, NAMES, commands=20)
    assert mistakes(tmp_path) == []
    said = capsys.readouterr().out.splitlines()
    first = said[4][:2]
    assert said[4] == f"{first} leads, and has committed 20 commands. Now kill -9 {first}."
    assert said[-2].startswith("The three logs are equal.")


@pytest.mark.soak
@pytest.mark.timeout(1200)
def test_servers_that_are_killed_at_random_keep_every_committed_command(tmp_path: Path) -> None:
    """§5.5; Fig. 3."""
    seed = random.randrange(2**32)
    print(f"seed {seed}")
    dice = random.Random(seed)
    committed: list[str] = []
    with watched_cluster(tmp_path) as cluster:
        for name in NAMES:
            cluster.start(name)
        for _ in range(200):
            for _ in range(dice.randint(1, 20)):
                committed.append(f"x={len(committed)}")
                cluster.put(committed[-1])
            if len(cluster.running) == len(NAMES):
                cluster.kill(dice.choice(NAMES))
            else:
                cluster.start(*set(NAMES) - cluster.running.keys())
        log = re.findall(r"x=\d+", cluster.tell(cluster.put("end"), "log"))
    assert list(dict.fromkeys(log)) == committed  # a command can be there twice: the client asks again (§8)
    assert mistakes(tmp_path) == []


@pytest.mark.parametrize(
    "bug, found",
    [
        ("writes nothing to disk", r"n\d was in term \d+, but is now in term 0"),
        ("answers one entry early", r"n\d has applied entry (\d+), but its commit_index is only \d+"),
    ],
)
@pytest.mark.repeats
def test_the_checks_find_a_planted_bug(tmp_path: Path, bug: str, found: str) -> None:
    with watched_cluster(tmp_path, bug) as cluster:
        for name in NAMES:
            cluster.start(name)
        for command in ("x=1", "x=2"):
            leader = cluster.put(command)
        cluster.kill(leader)
        cluster.start(leader)
    assert re.fullmatch(found, mistakes(tmp_path)[0])


# What a user meets


def test_a_port_in_use_is_said_in_one_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as other:
        monkeypatch.setitem(first_server.PORTS, "n1", other.getsockname()[1])
        with pytest.raises(SystemExit, match=r"^n1 needs port \d+, which must be free: "):
            serve(first_server.Server, "n1", first_server.PORTS)
    assert os.listdir() == []


def command_for_n2() -> list[str]:
    """Return a command that runs n2 alone, so that it sends nothing to the usual ports."""
    code = "from raft_threads.first_server import PORTS, Server; PORTS.clear(); PORTS['n2'] = 0\n"
    code += "from raft_threads.learn.clusters.first_cluster import main; main(Server, PORTS)"
    return [sys.executable, "-c", code, "n2"]


def serve_without_input(folder: Path, stderr: Any = subprocess.PIPE, **more: str) -> subprocess.CompletedProcess[str]:
    """Run n2 as `&` in a script does."""
    how: Any = {"cwd": folder, "env": {**os.environ, **more}, "stdout": subprocess.PIPE, "stderr": stderr}
    return subprocess.run(command_for_n2(), input="", text=True, timeout=PATIENCE, **how)


def test_a_server_without_input_says_why_it_stops(tmp_path: Path) -> None:
    ended = serve_without_input(tmp_path)
    assert (ended.returncode, ended.stdout) == (0, "n2 listens on port 0, and writes to the file n2.raft.\n")
    assert re.fullmatch(r"n2 stops, because its input has ended\. .*terminal.*\n", ended.stderr)


def test_a_server_in_a_terminal_stops_without_a_word_after_ctrl_d(tmp_path: Path) -> None:
    with Terminal(command_for_n2(), tmp_path) as terminal:
        terminal.read_until("shows the log instead.")
        os.write(terminal.fileno(), CTRL_D)
        assert terminal.end() == 0
    assert "needs a terminal" not in terminal.text


def test_a_server_exits_with_0_even_if_no_program_reads_why_it_stops(tmp_path: Path) -> None:
    """As after `2>&1 | grep -q listens`."""
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "wb") as without_a_reader:
        assert serve_without_input(tmp_path, without_a_reader, PYTHONUNBUFFERED="").returncode == 0


def test_a_server_of_the_demo_stops_without_a_word_when_the_demo_is_gone(tmp_path: Path) -> None:
    ended = serve_without_input(tmp_path, **_IN_THE_DEMO)
    assert (ended.returncode, ended.stderr) == (0, "")


def test_a_leader_without_followers_shows_its_uncommitted_entry(tmp_path: Path) -> None:
    with watched_cluster(tmp_path) as cluster:
        for name in NAMES:
            cluster.start(name)
        leader = cluster.put("x=1")
        for name in set(NAMES) - {leader}:
            cluster.kill(name)
        answer = cluster.tell(leader, "x=5\nlog")
    assert answer.endswith(":x=5") or answer.startswith("not known"), "on a busy machine, it may have been deposed"


def test_a_server_that_is_alone_says_that_it_knows_of_no_leader(tmp_path: Path) -> None:
    with watched_cluster(tmp_path) as cluster:
        cluster.start("n1")
        assert cluster.tell("n1", "x=5") == "not known to be committed: this server knows of no leader"


def test_a_command_that_is_stuck_is_overtaken_by_log_but_not_by_a_later_command(capsys) -> None:
    majority_is_back, done = Event(), SimpleQueue()

    def put(command: str) -> bool:
        if command == "stuck":
            majority_is_back.wait(PATIENCE)
        done.put(command)
        return True

    server = SimpleNamespace(put=put, changed=Lock(), state=State(id="n1", servers=NAMES))
    with pytest.raises(StopIteration):
        answer(server, cast(Any, SimpleNamespace(get=iter(["stuck", "later", "log"]).__next__)))
    assert capsys.readouterr().out == "\n"
    majority_is_back.set()
    assert [done.get(timeout=PATIENCE) for _ in range(2)] == ["stuck", "later"]


def test_a_server_goes_on_while_its_log_is_printed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A terminal can be slow. Without heartbeats from the leader, the others would start an election (§5.2)."""
    lock, printed = Lock(), []
    out = SimpleNamespace(write=lambda text: printed.append((text, lock.locked())), flush=lambda: None)
    state = State(id="n1", servers=NAMES)
    replication.append_new_entries(state.log, [LogEntry(1, 1, command=b"x=1"), LogEntry(2, 3, command=b"x=2")])
    monkeypatch.setattr(sys, "stdout", out)
    with pytest.raises(StopIteration):
        typed = SimpleNamespace(get=iter(["log"]).__next__)
        answer(SimpleNamespace(changed=lock, state=state), cast(Any, typed))
    assert printed == [("1:x=1 3:x=2", False), ("\n", False)]


@pytest.mark.parametrize(
    "text", ["a letter\nto a friend\n", "5\n", '{"x": 1}\n', '[2, "n3", [{"entry": "013bded5 "}]]\n']
)
def test_a_damaged_file_is_left_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(first_server.PORTS, "n1", 0)
    Path("n1.raft").write_text(text, encoding="utf-8")
    with pytest.raises(SystemExit, match=r"^n1\.raft is damaged: .*\.$"):
        serve(first_server.Server, "n1", first_server.PORTS)
    assert Path("n1.raft").read_text(encoding="utf-8") == text


@windows_lacks("a way to sync a directory, and the modes of POSIX")
def test_its_file_is_private_and_has_a_durable_name_before_any_thread_starts(tmp_path, monkeypatch) -> None:
    """Fig. 2: otherwise a power failure could take the file away, and the vote in it."""
    steps = []

    def fsync(descriptor):
        steps.append(os.listdir(descriptor) if stat.S_ISDIR(os.fstat(descriptor).st_mode) else "a file")

    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(first_server.PORTS, "n1", 0)
    monkeypatch.setattr(os, "fsync", fsync)
    monkeypatch.setattr(first_server, "Thread", lambda **how: SimpleNamespace(start=lambda: steps.append("a thread")))
    with first_server.Server("n1") as server, server.file:
        assert steps[:2] == [["n1.raft"], "a thread"]
    assert Path("n1.raft").stat().st_mode & 0o077 == 0


@windows_lacks("a way to sync a directory, and the modes of POSIX")
@pytest.mark.parametrize("failing, other", [("chmod", "fsync"), ("fsync", "chmod")])
def test_in_a_shared_folder_it_starts_and_does_what_the_disk_allows(tmp_path, monkeypatch, failing, other) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setitem(first_server.PORTS, "n1", 0)
    monkeypatch.setattr(os, failing, Mock(side_effect=OSError(errno.EINVAL, "Invalid argument")))
    monkeypatch.setattr(os, other, allowed := Mock())
    monkeypatch.setattr(first_server, "Thread", Mock())
    with first_server.Server("n1") as server, server.file:
        assert allowed.call_count == 1


@pytest.mark.parametrize("code, blamed", [(errno.EADDRINUSE, "needs port 3501"), (errno.EIO, "can't start: .*why")])
def test_the_port_is_blamed_only_if_binding_has_failed(code, blamed) -> None:
    with pytest.raises(SystemExit, match=blamed):
        serve(Mock(side_effect=OSError(code, "why")), "n1", {"n1": 3501})


def test_wherever_a_crash_cuts_off_the_file_the_changes_before_it_are_read() -> None:
    """Fig. 2, persistent state: no other server knows of the last change."""
    changes = [(1, None, [1]), (2, "n3", []), (2, "n3", [1, 2]), (3, "n1", []), (3, "n1", [1, 3])]
    lines = [first_server.to_line([term, vote, entries_of(*terms)]) for term, vote, terms in changes]
    terms_in_log = [[], [1], [1], [1, 2], [1, 2], [1, 3]]
    whole = b"".join(lines)
    for size in range(len(whole) + 1):
        server = SimpleNamespace(state=State(id="n1", servers=NAMES), file=BytesIO(whole[:size]))
        first_server.Server.read_file(cast(Any, server))
        read = whole[:size].count(b"\n")
        assert terms_of(server.state.log) == terms_in_log[read]
        assert (server.state.current_term, server.state.voted_for) == ((0, None), *(c[:2] for c in changes))[read]
        assert server.state.is_saved() and server.file.getvalue() == b"".join(lines[:read])


@pytest.mark.soak
@pytest.mark.timeout(600)  # it waits for some 2,000 fsyncs, one after the other
@pytest.mark.parametrize("command", [["-m", "raft_threads.first_server"], ["raft_threads/first_server.py"]])
def test_one_command_runs_the_demo(command: list[str]) -> None:
    """On the usual ports, which must be free."""
    ended = subprocess.run([sys.executable, *command], cwd=ROOT, capture_output=True, text=True)
    assert "The three logs are equal." in ended.stdout and not ended.stderr, ended
