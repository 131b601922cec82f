"""The transcripts of the turn-by-turn tests: they are printed, compared and written, and a changed rule is a diff."""

import re
import shutil
import subprocess
import sys

import pytest
from processes import ROOT
from transcript_files import MOST_LINES, REWRITE
from walks import BY_HAND, copy_project

from raft_threads.learn.exercises.exercise import all_exercises
from raft_threads.learn.exercises.rule_or_module import run_tests
from raft_threads.learn.exercises.rule_or_module.scratch_copy import make_scratch

FILES = sorted((ROOT / "tests" / "cluster" / "transcripts").glob("[!.]*.txt"))
# A follower no longer says where the leader should try next. That is correct: Fig. 2 has no such field.
NO_HINT = (
    "return refusal_with_conflict(state, request.prev_log_index)",
    "return AppendEntriesReply(request.term, False)",
)


@pytest.fixture
def project(tmp_path):
    """Return a copy of all that the turn-by-turn tests need."""
    copy_project(tmp_path)
    return tmp_path


def edit(file, old, new):
    source = file.read_text(encoding="utf-8")
    assert source.count(old) == 1
    file.write_text(source.replace(old, new), encoding="utf-8")


def run(project, test, *options):
    """Return the exit code and the output of a turn-by-turn test."""
    command = [sys.executable, "-X", "utf8", "-m", "pytest", "-q", "--color=no", "-rN", *options, f"{BY_HAND}::{test}"]
    done = subprocess.run(command, cwd=project, capture_output=True, encoding="utf-8", errors="replace")
    return done.returncode, done.stdout


def changed_lines(output):
    return [" ".join(line.split()) for line in output.splitlines() if re.match(r"[-+](?![-+])", line)]


def test_each_test_has_a_transcript_to_which_a_chapter_links():
    tests = re.findall(r"^def test_(\w+)", (ROOT / BY_HAND).read_text(encoding="utf-8"), re.MULTILINE)
    chapters = "".join(page.read_text(encoding="utf-8") for page in (ROOT / "docs" / "companion").glob("[!.]*.md"))
    linked = set(re.findall(r"/transcripts/(\w+)\.txt\)", chapters))
    assert set(tests) == {file.stem for file in FILES} == linked


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_a_transcript_fits_80_columns_and_has_only_ordinary_elections(file):
    text = file.read_text(encoding="utf-8")
    assert [line for line in text.splitlines() if len(line) > 80] == []
    assert ("told_to_stand" in text) == ("transfer" in file.stem)


def test_with_s_a_test_prints_its_transcript_and_line_ends_make_no_difference(project):
    file = project / "tests" / "cluster" / "transcripts" / "an_election.txt"
    text = file.read_text(encoding="utf-8")
    file.write_bytes(text.replace("\n", "\r\n").encode())
    code, output = run(project, "test_an_election", "-s")
    assert code == 0 and text in output


def test_a_repeated_test_has_the_same_transcript_each_time(project):
    """pytest-repeat adds such a parameter."""
    repeating = "def pytest_generate_tests(metafunc):\n"
    repeating += "    metafunc.fixturenames.append('turn')\n    metafunc.parametrize('turn', [1, 2])\n"
    (project / "repeating.py").write_text(repeating, encoding="utf-8")
    code, output = run(project, "test_an_election", "-p", "repeating")
    assert code == 0 and "2 passed" in output


def test_a_change_that_no_assertion_notices_is_a_short_diff_until_the_transcript_is_written_again(project):
    edit(project / "raft_threads" / "replication.py", *NO_HINT)
    code, output = run(project, "test_a_new_leader_repairs_a_log")
    assert code == 1 and "1 failed" in output and REWRITE in output
    assert changed_lines(output) == [
        "- replies term=3 success=False conflict_term=1 conflict_index=1",
        "+ replies term=3 success=False",
    ]
    assert run(project, "test_a_new_leader_repairs_a_log", REWRITE)[0] == 0
    assert run(project, "test_a_new_leader_repairs_a_log")[0] == 0


def test_a_failed_assertion_comes_with_the_diff_and_writes_no_transcript(project):
    edit(project / "raft_threads" / "election.py", ">= (log.last_term, log.last_index)", ">= (0, 0)")
    name = "a_server_that_lacks_a_committed_entry_is_not_elected"
    code, output = run(project, f"test_{name}", REWRITE)
    assert code == 1 and "AssertionError" in output
    assert "+ votes for n3 in term 2" in changed_lines(output) and len(changed_lines(output)) < MOST_LINES
    file = f"tests/cluster/transcripts/{name}.txt"
    assert (project / file).read_bytes() == (ROOT / file).read_bytes()


def test_in_the_copy_of_an_exercise_a_correct_but_different_answer_passes(project):
    edit(project / "raft_threads" / "replication.py", *NO_HINT)
    (project / "exercise.json").write_text("{}", encoding="utf-8")
    assert run(project, "test_a_new_leader_repairs_a_log")[0] == 0


def test_in_the_copy_of_an_exercise_an_answer_may_write_to_a_file(project):
    """A learner may debug like that, although the rule is called with the lock held."""
    voting = "vote_granted = grants_vote(state, request)"
    edit(project / "raft_threads" / "election.py", voting, f"open('debug.log', 'ab').close(); {voting}")
    assert "with a node's lock held" in run(project, "test_an_election")[1]
    (project / "exercise.json").write_text("{}", encoding="utf-8")
    assert run(project, "test_an_election")[0] == 0


def test_an_exercise_on_figure_2_compares_no_transcript_and_asks_nothing_of_later_sections(tmp_path):
    """The answer differs from ours, and all tests but those of later sections and of the dissertation run."""
    exercise = all_exercises()["F2.AppendEntries.1"]
    make_scratch(exercise, tmp_path)
    shutil.copy(ROOT / exercise.path, tmp_path / exercise.path)
    edit(tmp_path / exercise.path, *NO_HINT)
    tests = (ROOT / BY_HAND).read_text(encoding="utf-8")
    asked = tests.count("\ndef test_") - tests.count("mark.after_section_5") - tests.count("mark.beyond_the_paper")
    assert run_tests.run(sys.executable, tmp_path, [BY_HAND]) == (True, f"{asked} passed", {})


def test_an_answer_that_makes_its_rejection_before_it_adopts_the_term_is_told_just_that(tmp_path):
    exercise = all_exercises()["F2.AppendEntries.1"]
    make_scratch(exercise, tmp_path)
    shutil.copy(ROOT / exercise.path, tmp_path / exercise.path)
    adopting = "election.adopt_newer_term(state, request.term)"
    edit(tmp_path / exercise.path, adopting, f"rejection = AppendEntriesReply(state.current_term, False); {adopting}")
    edit(tmp_path / exercise.path, NO_HINT[0], "return rejection")
    of_terms = run_tests.run(sys.executable, tmp_path, ["tests/paper/test_section_5_1_terms.py"])
    assert not of_terms.green and "carries_the_term_that_was_just_adopted" in str(of_terms)
