"""The calling side on real sockets (§5.1): one connection kept per peer, and no answer is never a reason to fail."""

import errno
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

import pytest
from doubles import Background, agree
from processes import wait_until
from raw_sockets import PATIENCE, Listening, RawServer, free_addresses, line, refuse_all, this_server
from systems import CONNECTION_REFUSED, IS_MACOS

from raft_threads.log import LogEntry
from raft_threads.messages import AppendEntries, AppendEntriesReply, Reply, Request, RequestVote, RequestVoteReply
from raft_threads.server.network import dialling
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.client_messages import ErrorReply, Hello
from raft_threads.server.network.connection import CannotConnect, Connection, ConnectionLost, connect
from raft_threads.server.network.dialling import resolve
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.tcp_transport import TcpTransport
from raft_threads.server.network.transport import PeerDidNotAnswer, RequestRefused
from raft_threads.server.network.wire import Message

KEY_FILE = str(Path(__file__).parents[1] / "helpers" / "keys" / "cluster.pem")
WELCOME = line({"type": "welcome", "cluster": "raft", "id": "n2", "directories": ["n2=d1"]})
VOTE_REPLY = line({"type": "request_vote_reply", "term": 1, "vote_granted": True})


def vote(term: int) -> RequestVote:
    """Return a request that its term identifies."""
    return RequestVote(term, "n1", 0, 0)


def no_client(request: Message) -> Message:
    """Be a server without clients."""
    return ErrorReply("no clients here")


@contextmanager
def transport_to(
    addresses: dict[str, Address],
    server: str = "n1",
    cluster: str = "raft",
    handle: Callable[[str, Request], Reply] = refuse_all,
) -> Iterator[TcpTransport]:
    """A transport of one server, running."""
    transport = TcpTransport(this_server(server, cluster), addresses, no_client)
    transport.start(handle)
    try:
        yield transport
    finally:
        transport.close()


@contextmanager
def transport_and(behave: Callable[[socket.socket], None]) -> Iterator[tuple[TcpTransport, RawServer]]:
    """A transport of n1, whose peer n2 does what `behave` does."""
    with RawServer(behave) as peer:
        with transport_to({**free_addresses("n1"), "n2": peer.address}) as transport:
            yield transport, peer


def test_a_request_is_answered_by_the_peers_handler() -> None:
    """§5.1: servers communicate using remote procedure calls. A large one gets through whole."""
    asked: list[tuple[str, Request]] = []

    def handle(peer: str, request: Request) -> Reply:
        asked.append((peer, request))
        return agree(peer, request)

    addresses = free_addresses("n1", "n2")
    entries = tuple(LogEntry(index, 1, command=bytes([index % 256]) * 1000) for index in range(1, 1000))
    with transport_to(addresses) as n1, transport_to(addresses, "n2", handle=handle):
        assert n1.call("n2", vote(3), PATIENCE) == RequestVoteReply(3, True)
        request = AppendEntries(3, "n1", 0, 0, entries, 0)
        assert n1.call("n2", request, PATIENCE) == AppendEntriesReply(3, True)
        assert asked == [("n1", vote(3)), ("n1", request)]


def test_one_connection_serves_many_calls() -> None:
    """It is kept open. Nagle's algorithm must not hold a request back, which may take 40 ms."""
    with Listening(name="n2") as listening:
        with transport_to({**free_addresses("n1"), "n2": listening.address}) as transport:
            for term in range(1, 100):
                assert transport.call("n2", vote(term), PATIENCE) == RequestVoteReply(term, True)
                if term == 2:  # the first connection has taught us n2's directory, so we have dialled again
                    (connection,) = transport._links["n2"].connections
            assert transport._links["n2"].connections == [connection]
            assert connection._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0


def test_after_a_peers_restart_the_next_call_connects_again() -> None:
    """§5.5: if the server restarts, the RPC will complete successfully. Until then, one line says what is wrong."""
    addresses = free_addresses("n1", "n2")
    with transport_to(addresses) as n1:
        for term in range(1, 6):
            with transport_to(addresses, "n2", handle=agree):
                assert n1.call("n2", vote(term), PATIENCE) == RequestVoteReply(term, True)
            if term > 2:  # else the restarted peer is found by a connection that it has closed
                with pytest.raises(PeerDidNotAnswer, match="cannot connect to 127.0.0.1:[^\n]*$"):
                    n1.call("n2", vote(term), PATIENCE)


def test_a_peer_that_welcomes_us_and_then_never_answers_costs_about_the_timeout() -> None:
    """As a process that was stopped."""
    with transport_and(lambda connection: connection.sendall(WELCOME)) as (transport, peer):
        for _ in range(2):
            began = time.monotonic()
            with pytest.raises(PeerDidNotAnswer):
                transport.call("n2", vote(1), 0.1)
            assert 0.09 < time.monotonic() - began < 5
        wait_until(lambda: peer.accepted == 2, "the answer might still come: that connection is of no use any more")


