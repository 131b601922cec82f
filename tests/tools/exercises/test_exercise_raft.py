"""`run_demo.py exercise raft`: the file that a learner gets, and what `check` and `run` say of it."""

import io
import os
import re
import subprocess
import sys
from functools import reduce
from pathlib import Path

import pytest
from raft_mistakes import MISTAKES, RIGHT, file_with
from raw_sockets import own_first_port

from raft_threads.learn.checks.properties import LEADER_COMPLETENESS
from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.exercises import command
from raft_threads.learn.exercises.exercise import ExerciseError
from raft_threads.learn.exercises.rule_or_module.run_tests import story_of_a_run
from raft_threads.learn.exercises.section_5 import check_stages, schedules, watchdog
from raft_threads.learn.exercises.section_5.bridge import Bridge
from raft_threads.learn.exercises.section_5.check_stages import check
from raft_threads.learn.exercises.section_5.checked_calls import Functions
from raft_threads.learn.exercises.section_5.optional_parts import REPLIES
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION, RaftFile, blank, emptied, stages
from raft_threads.learn.exercises.section_5.search import first_trouble, function_to_blame, play
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.book.figure_2_state import a_voter_restarts, the_followers_crash
from raft_threads.learn.rules.find_code_and_tests import place_of
from raft_threads.learn.rules.rule import Schedule
from raft_threads.learn.simulation.watchdog import DoesNotReturn

ROOT = Path(__file__).resolve().parents[3]
SOLVED = SOLUTION.read_text(encoding="utf-8")
NAMES = [name for stage in stages() for name in stage.functions]
# One from each of the first two stages. The others take longer, since `check` plays the earlier stages first.
QUICK = ("votes for every candidate", "next_index starts at 0")
# The persistent state under other names than ours.
OWN_NAMES = reduce(
    lambda text, names: text.replace(f'"{names[0]}"', f'"{names[1]}"'),
    [("current_term", "t"), ("voted_for", "vote"), ("log", "entries")],
    SOLVED,
)


def said_of(text: str, directory: Path) -> str:
    """Return what `check` says of a raft.py."""
    (directory / "raft.py").write_text(text, encoding="utf-8")
    out = io.StringIO()
    check(directory, out)
    return out.getvalue()


def blamed(text: str, directory: Path, *played: Schedule) -> str | None:
    """Return the function of a raft.py that is to blame in the first schedule that goes wrong; None if none does."""
    (directory / "raft.py").write_text(text, encoding="utf-8")
    functions = Functions(RaftFile(directory))
    functions.use(functions.file.written)
    with Bridge(functions, repeats=True).in_place():
        found = first_trouble(at_random=False, schedules=played)
        return None if found is None else function_to_blame(functions.use, functions.file.written, *found)


# The file


def test_a_learner_begins_with_16_empty_functions_that_name_their_rules(tmp_path: Path) -> None:
    assert command.main(["raft", str(tmp_path)]) == 0
    file = RaftFile(tmp_path)
    assert list(file.functions) == NAMES and len(NAMES) == 16 and file.written == []
    named = set(re.findall(r"F2\.[A-Za-z]+(?:\.\d+)+", blank()))
    assert named and named <= set(RULES)


@pytest.mark.parametrize("package, code", [("", 1), (str(ROOT), 0)], ids=["not installed", "installed"])
def test_an_editors_run_button_gets_one_line_that_names_exercise_check(package: str, code: int, tmp_path: Path) -> None:
    assert command.main(["raft", str(tmp_path)]) == 0
    run = [sys.executable, "-S", "raft.py"]
    ran = subprocess.run(run, cwd=tmp_path, env={**os.environ, "PYTHONPATH": package}, capture_output=True, text=True)
    (line,) = ran.stderr.splitlines()
    assert ran.returncode == code and "our servers call its functions" in line and "`exercise check`" in line


def test_the_file_says_that_the_entries_of_a_request_are_a_tuple() -> None:
    assert "request.entries is a tuple" in blank()


def test_a_file_that_is_there_already_stays_as_it_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "raft.py").write_text("mine", encoding="utf-8")
    assert command.main(["raft", str(tmp_path)]) == 2
    assert (tmp_path / "raft.py").read_text(encoding="utf-8") == "mine" and "already" in capsys.readouterr().err


@pytest.mark.parametrize("first_line, encoding", [("", "utf-8-sig"), ("# coding: cp1252\n", "cp1252")])
def test_a_file_may_be_saved_in_any_way_that_python_reads(tmp_path: Path, first_line: str, encoding: str) -> None:
    (tmp_path / "raft.py").write_bytes((first_line + SOLVED).replace("\n", "\r\n").encode(encoding))
    assert RaftFile(tmp_path).written == NAMES


