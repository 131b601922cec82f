"""A client finds a leader among the members that it does not list, and loses no time on the others (§6, §8)."""

import threading
from unittest.mock import Mock

import pytest
from bare_simulation import simulation
from fake_cluster import FirstThrow
from raw_sockets import PATIENCE

from raft_threads import Client, NotExecuted, parse_cluster
from raft_threads.server.network.client_messages import CommandResult, MembersReply, MembersRequest, Outcome, Refusal
from raft_threads.server.network.connection import CannotConnect, ConnectionLost, OtherCluster
from raft_threads.server.system.runtime import Runtime

SEVEN = MembersReply(tuple(f"n{number}=n{number}:1" for number in range(1, 8)))


class Servers:
    """Servers in virtual time. Each is down, silent or a stranger, hangs, waits, leads, or names the leader."""

    def __init__(self, simulated):
        self.runtime = Runtime(simulated.threading, simulated.time, FirstThrow())
        self.time = simulated.time
        self.members = SEVEN
        self.seconds_to_connect = 0
        self.now(n1="leads")

    def now(self, others="down", **doings):
        """Say what the servers do from now on. That breaks their connections."""
        self.others, self.doings = others, doings
        self.dialled, self.requests = [], []

    def client(self, listed="n1=n1:1", **options):
        client = Client(parse_cluster(listed), connect=self.connect, runtime=self.runtime, **options)
        assert client.members() == self.members
        return client

    def connect(self, hello, key, address, timeout):
        doings = self.doings
        does = doings.get(address.host, self.others)
        self.dialled.append(address.host)
        self.time.sleep(timeout if does == "silent" else min(timeout, self.seconds_to_connect))
        if does in ("down", "silent") or timeout < self.seconds_to_connect:
            raise CannotConnect(does)
        if does == "stranger":
            raise OtherCluster(does)

        def exchange(request, timeout):
            self.requests.append((address.host, type(request).__name__))
            if does == "hangs":
                self.time.sleep(timeout)
                raise ConnectionLost(does)
            if does == "leads":
                return self.members if request == MembersRequest() else CommandResult(address.host.encode())
            hint = () if does == "waits" else (does, f"{does}:1")
            return Refusal(Outcome.NOT_LEADER, "not the leader", *hint)

        return Mock(welcome=None, exchange=exchange, is_open=lambda: self.doings is doings)


@pytest.fixture
def servers():
    with simulation() as simulated:
        yield Servers(simulated)


def test_a_client_learns_only_usable_addresses_of_members_that_it_does_not_list(servers):
    old = ("n1=inside:1", "n2=old:1", "n3", "n4=0.0.0.0:1", "n5=no port")
    servers.members = MembersReply(old, ("n2=new:1", "n6=six:1"))
    client = servers.client()
    servers.now(six="waits")
    with pytest.raises(NotExecuted, match="we asked 3 servers, and 1 answered"):
        client.query(b"")
    assert set(servers.dialled) == {"n1", "old", "new", "six"}


def test_learning_the_members_and_following_a_redirect_need_no_extra_request(servers):
    servers.now(others="n2", n2="leads")
    client = servers.client()
    assert servers.requests == [("n1", "MembersRequest"), ("n2", "MembersRequest")]
    servers.now(others="n3", n3="leads")
    client.query(b"")
    servers.time.sleep(10)
    assert servers.requests == [("n2", "Query"), ("n3", "Query")]


def test_a_client_forgets_a_removed_member_and_skips_one_that_is_now_in_another_cluster(servers):
    client = servers.client()
    servers.members = MembersReply(SEVEN.members[:3])
    client.members()
    servers.now(n2="stranger", n3="leads")
    assert client.query(b"") == b"n3"
    assert set(servers.dialled) == {"n1", "n2", "n3"}


