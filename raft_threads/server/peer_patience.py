"""How long to wait for the replies of one peer (§5.6). The paper leaves that open.

Like the rules, this is plain state, used with the lock held. The threads pass in all times, in seconds.
"""

from __future__ import annotations

import math
from typing import Optional

from raft_threads.messages import Request
from raft_threads.timing import Timing

# How many of its round trips to wait for a slow peer. The next reply may be slower, since it may need an fsync.
ROUND_TRIPS = 4
# A copy waits this many times as long as requests have been timing out, so a few copies cover any round trip.
COPY_GROWTH = 2
# A heartbeat gets this share of a request's timeout, so that the next one is still in time if it is lost.
HEARTBEAT_SHARE = 0.5
# A call has timed out if it fails after this share of its timeout: a transport's clock may be coarser than ours.
NEARLY_ALL = 0.9

# The shortest election timeout is divided by these three.
# Copies begin after a hundredth. That delays no cluster much, and spares short tests that use 1000 s for "never".
FIRST_COPY_DIVISOR = 100
# A peer should get a message after a third at the latest, so that one can be lost without causing an election.
SILENCE_DIVISOR = 3
# A copy waits for half at most, because meanwhile only the peer thread's retries serve as heartbeats.
LONGEST_COPY_DIVISOR = 2


class PeerPatience:
    """Tells a slow peer from lost messages, and waits longer only for a slow peer.

    A timeout doesn't say which of the two it was. A lost request should soon be sent again, but then a slow reply is
    never in time. So we do both: the peer thread retries with a short `timeout`, while the heartbeat thread sends a
    *copy* of the request, and waits longer. The reply to a copy counts like any other, and measures the round trip.

    For example, let the shortest election timeout be 15 s, and the round trip to n2 take 2 s:

        0.0 s   a request is sent, with the usual timeout of 0.5 s
        0.5 s   it times out, as its retries will. A copy is sent, and waits 1 s
        1.5 s   the copy times out. The next one waits 3 s
        3.5 s   its reply arrives, after 2 s. An outage may have held up that one reply, so another copy is sent
        5.5 s   its reply also took 2 s. New requests now wait 8 s, so they need no copies

    The usual timeout returns as soon as the peer thread gets a reply within it. It is `Timing.rpc_timeout`: the
    shortest election timeout, but 0.5 s at most.

    So the slowest round trip that still works depends on the shortest election timeout. Up to 1.5 s, there are no
    copies, and the limit is the usual timeout. Above that, it lies between a third and all of the shortest election
    timeout, depending on the round trips that were measured before.
    """

    def __init__(self, timing: Timing) -> None:
        # How long the peer thread waits for a reply.
        self.timeout = timing.rpc_timeout
        # Its last request that has timed out, and when it sent the first of those in a row; infinity without copies.
        self.missed: Optional[Request] = None
        self.misses_since = math.inf
        # The round trip of the last copy; 0 if the peer thread has had a reply since.
        self._last_measured = 0.0

    # What has happened

    def note_reply(self, timing: Timing, round_trip: float) -> None:
        """Note that the peer thread has got a reply. Return to the usual timeout if that would have been enough."""
        self.stop_measuring()
        self._last_measured = 0.0
        if round_trip < timing.rpc_timeout:
            self.timeout = timing.rpc_timeout

    def note_no_reply(self, timing: Timing, request: Request, sent_at: float, waited: float, timeout: float) -> None:
        """Note that a request that was sent with `timeout` got no reply, and begin to measure if that can help.

        It can't if the call has failed early, as when the peer refuses connections. And during long waits, the
        heartbeat thread is needed for heartbeats. So there are no copies with election timeouts below 1.5 s.
        """
        if has_timed_out(waited, timeout) and waited < longest_silence(timing):
            self.missed = request
            self.misses_since = min(self.misses_since, sent_at)
        else:
            self.stop_measuring()

    def note_measurement(self, timing: Timing, round_trip: float) -> bool:
        """Note a round trip of the heartbeat thread, usually a copy's. Return whether `timeout` has risen.

        Of two in a row, the quicker one counts. `timeout` rises if it is less than `ROUND_TRIPS` times that.
        """
        confirmed = min(round_trip, self._last_measured)
        self._last_measured = round_trip
        wanted = min(ROUND_TRIPS * confirmed, timing.election_timeout_min)
        rises = wanted > self.timeout
        if rises:
            self.timeout = wanted
        if round_trip < self.timeout:
            self.stop_measuring()
        return rises

    def stop_measuring(self) -> None:
        """Ask for no more copies, until another request times out."""
        self.misses_since = math.inf

    # What the heartbeat thread should do

    def is_measuring(self) -> bool:
        """Return whether requests are timing out, so that copies are due now or soon."""
        return self.misses_since != math.inf

    def copy_due_at(self, timing: Timing) -> float:
        """Return from when on to send copies; infinity if none is needed."""
        return self.misses_since + timing.election_timeout_min / FIRST_COPY_DIVISOR

    def timeout_of_heartbeat_thread(self, timing: Timing, now: float) -> float:
        """Return how long the heartbeat thread waits for a reply: briefly for a heartbeat, and long for a copy."""
        if now < self.copy_due_at(timing):
            return HEARTBEAT_SHARE * self.timeout
        missed_for = now - self.misses_since
        return min(COPY_GROWTH * missed_for, timing.election_timeout_min / LONGEST_COPY_DIVISOR)


def has_timed_out(waited: float, timeout: float) -> bool:
    """Return whether a call that failed after `waited` seconds has used up its `timeout`."""
    return waited > NEARLY_ALL * timeout


def longest_silence(timing: Timing) -> float:
    """Return how long a peer may go without a message from its leader."""
    return timing.election_timeout_min / SILENCE_DIVISOR
