"""Much work for one caller must not hold up the heartbeats (§5.2), or the answers to other callers."""

import time
from functools import partial
from itertools import pairwise

import pytest
from doubles import Background, Bench, Gate
from own_programs import counter_with, serving
from processes import wait_until
from raw_sockets import PATIENCE, RawClient, line

from raft_threads import OutcomeUnknown
from raft_threads.messages import AppendEntries
from raft_threads.server.client import leader_requests
from raft_threads.server.network import connections
from raft_threads.server.network.client_messages import Command, Query
from raft_threads.server.network.wire import encode
from raft_threads.server.system.runtime import Runtime


class SlowClock:
    """A clock that a test can put forward, as if something had taken long."""

    def __init__(self, sleep=time.sleep):
        self.ahead, self.sleep = 0.0, sleep

    def monotonic(self):
        return time.monotonic() + self.ahead


def appending_slowly(bench, clock):
    append = bench.node.state.log.append_new

    def append_in_a_millisecond(*entry):
        clock.ahead += 0.001
        return append(*entry)

    bench.node.state.log.append_new = append_in_a_millisecond


def test_propose_many_lets_other_threads_have_the_lock_between_slices():
    lengths = []
    clock = SlowClock(sleep=lambda seconds: lengths.append(Background(bench.node.status).result().last_log_index))
    with Bench(runtime=Runtime(time=clock)) as bench:
        bench.lead()
        appending_slowly(bench, clock)
        assert len(bench.node.propose_many([b"%d" % number for number in range(60)], PATIENCE)) == 60
    assert len(lengths) >= 9 and all(later - earlier <= 6 for earlier, later in pairwise(lengths))


def test_propose_many_appends_no_more_slices_after_its_term_has_ended():
    def depose(seconds):
        last = bench.node.status().last_log_index
        bench.node._handlers.handle("n2", AppendEntries(2, "n2", last, 1, (), leader_commit=last))

    clock = SlowClock(sleep=depose)
    with Bench(runtime=Runtime(time=clock)) as bench:
        bench.lead()
        appending_slowly(bench, clock)
        with pytest.raises(OutcomeUnknown, match="only the first [1-6] commands were executed"):
            bench.node.propose_many([b"x"] * 60, PATIENCE)


def test_propose_many_appends_no_more_slices_after_its_timeout():
    clock = SlowClock()
    with Bench(runtime=Runtime(time=clock)) as bench:
        bench.lead()
        appending_slowly(bench, clock)
        with pytest.raises(OutcomeUnknown):
            bench.node.propose_many([b"x"] * 1000, 0.02)
        assert bench.node.status().last_log_index < 30


def test_propose_many_does_not_take_a_transfer_for_the_end_of_its_leadership():
    def begin_transfer(seconds):
        with bench.node.monitor.lock:
            bench.node.state.extensions.transfer_target = "n2"
            bench.node.state.extensions.target_told = True

    clock = SlowClock(sleep=begin_transfer)
    with Bench(runtime=Runtime(time=clock)) as bench:
        bench.lead()
        appending_slowly(bench, clock)
        with pytest.raises(OutcomeUnknown, match="executed: this server began to hand its leadership over to n2"):
            bench.node.propose_many([b"x"] * 60, PATIENCE)


@pytest.mark.parametrize("method", ["apply", "query"])
def test_a_slow_method_answers_each_caller_before_it_begins_with_the_next(tmp_path, method):
    clock, gate = SlowClock(), Gate()

    def slow(self, request):
        gate.pass_through()
        clock.ahead += 0.1
        return request

    with serving(tmp_path, counter_with(**{method: slow}), runtime=Runtime(time=clock)) as (server, client):
        node = server.node
        client.query(b"wait for a leader")
        gate.close()
        calls = []
        try:
            for request in (b"1", b"2", b"3"):
                call = node.propose if method == "apply" else node.read
                before = progress_of(node)
                calls.append(Background(lambda: call(request, PATIENCE)))
                wait_until(lambda: progress_of(node) > before, "the request does not arrive")
                gate.wait_until_held()
            gate.let_one_through()  # now the other two are in one batch
            gate.let_one_through()
            assert calls[1].result(PATIENCE / 4) == b"2"
        finally:
            gate.open()
        assert calls[2].result() == b"3"


def progress_of(node):
    with node.monitor.lock:
        return node.state.commit_index + node.state.reads.newest


def test_a_server_says_that_it_is_working_only_on_the_request_that_it_has(tmp_path, monkeypatch):
    """Otherwise one client's long request would keep another one from retrying a request that was lost."""
    monkeypatch.setattr(connections, "SLOW_REQUEST", 0.0)
    gate, request = Gate(), Query(b"slow", PATIENCE)
    with serving(tmp_path, counter_with(query=lambda self, query: gate.pass_through() or b"")) as (server, client):
        client.execute(b"count")
        address = server.cluster["n1"]
        is_working_on = partial(leader_requests._is_working, client._connect, Runtime(), address, timeout=PATIENCE)
        gate.close()
        try:
            with RawClient(address) as waiting:
                waiting.send(line({"type": "hello", "cluster": "raft"}) + encode(request))
                gate.wait_until_held()
                # For a moment, the end of a connection looks like a request that is still arriving.
                wait_until(lambda: not is_working_on(Command(b"lost", PATIENCE)), "it claims the lost request")
                assert is_working_on(request)
        finally:
            gate.open()
