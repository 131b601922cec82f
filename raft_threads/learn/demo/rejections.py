"""Says why one server rejects another's message, as it may after a reader has edited a message or a rule.

To Raft, that is just a lost message (§5.5). So the servers retry forever, and the demo would fail without a reason.
"""

import threading

from raft_threads.learn.demo.stage import Stage
from raft_threads.server.network.transport import OtherDirectory, PeerDidNotAnswer, PeerRejectedUs
from raft_threads.server.network.wire import BadMessage

# A scenario causes these itself, when it crashes a server. The wire carries only the words of an error.
_OF_A_CRASH = ("is stopping", "closed in the middle of a message")


class Rejections:
    """Prints each reason once, because every retry and every pair of servers would repeat it."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._lock = threading.Lock()  # guards the two below
        self._reasons: set[str] = set()
        # The latest rejection that was printed, as a sentence.
        self.latest = ""

    def see(self, server: str, peer: str, error: PeerDidNotAnswer) -> None:
        """Print why a call from `server` to `peer` has failed, if one of them has rejected a message."""
        text = str(error)
        if any(words in text for words in _OF_A_CRASH):
            return
        if _is_caused_by_a_bad_message(error):
            self._tell(server, f"rejects a reply from {peer}", text)
        elif isinstance(error, PeerRejectedUs):
            self._tell(peer, f"rejects a request from {server}", error.reason)
        elif isinstance(error, OtherDirectory):
            self._tell(server, f"can't talk to {peer}", text)

    def _tell(self, server: str, what: str, reason: str) -> None:
        with self._lock:
            if reason in self._reasons:
                return
            self._reasons.add(reason)
            self.latest = f"{server} {what}: {reason}"
        self._stage.note(server, f"{what}: {reason}")


def _is_caused_by_a_bad_message(error: BaseException | None) -> bool:
    return error is not None and (isinstance(error, BadMessage) or _is_caused_by_a_bad_message(error.__cause__))
