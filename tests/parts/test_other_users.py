"""On Linux, a server without a key file serves only its own user and root, and a client calls no other user."""

import errno
import os
import re
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest
from doubles import Background
from processes import command_line, environment, run_code, wait_until
from raw_sockets import HELLO, PATIENCE, RawClient, free_addresses, line

from raft_threads import Client, NotExecuted, Timing
from raft_threads.learn.clusters.free_ports import is_free, tells_users_apart
from raft_threads.server.events.log_lines import LogLines
from raft_threads.server.network import connection, local_users
from raft_threads.server.network.addresses import Address, format_cluster
from raft_threads.server.network.client_messages import Hello
from raft_threads.server.network.keys import ClusterKey, is_encrypted
from raft_threads.server.network.rpc_server import CannotListen
from raft_threads.server.network.users_secret import FILE
from raft_threads.server.process.raft_server import KeyValueServer

pytestmark = pytest.mark.skipif(not tells_users_apart(), reason="this system does not tell who has connected")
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


@needs_root
def test_a_server_whose_peer_is_behind_another_users_proxy_names_both_ways_out(tmp_path, caplog):
    caplog.set_level("INFO")
    addresses = free_addresses("n1", "n2")
    with listener_of(BOB, addresses["n2"]), KeyValueServer("n1", addresses, tmp_path, observers=[LogLines()]):
        wait_until(lambda: re.search("another user.* --key-file.* --allow-anyone", caplog.text), "n1 gives no advice")


def test_a_connection_that_linux_has_forgotten_is_dropped_and_no_user_is_accused(tmp_path, caplog):
    """That takes a minute, as when a follower stands at a breakpoint. TCP_LINGER2 makes it a second."""
    caplog.set_level("DEBUG")
    address = free_addresses("n1")["n1"]
    server = KeyValueServer("n1", {"n1": address}, tmp_path)
    with RawClient(address) as caller:
        caller.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_LINGER2, 1)
        caller.send(PUT)
        ends = f":{caller.socket.getsockname()[1]:04X} 0100007F:{address.port:04X}"
    wait_until(lambda: ends not in Path("/proc/net/tcp").read_text(encoding="ascii"), "Linux remembers it")
    with server:
        wait_until(lambda: "connection from" in caplog.text, "n1 does not look at it")
    assert "the other side has closed it" in caplog.text and "own user" not in caplog.text


# Clients


def listener_of(user, address, **options):
    with sockets_of(user):
        family = socket.AF_INET6 if ":" in address.host else socket.AF_INET
        listener = socket.create_server(address, family=family, **options)
    listener.settimeout(PATIENCE)
    return listener


@contextmanager
def server_of(user, name, addresses, directory, **options):
    """Run a server whose port belongs to `user`."""
    with pytest.MonkeyPatch.context() as patch:
        make = socket.socket.__init__

        def as_user(*arguments, **named):
            with sockets_of(user):
                make(*arguments, **named)

        patch.setattr(socket.socket, "__init__", as_user)
        server = KeyValueServer(name, addresses, directory, **{"allow_anyone": True, **options})
    with server:
        yield server


@pytest.fixture
def as_alice(monkeypatch):
    monkeypatch.setattr(os, "geteuid", lambda: ALICE)


def heard_by(listener):
    with listener.accept()[0] as accepted:
        accepted.settimeout(PATIENCE)
        return accepted.recv(4096)


COMMANDS = ["put password secret", "get password", "members", "members remove n1", "transfer", "snapshot", "status"]


@needs_root
@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_sends_nothing_to_another_user_and_says_so_long_before_its_timeout(say, as_alice, command):
    """The two other servers are down."""
    addresses = free_addresses(*["n1"] if command == "snapshot" else ["n1", "n2", "n3"])
    with listener_of(BOB, addresses["n1"]) as listener:
        said = say(*command.split(), "--cluster", format_cluster(addresses), "--timeout", "3600")
        assert heard_by(listener) == b""
    assert said.code == (1 if command == "status" else 3)
    assert re.fullmatch(f".* {addresses['n1']} belongs to another user, .* --allow-anyone .*\n", said.err)


