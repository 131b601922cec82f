"""An operator's slip does not end the cluster, and the commands say what is so (§5.1, §6).

The advice is in docs/server.md and docs/troubleshooting.md.
"""

import json
import re
import shutil
import threading
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
from doubles import NEVER, Background, ScriptedTransport
from own_programs import Counter, counter_with, failure_of, serving
from processes import wait_for_a_leaders_disk, wait_until
from raw_sockets import PATIENCE, free_addresses
from systems import needs_to_replace_open_files

from raft_threads import SERVER_OPTIONS, Client, NotExecuted, OutcomeUnknown, RaftServer
from raft_threads.cli.programs import main
from raft_threads.configuration import Member
from raft_threads.learn.simulation.cluster import SimulatedCluster, address_of
from raft_threads.server.network.addresses import format_cluster
from raft_threads.server.network.client_messages import Change
from raft_threads.server.network.connection import CannotConnect
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.operations.members import change_members
from raft_threads.server.storage.interface import StorageError

pytestmark = pytest.mark.usefixtures("patient_clients")
TROUBLESHOOTING_MD = Path(__file__).parents[2] / "docs" / "troubleshooting.md"


@contextmanager
def led_by_n1(directory, cluster):
    """Run the servers of `cluster`; yield them once all follow n1."""
    with ExitStack() as stack:
        servers = [RaftServer(name, cluster, directory / name, Counter(), timing=NEVER) for name in cluster]
        for server in servers:
            stack.enter_context(server)
        servers[0].node.expire_election_timer()
        wait_until(lambda: all(server.node.status().commit_index for server in servers), "n1 is not elected")
        yield servers


def status(say, cluster, *options):
    """Return the address and role of each server in the table, and what is said beside it."""
    said = say("status", "--cluster", format_cluster(cluster), "--timeout", str(PATIENCE), *options)
    rows = [row.split() for row in said.out.splitlines()]
    assert {len(row) for row in rows} == {11}
    return {row[0]: (row[1], row[2]) for row in rows[1:]}, said.err


def test_a_client_with_a_followers_address_for_the_leader_follows_the_rejection(tmp_path):
    cluster = free_addresses("n1", "n2")
    with led_by_n1(tmp_path, cluster), Client({"n1": cluster["n2"]}, timeout=PATIENCE) as client:
        assert client.execute(b"count") == b"1"


def test_a_client_goes_on_with_the_members_that_it_has_added_or_asked_for(tmp_path):
    cluster = free_addresses("n1", "n2", "n3")
    first = {"n1": cluster["n1"]}
    with led_by_n1(tmp_path, first) as [n1], ExitStack() as stack:
        for name in ("n2", "n3"):
            stack.enter_context(joining(tmp_path / name, name, cluster[name]))
        adds, asks = (stack.enter_context(Client(first, timeout=PATIENCE)) for _ in range(2))
        adds.change_members(Change.ADD, [f"n2={cluster['n2']}", f"n3={cluster['n3']}"])
        asks.members()
        n1.node.transfer_leadership("n2", PATIENCE)
        n1.stop()
        assert [adds.execute(b"count"), asks.execute(b"count")] == [b"1", b"2"]


@contextmanager
def grown_to_three(directory):
    """Grow n1 to three servers that began with only their own addresses, and stop n3. Yield those, n2 and a client."""
    cluster = free_addresses("n1", "n2", "n3")
    with led_by_n1(directory, {"n1": cluster["n1"]}) as [n1], ExitStack() as stack:
        n2, n3 = (stack.enter_context(joining(directory / name, name, cluster[name])) for name in ("n2", "n3"))
        client = stack.enter_context(Client({"n1": cluster["n1"]}, timeout=PATIENCE))
        client.change_members(Change.ADD, [f"n2={cluster['n2']}", f"n3={cluster['n3']}"])
        client.execute(b"count")
        wait_for_a_leaders_disk(n1.node)
        n3.stop()
        yield cluster, n2, client


def joining(directory, name, address):
    return RaftServer(name, {name: address}, directory, Counter(), timing=NEVER, join=True)


