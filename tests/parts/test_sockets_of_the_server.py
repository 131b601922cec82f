"""The listening side on real sockets (§5.1): whatever comes in, the server answers it or closes it, and lives on."""

import runpy
import socket
import threading
import time
from contextlib import suppress
from typing import Any

import pytest
from raw_sockets import (
    CLOSED,
    HELLO,
    PATIENCE,
    Listening,
    RawClient,
    answer_by_type,
    answer_client,
    free_addresses,
    hello_from,
    line,
    this_server,
)
from systems import IS_WINE, windows_lacks

from raft_threads.server.network import rpc_server
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.connection import ONE_CLUSTER_ADVICE
from raft_threads.server.network.rpc_server import CannotListen, RpcServer
from raft_threads.server.network.wire import Message
from raft_threads.server.storage.interface import ClusterIdentity
from raft_threads.server.system import platforms

VOTE = {"type": "request_vote", "term": 1, "candidate_id": "n2", "last_log_index": 0, "last_log_term": 0}
STATUS = {"type": "status"}
NO_LIMIT = "this system sets no limit on a program's connections"


def refusal_of(client: RawClient) -> str:
    """Return the text of the error reply that must come now, before the connection is closed."""
    answer = client.read()
    assert answer["type"] == "error"
    assert client.is_ended()
    assert "\n" not in answer["message"]
    return str(answer["message"])


# Frames


@pytest.mark.parametrize("piece", [1, 10_000])
def test_messages_may_come_in_any_pieces_and_are_answered_in_order(piece: int) -> None:
    """A stream has no message boundaries. A caller may stop sending and still read its answers, as with `nc -N`."""
    data = line(hello_from("n2")) + b"".join(line({**VOTE, "term": term}) for term in range(1, 20))
    with Listening() as listening, listening.connect() as client:
        for position in range(0, len(data), piece):
            client.send(data[position : position + piece])
        client.socket.shutdown(socket.SHUT_WR)
        assert client.read()["type"] == "welcome"
        assert [client.read()["term"] for _ in range(1, 20)] == list(range(1, 20))
        assert client.is_ended()


# Who may talk


@pytest.mark.parametrize(
    "beginning, complaint",
    [
        (line({"type": "hello", "cluster": "other"}), "this is cluster 'raft', not 'other'"),
        (line({**HELLO, "sender": "n2", "receiver": "n3"}), "this is server n1, not n3"),
        (line({**HELLO, "receiver": "n2"}), "this is server n1, not n2"),
        (line({**HELLO, "sender": "n1", "receiver": "n1"}), "n1 is this server's own id"),
        (line(STATUS), "must begin with hello"),
        (b"GET / HTTP/1.1\r\nHost: n1\r\n\r\n", ""),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\n", ""),
        (bytes(range(256)) * 300, ""),
    ],
    ids=["cluster", "receiver", "client's receiver", "itself", "no hello", "a browser", "TLS", "garbage"],
)
def test_a_caller_that_wants_another_server_gets_an_error_and_is_disconnected(beginning: bytes, complaint: str) -> None:
    """Two clusters on one machine never mix, and a wrong address is found out."""
    with Listening() as listening:
        with listening.connect() as client:
            client.send(beginning)
            assert complaint in refusal_of(client)
        assert listening.still_serves()


REPLY = {"type": "request_vote_reply", "term": 9, "vote_granted": True}
COMMAND = line({"type": "command", "timeout": 1, "lines": 1}) + b"x\n"


@pytest.mark.parametrize(
    "sender, request_line, complaint",
    [
        (None, line(VOTE), "request_vote is not a client's request"),
        (None, line(HELLO), "hello is not a client's request"),
        ("n2", line(STATUS), "status is not a request between servers"),
        ("n2", COMMAND, "command is not a request between servers"),
        ("n2", line(REPLY), "is not a request between servers"),
        ("n2", line({**VOTE, "candidate_id": "n3"}), "n2 sent a request that names n3 as its sender"),
        ("n2", line(VOTE)[:-5], "closed in the middle"),
    ],
)
def test_clients_and_peers_may_send_only_what_is_theirs(
    sender: str | None, request_line: bytes, complaint: str
) -> None:
    """A client cannot vote, and a peer cannot slip in commands. Half a message is none."""
    handled: list[Message] = []

    def handle(sender: str | None, request: Message) -> Message:
        handled.append(request)
        return answer_by_type(sender, request)

    with Listening(handle) as listening:
        with listening.greet(sender) as client:
            client.send(request_line)
            client.socket.shutdown(socket.SHUT_WR)
            assert complaint in refusal_of(client)
        assert handled == []
        assert listening.still_serves()


# Which cluster they are of

N123 = ClusterIdentity(("n1", "n2", "n3"))
BOUND = N123._replace(cluster_id="a1")
OLDER = N123._replace(cluster_id="")