@pytest.mark.parametrize(
    "answers",
    [
        b"SSH-2.0-OpenSSH_9.6\r\n",
        b"x" * 200_000,
        line({"type": "status_reply"}),
        line({"type": "error", "message": "go away"}),
        VOTE_REPLY,
        WELCOME + b"\0\0\0\n",
        WELCOME + b"{" * 100_000,
        WELCOME + line({"type": "append_entries_reply", "term": 1, "success": True}),
        WELCOME + line({"type": "command_result", "lines": 1}) + b"x\n",
        WELCOME + line({"type": "error", "message": "n2 stops"}),
        WELCOME + WELCOME,
    ],
)
def test_a_peer_that_answers_nonsense_is_a_peer_that_did_not_answer(answers: bytes) -> None:
    """The node retries forever (§5.5). A call raises no other exception."""

    def behave(connection: socket.socket) -> None:
        connection.sendall(answers)
        connection.shutdown(socket.SHUT_WR)

    with transport_and(behave) as (transport, peer):
        for count in (1, 2):
            with pytest.raises(PeerDidNotAnswer) as caught:
                transport.call("n2", vote(1), PATIENCE)
            assert "\n" not in str(caught.value)
            assert peer.accepted == count, "the next answer on the old connection might be to this request"


def test_a_message_that_was_not_asked_for_is_never_treated_as_an_answer() -> None:
    """§5.1: one answer to a request. Here the first request gets two at once."""
    answers = WELCOME + VOTE_REPLY + line({"type": "request_vote_reply", "term": 9, "vote_granted": True})
    with transport_and(lambda connection: connection.sendall(answers)) as (transport, peer):
        for count in (1, 2):
            assert transport.call("n2", vote(count), PATIENCE) == RequestVoteReply(1, True)
            assert peer.accepted == count


def test_swapped_addresses_and_other_clusters_are_found_out() -> None:
    """n1 means n2, and reaches n3. Two clusters on one machine never mix."""
    one, two, three = free_addresses("n1", "n2", "n3").values()
    with transport_to({"n1": one, "n2": two, "n3": three}) as n1:
        with transport_to({"n1": one, "n2": three, "n3": two}, "n3"):
            with pytest.raises(PeerDidNotAnswer, match="this is server n3, not n2; check the addresses"):
                n1.call("n2", vote(1), PATIENCE)
        with transport_to({"n1": one, "n2": two}, "n2", "green"):
            with pytest.raises(PeerDidNotAnswer, match="this is cluster 'green', not 'raft'"):
                n1.call("n2", vote(1), PATIENCE)


def test_after_a_refusal_the_next_call_succeeds() -> None:
    """The connection was closed with the refusal; a new one is made."""
    refusals = iter([True, False])

    def handle(peer: str, request: Request) -> Reply:
        if next(refusals):
            raise RequestRefused("this server is stopping")
        return agree(peer, request)

    addresses = free_addresses("n1", "n2")
    with transport_to(addresses) as n1, transport_to(addresses, "n2", handle=handle):
        with pytest.raises(PeerDidNotAnswer, match="n2 rejected request_vote: this server is stopping"):
            n1.call("n2", vote(1), PATIENCE)
        assert n1.call("n2", vote(2), PATIENCE) == RequestVoteReply(2, True)


# One connection


@pytest.mark.parametrize("behave", [lambda connection: None, socket.socket.close], ids=["silent", "closes"])
def test_a_connection_that_got_no_answer_is_closed(behave: Callable[[socket.socket], None]) -> None:
    """The answer may still arrive, and must not be treated as the answer to another request."""
    with RawServer(behave) as server:
        connection = Connection(server.address, PATIENCE)
        with pytest.raises(ConnectionLost):
            connection.exchange(Hello("raft"), 0.05)
        assert not connection.is_open() and connection._socket.fileno() == -1


def test_an_unknown_name_costs_no_more_than_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """The system's own patience with a silent name server is a quarter of a minute."""
    name_server = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *where, **options: name_server.wait(PATIENCE) and [])
    began = time.monotonic()
    with pytest.raises(CannotConnect, match="looking up n1.example timed out"):
        Connection(Address("n1.example", 3300), 0.05)
    assert time.monotonic() - began < PATIENCE / 2
    name_server.set()
    # A later test would share this look-up, or see it in its own `getaddrinfo`.
    wait_until(lambda: not dialling._look_ups.answers, "the look-up does not end")


