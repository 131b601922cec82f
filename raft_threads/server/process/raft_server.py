"""A complete server: a node with sockets, files and a state machine (§2, Fig. 1)."""

from __future__ import annotations

import os
import sys
import threading
import traceback
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from functools import partial
from operator import attrgetter
from types import FrameType
from typing import Any, Callable, NoReturn, Optional, TypeVar

from raft_threads.configuration import Configuration, Member
from raft_threads.server.events.events import Observer
from raft_threads.server.monitor import Monitor
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.call_arguments import check_key, checked_servers
from raft_threads.server.network.keys import ClusterKey
from raft_threads.server.network.probe import AddressProbe
from raft_threads.server.network.rpc_server import RpcServer
from raft_threads.server.network.tcp_transport import TcpTransport
from raft_threads.server.network.transport import Transport
from raft_threads.server.network.wire import Message
from raft_threads.server.node import Node
from raft_threads.server.options import SERVER_OPTIONS, Options
from raft_threads.server.process.client_service import ClientService
from raft_threads.server.process.ctrl_c import InterruptibleNode, is_held
from raft_threads.server.process.directory_thread import DirectoryThread
from raft_threads.server.safeguards.checked_machine import warn_if_used_before
from raft_threads.server.storage.durable_files import sync_file
from raft_threads.server.storage.file_storage import AnyPath, FileStorage
from raft_threads.server.storage.interface import StorageError
from raft_threads.server.system.forks import Ticket, keep_from_children, let_go
from raft_threads.server.system.platforms import CAN_FORK, LONGEST_WAIT
from raft_threads.server.system.runtime import Runtime
from raft_threads.state_machine import KeyValueStore, StateMachine
from raft_threads.timing import Timing

_Server = TypeVar("_Server", bound="RaftServer")
# After how many seconds `stop` checks whether the server is in turn waiting for its caller.
_DEADLOCK_CHECK_AFTER = 1.0


