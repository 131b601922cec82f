"""docs/threads.md: no thread waits for the lock because another one waits for a file.

`files_and_locks.py` watches all tests for that. Here are the cases that it needs a scene for, and its own test.
"""

import threading

import files_and_locks
import pytest
from doubles import PATIENCE, Background, Bench, Gate, agree, silent
from transcript_files import is_exercise

from raft_threads.messages import AppendEntriesReply, InstallSnapshot, InstallSnapshotReply
from raft_threads.server.events import events
from raft_threads.server.events.trace import Header, TraceWriter, header_line, read_trace
from raft_threads.server.storage.snapshot_files import SnapshotFile


@pytest.mark.parametrize("is_answered", [True, False], ids=["installed", "unanswered"])
def test_a_leader_serves_clients_and_can_be_deposed_while_it_closes_a_snapshot(monkeypatch, is_answered):
    """§7: if a newer snapshot has replaced the file, closing it frees its blocks, which may take long."""
    closing, close, had_the_lock = Gate(), SnapshotFile.close, []

    def close_slowly(file):
        close(file)
        if threading.current_thread().name == "n1/peer-n3":
            had_the_lock.append(files_and_locks.is_held(bench.node.monitor.lock))
            closing.pass_through()

    def n3_takes_only_a_snapshot(peer, request):
        if isinstance(request, InstallSnapshot) and is_answered:
            return InstallSnapshotReply(request.term)
        return silent(peer, request) if peer == "n3" else agree(peer, request)

    monkeypatch.setattr(SnapshotFile, "close", close_slowly)
    closing.close()
    with Bench(answer=n3_takes_only_a_snapshot) as bench:
        bench.lead()
        bench.node.take_snapshot(PATIENCE)
        closing.wait_until_held()
        assert bench.node.propose(b"x", PATIENCE) == b"1"
        bench.transport.answer = lambda peer, request: AppendEntriesReply(2, False)
        bench.see(events.SteppedDown)
        closing.open()
    assert had_the_lock == [False] and bench.node.failure is None
    assert {request.term for _, request in bench.transport.sent()} == {1}


def test_no_server_writes_the_demos_trace_itself(say, monkeypatch):
    writers, write = set(), TraceWriter.observe

    def write_and_note(writer, event):
        writers.add(threading.current_thread().name)
        write(writer, event)

    monkeypatch.setattr(TraceWriter, "observe", write_and_note)
    assert say("election", "--pace", "fast", "--clock", "virtual", "--trace", "trace").code == 0
    assert writers == {"demo/trace"}
    assert any(isinstance(record, events.BecameLeader) for record in read_trace("trace").records)


def test_the_tests_notice_a_file_that_our_code_uses_with_the_lock_held(cluster, tmp_path, pytestconfig):
    if is_exercise(pytestconfig):
        pytest.skip("in an exercise, the code may use files as it likes")
    path = tmp_path / "file"
    cluster.elect("n1")
    storage = cluster.node("n1").monitor.storage
    with Bench() as bench, bench.node.monitor.lock:
        path.write_bytes(header_line(Header(("n1",))).encode())  # a test may
        read_trace(path)
    with cluster.node("n1").monitor.lock:
        storage.store_chunk(0, b"")
    found, files_and_locks.found[:] = "\n".join(files_and_locks.found), []
    assert (
        found.count("open, from read_trace") == 1
        and found.startswith("open, from read_trace")
        and "SimulatedDirectory.write_at, from store_chunk" in found
    )


def test_a_simulated_lock_counts_as_held_only_in_the_thread_that_has_it(cluster):
    """If a rule loops, its thread keeps the lock and the baton, while the main thread writes the report."""
    lock = cluster.node("n1").monitor.lock
    with lock:
        assert files_and_locks.is_held(lock)
        assert not Background(lambda: files_and_locks.is_held(lock)).result()
