"""A server that comes back with another data directory is rejected, so no write is lost (Diss. §3.8).

All servers here are processes, and end by `kill -9`.
"""

import json
import shutil
import socket
import threading
from contextlib import ExitStack, suppress

import pytest
from processes import ServeProcess, wait_until
from raw_sockets import (
    CLOSED,
    HELLO,
    NEEDS_THE_SECRET,
    PATIENCE,
    RawClient,
    RawServer,
    free_addresses,
    hello_from,
    line,
)

from raft_threads import Client, NotExecuted
from raft_threads.server.network.addresses import format_cluster
from raft_threads.server.network.client_messages import Change
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.storage.state_format import format_object, parse_object

FIRST = ("n1", "n2", "n3")
NEVER_TIMES_OUT = ("--election-timeout", "3000000-3000000")


class Operator:
    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.addresses = free_addresses(*FIRST, "n4")
        self.running = {}

    def start(self, server, directory=None, *options):
        listed = {name: self.addresses[name] for name in ([server] if "--join" in options else FIRST)}
        process = ServeProcess(server, listed, self.folder / (directory or server), *options)
        self.running[server] = self._stack.enter_context(process)
        process.wait_until_it_serves()
        return process

    def start_all(self):
        """Start a cluster, and wait until each server has heard of all directories."""
        for server in FIRST:
            self.start(server)
        wait_until(lambda: all(len(self.heard_of(server)) == 3 for server in FIRST), "they don't hear of each other")

    def kill(self, *servers):
        for server in servers:
            self.running.pop(server).kill()

    def heard_of(self, directory):
        lines = []

        def can_be_read():
            with suppress(PermissionError):  # on Windows, while the server replaces it
                lines.append((self.folder / directory / "directories").read_bytes())
            return lines

        wait_until(can_be_read, "the list can't be read")
        return parse_object(lines[0])

    def client(self, timeout=PATIENCE):
        return self._stack.enter_context(Client({name: self.addresses[name] for name in FIRST}, timeout=timeout))

    def add(self, server):
        return self.client(600).change_members(Change.ADD, [f"{server}={self.addresses[server]}"])


@pytest.fixture
def operator(tmp_path):
    with ExitStack() as stack:
        yield Operator(tmp_path, stack)


@pytest.mark.parametrize("silent", ["n2", "n3"], ids=["n3 calls n2", "n2 calls n3"])
def test_a_mistyped_directory_stops_its_server_and_the_right_one_brings_the_write_back(operator, silent):
    """Only n1 leads, so n3 hears of n2's directory without ever talking to it."""
    operator.start("n2", None, *NEVER_TIMES_OUT)
    operator.start("n3", None, *NEVER_TIMES_OUT)
    operator.start("n1")
    wait_until(lambda: "n2" in operator.heard_of("n3"), "n3 does not hear of n2")
    operator.kill("n3")
    operator.client().put("x", "1")
    operator.kill("n1", "n2")

    options = {"n2": (), "n3": (), silent: NEVER_TIMES_OUT}
    n3, n2 = operator.start("n3", None, *options["n3"]), operator.start("n2", "typo", *options["n2"])
    assert n2.exit_code() == 1
    (complaint,) = [each for each in n2.lines if "--data-dir" in each]
    assert f"n3 knows n2 with another data directory than {operator.folder / 'typo'}" in complaint
    assert "check --data-dir, or else replace" in complaint
    n3.wait_for_line("n3 rejects n2: the cluster has used the id n2 before")

    operator.start("n2")
    assert operator.client().get("x") == "1"


def test_servers_with_entries_reject_each_other_say_so_once_and_keep_running(operator):
    """n3 has heard of other directories of n1 and n2. None of them can know who is right."""
    operator.start_all()
    operator.client().put("x", "1")
    wait_until(lambda: b'"x"' in (operator.folder / "n3" / "log").read_bytes(), "n3 lacks the write")
    operator.kill("n3")
    stale = {**operator.heard_of("n3"), "n1": "0" * 16, "n2": "1" * 16}
    (operator.folder / "n3" / "directories").write_bytes(format_object(stale))
    n3 = operator.start("n3")
    for peer in ("n1", "n2"):
        n3.wait_for_line(f"n3 rejects {peer}: ")
        operator.running[peer].wait_for_line(f"{peer} rejects n3: n3 knows {peer} with another data directory")
    for _ in range(3):
        with RawClient(operator.addresses["n1"]) as again:
            known = [f"{name}={directory}" for name, directory in stale.items()]
            cluster_id = parse_object((operator.folder / "n1" / "server").read_bytes())["cluster_id"]
            again.send(line(hello_from("n3", directories=known, first_servers=FIRST, cluster_id=cluster_id)))
            assert again.read()["type"] == "welcome" and again.is_ended()
    operator.client().put("y", "2")
    assert [process.process.poll() for process in operator.running.values()] == [None] * 3
    assert len([each for each in operator.running["n1"].lines if "n1 rejects n3" in each]) == 1
    assert b'"y"' not in (operator.folder / "n3" / "log").read_bytes()


