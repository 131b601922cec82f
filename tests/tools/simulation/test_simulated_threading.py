"""What stands in for `threading` and `time` does what they do: the same small programs run on both, and tell the same.

No program's outcome depends on the schedule; so the simulated ones run with calm and with hostile schedules.
"""

import threading
import time
from collections.abc import Callable
from typing import Any

import pytest
from bare_simulation import simulation

from raft_threads.learn.simulation.policies import CALM, HOSTILE

Story = list[Any]
Program = Callable[[Any, Any], Story]
# Long enough for a real thread to be late, short enough to wait for (seconds).
SHORT = 0.01


def error_of(call: Callable[..., Any], *arguments: Any, **more: Any) -> str:
    """Return what kind of error `call` raises, and its text."""
    try:
        return f"no error but {call(*arguments, **more)!r}"
    except Exception as error:
        return f"{type(error).__name__}: {error}"


def in_a_thread(threading: Any, call: Callable[..., Any], *arguments: Any) -> Any:
    """Return what `call` returns in another thread."""
    results: list[Any] = []
    thread = threading.Thread(target=lambda: results.append(call(*arguments)), name="other")
    thread.start()
    thread.join()
    return results[0]


def a_lock_is_held_by_one(threading: Any, time: Any) -> Story:
    """Any thread releases it, and so does the end of its block."""
    lock = threading.Lock()
    told = [lock.locked(), lock.acquire(), lock.locked(), lock.acquire(blocking=False), lock.acquire(timeout=SHORT)]
    in_a_thread(threading, lock.release)

    def fail() -> None:
        with lock:
            raise KeyError(lock.locked())

    return [
        *told,
        lock.locked(),
        error_of(fail),
        error_of(lock.release),
        lock.acquire(timeout=SHORT),
        lock.acquire(False),
    ]


def a_lock_lets_one_in_at_a_time(threading: Any, time: Any) -> Story:
    lock, inside, most = threading.Lock(), [0], [0]

    def work() -> None:
        for _ in range(20):
            with lock:
                inside[0] += 1
                most[0] = max(most[0], inside[0])
                time.sleep(0)
                inside[0] -= 1

    threads = [threading.Thread(target=work, name=f"worker-{number}") for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [inside, most]


def a_wait_that_no_thread_ends_ends_in_time(threading: Any, time: Any) -> Story:
    """It needs the lock."""
    condition = threading.Condition(threading.Lock())
    told = [error_of(condition.wait, SHORT), error_of(condition.notify), error_of(condition.notify_all)]
    with condition:
        condition.notify()  # is not remembered
        began = time.monotonic()
        return [*told, condition.wait(SHORT), condition.wait(0), time.monotonic() - began >= SHORT]


def notifications_wake_as_many_as_they_say(threading: Any, time: Any) -> Story:
    """Each waiter counts itself before it waits. So a thread with the lock knows from the count how many wait."""
    lock = threading.Lock()
    condition, counted = threading.Condition(lock), threading.Condition(lock)
    waiting: list[int] = []
    woken: list[int] = []

    def wait(number: int) -> None:
        with lock:
            waiting.append(number)
            counted.notify()
            told.append(condition.wait())
            woken.append(number)
            counted.notify()

    told: list[Any] = []
    threads = [threading.Thread(target=wait, name=f"waiter-{number}", args=(number,)) for number in range(5)]
    for thread in threads:
        thread.start()
    with lock:
        while len(waiting) < 5:
            counted.wait()
        for notify, awake in ((condition.notify, 1), (lambda: condition.notify(2), 3), (condition.notify_all, 5)):
            notify()
            while len(woken) < awake:
                counted.wait()
            told.append(sorted(woken) == sorted(waiting[:awake]))
    for thread in threads:
        thread.join()
    return told


def a_thread_is_started_once_and_joined_at_will(threading: Any, time: Any) -> Story:
    gate = threading.Lock()
    gate.acquire()
    thread = threading.Thread(target=gate.acquire, name="sleeper", args=(True,))
    told = [thread.name, thread.is_alive(), error_of(thread.join)]
    thread.start()
    told += [thread.is_alive(), error_of(thread.start)]
    gate.release()
    told += [thread.join(), thread.is_alive(), thread.join(), error_of(thread.start)]
    selfish: Any = threading.Thread(target=lambda: told.append(error_of(selfish.join)), name="selfish")
    selfish.start()
    selfish.join()
    return told


def a_sleep_is_never_too_short(threading: Any, time: Any) -> Story:
    began = time.monotonic()
    told = [time.sleep(SHORT), time.monotonic() - began >= SHORT, time.sleep(0)]
    return [*told, error_of(time.sleep, -1)]


PROGRAMS = [
    a_lock_is_held_by_one,
    a_lock_lets_one_in_at_a_time,
    a_wait_that_no_thread_ends_ends_in_time,
    notifications_wake_as_many_as_they_say,
    a_thread_is_started_once_and_joined_at_will,
    a_sleep_is_never_too_short,
]


@pytest.mark.parametrize("program", PROGRAMS, ids=lambda program: program.__name__)
def test_the_simulated_threads_tell_the_same_story_as_real_ones(program: Program) -> None:
    """A difference would be a bug found in the simulator that is none in the program, or the other way round."""
    expected = program(threading, time)
    with simulation() as simulated:
        assert program(simulated.threading, simulated.time) == expected, "with a calm schedule"
    for seed in range(10):
        with simulation(seed, HOSTILE) as simulated:
            assert program(simulated.threading, simulated.time) == expected, f"hostile, seed {seed}"


def test_time_goes_by_only_while_all_wait() -> None:
    """No code takes time; a sleep takes exactly as long as it says."""
    with simulation(tendencies=CALM) as simulated:
        began = simulated.time.monotonic()
        sum(range(100_000))
        assert simulated.time.monotonic() == began
        simulated.time.sleep(1000.5)
        assert simulated.time.monotonic() - began == pytest.approx(1000.5, abs=1e-9)


def test_waiting_until_a_deadline_ends_at_the_deadline() -> None:
    """Timeouts are rounded up. Otherwise `while now < deadline: wait(deadline - now)` might return early many times."""
    with simulation() as simulated:
        condition = simulated.threading.Condition(simulated.threading.Lock())
        deadline = simulated.time.monotonic() + 1 / 3
        waits = 0
        with condition:
            while simulated.time.monotonic() < deadline:
                condition.wait(deadline - simulated.time.monotonic())
                waits += 1
        assert waits <= 2
