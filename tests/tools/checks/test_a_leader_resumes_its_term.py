"""A variant's leader resumes its term after a restart, and may fill an index again. Is Log Matching violated (§5.3)?"""

from functools import partial

import pytest
from telling import Telling, broken

from raft_threads.learn.checks.invariants import Invariants
from raft_threads.learn.checks.judge import Judge
from raft_threads.learn.checks.properties import InvariantViolation
from raft_threads.learn.checks.states import LEADER, Bounds, Entry, ServerState
from raft_threads.log import NO_OP, LogEntry
from raft_threads.state import Role

APPENDED = "three; elect n1 1 n2; append n1"
PROPERTIES_ONLY = partial(Invariants, properties_only=True)


def resume(told):
    """n1 loses its entry 1 in a crash, leads term 1 again, and appends a no-op there."""
    told.restart("n1", [LogEntry(1, 1, NO_OP, b"")], role=Role.LEADER, leader_id="n1")


@pytest.mark.parametrize("lost", ["", "append n1 2", "send n1 n2"], ids=["one entry", "three", "and its message"])
def test_an_entry_that_died_in_the_crash_violates_no_property(lost):
    told = Telling(f"{APPENDED}; {lost}", PROPERTIES_ONLY)
    resume(told)
    told.go_on("append n1 3; replicate n1 n2 n3; commit n1 4")
    assert told.invariants.committed() == {(1, 1), (2, 1), (3, 1), (4, 1)}


def test_it_is_still_a_departure_from_figure_2():
    told = Telling(APPENDED)
    with pytest.raises(InvariantViolation, match="n1 creates entry 1 of term 1 for the second time") as found:
        resume(told)
    assert found.value.is_departure


@pytest.mark.parametrize("checker", [Invariants, PROPERTIES_ONLY])
def test_log_matching_is_violated_if_a_follower_has_the_first_entry(checker):
    told = Telling(f"{APPENDED}; take n1 n2", checker)
    with broken("Log Matching: n2 n1 different"):
        resume(told)


def test_log_matching_is_violated_when_the_first_entry_arrives_late():
    told = Telling(APPENDED, PROPERTIES_ONLY)
    late = told.send("n1", "n2")
    resume(told)
    with broken("Log Matching: n1 n2 different"):
        told.accept("n2", late)


def test_log_matching_is_violated_if_a_server_restarts_with_another_entry_and_does_not_lead():
    told = Telling(APPENDED, PROPERTIES_ONLY)
    with broken("Log Matching: n1 different"):
        told.restart("n1", [LogEntry(1, 1, NO_OP, b"")])


@pytest.mark.parametrize("exact", [False, True], ids=["printed lines", "states from messages"])
def test_states_that_may_not_show_all_logs_still_violate_it(exact):
    judge, empty = Judge(["n1", "n2", "n3"], exact), Entry()
    logs = empty.then(1, "first"), empty.then(1, "second")
    bounds = Bounds(True, logs, {"n2": 0}) if exact else None
    judge.see(ServerState("n1", 1, LEADER, "n1", 0, logs[0], bounds=bounds))
    found = judge.see(ServerState("n1", 1, LEADER, "n1", 0, logs[1], restarted=True, bounds=bounds))
    assert [each.is_lost for each in found if each.property == "Log Matching"] == [True]
