"""A process of `first_server.py` that prints its state after each step, as docs/your-own-raft.md asks of any Raft.

`watched_first_server.py BUG PORTS NAME`: PORTS is a JSON object; BUG is one of `BUGS`, or "no bug". The server adds its
lines to the file NAME.jsonl before another server can learn of the step, so that `kill -9` loses none that matter.
"""

import json
import sys
import tempfile
import time
from typing import Any

from raft_threads import first_server, replication
from raft_threads.learn.checks.server_state import check_state
from raft_threads.learn.clusters import first_cluster
from raft_threads.log import LogEntry

# So many of a log's last entries are printed.
LAST_ENTRIES = 50


class WatchedServer(first_server.Server):
    """Prints its state with the lock held."""

    def read_file(self) -> None:
        super().read_file()
        self.lines = open(f"{self.state.id}.jsonl", "ab", buffering=0)
        self.show()

    def save(self) -> None:
        super().save()
        check_state(self.state)
        self.show()

    def put(self, command: str) -> bool:
        """Be a state machine that has applied everything up to this command when the client gets its answer."""
        with self.changed:
            committed = super().put(command)
            if committed:
                entries = self.state.log.all_entries()
                self.state.last_applied = max(each.index for each in entries if each.command == command.encode())
                self.show()
            return committed

    def show(self) -> None:
        """Print the State box of Fig. 2."""
        state = self.state
        first_index = max(1, state.log.last_index + 1 - LAST_ENTRIES)
        printed = {
            "server": state.id,
            "term": state.current_term,
            "role": state.role.value,
            "voted_for": state.voted_for,
            "commit_index": state.commit_index,
            "last_applied": state.last_applied,
            "first_index": first_index,
            "log": [[each.term, each.command.decode()] for each in state.log.all_entries()[first_index - 1 :]],
            "match_index": state.match_index,
            "time": time.monotonic(),
        }
        self.lines.write(json.dumps(printed).encode() + b"\n")


def write_nothing() -> None:
    """Write to a file that ends with the process."""
    read_file = first_server.Server.read_file

    def read_then_forget(server: first_server.Server) -> None:
        read_file(server)
        server.file = tempfile.TemporaryFile("ab+")

    setattr(first_server.Server, "read_file", read_then_forget)


def answer_one_entry_early() -> None:
    """Let `put` wait for the entry before the client's."""
    append = replication.append_command

    def append_and_understate(state: Any, command: bytes) -> LogEntry:
        entry = append(state, command)
        return LogEntry(entry.index - 1, entry.term)

    setattr(replication, "append_command", append_and_understate)


BUGS = {"writes nothing to disk": write_nothing, "answers one entry early": answer_one_entry_early}


if __name__ == "__main__":
    bug, ports, name = sys.argv[1:]
    first_server.PORTS.update(json.loads(ports))
    if bug in BUGS:
        BUGS[bug]()
    first_cluster.serve(WatchedServer, name, first_server.PORTS)