@needs_root
@pytest.mark.parametrize("command", ["put x 1 {}", "status {}", "snapshot {}", "members {} list", "members list {}"])
def test_a_command_calls_another_users_server_on_request(tmp_path, say, as_alice, command):
    addresses = free_addresses("n1")
    with server_of(BOB, "n1", addresses, tmp_path) as server:
        wait_until(lambda: server.node.status().last_applied, "n1 does not lead")
        said = say(f"{command.format('--allow-anyone')} --cluster {format_cluster(addresses)} --timeout {PATIENCE}")
    assert (said.code, said.err) == (0, "")


@needs_root
@pytest.mark.parametrize(
    "client, owner, has_key",
    [(ALICE, ALICE, False), (ALICE, 0, False), (0, 0, False), (ALICE, BOB, True)],
    ids=["one's own server", "root's server", "root's own server", "a key file"],
)
def test_a_client_needs_no_option_for(tmp_path, monkeypatch, client, owner, has_key):
    monkeypatch.setattr(os, "geteuid", lambda: client)
    addresses, key = free_addresses("n1"), ClusterKey(KEY_FILE) if has_key else None
    with server_of(owner, "n1", addresses, tmp_path, key=key), Client(addresses, key=key, timeout=PATIENCE) as ours:
        assert ours.increment("x") == 1


@needs_root
def test_roots_client_sends_nothing_to_another_user_either():
    addresses = free_addresses("n1")
    with listener_of(BOB, addresses["n1"]) as listener:
        with pytest.raises(NotExecuted, match="belongs to another user"):
            Client(addresses, timeout=PATIENCE).put("password", "secret")
        assert heard_by(listener) == b""


@needs_root
def test_a_client_waits_for_the_election_of_its_other_servers_if_one_port_is_another_users(tmp_path, as_alice):
    addresses = free_addresses("n1", "n2", "n3")
    with ExitStack() as stack:
        listener = stack.enter_context(listener_of(BOB, addresses["n1"]))
        n2, _ = (
            stack.enter_context(server_of(0, name, addresses, tmp_path / name, timing=Timing(1000, 2000)))
            for name in ("n2", "n3")
        )
        client = stack.enter_context(Client(addresses, timeout=PATIENCE))
        total = Background(lambda: client.increment("x"))
        assert [heard_by(listener) for _ in range(3)] == [b""] * 3
        n2.node.expire_election_timer()
        assert total.result() == 1


@needs_root
def test_a_client_gives_up_at_once_if_its_own_servers_follow_another_users(tmp_path, as_alice):
    addresses = free_addresses("n1", "n2", "n3")
    with ExitStack() as stack:
        servers = [
            stack.enter_context(server_of(user, name, addresses, tmp_path / name, timing=Timing(1000, 2000)))
            for name, user in zip(addresses, (BOB, 0, 0))
        ]
        servers[0].node.expire_election_timer()
        wait_until(lambda: all(each.node.status().leader for each in servers), "they don't follow n1")
        with (
            Client(addresses, timeout=3600) as client,
            pytest.raises(NotExecuted, match="^the program .* another user"),
        ):
            client.put("x", "1")


def own_address():
    """Return an address of this machine that is not on loopback. Connecting a UDP socket would choose only one."""
    routes = Path("/proc/net/fib_trie").read_text(encoding="ascii")
    hosts = [host for host in re.findall(r"(\S+)\s+/32 host LOCAL", routes) if not host.startswith("127.")]
    return hosts[0] if hosts else pytest.skip("this machine has only loopback")


@needs_root
@pytest.mark.parametrize(
    "host, dialled", [("::1", "::1"), ("::", "127.0.0.1"), ("0.0.0.0", "127.0.1.1"), ("0.0.0.0", None)]
)
def test_another_users_program_is_recognized_at_each_kind_of_address(as_alice, host, dialled):
    if ":" in host and not has_ipv6():
        pytest.skip("this machine has no IPv6")
    port = free_addresses("n1")["n1"].port
    with listener_of(BOB, Address(host, port), dualstack_ipv6=host == "::") as listener:
        with pytest.raises(NotExecuted, match="belongs to another user"):
            Client({"n1": Address(dialled or own_address(), port)}, timeout=PATIENCE).put("x", "1")
        assert heard_by(listener) == b""


@needs_root
def test_another_users_program_is_recognized_if_it_is_bound_to_an_interface(as_alice):
    address = free_addresses("n1")["n1"]
    with listener_of(BOB, address) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        with socket.create_connection(address) as connected:
            assert local_users.listener_is_stranger(connected)