@pytest.mark.parametrize(
    ("ours", "theirs", "complaint"),
    [
        ("def see_term(", "def see_term(:", r"raft\.py:\d+: invalid syntax"),
        ("def see_term(", "def seeTerm(", "no longer has a function see_term"),
        ("# Stage 1", "1 / 0\n# Stage 1", r"raft\.py:\d+: in `1 / 0`, ZeroDivisionError"),
    ],
)
def test_a_file_that_cannot_be_used_gets_one_clear_line(tmp_path: Path, ours: str, theirs: str, complaint: str) -> None:
    with pytest.raises(ExerciseError, match=complaint) as error:
        said_of(SOLVED.replace(ours, theirs, 1), tmp_path)
    assert "\n" not in str(error.value)


# What `check` finds


def test_an_empty_file_is_all_ours_and_says_what_to_write_first(tmp_path: Path) -> None:
    assert re.search(r"0 of 6 written\. Next:\n   see_term, .*raft\.py:\d+\n", said_of(blank(), tmp_path))


@pytest.mark.parametrize("leave", ["exit()", "raise SystemExit(0)", "__import__('os')._exit(0)"])
@pytest.mark.parametrize(("place", "code"), [("    ...\n", 1), ("# Stage 1", 2)], ids=["in a function", "at the top"])
def test_a_file_that_ends_the_program_does_not_pass(tmp_path: Path, leave: str, place: str, code: int) -> None:
    """docs/teaching.md grades by the exit code."""
    line = f"    {leave}\n" if place.startswith(" ") else f"{leave}\n"
    (tmp_path / "raft.py").write_text(blank().replace(place, line + place, 1), encoding="utf-8")
    grade = [sys.executable, "run_demo.py", "exercise", "check", str(tmp_path), "raft"]
    ended = subprocess.run(grade, cwd=ROOT, capture_output=True, text=True, errors="replace")
    assert ended.returncode == code and "SystemExit" in ended.stdout + ended.stderr and "Traceback" not in ended.stderr


