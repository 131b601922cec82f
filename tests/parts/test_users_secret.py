"""Where the system can't tell users apart, a secret in the home folder keeps the others out.

A user is a home folder here: a program of another user is one that has another secret.
"""

import errno
import logging
import os
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from threading import Barrier, current_thread

import pytest
from doubles import Background
from own_programs import new_server, serving
from processes import ROOT
from raw_sockets import HELLO, PATIENCE, RawClient, RawServer, free_addresses, line, own_first_port
from systems import windows_lacks

from raft_threads import Client, ClusterKey, NotExecuted, Timing
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.server.network import connection, local_users, users_secret
from raft_threads.server.network.client_messages import Hello
from raft_threads.server.network.keys import new_context
from raft_threads.server.network.rpc_server import CannotListen
from raft_threads.server.network.users_secret import FILE, UsersSecret
from raft_threads.server.process.raft_server import KeyValueServer

KEY_FILE = Path(__file__).parents[1] / "helpers" / "keys" / "cluster.pem"
# Longer than a test may take, so a client that waits for its timeout fails the test.
FOREVER = 3600
# No server times out by itself, and no call either.
PATIENT = Timing(1000, 2000)


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Make this a system that can't tell users apart, with a new home folder."""
    monkeypatch.setattr(local_users, "NETLINK", None)
    (tmp_path / "home").mkdir()
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path / "home"))
    return tmp_path / "home"


@pytest.fixture
def strangers_secret(tmp_path):
    (tmp_path / "stranger").mkdir()
    return UsersSecret.made_if_needed(tmp_path / "stranger")


def test_ones_own_servers_and_clients_need_no_option(tmp_path, home):
    addresses = free_addresses("n1", "n2", "n3")
    with ExitStack() as stack:
        for name in reversed(addresses):
            server = stack.enter_context(KeyValueServer(name, addresses, tmp_path / name, timing=PATIENT))
        server.node.expire_election_timer()
        assert stack.enter_context(Client(addresses, timeout=PATIENCE)).increment("x") == 1
    assert [path.relative_to(home) for path in home.rglob("*")] == [FILE.parent, FILE]


@windows_lacks("modes")
def test_only_its_owner_may_read_the_secret_whatever_the_umask(home):
    before = os.umask(0)
    try:
        UsersSecret.made_if_needed()
    finally:
        os.umask(before)
    assert [(home / path).stat().st_mode & 0o077 for path in (FILE, FILE.parent)] == [0, 0]


def test_programs_that_start_at_once_end_up_with_one_secret(home, monkeypatch):
    """Each of them has found no secret, and has written one of its own."""
    all_have_written, read = Barrier(8), []
    monkeypatch.setattr(users_secret, "sync_file", lambda descriptor: all_have_written.wait(PATIENCE))
    monkeypatch.setattr(users_secret, "_contexts", lambda secret: read.append(secret) or (None, None))
    for start in [Background(UsersSecret.made_if_needed) for _ in range(8)]:
        start.result()
    assert read == [users_secret._read(home / FILE)] * 8 and os.listdir(home) == [FILE.parent.name]


def test_a_stranger_changes_nothing_and_gets_one_line_at_once(tmp_path, strangers_secret):
    with serving(tmp_path / "n1") as (server, client):
        with pytest.raises(
            NotExecuted, match="^the program at .* does not know the secret .* --allow-anyone"
        ) as raised:
            Client(server.cluster, key=strangers_secret, timeout=FOREVER).execute(b"count")
        assert "SSL" not in str(raised.value) and client.query(b"total") == b"0"


def test_a_program_that_types_the_protocol_is_told_what_the_server_needs(tmp_path):
    with serving(tmp_path / "n1") as (server, client), RawClient(server.cluster["n1"], with_secret=False) as typing:
        typing.send(line(HELLO) + line({"type": "command", "timeout": 5, "lines": 1}) + b"count\n")
        assert "--allow-anyone" in typing.read()["message"] and typing.is_ended()
        assert client.query(b"total") == b"0"


