"""Servers come to agree on the ids of their directories, over the connections that they have (Diss. §3.8).

The servers are on real sockets, but in this process, so that the test can start each election.
"""

import re
import shutil
from contextlib import ExitStack, closing

import pytest
from processes import wait_for_a_leaders_disk, wait_until
from raw_sockets import PATIENCE, RawClient, RawServer, free_addresses, hello_from, line

from raft_threads import Client
from raft_threads.log import COMMAND, LogEntry
from raft_threads.server.events import events
from raft_threads.server.events.recorder import EventRecorder
from raft_threads.server.network import connection
from raft_threads.server.network.addresses import format_cluster
from raft_threads.server.network.client_messages import Change
from raft_threads.server.options import Options
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.storage.durable_files import Directory
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.server.storage.state_format import format_object, format_term_and_vote
from raft_threads.state_machine import put_command
from raft_threads.timing import Timing

pytestmark = pytest.mark.usefixtures("patient_clients")
THREE, FIVE = ("n1", "n2", "n3"), ("n1", "n2", "n3", "n4", "n5")
# No timeout elapses, however busy the machine is. So no election begins by itself, and no connection is given up.
PATIENT = Timing(1000.0, 2000.0, 0.02)


class Servers:
    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.addresses = free_addresses(*FIVE)
        self.running = {}

    def start(self, name, listed, directory=None, **options):
        addresses = {each: self.addresses[each] for each in listed}
        server = KeyValueServer(name, addresses, self.folder / (directory or name), **{"timing": PATIENT, **options})
        self.running[name] = self._stack.enter_context(server)
        return server

    def stop(self, *names):
        for name in names:
            wait_for_a_leaders_disk(self.running[name].node)
            self.running.pop(name).stop()

    def elect(self, name, *followers):
        self.running[name].node.expire_election_timer()
        self.wait_until_they_follow(name, *followers)

    def wait_until_they_follow(self, leader, *followers):
        def is_up_to_date(name):
            ours, leaders = self.running[name].node.status(), self.running[leader].node.status()
            return ours.leader == leader and ours.commit_index == leaders.last_log_index

        wait_until(lambda: all(map(is_up_to_date, [leader, *followers])), f"they don't follow {leader}")

    def client(self):
        return self._stack.enter_context(Client(self.addresses, timeout=PATIENCE))

    def add(self, name):
        self.start(name, [name], join=True)
        self.client().change_members(Change.ADD, [f"{name}={self.addresses[name]}"])

    def remove(self, name):
        self.client().change_members(Change.REMOVE, [name])
        self.stop(name)

    def heard_of(self, name):
        return self.running[name].node.monitor.storage.directory_ids.known

    def failure_of(self, name):
        wait_until(lambda: self.running[name].node.failure, f"{name} does not stop")
        return str(self.running[name].node.failure)


@pytest.fixture
def servers(tmp_path):
    with ExitStack() as stack:
        yield Servers(tmp_path, stack)


def started(servers, names):
    for name in names:
        servers.start(name, names)
    servers.elect(*names)


# News closes no connection


@pytest.fixture
def greetings(monkeypatch):
    """The sender and the receiver of each connection that one server has opened to another."""
    pairs, introduce = [], connection.Connection.introduce

    def noting(self, hello, timeout):
        pairs.extend([(hello.sender, hello.receiver)] if hello.sender else [])
        return introduce(self, hello, timeout)

    monkeypatch.setattr(connection.Connection, "introduce", noting)
    return pairs


def test_five_servers_hear_of_each_other_over_one_connection_from_the_leader_to_each(servers, greetings):
    started(servers, FIVE)
    wait_until(lambda: all(len(servers.heard_of(name)) == 5 for name in FIVE), "they don't hear of each other")
    assert sorted(greetings) == [("n1", follower) for follower in FIVE[1:]]


def test_an_add_opens_no_connection_between_the_old_servers(servers, greetings):
    started(servers, THREE)
    greetings.clear()
    servers.add("n4")
    wait_until(lambda: all("n4" in servers.heard_of(name) for name in THREE), "they don't hear of n4")
    assert greetings == [("n1", "n4")]


def test_a_candidate_opens_no_second_connection_to_a_slow_peer(servers):
    recorder = EventRecorder()
    with RawServer(lambda connection: None, servers.addresses["n2"].port):
        hasty = Timing(0.03, 0.06, 0.01, rpc_timeout=1000)
        servers.start("n1", ("n1", "n2"), timing=hasty, options=Options(), observers=[recorder])
        recorder.wait_until(lambda: servers.running["n1"].node.state.current_term > 5, "five elections")
        assert len(recorder.events(events.MessageSent)) == 1


def connect_as(servers, sender, *directories):
    peer = RawClient(servers.addresses["n1"])
    peer.send(line(hello_from(sender, directories=directories, first_servers=THREE)))
    assert peer.read()["type"] == "welcome"
    return peer


