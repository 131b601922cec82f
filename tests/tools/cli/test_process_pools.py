"""Work that several processes share gives the same results as in one."""

import os
from functools import partial
from multiprocessing import active_children

import pytest
from processes import wait_until

from raft_threads.cli.process_pools import results_of


def the_first_ends_last(folder, item):
    if item == 0:
        wait_until(lambda: (folder / "9").exists(), "the other process does not go on")
    (folder / str(item)).touch()
    return -item


def only_the_first_ends(item):
    wait_until(lambda: item == 0, "it is not ended")


def own_pid(item):
    return os.getpid()


def test_results_come_in_the_order_of_their_items_and_a_slow_one_holds_up_no_process(tmp_path):
    results = results_of(partial(the_first_ends_last, tmp_path), range(10), jobs=2)
    assert list(results) == [(item, -item) for item in range(10)]


def test_a_single_item_needs_no_other_process():
    assert list(results_of(own_pid, ["only"], jobs=4)) == [("only", os.getpid())]


def test_a_caller_that_has_seen_enough_ends_all_processes():
    before, results = set(active_children()), results_of(only_the_first_ends, range(4), jobs=2)
    next(results)
    started = set(active_children()) - before
    results.close()
    assert len(started) == 2 and not any(process.is_alive() for process in started)


def test_a_process_that_dies_is_reported_in_one_line():
    with pytest.raises(ChildProcessError, match="one of 2 processes has ended without a result; .* --jobs 1$"):
        list(results_of(os._exit, [1, 1], jobs=2))
