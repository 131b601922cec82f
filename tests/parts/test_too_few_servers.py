"""A call gets no result. A majority is needed for a leader (§5.2), but clients say so only if half are silent."""

import math
import socket
from contextlib import ExitStack

import pytest
from fake_cluster import FirstThrow, HastyClock
from raw_sockets import PATIENCE, Listening, free_addresses

from raft_threads import Client, NotExecuted, parse_cluster
from raft_threads.learn.simulation.client import SimulatedConnection
from raft_threads.server.client import cluster_status, leader_requests
from raft_threads.server.network import dialling
from raft_threads.server.network.client_messages import (
    Outcome,
    Progress,
    ProgressRequest,
    Refusal,
    Register,
    Registered,
    ServerStatus,
    StatusRequest,
)
from raft_threads.server.network.connection import ConnectionLost
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.system import platforms
from raft_threads.server.system.runtime import Runtime

MAJORITY = "a leader needs a majority of the whole cluster"
UNLESS = "unless no election timeout has elapsed yet"
NONE_LEADS = f"we asked 3 servers, and all answered, but none of them leads; their logs show why, {UNLESS}"
ONLY_ONE = f"we asked 1 server, and it answered, but does not lead; its log shows why, {UNLESS}"
# What n1, n2 and n3 do, how many of them the client knows, the host that it has for them, and the hint.
# A server is down, waits for an election, leads but is too slow, or names another server as the leader.
CASES = {
    "a slow leader": ("leads n1 n1", 3, "127.0.0.1", ""),
    "a leader without followers": ("leads down down", 3, "127.0.0.1", ""),
    "two are down": ("waits down down", 3, "127.0.0.1", f"we asked 3 servers, and 1 answered; {MAJORITY}"),
    "one is down": ("waits waits down", 3, "127.0.0.1", NONE_LEADS.replace("all", "2")),
    "half are down": ("waits down down", 2, "127.0.0.1", f"we asked 2 servers, and 1 answered; {MAJORITY}"),
    "no election yet": ("waits waits waits", 3, "127.0.0.1", NONE_LEADS),
    "the client knows only one": ("waits down down", 1, "127.0.0.1", ONLY_ONE),
    "two addresses for each": ("n2 n3 waits", 3, "localhost", NONE_LEADS),
    "two for a silent one": ("n2 down down", 3, "localhost", f"we asked 3 servers, and 1 answered; {MAJORITY}"),
}


def server_that(does, name, addresses):
    leader = {"leads": name, "waits": None}.get(does, does)

    def answer(sender, request):
        if isinstance(request, StatusRequest):
            return ServerStatus(name, "leader" if does == "leads" else "follower", 1, leader, 0, 0, 0)
        if does == "leads":
            return Refusal(Outcome.UNKNOWN, "the command is committed, but not applied")
        return Refusal(Outcome.NOT_LEADER, "not the leader", leader, leader and str(addresses[leader]))

    listening = Listening(answer, addresses[name])
    listening.server.us.members = tuple(addresses)
    return listening


@pytest.fixture
def two_rounds(monkeypatch):
    """Return the options of a client that asks each server twice, over IPv4. On Windows, each refusal takes 2 s."""
    look_up = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, port, **how: look_up(host, port, socket.AF_INET, **how))
    # The first pause fits into the timeout, and the second one, which is twice as long, doesn't.
    monkeypatch.setattr(leader_requests, "FIRST_BACKOFF", 600)
    monkeypatch.setattr(leader_requests, "LONGEST_BACKOFF", math.inf)
    monkeypatch.setattr(HastyClock, "sleep", lambda clock, seconds: None)
    for module in leader_requests, cluster_status:  # so a leader that is named, but down, has only just died
        monkeypatch.setattr(module, "FORGET_A_DEAD_LEADER", math.inf)
    return {"timeout": 1000, "runtime": Runtime(random=FirstThrow(), time=HastyClock())}


@pytest.fixture
def slow_refusals(monkeypatch):
    """Let a connection to a closed port end with our timeout, as on Windows."""
    connect = dialling.connect_to_any

    def connect_or_time_out(places, *how):
        try:
            return connect(places, *how)
        except ConnectionRefusedError:
            raise dialling._TimedOut("timed out") from None

    monkeypatch.setattr(dialling, "connect_to_any", connect_or_time_out)


@pytest.mark.usefixtures("patient_clients")
@pytest.mark.parametrize("doings, known, host, hint", CASES.values(), ids=list(CASES))
def test_the_hint_of_a_client_and_of_status_depends_on_who_has_answered(say, two_rounds, doings, known, host, hint):
    addresses = free_addresses("n1", "n2", "n3")
    listed = ",".join(f"{name}={host}:{addresses[name].port}" for name in list(addresses)[:known])
    with ExitStack() as servers, Client(parse_cluster(listed), **two_rounds) as client:
        for name, does in zip(addresses, doings.split()):
            if does != "down":
                servers.enter_context(server_that(does, name, addresses))
        with pytest.raises(NotExecuted) as failure:
            client.put("x", "1")
        status = say("status", "--cluster", listed, "--timeout", "60")
    assert str(failure.value).removesuffix(")").partition("; ")[2] == hint
    assert (status.code, status.err.strip()) == (0, hint)


