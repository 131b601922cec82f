"""Replaces `threading` and `time` in a simulation: locks, conditions, threads, a clock.

They behave like those of the standard library, also where that is awkward: the first thread that arrives gets a
released lock, and a notification may reach a waiter whose timeout has just elapsed.
"""

import math
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any, Protocol

from raft_threads.learn.simulation.debuggers import a_debugger_is_evaluating, refuse_to_wait_at_a_prompt
from raft_threads.learn.simulation.scheduler import SECOND, Deadlock, Group, Scheduler, Task

# Kinds of steps, for the fingerprint.
ACQUIRE, RELEASE, WAIT, NOTIFY, START = range(1, 6)
# pytest leaves this module out of its tracebacks.
__tracebackhide__ = True


class Clock:
    """Stands in for `time`. Each server has its own clock, which may be ahead of true time, and fast or slow."""

    def __init__(self, scheduler: Scheduler, ahead_ns: int = 0, drift: int = 0) -> None:
        """`drift` is in parts per thousand: at 10 the clock runs 1 % fast."""
        self._scheduler = scheduler
        self._ahead_ns = ahead_ns
        self._rate = 1000 + drift

    @property
    def rate(self) -> float:
        """How many seconds this clock counts in one true second."""
        return self._rate / 1000

    def change_drift(self, drift: int) -> None:
        """Run at another rate from now on, without a jump."""
        now_ns = self._scheduler.now_ns
        self._ahead_ns += now_ns * self._rate // 1000 - now_ns * (1000 + drift) // 1000
        self._rate = 1000 + drift

    def monotonic(self) -> float:
        """Return this clock's time in seconds."""
        return (self._ahead_ns + self._scheduler.now_ns * self._rate // 1000) / SECOND

    def real_ns(self, seconds: float) -> int:
        """Return how many true nanoseconds pass while this clock counts `seconds`.

        Rounds up: otherwise `while now < deadline: wait(deadline - now)` might never end.
        """
        return max(0, math.ceil(math.ceil(seconds * SECOND) * 1000 / self._rate))

    def sleep(self, seconds: float) -> None:
        """Wait for `seconds` of this clock."""
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        self._scheduler.park(f"{seconds:g} s to go by", self.real_ns(seconds))


class Watcher(Protocol):
    """Gets a call when a lock is taken or released (`guard.py`)."""

    def lock_taken(self) -> None:
        """Note that a thread has taken the lock."""

    def lock_released(self) -> None:
        """Note that the thread that runs is about to release the lock."""


class Lock:
    """Stands in for `threading.Lock`."""

    def __init__(self, threading: SimulatedThreading, name: str) -> None:
        self.name = name
        self.owner: Task | None = None
        self.watcher: Watcher | None = None
        self._scheduler = threading.scheduler
        self._clock = threading.clock
        self._number = self._scheduler.number()
        self._waiters: deque[Task] = deque()

    def __repr__(self) -> str:
        return f"<{self.name}, {'free' if self.owner is None else 'held by ' + self.owner.name}>"

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        """Take the lock. Wait for it if it is held, at most `timeout` seconds. Return whether it was taken."""
        if a_debugger_is_evaluating():
            return self._look_through(blocking, timeout)
        scheduler = self._scheduler
        scheduler.point(ACQUIRE, self._number)
        me = scheduler.current
        if me.slow:
            scheduler.hesitate()
        if self.owner is not None and not blocking:
            return False
        return self.take(None if timeout < 0 else scheduler.now_ns + self._clock.real_ns(timeout))

    __enter__ = acquire

    def release(self) -> None:
        """Release the lock. Any thread may."""
        if a_debugger_is_evaluating():
            return  # it was not taken
        scheduler = self._scheduler
        if self.owner is None:
            if scheduler.current.doomed:
                return
            raise RuntimeError("release unlocked lock")
        self.drop()
        if not scheduler.current.doomed:
            scheduler.point(RELEASE, self._number)

    def __exit__(self, *exception: object) -> None:
        me = self._scheduler.current
        if not (me.doomed and self.owner is not me):
            self.release()

    def locked(self) -> bool:
        """Return whether a thread holds the lock."""
        return self.owner is not None

    def _look_through(self, blocking: bool, timeout: float) -> bool:
        """Let a person at a prompt see what the lock guards, without taking it: no other thread runs in the meantime.

        A call that waits at most some time waits for something to happen. It is refused.
        """
        if self.owner is not None and timeout >= 0:
            refuse_to_wait_at_a_prompt(self.name)
        return blocking or self.owner is None

    # Without a step at which other threads could interrupt, for `Condition.wait`

    def take(self, deadline_ns: int | None = None) -> bool:
        """Wait until the lock is free, and take it. Return False if the deadline passes first."""
        scheduler = self._scheduler
        me = scheduler.current
        while self.owner is not None:
            self._waiters.append(me)
            if deadline_ns is None:
                me.blocked_on = self
                self._check_for_circle(me)
                scheduler.park(self.name)
                me.blocked_on = None
            elif not scheduler.park(self.name, max(0, deadline_ns - scheduler.now_ns)):
                if me in self._waiters:
                    self._waiters.remove(me)
                return False
        self.owner = me
        if self.watcher is not None:
            self.watcher.lock_taken()
        return True

    def drop(self) -> None:
        """Release the lock, and wake the thread that has waited longest."""
        if self.watcher is not None:
            self.watcher.lock_released()
        self.owner = None
        while self._waiters:
            waiter = self._waiters.popleft()
            if waiter.parked:
                self._scheduler.unpark(waiter)
                return

    def _check_for_circle(self, me: Task) -> None:
        """End the simulation if threads wait for each other in a cycle."""
        circle = []
        waiter, lock = me, self
        while lock is not None and lock.owner is not None:
            circle.append(f"{waiter.name} waits for {lock.name}, held by {lock.owner.name}")
            if lock.owner is me:
                self._scheduler.fail(Deadlock(self._scheduler.describe("; ".join(circle))))
            waiter, lock = lock.owner, lock.owner.blocked_on


class Condition:
    """Stands in for `threading.Condition`."""

    def __init__(self, threading: SimulatedThreading, lock: Lock, name: str) -> None:
        self.name = name
        self._lock = lock
        self._scheduler = threading.scheduler
        self._clock = threading.clock
        self._number = self._scheduler.number()
        self._waiters: deque[Task] = deque()

    def __enter__(self) -> bool:
        return self._lock.acquire()

    def __exit__(self, *exception: object) -> None:
        self._lock.__exit__(*exception)

    def wait(self, timeout: float | None = None) -> bool:
        """Release the lock until a notification arrives, or `timeout` seconds pass. Return whether it arrived."""
        scheduler = self._scheduler
        refuse_to_wait_at_a_prompt(self.name)
        self._check_lock("wait")
        me = scheduler.current
        scheduler.point(WAIT, self._number)
        self._waiters.append(me)
        self._lock.drop()
        try:
            return scheduler.park(self.name, None if timeout is None else self._clock.real_ns(timeout))
        finally:
            if me in self._waiters:
                self._waiters.remove(me)
            if not me.doomed:
                self._lock.take()

    def notify(self, n: int = 1) -> None:
        """Wake up to `n` waiting threads."""
        self._check_lock("notify")
        self._scheduler.point(NOTIFY, self._number)
        for _ in range(min(n, len(self._waiters))):
            self._scheduler.unpark(self._waiters.popleft())

    def notify_all(self) -> None:
        """Wake all waiting threads."""
        self.notify(len(self._waiters))

    def _check_lock(self, what: str) -> None:
        me = self._scheduler.current
        if not (self._lock.owner is me or me.doomed or a_debugger_is_evaluating()):
            raise RuntimeError(f"cannot {what} on un-acquired lock")


class Thread:
    """Stands in for `threading.Thread`."""

    def __init__(self, threading: SimulatedThreading, target: Callable[..., Any], name: str, args: Any) -> None:
        self.name = name
        self._scheduler = threading.scheduler
        self._group = threading.group
        self._run = partial(target, *args)
        self._task: Task | None = None

    def start(self) -> None:
        """Start the thread. Once only."""
        if self._task is not None:
            raise RuntimeError("threads can only be started once")
        self._task = self._scheduler.spawn(self.name, self._run, self._group)
        self._scheduler.point(START, self._task.number)

    def join(self) -> None:
        """Wait until the thread ends."""
        scheduler = self._scheduler
        scheduler.check_caller()
        if self._task is None:
            raise RuntimeError("cannot join thread before it is started")
        if self._task is scheduler.current:
            raise RuntimeError("cannot join current thread")
        scheduler.join(self._task)

    def is_alive(self) -> bool:
        """Return whether the thread has started and not ended."""
        return self._task is not None and not self._task.done


class SimulatedThreading:
    """Stands in for the module `threading`, as far as `Runtime` promises it. Reports name its locks and conditions."""

    def __init__(self, scheduler: Scheduler, clock: Clock, owner: str, group: Group | None = None) -> None:
        self.scheduler = scheduler
        self.clock = clock
        self.group = group
        self._owner = owner
        self._made = 0

    def Lock(self) -> Lock:
        """Return a lock."""
        return Lock(self, self._name("lock"))

    def RLock(self) -> Any:
        """Return a lock, too: a thread that takes it twice is a mistake, and is reported as a deadlock."""
        return Lock(self, self._name("lock"))

    def Condition(self, lock: Any) -> Condition:
        """Return a condition with `lock`."""
        return Condition(self, lock, self._name("condition"))

    def Thread(self, target: Callable[..., Any], name: str | None = None, args: Any = ()) -> Thread:
        """Return a thread that is not started yet."""
        return Thread(self, target, name or self._name("thread"), args)

    def _name(self, kind: str) -> str:
        self._made += 1
        return f"{self._owner} {kind} {self._made}"
