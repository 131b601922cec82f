"""`simulate --server`: a one-file server runs unchanged, its mistakes are found, and a correct one raises no alarm."""

import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from one_file_servers import CORRECT, FIRST, FUTURES, NAMED, SUBCLASSES, TIMERS, WRONG, program

from raft_threads.learn.simulation.one_file import records, watchdog, world
from raft_threads.learn.simulation.one_file.command import report_on
from raft_threads.learn.simulation.one_file.explain import Mistake
from raft_threads.learn.simulation.one_file.imports import FIRST_SERVER
from raft_threads.learn.simulation.one_file.run import Run

ROOT = Path(__file__).parents[3]
# These are found within a few virtual seconds. The rule book's own mistakes are in test_rules_of_threads.py.
QUICK = ("term not checked after the wait", "no notification", "a Lock taken twice", "the wrong condition notified")
QUICKLY_NAMED = (
    "a return without releasing the lock",
    "a leader that starts an election",
    "a thread that raises",
    "a put that waits for exactly its index",
    "a put that returns True after 1 s",
)
ELECTS = "election.begin_election(self.state)"


def edited(folder, old, new):
    path = folder / "my_server.py"
    path.write_text(Path(FIRST_SERVER).read_text(encoding="utf-8").replace(old, new), encoding="utf-8")
    return path


@pytest.mark.parametrize(
    "name", [each if each in QUICK else pytest.param(each, marks=pytest.mark.soak) for each in WRONG]
)
def test_a_mistake_is_found_within_32_seeds_and_fits_on_a_screen(name):
    rule, *server = WRONG[name]
    wrong = program(*server)
    report = next(report for seed in range(32) if (report := report_on(wrong, seed)).caption)
    assert "".join(report.rules).startswith(rule), report.caption
    assert len(report.lines()) <= 23 and max(map(len, report.lines())) <= 104


@pytest.mark.parametrize(
    "name", [each if each in QUICKLY_NAMED else pytest.param(each, marks=pytest.mark.soak) for each in NAMED]
)
def test_a_report_names_the_line_or_thread_to_fix(name, monkeypatch):
    monkeypatch.setattr(f"{Run.__module__}._LONGEST_PUT", 0, raising=False)
    words, *server = NAMED[name]
    wrong = program(*server)
    report = next(report for seed in range(32) if (report := report_on(wrong, seed)).caption)
    assert words in " ".join(" ".join(report.lines()).split())


BY_HAND = "RequestVote(self.state.current_term, self.state.id, self.state.log.last_index, self.state.log.last_term)"
ASKS, PRINTS, NEXT_LINE = "request = election.vote_request(", "print(self.state.role)", "\n" + 16 * " "
IS_DUE = "(self.state.is_saved() and election.awaits_vote_of(self.state, peer))"
WAITS = f"self.changed.wait_for(lambda: {IS_DUE[1:]}"


@pytest.mark.parametrize(
    "edit",
    [
        (),
        ("election.vote_request(self.state)", BY_HAND),
        pytest.param((ASKS, PRINTS + NEXT_LINE + ASKS), marks=pytest.mark.soak),
    ],
    ids=["by our rule", "by hand", "after a print"],
)
def test_a_wrong_vote_is_traced_to_the_thread_that_made_its_request_under_a_second_lock(edit):
    wrong = program(*WRONG["a request made under a second lock"][1:], *edit)
    report = next(report for seed in range(32) if (report := report_on(wrong, seed)).caption)
    candidate, _, thread = report.picture.lanes[0].partition("/")
    assert f"votes for {candidate}" in report.caption and thread.startswith("ask_for_votes")
    assert report.rules == ["T2"] and "sees a candidate" in "\n".join(report.lines())