def test_a_used_id_with_a_new_directory_is_not_added_but_a_new_id_is(operator):
    """The client's timeout is longer than the test's, so the answer must come at once."""
    operator.start_all()
    operator.client().put("x", "1")
    operator.kill("n3")
    operator.client().change_members(Change.REMOVE, ["n3"])
    operator.start("n3", "new", "--join")
    with pytest.raises(NotExecuted, match="has not changed: .* used the id n3 before, .*; choose a new id"):
        operator.add("n3")
    assert operator.running["n3"].exit_code() == 1
    operator.addresses["n4"] = operator.addresses["n3"]
    operator.start("n4", None, "--join")
    assert len(operator.add("n4").members) == 3


def test_a_removed_server_is_added_again_with_its_own_directory_even_after_a_wrong_one(operator):
    operator.start_all()
    operator.kill("n3")
    assert operator.start("n3", "typo").exit_code() == 1
    operator.client().change_members(Change.REMOVE, ["n3"])
    operator.start("n3")
    assert len(operator.add("n3").members) == 3


def test_two_servers_start_a_cluster_and_the_third_starts_after_one_of_them_has_died(operator):
    operator.start("n1")
    operator.start("n2")
    operator.client().put("x", "1")
    operator.kill("n1")
    operator.start("n3")
    assert operator.client().get("x") == "1"
    assert operator.heard_of("n3") == operator.heard_of("n2") and len(operator.heard_of("n3")) == 3


def test_all_directories_are_emptied_to_start_over(operator):
    operator.start_all()
    operator.client().put("x", "1")
    operator.kill(*FIRST)
    for server in FIRST:
        shutil.rmtree(operator.folder / server)
    operator.start_all()
    assert operator.client().get("x") is None


@pytest.mark.parametrize("carry", [shutil.move, shutil.copytree])
def test_the_directory_of_a_stopped_server_may_go_elsewhere(operator, carry):
    operator.start_all()
    operator.client().put("x", "1")
    operator.kill("n1", "n2")
    carry(str(operator.folder / "n2"), str(operator.folder / "elsewhere"))
    operator.start("n2", "elsewhere")
    assert operator.client().get("x") == "1"


def test_directories_from_before_the_list_get_their_ids_at_the_next_start(operator):
    operator.start_all()
    operator.client().put("x", "1")
    operator.kill(*FIRST)
    for server in FIRST:
        (operator.folder / server / "directories").unlink()
    operator.start_all()
    assert operator.client().get("x") == "1"
    operator.kill("n2")
    assert operator.start("n2", "typo").exit_code() == 1


def test_a_directory_that_is_mistyped_at_the_upgrade_stops_its_server_although_no_ids_were_known(operator):
    operator.start_all()
    operator.client().put("w", "0")
    wait_until(lambda: b'"w"' in (operator.folder / "n3" / "log").read_bytes(), "n3 lacks the write")
    operator.kill("n3")
    operator.client().put("x", "1")
    operator.kill("n1", "n2")
    for server in FIRST:
        (operator.folder / server / "directories").unlink()
    operator.start("n3")
    assert operator.start("n2", "typo").exit_code() == 1
    operator.start("n2")
    assert operator.client().get("x") == "1"
    assert operator.heard_of("n3")["n2"] == operator.heard_of("n2")["n2"]


def greet_n1(operator, sender, *directories):
    """Return the directories in n1's welcome, once n1 has answered a first RPC; None if it hangs up instead."""
    with RawClient(operator.addresses["n1"]) as peer:
        peer.send(line(hello_from(sender, directories=directories, first_servers=FIRST)))
        welcome = peer.read()
        vote = {"type": "pre_vote", "term": 1, "candidate_id": sender, "last_log_index": 0, "last_log_term": 0}
        with suppress(*CLOSED):
            peer.send(line(vote))
        return None if peer.is_ended() else welcome["directories"]


def test_what_is_new_is_on_disk_before_the_first_reply_and_a_third_servers_entry_never_changes(operator):
    operator.start("n1", None, *NEVER_TIMES_OUT)
    assert greet_n1(operator, "n2", "n2=a", "n3=b")
    operator.kill("n1")
    operator.start("n1", None, *NEVER_TIMES_OUT)
    assert "n3=b" in greet_n1(operator, "n2", "n2=a", "n3=other")
    assert greet_n1(operator, "n3", "n3=other", "n4=from-a-rejected-peer") is None
    assert operator.heard_of("n1").keys() == {*FIRST} and operator.heard_of("n1")["n3"] == "b"


