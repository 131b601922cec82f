"""What a program of docs/your-own.md has: its state machine, and real servers around it."""

import functools
import threading
from contextlib import contextmanager

from raw_sockets import PATIENCE, free_addresses

from raft_threads import Client, RaftServer, Timing

# A single server needs no heartbeats, so it can elect itself at once on any machine.
ALONE = Timing(0.002, 0.004, 0.001)


class Counter:
    total = 0

    def apply(self, command):
        self.total += 1
        return str(self.total).encode()

    def query(self, query):
        return str(self.total).encode()

    def capture(self):
        return [str(self.total).encode()]

    def restore(self, records):
        self.total = int(records[0])


def counter_with(**methods):
    """Return a Counter that has other `methods`."""
    return type("Mine", (Counter,), methods)()


def logged(method):
    """Decorate `method`, as a logger or a timer would."""

    @functools.wraps(method)
    def wrapper(*arguments, **named):
        return method(*arguments, **named)

    return wrapper


def new_server(directory, machine=None, cluster=None, **options):
    """Return the only server of a cluster. Its attribute `cluster` has its address."""
    cluster = cluster or free_addresses("n1")
    server = RaftServer("n1", cluster, directory, machine or Counter(), timing=ALONE, **options)
    server.cluster = cluster
    return server


@contextmanager
def serving(directory, machine=None, cluster=None, **options):
    """Run the only server of a cluster; yield it and a client."""
    server = new_server(directory, machine, cluster, **options)
    server.start()
    try:
        with Client(server.cluster, timeout=PATIENCE) as client:
            yield server, client
    finally:
        server.stop()


def failure_of(node):
    """Wait until `node` stops by itself; return why."""
    waiting = threading.Thread(target=node.wait_until_stopping, daemon=True)
    waiting.start()
    waiting.join(PATIENCE)
    assert node.failure is not None, "the server is still running"
    return node.failure