# The rule to read, and the lines in place of the wait in `ask_for_votes`. The first three are in the default tests.
WRONG_WAITS = {
    "if for while, and a print": ("T5", f"if not {IS_DUE}:", "    self.changed.wait()", PRINTS),
    "if for while, and a timeout": ("T5", f"if not {IS_DUE}:", "    self.changed.wait(0.1)"),
    "a check that is ignored": ("F2.Candidates.1.4", "self.changed.wait_for(lambda: self.state.votes, 0.1)"),
    "if for while": ("T5", f"if not {IS_DUE}:", "    self.changed.wait()"),
    "a wrong loop": (
        "F2.Candidates.1.4",
        "while not self.state.current_term:",
        "    self.changed.wait()",
        f"    {PRINTS}",
    ),
    "a wrong check below": (
        "F2.Candidates.1.4",
        "self.changed.wait(0.1)",
        "if self.state.role is Role.LEADER: continue",
    ),
}


@pytest.mark.parametrize(
    "name", [*list(WRONG_WAITS)[:3], *(pytest.param(each, marks=pytest.mark.soak) for each in list(WRONG_WAITS)[3:])]
)
def test_a_request_of_a_server_that_is_not_a_candidate_is_traced_to_the_thread_that_made_it(name):
    rule, *lines = WRONG_WAITS[name]
    wrong = program(FIRST, WAITS, NEXT_LINE.join(lines))
    report = next(report for seed in range(32) if (report := report_on(wrong, seed)).caption)
    voter, _, _, sender, *_ = report.caption.replace(",", "").split()
    assert report.picture.lanes == [f"{sender}/ask_for_votes({voter})"] and report.rules == [rule]
    assert "not a candidate" in report.caption and "last entry" not in report.caption
    assert "vote_request" in report.picture.rows[-1].code
    assert rule != "T5" or any(row.waits for row in report.picture.rows)


def test_a_request_that_is_never_sent_or_is_late_does_not_take_the_blame_from_a_wrong_voter():
    """Each candidate gives up before it sends its request, and then makes an equal one as a follower."""
    asks, votes = f"{ASKS}self.state)", "RequestVote(*fields))"
    gives_up = f"{asks}; election.become_follower(self.state); election.vote_request(self.state)"
    wrong = program(FIRST, asks, gives_up, votes, "RequestVote(*fields)); vars(self.state)['commit_index'] = 9")
    report = report_on(wrong, 0)
    assert ["/answer" in lane for lane in report.picture.lanes] == [True], report.caption


@pytest.mark.parametrize("later_locks, rules", [((20, 30), ["T2"]), ((10, 20), [])], ids=["goes on", "starts over"])
def test_a_thread_is_blamed_for_where_it_was_held_back_only_until_it_starts_over(later_locks, rules):
    """It reads under the lock of line 10, and is held back while the role changes. Then it takes the lock twice."""
    n1 = records.Process("n1", None, None)
    held, other = (records.ServerThread(name, n1, None) for name in ("n1/held", "n1/other"))
    steps = [(held, 10, records.TAKE), (held, 11, records.READ), (other, 50, records.WRITE)]
    steps += [*((held, line, records.TAKE) for line in later_locks), (held, 31, records.WRITE)]
    n1.steps = [
        records.Step(thread, (("server.py", line),), kind, "", "role", ("lock",)) for thread, line, kind in steps
    ]
    run, reported = world.World(0, {}), []
    run.held_back, run.fail = [(held, 0)], reported.append

    with closing(run.scheduler):
        run.blame(Mistake("It breaks a rule."), culprit=held)

    assert [list(mistake.rules) for mistake in reported] == [rules]


def test_a_mistake_that_no_collision_has_caused_shows_only_the_thread_that_made_it():
    """It comes late, so some correct threads have been held back by then."""
    restarts = "self.timer_restarted = True\n"
    forgets = f"{restarts}                if self.state.current_term > 2: self.state.voted_for = None\n"
    for seed in range(6):
        report = report_on(program(FIRST, restarts, forgets), seed)
        assert ["/answer" in lane for lane in report.picture.lanes] == [True], f"seed {seed}"
        assert list(report.rules) == ["F2.State.2"], f"seed {seed}"


