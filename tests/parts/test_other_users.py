"""On Linux, a server without a key file serves only its own user and root."""

import errno
import os
import socket
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest
from processes import run_code, wait_until
from raw_sockets import HELLO, PATIENCE, RawClient, free_addresses, line

from raft_threads import Client
from raft_threads.learn.clusters.free_ports import is_free
from raft_threads.server.network.addresses import format_cluster
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.rpc_server import CannotListen
from raft_threads.server.process.raft_server import KeyValueServer

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells who has connected")
needs_root = pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="only root can become a user")
ALICE, BOB = 60001, 60002
KEY_FILE = str(Path(__file__).parents[1] / "helpers" / "keys" / "cluster.pem")
PUT = line(HELLO) + line({"type": "command", "timeout": 5, "lines": 1}) + b'{"op":"put","key":"x","value":"1"}\n'
# Bob may be unable to read this Python's files, or ours. So the command first runs as root, and loads what it needs.
AS_BOB = f"""
import contextlib, io, os, sys
from raft_threads.cli.programs import main
with contextlib.redirect_stdout(io.StringIO()):
    assert main(["put", "roots", "1", *sys.argv[2:], "--timeout", "{PATIENCE}"]) == 0
key = None
if "--key-file" in sys.argv:
    from raft_threads import Client, ClusterKey, parse_cluster
    key = ClusterKey(sys.argv[-1])
os.setuid({BOB})
if key:
    sys.exit(Client(parse_cluster(sys.argv[3]), key=key, timeout={PATIENCE}).put("x", "1"))
sys.exit(main(["put", "x", "1", *sys.argv[2:], "--timeout", sys.argv[1]]))
"""


@contextmanager
def sockets_of(user):
    """A socket belongs to the user who has made it."""
    os.seteuid(user)
    try:
        yield
    finally:
        os.seteuid(0)


@contextmanager
def leading(tmp_path, host="127.0.0.1", **options):
    addresses = {"n1": free_addresses("n1")["n1"]._replace(host=host)}
    with KeyValueServer("n1", addresses, tmp_path, **options) as server:
        wait_until(lambda: server.node.status().commit_index, "n1 does not lead")
        yield server, addresses


@needs_root
def test_another_user_gets_one_line_and_changes_nothing(tmp_path):
    with leading(tmp_path) as (server, addresses):
        ended = run_code(AS_BOB, "3", "--cluster", format_cluster(addresses))
        assert ended.returncode == 3 and server.store.items == {"roots": "1"}
    (said,) = ended.stderr.splitlines()
    assert "serves only its own user and root; run your own servers on other ports" in said


@needs_root
@pytest.mark.parametrize("has_key", [False, True], ids=["allow_anyone", "a key file"])
def test_another_user_is_served_on_request_or_with_the_key(tmp_path, has_key):
    options = {"key": ClusterKey(KEY_FILE)} if has_key else {"allow_anyone": True}
    with leading(tmp_path, **options) as (server, addresses):
        key = ["--key-file", KEY_FILE] if has_key else []
        ended = run_code(AS_BOB, str(PATIENCE), "--cluster", format_cluster(addresses), *key)
        assert ended.returncode == 0 and server.store.items["x"] == "1", ended.stderr


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


@needs_root
@pytest.mark.parametrize(
    "host, dialled",
    [("127.0.0.1", "127.0.0.1"), ("127.0.1.1", "127.0.1.1"), ("::1", "::1"), ("127.0.0.1", "::ffff:127.0.0.1")],
)
def test_a_users_server_serves_that_user_and_root_at_each_kind_of_address(tmp_path, monkeypatch, host, dialled):
    if ":" in dialled and not has_ipv6():
        pytest.skip("this machine has no IPv6")
    monkeypatch.setattr(os, "geteuid", lambda: ALICE)
    address = free_addresses("n1")["n1"]._replace(host=host)
    server = KeyValueServer("n1", {"n1": address}, tmp_path)
    callers = []
    for user in (ALICE, 0, BOB):  # while the server has no threads, which would change their user, too
        with sockets_of(user):
            callers.append(RawClient(address._replace(host=dialled)))
    with server:
        for caller, answer in zip(callers, ["welcome", "welcome", "error"]):
            with caller:
                caller.send(line(HELLO))
                assert caller.read()["type"] == answer


def test_a_caller_that_has_closed_only_its_sending_half_is_served(tmp_path):
    """It does so before the server looks at it, as `nc -N` may."""
    address = free_addresses("n1")["n1"]
    server = KeyValueServer("n1", {"n1": address}, tmp_path)
    with RawClient(address) as caller:
        caller.send(line(HELLO) + line({"type": "status"}))
        caller.socket.shutdown(socket.SHUT_WR)
        with server:
            assert [caller.read()["type"] for _ in range(2)] == ["welcome", "status_reply"]


def test_the_requests_of_a_caller_that_has_closed_its_socket_are_not_executed(tmp_path, monkeypatch):
    """Linux may report such a socket as root's, whoever has made it."""
    with leading(tmp_path) as (server, addresses):
        port = server.node.monitor.transport._rpc_server
        with port.connections._guard, RawClient(addresses["n1"]) as caller:  # the server can't take it on yet
            caller.send(PUT)
        with Client(addresses, timeout=PATIENCE) as client:
            client.put("later", "1")
        wait_until(lambda: not port.connections.open, "n1 keeps them open")
        assert server.store.items == {"later": "1"}


@needs_root
def test_a_server_tells_nothing_to_another_users_program_at_a_peers_port(tmp_path):
    addresses = free_addresses("n1", "n2")
    with sockets_of(BOB):
        listener = socket.create_server(addresses["n2"])
    listener.settimeout(PATIENCE)
    with listener, KeyValueServer("n1", addresses, tmp_path), listener.accept()[0] as accepted:
        accepted.settimeout(PATIENCE)
        assert accepted.recv(4096) == b""


def without_netlink(monkeypatch, code):
    make = socket.socket.__init__

    def failing(self, family=-1, *more, **named):
        if family == socket.AF_NETLINK:
            raise OSError(code, os.strerror(code))
        make(self, family, *more, **named)

    monkeypatch.setattr(socket.socket, "__init__", failing)


def test_a_system_that_cannot_tell_the_user_serves_all_of_them(tmp_path, monkeypatch):
    without_netlink(monkeypatch, errno.EPROTONOSUPPORT)
    with leading(tmp_path) as (server, addresses), Client(addresses, timeout=PATIENCE) as client:
        client.put("x", "1")


def test_a_server_that_lacks_a_descriptor_to_ask_does_not_start_open_to_all(tmp_path, monkeypatch):
    without_netlink(monkeypatch, errno.EMFILE)
    address = free_addresses("n1")["n1"]
    with pytest.raises(CannotListen, match="ulimit -n"):
        KeyValueServer("n1", {"n1": address}, tmp_path)
    assert is_free(address.port)
