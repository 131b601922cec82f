"""§5.6, timing: the collector of garbage must not stop a server for longer than an election timeout."""

import gc
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from raft_threads.log import LogEntry
from raft_threads.server.system import garbage
from raft_threads.server.system.garbage import freeze_survivors, freezer


@pytest.fixture(autouse=True)
def _collector_as_before() -> Iterator[None]:
    thresholds = gc.get_threshold()
    freeze_survivors()
    yield
    gc.callbacks.remove(freezer)
    gc.freeze()
    gc.set_threshold(*thresholds)


def test_a_long_collection_never_looks_again_at_entries_that_survived_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """Else each takes longer than the last, as the log grows. Younger garbage is still collected."""
    monkeypatch.setattr(garbage, "LONG_COLLECTION", 0.0)
    freeze_survivors()
    assert gc.callbacks.count(freezer) == 1
    log = [LogEntry(index, 1) for index in range(1, 1001)]
    gc.collect()
    assert not {id(each) for each in gc.get_objects()} & {id(entry) for entry in log}
    cycle: list[object] = []
    cycle.append(cycle)
    del cycle
    assert gc.collect() >= 1


@pytest.mark.parametrize("generation", [0, 1, 2])
def test_how_long_a_collection_took_counts_and_not_its_generation(
    generation: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A free-threaded Python examines everything in generation 0, and Python 3.14.0 much of it in generation 1."""
    seconds = iter([1.0, 1.001, 2.0, 2.2])
    monkeypatch.setattr(garbage, "time", SimpleNamespace(perf_counter=lambda: next(seconds)))
    gc.unfreeze()  # quick_start.py has frozen the tests
    gc.disable()
    try:
        frozen_after = []
        for phase in ("start", "stop", "start", "stop"):
            freezer(phase, {"generation": generation, "collected": 0, "uncollectable": 0})
            frozen_after.append(gc.get_freeze_count() > 0)
    finally:
        gc.enable()
    assert frozen_after == [False, False, False, True]
