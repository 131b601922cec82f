"""The events say which entries a step has deleted and appended, however the rules went about it (§5.3)."""

import copy

import pytest
from drawing import append_entries, server, snapshot_up_to

from raft_threads import compaction, replication
from raft_threads.server.events.emitter import Emitter
from raft_threads.server.events.events import EntriesAppended, EntriesDeleted, MessageReceived
from raft_threads.server.events.recorder import EventRecorder


class Follower:
    def __init__(self, *terms, **fields):
        self.state = server(*terms, id="n2", **fields)
        self.recorder = EventRecorder()
        self.emitter = Emitter(self.state, [self.recorder], lambda: 0.0)

    def handle(self, request, rule=replication.handle_append_entries):
        """Return the ranges that are reported as deleted, and the indexes that are reported as appended."""
        mark = self.recorder.mark()
        reply = rule(self.state, request)
        self.emitter.emit_step(MessageReceived, {"peer": "n1", "message": request, "reply": reply})
        deleted = [(each.first_index, each.last_index) for each in self.recorder.events(EntriesDeleted, since=mark)]
        appended = [entry.index for each in self.recorder.events(EntriesAppended, since=mark) for entry in each.entries]
        return deleted, appended


def storing_copies(state, request):
    return replication.handle_append_entries(state, copy.deepcopy(request))


def deleting_first(state, request):
    state.log.delete_from(request.prev_log_index + 1)
    return replication.handle_append_entries(state, request)


def test_a_conflict_is_reported_if_the_request_begins_inside_the_snapshot():
    n2 = Follower(1, 1, after=(2, 1))
    assert n2.handle(append_entries(1, 1, 2, 2, term=2, prev=(1, 1))) == ([(4, 4)], [4, 5])


@pytest.mark.parametrize("rule", [replication.handle_append_entries, storing_copies, deleting_first])
def test_only_the_entries_that_differ_are_reported_as_one_leader_follows_another(rule):
    n2 = Follower(1, 1, 2, 3, 3)
    assert n2.handle(append_entries(1, 1, 4, 4, term=4), rule) == ([(3, 5)], [3, 4])
    assert n2.handle(append_entries(1, 1, 4, 5, term=5), rule) == ([(4, 4)], [4])
    assert n2.handle(append_entries(1, 1, 2, 3, term=6), rule) == ([(3, 4)], [3, 4])
    assert n2.handle(append_entries(1, 1, 2, 3, 6, term=6), rule) == ([], [5])
    assert n2.handle(append_entries(7, term=7), rule) == ([(1, 5)], [1])


@pytest.mark.parametrize("terms", [(1,), (1, 1, 1, 1, 1), (1, 2, 2, 2)], ids=["short", "conflicting", "retained"])
def test_a_conflict_is_reported_after_a_leaders_snapshot(terms):
    n2, metadata = Follower(*terms), snapshot_up_to(3, 2)
    n2.emitter.emit_snapshot(metadata, compaction.install_snapshot(n2.state, metadata))
    n2.handle(append_entries(2, 2, term=2, prev=(3, 2)))
    assert n2.handle(append_entries(2, 3, term=3, prev=(3, 2))) == ([(5, 5)], [5])
    assert n2.handle(append_entries(4, term=4, prev=(3, 2))) == ([(4, 5)], [4])