@pytest.mark.parametrize("slip", ["a mistyped port", "a server with an empty disk", "two servers more"])
def test_a_new_address_that_would_cost_the_majority_is_rejected(tmp_path, monkeypatch, slip):
    """With two servers more, C_new would have its majority. But C_old needs n2, too."""
    monkeypatch.setattr("raft_threads.server.operations.majority_check.ROLL_CALL_TIMEOUT", 0.3)
    with grown_to_three(tmp_path) as (cluster, _, client), ExitStack() as stack:
        new = {**cluster, **free_addresses("n2", "n4", "n5")}
        started = {"a server with an empty disk": ["n2"], "two servers more": ["n4", "n5"]}.get(slip, [])
        for name in started:
            stack.enter_context(joining(tmp_path / f"new {name}", name, new[name]))
        with pytest.raises(NotExecuted, match=f"no answer from n2 at {new['n2']}, n3, .* addresses, or move these"):
            client.change_members(Change.SET, [f"{name}={new[name]}" for name in sorted({*cluster, *started})])
        assert client.execute(b"count") == b"2"


def test_a_moved_server_that_leads_gets_its_new_address_under_another_leader(tmp_path):
    cluster = free_addresses("n1", "n2", "n3")
    moved = {**cluster, **free_addresses("n1")}
    new_list = format_cluster(moved).split(",")
    with ExitStack() as stack:
        n1, n2, _ = (
            stack.enter_context(RaftServer(name, listed, tmp_path / name, Counter(), timing=NEVER))
            for name, listed in (("n1", moved), ("n2", cluster), ("n3", cluster))
        )
        client = stack.enter_context(Client(moved, timeout=PATIENCE))
        n1.node.expire_election_timer()
        with pytest.raises(NotExecuted, match="the cluster already has these servers") as refusal:
            client.change_members(Change.SET, new_list)
        # It only returns once the new leader can reach n1, or at its timeout.
        transfer = Background(lambda: n1.node.transfer_leadership("n2", PATIENCE))
        wait_until(lambda: n2.node.status().role == "leader", "n2 does not take over")
        assert list(client.change_members(Change.SET, new_list).members) == new_list
        wait_until(lambda: n1.node.status().leader == "n2", "n2 does not reach n1")
        transfer.exception(PATIENCE)
    assert f'## "{refusal.value}"' in TROUBLESHOOTING_MD.read_text(encoding="utf-8")


def listed_at_all_addresses(directory, address):
    """Return n1 as if it had got `--cluster n1=0.0.0.0:PORT`. It really listens only at `address`."""
    listed = {"n1": address._replace(host="0.0.0.0")}
    return RaftServer("n1", listed, directory, Counter(), timing=NEVER, listen=address)


def test_a_leader_that_is_listed_at_all_addresses_keeps_its_own_address_in_the_configuration(tmp_path):
    with grown_to_three(tmp_path) as (cluster, _, _):
        lines = format_cluster(cluster).split(",")
    new = free_addresses("n4")["n4"]
    with listed_at_all_addresses(tmp_path / "n1", cluster["n1"]) as n1, Client(cluster, timeout=PATIENCE) as client:
        with joining(tmp_path / "n2", "n2", cluster["n2"]), joining(tmp_path / "n4", "n4", new):
            n1.node.expire_election_timer()
            assert list(client.change_members(Change.REMOVE, ["n3"]).members) == lines[:2]
            assert list(client.change_members(Change.ADD, [f"n4={new}"]).members) == [*lines[:2], f"n4={new}"]


@pytest.mark.parametrize("others", [[], ["n2"]], ids=["alone", "with another"])
def test_a_member_at_all_addresses_gets_its_own_by_a_restart_as_advised_and_no_member_is_lost(tmp_path, others):
    cluster = free_addresses("n1", *others, "n3")
    lines = format_cluster(cluster).split(",")
    with ExitStack() as stack:
        for name in (*others, "n3"):
            stack.enter_context(joining(tmp_path / name, name, cluster[name]))
        with listed_at_all_addresses(tmp_path / "n1", cluster["n1"]) as n1:
            client = stack.enter_context(Client({"n1": cluster["n1"]}, timeout=PATIENCE))
            n1.node.expire_election_timer()
            client.execute(b"count")
            if others:  # as `members remove` of earlier releases stored it
                n1.node.change_members((*n1.node.members().members, Member("n2", str(cluster["n2"]))), PATIENCE)
            with pytest.raises(NotExecuted, match="restart it with n1=HOST:PORT in --cluster, and with --listen"):
                client.change_members(Change.ADD, lines[-1:])
        with RaftServer("n1", {"n1": cluster["n1"]}, tmp_path / "n1", Counter(), timing=NEVER) as n1:
            n1.node.expire_election_timer()
            with Client({"n1": cluster["n1"]}, timeout=PATIENCE) as client:
                assert list(client.change_members(Change.ADD, lines[-1:]).members) == lines


