"""A client finds a leader among the members that it does not list, and loses no time on the others (§6, §8)."""

import threading
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from bare_simulation import simulation
from doubles import NEVER
from fake_cluster import FirstThrow, HastyClock
from processes import run_code
from raw_sockets import PATIENCE, Listening, free_addresses

from raft_threads import Client, NotExecuted, parse_cluster
from raft_threads.server.network.client_messages import (
    Change,
    CommandResult,
    MembersReply,
    MembersRequest,
    Outcome,
    Refusal,
    Welcome,
)
from raft_threads.server.network.connection import CannotConnect, ConnectionLost, OtherCluster, connect
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.system.runtime import Runtime
from raft_threads.state import Role

SEVEN = MembersReply(tuple(f"n{number}=n{number}:1" for number in range(1, 8)))


class Servers:
    """Servers in virtual time. Each is down, silent or a stranger, hangs, waits, leads, or names the leader."""

    def __init__(self, simulated):
        self.runtime = Runtime(simulated.threading, simulated.time, FirstThrow())
        self.time = simulated.time
        self.scheduler = simulated.scheduler
        self.members = SEVEN
        self.seconds_to_connect = 0
        self.welcome = lambda server: None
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

        return Mock(welcome=self.welcome(address.host), exchange=exchange, is_open=lambda: self.doings is doings)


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


def test_members_are_asked_in_an_order_that_does_not_depend_on_the_hash_seed(servers):
    """Otherwise the seed of a simulation would not replay its run."""
    simulated = servers.runtime.threading
    thread = Mock(side_effect=simulated.Thread)
    recording = SimpleNamespace(Lock=simulated.Lock, Condition=simulated.Condition, Thread=thread)
    servers.runtime = Runtime(recording, servers.time, FirstThrow())
    client = servers.client()
    servers.now(n7="leads")
    client.query(b"")
    assert [call.kwargs["name"] for call in thread.call_args_list[:6]] == [f"ask-n{each}:1" for each in range(2, 8)]


@pytest.mark.parametrize("last_leader", ["n1", "n2"])
@pytest.mark.parametrize("n1_at_first", ["down", "n2"], ids=["found by a thread", "found by a redirect"])
def test_a_removed_member_that_has_led_fails_no_call_when_its_port_serves_another_cluster(
    servers, n1_at_first, last_leader
):
    client = servers.client()
    servers.now(n1=n1_at_first, n2="leads")
    assert client.query(b"") == b"n2"
    servers.now(last_leader, **{last_leader: "leads"})
    servers.members = MembersReply(SEVEN.members[:1])
    client.members()
    servers.now(n2="stranger")
    servers.scheduler.call_at(int(1e9), lambda: servers.now(n1="leads"))
    assert client.query(b"") == b"n1"


def test_a_listed_server_stays_even_if_it_is_no_member(servers):
    servers.members = MembersReply(SEVEN.members[:1])
    client = servers.client("n1=n1:1,n2=n2:1")
    servers.now(n2="leads")
    assert client.query(b"") == b"n2"


def test_a_client_stays_with_a_leader_whose_new_address_the_members_lack(servers):
    servers.now(n1="n2", n2="leads")
    servers.members = MembersReply(("n1=old1:1", "n2=old2:1"))
    client = servers.client()
    servers.now(n2="leads")
    assert client.query(b"") == b"n2" and servers.dialled == ["n2"]


@pytest.mark.parametrize("n2, leader", [("leads", "n2"), ("stranger", "new2")], ids=["is in use", "is out of date"])
def test_an_address_of_a_member_that_the_reply_lacks_is_still_searched_and_does_no_harm(servers, n2, leader):
    """After all machines have moved, it is the reply that is out of date."""
    servers.now(n1="n2", n2="leads")
    client = servers.client()
    servers.now(n1="leads")
    servers.members = MembersReply(("n1=n1:1", "n2=new2:1"))
    assert client.members() == client.members()
    servers.now(**{"n2": n2, leader: "leads"})
    assert client.query(b"") == leader.encode()


