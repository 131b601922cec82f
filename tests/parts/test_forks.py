"""docs/library.md: a forked child shares no session, connection, port or lock with its parent (§8)."""

import ast
import os
import signal
import socket
from concurrent.futures import Future
from contextlib import contextmanager

import pytest
from own_programs import Counter, new_server, serving
from processes import run_code
from raw_sockets import PATIENCE, free_addresses
from systems import needs_fork

from raft_threads import Client
from raft_threads.server.network import dialling
from raft_threads.server.network.addresses import Address
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system.runtime import Runtime
from raft_threads.state_machine import KeyValueStore

pytestmark = [
    needs_fork,
    pytest.mark.filterwarnings("ignore:.*is multi-threaded:DeprecationWarning"),
]


@contextmanager
def child(run):
    """Fork, and yield what `run` returns or raises in the child. The child lives until the end of the block."""
    ours, theirs = socket.socketpair()
    pid = os.fork()
    if pid == 0:
        try:
            try:
                result = run()
            except Exception as error:
                result = f"{type(error).__name__}: {error}"
            theirs.sendall(repr(result).encode() + b"\n")
            ours.close()
            theirs.recv(1)
        finally:
            os._exit(0)
    try:
        ours.settimeout(PATIENCE)
        with ours, theirs, ours.makefile(encoding="utf-8") as lines:
            yield ast.literal_eval(lines.readline())
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def in_child(run):
    with child(run) as result:
        return result


@pytest.mark.parametrize("tells_python", [True, False], ids=["os.fork", "a fork in C"])
def test_parent_and_children_each_have_a_session_of_their_own(tmp_path, monkeypatch, tells_python):
    """In one session, their next commands would have the same number, and all but the first would be dropped."""
    if not tells_python:
        monkeypatch.setattr(Client, "leave_to_parent", lambda self: None)
    with serving(tmp_path, KeyValueStore()) as (server, client):
        client.put("before", "1")
        assert [in_child(lambda: client.cas("lock", None, me)) for me in "ab"] == [True, False]
        client.put("parent", "1")
        assert (client.get("parent"), client.get("lock")) == ("1", "a")


def test_a_child_that_closes_its_client_leaves_the_parents_connection_open(tmp_path):
    with serving(tmp_path) as (server, client):
        client.execute(b"count")
        (connection,) = client._leader._connections._idle
        assert in_child(lambda: (client.execute(b"count"), client.close())) == (b"2", None)
        assert connection.is_open()


def test_a_child_does_not_wait_for_what_other_threads_of_the_parent_had_begun(tmp_path):
    """They may have held a lock, or looked up a name, at the moment of the fork."""
    with serving(tmp_path) as (server, _):
        named = Address("localhost", server.listens_at.port)
        with Client({"n1": named}, timeout=PATIENCE / 2) as client:
            client.execute(b"count")
            locks = client._session._lock, client._one_cluster._lock, client._leader._connections._lock
            dialling._look_ups.answers[named] = Future()
            with locks[0], locks[1], locks[2], dialling._look_ups.guard:
                result = in_child(lambda: client.execute(b"count"))
            del dialling._look_ups.answers[named]
            assert result == b"2"


def test_a_child_that_stops_its_copy_of_a_server_leaves_the_real_one_alone(tmp_path):
    """It does so whenever it leaves a `with` block of the parent's, as by `sys.exit`."""
    with serving(tmp_path) as (server, client):
        client.execute(b"count")
        (connection,) = client._leader._connections._idle
        assert in_child(server.stop) is None
        assert connection.is_open() and client.execute(b"count") == b"2"
        with pytest.raises(StorageError, match="in use"):
            new_server(tmp_path)


@pytest.mark.parametrize("use", ["start()", "node.status()", "node.propose(b'count', 60)", "node.read(b'', 60)"])
def test_a_child_that_uses_its_copy_of_a_server_is_told_at_once_to_use_a_client(tmp_path, use):
    with serving(tmp_path) as (server, client):
        client.execute(b"count")
        told = in_child(lambda: eval(f"server.{use}", {"server": server}))
    assert told == "RuntimeError: server n1 runs in another process; after a fork, reach it with a Client"


def test_a_server_whose_process_is_killed_can_restart_while_its_children_live(tmp_path):
    """A web server's workers may survive it."""
    cluster, (ours, theirs) = free_addresses("n1"), socket.socketpair()

    def serve_and_fork():
        new_server(tmp_path, cluster=cluster).start()
        result = Client(cluster, timeout=PATIENCE).execute(b"count")
        if os.fork() == 0:
            ours.close()
            theirs.sendall(b"!")
            theirs.recv(1)
            os._exit(0)
        return result

    with ours, theirs:
        assert in_child(serve_and_fork) == b"1"
        ours.recv(1)
        with serving(tmp_path, cluster=cluster) as (_, client):
            assert client.execute(b"count") == b"2"


def test_a_server_that_was_made_before_the_fork_runs_in_the_process_that_starts_it_first(tmp_path):
    """Two copies would write the same log."""
    one, other = new_server(tmp_path / "1"), new_server(tmp_path / "2")
    with child(lambda: (one.start(), other.start())):
        with pytest.raises(RuntimeError, match="another process has started server n1"):
            one.start()
        for server, directory in ((one, "1"), (other, "2")):
            server.stop()
            with Client(server.cluster, timeout=PATIENCE) as client:
                assert client.execute(b"count") == b"1"
            with pytest.raises(StorageError, match="in use"):
                new_server(tmp_path / directory)


def test_a_child_that_was_forked_before_the_start_does_not_keep_the_directory_after_the_stop(tmp_path):
    server = new_server(tmp_path)
    with child(lambda: None):
        server.start()
        server.stop()
        new_server(tmp_path, Counter()).stop()


def test_in_a_child_a_proposal_has_its_result_or_says_that_the_server_runs_elsewhere(tmp_path):
    """Neither may wait for the server's lock, which a thread of the parent held at the fork."""
    program = """
import os, signal, sys, threading
from own_programs import counter_with, serving
held, forked = threading.Event(), threading.Event()
machine = counter_with(apply=lambda self, command: command or (forked.wait() and b""))
with serving(sys.argv[1], machine) as (server, client):
    client.query(b"total")
    node = server.node
    done = node.submit(b"done")
    node.result_of(done, 60)
    waiting = node.submit(b"")
    def hold():
        with node.monitor.lock:
            held.set()
            forked.wait()
    threading.Thread(target=hold).start()
    held.wait()
    child = os.fork()
    if child == 0:
        signal.alarm(20)
        print(node.result_of(done, 60), flush=True)
        try:
            node.result_of(waiting, 60)
        except RuntimeError as error:
            print(error, flush=True)
        os._exit(0)
    forked.set()
    os.waitpid(child, 0)
"""
    assert run_code(program, str(tmp_path)).stdout.startswith("b'done'\nserver n1 runs in another process")


def test_forked_children_draw_different_election_timeouts():
    with child(Runtime().random.random) as first, child(Runtime().random.random) as second:
        assert first != second


def test_a_server_that_another_process_has_started_leaves_no_socket_open_here(tmp_path):
    server = new_server(tmp_path)
    with child(server.start):
        with pytest.raises(RuntimeError, match="another process has started"):
            server.start()
        assert server.node.monitor.transport._rpc_server.socket.fileno() == -1