def test_a_server_that_has_moved_counts_for_the_majority_at_its_new_address(tmp_path):
    with grown_to_three(tmp_path) as (cluster, n2, client):
        n2.stop()
        cluster.update(free_addresses("n2"))
        with joining(tmp_path / "n2", "n2", cluster["n2"]):
            client.change_members(Change.SET, format_cluster(cluster).split(","))
            assert client.execute(b"count") == b"2"


@pytest.mark.parametrize("other", ["n1", "n4"])
def test_a_mistyped_port_is_harmless_only_if_all_new_members_have_the_first_list(tmp_path, monkeypatch, other):
    """n1 to n3 also try the addresses that they were started with. n4 would never find n2, so neither could lead."""
    monkeypatch.setattr(
        "raft_threads.server.operations.majority_check.ROLL_CALL_TIMEOUT", PATIENCE if other == "n1" else 0.3
    )
    cluster = free_addresses("n1", "n2", "n3")
    everyone = {**cluster, **free_addresses("n4")}
    with led_by_n1(tmp_path, cluster), joining(tmp_path / "n4", "n4", everyone["n4"]):
        with Client(cluster, timeout=PATIENCE) as client:
            client.change_members(Change.ADD, [f"n4={everyone['n4']}"])
            mistyped = [f"{other}={everyone[other]}", f"n2={free_addresses('n2')['n2']}"]
            with pytest.raises(NotExecuted, match="check the addresses") if other == "n4" else nullcontext():
                client.change_members(Change.SET, mistyped)
            assert client.execute(b"count") == b"1"


def test_a_change_that_runs_out_of_time_while_all_servers_run_does_not_blame_them():
    """Each timeout is a millisecond longer, so some end just after n4 has caught up."""
    said = set()
    for milliseconds in range(1, 16):
        with SimulatedCluster(
            ["n1", "n2", "n3", "n4"], bootstrap=["n1", "n2", "n3"], options=SERVER_OPTIONS
        ) as cluster:
            n1 = cluster.node(cluster.elect("n1"))
            cluster.put("x", "1")
            try:
                n1.change_members((Member("n4", address_of("n4")), *n1.members().members[:2]), milliseconds / 1000)
            except (NotExecuted, OutcomeUnknown) as error:
                said.add(str(error))
    assert any("the request timed out before n4" in each for each in said) and "first start" not in str(said), said


@pytest.mark.parametrize("moved", [["n2"], ["n2", "n3"]])
def test_silent_new_addresses_leave_the_other_servers_time_to_answer(simulated, moved):
    cluster = simulated(5, options=SERVER_OPTIONS)
    n1 = cluster.node(cluster.elect("n1"))
    cluster.put("x", "1")

    def waits_at_both_addresses(member, heartbeat, timeout):
        cluster.runtime.time.sleep(2 * max(timeout, 0))
        return False

    new = tuple(Member(each.id, f"{each.id}:2") if each.id in moved else each for each in n1.members().members)
    assert change_members(n1.monitor, new, 1.0, None, None, waits_at_both_addresses).members == new


def test_another_transport_may_find_its_peers_whatever_their_addresses_say(tmp_path):
    """Here the test plays n2, at no address at all."""
    cluster, wrap = free_addresses("n1", "n2"), lambda tcp: SimpleNamespace(**{**scripted, "close": tcp.close})
    scripted = {name: getattr(ScriptedTransport(), name) for name in ("start", "call", "use_addresses")}
    with RaftServer("n1", cluster, tmp_path, Counter(), timing=NEVER, wrap_transport=wrap) as server:
        server.node.expire_election_timer()
        wait_until(lambda: server.node.status().commit_index, "n1 is not elected")
        moved = (Member("n1", str(cluster["n1"])), Member("n2", str(free_addresses("n2")["n2"])))
        assert server.node.change_members(moved, PATIENCE).members == moved


def test_status_says_that_the_name_or_the_key_file_is_missing(tmp_path, say):
    with serving(tmp_path / "named") as (server, _):
        rows, notes = status(say, server.cluster, "--cluster-name", "other")
        assert rows["n1"][1] == "unreachable" and "this is cluster 'raft', not 'other'" in notes
    key = ClusterKey(str(Path(__file__).parents[1] / "helpers" / "keys" / "cluster.pem"))
    with serving(tmp_path / "locked", key=key) as (server, _):
        assert "key file" in status(say, server.cluster)[1].replace("-", " ")