def test_the_sentence_that_asks_for_the_secret_is_the_one_that_clients_of_0_12_0_compare(tmp_path):
    sentence = (
        "this server's system can't tell users apart, so it serves only programs that prove their user's secret; use a "
        "client of 0.12.0 or later, or have it started with --allow-anyone"
    )
    with serving(tmp_path / "n1") as (server, _), RawClient(server.cluster["n1"], with_secret=False) as typing:
        typing.send(line(HELLO))
        assert typing.read() == {"type": "error", "message": sentence}
    assert sentence in (ROOT / "docs" / "wire-format.md").read_text(encoding="utf-8")


@pytest.mark.parametrize("sent, lines", [(b"", 0), (line(HELLO), 1)], ids=["nothing", "a plain hello"])
def test_a_connection_is_logged_as_rejected_only_if_it_has_sent_something(tmp_path, caplog, sent, lines):
    caplog.set_level(logging.INFO)
    with serving(tmp_path / "n1") as (server, _), RawClient(server.cluster["n1"], with_secret=False) as caller:
        caller.send(sent)
        caller.socket.shutdown(socket.SHUT_WR)
        while caller.read_line():
            pass
    assert caplog.text.count("rejected a connection") == lines


def test_ctrl_c_during_a_handshake_is_not_swallowed(tmp_path):
    """Python raises KeyboardInterrupt when it next runs code. So raise it in any code that OpenSSL calls."""
    called_by_openssl = []

    def interrupt(frame, event, argument):
        if event == "call" and frame.f_back.f_code is ssl.SSLSocket.do_handshake.__code__:
            if frame.f_globals is not vars(ssl) and frame.f_globals is not vars(socket):
                called_by_openssl.append(frame.f_code)
                raise KeyboardInterrupt

    with serving(tmp_path / "n1") as (server, _):
        sys.setprofile(interrupt)
        try:
            connection.connect(Hello("raft"), None, server.cluster["n1"], PATIENCE).close()
        finally:
            sys.setprofile(None)
    assert called_by_openssl == []


@pytest.mark.parametrize("who", ["MainThread", "n1/rpc-from"], ids=["the client", "the server"])
def test_a_call_tries_again_if_no_descriptor_is_free_to_read_the_secret(tmp_path, monkeypatch, who):
    read_text, shortages = Path.read_text, [errno.EMFILE, errno.ENFILE]

    def read_unless_short(path, **options):
        if shortages and current_thread().name.startswith(who):
            raise OSError(shortages.pop(), "Too many open files")
        return read_text(path, **options)

    with serving(tmp_path / "n1") as (_, client):
        monkeypatch.setattr(Path, "read_text", read_unless_short)
        assert client.execute(b"count") == b"1" and shortages == []


def test_a_lack_of_descriptors_to_make_the_secret_is_not_blamed_on_it_and_leaves_nothing(home, monkeypatch):
    def no_descriptor(*arguments, **options):
        raise OSError(errno.EMFILE, "Too many open files")

    with monkeypatch.context() as patch, pytest.raises(OSError) as raised:
        patch.setattr(users_secret, "open", no_descriptor, raising=False)
        patch.setattr(os, "open", no_descriptor)
        UsersSecret.made_if_needed()
    assert raised.value.errno == errno.EMFILE and os.listdir(home) == []


@pytest.mark.parametrize("is_root", [False, True])
def test_a_client_with_another_home_hears_of_that_and_only_root_of_sudo(
    tmp_path, strangers_secret, monkeypatch, is_root
):
    """On Linux, sudo sets HOME to root's."""
    monkeypatch.setattr(users_secret, "ROOT_USER", users_secret.our_user() if is_root else -1, raising=False)
    with serving(tmp_path / "n1", key=strangers_secret) as (server, _):
        with pytest.raises(NotExecuted, match="may have another HOME.* the same HOME") as raised:
            Client(server.cluster, timeout=FOREVER).execute(b"count")
    assert ("run it without sudo" in str(raised.value)) == is_root