def test_the_solution_holds_in_all_schedules(tmp_path: Path) -> None:
    (tmp_path / "raft.py").write_text(SOLVED, encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    with Bridge(functions, repeats=True).in_place():
        assert first_trouble(at_random=False) is None


@pytest.mark.parametrize("name", [*QUICK, *(pytest.param(each, marks=pytest.mark.soak) for each in MISTAKES)])
def test_a_mistake_is_found_in_its_own_stage_and_the_right_function_is_named(tmp_path: Path, name: str) -> None:
    function = MISTAKES[name][0]
    said = said_of(file_with(name), tmp_path)
    stage = next(stage for stage in stages() if function in stage.functions)
    assert f"{stage.title}: RED" in said
    assert f"With our {function} in place of yours, this does not happen" in said


@pytest.mark.parametrize(
    ("ours", "theirs", "function"),
    [
        ("", "", None),
        ('"vote": me.voted_for', '"vote": None', "to_save"),
        ("me.log}", "me.log[1 : me.commit_index + 1]}", "to_save"),
        ('me.voted_for = saved["vote"]', "pass", "restart"),
        ('saved["t"]', 'saved["term"]', "restart"),
        ('me.log = saved["entries"]', "pass", "restart"),
    ],
)
def test_of_to_save_and_restart_the_wrong_one_is_named_whatever_names_they_share(
    tmp_path: Path, ours: str, theirs: str, function: str | None
) -> None:
    assert blamed(OWN_NAMES.replace(ours, theirs, 1), tmp_path, a_voter_restarts, the_followers_crash) == function


@pytest.mark.parametrize(
    ("ours", "theirs", "function"),
    [("", "", None), ('"vote": me.voted_for', '"vote": None', "to_save"), ("me.log}", "[]}", "to_save")],
)
def test_to_save_is_checked_before_restart_is_written(
    tmp_path: Path, ours: str, theirs: str, function: str | None
) -> None:
    text = emptied(OWN_NAMES.replace(ours, theirs, 1), {"restart"})
    assert blamed(text, tmp_path, a_voter_restarts, the_followers_crash) == function


def test_to_save_may_return_the_same_dict_each_time(tmp_path: Path) -> None:
    text = re.sub(r"return (\{.*\})", r"DISK.update(\1); return DISK", emptied(SOLVED, {"restart"})) + "DISK = {}\n"
    assert "return DISK" in text and blamed(text, tmp_path, a_voter_restarts) is None


def test_restart_waits_for_the_names_of_to_save(tmp_path: Path) -> None:
    assert blamed(emptied(OWN_NAMES, {"to_save"}), tmp_path, a_voter_restarts, the_followers_crash) is None


@pytest.mark.parametrize(
    ("name", "schedule"),
    [
        ("counts itself before its disk is done", schedules.a_leader_crashes_while_its_disk_writes),
        ("acts on replies of its earlier term", schedules.an_acknowledgement_arrives_late),
        ("looks only at the last term", schedules.a_log_is_shorter),
    ],
)
def test_a_schedule_shows_how_a_mistake_loses_a_committed_entry(tmp_path: Path, name: str, schedule: Schedule) -> None:
    assert blamed(file_with(name), tmp_path, schedule) == MISTAKES[name][0]
    (tmp_path / "raft.py").write_text(file_with(name), encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(functions.file.written)
    with Bridge(functions).in_place():
        lost = play(schedule, strict=False)
    assert lost is not None and lost.lost == LEADER_COMPLETENESS


@pytest.mark.parametrize(
    ("ours", "theirs", "complaint"),
    [
        ("me.log.last_index + 1 for", "1 for", r"become_leader sets me.next_index\['n.'\] to 1 instead of 2"),
        ("{peer: 0 for", "{peer: me.commit_index for", r"become_leader sets me.match_index\['n.'\] to 1 instead of 0"),
        ("= me.next_index[peer] - 1\n", "= me.match_index[peer]\n", "sends prev_log_index 0, but next_index is [2-9]"),
        ("[previous + 1 :]", "[previous + 2 :]", "but those from next_index on are|make no progress"),
    ],
)
def test_what_a_stub_demands_is_checked_even_if_servers_could_do_without(
    tmp_path: Path, ours: str, theirs: str, complaint: str
) -> None:
    (tmp_path / "raft.py").write_text(SOLVED.replace(ours, theirs, 1), encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    with Bridge(functions).in_place():
        found = first_trouble(at_random=False)
    assert found is not None and re.search(complaint, found[1].detail)


def test_a_file_may_limit_the_entries_in_a_request_as_figure_2_allows(tmp_path: Path) -> None:
    limited = SOLVED.replace("[previous + 1 :]", "[previous + 1 : previous + 3]", 1)
    (tmp_path / "raft.py").write_text(limited, encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    with Bridge(functions).in_place():
        assert limited != SOLVED and first_trouble(at_random=False) is None


def test_a_stub_calls_optional_what_is_not_checked() -> None:
    assert f"Optional: {'; '.join(REPLIES)}." in " ".join(blank().split())


@pytest.mark.parametrize(
    ("ours", "theirs", "missing"),
    [
        ("", "", None),
        (
            "elif request.prev_log_index == me.next_index[peer] - 1",
            "else",
            "ignoring the rejection of an earlier request",
        ),
        ("- 1, me.match_index[peer] + 1)", "- 1, 1)", "keeping next_index above match_index after a rejection"),
        (
            "max(me.next_index[peer], match + 1)",
            "me.match_index[peer] + 1",
            "not lowering next_index after a late success",
        ),
    ],
)
def test_a_green_file_is_told_in_one_line_what_it_leaves_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ours: str, theirs: str, missing: str | None
) -> None:
    """Other tests play the runs."""
    monkeypatch.setattr(check_stages, "_first_mistake", lambda *_, at_random: None)
    lines = re.findall(
        "^Optional, and missing from yours: (.*)\\.$", said_of(SOLVED.replace(ours, theirs, 1), tmp_path), re.MULTILINE
    )
    assert lines == ([missing] if missing else [])


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", RIGHT)
def test_other_ways_are_right_too(tmp_path: Path, name: str) -> None:
    assert "RED" not in said_of(file_with(name), tmp_path)


@pytest.mark.parametrize(("first", "to_blame"), [("request.prev_log_index", None), ("1", "append_entries")])
def test_a_rejection_may_delete_the_conflict_but_no_more(tmp_path: Path, first: str, to_blame: str | None) -> None:
    text = file_with("deletes a conflict while it rejects").replace("[request.prev_log_index :]", f"[{first} :]")
    assert blamed(text, tmp_path, schedules.a_conflicting_entry_is_newer) == to_blame


@pytest.mark.parametrize(
    ("ours", "theirs", "complaint"),
    [
        ("        return False\n", "        return None\n", "request_vote returns None, but must return True or False"),
        ("    me.role = CANDIDATE\n", "    me.rol = CANDIDATE\n", "`me` has no rol to set"),
        (
            "    me.votes = {me.id}\n",
            "    me.votes = {me.id}\n    me.commit_index = 1\n",
            "changes me.commit_index from 0",
        ),
        ("    me.votes = {me.id}\n", "    me.votes = set(me.id)\n", "start_election leaves me.votes as {"),
        ("    me.current_term += 1\n", "", "start_election leaves me.current_term as 0 instead of 1"),
        (
            "        me.next_index[peer] = max(me.next_index[peer], match + 1)\n",
            "",
            "] to 1, but leaves me.next_index['n",
        ),
    ],
)
def test_what_a_function_must_not_do_is_said_with_its_line(
    tmp_path: Path, ours: str, theirs: str, complaint: str
) -> None:
    said = " ".join(said_of(SOLVED.replace(ours, theirs, 1), tmp_path).split())
    assert complaint in said and re.search(r"raft\.py:\d+: ", said)


@pytest.mark.parametrize(
    ("ours", "theirs", "complaint"),
    [
        ("        me.last_applied += 1\n", "", "apply applies entry 0, but the next one to apply is entry 1"),
        (
            "apply(me.log[me.last_applied])",
            "apply(b'x')",
            "state_machine.apply needs a LogEntry, but got the bytes b'x'",
        ),
        ("    while me.commit_index", "    while 0 > me.commit_index", "apply has applied 0 entries"),
    ],
)
def test_what_apply_does_wrong_is_said_in_one_line(tmp_path: Path, ours: str, theirs: str, complaint: str) -> None:
    begin = SOLVED.index("def apply(")
    (tmp_path / "raft.py").write_text(SOLVED[:begin] + SOLVED[begin:].replace(ours, theirs, 1), encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    with Bridge(functions).in_place():
        found = first_trouble(at_random=False)
    assert found is not None and complaint in found[1].detail


@pytest.mark.parametrize(
    ("function", "ours", "theirs", "complaint"),
    [
        ("append_entries", "request.term < me.current_term", "False", "append_entries accepts a request of term 1"),
        ("become_leader", "= LEADER", "= LEADER; me.voted_for = None", "become_leader changes me.voted_for"),
        ("is_up_to_date", "    return (", "    me.commit_index += 1; return (", "is_up_to_date changes me.commit_i"),
        ("hear_leader", "= FOLLOWER", "= 'follower'", "me.role must be FOLLOWER, CANDIDATE or LEADER, not 'follower'"),
        ("request_vote", "= request.candidate_id", "= request", "me.voted_for must be a server's id or None"),
    ],
)
def test_a_function_is_not_blamed_for_what_another_one_did(
    tmp_path: Path, function: str, ours: str, theirs: str, complaint: str
) -> None:
    """The other one ran just before it, or inside it. All stages are written."""
    begin = SOLVED.index(f"def {function}(")
    said = " ".join(said_of(SOLVED[:begin] + SOLVED[begin:].replace(ours, theirs, 1), tmp_path).split())
    stage = next(stage for stage in stages() if function in stage.functions)
    assert f"{stage.title}: RED" in said and f"With our {function} in place" in said and complaint in said


def test_a_story_shows_the_message_that_the_failed_function_got(tmp_path: Path) -> None:
    """The server stops there, but the message is not lost. Nor has the server counted the vote already."""
    wrong = "    raise ValueError(vars(me)['_state'].votes)\n"
    said = said_of(
        SOLVED.replace("    if me.role is CANDIDATE and", wrong + "    if me.role is CANDIDATE and"), tmp_path
    )
    assert "ValueError: {'n1': True}" in said
    assert "n2 ->n1 RequestVoteReply(term 1, granted)\n" in said and "LOST" not in said
    assert re.search(r"seconds +n1 +n2 +n3\n", said) and "no-op: " in said


@pytest.mark.parametrize(
    ("ours", "theirs", "function"),
    [
        ("me.votes = {me.id}", "while me.votes is not me: pass", "start_election"),
        ("me.next_index = {", "while me.votes is not me: pass\n    me.next_index = {", "become_leader"),
    ],
)
def test_an_endless_loop_is_named_with_its_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, ours: str, theirs: str, function: str
) -> None:
    """It runs only once, until the watchdog's patience ends: that takes less than 5 s."""
    monkeypatch.setattr(watchdog, "PATIENCE", 0.5)
    monkeypatch.setattr(watchdog, "INTERVAL", 0.05)
    interruptions = []
    monkeypatch.setattr(DoesNotReturn, "__init__", lambda self: interruptions.append(function))
    said = " ".join(said_of(SOLVED.replace(ours, theirs, 1), tmp_path).split())
    assert re.search(rf"raft\.py:\d+: in `while me.votes is not me: pass`, {function} does not return", said)
    assert len(interruptions) == 1


def test_a_breakpoint_stops_the_cluster_and_shows_me_in_one_line(tmp_path: Path) -> None:
    text = SOLVED.replace("    me.current_term += 1\n", "    breakpoint()\n    me.current_term += 1\n")
    (tmp_path / "raft.py").write_text(text, encoding="utf-8")
    check = [sys.executable, "run_demo.py", "exercise", "check", str(tmp_path)]
    ended = subprocess.run(check, cwd=ROOT, input="p me\nq\ny\n", capture_output=True, text=True)
    assert re.search(r"<n1: follower of term 0, .*>\n", ended.stdout)
    assert ended.returncode != 0 and "Traceback" not in ended.stderr  # since 3.14, pdb ends the process itself


def test_the_exercises_for_whole_modules_use_the_same_search(
    tmp_path: Path,
) -> None:
    """In a process of its own: it replaces the code of our functions."""
    copy = tmp_path / "copy"
    assert command.main(["election", str(copy)]) == 0
    text = (ROOT / "raft_threads" / "election.py").read_text(encoding="utf-8")
    wrong = text.replace("(last_log_term, last_log_index) >= (log.last_term, log.last_index)", "not print('chatter')")
    (copy / "raft_threads" / "election.py").write_text(wrong, encoding="utf-8")
    said = story_of_a_run(copy)
    assert "With our is_at_least_as_up_to_date in place of yours" in said and "is violated: " in said
    assert "chatter" not in said


# What `run` shows


def test_the_lab_does_not_show_our_code_for_what_is_not_written_yet(tmp_path: Path) -> None:
    (tmp_path / "raft.py").write_text(blank(), encoding="utf-8")
    with Bridge(Functions(RaftFile(tmp_path))).in_place():
        shown = place_of("raft_threads.election.begin_election")
    assert shown.path == str((tmp_path / "raft.py").resolve()) and shown.text.endswith('"""\n    ...')


def test_the_lab_shows_the_learners_code_beside_a_rule(tmp_path: Path) -> None:
    (tmp_path / "raft.py").write_text(SOLVED, encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    ours = place_of("raft_threads.election.begin_election")
    with Bridge(functions).in_place():
        theirs = place_of("raft_threads.election.begin_election")
    assert theirs.path == str((tmp_path / "raft.py").resolve()) and "def start_election(me" in theirs.text
    assert place_of("raft_threads.election.begin_election") == ours


@pytest.mark.soak
@pytest.mark.parametrize("scenario", ["story", "processes"])
def test_the_demo_plays_on_real_sockets_with_the_learners_functions(tmp_path: Path, scenario: str) -> None:
    (tmp_path / "raft.py").write_text(SOLVED, encoding="utf-8")
    assert command.main(["run", str(tmp_path), scenario, "--pace", "fast", own_first_port()]) == 0


def test_a_function_that_fails_in_the_threads_of_real_servers_gets_one_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "raft.py").write_text(SOLVED.replace("current_term += 1\n", "current_term += one\n"), encoding="utf-8")
    functions = Functions(RaftFile(tmp_path))
    functions.use(NAMES)
    with Bridge(functions).in_place(), LocalCluster(["n1"], first_port=0) as cluster:
        cluster.run_until(lambda: cluster.node("n1").failure, "n1 has stopped")
    assert re.fullmatch(r".*raft\.py:\d+: in `.*`, NameError: name 'one' is not defined\n", capsys.readouterr().err)


def test_a_server_process_runs_the_learners_functions(tmp_path: Path) -> None:
    (tmp_path / "raft.py").write_text(SOLVED.replace("# Stage 1", "1 / 0\n# Stage 1", 1), encoding="utf-8")
    process = [sys.executable, "-m", "raft_threads.learn.exercises.section_5", str(tmp_path), "--version"]
    ended = subprocess.run(process, cwd=ROOT, capture_output=True, text=True)
    assert ended.returncode == 2 and "ZeroDivisionError" in ended.stderr and "Traceback" not in ended.stderr


def test_a_mistyped_directory_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["check", str(tmp_path / "my-raf")]) == 2
    assert f"there is no directory {tmp_path / 'my-raf'}" in capsys.readouterr().err


def test_run_needs_something_to_run(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["run", str(tmp_path)]) == 2
    assert "name what to run" in capsys.readouterr().err