def ask(peer, kind, sender, term, ahead=b""):
    """Return n1's answer to a request; None if it hangs up instead."""
    fields = {"leader_id": sender, "prev_log_index": 0, "prev_log_term": 0, "leader_commit": 0}
    if kind != "append_entries":
        fields = {"candidate_id": sender, "last_log_index": 0, "last_log_term": 0}
    peer.send(ahead + line({"type": kind, "term": term, **fields}))
    return peer.read_line() or None


def test_a_later_hello_gets_no_answer_and_is_checked_like_the_first(servers):
    started(servers, THREE)
    n2 = f"n2={servers.heard_of('n2')['n2']}"
    with connect_as(servers, "n2", n2) as peer:
        news = line(hello_from("n2", directories=[n2, "n9=new"], first_servers=THREE))
        assert b"pre_vote_reply" in ask(peer, "pre_vote", "n2", 2, news)
        assert servers.heard_of("n1")["n9"] == "new"
        news = line(hello_from("n2", directories=[n2], first_servers=THREE, cluster_id="another"))
        assert b"belong to different clusters" in ask(peer, "pre_vote", "n2", 2, news)


# The leader's list counts


def test_a_server_that_was_first_started_without_join_can_elect_a_leader_once_it_is_a_member(servers):
    """Only n4 hears of n5's first directory: n1 and n2 began with other servers, so they reject it earlier."""
    started(servers, THREE)
    servers.remove("n3")
    servers.add("n4")
    servers.start("n5", ("n1", "n2", "n4", "n5")).node.expire_election_timer(ordinary=True)
    wait_until(lambda: "n5" in servers.heard_of("n4"), "n4 does not hear of n5")
    servers.stop("n5")
    shutil.rmtree(servers.folder / "n5")
    servers.add("n5")
    servers.remove("n2")
    servers.wait_until_they_follow("n1", "n4", "n5")
    servers.stop("n1")
    servers.elect("n4", "n5")


def n5_meets_a_mistyped_n2(servers):
    """Leave all five running with the right directories and without a leader, and n5 with a wrong entry for n2."""
    for name in FIVE[:4]:
        servers.start(name, FIVE)
    servers.elect(*FIVE[:4])
    servers.client().put("x", "1")
    servers.wait_until_they_follow(*FIVE[:4])
    wait_until(lambda: all(len(servers.heard_of(name)) == 4 for name in FIVE[:4]), "they don't hear of each other")
    servers.stop(*FIVE[:4])
    servers.start("n2", FIVE, "typo")
    servers.start("n5", FIVE).node.expire_election_timer(ordinary=True)  # a Pre-Vote, so it stays in term 0
    wait_until(lambda: "n2" in servers.heard_of("n5"), "n5 does not hear of n2")
    servers.stop("n2", "n5")
    for name in FIVE:
        servers.start(name, FIVE)


def test_a_server_that_first_heard_of_a_mistyped_directory_learns_the_right_one_from_a_leader(servers):
    n5_meets_a_mistyped_n2(servers)
    servers.elect(*FIVE)
    servers.elect("n2", "n5")
    servers.stop("n2", "n1", "n3", "n4")
    servers.start("n2", FIVE, "typo").node.expire_election_timer()
    assert "n5 knows n2 with another data directory" in servers.failure_of("n2")


def test_status_names_two_members_that_reject_each_other_and_the_way_out_keeps_the_data(servers, say):
    def notes():
        return say("status", "--cluster", format_cluster(servers.addresses), "--timeout", str(PATIENCE)).err

    n5_meets_a_mistyped_n2(servers)
    servers.elect("n2", "n1", "n3", "n4")
    assert re.fullmatch('n5 rejects n2, .* "another data directory"; .* must catch up before .*\n', notes())

    servers.stop(*FIVE)
    for name in FIVE:
        (servers.folder / name / "directories").unlink()
        servers.start(name, FIVE)
    servers.elect("n2", *FIVE)
    assert notes() == "" and servers.client().get("x") == "1"


def test_status_does_not_offer_that_way_out_for_a_server_whose_log_is_empty(servers, say):
    """No election timer elapses here, so n2 has not met its peers yet, which would stop it."""
    started(servers, THREE)
    servers.stop(*THREE)
    servers.start("n1", THREE)
    servers.start("n2", THREE, "lost")
    said = say("status", "--cluster", format_cluster(servers.addresses), "--timeout", str(PATIENCE)).err
    assert re.fullmatch('n1 rejects n2, .* the log of n2 is empty, .* new id: see "Replace a server" .*\n', said)


