"""docs/your-own.md: a mistake in the user's state machine gets one line that names it, and loses nothing (§2)."""

import itertools
import logging
import socket
import sys
import threading
from bdb import BdbQuit
from contextlib import suppress

import pytest
from doubles import Bench
from own_programs import Counter, counter_with, failure_of, new_server, serving
from raw_sockets import PATIENCE, RawClient, free_addresses, line

from raft_threads import Client, NotExecuted, OutcomeUnknown, RaftServer, StateMachine
from raft_threads.configuration import Configuration
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.log import SnapshotMetadata
from raft_threads.messages import InstallSnapshot
from raft_threads.server.network import rpc_server
from raft_threads.server.network.rpc_server import CannotListen
from raft_threads.server.network.transport import RequestRefused
from raft_threads.server.network.wire import MAX_LINE_BYTES
from raft_threads.server.safeguards.checked_machine import CheckedMachine, StateMachineError
from raft_threads.server.storage.snapshot_format import snapshot_lines
from raft_threads.state_machine import KeyValueStore, put_command
from raft_threads.timing import Timing


def raises(error):
    def method(*arguments):
        raise error

    return method


def complaints(caplog):
    """Return the lines that a program without any logging set-up would print."""
    records = [record for record in caplog.records if record.levelno >= logging.WARNING]
    assert not any(record.exc_info for record in records), "there is no traceback"
    return [record.getMessage() for record in records]


@pytest.mark.parametrize(
    "result, words",
    [
        (lambda: None, "returned None instead of bytes; is a `return` missing?"),
        (lambda: "1", "returned '1' instead of bytes"),
        (lambda: 1, "returned 1 instead of bytes"),
        (raises(KeyError("x")), "raised KeyError: 'x' (test_mistakes_in_a_state_machine.py, line"),
        (sys.exit, "raised SystemExit"),
    ],
    ids=["nothing", "a str", "an int", "KeyError", "sys.exit"],
)
def test_a_wrong_apply_runs_once_and_stops_the_server_with_one_line(tmp_path, caplog, result, words):
    applied = []
    machine = counter_with(apply=lambda self, command: applied.append(command) or result())
    with serving(tmp_path, machine) as (server, client):
        with pytest.raises(OutcomeUnknown) as raised:
            client.execute(b"count")
        assert f"Mine.apply {words}" in str(raised.value)
        failure_of(server.node)
        with Client(server.cluster, timeout=0.05) as later, pytest.raises(NotExecuted):
            later.execute(b"count")
    assert applied == [b"count"]
    (complaint,) = complaints(caplog)
    assert complaint.startswith("n1 must stop: ") and f"Mine.apply {words}" in complaint and "\n" not in complaint
    assert complaint.endswith(f"[log entry {server.node.state.log.last_index}]")
    with serving(tmp_path) as (server, client):
        assert client.query(b"total") == b"1", "the mended state machine gets the command from the log"


def test_a_result_that_the_state_machine_changes_later_stays_as_it_was(tmp_path):
    shared = bytearray()
    with serving(tmp_path, counter_with(apply=lambda self, command: shared.extend(command) or shared)) as (
        server,
        client,
    ):
        client.execute(b"a")
        assert server.node.propose_many([b"b", b"c"], PATIENCE) == [b"ab", b"abc"]


