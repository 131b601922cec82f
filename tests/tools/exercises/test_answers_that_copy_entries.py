"""In `exercise raft`, an answer that copies entries has the same runs as one that doesn't, be it sound or wrong."""

import pytest
from raft_mistakes import file_with

from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile
from raft_threads.learn.exercises.section_5.search import first_trouble

SOLVED = SOLUTION.read_text(encoding="utf-8")
APPEND = "            me.log.append(entry)"


def bridge_to(text, copy, directory):
    """Return the bridge to an answer that appends `copy` instead of `entry`."""
    assert text.count(APPEND) == 1
    text = text.replace(APPEND, f"            entry = {copy}\n{APPEND}")
    text += "import copy\nfrom raft_threads.log import LogEntry\n"
    (directory / "raft.py").write_text(text, encoding="utf-8")
    functions = Functions(RaftFile(directory))
    functions.use(functions.file.written)
    return Bridge(functions, repeats=True)


def trouble_with(text, copy, directory):
    """Return what goes wrong in the schedules, with the whole trace."""
    with bridge_to(text, copy, directory).in_place():
        found = first_trouble(at_random=False)
    return None if found is None else found[1]


@pytest.mark.parametrize(
    "copy",
    [
        "copy.copy(entry)",
        "LogEntry(entry.index, entry.term, entry.kind, entry.command)",
        "entry if entry.index % 2 else copy.deepcopy(entry)",
    ],
)
def test_a_sound_answer_may_copy_entries(tmp_path, copy):
    assert trouble_with(SOLVED, copy, tmp_path) is None


@pytest.mark.parametrize(
    "wrong",
    [
        file_with("truncates always"),
        file_with("only an older entry conflicts"),
    ],
    ids=["deletes too much", "deletes too little"],
)
@pytest.mark.timeout(300)  # it runs the schedules four times
def test_a_wrong_answer_fails_in_the_same_run_if_it_copies(tmp_path, wrong):
    plain = trouble_with(wrong, "entry", tmp_path)
    assert plain is not None and trouble_with(wrong, "copy.copy(entry)", tmp_path) == plain


def test_a_copy_that_differs_makes_a_run_go_wrong(tmp_path):
    assert trouble_with(SOLVED, "LogEntry(entry.index, request.term, entry.kind, entry.command)", tmp_path) is not None
