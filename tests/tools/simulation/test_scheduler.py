"""One thread at a time: what is said of a run that cannot go on; kills; the same run from the same seed."""

import io
import os
import re
import signal
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from bare_simulation import Simulation, simulation
from processes import wait_until
from raw_sockets import PATIENCE
from systems import needs_signals

from raft_threads.learn.simulation import scheduler as scheduler_module
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.policies import CALM, HOSTILE, Tendencies
from raft_threads.learn.simulation.scheduler import Deadlock, Livelock, Stuck
from raft_threads.server.events.trace import TraceWriter
from raft_threads.timing import Timing

HERE = os.path.basename(__file__)


@pytest.fixture
def simulated() -> Iterator[Simulation]:
    """A simulation without servers."""
    with simulation(seed=11) as made:
        yield made


def start(simulated: Simulation, name: str, run: Callable[..., Any], *arguments: Any) -> Any:
    """Start a thread."""
    thread = simulated.threading.Thread(target=run, name=name, args=arguments)
    thread.start()
    return thread


def lines_about(thread: str, report: str) -> list[str]:
    """Return what a report says of one thread: what it does, then its stack."""
    found = re.search(rf"^  {re.escape(thread)} (.*(?:\n      .*)*)", report, re.MULTILINE)
    assert found, f"nothing is said of {thread} in:\n{report}"
    return [line.strip() for line in found.group(1).splitlines()]


# Runs that cannot go on


def test_two_locks_taken_in_opposite_orders_are_reported_at_once(simulated: Simulation) -> None:
    """Although main's time limit would come some day. Every thread is named: what it waits for, who has it, where."""
    first, second = simulated.threading.Lock(), simulated.threading.Lock()

    def take(one: Any, other: Any) -> None:
        with one:
            simulated.time.sleep(1)
            with other:
                pass

    start(simulated, "ann", take, first, second)
    start(simulated, "bob", take, second, first)
    with pytest.raises(Deadlock) as caught:
        simulated.time.sleep(1000)
    report = str(caught.value)
    assert simulated.time.monotonic() == 1.0
    for thread, waits in (("ann", "waits for test lock 2, held by bob"), ("bob", "waits for test lock 1, held by ann")):
        assert f"{thread} {waits}" in report.splitlines()[0]
        said, place, *_ = lines_about(thread, report)
        assert said == waits
        assert re.fullmatch(rf"{HERE}:\d+ in take: with other:", place)
    assert lines_about("main", report)[0] == "waits for 1000 s to go by"


def test_when_all_wait_and_no_time_limit_will_wake_one_that_is_a_deadlock(simulated: Simulation) -> None:
    condition = simulated.threading.Condition(simulated.threading.Lock())

    def wait() -> None:
        with condition:
            condition.wait()

    start(simulated, "waiter", wait)
    with pytest.raises(Deadlock, match="every thread is waiting, and none has a timeout") as caught:
        wait()
    for thread in ("waiter", "main"):
        assert lines_about(thread, str(caught.value))[0] == "waits for test condition 2"


def test_threads_that_run_on_while_the_clock_stands_are_reported(
    simulated: Simulation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scheduler_module, "MOST_STEPS_AT_ONE_INSTANT", 1000)
    lock = simulated.threading.Lock()

    def hurry() -> None:
        while True:
            with lock:
                pass

    start(simulated, "hurried", hurry)
    with pytest.raises(Livelock, match="1000 steps, and the clock did not move") as caught:
        simulated.time.sleep(1)
    said, place, *_ = lines_about("hurried", str(caught.value))
    assert said == "runs" and place.startswith(HERE)


# Failures in a thread


class Wrong(Exception):
    """What a test's thread raises."""


def notes_of(error: BaseException) -> str:
    """Return what is noted on an error."""
    return "\n".join(getattr(error, "__notes__", []))


def test_the_first_exception_in_a_thread_is_raised_in_main_as_it_is(simulated: Simulation) -> None:
    """The same object, with its traceback; thread, time and seed are noted on it."""

    def fail(seconds: float, error: Exception) -> None:
        simulated.time.sleep(seconds)
        raise error

    first = Wrong("as it is")
    start(simulated, "later", fail, 2, Wrong())
    start(simulated, "failing", fail, 0.25, first)
    with pytest.raises(Wrong) as caught:
        simulated.time.sleep(1000)
    assert caught.value is first
    assert "in failing at 0.250000 s of virtual time, seed 11" in notes_of(first)
    assert any(entry.name == "fail" for entry in caught.traceback)


