"""Decides which reports about unreachable peers get a line in the log (§5.5, §5.6)."""

from raft_threads.server.events import events
from raft_threads.server.events.environment import Link
from raft_threads.server.events.events import Event
from raft_threads.server.events.of_messages import TOO_LATE

# A slow peer misses its timeout again and again. After the first time, only a silence of this many seconds is news.
LONG_SILENCE = 3.0


class Outages:
    """An outage gets at most three lines: that the peer answers too late, one other reason, and that it is back."""

    def __init__(self) -> None:
        # When each current outage began, and which kinds of reasons the log has given for it.
        self._began_at: dict[Link, float] = {}
        self._logged: dict[Link, set[str]] = {}
        self._ever_logged: set[tuple[Link, str]] = set()

    def is_news(self, event: Event) -> bool:
        """Note `event`, and return False if it would repeat what the log says about a peer."""
        if isinstance(event, events.Stopped):  # its remaining calls fail, but not because of the peers
            self._began_at = {link: when for link, when in self._began_at.items() if link[0] != event.server}
        if not isinstance(event, (events.PeerUnreachable, events.MessageDropped, events.PeerReachable)):
            return True
        link = (event.server, event.peer)  # several servers may share a log
        if isinstance(event, events.PeerReachable):
            self._began_at.pop(link, None)
            return bool(self._logged.pop(link, True))
        if isinstance(event, events.PeerUnreachable):
            self._began_at[link] = event.when
            self._logged[link] = set()
        return link in self._began_at and self._is_new_reason(link, event.reason, event.when)

    def _is_new_reason(self, link: Link, reason: str, now: float) -> bool:
        kind = "late" if TOO_LATE in reason else "other"
        if kind in self._logged[link]:
            return False
        may_be_slowness = "timed out" in reason and now < self._began_at[link] + LONG_SILENCE
        if may_be_slowness and (link, kind) in self._ever_logged:
            return False
        self._logged[link].add(kind)
        self._ever_logged.add((link, kind))
        return True
