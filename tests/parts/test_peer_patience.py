"""§5.6: how long to wait for a peer. Each row of a table says what has happened, and what follows from it."""

import math

import pytest

from raft_threads.messages import RequestVote
from raft_threads.server.peer_patience import PeerPatience
from raft_threads.timing import Timing

LONG = Timing(15, 30)
REQUEST = RequestVote(1, "n1", 0, 0)


def after_a_failed_call(timing=LONG, waited=0.5):
    """The request was sent at time 0, with the usual timeout."""
    patience = PeerPatience(timing)
    patience.note_no_reply(timing, REQUEST, sent_at=0.0, waited=waited, timeout=timing.rpc_timeout)
    return patience


@pytest.mark.parametrize(
    "timing, waited, copy_due_at",
    [
        pytest.param(LONG, 0.5, 0.15, id="a timeout"),
        pytest.param(LONG, 0.49, 0.15, id="a timeout on a coarse clock"),
        pytest.param(Timing(1000, 2000), 0.5, 10, id="a test with timeouts that mean never"),
        pytest.param(LONG, 0.01, math.inf, id="a refused connection"),
        pytest.param(LONG, 5.0, math.inf, id="a wait so long that heartbeats are needed"),
        pytest.param(Timing(), 0.15, math.inf, id="the paper's timeouts"),
    ],
)
def test_only_a_short_timeout_makes_a_copy_due(timing, waited, copy_due_at):
    assert after_a_failed_call(timing, waited).copy_due_at(timing) == copy_due_at


@pytest.mark.parametrize("now, timeout", [(0.1, 0.25), (0.5, 1), (1.5, 3), (3.5, 7), (60, 7.5)])
def test_each_copy_waits_longer_up_to_half_the_election_timeout(now, timeout):
    patience = after_a_failed_call()
    patience.note_no_reply(LONG, REQUEST, sent_at=now, waited=0.5, timeout=0.5)
    assert patience.timeout_of_heartbeat_thread(LONG, now) == timeout


@pytest.mark.parametrize(
    "round_trips, timeout, is_measuring",
    [
        pytest.param([0.1], 0.5, False, id="quick, so the request was lost"),
        pytest.param([2], 0.5, True, id="slow once"),
        pytest.param([2, 0.1], 0.5, False, id="held up by an outage"),
        pytest.param([2, 2], 8, False, id="slow twice"),
        pytest.param([3, 1], 4, False, id="the quicker one counts"),
        pytest.param([1, 6], 4, True, id="still too slow for the new timeout"),
        pytest.param([6, 6], 15, False, id="never longer than the election timeout"),
    ],
)
def test_two_slow_copies_in_a_row_raise_the_timeout(round_trips, timeout, is_measuring):
    patience = after_a_failed_call()
    rises = [patience.note_measurement(LONG, round_trip) for round_trip in round_trips]
    assert (patience.timeout, patience.is_measuring()) == (timeout, is_measuring)
    assert any(rises) == (timeout > 0.5)


@pytest.mark.parametrize("round_trip, timeout", [(2, 8), (0.5, 8), (0.4, 0.5)])
def test_a_quick_reply_brings_the_usual_timeout_back(round_trip, timeout):
    patience = after_a_failed_call()
    patience.note_measurement(LONG, 2)
    patience.note_measurement(LONG, 2)
    patience.note_reply(LONG, round_trip)
    assert patience.timeout == timeout


def test_a_reply_between_two_slow_copies_ends_the_measurement():
    patience = after_a_failed_call()
    patience.note_measurement(LONG, 2)
    patience.note_reply(LONG, 0.1)
    assert not patience.is_measuring()
    assert not patience.note_measurement(LONG, 2)


def test_a_request_has_timed_out_although_the_timeout_has_risen_since_it_was_sent():
    patience = after_a_failed_call()
    patience.note_measurement(LONG, 2)
    patience.note_measurement(LONG, 2)
    patience.note_no_reply(LONG, REQUEST, sent_at=5.2, waited=0.5, timeout=0.5)
    assert patience.is_measuring()