@pytest.mark.parametrize(
    "ours, told, complaint",
    [
        (BOUND, {"first_servers": ["n1", "n2", "n3"], "cluster_id": "a1"}, ""),
        (BOUND, {"first_servers": [], "cluster_id": "a1"}, ""),
        (BOUND, {"first_servers": ["n1", "n2", "n3"], "cluster_id": "b2"}, "belong to different clusters"),
        (BOUND, {"first_servers": [], "cluster_id": "b2"}, "belong to different clusters"),
        (BOUND, {}, "belong to different clusters"),
        (BOUND, {"first_servers": ["n3", "n2", "n1"]}, ""),
        (BOUND, {"first_servers": []}, ""),
        (BOUND, {"first_servers": ["n2"]}, "n2 began with the servers n2, but n1 with n1, n2, n3"),
        (N123, {"first_servers": ["n1", "n2"], "cluster_id": "a1"}, "n2 began with the servers n1, n2, but n1 with"),
        (ClusterIdentity(), {"first_servers": ["n2", "n3"], "cluster_id": "b2"}, ""),
        (OLDER, {}, ""),
        (OLDER, {"first_servers": ["n1", "n2", "n3"], "cluster_id": "a1"}, "belong to different clusters"),
        (N123, {}, ""),
    ],
)
def test_servers_of_two_clusters_never_talk_although_both_have_one_name(
    ours: ClusterIdentity, told: dict[str, object], complaint: str
) -> None:
    """§5.3: logs are compared by index and term, which says nothing across clusters."""
    with Listening(identity=lambda: ours) as listening, listening.connect() as peer:
        peer.send(line(hello_from("n2", **told)))
        if complaint:
            assert complaint in refusal_of(peer)
        else:
            assert peer.read()["type"] == "welcome"


def test_a_server_that_refuses_another_says_so_once_and_what_to_do(caplog: pytest.LogCaptureFixture) -> None:
    """The other one tries again many times a second. An operator must act, without making a server forget its vote."""
    caplog.set_level("INFO")
    with Listening(identity=lambda: BOUND) as listening:
        other_cluster: dict[str, Any] = {"first_servers": [], "cluster_id": "b2"}
        for sender, told in [("n2", other_cluster), ("n3", {"cluster": "other"})] * 3:
            with listening.connect() as peer:
                peer.send(line(hello_from(sender, **told)))
                assert "empty" not in refusal_of(peer)
    logged = [(record.levelname, record.getMessage()) for record in caplog.records]
    assert logged == [
        ("WARNING", f"n1 rejects n2 at 127.0.0.1: n2 and n1 belong to different clusters; {ONE_CLUSTER_ADVICE}"),
        ("WARNING", "n1 rejects n3 at 127.0.0.1: this is cluster 'raft', not 'other'"),
    ]


def test_a_server_that_joins_one_cluster_hangs_up_on_the_others() -> None:
    """While it belongs to none, it answers all of them."""
    ours = ClusterIdentity()
    with Listening(identity=lambda: ours) as listening:
        with listening.greet("n2", cluster_id="a1") as one, listening.greet("n3", cluster_id="b2") as other:
            one.send(line(VOTE))
            assert one.read()["vote_granted"] is True
            ours = ClusterIdentity(cluster_id="a1")
            one.send(line(VOTE))
            assert one.read()["vote_granted"] is True
            other.send(line({**VOTE, "candidate_id": "n3"}))
            assert "belong to different clusters" in refusal_of(other)


# Nonsense


def test_after_an_error_reply_the_connection_ends_in_order_and_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    """Closing with unread input would reset the connection, and the reply could be lost on its way.

    So the server waits a moment for what is still coming, but not forever: a connection costs a thread.
    """
    with Listening() as listening:
        monkeypatch.setattr(rpc_server, "LINGER_SECONDS", PATIENCE)
        with listening.connect() as client:
            client.send(b"garbage\n" * 100_000)
            assert client.read()["type"] == "error"
            assert client.read_line() == b"", "the end, and no ConnectionResetError"
            for _ in range(20):
                client.send(b"garbage\n" * 100)
        monkeypatch.setattr(rpc_server, "LINGER_SECONDS", 0.05)
        with listening.connect() as client:
            client.send(b"garbage\n")
            assert client.read()["type"] == "error"
            for thread in listening.threads():
                thread.join(PATIENCE)
                assert not thread.is_alive()


def test_a_hundred_megabytes_without_a_newline_are_not_taken_in() -> None:
    """The server reads up to its limit and hangs up; it never holds what it was sent."""
    chunk, sent = b"x" * (1024 * 1024), 0
    with Listening() as listening:
        with listening.greet() as client:
            client.send(b'{"type":"command","timeout":1,"lines":1}\n')
            with suppress(*CLOSED):
                while sent < 100 * len(chunk):
                    sent += client.socket.send(chunk)
            with suppress(*CLOSED):  # on Windows, a reset discards a reply that was not read yet
                assert "longer than" in refusal_of(client)
        assert sent < 40 * len(chunk)
        assert listening.still_serves()


