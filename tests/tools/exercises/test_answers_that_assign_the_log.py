"""In `exercise raft`, an answer may assign a whole new log. What is new in it reaches the disk."""

import copy
import re

import pytest
from drawing import THREE, entries_of, log_of, server

from raft_threads import replication
from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.learner_api import Server
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile
from raft_threads.learn.exercises.section_5.search import first_trouble
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.messages import AppendEntries
from raft_threads.state_machine import put_command

SOLVED = SOLUTION.read_text(encoding="utf-8")
APPEND = "            me.log.append(entry)"
ASSIGN_THE_REST = "me.log = me.log[: entry.index] + request.entries[entry.index - request.prev_log_index - 1 :]"
EDITS = {
    "all new entries": (APPEND, f"            {ASSIGN_THE_REST}"),
    "only after a conflict": ("del me.log[entry.index :]", ASSIGN_THE_REST),
    "one entry at a time": (APPEND, "            me.log = [*me.log, entry]"),
    "the same entries again": (APPEND, f"{APPEND}; me.log = list(me.log)"),
    "an empty log first": (APPEND, f"{APPEND}; kept = list(me.log); me.log = []; me.log = kept"),
    "all after prev_log_index": (
        APPEND,
        "            del me.log[request.prev_log_index + 1 :]; me.log.extend(request.entries)",
    ),
}


def bridge_to(directory, ours, theirs):
    assert SOLVED.count(ours) == 1
    (directory / "raft.py").write_text(SOLVED.replace(ours, theirs), encoding="utf-8")
    functions = Functions(RaftFile(directory))
    functions.use(functions.file.written)
    return Bridge(functions, repeats=True)


@pytest.mark.parametrize("assigns", EDITS)
def test_no_schedule_goes_wrong(tmp_path, assigns):
    with bridge_to(tmp_path, *EDITS[assigns]).in_place():
        assert first_trouble(at_random=False) is None


@pytest.mark.parametrize("assigns", EDITS)
def test_an_acknowledged_write_that_replaced_a_conflict_survives_a_restart(tmp_path, assigns):
    with bridge_to(tmp_path, *EDITS[assigns]).in_place(), SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.isolate("n1")
        cluster.propose(put_command("x", "lost"), "n1")
        cluster.elect("n2")
        cluster.put("x", "kept", "n2")
        cluster.heal()
        cluster.wait_until_applied_everywhere()

        cluster.crash("n1")
        cluster.restart("n1")

        assert cluster.log_of("n1") == cluster.log_of("n2")


@pytest.mark.parametrize("assigns", EDITS)
def test_a_crash_during_a_write_loses_no_entry_that_the_answer_has_only_put_back(tmp_path, assigns):
    with bridge_to(tmp_path, *EDITS[assigns]).in_place(), SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.cut_one_way([("n2", "n1")])  # without a reply, n1 sends entry 2 again, together with entry 3
        cluster.put("x", "committed", "n1")
        disk = cluster.disks["n2"]
        cluster.run_until(lambda: len(disk.entries()) == 2, "n2 has saved entry 2")
        saved = disk.entries()
        disk.behaviour = DiskBehaviour(MILLISECOND, MILLISECOND)
        cluster.propose(put_command("y", "new"), "n1")
        cluster.run_until(lambda: b'"new"' in disk.files["log"].contents, "n2 writes entry 3, after any truncation")

        cluster.crash("n2", bytes_written=0)

        assert disk.entries() == saved


@pytest.mark.parametrize("assigns", EDITS)
def test_an_entry_that_arrives_again_before_it_is_on_disk_does_not_count_as_saved(tmp_path, assigns):
    """Fig. 2: the second request would otherwise be acknowledged without waiting for the disk."""
    n1 = server(1, 1)
    n1.log.saved_index = 1
    request = AppendEntries(1, "n2", 0, 0, tuple(n1.log.all_entries()), 0)

    with bridge_to(tmp_path, *EDITS[assigns]).in_place():
        assert replication.handle_append_entries(n1, request).success

    assert (n1.log.saved_index, n1.log.last_index) == (1, 2)


@pytest.mark.parametrize("terms, unsaved", [((1, 1, 1, 1), [3, 4]), ((1, 2, 2), [2, 3]), ((2,), [1]), ((1,), [])])
def test_only_the_entries_that_the_disk_lacks_are_written(terms, unsaved):
    n1 = server(1, 1, 1)
    n1.log.saved_index = 2

    Server(n1).log = entries_of(*terms)

    assert [entry.index for entry in n1.unsaved().entries] == unsaved
    assert n1.log.is_saved() == (not unsaved)


def test_an_earlier_copy_of_the_log_is_not_taken_for_what_the_disk_has_now():
    n1 = server(1, 1)
    me = Server(n1)
    earlier = copy.deepcopy(me.log)
    del me.log[2:]

    me.log = earlier

    assert n1.log.saved_index == 1


@pytest.mark.parametrize(
    "line", ['me.log = saved["log"]', 'me.log = list(saved["log"])', 'me.log.extend(saved["log"])']
)
def test_a_restarted_server_does_not_write_its_log_again(tmp_path, line):
    """To do so, it would first truncate the file, and a crash at that moment would lose acknowledged entries."""
    bridge = bridge_to(tmp_path, 'me.log = saved["log"]', line)

    n1 = bridge.State(id="n1", servers=THREE, current_term=2, voted_for=None, log=log_of(1, 2))

    assert n1.log.saved_index == 2


@pytest.mark.parametrize("index, advice", [(1, "me.log.append(entry)"), (slice(1, None), "me.log.extend(entries)")])
def test_an_assignment_into_the_log_says_what_to_write_instead(index, advice):
    me = Server(server(1))
    with pytest.raises(TypeError, match=re.escape(f"del me.log[index:], then {advice}")):
        me.log[index] = me.log[index]


@pytest.mark.parametrize("written", ["[:0]", "[:-1]", "[0:]", "[-2:2]", "[::-1]"])
def test_a_slice_that_a_log_does_not_have_is_shown_as_it_was_written(written):
    with pytest.raises(IndexError, match=re.escape(f"there is no log{written}: ")):
        eval(f"me.log{written}", {"me": Server(server(1, 1))})