def test_a_servers_exception_is_raised_in_the_test_and_ends_all_threads() -> None:
    def fail(event: Any) -> None:
        raise Wrong("in a rule")

    before = threading.active_count()
    with pytest.raises(Wrong) as caught, SimulatedCluster(seed="s") as cluster:
        cluster.stream.reactions.append((lambda event: event.server == "n2", fail))
        cluster.elect("n2")
    assert re.search(r"in n2/\S+ at 0\.\d{6} s of virtual time, seed s", notes_of(caught.value))
    assert threading.active_count() == before


# Interruptions: Ctrl-C, a test's time limit


def interrupt_main() -> None:
    """Send main a signal. Called again and again: one that comes just before main waits is noticed too late."""
    ident = threading.main_thread().ident
    assert ident is not None
    signal.pthread_kill(ident, signal.SIGUSR1)


@contextmanager
def interrupted_by(error: BaseException) -> Iterator[None]:
    """Have the first signal raise `error` in main, as Ctrl-C and pytest-timeout do."""
    errors = [error]

    def handle(number: int, frame: object) -> None:
        if errors:
            raise errors.pop()

    before = signal.signal(signal.SIGUSR1, handle)
    try:
        yield
    finally:
        signal.signal(signal.SIGUSR1, before)


def work_and_interrupt(simulated: Simulation, finished: list[bool]) -> None:
    """Take steps, and send main signals."""
    while not finished:
        interrupt_main()
        simulated.time.sleep(0.001)


@needs_signals
def test_ctrl_c_stops_the_thread_that_runs_at_its_next_step(simulated: Simulation) -> None:
    """And main could go on, if it caught the exception."""
    finished: list[bool] = []
    worker = start(simulated, "worker", work_and_interrupt, simulated, finished)
    with interrupted_by(KeyboardInterrupt()):
        with pytest.raises(KeyboardInterrupt) as caught:
            simulated.time.sleep(1e6)
        assert notes_of(caught.value) == "", "a person who pressed Ctrl-C wants no pages of stacks"
        simulated.time.sleep(1)
        finished.append(True)
        worker.join()


@needs_signals
def test_a_tests_time_limit_tells_what_all_threads_did(simulated: Simulation) -> None:
    """pytest-timeout raises in main, from a signal handler."""
    start(simulated, "worker", work_and_interrupt, simulated, [])
    start(simulated, "idle", simulated.time.sleep, 1e9)
    with interrupted_by(Wrong("out of time")), pytest.raises(Wrong) as caught:
        simulated.time.sleep(1e6)
    report = notes_of(caught.value)
    assert re.search(r"interrupted while \w+ ran", report)
    assert lines_about("idle", report)[0] == "waits for 1e+09 s to go by"


@needs_signals
def test_a_thread_that_comes_to_no_step_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    """It cannot be stopped. It is named, with its stack, and left behind."""
    monkeypatch.setattr(scheduler_module, "INTERRUPTED_WAIT", 0.2)
    enough = threading.Event()

    def loop() -> None:
        while not enough.is_set():
            interrupt_main()

    with interrupted_by(KeyboardInterrupt()), simulation() as made:
        start(made, "looping", loop)
        with pytest.raises(Stuck, match="looping keeps running.* a real lock, sleep or queue") as caught:
            made.time.sleep(1)
        said, place, *_ = lines_about("looping", str(caught.value))
        assert said == "runs" and f"{HERE}:" in place
        enough.set()
        for each in threading.enumerate():
            if each.name == "looping":
                each.join(PATIENCE)


# Kills


def endless_work(made: Simulation, lock: Any, told: list[str]) -> None:
    """Do what threads of a server do, and clean up."""
    ready = made.mortal.Condition(lock)
    try:
        while True:
            thread = made.mortal.Thread(target=made.time.sleep, name="child", args=(0.005,))
            thread.start()
            with lock:
                ready.notify()
                ready.wait(0.01)
            thread.join()
    finally:
        told.append("cleaned up")
        with lock:
            told.append("a dead thread went on")