def test_a_caller_that_never_reads_its_answers_slows_no_other() -> None:
    """Its thread waits until its socket takes more; and close() gets rid of it."""
    with Listening() as listening, listening.greet() as deaf:
        deaf.socket.settimeout(0.2)
        with pytest.raises(OSError):
            for _ in range(1000):
                deaf.send(line(STATUS) * 4000)
        assert listening.still_serves()
        began = time.monotonic()
        listening.server.close()
        assert time.monotonic() - began < PATIENCE / 2


# Silence


def test_a_caller_must_say_hello_soon_and_may_be_silent_afterwards(monkeypatch: pytest.MonkeyPatch) -> None:
    """A connection costs a thread. A leader may pause between messages, but not in one."""
    with Listening() as listening, listening.greet("n2") as peer:
        monkeypatch.setattr(rpc_server, "HELLO_TIMEOUT", 0.05)
        for beginning in (b"", line(HELLO)[:10]):
            with listening.connect() as silent:
                silent.send(beginning)
                assert silent.is_ended()
        peer.send(line(VOTE))
        assert peer.read()["vote_granted"] is True
        monkeypatch.setattr(rpc_server, "MESSAGE_TIMEOUT", 0.05)
        peer.send(line(VOTE)[:-5])
        assert peer.is_ended()


def test_a_hello_has_one_deadline_however_busily_it_is_sent(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a byte now and then would occupy a thread forever."""
    monkeypatch.setattr(rpc_server, "HELLO_TIMEOUT", 0.2)
    with Listening() as listening, listening.connect() as client:
        client.socket.settimeout(0.01)
        with pytest.raises(OSError) as ended:
            for _ in range(100_000):
                client.send(b"x")
                with suppress(socket.timeout):
                    assert client.socket.recv(1) == b"", "it is not answered"
                    raise ConnectionResetError
        assert isinstance(ended.value, CLOSED)


def test_the_kernel_finds_out_about_peers_that_vanish_and_holds_no_answer_back() -> None:
    """Without keepalive, a thread would wait forever for a machine that lost power. Nagle's algorithm costs 40 ms."""
    with Listening() as listening, listening.greet("n2"):
        (connection,) = listening.server.connections.open
        assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) != 0
        if hasattr(socket, "TCP_KEEPIDLE") and not IS_WINE:  # Wine knows the name, but not the option
            assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) <= 60
        assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0


@windows_lacks("what it takes to imitate macOS")
def test_on_macos_the_kernel_finds_out_about_vanished_peers_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """Its option has another name. Without it, the first probe takes 2 hours."""
    monkeypatch.setattr(socket, "TCP_KEEPALIVE", 0x10, raising=False)
    monkeypatch.delattr(socket, "TCP_KEEPIDLE", raising=False)
    assert runpy.run_path(platforms.__file__)["KEEPALIVE"][0] == (0x10, 30)


def test_a_connection_that_is_reset_harms_nobody() -> None:
    """As when a process is killed with unread input."""
    with Listening() as listening:
        for _ in range(5):
            client = listening.greet()
            client.send(line(STATUS) * 100)
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
            client.close()
        assert listening.still_serves()


# Many


