"""The clients of Maelstrom's workload lin-kv: what they ask, and what the answers mean for their history (§8)."""

import json
import random
import re
from collections import Counter
from itertools import count
from typing import Any

from raft_threads.learn.checks.histories import CAS, READ, WRITE, History

NO_SUCH_KEY, OTHER_VALUE = 20, 22
# The error codes that promise that a request has changed nothing. After any other, it may still take effect.
DEFINITE = (1, 10, 11, 12, 14, 20, 21, 22, 30)


class Clients:
    """A client has one request at a time, and waits for its answer until the run ends. It counts msg_id from 1."""

    def __init__(self) -> None:
        # New keys and client names in each run: a program may still have the data and sessions of the run before.
        self.keys = [1000 * random.randrange(1, 10_000)]
        self._names, self._values = count(self.keys[0]), count(1)
        self._idle: list[str] = []
        self._last_ids: Counter[str] = Counter()
        # By key: the latest value that a client has seen. And the keys to which a write of 0 may have taken effect.
        self._latest: dict[int, int] = {}
        self._have_zero: set[int] = set()
        self._events: list[dict[str, Any]] = []
        # The positions of events. By client and msg_id: where a request began.
        self._waiting: dict[tuple[str, Any], int] = {}
        self._left_out: set[int] = set()
        # By key and value: the first answer that showed it, and where the first cas after that began and failed.
        self._seen: dict[tuple[int, Any], int] = {}
        self._failed: dict[tuple[int, Any], tuple[int, int]] = {}
        # By key and value: the error code with which its write or cas was rejected.
        self.rejected: dict[tuple[Any, Any], int] = {}

    def ask(self, f: str, key: int, now: float) -> tuple[str, dict[str, Any]]:
        """Begin an operation; return its client and its request. No value is written twice to a key."""
        client = self._idle.pop() if self._idle else f"c{next(self._names)}"
        self._last_ids[client] += 1
        body = {"type": f, "msg_id": self._last_ids[client], "key": key}
        value: Any = None
        if f == WRITE:  # each key starts with 0, which careless programs take for "absent"
            value = body["value"] = next(self._values) if key in self._have_zero else 0
            self._have_zero.add(key)
        elif f == CAS:
            value = body["from"], body["to"] = self._latest.get(key, 0), next(self._values)
        self._waiting[client, body["msg_id"]] = len(self._events)
        self._events.append({"process": client, "type": "invoke", "f": f, "key": key, "value": value, "time": now})
        return client, body

    def is_client(self, name: str) -> bool:
        """Return whether this is the name of a client, in this run or in one whose data a program has kept."""
        return re.fullmatch(r"c(0|\d{4,8})", name) is not None

    def has_asked(self, client: str, msg_id: int) -> bool:
        """Return whether a client has ever sent this msg_id."""
        return 1 <= msg_id <= self._last_ids[client]

    def request_of(self, client: str, msg_id: int) -> str:
        """Return the type of a request that waits for its answer; nothing if there is none."""
        return self._events[self._waiting[client, msg_id]]["f"] if (client, msg_id) in self._waiting else ""

    def answer(self, client: str, body: dict[str, Any], now: float) -> bool:
        """Note an answer; return whether it is the first for its request, and says that the request was executed."""
        begun = self._waiting.pop((client, body.get("in_reply_to")), None)
        if begun is None:
            return False
        f, code = self._events[begun]["f"], body.get("code") if body.get("type") == "error" else None
        is_executed = body.get("type") == f"{f}_ok" or (f, code) == (READ, NO_SUCH_KEY)
        if is_executed:
            self._note_result(begun, None if code else body.get("value"), now)
        elif code in DEFINITE:
            self._note_rejection(begun, int(body["code"]), now)
        if is_executed or code in DEFINITE:
            self._idle.append(client)
        return is_executed

    def _note_result(self, begun: int, read: Any, now: float) -> None:
        asked = self._events[begun]
        f, key, value = asked["f"], asked["key"], asked["value"]
        if f == READ:
            value = read
            if not isinstance(value, (int, str, type(None))):  # a history has no lists, objects or NaN
                value = int(value) if isinstance(value, float) and value.is_integer() else json.dumps(value)
        self._events.append({**asked, "type": "ok", "value": value, "time": now})
        found, left = value if f == CAS else (value if f == READ else None, value)
        if type(left) is int:
            self._latest[key] = left
            self._seen.setdefault((key, left), len(self._events) - 1)
        failed = self._failed.get((key, found))
        if failed is not None and failed[1] < begun:
            self._left_out -= set(failed)

    def _note_rejection(self, begun: int, code: int, now: float) -> None:
        asked = self._events[begun]
        f, key, value = asked["f"], asked["key"], asked["value"]
        self._left_out.add(begun)
        if (f, value) == (WRITE, 0):
            self._have_zero.discard(key)
        elif f != READ:
            self.rejected[key, value if f == WRITE else value[1]] = code
        if f == CAS and code in (NO_SUCH_KEY, OTHER_VALUE) and self._seen.get((key, value[0]), begun) < begun:
            self._failed.setdefault((key, value[0]), (begun, len(self._events)))
            self._left_out.add(len(self._events))
            self._events.append({**asked, "type": "fail", "time": now})

    def history(self) -> History:
        """Return the history so far, without the requests that were rejected.

        A cas that failed is in it only if the key had the expected value both before and afterwards, which proves the
        answer wrong. The others would make the check slow, and can explain nothing, since they have changed nothing.
        """
        kept = (event for position, event in enumerate(self._events) if position not in self._left_out)
        return History.from_events(enumerate(kept, 1))