@pytest.mark.parametrize("killed_at", [None, "directories", "log", "server"])
def test_a_member_of_format_2_that_has_never_saved_a_term_catches_up(servers, monkeypatch, killed_at):
    """Also if the start that converts its directory is killed, just after it has replaced a file."""
    for name in THREE:
        directory = servers.folder / name
        directory.mkdir()
        term, entries = (0, []) if name == "n3" else (1, [LogEntry(1, 1, COMMAND, put_command("x", "1")).line])
        (directory / "server").write_bytes(format_object({"format": 2, "cluster": "raft", "id": name}))
        (directory / "term_and_vote").write_bytes(format_term_and_vote(term, None))
        (directory / "log").write_bytes(b"".join(entries))
    rename = Directory.rename

    def killed_after(directory, old, new):
        rename(directory, old, new)
        if new == killed_at:
            raise SystemExit

    if killed_at:
        with monkeypatch.context() as patch, ExitStack() as files, pytest.raises(SystemExit):
            patch.setattr(Directory, "rename", killed_after)
            files.enter_context(closing(FileStorage(servers.folder / "n3", "raft", "n3"))).load()
    started(servers, THREE)
    wait_until(lambda: servers.running["n3"].store.items == {"x": "1"}, "n3 does not catch up")


@pytest.mark.parametrize(
    "kind, term, ours, leaders, kept",
    [
        ("append_entries", 2, "a", "b", "b"),
        ("append_entries", 1, "a", "b", "a"),
        ("request_vote", 3, "a", "b", "a"),
        ("append_entries", 2, "a", "old-", "old-"),
        ("append_entries", 2, "old-a", "old-", "old-a"),
    ],
    ids=["our leader", "a deposed leader", "a candidate", "not a new directory", "the leader knows less"],
)
def test_only_the_present_leader_replaces_an_entry(servers, kind, term, ours, leaders, kept):
    servers.start("n1", THREE)
    with connect_as(servers, "n3", f"n3={ours}") as n3:
        assert ask(n3, "request_vote", "n3", 2)
        with connect_as(servers, "n2", "n2=d", f"n3={leaders}") as n2:
            assert ask(n2, kind, "n2", term)
        assert servers.heard_of("n1")["n3"] == kept
        assert bool(ask(n3, "pre_vote", "n3", 4)) == (kept == ours)  # not even an open connection outlasts its entry


# What a server that stops advises


def test_a_first_start_that_was_killed_leaves_no_directory_that_passes_at_an_upgrade(servers, monkeypatch):
    started(servers, THREE)
    servers.stop(*THREE)
    for name in THREE:  # as before 0.9.0
        (servers.folder / name / "directories").unlink()
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        replace = Directory.replace

        def killed_at_the_list(directory, name, pieces):
            if name == "directories":
                raise KeyboardInterrupt
            replace(directory, name, pieces)

        patch.setattr(Directory, "replace", killed_at_the_list)
        servers.start("n2", THREE, "typo")
    servers.start("n2", THREE, "typo")
    servers.start("n3", THREE).node.expire_election_timer()
    assert "check --data-dir" in servers.failure_of("n2")


def test_a_server_that_is_left_over_from_an_earlier_cluster_is_named_and_the_cure_works(servers):
    started(servers, THREE)
    wait_until(lambda: len(servers.heard_of("n3")) == 3, "n3 does not hear of the others")
    servers.stop("n1", "n2")
    servers.start("n1", THREE, "new/n1").node.expire_election_timer()
    assert "If this cluster is new, n3 is left over: stop it, and give it a new --data-dir" in servers.failure_of("n1")
    servers.stop("n1", "n3")
    for name in THREE:
        servers.start(name, THREE, f"new/{name}")
    servers.elect(*THREE)


def test_after_two_wrong_directories_have_founded_a_cluster_the_advice_saves_the_data(servers, caplog):
    started(servers, THREE)
    servers.client().put("x", "1")
    servers.wait_until_they_follow(*THREE)
    servers.stop(*THREE)
    for name in ("n1", "n2"):
        servers.start(name, THREE, f"typo/{name}")
    servers.elect("n1", "n2")
    servers.start("n3", THREE)
    advice = "different clusters; first check --data-dir on all servers, .* never one that may hold the only copy"
    wait_until(lambda: re.search(advice, caplog.text), "no server gives the advice")
    servers.stop("n1", "n2")
    for name in ("n1", "n2"):
        servers.start(name, THREE)
    servers.elect(*THREE)
    assert servers.client().get("x") == "1"


def test_a_first_server_that_lists_all_members_founds_no_cluster_with_a_wrong_directory(servers):
    started(servers, ["n1"])
    servers.add("n2")
    servers.add("n3")
    servers.stop(*THREE)
    servers.start("n1", THREE, "typo").node.expire_election_timer()
    servers.start("n2", ["n2"], join=True)
    assert "check --data-dir" in servers.failure_of("n1")
    servers.stop("n1")
    servers.start("n1", THREE)
    servers.elect("n1", "n2")


def test_a_transfer_without_a_name_does_not_wait_for_a_follower_that_is_suspended(servers):
    """To the leader, n2 is as up to date as n3, and no request to it has failed yet."""
    started(servers, THREE)
    with servers.running["n2"].node.monitor.lock:
        assert servers.running["n1"].node.transfer_leadership(None, PATIENCE) == "n3"