def test_a_list_that_outgrows_a_hello_keeps_the_members_in_it_and_all_others_on_disk(operator):
    operator.start("n1", None, *NEVER_TIMES_OUT)
    greet_n1(operator, "n2", "n2=a", "n3=b", "oldest=c")
    for batch in range(4):
        greet_n1(operator, "n2", "n2=a", *(f"{batch}-{number:060}=d" for number in range(500)))
    told = greet_n1(operator, "n2", "n2=a")
    assert {"n2=a", "n3=b", f"3-{499:060}=d"} < set(told) and "oldest=c" not in told
    assert len(json.dumps(told)) < 20_000 and len(operator.heard_of("n1")) == 2004
    assert greet_n1(operator, "oldest", "oldest=other") is None


def test_a_peer_without_the_list_is_told_to_upgrade_in_both_directions(operator):
    def as_before_the_list(connection: socket.socket):
        with connection:
            connection.recv(65536)
            connection.sendall(line({"type": "error", "message": "hello has no field 'directories'"}))

    with RawServer(as_before_the_list, operator.addresses["n2"].port):
        n1 = operator.start("n1")
        n1.wait_for_line("n2 rejects n1: .* upgrade all servers at once")
    with RawClient(operator.addresses["n1"]) as older:
        older.send(line({**HELLO, "sender": "n3", "receiver": "n1", "first_servers": FIRST}))
        assert "upgrade all servers at once" in older.read()["message"]
    n1.wait_for_line("n1 rejects n3 .* upgrade all servers at once")


def test_a_programs_server_has_the_line_as_its_failure(operator):
    operator.start_all()
    operator.kill("n2")
    with KeyValueServer("n2", {name: operator.addresses[name] for name in FIRST}, operator.folder / "typo") as server:
        failure = server.node.wait_until_stopping()
    assert failure is server.node.failure and "check --data-dir" in str(failure)


def test_an_empty_server_stops_only_for_a_peer_that_still_waits_to_learn_why(tmp_path):
    """While a server opens a slow disk, its port collects hellos that their senders give up on."""
    addresses = free_addresses(*FIRST)
    hello = line(hello_from("n2", directories=["n1=other", "n2=a"], first_servers=FIRST))
    server = KeyValueServer("n1", addresses, tmp_path, allow_anyone=NEEDS_THE_SECRET)
    with RawClient(addresses["n1"], with_secret=False) as impatient:
        impatient.send(hello)
    with server:
        with RawClient(addresses["n1"]) as later:
            later.send(line(HELLO))
            later.read()
        wait_until(lambda: not any("n1/rpc-from" in each.name for each in threading.enumerate()), "n1 keeps them open")
        assert server.node.failure is None
        with RawClient(addresses["n1"]) as patient:
            patient.send(hello)
            assert patient.read()["type"] == "welcome"
            assert "check --data-dir" in str(server.node.wait_until_stopping())


def test_a_damaged_list_keeps_its_server_from_starting(tmp_path):
    addresses = free_addresses("n1")
    KeyValueServer("n1", addresses, tmp_path).stop()
    file = tmp_path / "directories"
    file.write_bytes(file.read_bytes().replace(b"n1", b"n2"))
    with pytest.raises(StorageError, match="directories is damaged"):
        KeyValueServer("n1", addresses, tmp_path)


def test_a_write_in_a_mistyped_directory_is_kept_if_the_others_catch_up_first_as_status_and_the_page_say(operator, say):
    """n3 has never heard of n2, so it accepts the wrong directory. Only these two have the write."""
    operator.start("n1")
    operator.start("n3")
    operator.client().put("before", "1")
    operator.kill("n3")
    operator.start("n2")
    wait_until(lambda: b"before" in (operator.folder / "n2" / "log").read_bytes(), "n2 does not catch up")
    operator.kill("n1", "n2")
    operator.start("n3")
    operator.start("n2", "typo")
    operator.client().put("x", "1")
    operator.kill("n3")  # or n1 might take its list at once, and reject no server
    operator.start("n1")
    cluster = format_cluster({name: operator.addresses[name] for name in FIRST})
    assert "all other members must catch up before" in say(f"status --cluster {cluster} --timeout {PATIENCE}").err

    operator.start("n3")
    operator.kill("n2")
    operator.client().put("any", "key")
    operator.kill("n1", "n3")
    for server in FIRST:
        (operator.folder / server / "directories").unlink()
    operator.start("n1")
    operator.start("n2")
    assert operator.client().get("x") == "1"