def test_an_address_that_only_an_earlier_reply_had_is_not_searched(servers):
    """A copy of the cluster may run there by now, and it has the same id."""
    client = servers.client()
    servers.members = MembersReply(("n1=n1:1", "n2=new2:1"))
    client.members()
    servers.now(n2="leads", new2="leads")
    assert client.query(b"") == b"new2" and "n2" not in servers.dialled


def test_forgetting_a_server_does_not_change_whose_turn_it_is(servers):
    client = servers.client()
    for leader in ("n2", "n3", "n4"):
        servers.now(leader, **{leader: "leads"})
        client.query(b"")
    servers.now(n2="leads")
    client.query(b"")
    servers.members = MembersReply(("n1=n1:1", "n3=n3:1", "n4=n4:1"))
    client.members()
    servers.now(n3="leads")
    assert client.query(b"") == b"n3" and servers.dialled == ["n3"]


def welcome_with(cluster_id):
    """Without an id, it comes too early."""
    return lambda server: Welcome("raft", server, cluster_id, ("n1", "n2"))


def welcome_of_format_2(server):
    """A cluster that began with that format never gets an id."""
    return Welcome("raft", server)


@pytest.mark.parametrize("n1_at_first", ["leads", "n2"])
def test_a_client_that_gets_the_members_before_the_first_commit_survives_its_listed_server(servers, n1_at_first):
    servers.now(n1=n1_at_first, n2="leads")
    servers.welcome = lambda server: welcome_with("ours" if servers.time.monotonic() > 0.1 else None)(server)
    client = servers.client()
    assert servers.time.monotonic() < 0.2
    servers.time.sleep(1)
    servers.now(n2="leads")
    assert client.query(b"") == b"n2"


def test_only_a_call_that_returns_members_waits_for_the_id(servers):
    servers.welcome = welcome_with(None)
    Client(parse_cluster("n1=n1:1"), connect=servers.connect, runtime=servers.runtime).query(b"")
    assert servers.time.monotonic() == 0


def test_a_call_that_waits_for_the_id_does_not_overwrite_the_members_that_another_thread_learns(servers):
    servers.welcome, servers.members = welcome_with(None), MembersReply(SEVEN.members[:1])
    client = Client(parse_cluster("n1=n1:1"), connect=servers.connect, runtime=servers.runtime)
    early = servers.runtime.threading.Thread(target=client.members)
    early.start()
    servers.time.sleep(0.01)
    servers.welcome, servers.members = welcome_with("ours"), SEVEN
    client.members()
    early.join()
    servers.now(n2="leads")
    assert client.query(b"") == b"n2"


@pytest.mark.parametrize("timeout, seconds", [(60, 1), (0.25, 0.25)])
def test_a_leader_that_never_commits_delays_the_members_by_a_second_and_not_past_the_timeout(servers, timeout, seconds):
    servers.welcome = welcome_with(None)
    servers.client(timeout=timeout)
    assert servers.time.monotonic() <= seconds


@pytest.mark.parametrize("n1_at_first", ["leads", "n2"])
@pytest.mark.parametrize("second_connection", ["comes too early", "fails"])
def test_without_a_cluster_id_an_unlisted_member_gets_no_command(servers, n1_at_first, second_connection):
    def too_early(server):
        if second_connection == "fails" and servers.dialled.count(server) == 2:
            raise CannotConnect("down")
        return welcome_with(None)(server)

    servers.now(n1=n1_at_first, n2="leads")
    servers.welcome = too_early
    client = servers.client(sessions=False)
    servers.now(n2="leads")
    servers.welcome = welcome_with("theirs")
    with pytest.raises(NotExecuted):
        client.execute(b"")
    # Once a listed server has told the id, the search works.
    servers.now(n1="waits", n3="leads")
    servers.welcome = welcome_with("ours")
    assert client.execute(b"") == b"n3"