@pytest.mark.parametrize(
    "answer, words",
    [
        (raises(KeyError("no such\nthing")), r"Mine.query raised KeyError: 'no such\nthing'"),
        (raises(ValueError("x" * 100_000)), "Mine.query raised ValueError: xxx"),
        (sys.exit, "Mine.query raised SystemExit"),
        (lambda: None, "Mine.query returned None instead of bytes"),
        (lambda: "1", "Mine.query returned '1' instead of bytes"),
        (lambda: b"\n" * (MAX_LINE_BYTES // 2), "query returned 3145828 bytes, but an answer has at most"),
    ],
    ids=["KeyError", "a long text", "sys.exit", "nothing", "a str", "too much"],
)
def test_a_wrong_query_fails_only_its_own_call_and_is_not_sent_again(tmp_path, caplog, answer, words):
    asked = []
    machine = counter_with(query=lambda self, query: b"fine" if query == b"good" else asked.append(query) or answer())
    with serving(tmp_path, machine) as (server, client):
        with pytest.raises(NotExecuted) as raised:
            client.query(b"bad")
        assert words in str(raised.value) and type(raised.value).__name__ == "QueryFailed"
        assert (asked, client.query(b"good"), client.execute(b"count")) == ([b"bad"], b"fine", b"1")
    assert complaints(caplog) == []


def test_a_result_that_is_too_large_to_send_is_reported_at_once_as_executed(tmp_path):
    with serving(tmp_path, counter_with(apply=lambda self, command: bytes(int(command)))) as (server, client):
        with pytest.raises(OutcomeUnknown, match=r"apply returned \d+ bytes, .* the command was executed$"):
            client.execute(b"%d" % MAX_LINE_BYTES)
        assert len(client.execute(b"%d" % (MAX_LINE_BYTES - 1))) == MAX_LINE_BYTES - 1


def yielding(self):
    yield str(self.total).encode()


@pytest.mark.parametrize(
    "capture",
    [yielding, lambda self: map(lambda it: b"%d" % it.total, [self]), lambda self: yielding(self)],
    ids=["a generator function", "a map", "another method's generator"],
)
def test_a_snapshot_holds_the_state_at_the_time_of_capture(tmp_path, capture):
    """§7: If it held a later one, a restart would apply the entries in between a second time."""
    with serving(tmp_path, counter_with(capture=capture)) as (server, client):
        storage = server.node.monitor.storage
        write = storage.write_snapshot

        def write_after_another_command(metadata, records):
            client.execute(b"count")
            write(metadata, records)

        storage.write_snapshot = write_after_another_command
        client.execute(b"count")
        server.node.take_snapshot(PATIENCE)
    with serving(tmp_path) as (server, client):
        assert client.query(b"total") == b"2"


def test_the_records_of_the_key_value_store_are_made_in_the_snapshot_thread(tmp_path, monkeypatch):
    """§7: So the server goes on applying commands in the meantime."""
    threads = []
    monkeypatch.setattr(
        "raft_threads.store_format.format_record", lambda item: threads.append(threading.current_thread().name) or b""
    )
    with serving(tmp_path, KeyValueStore()) as (server, client):
        client.execute(put_command("x", "1"))
        server.node.take_snapshot(PATIENCE)
    assert threads == ["n1/snapshot"]


@pytest.mark.parametrize(
    "capture, words",
    [
        (lambda self: print(self.total), "returned None; return a list of bytes"),
        (lambda self: b"%d" % self.total, "returned b'1'; return a list of bytes"),
        (lambda self: [str(self.total)], "made the record '1' instead of bytes"),
        (lambda self: map(raises(OSError("mine")), [1]), "raised OSError: mine"),
    ],
)
def test_a_wrong_capture_is_named_and_the_log_keeps_everything(tmp_path, caplog, capture, words):
    with serving(tmp_path, counter_with(capture=capture)) as (server, client):
        client.execute(b"count")
        with pytest.raises(NotExecuted, match="Mine.capture"):
            server.node.take_snapshot(PATIENCE)
    (complaint,) = complaints(caplog)
    assert f"Mine.capture {words}" in complaint
    with serving(tmp_path) as (server, client):
        assert client.query(b"total") == b"1"


def restore_that_yields(self, records):
    yield records


def restore_in_batches(self, records):
    while batch := list(itertools.islice(records, 100)):
        self.total = int(batch[-1])


class Forgetful(StateMachine):
    apply, query, capture = Counter.apply, Counter.query, Counter.capture


@pytest.mark.parametrize(
    "machine, words",
    [
        (counter_with(restore=lambda self, records: next(records)), "Mine.restore raised TypeError"),
        (counter_with(restore=raises(ValueError("no"))), "no (says Mine.restore)"),
        (counter_with(restore=restore_that_yields), "Mine.restore uses `yield`"),
        (Forgetful(), "Forgetful.restore is missing"),
        (counter_with(restore=lambda self, records: None), "Mine.restore has had no effect"),
        (counter_with(restore=restore_in_batches), "to read in batches, begin with `records = iter(records)`"),
    ],
    ids=["TypeError", "ValueError", "yield", "inherited", "pass", "islice"],
)
def test_a_wrong_restore_stops_the_server_before_it_answers_from_an_empty_state(tmp_path, caplog, machine, words):
    with serving(tmp_path) as (server, client):
        client.execute(b"count")
        server.node.propose_many([b"count"] * 9, PATIENCE)
        server.node.take_snapshot(PATIENCE)
    with serving(tmp_path, machine) as (server, _):
        failure_of(server.node)
    assert any("must stop" in line and words in line for line in complaints(caplog))


@pytest.mark.parametrize("count", [1, 100, 250])
@pytest.mark.parametrize("method", ["restore", "check"])
def test_a_method_that_takes_batches_from_the_list_ends_with_a_line_whose_advice_works(method, count):
    records = [b"%d" % number for number in range(1, count + 1)]
    with pytest.raises(StateMachineError, match=rf"Mine.{method} .* `records = iter\(records\)`.*\.py, line \d+\)$"):
        getattr(CheckedMachine(counter_with(**{method: restore_in_batches})), method)(records)

    mended = counter_with(**{method: lambda self, records: restore_in_batches(self, iter(records))})
    getattr(CheckedMachine(mended), method)(records)
    assert mended.total == count


class WithSlots:
    __slots__ = ("total",)
    apply, query, capture = Counter.apply, Counter.query, Counter.capture
    restore = Counter.restore

    def __init__(self):
        self.total = 0


@pytest.mark.parametrize("kind", [Counter, WithSlots])
def test_a_second_run_with_the_same_state_machine_is_rejected(tmp_path, kind):
    machine = kind()
    with serving(tmp_path, machine) as (server, client):
        client.execute(b"count")
    with pytest.raises(ValueError, match=f"^another server has used this {kind.__name__}, so commands would be"):
        new_server(tmp_path, machine, server.cluster)
    with serving(tmp_path, kind(), server.cluster) as (server, client):
        assert client.query(b"total") == b"1"


def test_of_two_servers_with_one_state_machine_the_second_to_start_is_rejected_and_leaves_nothing_open(tmp_path):
    machine = Counter()
    first, second = (new_server(tmp_path / name, machine) for name in ("first", "second"))
    with first, pytest.raises(ValueError, match="another server has used this Counter"), second:
        pass
    new_server(tmp_path / "second", cluster=second.cluster).stop()


def test_a_state_machine_may_be_passed_again_if_no_server_has_started_with_it(tmp_path):
    machine, cluster = Counter(), free_addresses("n1")
    with socket.create_server((cluster["n1"].host, cluster["n1"].port)), pytest.raises(CannotListen):
        new_server(tmp_path, machine, cluster)
    new_server(tmp_path, machine, cluster).stop()
    with serving(tmp_path, machine, cluster) as (server, client):
        assert client.execute(b"count") == b"1"


def test_simulated_servers_do_not_share_a_state_machine_either():
    machine = Counter()
    with pytest.raises(ValueError, match="another server has used this Counter"):
        with SimulatedCluster(state_machine=lambda: machine) as cluster:
            cluster.elect("n1")


def test_an_async_method_is_named_as_such(tmp_path):
    async def query(self, query):
        return b""

    with serving(tmp_path, counter_with(query=query)) as (server, client):
        with pytest.raises(NotExecuted, match="Mine.query uses `yield` or `async`"):
            client.query(b"total")


@pytest.mark.parametrize("error", [KeyError("x"), OSError("mine"), SystemExit(3)], ids=repr)
def test_a_check_that_raises_anything_but_value_error_stops_the_follower(tmp_path, caplog, error):
    metadata = SnapshotMetadata(5, 1, Configuration.of(["n1", "n2"]))
    data = b"".join(snapshot_lines(metadata, [b"state 1"]))
    machine = counter_with(check=raises(error))
    server = RaftServer("n1", free_addresses("n1", "n2"), tmp_path, machine, timing=Timing(3000, 3600))
    server.start()
    try:
        with pytest.raises(RequestRefused):
            server.node._handlers.handle("n2", InstallSnapshot(1, "n2", 5, 1, 0, data, True))
        assert f"Mine.check raised {type(error).__name__}" in str(server.node.failure)
    finally:
        server.stop()
    assert len(complaints(caplog)) == 1


@pytest.mark.parametrize("machine, words", [(Counter, r"pass Counter\(\)"), (object(), "object has no apply")])
def test_what_is_no_state_machine_is_rejected_at_once(tmp_path, machine, words):
    with pytest.raises(TypeError, match=words):
        new_server(tmp_path, machine)


def test_a_state_machine_without_snapshots_runs_but_is_warned_about(tmp_path, caplog):
    machine = type("Small", (), {"apply": lambda self, command: command})()
    with serving(tmp_path, machine) as (server, client):
        assert client.execute(b"1") == b"1"
    assert complaints(caplog) == [
        "n1: Small has no capture or restore, so this server can't take or receive a snapshot"
    ]


@pytest.mark.parametrize("method", ["apply", "query", "restore"])
def test_leaving_the_debugger_in_a_method_ends_the_run_and_is_not_taken_for_a_mistake(method):
    machine = CheckedMachine(counter_with(**{method: raises(BdbQuit())}))
    with pytest.raises(BdbQuit):
        getattr(machine, method)(b"")


def test_leaving_the_debugger_stops_the_server_without_a_word_in_the_log(tmp_path, caplog):
    with serving(tmp_path, counter_with(apply=raises(BdbQuit()))) as (server, client):
        client.query(b"total")
        with pytest.raises(OutcomeUnknown, match="^n1 was stopped in the debugger$"):
            server.node.propose(b"count", PATIENCE)
    assert complaints(caplog) == []


def test_a_snapshot_that_check_keeps_rejecting_is_logged_once(tmp_path, caplog):
    data = b"".join(snapshot_lines(SnapshotMetadata(5, 1, Configuration.of(["n1", "n2"])), [b"state x"]))
    machine = counter_with(check=lambda self, records: int(records[0]))
    with RaftServer("n1", free_addresses("n1", "n2"), tmp_path, machine, timing=Timing(3000, 3600)) as server:
        for _ in range(3):
            assert server.node._handlers.handle("n2", InstallSnapshot(1, "n2", 5, 1, 0, data, True)).bytes_stored == 0
            with pytest.raises(RequestRefused):
                server.node._handlers.handle("n2", InstallSnapshot(2**62, "n2", 5, 1, 0, data, True))
    snapshot, message = complaints(caplog)
    assert "Mine.check" in snapshot and "impossibly far ahead" in message
    assert server.node.state.log.start.last_included_index == 0, "it keeps its log"


def test_without_check_a_snapshot_that_restore_rejects_stops_the_follower(tmp_path):
    data = b"".join(snapshot_lines(SnapshotMetadata(5, 1, Configuration.of(["n1", "n2"])), [b"state x"]))
    with RaftServer("n1", free_addresses("n1", "n2"), tmp_path, Counter(), timing=Timing(3000, 3600)) as server:
        with suppress(RequestRefused):  # it may stop before it has replied
            server.node._handlers.handle("n2", InstallSnapshot(1, "n2", 5, 1, 0, data, True))
        assert "(says Counter.restore)" in str(failure_of(server.node))


# No thread ends unnoticed


@pytest.mark.parametrize("error", [ZeroDivisionError("a bug"), SystemExit(3)], ids=repr)
@pytest.mark.parametrize(
    "owner, method",
    [
        (rpc_server.RpcServer, "service_actions"),
        (rpc_server.RpcServer, "process_request"),
        (rpc_server.ConnectionHandler, "_greet"),
    ],
    ids=["the acceptor", "the acceptor at a connection", "a handler"],
)
def test_a_thread_of_the_port_that_fails_stops_the_server(tmp_path, monkeypatch, caplog, owner, method, error):
    monkeypatch.setattr(owner, method, raises(error))
    with serving(tmp_path) as (server, _):
        # The acceptor may fail first. It then closes the port, before or while we connect.
        with suppress(ConnectionError), RawClient(server.cluster["n1"], with_secret=False) as client:
            client.send(line({"type": "hello", "cluster": "raft"}))
            client.is_ended()
        assert repr(error) in repr(failure_of(server.node))
    assert "n1 must stop" in caplog.text


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_worker_that_raises_no_ordinary_exception_stops_the_server():
    with Bench() as bench:
        bench.storage.save = raises(SystemExit(3))
        bench.node.expire_election_timer()
        assert "SystemExit" in str(failure_of(bench.node))


def test_the_acceptor_looks_at_deadlines_while_no_connection_can_come_or_go(tmp_path, monkeypatch):
    """Another thread may run in the middle of any iteration: the garbage collector can call Python code."""
    with serving(tmp_path) as (server, _):
        connections, looked = server.node.monitor.transport._rpc_server.connections, threading.Event()
        locked = []

        class Watched(dict):
            def items(self):
                locked.append(connections._guard.locked())
                looked.set()
                return super().items()

        # Undo it afterwards: until this server is collected, each fork in a later test iterates over its connections.
        monkeypatch.setattr(connections, "open", Watched())
        assert looked.wait(PATIENCE) and all(locked)