def test_status_has_a_row_for_a_server_that_waits_to_be_added(tmp_path, say):
    cluster, new = free_addresses("n1"), free_addresses("n2")
    with led_by_n1(tmp_path, cluster), RaftServer("n2", new, tmp_path / "n2", Counter(), join=True):
        rows, notes = status(say, {**cluster, **new})
    assert rows["n2"] == (str(new["n2"]), "follower") and f"members add n2={new['n2']}" in notes


def test_first_servers_that_were_started_with_join_say_so_and_can_start_again_without_it(tmp_path, say, caplog):
    caplog.set_level("INFO")
    cluster = free_addresses("n1", "n2", "n3")

    def server(name, directory, **options):
        return RaftServer(name, cluster, tmp_path / directory, Counter(), timing=NEVER, **options)

    with server("n1", "n1"), server("n2", "n2", join=True), server("n3", "n3", join=True):
        *notes, count = status(say, cluster)[1].splitlines()
    assert [note[:2] for note in notes] == ["n2", "n3"] and "none of them leads" in count
    assert all("members add" in note and "without --join" in note for note in notes)
    assert all("if the cluster has never had one" in note for note in notes)  # or it might found a second one
    with pytest.raises(StorageError, match="never had a leader, stop all its first servers") as refusal:
        server("n2", "n2")
    with server("n1", "new-n1") as n1, server("n2", "new-n2"), server("n3", "new-n3"):
        assert "members add" not in status(say, cluster)[1]
        n1.node.expire_election_timer()
        with Client(cluster, timeout=PATIENCE) as client:
            assert client.execute(b"count") == b"1"
    assert [line[:2] for line in caplog.messages if "`members add`, and does not vote" in line] == ["n2", "n3"]
    # With only itself in --cluster, each would found a cluster of its own.
    quoted = "start it without --join, with the whole list of servers"
    for advice in (*notes, str(refusal.value), *(line for line in caplog.messages if "does not vote" in line)):
        assert quoted in advice and "a new --data-dir" in advice
        # n1 may have heard of the old directories, and would then reject the new ones.
        assert "stop all its first servers; then give each" in advice
    assert f'## "{quoted}"' in TROUBLESHOOTING_MD.read_text(encoding="utf-8")


def test_a_member_that_restarts_with_join_does_not_say_that_it_waits(tmp_path, say, caplog):
    with grown_to_three(tmp_path) as (cluster, _, _):
        caplog.set_level("INFO")
    with joining(tmp_path / "n2", "n2", cluster["n2"]):
        assert "members add" not in status(say, {"n2": cluster["n2"]})[1] + caplog.text


@pytest.mark.parametrize("listed_at", ["a free port", "n1"])
def test_status_finds_a_member_that_is_not_at_its_listed_address(tmp_path, say, listed_at):
    cluster = free_addresses("n1", "n2")
    wrong = cluster.get(listed_at) or free_addresses("n2")["n2"]
    with led_by_n1(tmp_path, cluster), Client({**cluster, "n2": wrong}, timeout=PATIENCE) as client:
        assert [(report.address, report.status.id) for report in client.status()] == [
            (str(address), name) for name, address in cluster.items()
        ]
        if listed_at != "n1":
            assert (
                status(say, {**cluster, "n2": wrong})[1]
                == f"n2 is at {cluster['n2']}, not at {wrong}; correct --cluster\n"
            )


def test_status_does_not_show_a_failed_server_as_the_leader(tmp_path, say):
    with serving(tmp_path, counter_with(apply=lambda self, command: None)) as (server, client):
        with pytest.raises(OutcomeUnknown):
            client.execute(b"count")
        rows, notes = status(say, server.cluster)
        (values,) = json.loads(say("status", "--json", "--cluster", format_cluster(server.cluster)).out)
    assert rows["n1"][1] == "stopped" and "n1 has stopped" in notes and values["leader"] is None


def test_all_steps_of_status_together_stay_within_the_callers_timeout(simulated):
    """n1 leads, and names servers that are not in the client's list. No other server answers."""
    cluster = simulated(5)
    cluster.elect("n1")
    cluster.put("x", "1")
    client = cluster.client(timeout=0.9)
    del client._cluster["n4"], client._cluster["n5"]
    cluster.cut_one_way([("client", name) for name in ("n2", "n3", "n4", "n5")])
    began = cluster.now
    assert [report.id for report in client.status()] == ["n1", "n2", "n3", "n4", "n5"]
    assert cluster.now - began <= 0.9