class RaftServer:
    """One server of a cluster that replicates a state machine, such as yours: docs/your-own.md has an example.

    `addresses` has the servers that the cluster begins with. With `join`, this server waits to be added to a cluster
    (§6), and `addresses` needs to have only its own. Once the log or a snapshot has a configuration, that decides which
    servers there are, and `addresses` only says where.

    The server listens at `listen`, or else at its own address among `addresses`. `listens_at` has the result.

    `with` starts the server, and stops it at the end of the block. It runs only in the process that starts it: in a
    forked child, `stop` does nothing, and the methods of `node` raise RuntimeError.

    `wrap_transport` may return another transport around ours. The demo cuts connections with it.
    """

    def __init__(
        self,
        server: str,
        addresses: Mapping[str, Address],
        data_dir: AnyPath,
        state_machine: StateMachine,
        *,
        cluster: str = "raft",
        key: Optional[ClusterKey] = None,
        timing: Timing = Timing(),
        options: Options = SERVER_OPTIONS,
        join: bool = False,
        listen: Optional[Address] = None,
        runtime: Runtime = Runtime(),
        observers: Sequence[Observer] = (),
        sync: Callable[[int], None] = sync_file,
        wrap_transport: Callable[[Transport], Transport] = lambda transport: transport,
    ) -> None:
        """Open the directory and the port. Raises StorageError or CannotListen, with nothing left open.

        `state_machine` must be new. The server restores it from its snapshot and its log.
        """
        self.id = server
        addresses = checked_servers("addresses", addresses)
        if listen is None and server not in addresses:
            raise ValueError(f"server {server} is not among the servers of the cluster: {', '.join(addresses)}")
        check_key(key)
        self._state_machine = state_machine
        self._runs_elsewhere = self._has_stopped = False
        self._started_in: Optional[int] = None  # the process
        # Held during `start` and `stop`. Nothing waits on it: it is a Condition only for `is_held`.
        self._starting_or_stopping = threading.Condition()
        with ExitStack() as opened:
            storage = FileStorage(data_dir, cluster, server, sync)
            opened.callback(storage.close)
            # Unlike a lambda, this gives a debugger nothing to step into.
            identity = partial(attrgetter("node.monitor.identity"), self)
            transport = TcpTransport(
                server, cluster, addresses, self._answer_client, identity, key, listen, self._thread_failed
            )
            opened.callback(transport.close)
            self.listens_at = transport.listens_at
            self._port_has_thread = transport.has_thread
            wrapped = wrap_transport(transport)
            # We can't know how another transport finds its peers, so we try new addresses only for our own.
            probe = AddressProbe(cluster, addresses, identity, key).accepts if wrapped is transport else None
            self.node: Node = InterruptibleNode(
                server,
                Configuration() if join else configuration_at(addresses),
                transport=wrapped,
                storage=storage,
                state_machine=state_machine,
                timing=timing,
                options=options,
                runtime=runtime,
                observers=observers,
                probe=probe,
            )
            self._directory_thread = DirectoryThread(self.node.monitor, self.node.disk, storage)
            self._clients = ClientService(self.node, addresses, transport.peers)
            self._descriptors: Callable[[], list[int]] = lambda: [*transport.descriptors(), *storage.descriptors()]
            try:
                self._right_to_start = Ticket()
            except OSError as error:
                raise StorageError(f"{error.strerror}: raise the limit of open files (ulimit -n)") from error
            opened.pop_all()  # all is well: nothing is closed before the server stops

    def __enter__(self: _Server) -> _Server:
        if not self.node.has_started or self.node.monitor.stopping:
            self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def start(self) -> None:
        """Start serving. Raises RuntimeError, and changes nothing, if the server was started or stopped before."""
        with self._starting_or_stopping:
            with self.node.monitor.lock:
                self.node.check_that_it_is_new()
            if not self._right_to_start.take():
                self.leave_to_parent()
                raise RuntimeError(f"another process has started server {self.id}; make each server in only one")
            self._started_in = os.getpid()
            keep_from_children(self)
            warn_if_used_before(self.id, self._state_machine)
            try:
                self.node.start()
                with self.node.monitor.lock:
                    self.node.monitor.start_thread(self._directory_thread)
            except BaseException:  # such as Ctrl-C; `with` would not stop the threads that run already
                self.node.stop()
                raise

    def stop(self, wait: bool = True) -> None:
        """Stop serving, and release the port and the directory; see Node.stop. It may be called again.

        Another thread does most of that, and finishes even if Ctrl-C interrupts this call. This call waits for it,
        unless the server may in turn be waiting for the caller: docs/your-own.md lists those cases. A signal handler
        should not `wait` if the code that it interrupts may hold a lock that the state machine needs.
        """
        if self._started_in not in (None, os.getpid()):  # programs that fork in C don't tell Python
            self.leave_to_parent()
        # While Python ends, as in a late `__del__`, no other thread runs any more. The system releases everything.
        if self._runs_elsewhere or self._has_stopped or sys.is_finalizing():
            return
        monitor = self.node.monitor
        is_inside = is_held(monitor.stopping_began) or is_held(self._starting_or_stopping)
        caller = threading.current_thread()
        is_ours = caller in monitor.threads or self._port_has_thread(caller)
        may_wait = wait and not is_inside and not is_ours
        try:
            if may_wait and self.node.has_started:
                self._begin_stopping()
        finally:
            self._stop_in_another_thread(may_wait)

    def _begin_stopping(self) -> None:
        """Tell the observers in this thread. If it is in the middle of logging, no other thread could log for them."""
        monitor = self.node.monitor
        try:
            if monitor.lock.acquire(timeout=_DEADLOCK_CHECK_AFTER):
                monitor.begin_stopping(None)
        finally:
            if is_held(monitor.stopping_began):  # Ctrl-C may come before `acquire` returns
                monitor.lock.release()

    def _stop_in_another_thread(self, may_wait: bool) -> None:
        # Not `join`: up to Python 3.12, Ctrl-C during a join marks the thread as ended, although it still runs.
        has_ended = threading.Event()
        errors: list[Exception] = []

        def stop_and_tell() -> None:
            try:
                self._stop_and_wait()
            except Exception as error:
                errors.append(error)
                if not may_wait:
                    raise
            finally:
                has_ended.set()

        try:
            threading.Thread(target=stop_and_tell, name=f"{self.id}/stop").start()
        except RuntimeError:  # the system has no thread left, or Python is ending
            self._stop_without_a_thread(may_wait)
            return
        while may_wait and not has_ended.wait(LONGEST_WAIT or _DEADLOCK_CHECK_AFTER):
            may_wait = not _may_be_waited_for()
        if may_wait and errors:
            raise errors[0]

    def _stop_without_a_thread(self, may_wait: bool) -> None:
        if may_wait:
            self._stop_and_wait()
            return
        with self.node.monitor.lock:
            self.node.monitor.begin_stopping(None)

    def _stop_and_wait(self) -> None:
        with self._starting_or_stopping:
            self._right_to_start.close()
            if CAN_FORK and not self.node.has_started and not self.node.monitor.stopping:
                let_go(self._descriptors())  # a forked process may run this server, and needs the directory locked
            self.node.stop()
            self._has_stopped = True

    def leave_to_parent(self) -> None:
        """Give up a forked copy of a server that another process runs.

        Otherwise it would keep port and directory from a restarted server, and its `stop` would end real connections.
        """
        if not self._runs_elsewhere:  # after a second fork, these numbers may mean other files
            let_go(self._descriptors())
        self._runs_elsewhere = True
        self._starting_or_stopping = threading.Condition()  # a thread of the parent may have held it
        self.node.monitor.lock = LockOfAnotherProcess(self.id)
        for proposal in self.node.monitor.waiting.proposals.take_range():  # a wait would need the parent's lock
            with suppress(RuntimeError):  # nor can we notify without it, but no thread waits here
                proposal.fail(_in_another_process(self.id))

    def _answer_client(self, request: Message) -> Message:
        return self._clients.handle(request)

    def _thread_failed(self, error: BaseException) -> None:
        with self.node.monitor.lock:
            self.node.monitor.thread_failed(error)