def test_a_name_server_that_is_slower_than_the_timeout_is_asked_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each call of a server has little time. The answer is there for the call that waits when it arrives."""
    answered, asked = threading.Event(), []

    def look_up(host: str, port: int, **options: object) -> list[tuple[object, ...]]:
        asked.append(host)
        assert answered.wait(PATIENCE)
        return [(0, 0, 0, "", server.address)]

    with RawServer(lambda connection: connection.sendall(WELCOME)) as server:
        with monkeypatch.context() as patched:
            patched.setattr(socket, "getaddrinfo", look_up)
            for _ in range(5):
                with pytest.raises(OSError, match="looking up slow.example timed out"):
                    resolve(Address("slow.example", 3300), 0.01)
            wait_until(lambda: bool(asked), "the name server is not asked")
            assert asked == ["slow.example"]
            waiting = Background(lambda: resolve(Address("slow.example", 3300), PATIENCE))
            answered.set()
            assert waiting.result() == [server.address]


def is_full(listener: socket.socket, callers: list[socket.socket]) -> bool:
    """Connect once more; return whether the system now leaves callers without any answer."""
    caller = socket.socket()
    callers.append(caller)
    caller.settimeout(0.05)
    try:
        caller.connect(listener.getsockname())
    except TimeoutError:
        return True
    return False


@contextmanager
def silent_ports(count: int) -> Iterator[list[Address]]:
    """Ports that neither accept nor refuse a connection, like a machine behind a firewall."""
    callers: list[socket.socket] = []
    # macOS takes a backlog of 0 for 128, and has too few descriptors to fill those.
    listeners = [socket.create_server(("127.0.0.1", 0), backlog=1) for _ in range(count)]
    try:
        for listener in listeners:
            while not is_full(listener, callers):
                pass
        yield [Address(*listener.getsockname()) for listener in listeners]
    finally:
        for end in (*callers, *listeners):
            end.close()


def test_the_timeout_is_for_all_addresses_of_a_name(monkeypatch: pytest.MonkeyPatch) -> None:
    """A name may have eight. One that refuses us, or is silent, does not use up the time of one that answers."""
    places: list[Address] = []
    monkeypatch.setattr(socket, "getaddrinfo", lambda *where, **options: [(0, 0, 0, "", place) for place in places])
    refusing = free_addresses("n1")["n1"]
    with silent_ports(8) as silent, RawServer(lambda connection: connection.sendall(WELCOME)) as server:
        places[:] = silent * 10  # 24 s, if each had the whole timeout
        began = time.monotonic()
        with monkeypatch.context() as patched, pytest.raises(CannotConnect, match="to n1.example:3300: timed out"):
            patched.setattr(dialling, "resolve", lambda *_: places)  # a busy machine may need all the time for that
            Connection(Address("n1.example", 3300), 0.3)
        assert time.monotonic() - began < PATIENCE / 2
        for places[:] in ([*silent[1:], server.address], [refusing, server.address], [server.address, refusing]):
            connect(Hello("raft"), None, Address("n1.example", 3300), 3.0).close()
        assert server.accepted == 3
        places[:] = [refusing, refusing]
        with pytest.raises(CannotConnect, match=CONNECTION_REFUSED):
            Connection(Address("n1.example", 3300), PATIENCE)


def test_a_link_local_address_keeps_its_interface(monkeypatch: pytest.MonkeyPatch) -> None:
    """The system needs it as the fourth part of the address. The socket is a double, so nothing is sent."""
    attempt = mock.Mock(**{"connect_ex.return_value": 0})
    monkeypatch.setattr(socket, "socket", lambda family: attempt)
    dialling._begin_to_connect(Address("fe80::1%1", 3300))
    assert attempt.connect_ex.call_args[0][0][1:] == (3300, 0, 1)


def test_a_name_is_looked_up_again_once_there_is_an_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    """A server may have moved. Only callers that come while the system looks a name up share its answer."""
    ports = iter(range(1, 1001))
    monkeypatch.setattr(socket, "getaddrinfo", lambda *where, **options: [(0, 0, 0, "", ("127.0.0.1", next(ports)))])
    found = [resolve(Address("n1.example", 3300), PATIENCE)[0].port for _ in range(1000)]
    assert found == list(range(1, 1001))


def test_an_answer_that_drips_in_costs_no_more_than_the_timeout() -> None:
    """Each byte would otherwise begin the wait again."""

    def behave(connection: socket.socket) -> None:
        while True:
            connection.sendall(b" ")
            threading.Event().wait(0.02)

    with RawServer(behave) as server:
        began = time.monotonic()
        with pytest.raises(CannotConnect, match="accepted our connection, but did not answer in time"):
            connect(Hello("raft"), None, server.address, 0.2)
        assert time.monotonic() - began < PATIENCE / 2


def test_a_server_gets_its_port_back_although_others_tried_to_connect_to_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """On one machine, the system may take the same port for the caller's end. So the socket is connected to itself.

    After an ordinary close, the port would be in use for another minute (TIME_WAIT). macOS doesn't allow such a
    connection in the first place.
    """
    really = socket.socket.connect_ex
    monkeypatch.setattr(socket.socket, "connect_ex", lambda end, place: end.bind(place) or really(end, place))
    address = free_addresses("n2")["n2"]
    reason = "Invalid argument" if IS_MACOS else "no server is listening there"
    with pytest.raises(CannotConnect, match=f"cannot connect to .*: {reason}"):
        connect(Hello("raft"), None, address, PATIENCE)
    with Listening(address=address) as listening:
        monkeypatch.undo()
        assert listening.still_serves()


def test_a_connection_whose_options_cannot_be_set_is_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    """That happens on macOS, if the other side has closed it."""
    waited: list[float] = []

    class HungUp(socket.socket):
        def setsockopt(self, *arguments: object) -> None:
            raise OSError(errno.EINVAL, "Invalid argument")

    def connect_to_any(places, deadline, interruption) -> socket.socket:
        waited.append(dialling.seconds_until(deadline))
        return HungUp()

    with transport_to(free_addresses("n1", "n2")) as n1:
        monkeypatch.setattr(dialling, "connect_to_any", connect_to_any)
        with pytest.raises(PeerDidNotAnswer, match="Invalid argument"):
            n1.call("n2", vote(1), 0.05)
    assert waited[0] <= 0.05


def test_a_timeout_of_weeks_is_not_too_long_for_connecting() -> None:
    """epoll accepts 24 days at most. On Windows, so does a socket, so this goes no further than to connect."""
    with RawServer(lambda connection: connection.recv(1)) as server:
        with dialling.connect_to_any([server.address], time.monotonic() + 365 * 86_400) as connected:
            assert connected.getpeername()[1] == server.address.port


def test_connecting_may_take_as_long_as_an_answer() -> None:
    """§5.6: on a slow network, TCP's handshake is slow, too."""
    with silent_ports(1) as (silent,), transport_to({**free_addresses("n1"), "n2": silent}) as n1:
        began = time.monotonic()
        with pytest.raises(PeerDidNotAnswer, match="timed out"):
            n1.call("n2", vote(1), 0.7)
        assert time.monotonic() - began >= 0.7