@needs_root
@pytest.mark.parametrize("owner", [BOB, ALICE, 0])
def test_a_program_that_stops_listening_after_it_has_accepted_is_still_known_by_its_owner(as_alice, owner):
    address = free_addresses("n1")["n1"]
    with listener_of(owner, address) as listener, socket.create_connection(address) as connected:
        with sockets_of(owner):
            accepted, _ = listener.accept()
        listener.close()
        with accepted:
            assert local_users.listener_is_stranger(connected) == (owner == BOB)


@needs_root
def test_a_forwarder_of_roots_may_accept_as_another_user(as_alice):
    """nginx and HAProxy do."""
    address = free_addresses("n1")["n1"]
    with listener_of(0, address) as listener, socket.create_connection(address) as connected:
        with sockets_of(BOB):
            accepted, _ = listener.accept()
        with accepted:
            assert not local_users.listener_is_stranger(connected)


def redirected(here, there):
    """Return what a client sees of a connection that does not end at the address `there` of this machine."""
    return SimpleNamespace(family=socket.AF_INET, getsockname=lambda: (here, 9), getpeername=lambda: there)


@needs_root
def test_neither_a_redirected_port_nor_another_machine_counts_as_another_user(as_alice):
    port, unused = (address.port for address in free_addresses("n1", "n2").values())
    with listener_of(BOB, Address("0.0.0.0", port)):
        assert not local_users.listener_is_stranger(redirected("127.0.0.1", ("127.0.0.1", unused)))
        assert not local_users.listener_is_stranger(redirected("192.0.2.1", ("192.0.2.2", port)))


# Systems that can't tell


def without_netlink(monkeypatch, code):
    make = socket.socket.__init__

    def failing(self, family=-1, *more, **named):
        if family == socket.AF_NETLINK:
            raise OSError(code, os.strerror(code))
        make(self, family, *more, **named)

    monkeypatch.setattr(socket.socket, "__init__", failing)


def test_where_linux_can_tell_connections_stay_plain_and_no_secret_is_made(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    with leading(tmp_path / "n1") as (server, addresses), Client(addresses, timeout=PATIENCE) as client:
        client.put("x", "1")
        assert not any(map(is_encrypted, server.node.monitor.transport._rpc_server.connections.open))
    assert os.listdir(tmp_path) == ["n1"]


def test_a_linux_without_netlink_uses_the_secret(tmp_path, monkeypatch):
    without_netlink(monkeypatch, errno.EPROTONOSUPPORT)
    with leading(tmp_path) as (_, addresses), Client(addresses, timeout=PATIENCE) as client:
        client.put("x", "1")
        with RawClient(addresses["n1"]) as plain:
            plain.send(PUT)
            assert plain.read()["message"] == local_users.ONLY_WITH_THE_SECRET


@pytest.mark.parametrize("inside", ["serve", "put"])
def test_one_side_may_be_in_a_namespace_where_all_users_are_nobody(tmp_path, inside):
    if not shutil.which("unshare") or subprocess.run(["unshare", "-U", "true"], capture_output=True).returncode:
        pytest.skip("this system makes no user namespace")
    cluster, how = ["--cluster", format_cluster(free_addresses("n1"))], {"env": environment(), "text": True}

    def command(name, *arguments):
        return [*["unshare", "-U"] * (name == inside), *command_line(name, *cluster, *arguments)]

    with subprocess.Popen(command("serve", "--id", "n1", "--data-dir", str(tmp_path)), **how) as server:
        try:
            assert subprocess.check_output(command("put", "x", "1", "--timeout", str(PATIENCE)), **how) == "ok\n"
        finally:
            server.kill()
    assert (Path.home() / FILE).exists()


def test_a_client_that_lacks_a_descriptor_to_ask_sends_nothing(monkeypatch, as_alice):
    address = free_addresses("n1")["n1"]
    with socket.create_server(address) as listener:
        without_netlink(monkeypatch, errno.EMFILE)
        with pytest.raises(connection.CannotConnect, match="open files"):
            connection.connect(Hello("raft"), None, address, PATIENCE)
        assert heard_by(listener) == b""


def test_a_server_that_lacks_a_descriptor_to_ask_does_not_start_open_to_all(tmp_path, monkeypatch):
    without_netlink(monkeypatch, errno.EMFILE)
    address = free_addresses("n1")["n1"]
    with pytest.raises(CannotListen, match="ulimit -n"):
        KeyValueServer("n1", {"n1": address}, tmp_path)
    assert is_free(address.port)
