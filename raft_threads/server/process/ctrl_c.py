"""Lets a program go on after Ctrl-C, even if it comes at one of two moments at which Python loses track of a lock.

In Python 3.14, KeyboardInterrupt may come after `with lock:` has taken the lock, but before the block has begun. The
lock is then never released. In all versions, it may come just after `Condition.wait` has released the lock. The `with`
around it then raises "cannot release un-acquired lock" instead.

Python may also overlook a signal: if one comes just as the main thread begins to wait, its handler runs only after the
wait. So that thread must not wait without a timeout.
"""

import threading
import time
from collections.abc import Callable
from functools import wraps
from typing import Any

from raft_threads.server.node import Node
from raft_threads.server.process.forks import LockOfAnotherProcess
from raft_threads.server.system.platforms import CHECK_SIGNALS_EVERY


def is_held(condition: threading.Condition) -> bool:
    """Return whether this thread holds the lock of `condition`. Only then may it notify, even if it wakes no thread."""
    try:
        condition.notify(0)
    except RuntimeError:
        return False
    return True


def _repairing(name: str) -> Callable[..., Any]:
    """Return the method `name` of Node, with the repair after it."""

    @wraps(getattr(Node, name))
    def method(node: Node, *arguments: Any, **named: Any) -> Any:
        was_held = is_held(node.monitor.stopping_began)
        try:
            return getattr(Node, name)(node, *arguments, **named)
        except BaseException as error:
            if not was_held and is_held(node.monitor.stopping_began):
                node.monitor.lock.release()
            if isinstance(error, RuntimeError) and "un-acquired lock" in str(error) and error.__context__:
                raise error.__context__ from None
            raise

    return method


class InterruptibleNode(Node):
    """The node of a RaftServer, with the repair in the methods that a program calls again and again, or waits in."""

    submit = _repairing("submit")
    result_of = _repairing("result_of")
    propose_many = _repairing("propose_many")
    read = _repairing("read")
    status = _repairing("status")
    change_members = _repairing("change_members")
    transfer_leadership = _repairing("transfer_leadership")
    take_snapshot = _repairing("take_snapshot")
    _wait_with_the_lock = _repairing("wait_until_stopping")

    def wait_until_stopping(self) -> Exception | None:
        """Do what Node.wait_until_stopping does, and miss no signal meanwhile."""
        monitor = self.monitor
        if threading.current_thread() is threading.main_thread() and not is_held(monitor.stopping_began):
            # Not a timed wait on the condition: that takes the lock again and again, and a signal handler that came
            # then could not wait for `stop`.
            while not monitor.stopping and not isinstance(monitor.lock, LockOfAnotherProcess):
                time.sleep(CHECK_SIGNALS_EVERY)
        failure: Exception | None = self._wait_with_the_lock()
        return failure
