"""Our own `Node` in Maelstrom's protocol (workload lin-kv), so that it is judged like any other Raft.

python3 run_demo.py check-raft --kill python3 -m raft_threads.learn.clusters.maelstrom
"""

import json
import os
import sys
import time
from collections.abc import Mapping
from contextlib import nullcontext
from itertools import count
from pathlib import Path
from queue import Empty, SimpleQueue
from tempfile import TemporaryDirectory
from threading import Thread
from typing import Any

from raft_threads.messages import Reply, Request
from raft_threads.server.events.events import Event, EventKinds
from raft_threads.server.events.trace_values import read_value, writer_of
from raft_threads.server.network.client_messages import NoResult, OutcomeUnknown
from raft_threads.server.network.transport import HandleRequest, PeerDidNotAnswer
from raft_threads.server.node import Node
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.state_machine import KeyValueStore, cas_command, decode_result, get_command, put_command
from raft_threads.timing import Timing

# Maelstrom's error codes.
TIMEOUT, UNAVAILABLE, NO_SUCH_KEY, OTHER_VALUE = 0, 11, 20, 22
# Each message passes through another program, which a busy machine may keep waiting (§5.6).
TIMING = Timing(0.5, 1.0, 0.15)


class Server:
    """The transport and the observer of a node. RPCs look as they do in a trace."""

    kinds: EventKinds | None = None

    def __init__(self, name: str, names: list[str], folder: Path) -> None:
        self._ids = count(time.time_ns() // 1000)  # a late reply must not fit a request after a restart
        self._waiting: dict[int, SimpleQueue[Reply]] = {}
        self._states: list[dict[str, Any]] = []
        storage, store = FileStorage(folder, "maelstrom", name), KeyValueStore()
        self.node = Node(
            name, names, transport=self, storage=storage, state_machine=store, observers=[self], timing=TIMING
        )

    def observe(self, event: Event) -> None:
        """Note the state of Fig. 2 if it has changed."""
        state, log = self.node.state, self.node.state.log
        line = {"server": state.id, "term": state.current_term, "role": state.role.value, "voted_for": state.voted_for}
        line.update(commit_index=state.commit_index, last_applied=state.last_applied, match_index={**state.match_index})
        line.update(first_index=log.first_index, log=[entry.term for entry in log.all_entries()])
        if line not in self._states[-1:]:
            self._states.append(line)

    def send(self, to: str, body: dict[str, Any]) -> None:
        """Save the state, print the steps that led to it, and then send a message."""
        with self.node.monitor.lock:
            while not self.node.state.is_saved():
                self.node.disk.save()
            print("".join(f"{json.dumps(line)}\n" for line in self._states), end="", file=sys.stderr, flush=True)
            self._states.clear()
            print(json.dumps({"src": self.node.state.id, "dest": to, "body": body}), flush=True)

    def start(self, handle_request: HandleRequest) -> None:
        """Begin to deliver requests."""
        self._handle = handle_request

    def call(self, peer: str, request: Request, timeout: float) -> Reply:
        """Send a request, and return its reply. Raises PeerDidNotAnswer."""
        number = next(self._ids)
        self._waiting[number] = SimpleQueue()
        self.send(peer, {**json.loads(writer_of(Request)(request)), "msg_id": number})
        try:
            return self._waiting[number].get(timeout=timeout)
        except Empty:
            raise PeerDidNotAnswer(f"no answer within {timeout:g} s") from None
        finally:
            del self._waiting[number]

    def use_addresses(self, addresses: Mapping[str, str]) -> None:
        """Do nothing: names are enough here."""

    def close(self) -> None:
        """Do nothing: the process ends with its input."""

    def receive(self, sender: str, body: dict[str, Any]) -> None:
        """Pass a reply to the thread that waits for it, or answer a request."""
        if "in_reply_to" in body:
            self._waiting.get(body.pop("in_reply_to"), SimpleQueue()).put(read_value(Reply, body))
            return
        number = body.pop("msg_id")
        try:
            if "key" in body:
                answer = self._execute(body)
            else:
                answer = json.loads(writer_of(Reply)(self._handle(sender, read_value(Request, body))))
        except NoResult as error:
            answer = {"type": "error", "code": TIMEOUT if isinstance(error, OutcomeUnknown) else UNAVAILABLE}
        self.send(sender, {**answer, "in_reply_to": number})

    def _execute(self, body: dict[str, Any]) -> dict[str, Any]:
        key, value, old, new = (json.dumps(body.get(name)) for name in ("key", "value", "from", "to"))
        if body["type"] == "read":
            found = decode_result(self.node.read(get_command(key), timeout=2))["value"]
            return {"type": "read_ok", "value": json.loads(found)} if found else {"type": "error", "code": NO_SUCH_KEY}
        command = put_command(key, value) if body["type"] == "write" else cas_command(key, old, new)
        result = decode_result(self.node.propose(command, timeout=2))
        if result.get("swapped", True):
            return {"type": f"{body['type']}_ok"}
        return {"type": "error", "code": OTHER_VALUE if result["value"] else NO_SUCH_KEY}


def main() -> None:
    """Serve until standard input ends. Each message gets a thread."""
    init = json.loads(input())
    with nullcontext(os.environ["RAFT_FOLDER"]) if "RAFT_FOLDER" in os.environ else TemporaryDirectory() as folder:
        server = Server(init["body"]["node_id"], init["body"]["node_ids"], Path(folder))
        server.node.start()
        server.send(init["src"], {"type": "init_ok", "in_reply_to": init["body"]["msg_id"]})
        for message in map(json.loads, sys.stdin):
            Thread(target=server.receive, args=(message["src"], message["body"]), daemon=True).start()
        server.node.stop()


if __name__ == "__main__":
    main()