def test_a_client_that_outlives_a_wiped_cluster_says_to_make_a_new_client(tmp_path):
    cluster = free_addresses("n1", "n2")
    with Client(cluster, timeout=PATIENCE) as client:
        with led_by_n1(tmp_path / "first", cluster):
            client.execute(b"count")
        with led_by_n1(tmp_path / "second", cluster):
            for address in cluster.values():
                with pytest.raises(CannotConnect, match="make a new client") as raised:
                    client._one_cluster.connect(address, PATIENCE)
                assert re.search("only if all servers were wiped(, and|;) otherwise", str(raised.value))
            with pytest.raises(NotExecuted, match="make a new client"):
                client.execute(b"count")


@needs_to_replace_open_files
@pytest.mark.parametrize("slip", ["rm -r", "rm log", "rm -r, and a backup in its place"])
def test_a_server_stops_when_its_files_are_deleted(tmp_path, monkeypatch, slip):
    monkeypatch.setattr("raft_threads.server.process.directory_thread._CHECK_EVERY", 0.01)
    data = tmp_path / "data"
    with serving(data) as (server, client):
        client.execute(b"count")
        with server.node.monitor.lock:
            shutil.copytree(data, tmp_path / "backup")
            (data / "log").unlink() if slip == "rm log" else shutil.rmtree(data)
            if "backup" in slip:
                (tmp_path / "backup").rename(data)
        assert "was deleted or moved while the server ran" in str(failure_of(server.node))


@needs_to_replace_open_files
@pytest.mark.parametrize("renamed, is_idle", [("raft/n1", True), ("raft", True), ("raft", False)])
def test_a_renamed_directory_that_is_moved_back_as_advised_has_every_write(tmp_path, monkeypatch, renamed, is_idle):
    """Also the one that the server acknowledged after the rename, before it noticed."""
    monkeypatch.setattr("raft_threads.server.process.directory_thread._CHECK_EVERY", 1000)
    with serving(tmp_path / "raft" / "n1") as (server, client):
        client.execute(b"count")
        (tmp_path / renamed).rename(tmp_path / "elsewhere")
        assert client.execute(b"count") == b"2"
        if is_idle:
            monkeypatch.setattr("raft_threads.server.process.directory_thread._CHECK_EVERY", 0.01)
            with server.node.monitor.lock:
                server.node.monitor.react()
        else:
            with pytest.raises((NotExecuted, OutcomeUnknown)):
                server.node.take_snapshot(PATIENCE)
        assert re.search("only renamed .* move it back, .* before you start .* new id", str(failure_of(server.node)))

    (tmp_path / "elsewhere").rename(tmp_path / renamed)

    with serving(tmp_path / "raft" / "n1") as (_, client):
        assert client.query(b"total") == b"2"


@needs_to_replace_open_files
@pytest.mark.parametrize("is_idle", [True, False])
def test_a_server_whose_log_was_replaced_by_a_copy_stops_and_acknowledges_nothing_more(tmp_path, monkeypatch, is_idle):
    monkeypatch.setattr("raft_threads.server.process.directory_thread._CHECK_EVERY", 0.01 if is_idle else 1000)
    with serving(tmp_path) as (server, client):
        client.execute(b"count")
        shutil.copy(tmp_path / "log", tmp_path / "copy")
        (tmp_path / "copy").replace(tmp_path / "log")
        if not is_idle:
            with pytest.raises(OutcomeUnknown):
                server.node.propose(b"count", PATIENCE)
        assert "replaced by a copy; replace the server" in str(failure_of(server.node))


def test_a_file_that_is_missing_for_a_moment_does_not_stop_the_server(tmp_path, monkeypatch):
    """On some file systems, a rename first deletes the old file."""
    monkeypatch.setattr("raft_threads.server.process.directory_thread._CHECK_EVERY", 0.001)
    stat, looks = Path.stat, []

    def missing_at_every_other_look(path, **options):
        if path.name == "term_and_vote" and threading.current_thread().name == "n1/directory":
            looks.append(path)
            if len(looks) % 2:
                raise FileNotFoundError
        return stat(path, **options)

    monkeypatch.setattr(Path, "stat", missing_at_every_other_look)
    with serving(tmp_path) as (server, client):
        wait_until(lambda: len(looks) > 5 or server.node.failure, "the server does not look")
        assert server.node.failure is None and client.execute(b"count") == b"1"


@pytest.mark.parametrize("options", [["--cluster=n1=127.0.0.1:1"], ["--cluster", "n1=127.0.0.1:1"]])
def test_options_before_the_command_are_named_as_the_mistake(capsys, options):
    with pytest.raises(SystemExit, match="2"):
        main([*options, "put", "k", "v"])
    assert "write the command before its options: raft-threads put --cluster" in capsys.readouterr().err
