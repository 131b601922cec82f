"""The clients of Maelstrom's workload lin-kv: what they ask, and what the answers mean for their history (§8)."""

from __future__ import annotations

import json
import random
from itertools import count
from typing import Any

from raft_threads.learn.checks.histories import CAS, READ, WRITE, History

NO_SUCH_KEY = 20
# The error codes that promise that a request has changed nothing. After any other, it may still take effect.
DEFINITE = (1, 10, 11, 12, 14, 20, 21, 22, 30)


class Clients:
    """A client has one request at a time, and waits for its answer until the run ends."""

    def __init__(self) -> None:
        # New keys and msg_ids in each run: a program may still have the data of the run before.
        self.keys = [1000 * random.randrange(1, 10_000)]
        self._numbers = count(self.keys[0])
        self._names, self._values, self._written = count(1), count(1), 0
        self._idle: list[str] = []
        # By client and msg_id: the event with which the request began.
        self._waiting: dict[tuple[str, str], dict[str, Any]] = {}
        self._events: list[dict[str, Any]] = []

    def ask(self, f: str, key: int, now: float) -> tuple[str, dict[str, Any]]:
        """Begin an operation; return its client and its request. No value is written twice."""
        client = self._idle.pop() if self._idle else f"c{next(self._names)}"
        body = {"type": f, "msg_id": next(self._numbers), "key": key}
        value: Any = None
        if f == WRITE:
            value = body["value"] = next(self._values)
        elif f == CAS:
            value = body["from"], body["to"] = self._written, next(self._values)
        self._events.append({"process": client, "type": "invoke", "f": f, "key": key, "value": value, "time": now})
        self._waiting[client, str(body["msg_id"])] = self._events[-1]
        return client, body

    def answer(self, client: str, body: dict[str, Any], now: float) -> bool:
        """Note an answer; return whether it is the first for its request, and says that the request was executed."""
        asked = self._waiting.pop((client, str(body.get("in_reply_to"))), None)
        if asked is None:
            return False
        f, code = asked["f"], body.get("code") if body.get("type") == "error" else None
        is_executed = body.get("type") == f"{f}_ok" or (f, code) == (READ, NO_SUCH_KEY)
        if is_executed:
            value: Any = asked["value"] if f != READ else None if code else body.get("value")
            if f != READ:
                self._written = value if f == WRITE else value[1]
            elif not isinstance(value, (int, str, type(None))):  # a history has no lists, objects or NaN
                value = int(value) if isinstance(value, float) and value.is_integer() else json.dumps(value)
            self._events.append({**asked, "type": "ok", "value": value, "time": now})
        elif code in DEFINITE:
            asked.clear()
        if is_executed or code in DEFINITE:
            self._idle.append(client)
        return is_executed

    def history(self) -> History:
        """Return the history so far, without the requests that were refused."""
        return History.from_events(enumerate(filter(None, self._events), 1))