def _in_another_process(server: str) -> RuntimeError:
    return RuntimeError(f"server {server} runs in another process; after a fork, reach it with a Client")


def _modules_in(innermost: FrameType) -> set[str]:
    """Return the modules that a thread is in the middle of."""
    return {frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_stack(innermost)}


def _is_a_server_in_stop(innermost: FrameType) -> bool:
    """Return whether a thread belongs to a server, and is in the middle of `stop`."""
    is_in_stop = any(frame.f_code is RaftServer.stop.__code__ for frame, _ in traceback.walk_stack(innermost))
    return is_in_stop and not _modules_in(innermost).isdisjoint({Monitor.__module__, RpcServer.__module__})


def _may_be_waited_for() -> bool:
    """Return whether a server's threads may be waiting for this one.

    They may if it is in the middle of logging while another thread is, too, or if the threads of two servers are both
    in `stop`.
    """
    ours = sys._getframe()
    others = [frame for thread, frame in sys._current_frames().items() if thread != threading.get_ident()]
    both_log = "logging" in _modules_in(ours) and any("logging" in _modules_in(frame) for frame in others)
    both_stop = _is_a_server_in_stop(ours) and any(map(_is_a_server_in_stop, others))
    return both_log or both_stop


class LockOfAnotherProcess:
    """The lock of a node's forked copy. Each method of a node takes the lock first, so each one raises RuntimeError."""

    def __init__(self, server: str) -> None:
        self._server = server

    def __enter__(self) -> NoReturn:
        raise _in_another_process(self._server)

    def __exit__(self, *exception: object) -> None:
        """Do nothing: it is never taken."""


class KeyValueServer(RaftServer):
    """A server of the replicated key-value store, as `serve` and the demo run it."""

    def __init__(self, server: str, addresses: Mapping[str, Address], data_dir: AnyPath, **options: Any) -> None:
        """Open the directory and the port. `options` are those of RaftServer."""
        self.store = KeyValueStore()
        super().__init__(server, addresses, data_dir, self.store, **options)


def configuration_at(addresses: Mapping[str, Address]) -> Configuration:
    """Return the configuration of the servers at `addresses` (§6)."""
    return Configuration(tuple(Member(server, str(address)) for server, address in addresses.items()))
