"""`python -m raft_threads simulate` as people and scripts see it: output, exit codes, the same bytes each time."""

import re
import signal
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from commands_in_process import Say, build_parser
from edited_copies import edited_copy, run_in
from processes import ROOT, command_line, environment
from systems import RUN_DEMO, needs_signals
from terminals import Terminal

from raft_threads.__main__ import main
from raft_threads.learn.diagrams.space_time import draw_up
from raft_threads.learn.rules import RULES
from raft_threads.learn.simulation.chaos import HOSTILE_PROFILE
from raft_threads.learn.simulation.run import Plan
from raft_threads.learn.simulation.sweep import Summary
from raft_threads.server.events.trace import read_trace
from raft_threads.server.options import Options


def test_a_sweep_says_what_was_explored_and_ends_with_0(say: Say) -> None:
    """Elections, commits, crashes, partitions, messages lost, schedules; progress goes to stderr."""
    code, out, err = say("simulate --seeds 0:2 --seconds 0.1 --jobs 1")
    assert code == 0, out
    assert re.search(r"^2 seeds: \d+ virtual seconds in [\d.]+ s, \d+ per second$", out, re.MULTILINE)
    for what in ("elections", "leaders", "commits", "crashes", "partitions", "messages sent", "lost", "duplicated"):
        assert re.search(rf"\d+ {what}", out), what
    assert "schedules: " in out and "0 seeds failed" in out
    assert "2 of 2 seeds, 0 s left; 0 failed" in err


def test_machines_share_the_seeds_of_a_sweep(monkeypatch: pytest.MonkeyPatch, say: Say) -> None:
    swept: list[int] = []

    def sweep(plans: Sequence[Plan], jobs: int, exit_first: bool) -> Summary:
        swept.extend(plan.seed for plan in plans)
        return Summary()

    monkeypatch.setattr("raft_threads.learn.simulation.command.sweep", sweep)
    for machine in (1, 2, 3):
        assert say(f"simulate --seeds 10:20 --shard {machine}/3")[0] == 0
    assert swept == [10, 13, 16, 19, 11, 14, 17, 12, 15, 18]


def test_a_seed_that_fails_is_named_with_its_property_and_how_to_replay_it(say: Say) -> None:
    arguments = ("--profile", "hostile", "--seconds", "2", "--servers", "5")
    with RULES["F2.RequestVote.2.1"].left_out():
        code, out, _ = say("simulate", "--seeds", "0:3", *arguments)
        assert code == 1
        failed = re.search(r"^seed (\d) failed: One Vote per Term$", out, re.MULTILINE)
        assert failed, out
        replay = f"simulate --seed {failed[1]} --servers 5 --seconds 2 --profile hostile"
        assert re.search(f"{RUN_DEMO} {replay}", out)
        code, out, _ = say(*replay.split())
    assert code == 1
    assert "failed: One Vote per Term" in out


def test_a_run_names_only_the_faults_that_it_has() -> None:
    """Those with an interval of 0 never happen."""
    assert "; a crash every 0.5 s; a partition every 1 s; " in HOSTILE_PROFILE.describe()
    calm = replace(HOSTILE_PROFILE, between_crashes=0.0, options=Options(snapshot_threshold=None)).describe()
    assert "; a partition every 1 s; " in calm and not re.search("crash|every 0 s|None", calm)


# In the second one, an operator waits for a server until the time is up, and then acts again.
@pytest.mark.parametrize(
    "run",
    [
        pytest.param("--seed 7 --seconds 0.1 --servers 3", marks=pytest.mark.repeats),
        "--seed 15 --seconds 3 --servers 1",
    ],
)
def test_a_run_is_the_same_to_the_byte_in_every_process(tmp_path: Path, run: str) -> None:
    """Whatever hashes text gets, whatever ran before, and in development mode."""
    here, there = tmp_path / "here.jsonl", tmp_path / "there.jsonl"
    one_run = ["simulate", "--profile", "hostile", *run.split(), "--trace"]
    assert main([*one_run, str(here)]) == 0
    command = [sys.executable, "-X", "dev", *command_line(*one_run, str(there))[1:]]
    subprocess.run(command, env={**environment(), "PYTHONHASHSEED": "1"}, check=True, capture_output=True, cwd=ROOT)
    assert here.read_bytes() == there.read_bytes()


def test_a_run_can_be_written_down_and_drawn(tmp_path: Path, say: Say) -> None:
    code, out, _ = say("simulate --seed 3 --seconds 0.1 --trace run.jsonl --diagram run.svg")
    assert code == 0
    header, records = read_trace("run.jsonl")
    assert header.servers[:3] == ("n1", "n2", "n3")
    assert header.metadata == {"seed": 3, "profile": "mixed", "seconds": 0.1}
    assert records
    assert (tmp_path / "run.svg").read_text(encoding="utf-8").startswith("<")
    assert "trace: run.jsonl" in out and "diagram: run.svg" in out and "fingerprint" in out


