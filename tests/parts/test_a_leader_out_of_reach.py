"""The cluster is healthy, but an address in the client's list leads nowhere, or to another program (§8)."""

import socket
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from fake_cluster import FirstThrow, HastyClock, ok
from raw_sockets import PATIENCE, Listening, RawServer, free_addresses

from raft_threads import Client, NotExecuted
from raft_threads.learn.simulation.client import client_of
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.server.network.addresses import format_cluster
from raft_threads.server.network.client_messages import Hello, Outcome, Refusal, ServerStatus, StatusRequest
from raft_threads.server.network.connection import TurnedAway, connect
from raft_threads.server.system.runtime import Runtime
from raft_threads.timing import Timing

BLAME = ("logs show why", "log shows why", "needs a majority")


def follower(name, addresses, leaders=iter(lambda: "n2", None)):
    """Return a server that names the next of `leaders` in each answer."""

    def answer(sender, request):
        leader = next(leaders, None)
        if isinstance(request, StatusRequest):
            return ServerStatus(name, "follower", 1, leader, 0, 0, 0)
        return Refusal(Outcome.NOT_LEADER, "not the leader", leader, leader and str(addresses[leader]))

    listening = Listening(answer, addresses[name], name=name)
    listening.server.us.members = tuple(addresses)
    return listening


def failure_of_a_read(listed, timeout=100):
    with Client(listed, timeout=timeout, runtime=Runtime(random=FirstThrow(), time=HastyClock())) as client:
        with pytest.raises(NotExecuted) as failure:
            client.get("x")
    return str(failure.value)


@pytest.mark.usefixtures("patient_clients")
@pytest.mark.parametrize(
    "known, up, who",
    [("n1 n2 n3", "n1 n3", "n1 and n3 name"), ("n1 n2 n3", "n1", "n1 names"), ("n1", "n1 n3", "n1 names")],
    ids=["only the leader's port is closed", "only one port is open", "the client knows one server"],
)
def test_a_call_and_status_name_the_leader_and_its_closed_port(say, known, up, who):
    addresses = free_addresses("n1", "n2", "n3")
    listed = {name: addresses[name] for name in known.split()}
    with ExitStack() as servers:
        for name in up.split():
            servers.enter_context(follower(name, addresses))
        failure = failure_of_a_read(listed)
        status = say("status", "--cluster", format_cluster(listed), "--timeout", "60")
    assert f"last error: cannot connect to {addresses['n2']}: " in failure
    for text in failure, status.err:
        assert f"{who} n2 as the leader, but we can't reach it at {addresses['n2']}; check that address" in text
        assert not any(words in text for words in BLAME)


def test_a_call_names_the_leader_and_its_silent_port():
    addresses = free_addresses("n1", "n2", "n3")
    with follower("n1", addresses), follower("n3", addresses), socket.create_server(addresses["n2"]):
        failure = failure_of_a_read(addresses, PATIENCE)
    assert f"n2 as the leader, but we can't reach it at {addresses['n2']}" in failure


@pytest.mark.usefixtures("patient_clients")
def test_a_call_names_the_leader_whose_port_is_forwarded_to_nothing():
    with RawServer(lambda connection: connection.close()) as forwarded:
        addresses = {**free_addresses("n1"), "n2": forwarded.address}
        with follower("n1", addresses):
            failure = failure_of_a_read({"n1": addresses["n1"]})
    assert f"n1 names n2 as the leader, but we can't reach it at {forwarded.address}" in failure


@pytest.mark.usefixtures("patient_clients")
def test_a_leader_that_its_followers_forget_has_died(say):
    addresses = free_addresses("n1", "n2", "n3")
    with follower("n1", addresses, iter(["n2"] * 2)):
        failure = failure_of_a_read(addresses)
    with follower("n1", addresses, iter(["n2"] * 2)):
        status = say("status", "--cluster", format_cluster(addresses), "--timeout", "60")
    for text in failure, status.err:
        assert "we asked 3 servers, and 1 answered; a leader needs a majority" in text and "can't reach" not in text


@pytest.mark.usefixtures("patient_clients")
def test_an_address_at_which_the_leader_has_just_answered_is_not_blamed():
    addresses = free_addresses("n1", "n2", "n3")
    client = Client(addresses, timeout=PATIENCE, runtime=Runtime(time=HastyClock()))
    with client, follower("n1", addresses), follower("n3", addresses):
        with Listening(lambda sender, request: ok(value="1"), addresses["n2"], name="n2"):
            assert client.get("x") == "1"
        with pytest.raises(NotExecuted, match="2 answered, but none of them leads"):
            client.get("x")


@pytest.mark.parametrize("timeout", [0.05, 0.2, 3])
def test_a_leader_that_has_just_crashed_is_not_called_out_of_reach(timeout):
    with SimulatedCluster(timing=Timing()) as cluster:
        leader = cluster.wait_for_leader()
        cluster.put("x", "1")
        cluster.wait_until_applied_everywhere()
        cluster.crash(leader)
        cluster.crash(min(cluster.running))
        with pytest.raises(NotExecuted, match="a leader needs a majority"):
            cluster.client(timeout=timeout).get("x")


def test_a_running_leader_is_called_out_of_reach():
    with SimulatedCluster(timing=Timing()) as cluster:
        leader = cluster.wait_for_leader()
        with pytest.raises(NotExecuted, match=f"n. and n. name {leader} as the leader, but we can't reach it"):
            client_of(cluster, unreachable=[leader]).get("x")


@contextmanager
def web_server(address):
    with HTTPServer(address, BaseHTTPRequestHandler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()


def test_a_web_server_that_answers_has_neither_stopped_nor_another_key_file():
    address = free_addresses("n1")["n1"]
    with web_server(address), pytest.raises(TurnedAway, match="did not answer like .*; check the address$") as failure:
        connect(Hello("raft"), None, address, PATIENCE, allow_anyone=True)
    assert "stopped" not in str(failure.value) and "key" not in str(failure.value)
