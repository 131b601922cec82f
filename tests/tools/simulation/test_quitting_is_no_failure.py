"""`q` at a breakpoint ends a command. It is no failure of the seed, of the checker or of the lab."""

import subprocess
from bdb import BdbQuit

import pytest
from processes import environment

from raft_threads import election
from raft_threads.cli.hints import PROJECT
from raft_threads.learn.checks.exit_codes import exit_code_of
from raft_threads.learn.exercises.section_5 import search
from raft_threads.learn.rules.repeated_runs import in_pdb


def type_q(*arguments, **options):
    raise BdbQuit


@pytest.mark.parametrize("seeds", [["--seed", "42"], ["--seeds", "0:3"]], ids=" ".join)
def test_q_ends_simulate_without_a_word(seeds):
    typed = "import raft_threads.learn.simulation.command\nb raft_threads.election.begin_election\nc\nq\ny\n"
    how = {"cwd": PROJECT, "env": environment(), "capture_output": True, "encoding": "utf-8", "errors": "replace"}
    ended = subprocess.run(in_pdb(["run_demo.py"], ["simulate", *seeds]), input=typed, **how)
    _, stop, after = ended.stdout.partition("begin_election()")
    assert stop and not ended.stderr
    assert "fail" not in after and "run_demo.py" not in after


def test_q_is_no_mistake_in_a_learners_raft(monkeypatch):
    monkeypatch.setattr(election, "begin_election", type_q)
    with pytest.raises(BdbQuit):
        search.simulate(0)


def test_q_is_no_outcome_of_a_clients_call(cluster):
    with pytest.raises(BdbQuit):
        cluster.begin(type_q).exception()


def test_q_is_no_bug_of_a_checker(monkeypatch, capsys):
    monkeypatch.setattr("sys.gettrace", lambda: None)
    assert exit_code_of("check", type_q) == 2
    assert capsys.readouterr().err == "check: no verdict: stopped in the debugger\n"