@pytest.mark.parametrize("trace", ["--trace run.jsonl", ""])
def test_the_advice_for_a_run_that_is_too_long_for_one_diagram_works(
    say: Say, trace: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raft_threads.learn.diagrams.command.draw_up", partial(draw_up, most_rows=20))
    simulate = f"simulate --seed 3 --seconds 0.1 --diagram run.svg {trace}"
    advice = say(simulate).out.splitlines()[-1]
    first_part = Path("run.svg").read_bytes()
    if not trace:
        say(*simulate.split(), *re.search(r"again with (--trace) (\S+),", advice).groups())
    assert say(re.search(r" (diagram .*)", advice)[1]).code == 0
    assert len(list(Path().glob("*.svg"))) == 2 and Path("run.svg").read_bytes() == first_part


def test_a_file_that_cannot_be_written_is_one_clear_line(say: Say) -> None:
    code, _, err = say("simulate --seed 3 --seconds 0.1 --trace missing/run.jsonl")
    assert code == 1
    assert err.startswith("raft-threads simulate: ") and err.count("\n") == 1


def failures_and_sums(out: str) -> str:
    """Return what a sweep has printed, without the real time."""
    return re.sub(r" in [\d.]+ s, \d+ per second", "", out)


@pytest.mark.timeout(300)
def test_the_report_is_the_same_with_any_number_of_jobs_and_x_stops_at_the_first_failing_seed(tmp_path: Path) -> None:
    edited_copy(tmp_path, "election.py", "return state.voted_for is None or", "return True or")
    command = "simulate --profile hostile --servers 5 --seconds 2 --seeds 0:4"
    alone, shared, stopped = (run_in(tmp_path, f"{command} {more}") for more in ("--jobs 1", "--jobs 3", "--jobs 3 -x"))
    failed = re.findall(r"^seed (\d) failed", alone.stdout, re.MULTILINE)
    assert len(failed) > 1 and failures_and_sums(shared.stdout) == failures_and_sums(alone.stdout)
    assert re.findall(r"^seed (\d) failed", stopped.stdout, re.MULTILINE) == failed[:1] and stopped.returncode == 1
    assert f"\n{int(failed[0]) + 1} seeds: " in stopped.stdout and "Traceback" not in stopped.stderr


@pytest.mark.parametrize("arguments", ["--seeds 0:2 --seconds 1", "--seeds 0:2 --server raft_threads/first_server.py"])
def test_a_written_breakpoint_gets_the_terminal_whatever_jobs_says(tmp_path: Path, arguments: str) -> None:
    edited_copy(tmp_path, "election.py", "    state.current_term += 1", "    breakpoint(); state.current_term += 1")
    ended = run_in(tmp_path, f"simulate {arguments} --jobs 2", typed="p 6 * 7\nq\ny\n")
    assert "(Pdb) 42" in ended.stdout


def test_so_does_one_in_a_module_beside_a_one_file_server(tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text("import helper\nfrom raft_threads.first_server import *", encoding="utf-8")
    (tmp_path / "helper.py").write_text("breakpoint()\npass", encoding="utf-8")
    command = command_line(*"simulate --server mine.py --seeds 0:2 --jobs 2".split())
    ended = subprocess.run(command, cwd=tmp_path, env=environment(), input=b"p 6 * 7\nq\ny\n", capture_output=True)
    assert b"(Pdb) 42" in ended.stdout


def test_a_sweep_uses_all_cores_by_default(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("os.process_cpu_count", lambda: 7)
    assert build_parser().parse_args("simulate --seeds 0:2".split()).jobs == 7


@needs_signals
def test_ctrl_c_names_the_seed_that_has_not_ended_and_how_to_see_where_it_loops(tmp_path: Path) -> None:
    loop = "    print('looping')\n    while True: pass\n    state.current_term += 1"
    edited_copy(tmp_path, "election.py", "    state.current_term += 1", loop)
    with Terminal([sys.executable, "run_demo.py", *"simulate --seeds 3:9 --jobs 2".split()], tmp_path) as terminal:
        terminal.read_until("looping")
        terminal.send(signal.SIGINT)
        assert "Seed 3 has not ended" in terminal.read_until("simulate --seed 3")
        assert terminal.end() == 130


def test_what_a_rule_prints_in_another_process_reaches_a_pipe(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    edited_copy(tmp_path, "election.py", "    state.current_term += 1", "    print('mine'); 1 / 0")
    assert "mine" in run_in(tmp_path, "simulate --seeds 0:99 -x --jobs 2").stdout.splitlines()


@pytest.mark.parametrize(
    "line, says",
    [("from raft_threads.log import Typo", "log.py has no `Typo`"), ("if", r"election.py, line \d+: Syntax")],
)
def test_a_rule_that_python_cannot_load_is_one_line_and_no_verdict(tmp_path: Path, line: str, says: str) -> None:
    edited_copy(tmp_path, "election.py", "def begin_election(", f"{line}\ndef begin_election(")
    ended = run_in(tmp_path, "simulate --seeds 0:2")
    assert ended.returncode == 2 and re.fullmatch(f".*{says}.*\n", ended.stderr), ended.stderr
