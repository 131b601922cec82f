"""docs/library.md: each limit between a client and a server gives way, or is named as the cause (§8)."""

import math
import socket
import threading
from types import SimpleNamespace

import pytest
from doubles import Background, Bench
from fake_cluster import FakeServer, SharedLog, client_of, lead
from lines import Line
from own_programs import counter_with, serving
from raw_sockets import PATIENCE, free_addresses

from raft_threads import Client, NotExecuted, OutcomeUnknown
from raft_threads.server.client import leader_requests
from raft_threads.server.network import connection, connections, dialling
from raft_threads.server.network.client_messages import Progress, ProgressRequest
from raft_threads.server.network.connection import CannotConnect
from raft_threads.server.system.runtime import Runtime


@pytest.fixture
def short_limits(monkeypatch):
    """Let a client try again after 20 ms of silence, and not only after 1.25 s."""
    monkeypatch.setattr(leader_requests, "ATTEMPT_TIMEOUT", 0.01)
    monkeypatch.setattr(leader_requests, "GRACE", 0.01)


@pytest.mark.parametrize("method, call", [("query", Client.query), ("apply", Client.execute)])
def test_a_slow_method_is_waited_for_as_long_as_the_server_says_that_it_works(tmp_path, monkeypatch, method, call):
    """The method returns only after the client has asked five times. It gets the real server's answers."""
    calls, answers, finish = [], [], threading.Event()
    slow = counter_with(**{method: lambda self, request: calls.append(request) or (finish.wait(PATIENCE) and b"done")})
    ask = leader_requests._is_working

    def ask_patiently(connect, runtime, address, request, timeout):
        answers.append(ask(connect, runtime, address, request, PATIENCE))
        if answers.count(True) == 5:
            finish.set()
        return True

    monkeypatch.setattr(connections, "SLOW_REQUEST", 0.0)
    with serving(tmp_path, slow) as (server, client):
        client._register(client._deadline())
        monkeypatch.setattr(leader_requests, "_is_working", ask_patiently)
        monkeypatch.setattr(leader_requests, "ATTEMPT_TIMEOUT", 0.01)
        monkeypatch.setattr(leader_requests, "GRACE", 0.01)
        # On a busy machine, the client could wake up too late to ask. So its clock only advances with each question.
        for module in (connection, dialling):
            monkeypatch.setattr(module, "CLOCK", SimpleNamespace(monotonic=lambda: 0.015 * len(answers)))
        assert call(client, b"slow") == b"done"
    assert calls == [b"slow"]


@pytest.mark.soak
def test_a_query_of_three_seconds_runs_once_with_the_real_limits(tmp_path):
    calls = []
    slow = counter_with(query=lambda self, query: calls.append(query) or threading.Event().wait(3) or b"done")
    with serving(tmp_path, slow) as (server, client):
        assert (client.query(b"slow"), calls) == (b"done", [b"slow"])


def test_a_server_without_a_slow_request_says_so_and_the_client_sends_a_lost_one_again(short_limits, monkeypatch):
    monkeypatch.setattr(connections, "SLOW_REQUEST", PATIENCE)
    over = threading.Event()

    def swallow(request, carry_out):
        over.wait(PATIENCE)
        return Progress(True)

    with FakeServer(SharedLog(), swallow, lead) as server, client_of(server.address) as client:
        try:
            assert client.get("x") is None
        finally:
            over.set()
    assert not any(isinstance(request, ProgressRequest) for request in server.asked), "the port has answered these"


def test_only_a_leader_with_a_majority_asks_its_clients_to_wait():
    with Bench() as bench:
        assert not bench.node.can_complete_requests()
        bench.lead()
        assert bench.node.can_complete_requests()
        with bench.node.monitor.lock:
            for contact in bench.node.monitor.contacts.by_peer.values():
                contact.answered_at = -math.inf
            assert not bench.node.can_complete_requests()


def test_a_call_that_times_out_in_the_state_machine_does_not_blame_the_majority(tmp_path):
    entered, finish = threading.Event(), threading.Event()
    slow = counter_with(query=lambda self, query: entered.set() or (finish.wait(PATIENCE) and b"done"))
    with serving(tmp_path, slow) as (server, client):
        node = server.node
        client.execute(b"count")
        first = Background(lambda: node.read(b"", PATIENCE))
        try:
            entered.wait(PATIENCE)
            with node.monitor.lock:
                (running,) = node.monitor.waiting.being_answered
                assert node._what_a_read_waits_for(running) == "the state machine's `query` did not return"
            with pytest.raises(NotExecuted, match="the state machine did not finish earlier commands and queries"):
                node.read(b"", 0)
            proposal = node.submit(b"count")
            with node.monitor.lock:
                node.disk.save()
            with pytest.raises(OutcomeUnknown, match="is committed, but the state machine"):
                node.result_of(proposal, 0)
        finally:
            finish.set()
        assert first.result() == b"done"