def wake_main_at_step(made: Simulation, step: int) -> None:
    """Have main go on when a thread has come to the given step, counted from here, and before any other step."""
    scheduler, original, left = made.scheduler, made.scheduler.point, [step]

    def point(kind: int, number: int = 0) -> None:
        left[0] -= 1
        if left[0] == 0:
            scheduler.unpark(scheduler.main)
        original(kind, number)

    scheduler.point = point  # type: ignore[method-assign]


@pytest.mark.parametrize("tendencies", [CALM, HOSTILE], ids=["calm", "hostile"])
def test_threads_are_killed_wherever_they_are(tendencies: Tendencies) -> None:
    """They unwind and take no further step, whatever they do at that moment. Threads of others live on."""
    for step in range(3, 70):
        with simulation(step, tendencies) as made:
            told: list[str] = []
            outsider_steps: list[float] = []
            lock = made.mortal.Lock()

            def outside(made: Simulation = made, lock: Any = lock, steps: list[float] = outsider_steps) -> None:
                while True:
                    with lock:
                        made.time.sleep(0.001)
                        assert lock.owner is made.scheduler.current, "a killed thread released it"
                    steps.append(made.time.monotonic())
                    made.time.sleep(0.02)

            start(made, "outsider", outside)
            wake_main_at_step(made, step)
            for number in range(2):
                made.mortal.Thread(target=endless_work, name=f"worker-{number}", args=(made, lock, told)).start()
            made.scheduler.park("the step")
            tasks = list(made.group.tasks)
            made.scheduler.kill(made.group)
            assert tasks and all(task.done for task in tasks) and not made.group.tasks, f"killed at step {step}"
            assert "a dead thread went on" not in told, f"killed at step {step}"
            killed_at = made.time.monotonic()
            made.time.sleep(1)
            assert outsider_steps[-1] > killed_at


def test_a_thread_that_kills_its_own_group_is_the_last_to_end(simulated: Simulation) -> None:
    """As a server does that crashes at an event of its own."""
    told: list[str] = []

    def sleep() -> None:
        try:
            simulated.time.sleep(1000)
        finally:
            told.append("other")

    def kill() -> None:
        try:
            simulated.time.sleep(1)
            simulated.scheduler.kill(simulated.group)
            told.append("alive")
        finally:
            told.append("killer")
            simulated.time.sleep(1)
            told.append("alive")

    simulated.mortal.Thread(target=sleep, name="other").start()
    simulated.mortal.Thread(target=kill, name="killer").start()
    simulated.time.sleep(10)
    assert told == ["other", "killer"]


# The same run from the same seed


def played(seed: int = 7, slices: int = 1, tendencies: Tendencies = CALM) -> tuple[str, int]:
    """Return trace and fingerprint of a run in which n1 crashes after half a second, and restarts half a second later.

    Each half second is played in so many slices.
    """
    lines = io.StringIO()
    trace = TraceWriter(lines, ["n1", "n2", "n3"])
    with SimulatedCluster(seed=seed, timing=Timing(), trace=trace, tendencies=tendencies) as cluster:
        acts: list[Callable[[], None]] = [lambda: None, lambda: cluster.crash("n1"), lambda: cluster.restart("n1")]
        for half_second, act in enumerate(acts):
            act()
            for number in range(1, slices + 1):
                cluster.run_to(half_second * 500_000 + number * 500_000 // slices)
        return lines.getvalue(), cluster.scheduler.fingerprint


def test_a_run_in_many_slices_is_the_same_to_the_byte() -> None:
    """A moving picture plays one slice per frame."""
    assert played() == played(slices=30) == played(slices=1_500)


def test_another_seed_or_another_kind_of_schedule_gives_another_run() -> None:
    pct = Tendencies(priority_changes=3)
    runs = [played(seed, tendencies=tendencies)[1] for tendencies in (CALM, HOSTILE, pct) for seed in (1, 2)]
    assert len(set(runs)) == 6
    assert played(2, tendencies=HOSTILE)[1] == runs[3]


def test_a_task_that_has_ended_does_not_keep_its_real_thread(simulated: Simulation) -> None:
    """Or its stack would stay mapped, and after some 32,000 of them, Python would abort."""
    real = []
    ended = start(simulated, "short", lambda: real.append(weakref.ref(threading.current_thread())))
    ended.join()
    wait_until(lambda: real[0]() is None, "the real thread is still there")
