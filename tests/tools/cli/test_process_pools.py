"""Work that several processes share gives the same results as in one."""

import errno
import os
import shutil
import subprocess
import sys
from functools import partial
from multiprocessing import active_children

import pytest
from processes import environment, wait_until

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


@pytest.mark.parametrize("error", [OSError(errno.EROFS, "Read-only file system"), ImportError("no sem_open")])
def test_without_locks_between_processes_this_one_does_the_work(monkeypatch, error):
    def fail(*arguments):
        raise error

    monkeypatch.setattr("multiprocessing.context.BaseContext.Lock", fail)
    assert list(results_of(own_pid, "ab", jobs=2)) == [("a", os.getpid()), ("b", os.getpid())]


@pytest.mark.timeout(300)
@pytest.mark.parametrize("mount", ["-o ro none /dev/shm", "none /dev"], ids=["read-only", "missing"])
@pytest.mark.parametrize(
    "command, code, verdict",
    [
        ("simulate --seeds 0:2 --seconds 0.1", 0, "0 seeds failed"),
        ("explore --without F2.State.2", 1, "Election Safety is violated"),
    ],
)
def test_a_container_without_a_usable_dev_shm_gets_the_same_verdict(mount, command, code, verdict):
    """The mount is in a namespace that only this command sees."""
    container = ["unshare", "-rm", "sh", "-c", f'mount -t tmpfs {mount} && exec "$@"', "sh"]
    if not shutil.which("unshare") or subprocess.run([*container, "true"], capture_output=True).returncode:
        pytest.skip("this system gives us no namespace for mounts")
    program = "from raft_threads.cli.programs import main; from raft_threads.learn.explore import jobs; import sys; "
    program += "jobs.STATES_BEFORE_OTHER_PROCESSES = 0; exit(main(sys.argv[1:]))"
    words = [*container, sys.executable, "-c", program, *command.split(), "--jobs", "2"]
    ended = subprocess.run(words, env=environment(), capture_output=True, encoding="utf-8")
    assert ended.returncode == code and verdict in ended.stdout and "Traceback" not in ended.stderr, ended.stderr


def test_a_caller_that_has_seen_enough_ends_all_processes():
    before, results = set(active_children()), results_of(only_the_first_ends, range(4), jobs=2)
    next(results)
    started = set(active_children()) - before
    results.close()
    assert len(started) == 2 and not any(process.is_alive() for process in started)


def test_a_process_that_dies_is_reported_in_one_line():
    with pytest.raises(ChildProcessError, match="one of 2 processes has ended without a result; .* --jobs 1$"):
        list(results_of(os._exit, [1, 1], jobs=2))