def test_while_apply_is_slow_a_new_client_is_not_told_that_its_command_is_committed(tmp_path):
    finish = threading.Event()
    slow = counter_with(apply=lambda self, command: finish.wait() and b"done")
    with serving(tmp_path, slow) as (server, client):
        client.query(b"")  # waits for the election
        server.node.submit(b"count")
        said, timeout = "", 0.1
        try:
            while "is committed" not in said:  # a busy machine needs longer to commit the registration
                with Client(client._cluster, timeout=timeout) as new, pytest.raises(NotExecuted) as failure:
                    new.execute(b"count")
                said, timeout = str(failure.value), 2 * timeout
        finally:
            finish.set()
    assert said.startswith("the command has not run") and "the registration is committed" in said


def test_a_server_that_is_slow_to_accept_gets_more_time(tmp_path, monkeypatch):
    monkeypatch.setattr(leader_requests, "CONNECT_TIMEOUT", 0.01)

    def connect_slowly(hello, key, address, timeout):
        if timeout < 0.04:
            threading.Event().wait(timeout)
            raise CannotConnect("timed out")
        return connection.connect(hello, key, address, PATIENCE)

    with serving(tmp_path) as (server, _), Client(server.cluster, timeout=PATIENCE, connect=connect_slowly) as client:
        assert client.execute(b"count") == b"1"


def test_a_large_command_may_take_long_on_a_slow_link(tmp_path, short_limits):
    with serving(tmp_path) as (server, _), Line(server.cluster["n1"], 3e6) as line:
        with Client({"n1": line.address}, timeout=PATIENCE) as client:
            assert client.execute(bytes(200_000)) == b"1"


def test_an_answer_that_keeps_arriving_may_be_slow_until_the_callers_time_is_up(monkeypatch):
    """One byte arrives every second, on a clock of the test's own."""
    clock = SimpleNamespace(now=0.0)
    monkeypatch.setattr(connection, "CLOCK", SimpleNamespace(monotonic=lambda: clock.now))

    def receive(buffer):
        clock.now += 1
        return 1

    incoming = connection.Incoming(SimpleNamespace(recv_into=receive, gettimeout=lambda: 0, settimeout=lambda wait: 0))
    incoming.expect_answer(1.25, connection.Patience(10.0, lambda timeout: False))
    with pytest.raises(socket.timeout):
        while incoming.readinto(bytearray(1)):
            assert clock.now < 20
    assert clock.now == 11


@pytest.mark.parametrize("timeout", [4000, math.inf])
@pytest.mark.parametrize("sessions", [True, False])
def test_a_timeout_may_be_longer_than_a_request_can_say(tmp_path, timeout, sessions):
    with serving(tmp_path) as (server, _), Client(server.cluster, timeout=timeout, sessions=sessions) as client:
        assert (client.execute(b"count"), client.query(b"total")) == (b"1", b"1")
        assert client.take_snapshot("n1").startswith("a snapshot has replaced")


def test_a_thread_does_not_wait_beyond_its_timeout_for_another_one_that_opens_the_session():
    """Locks are not fair: while no server answers, the other threads could take turns at it forever."""
    entered, finish = threading.Event(), threading.Event()

    def connect_slowly(hello, key, address, timeout):
        entered.set()
        finish.wait(PATIENCE)
        raise CannotConnect("timed out")

    with Client(free_addresses("n1"), timeout=0.01, connect=connect_slowly) as client:
        first = Background(lambda: pytest.raises(NotExecuted, client.execute, b"count"))
        try:
            entered.wait(PATIENCE)
            with pytest.raises(NotExecuted, match="within 0.01 s, while another thread tried to open the session"):
                client.execute(b"count")
        finally:
            finish.set()
        first.result()


def test_after_a_long_outage_a_silent_server_does_not_keep_the_client_from_the_others():
    """All servers are silent for an hour, on a clock of the test's own."""
    clock, waits = SimpleNamespace(now=0.0), []

    def connect_in_vain(hello, key, address, timeout):
        waits.append(timeout)
        clock.now += timeout
        raise CannotConnect("timed out")

    runtime = Runtime(time=SimpleNamespace(monotonic=lambda: clock.now, sleep=lambda seconds: None))
    with Client(free_addresses("n1", "n2"), timeout=3600, runtime=runtime, connect=connect_in_vain) as client:
        with pytest.raises(NotExecuted):
            client.query(b"total")
    assert max(waits) == 16