@pytest.mark.parametrize(
    "ours, theirs",
    [(welcome_with("ours"), welcome_with(None)), (welcome_of_format_2, welcome_with("theirs"))],
    ids=["the stranger has no id yet", "our cluster never has one"],
)
def test_an_unlisted_member_must_show_the_same_id_as_the_listed_one(servers, ours, theirs):
    servers.welcome = lambda server: (theirs if server == "n2" else ours)(server)
    client = servers.client(sessions=False)
    servers.now(n2="leads")
    with pytest.raises(NotExecuted):
        client.execute(b"")
    servers.now(n2="leads", n3="leads")
    assert client.execute(b"") == b"n3"


class WaitsForTheSearch(HastyClock):
    def sleep(self, seconds):
        for thread in threading.enumerate():
            if thread.name.startswith("ask-"):
                thread.join()
        super().sleep(seconds)


@pytest.mark.usefixtures("patient_clients")
@pytest.mark.parametrize("directory", ["n2", "new"])
def test_a_client_that_came_before_the_first_commit_can_tell_its_member_from_a_stranger(tmp_path, directory):
    addresses = free_addresses("n1", "n2")
    listed, added = {"n1": addresses["n1"]}, {"n2": addresses["n2"]}
    leads, has_connected = threading.Event(), threading.Event()

    def sync(descriptor):
        if is_running and n1.node.state.role is Role.LEADER:
            leads.set()
            has_connected.wait(PATIENCE)

    def connect_and_tell(*how):
        connection = connect(*how)
        has_connected.set()
        return connection

    is_running = False
    client = Client(listed, timeout=PATIENCE, connect=connect_and_tell, runtime=Runtime(time=WaitsForTheSearch()))
    with KeyValueServer("n1", listed, tmp_path / "n1", timing=NEVER, sync=sync) as n1:
        is_running = True
        with KeyValueServer("n2", added, tmp_path / "n2", timing=NEVER, join=True):
            n1.node.expire_election_timer()
            assert leads.wait(PATIENCE)
            client.change_members(Change.SET, [f"n2={addresses['n2']}"])
    with client, KeyValueServer("n2", added, tmp_path / directory, timing=NEVER) as n2:
        n2.node.expire_election_timer()
        with Client(added, timeout=PATIENCE) as its_own_client:
            its_own_client.put("x", "before")
            with nullcontext() if directory == "n2" else pytest.raises(NotExecuted):
                client.put("x", "after")
            assert its_own_client.get("x") == ("after" if directory == "n2" else "before")


CALLS_AT_EXIT = """
import sys
from raft_threads import Client, NotExecuted, parse_cluster
from raft_threads.server.network import dialling

class Farewell:
    def __init__(self):
        self.client = Client(parse_cluster(sys.argv[1]), timeout=60)
        self.client.members()
        self.client.close()
        self.client._timeout = 0.1
        self.wants_status = sys.argv[2] == "status"
        # On Windows, Python's own `time.sleep` fails at exit.
        self.failures = (NotExecuted, RuntimeError, *([OSError] if sys.platform == "win32" else []))

    def __del__(self):
        try:
            self.client.status() if self.wants_status else self.client.get("x")
        except self.failures:
            print("it failed")

farewell = Farewell()
dialling._look_ups.guard.acquire()  # as if Python had stopped a daemon thread that held it
"""


@pytest.mark.parametrize(
    "host, call",
    [("127.0.0.1", "get"), ("localhost", "get"), ("127.0.0.1", "status")],
    ids=["the search", "the look-up of a name", "status"],
)
def test_a_program_ends_even_if_a_call_in_its_last_del_needs_a_thread(host, call):
    members = MembersReply(tuple(f"{name}={address}" for name, address in free_addresses("n2").items()))
    no_leader = Refusal(Outcome.NOT_LEADER, "not the leader")
    with Listening(lambda sender, request: members if request == MembersRequest() else no_leader) as n1:
        ended = run_code(CALLS_AT_EXIT, f"n1={host}:{n1.address.port}", call)
    assert (ended.returncode, ended.stdout) == (0, "it failed\n"), ended.stderr