# The end


@pytest.mark.parametrize("waits_for", ["the name server", "TCP's handshake", "the handshake of TLS"])
def test_close_ends_a_call_that_is_still_connecting(waits_for: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The call has an hour, so only `close` can end it in time."""
    is_waiting, is_over, begin = threading.Event(), threading.Event(), dialling._begin_to_connect
    key = ClusterKey(KEY_FILE) if waits_for == "the handshake of TLS" else None

    def stay_silent(*arguments: object, **options: object) -> list[object]:
        is_waiting.set()
        is_over.wait(2 * PATIENCE)
        return []

    with silent_ports(1) as (silent,), RawServer(lambda caller: stay_silent(caller.recv(1)), has_key=True) as server:
        places = {"the name server": Address("n2.example", 3300), "TCP's handshake": silent}
        addresses = {**free_addresses("n1"), "n2": places.get(waits_for, server.address)}
        transport = TcpTransport(this_server(), addresses, no_client, key=key)
        if waits_for == "the name server":
            monkeypatch.setattr(socket, "getaddrinfo", stay_silent)
        elif waits_for == "TCP's handshake":
            monkeypatch.setattr(dialling, "_begin_to_connect", lambda place: is_waiting.set() or begin(place))
        call = Background(lambda: transport.call("n2", vote(1), 3600))
        try:
            assert is_waiting.wait(PATIENCE)
            transport.close()
            with pytest.raises(PeerDidNotAnswer, match="this server is stopping"):
                call.result(PATIENCE)
        finally:
            is_over.set()
    wait_until(lambda: not dialling._look_ups.answers, "the look-up does not end")


def test_close_ends_calls_that_wait() -> None:
    """It does not wait for their timeout, although the peer never answers."""
    asked = threading.Event()

    def behave(connection: socket.socket) -> None:
        connection.sendall(WELCOME)
        connection.recv(65536)
        asked.set()

    with transport_and(behave) as (transport, _):
        call = Background(lambda: transport.call("n2", vote(1), PATIENCE))
        assert asked.wait(PATIENCE)
        began = time.monotonic()
        transport.close()
        for ended in (call, Background(lambda: transport.call("n2", vote(1), PATIENCE))):
            with pytest.raises(PeerDidNotAnswer):
                ended.result()
        assert time.monotonic() - began < PATIENCE / 2
