"""§5.6: broadcast time << election timeout, which is random (§5.2)."""

import random
from dataclasses import replace

import pytest

from raft_threads.timing import Timing, randomized_election_timeout

DICE = random.Random("timeouts")
FRACTIONS = [DICE.random() for _ in range(100)]

# §5.2: "election timeouts are chosen randomly from a fixed interval (e.g., 150-300ms)"


@pytest.mark.parametrize("fraction, seconds", [(0.0, 0.150), (1.0, 0.300)])
def test_election_timeouts_are_drawn_from_a_fixed_interval(fraction, seconds):
    """F2.Candidates.1.3: By default, the interval is the paper's example."""
    timing = Timing()

    timeout = randomized_election_timeout(timing, fraction)

    assert timeout == pytest.approx(seconds)


@pytest.mark.rule("F2.Candidates.1.3")
def test_election_timeouts_seldom_collide():
    """F2.Candidates.1.3: Each server waits for another random time, so usually one times out before the others."""
    timing, timeouts = Timing(), []

    for fraction in FRACTIONS:
        timeouts.append(randomized_election_timeout(timing, fraction))

    assert all(0.150 <= timeout <= 0.300 for timeout in timeouts)
    assert len(set(timeouts)) == 100
    assert max(timeouts) - min(timeouts) > 0.1


def test_a_range_of_one_value_is_allowed():
    """Fig. 16: It measures 150-150 ms, without any randomness."""
    timing = Timing(0.15, 0.15)

    timeout = randomized_election_timeout(timing, 0.7)

    assert timeout == 0.15


# §5.6: the timing requirement


@pytest.mark.parametrize(
    "shortest, longest, heartbeat",
    [(0.0, 0.3, 0.05), (0.3, 0.15, 0.05), (0.15, 0.3, 0.15), (0.15, 0.3, 0.0), (-1, 1, 0.1), (0.15, float("inf"), 0.05)]
    + [(float("nan"), 0.3, 0.05), (0.15, 0.3, float("nan"))],
)
def test_times_that_cannot_work_together_are_refused(shortest, longest, heartbeat):
    """§5.6: A heartbeat must arrive before the shortest election timeout elapses."""
    with pytest.raises(ValueError, match="must be"):
        Timing(shortest, longest, heartbeat)


def test_a_request_waits_for_the_shortest_election_timeout_unless_it_has_a_timeout_of_its_own():
    """§5.6: So only the ratio of the times matters, however long they are."""
    timings = Timing(), Timing(3, 6), Timing(3, 6, rpc_timeout=1), Timing(3, 6, rpc_timeout=Timing().reply_timeout)
    assert [timing.reply_timeout for timing in timings] == [0.150, 3, 1, 0.150]


def test_a_copy_with_longer_election_timeouts_waits_longer_for_replies_unless_that_time_was_set():
    """§5.6: `replace` copies every field. If an unset one held 0.15 s, a slow link would elect no leader."""
    longer = {"election_timeout_min": 5, "election_timeout_max": 10}
    assert replace(Timing(), **longer).reply_timeout == 5
    assert replace(Timing(rpc_timeout=0.150), **longer).reply_timeout == 0.150
    assert Timing().rpc_timeout is None


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), float("inf")])
def test_an_impossible_timeout_for_requests_is_rejected(seconds):
    """§5.6: No reply could be in time, or a lost request would never be sent again."""
    with pytest.raises(ValueError, match="RPC timeout must be"):
        Timing(rpc_timeout=seconds)
