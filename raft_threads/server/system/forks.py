"""Keeps a forked child from sharing sockets, files and sessions with its parent.

After `os.fork`, which many web servers call, the child has copies of all objects and open descriptors, but only the
thread that forked. Locks that other threads held stay locked forever.
"""

import os
import weakref
from collections.abc import Iterable
from typing import Protocol

from raft_threads.server.system.platforms import in_each_child


class OfOneProcess(Protocol):
    """Something that a forked child must not share."""

    def leave_to_parent(self) -> None:
        """Give up this process's copy. It must not take any lock."""


# By `id`, because a user's subclass need not be hashable, and two objects of it may be equal.
_watched: weakref.WeakValueDictionary[int, OfOneProcess] = weakref.WeakValueDictionary()


def keep_from_children(thing: OfOneProcess) -> None:
    """Call `thing.leave_to_parent` in each child that is forked while `thing` exists."""
    _watched[id(thing)] = thing


def let_go(descriptors: Iterable[int]) -> None:
    """Close this process's copies of `descriptors`, without any effect on other processes.

    Objects still hold these numbers, and may close them later. So each number now means the null device: a free number
    could be given to one of the user's files in the meantime.
    """
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in descriptors:
        if descriptor >= 0 and descriptor != null:
            os.dup2(null, descriptor, inheritable=False)
    os.close(null)


class Ticket:
    """A right that only one process gets, even if several have a copy of this object: the only byte in a pipe."""

    def __init__(self) -> None:
        """Raises OSError if no descriptor is free."""
        reading, writing = os.pipe()
        os.write(writing, b"!")
        os.close(writing)
        self._pipe = open(reading, "rb", buffering=0)

    def take(self) -> bool:
        """Return whether this process is the first to ask. Ask only once."""
        with self._pipe:
            return bool(self._pipe.read(1))

    def close(self) -> None:
        """Leave the right to other processes."""
        self._pipe.close()


def _in_child() -> None:
    for thing in list(_watched.values()):
        thing.leave_to_parent()


in_each_child(_in_child)
