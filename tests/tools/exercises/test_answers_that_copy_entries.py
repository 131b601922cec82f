"""In `exercise raft`, an answer that copies entries has the same runs as one that doesn't, be it sound or wrong."""

import pytest
from raft_mistakes import file_with

from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile
from raft_threads.learn.exercises.section_5.search import first_trouble
from raft_threads.log import Log, LogEntry
from raft_threads.messages import AppendEntries
from raft_threads.state import State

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
        SOLVED.replace(APPEND, f"{APPEND}; me.log = list(me.log)"),
    ],
    ids=["deletes too much", "deletes too little", "leaves its log unsaved"],
)
@pytest.mark.timeout(300)  # it runs the schedules four times
def test_a_wrong_answer_fails_in_the_same_run_if_it_copies(tmp_path, wrong):
    plain = trouble_with(wrong, "entry", tmp_path)
    assert plain is not None and trouble_with(wrong, "copy.copy(entry)", tmp_path) == plain


def test_a_copy_that_differs_is_not_mended(tmp_path):
    assert trouble_with(SOLVED, "LogEntry(entry.index, request.term, entry.kind, entry.command)", tmp_path) is not None


def test_copies_of_the_entries_that_stay_do_not_count_as_new(tmp_path):
    text = SOLVED.replace("del me.log[entry.index :]", "me.log = copy.deepcopy(me.log[: entry.index])")
    state = State("n1", ("n1", "n2", "n3"), 2, None, Log([LogEntry(1, 1), LogEntry(2, 1)]))
    request = AppendEntries(2, "n2", 0, 0, (LogEntry(1, 1), LogEntry(2, 2)), 0)
    bridge_to(text, "copy.copy(entry)", tmp_path).handle_append_entries(state, request)
    assert [sent.index for sent in request.entries if state.log.entry_at(sent.index) is sent] == [2]