def test_beyond_the_limit_connections_are_closed_at_once_and_room_is_given_back(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Each connection costs a thread and a descriptor."""
    monkeypatch.setattr(rpc_server, "MAX_CONNECTIONS", 3)
    monkeypatch.setattr(rpc_server, "HELLO_TIMEOUT", 1000.0)  # it is not for its silence that one is turned away
    with Listening() as listening:
        kept = [listening.greet(), listening.greet(), listening.greet("n2")]
        with listening.connect() as one_too_many:
            assert one_too_many.is_ended()
        kept[0].send(line(STATUS))
        assert kept[0].read()["type"] == "status_reply"
        threads = listening.threads()
        for client in kept:
            client.close()
        for thread in threads:
            thread.join(PATIENCE)
        assert listening.still_serves()


def test_silent_connections_give_way_to_later_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise one program could keep out all others without knowing the cluster's name. The oldest go first."""
    monkeypatch.setattr(rpc_server, "MAX_CONNECTIONS", 3)
    monkeypatch.setattr(rpc_server, "HELLO_TIMEOUT", 1000.0)
    with Listening() as listening, listening.greet("n2") as peer:
        silent = [listening.connect() for _ in range(5)]
        with listening.greet("n3"):
            assert [client.is_ended() for client in silent[:4]] == [True] * 4
            peer.send(line(VOTE))
            assert peer.read()["vote_granted"] is True
        for client in silent:
            client.close()


def test_clients_never_take_the_places_of_peers(monkeypatch: pytest.MonkeyPatch) -> None:
    """If idle clients took all places, no leader could be elected."""
    monkeypatch.setattr(rpc_server, "MAX_CONNECTIONS", 4)
    with Listening() as listening, listening.greet(), listening.greet():
        with listening.connect() as one_too_many:
            one_too_many.send(line(HELLO))
            assert "this server has too many clients" in refusal_of(one_too_many)
        for thread in listening.threads()[2:]:
            thread.join(PATIENCE)
        with listening.greet("n2"), listening.greet("n3") as peer:
            peer.send(line({**VOTE, "candidate_id": "n3"}))
            assert peer.read()["vote_granted"] is True


def test_many_callers_can_connect_before_the_first_is_accepted() -> None:
    """With a short queue the kernel would turn some away, again and again, since none is accepted here."""
    address = free_addresses("n1")["n1"]
    server = RpcServer(this_server(), address, answer_client)
    try:
        callers = [socket.create_connection(address, timeout=PATIENCE) for _ in range(64)]
        for caller in callers:
            caller.close()
    finally:
        server.close()


def test_connections_leave_the_server_enough_descriptors_for_its_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """A save that cannot open its file stops the server for good; callers must not be able to bring that about."""
    resource = pytest.importorskip("resource", reason=NO_LIMIT)
    monkeypatch.setattr(resource, "getrlimit", lambda which: (200, 256))
    monkeypatch.setattr(resource, "setrlimit", lambda which, limits: None)
    assert rpc_server.connection_limit() == 128
    monkeypatch.setattr(resource, "getrlimit", lambda which: (resource.RLIM_INFINITY,) * 2)
    assert rpc_server.connection_limit() == rpc_server.MAX_CONNECTIONS


def test_a_server_asks_for_more_descriptors_and_says_so_if_it_gets_none(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """macOS gives a program 256, which would leave 64 clients. It gives more to a program that asks."""
    resource = pytest.importorskip("resource", reason=NO_LIMIT)
    before, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (256, most))
    try:
        assert rpc_server.connection_limit() == rpc_server.MAX_CONNECTIONS and not caplog.records
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, most))

        def refuse(which: int, limits: tuple[int, int]) -> None:
            raise ValueError("current limit exceeds maximum limit")

        with monkeypatch.context() as strict:
            strict.setattr(resource, "setrlimit", refuse)
            assert rpc_server.connection_limit() == 128
        assert caplog.messages[-1] == "at most 128 connections at a time: raise the limit of open files (ulimit -n)"
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (before, most))


def test_a_connection_that_gets_no_thread_is_closed_and_harms_nobody(monkeypatch: pytest.MonkeyPatch) -> None:
    """As when the system's limit on threads is reached."""
    with Listening() as listening:
        with monkeypatch.context() as patched:

            def start(thread: threading.Thread) -> None:
                raise RuntimeError("can't start new thread")

            patched.setattr(threading.Thread, "start", start)
            with listening.connect() as client:
                assert client.is_ended()
        assert listening.still_serves()


def test_close_ends_fifty_silent_clients_and_peers_without_waiting_for_them(monkeypatch: pytest.MonkeyPatch) -> None:
    """socketserver's own server_close() would wait for them forever."""
    monkeypatch.setattr(rpc_server, "HELLO_TIMEOUT", 1000.0)
    before = set(threading.enumerate())
    with Listening() as listening:
        clients = [listening.connect() for _ in range(25)] + [listening.greet() for _ in range(25)]
        clients += [listening.greet("n2"), listening.greet("n3")]
        began = time.monotonic()
        listening.server.close()
        assert time.monotonic() - began < PATIENCE / 2
        assert set(threading.enumerate()) == before
        assert all(client.is_ended() for client in clients)
        for client in clients:
            client.close()
        with pytest.raises(ConnectionRefusedError):
            listening.connect()


# Addresses


@pytest.mark.parametrize("address", [Address("a..b", 3300), Address("127.0.0.1", 70_000)])
def test_an_address_that_cannot_be_is_one_clear_line(address: Address) -> None:
    """A typing error in --cluster."""
    with pytest.raises(CannotListen) as caught:
        RpcServer(this_server(), address, answer_client)
    assert str(address) in str(caught.value) and "\n" not in str(caught.value)


def test_ipv6_addresses_work() -> None:
    """`n1=[::1]:3300`."""
    try:
        with socket.create_server(("::1", 0), family=socket.AF_INET6) as probe:
            port = probe.getsockname()[1]
    except OSError:
        pytest.skip("this machine has no IPv6")
    with Listening(address=Address("::1", port)) as listening:
        assert listening.still_serves()