def test_each_seed_that_loses_a_follower_finds_a_former_leader_whose_timer_has_stopped():
    words, *server = NAMED["a former leader whose timer waits for a heartbeat"]
    assert [words in report_on(program(*server), seed).caption for seed in (0, 5)] == [True, True]


def test_a_put_need_not_return_before_its_own_command_is_committed():
    assert report_on(program(*CORRECT["a put that first commits another entry"]), 0).caption == ""


def test_a_put_with_a_long_time_limit_is_not_said_never_to_return():
    assert report_on(program(*CORRECT["a put that only gives up after 8 s"]), 0).caption == ""


@pytest.mark.parametrize("name", [TIMERS, SUBCLASSES])
def test_a_correct_server_in_another_style_survives_a_crash_and_leaves_no_file(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    report = report_on(program(name), 1)
    assert (report.caption, list(tmp_path.iterdir())) == ("", []) and report.commands


@pytest.mark.parametrize("name", ["an Event for each put", "a Queue for each put", "a Future for each put", FUTURES])
def test_a_thread_may_act_on_a_change_while_the_thread_that_made_it_still_holds_the_lock(name):
    assert [report_on(program(*CORRECT[name]), seed).caption for seed in range(2)] == ["", ""]


@pytest.mark.soak
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_server_raises_no_alarm(name):
    correct = program(*CORRECT[name])
    assert [seed for seed in range(1000 if name == FIRST else 100) if report_on(correct, seed).caption] == []


def test_a_seed_repeats_exactly_however_often_the_watchdog_looks(monkeypatch):
    """A frame that the watchdog held kept a socket open for longer, which changed the run."""
    wrong, fingerprints = program(*WRONG["check, unlock, act"][1:]), set()
    monkeypatch.setattr(watchdog, "LOOKS", 10**9)
    for interval in (1.0, 0.001):
        monkeypatch.setattr(watchdog, "INTERVAL", interval)
        run = Run(wrong, 0)
        run.play()
        fingerprints.add(run.scheduler.fingerprint)
    assert len(fingerprints) == 1


def test_a_new_log_line_leaves_the_run_of_a_seed_as_it_was():
    wrong = WRONG["if for while"][1:]
    runs = [Run(program(*wrong, ELECTS, f"{ELECTS}; {more}"), 0) for more in ("", "import logging; logging.error('a')")]
    assert all(run.play() for run in runs) and runs[0].scheduler.fingerprint == runs[1].scheduler.fingerprint


@pytest.mark.parametrize(
    ("old", "new", "complaint"),
    [
        (ELECTS, "import asyncio; asyncio.run(None)", "line 59: asyncio.run can't be simulated"),
        (ELECTS, "from concurrent.futures import ThreadPoolExecutor as P; P()", "line 59: concurrent.futures.Thread"),
        (ELECTS, "import subprocess; subprocess.run(['true'])", "line 59: subprocess.run can't be simulated"),
        (ELECTS, "socket.socket(type=socket.SOCK_DGRAM)", "line 59: only TCP"),
        (ELECTS, "if", "line 59: invalid syntax"),
        (ELECTS, "while time.monotonic() < 5: pass", "line 59: this loop never waits"),
        ("run_elections, daemon=", "run_elections, deamon=", "line 47: TypeError: "),
        ("target=self.run_elections", "self.run_elections", "line 47: AssertionError: group argument must be None"),
        ("import json", "import jsno", "line 10: ModuleNotFoundError"),
        ("TIMING = ", "sys.exit(3); TIMING = ", "line 29: SystemExit: 3"),
        ("PORTS = ", "ADDRESSES = ", "it must define `Server(name)`, and `PORTS`"),
        (
            "Thread(target=self.serve_forever, daemon=True).start()",
            "self.serve_forever()",
            "line 46: `Server(name)` blo",
        ),
    ],
)
def test_what_cannot_be_simulated_gets_one_line_with_its_place(old, new, complaint, tmp_path, say, monkeypatch):
    monkeypatch.setattr(world, "MOST_AT_ONE_INSTANT", 2000)
    code, out, errors = say("run_demo.py", "simulate", "--server", edited(tmp_path, old, new), "--seeds", "0:2")
    assert (code, out, errors.count("\n")) == (2, "", 1) and "my_server.py" in errors and complaint in errors


def test_a_loop_that_never_comes_back_to_the_simulator_is_ended(tmp_path, say, monkeypatch):
    def hurry():
        watchdog.LOOKS = 12

    monkeypatch.setattr(watchdog, "INTERVAL", 0.005)
    monkeypatch.setattr(watchdog, "LOOKS", 10**9)
    monkeypatch.setattr("builtins.hurry", hurry, raising=False)  # only then, since a busy machine is slow to get there
    server = edited(tmp_path, ELECTS, "while True: hurry()")
    code, _, errors = say("run_demo.py", "simulate", "--server", server, "--seed", 0)
    assert code == 2 and "my_server.py, line 59: this never returns" in errors


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16"])
def test_a_file_that_python_cannot_decode_gets_one_line(encoding, tmp_path, say):
    server = edited(tmp_path, ELECTS, ELECTS)
    server.write_text(server.read_text(encoding="utf-8"), encoding=encoding)
    code, _, errors = say("run_demo.py", "simulate", "--server", server, "--seed", 0)
    assert (code, errors) == (2, "run_demo.py simulate: my_server.py is not UTF-8 text; save it as UTF-8\n")


def test_a_failed_seed_is_drawn_and_can_be_repeated_from_a_file_as_windows_saves_it(tmp_path, say):
    server = edited(tmp_path, "while self.state.commit_index <", "if self.state.commit_index <")
    server.write_bytes(server.read_text(encoding="utf-8").replace("\n", "\r\n").encode("utf-8-sig"))
    code, out, _ = say(
        "run_demo.py", "simulate", "--server", server, "--seeds", "0:32", "--diagram", tmp_path / "a.svg"
    )
    assert code == 1 and "101 changed.wait()" in out and "T5, wait in a loop" in out and out.endswith("--seed 0\n")
    assert "changed.wait()" in (tmp_path / "a.svg").read_text(encoding="utf-8")


def test_wait_for_without_lambda_gets_a_hint_at_a_line_that_still_holds_the_lock():
    report = report_on(program(FIRST, "lambda: self.timer_restarted", "self.timer_restarted"), 0)
    assert "write `lambda:`" in report.caption and "releases" not in "".join(report.picture.text())


def test_a_thread_without_the_word_target_is_blamed_on_its_own_line_and_not_on_a_collision():
    counts = "election.handle_request_vote_reply("
    report = report_on(program(FIRST, counts, f"self.state.role is Role.LEADER and Thread(self.save); {counts}"), 0)
    assert "group argument must be None" in report.caption and len(report.picture.lanes) == 1
    assert "Thread(" in report.picture.rows[-1].code and not report.rules


def test_a_server_with_one_way_messages_connects_anew_to_a_peer_that_has_crashed():
    """The seeds take the faults in turn, and the crash is that of seed 1."""
    assert report_on(program(*CORRECT["one-way messages on lasting connections"]), 1).caption == ""


def test_a_server_may_wait_for_the_time_that_is_left_until_its_next_heartbeat():
    assert report_on(program(*CORRECT["wait_for with the time that is left"]), 0).caption == ""


def test_a_breakpoint_in_the_file_freezes_the_cluster_and_quitting_is_no_mistake(tmp_path):
    server = edited(tmp_path, ELECTS, f"{ELECTS}; breakpoint()")
    typed = "p time.monotonic()\ncluster.show()\np time.monotonic()\nq\ny\n"
    command = [sys.executable, str(ROOT / "run_demo.py"), "simulate", "--server", str(server), "--seed", "0"]
    ended = subprocess.run(command, input=typed, capture_output=True, text=True, cwd=tmp_path, timeout=50)
    before, shown, after = ended.stdout.split("(Pdb) ")[1:4]
    assert before == after and shown.count("candidate in term 1") == 1 and "/run_elections at 0." in ended.stdout
    assert "failed" not in ended.stdout and ended.stderr == ""