@windows_lacks("numbers for users")
def test_root_with_a_users_home_is_told_to_leave_out_sudo(tmp_path, monkeypatch):
    """On macOS, sudo keeps HOME."""
    with serving(tmp_path / "n1") as (server, _):
        monkeypatch.setattr(users_secret, "ROOT_USER", 60001, raising=False)
        monkeypatch.setattr(users_secret, "our_user", lambda: 60001)
        with pytest.raises(NotExecuted, match="belongs to another user; run it without sudo$"):
            Client(server.cluster, allow_anyone=True, timeout=FOREVER).execute(b"count")


def with_a_certificate(connected):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(KEY_FILE)
    return context.wrap_socket(connected, server_side=True)


def plainly(connected):
    connected.sendall(line({"type": "welcome", "cluster": "raft", "id": "n1"}))
    return connected


@pytest.mark.parametrize("how", ["another secret", "a certificate", "plain"])
@pytest.mark.parametrize("who", ["a client", "a peer"])
def test_another_users_program_at_a_servers_port_hears_nothing(tmp_path, strangers_secret, how, who):
    wrap = {"another secret": strangers_secret.accept, "a certificate": with_a_certificate, "plain": plainly}[how]
    addresses, heard = free_addresses("n1", "n2"), b""
    with socket.create_server(addresses["n2"]) as listener, ExitStack() as stack:
        if who == "a peer":
            stack.enter_context(KeyValueServer("n1", addresses, tmp_path / "n1"))
        else:
            call = Background(lambda: Client({"n2": addresses["n2"]}, timeout=FOREVER).put("password", "raft"))
        with listener.accept()[0] as accepted, suppress(OSError), wrap(accepted) as wrapped:
            while more := wrapped.recv(4096):
                heard += more
        if who == "a client":
            with pytest.raises(NotExecuted, match="nothing was sent to it; it may .* another user"):
                call.result()
    assert b"hello" not in heard and b"password" not in heard


def test_a_server_that_hangs_up_during_the_handshake_is_not_taken_for_a_stranger():
    """One's own server does that when it stops."""
    with RawServer(lambda caller: caller.recv(4096) and caller.close(), has_key=True) as server:
        with pytest.raises(connection.CannotConnect) as raised:
            connection.connect(Hello("raft"), None, server.address, PATIENCE)
    assert not isinstance(raised.value, connection.TurnedAway)


@pytest.mark.parametrize("server_allows, client_allows", [(True, False), (False, True), (True, True)])
def test_ones_own_client_and_server_work_if_either_allows_anyone(tmp_path, server_allows, client_allows):
    with new_server(tmp_path / "n1", allow_anyone=server_allows) as server:
        with Client(server.cluster, allow_anyone=client_allows, timeout=PATIENCE) as client:
            assert client.execute(b"count") == b"1"


@pytest.mark.parametrize("leader", ["n1", "n2"])
def test_servers_work_together_if_only_one_of_them_allows_anyone(tmp_path, leader):
    addresses = free_addresses("n1", "n2")
    with ExitStack() as stack:
        servers = {
            name: stack.enter_context(
                KeyValueServer(name, addresses, tmp_path / name, allow_anyone=name == "n1", timing=PATIENT)
            )
            for name in addresses
        }
        servers[leader].node.expire_election_timer()
        assert stack.enter_context(Client(addresses, timeout=PATIENCE)).increment("x") == 1


def test_a_client_calls_a_server_on_another_machine_without_the_secret(tmp_path, home, monkeypatch):
    monkeypatch.setattr(connection, "stays_on_this_machine", lambda connected: False)
    with serving(tmp_path / "n1", allow_anyone=True) as (_, client):
        assert client.execute(b"count") == b"1"
    assert os.listdir(home) == []


@pytest.mark.parametrize("options", [{"allow_anyone": True}, {"key": ClusterKey(KEY_FILE)}], ids=["anyone", "key file"])
def test_with_an_option_on_both_sides_no_home_is_needed(tmp_path, home, options):
    home.rmdir()
    with (
        new_server(tmp_path / "n1", **options) as server,
        Client(server.cluster, timeout=PATIENCE, **options) as client,
    ):
        assert client.execute(b"count") == b"1"