@pytest.mark.parametrize("others", ["down", "silent", "waits"])
def test_a_command_goes_to_an_unlisted_member_only_if_that_leads(servers, others):
    client = servers.client(sessions=False)
    servers.now(others, n7="leads")
    assert client.execute(b"") == b"n7"
    assert [host for host, kind in servers.requests if kind == "Command" and host != "n1"] == ["n7"]
    assert servers.time.monotonic() <= 2.1 and servers.dialled.count("n7") == 1


def test_an_unlisted_member_can_name_a_leader_that_was_added_later(servers):
    client = servers.client()
    servers.now(n2="n8", n8="leads")
    assert client.query(b"") == b"n8"


def test_a_leader_that_is_found_too_late_for_one_call_serves_a_later_one(servers):
    client = servers.client(timeout=0.5)
    servers.now("silent", n2="leads")
    with pytest.raises(NotExecuted):
        client.query(b"")
    servers.time.sleep(0.1)
    assert client.query(b"") == b"n2"


@pytest.mark.parametrize("others", ["silent", "hangs", "waits", "n7"])
@pytest.mark.parametrize(
    "listed, timeout, before, until, after, seconds_to_connect",
    [
        pytest.param(3, 5, "silent", 0, {"n1": "n2", "n2": "silent", "n3": "leads"}, 0, id="a stale redirect"),
        pytest.param(1, 5, "silent", 1.5, {"n1": "leads"}, 0, id="a brief outage"),
        pytest.param(1, 1, "waits", 0.2, {"n1": "leads"}, 0, id="an election and a short timeout"),
        pytest.param(1, 5, "leads", 0, {"n1": "leads"}, 1.5, id="slow connections"),
    ],
)
def test_unlisted_members_do_not_delay_a_call_to_a_listed_leader(
    others, listed, timeout, before, until, after, seconds_to_connect
):
    def seconds_with(members):
        with simulation() as simulated:
            servers = Servers(simulated)
            servers.members = MembersReply(members)
            client = servers.client(",".join(members[:listed]), timeout=timeout)
            servers.seconds_to_connect = seconds_to_connect
            servers.now(others, n1=before)
            simulated.scheduler.call_at(int(until * 1e9), lambda: servers.now(others, **after))
            client.query(b"")
            return servers.time.monotonic()

    assert seconds_with(SEVEN.members) == seconds_with(SEVEN.members[:listed])


def test_a_late_answer_of_a_deposed_leader_does_not_replace_the_leader_that_was_found(servers):
    client = servers.client(timeout=0.1)
    servers.now(n1="waits", n2="leads")
    servers.seconds_to_connect = 0.5
    with pytest.raises(NotExecuted):
        client.query(b"")
    servers.time.sleep(0.1)
    servers.now("leads")
    servers.seconds_to_connect = 0
    assert client.query(b"") == b"n1"
    servers.time.sleep(1)
    assert client.query(b"") == b"n1"


@pytest.mark.parametrize("threads_can_start", [True, False])
def test_a_silent_member_gets_at_most_one_thread_and_does_not_keep_the_program_alive(threads_can_start, monkeypatch):
    leader = Mock(welcome=None, exchange=Mock(return_value=SEVEN), is_open=lambda: False)
    listed = Mock(side_effect=[leader, CannotConnect("down"), CannotConnect("down"), leader])
    over = threading.Event()

    def connect(hello, key, address, timeout):
        if address.host == "n1":
            return listed()
        over.wait(PATIENCE)
        raise CannotConnect("silent")

    if not threads_can_start:
        monkeypatch.setattr(threading.Thread, "start", Mock(side_effect=RuntimeError("can't start new thread")))
    before = set(threading.enumerate())
    with Client(parse_cluster("n1=n1:1"), connect=connect, timeout=PATIENCE) as client:
        assert client.members() == client.members()
    threads = set(threading.enumerate()) - before
    over.set()
    for thread in threads:
        thread.join()
    assert [thread.daemon for thread in threads] == ([True] * 6 if threads_can_start else [])