@pytest.mark.usefixtures("patient_clients")
@pytest.mark.parametrize("doings", ["n2 leads n2", "leads waits waits", "leads down down"])
def test_the_error_is_the_leaders_answer_whatever_the_other_servers_say_after_it(two_rounds, doings):
    addresses = free_addresses("n1", "n2", "n3")
    with ExitStack() as servers, Client(addresses, **two_rounds) as client:
        for name, does in zip(addresses, doings.split()):
            if does != "down":
                servers.enter_context(server_that(does, name, addresses))
        with pytest.raises(NotExecuted, match="^the leader gave no result .*error: the command is committed, but"):
            client.get("x")


@pytest.mark.parametrize("later, error", [("is deposed", "not the leader"), ("crashes", "n. is down|not the leader")])
def test_the_leaders_answer_is_forgotten_when_that_server_no_longer_leads(cluster, monkeypatch, later, error):
    refusals = [Refusal(Outcome.FAILED, "the leader is busy")]

    def exchange(connection, request, timeout):
        if refusals and later == "crashes":
            cluster.crash(connection._server)
        return refusals.pop() if refusals else Refusal(Outcome.NOT_LEADER, "not the leader")

    monkeypatch.setattr(SimulatedConnection, "exchange", exchange)
    with pytest.raises(NotExecuted, match=f"last error: ({error})"):
        cluster.client().get("x")


def test_a_leader_that_says_that_it_is_still_working_has_answered(cluster, monkeypatch):
    def exchange(connection, request, timeout):
        if isinstance(request, ProgressRequest):
            return Progress(working=True)
        connection.patience.is_working(timeout)
        raise ConnectionLost("timed out")

    monkeypatch.setattr(SimulatedConnection, "exchange", exchange)
    with pytest.raises(NotExecuted, match=r"timed out\)$"):
        cluster.client().get("x")


@pytest.mark.usefixtures("patient_clients")
def test_a_server_that_rejects_the_client_is_not_called_silent():
    with Listening() as n1:
        client = Client({"n1": n1.address}, cluster_name="other", timeout=PATIENCE, runtime=Runtime(time=HastyClock()))
        with client, pytest.raises(NotExecuted, match=r"not 'other'\)$"):
            client.get("x")


@pytest.mark.usefixtures("patient_clients")
@pytest.mark.parametrize("is_slow", [False, True], ids=["a refusal", "a slow refusal"])
def test_a_server_that_stops_during_the_call_counts_as_silent(request, monkeypatch, is_slow):
    if is_slow:
        request.getfixturevalue("slow_refusals")
        monkeypatch.setattr(platforms, "REFUSES_SLOWLY", True)

    class StopsItInTheFirstPause(HastyClock):
        def sleep(self, seconds):
            running.close()
            super().sleep(seconds)

    addresses = free_addresses("n1")
    client = Client(addresses, timeout=PATIENCE, runtime=Runtime(time=StopsItInTheFirstPause()))
    with client, ExitStack() as running:
        running.enter_context(server_that("waits", "n1", addresses))
        with pytest.raises(NotExecuted, match="we asked 1 server, and 0 answered"):
            client.get("x")


@pytest.mark.usefixtures("slow_refusals")
@pytest.mark.parametrize("refuses_slowly, says", [(True, MAJORITY), (False, "timed out")])
def test_status_takes_a_timeout_for_down_only_where_refusals_are_slow(say, monkeypatch, refuses_slowly, says):
    monkeypatch.setattr(platforms, "REFUSES_SLOWLY", refuses_slowly)
    addresses = free_addresses("n1", "n2")
    with server_that("waits", "n1", addresses):
        status = say("status", "--cluster", f"n1={addresses['n1']},n2={addresses['n2']}", "--timeout", "60")
    assert status.err.endswith(f"{says}\n")


@pytest.mark.parametrize(
    "why",
    [
        "the command is committed, but the state machine has not finished applying it within 1 s",
        "the command was not committed within 1 s",
        "this server is leaving the cluster, so it won't learn whether the command is committed",
    ],
)
@pytest.mark.parametrize("sessions_opened", [0, 1], ids=["the first session", "after a session has expired"])
def test_not_executed_does_not_mistake_the_registration_for_the_command(cluster, monkeypatch, why, sessions_opened):
    registrations = iter([Registered(2)] * sessions_opened)

    def exchange(connection, request, timeout):
        if isinstance(request, Register):
            return next(registrations, Refusal(Outcome.UNKNOWN, why))
        return Refusal(Outcome.SESSION_EXPIRED, "the session has expired")

    monkeypatch.setattr(SimulatedConnection, "exchange", exchange)
    with pytest.raises(NotExecuted, match="^the command has not run.* registration (is|was not) committed") as failure:
        cluster.client().put("x", "1")
    assert str(failure.value).count("command") == 1


def test_a_client_says_how_many_servers_have_answered(cluster):
    cluster.crash("n2")
    cluster.crash("n3")
    with pytest.raises(NotExecuted, match=f"no leader answered .* we asked 3 servers, and 1 answered; {MAJORITY}"):
        cluster.client().put("x", "1")


@pytest.mark.parametrize(
    "known, hint",
    [("n1 n2 n3", f"we asked 3 servers, and 1 answered; {MAJORITY}"), ("n1", ONLY_ONE)],
    ids=["all", "one"],
)
def test_status_says_so_too_and_counts_only_the_servers_that_it_knows(tmp_path, say, known, hint):
    addresses = free_addresses("n1", "n2", "n3")
    listed = ",".join(f"{name}={addresses[name]}" for name in known.split())
    with KeyValueServer("n1", addresses, tmp_path):
        status = say("status", "--cluster", listed, "--timeout", "60")
    assert (status.code, status.err) == (0, f"{hint}\n")
