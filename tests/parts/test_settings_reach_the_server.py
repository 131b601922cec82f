"""What a user asks for reaches the part that does it. Other tests hand each part its key, its timing or its `sync`."""

import json
import time
from pathlib import Path

import pytest
from own_programs import serving
from processes import ServeProcess, run_code, wait_until
from raw_sockets import PATIENCE, free_addresses
from systems import IS_WINDOWS

from raft_threads.server.network.addresses import format_cluster

pytestmark = pytest.mark.usefixtures("patient_clients")
KEY = ["--key-file", str(Path(__file__).parents[1] / "helpers" / "keys" / "cluster.pem")]
NAME = ["--cluster-name", "mine"]


def test_serve_answers_only_commands_with_its_key_file_and_its_name(tmp_path, say):
    cluster = free_addresses("n1")
    where = ["--cluster", format_cluster(cluster)]
    options = [*where, *KEY, *NAME, "--timeout", PATIENCE]
    with ServeProcess("n1", cluster, tmp_path, *KEY, *NAME) as server:
        server.wait_until_it_serves()
        assert say("put", *options, "x", "ours") == (0, "ok\n", "")
        for only in (NAME, KEY):
            assert say("put", *where, *only, "--timeout", "0.5", "x", "a stranger's").code == 3
        assert say("get", *options, "x") == (0, "ours\n", "")
        for command in (["members", *options, "list"], ["members", "list", *options], ["snapshot", *options]):
            assert say(*command).code == 0, command
        assert "n9" in say("transfer", *options, "n9").err


def test_serve_rejects_a_directory_of_another_cluster_name(tmp_path):
    cluster = free_addresses("n1")
    with ServeProcess("n1", cluster, tmp_path, *NAME) as server:
        server.wait_until_it_serves()
    with ServeProcess("n1", cluster, tmp_path, "--cluster-name", "yours") as server:
        assert "of cluster mine, not to n1 of yours" in server.wait_for_line("belongs to server n1| serves at ")
        assert server.exit_code() == 1


def test_serve_times_out_campaigns_and_compacts_as_its_options_say(tmp_path, say):
    """A slow machine only makes the election later."""
    cluster = free_addresses("n1")
    options = ["--election-timeout", "2000-2000", "--no-pre-vote", "--snapshot-threshold", "1K"]
    began = time.monotonic()
    with ServeProcess("n1", cluster, tmp_path, *options) as server:
        server.wait_for_line("has won the election")
        assert time.monotonic() - began > 1.9
        assert not [line for line in server.lines if "pre-vote" in line]
        assert say("put", "--cluster", format_cluster(cluster), "--timeout", PATIENCE, "x", "y" * 2000).code == 0
        server.wait_for_line("takes a snapshot")


def test_serve_waits_to_be_added_and_logs_nothing_below_its_log_level(tmp_path, say):
    cluster = free_addresses("n1")

    def notes():
        return say("status", "--cluster", format_cluster(cluster), "--timeout", PATIENCE).err

    with ServeProcess("n1", cluster, tmp_path, "--join", "--log-level", "warning") as server:
        wait_until(lambda: "n1 is not a member yet" in notes(), "n1 does not wait to be added")
    # Under a hard limit such as `ulimit -n 1024`, it warns of its connections, and on WSL 1, of other users.
    assert [line for line in server.lines if not ("connections at a time" in line or "every user" in line)] == []


# It replaces the system's calls before our code is loaded, and prints those that found the write in the file `log`.
NOTE_THE_SYSTEMS_SYNCS = """
import json, os, pathlib, sys
directory, system, start = pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3]
log, calls = directory / "log", []
def note(name, descriptor):
    if log.exists() and os.path.samestat(os.fstat(descriptor), log.stat()) and b"my command" in log.read_bytes():
        calls.append(name)
os.fsync = lambda descriptor: note("fsync", descriptor)
if system != "win32":
    import fcntl
    fcntl.fcntl = lambda descriptor, command: note(f"fcntl {command}", descriptor)
sys.platform, real = system, sys.platform
import raft_threads.server.system.platforms
sys.platform = real
from own_programs import serving
from raft_threads.log import COMMAND, LogEntry
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.state import Unsaved
if start == "RaftServer":
    with serving(directory) as (server, client):
        client.execute(b"my command")
        print(json.dumps(calls))
else:
    storage = FileStorage(directory, "raft", "n1")
    storage.load()
    storage.save(Unsaved((1, None), [LogEntry(1, 1, COMMAND, b"my command")]))
    print(json.dumps(calls))
"""
SYNC_OF = {"win32": "fsync"} if IS_WINDOWS else {"linux": "fsync", "darwin": "fcntl 51"}


@pytest.mark.parametrize("start", ["RaftServer", "FileStorage"])
@pytest.mark.parametrize("system", SYNC_OF)
def test_by_default_the_system_has_synced_a_write_before_it_is_acknowledged(tmp_path, system, start):
    """Fig. 2. `kill -9` can't show this, because it leaves the page cache intact. 51 is F_FULLFSYNC."""
    done = run_code(NOTE_THE_SYSTEMS_SYNCS, str(tmp_path), system, start)
    assert done.returncode == 0, done.stderr
    assert set(json.loads(done.stdout)) == {SYNC_OF[system]}


def test_a_programs_own_sync_is_called_for_a_write(tmp_path):
    synced = []
    with serving(tmp_path, sync=synced.append) as (_, client):
        client.execute(b"count")
        synced.clear()
        client.execute(b"count")
        assert synced
