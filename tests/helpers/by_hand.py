"""Real nodes whose threads never start. The test is the scheduler: it gives each thread its turn.

Everything runs in the test's own thread, and an RPC is a call of the other node's handler. So "step into" works in
every debugger, and the call stack shows a whole RPC: the test, n1's thread, the network, n2's handler, the rule.
"""

import sys
import threading
from functools import partial
from itertools import repeat
from traceback import walk_stack
from types import SimpleNamespace

from doubles import MemoryStorage

from raft_threads.learn.diagrams.log_drawing import LEGEND, draw_rows
from raft_threads.learn.rules.servers_on_the_stack import facts_of, row_of
from raft_threads.learn.simulation.reports import question_of
from raft_threads.server.monitor import NEVER
from raft_threads.server.network.transport import PeerDidNotAnswer
from raft_threads.server.node import Node
from raft_threads.server.storage.interface import SavedState
from raft_threads.server.system.runtime import Runtime
from raft_threads.state_machine import KeyValueStore

# pytest leaves this module out of its tracebacks, and pdb's `s` passes through it.
__tracebackhide__ = True


class NothingToDo(AssertionError):
    """The test has given a turn to a thread that would still be asleep."""


class ByHand:
    """Servers with a clock that only the test moves. The election timeouts of three are 150, 200 and 250 ms."""

    def turn(self, thread):
        """Let `thread`, such as "n1/peer-n2", run once through the loop of `Worker.main`."""
        worker, monitor = self._threads[thread]
        with monitor.lock:
            if worker.due_at() > self.now:
                raise NothingToDo(self._what_it_waits_for(thread))
            worker.work()
            monitor.react()

    def __init__(self, servers=("n1", "n2", "n3")):
        self.servers = list(servers)
        self.now = 0.0
        # The servers that are partitioned off.
        self.disconnected = set()
        # If a test sets it, it is called once while a reply is on its way. The sender's lock is free then.
        self.before_next_reply = None
        self.handlers = {}
        self._nodes = {}
        self._threads = {}
        self._disks = {server: Disk() for server in servers}
        for server in servers:
            self.restart(server)

    def node(self, server):
        return self._nodes[server]

    def state(self, server):
        return self.node(server).state

    def log_of(self, server):
        return self.state(server).log.all_entries()

    def terms_of(self, server):
        """Return the terms in a server's log, as Fig. 6 and 7 write them."""
        return [entry.term for entry in self.log_of(server)]

    def wait_for_timeout_of(self, *servers):
        """Let time pass until the election timeouts of `servers` have elapsed. Other threads are slower to notice."""
        self.now = max(self.now, *(self.node(server).election.deadline for server in servers))

    def restart(self, server):
        """Replace a server by one that has only what its disk holds, as after a crash (§5.5)."""
        threads = SimpleNamespace(Thread=NeverStarted, RLock=threading.RLock, Condition=threading.Condition)
        # Unlike lambdas, this clock and these "random" numbers give a debugger nothing to step into.
        clock = SimpleNamespace(monotonic=partial(getattr, self, "now"))
        dice = SimpleNamespace(random=repeat(self.servers.index(server) / len(self.servers)).__next__)
        node = self._nodes[server] = Node(
            server,
            self.servers,
            transport=Port(self, server),
            storage=self._disks[server],
            state_machine=KeyValueStore(),
            runtime=Runtime(threads, clock, dice),
        )
        node.start()
        with node.monitor.lock:
            node.disk.save()  # a new disk first gets the cluster's members, which has nothing to do with §5
        for worker in node.monitor.workers:
            self._threads[worker.thread_name] = worker, node.monitor

    def show(self):
        """Print all logs, the rest of Fig. 2's state, and the threads that have work."""
        states = [self.state(server) for server in self.servers]
        print(*draw_rows([row_of(state) for state in states]), LEGEND, "", *map(facts_of, states), "", sep="\n")
        ready = [name for name, (worker, _) in self._threads.items() if worker.due_at() <= self.now]
        print(f"At {self.now:.3f} s, these threads have work: {', '.join(ready) or 'none'}")

    @property
    def thread(self):
        """For pdb's prompt: the thread that would be running now."""
        name = "main"
        for frame, _ in reversed(list(walk_stack(sys._getframe()))):
            if frame.f_code is ByHand.turn.__code__:
                name = frame.f_locals["thread"]
            elif frame.f_code is Port.call.__code__ and "reply" not in frame.f_locals:
                name = f"{frame.f_locals['peer']}/rpc-from-{name.partition('/')[0]}"
        return name

    def _what_it_waits_for(self, thread):
        worker, _ = self._threads[thread]
        when = "" if worker.due_at() == NEVER else f". That is in {(worker.due_at() - self.now) * 1000:.0f} ms"
        return f"{thread} waits until {question_of(worker)}{when}"


class Port:
    """One server's end of the network."""

    def call(self, peer, request, timeout):
        if self._cluster.disconnected & {self._server, peer}:
            raise PeerDidNotAnswer("the network is partitioned")
        reply = self._cluster.handlers[peer](self._server, request)
        if self._cluster.before_next_reply:
            meanwhile, self._cluster.before_next_reply = self._cluster.before_next_reply, None
            meanwhile()
        return reply

    def __init__(self, cluster, server):
        self._cluster = cluster
        self._server = server

    def start(self, handle_request):
        self._cluster.handlers[self._server] = handle_request

    def use_addresses(self, addresses):
        """Do nothing: servers are found by their ids."""


class Disk(MemoryStorage):
    """A disk in memory, which outlasts its server."""

    def save(self, unsaved):
        term, vote = unsaved.term_and_vote or (self.saved.current_term, self.saved.voted_for)
        kept = self.saved.entries[: unsaved.entries[0].index - 1] if unsaved.entries else self.saved.entries
        self.saved = SavedState(term, vote, [*kept, *unsaved.entries])


class NeverStarted:
    """Stands in for `threading.Thread`."""

    def __init__(self, **details):
        pass

    def start(self):
        pass

    def is_alive(self):
        return False