def test_a_new_secret_needs_no_restart(tmp_path, home):
    with serving(tmp_path / "n1") as (server, client):
        (home / FILE).unlink()
        assert client.execute(b"count") == b"1"


def without_psk(home, monkeypatch):
    def lacking(*arguments):
        raise NotImplementedError

    monkeypatch.setattr(type(new_context(ssl.PROTOCOL_TLS_SERVER)), "set_psk_server_callback", lacking)


@pytest.mark.parametrize(
    "spoil, words",
    [
        (lambda home, _: home.rmdir(), "can't be made .* set HOME"),
        (lambda home, _: (home / FILE.parent).touch(), "can't be made .* delete"),
        (lambda home, _: UsersSecret.made_if_needed() and (home / FILE).write_bytes(b""), "hexadecimal digits; delete"),
        (lambda home, _: (home / FILE).mkdir(0o700, parents=True), "hexadecimal digits; delete"),
        pytest.param(
            lambda home, _: UsersSecret.made_if_needed() and (home / FILE).chmod(0o644),
            "other users may read .*; delete",
            marks=windows_lacks("modes"),
        ),
        pytest.param(
            lambda _, patch: UsersSecret.made_if_needed() and patch.setattr(users_secret, "our_user", lambda: 60001),
            "belongs to another user; set HOME",
            marks=windows_lacks("numbers for users"),
        ),
        (without_psk, "no TLS with pre-shared keys; use a Python"),
    ],
    ids=["no home", "a file in the way", "empty", "a folder", "readable", "another owner", "no PSK"],
)
def test_an_unusable_secret_gets_one_line_from_the_server_and_from_the_client(
    tmp_path, home, monkeypatch, spoil, words
):
    spoil(home, monkeypatch)
    addresses = free_addresses("n1")
    with pytest.raises(CannotListen, match=f"^this system can't tell users apart.*{words}.*--allow-anyone"):
        KeyValueServer("n1", addresses, tmp_path / "n1")
    with socket.create_server(addresses["n1"]), pytest.raises(NotExecuted, match=f"^this system can't tell.*{words}"):
        Client(addresses, timeout=FOREVER).put("x", "1")


def test_a_secret_that_an_editor_has_saved_again_stays_the_same(home):
    before = UsersSecret.made_if_needed()
    (home / FILE).write_bytes(b"\xef\xbb\xbf" + (home / FILE).read_bytes().strip().upper() + b"\r\n\r\n")
    assert UsersSecret()._for_servers is before._for_servers


def test_a_local_cluster_needs_no_home_and_keeps_strangers_out(home):
    home.rmdir()
    with LocalCluster(first_port=0) as cluster, cluster.client() as client:
        assert client.increment("x") == 1
        with RawClient(cluster.addresses["n1"], with_secret=False) as stranger, suppress(OSError):
            stranger.send(line(HELLO))
            assert b"welcome" not in stranger.read_line()


BENCH = """
import sys
from raft_threads.learn.bench import in_process
from raft_threads.learn.bench.load import OurClient
from raft_threads.learn.clusters.process_cluster import ProcessCluster
with ProcessCluster(["n1"]) as cluster:
    OurClient(cluster.addresses[cluster.leader().id], cluster.name, "", key=cluster.key).connection.close()
with in_process.our_members(3, sys.argv[1]):
    pass
"""


@pytest.mark.repeats
@pytest.mark.timeout(300)
@pytest.mark.parametrize("what", ["the demo", "bench calls", "the other parts of bench"])
def test_no_home_is_needed_for(tmp_path, home, what):
    home.rmdir()
    (tmp_path / "sitecustomize.py").write_text("import socket; vars(socket).pop('AF_NETLINK', None)", encoding="utf-8")
    arguments = {
        "the demo": ["run_demo.py", "processes", "--pace", "fast", own_first_port()],
        "bench calls": ["run_demo.py", "bench", "calls"],
        "the other parts of bench": ["-c", BENCH, tmp_path],
    }[what]
    settings = os.environ | {"PYTHONPATH": str(tmp_path)}
    done = subprocess.run([sys.executable, *arguments], cwd=ROOT, env=settings, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
