"""`q` at a breakpoint ends a command. It is no failure of the seed, of the checker or of the lab."""

import cmd
import subprocess
from bdb import BdbQuit

import pytest
from own_programs import Counter
from processes import environment
from terminals import Terminal
from walks import BY_HAND, TRACE

from raft_threads import election
from raft_threads.cli.hints import PROJECT
from raft_threads.learn.checks.exit_codes import exit_code_of
from raft_threads.learn.exercises.section_5 import search
from raft_threads.learn.rules.repeated_runs import in_pdb
from raft_threads.server.safeguards.checked_machine import CheckedMachine, StateMachineError

# A reader's own tests. Each one would print `went on` if `q` didn't end it.
OWN_TESTS = """
from raft_threads import Timing, election
from raft_threads.learn.exercises.section_5 import search
from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.play_schedule import play
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.state_machine import KeyValueStore

def stop(*arguments, **options):
    breakpoint()

def test_a_rule(monkeypatch):
    monkeypatch.setattr(election, "begin_election", stop)
    with SimulatedCluster() as cluster:
        cluster.elect("n1")
        print("went on")

def test_a_query(monkeypatch):
    monkeypatch.setattr(KeyValueStore, "query", stop)
    with SimulatedCluster() as cluster:
        cluster.begin(lambda: cluster.read("x", cluster.elect("n1"))).exception()
        print("went on")

def test_a_client():
    with SimulatedCluster() as cluster:
        cluster.begin(stop).exception()
        print("went on")

def test_a_seed(monkeypatch):
    monkeypatch.setattr(KeyValueStore, "apply", stop)
    search.simulate(0)
    print("went on")

def test_a_schedule(monkeypatch):
    monkeypatch.setattr(KeyValueStore, "apply", stop)
    play(RULES["S8.8"].schedule)
    print("went on")

def test_random_faults():
    with SimulatedCluster(timing=Timing()) as cluster, cluster.faults():
        cluster.scheduler.policy.become = lambda tendencies: print("went on")
        stop()
"""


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


def after_q(terminal):
    """Type `q`, see that pytest ends as after any `q`, and return the other lines that it prints."""
    terminal.type("q")
    assert terminal.end() == pytest.ExitCode.INTERRUPTED, terminal.text
    lines = terminal.text.rpartition("(Pdb) q")[2].splitlines()
    assert any("Quitting debugger" in line for line in lines)
    return [line for line in lines if line and "Quitting debugger" not in line and "no tests ran" not in line]


@pytest.mark.parametrize(
    "method, test",
    [("apply", "a_write"), ("query", "a_read"), ("capture", "install_snapshot"), ("restore", "install_snapshot")],
)
def test_q_in_a_state_machine_ends_pytest_without_a_verdict(method, test):
    with Terminal([*TRACE, f"{BY_HAND}::test_{test}"]) as terminal:
        terminal.prompt()
        terminal.ask(f"b state_machine.KeyValueStore.{method}")
        assert f"{method}()" in terminal.ask("c")
        assert after_q(terminal) == []


@pytest.mark.parametrize("place", ["a_rule", "a_query", "a_client", "a_seed", "a_schedule", "random_faults"])
def test_q_ends_a_readers_own_test_at_once_wherever_errors_are_caught(place, tmp_path):
    (tmp_path / "test_mine.py").write_text(OWN_TESTS, encoding="utf-8")
    with Terminal([*TRACE[:-1], "-s", "--log-cli-level=ERROR", f"test_mine.py::test_{place}"], tmp_path) as terminal:
        terminal.prompt()
        assert after_q(terminal) == []


def test_a_state_machines_own_do_quit_is_no_debugger():
    class Shell(Counter, cmd.Cmd):
        def apply(self, command):
            return self.do_quit(command)

        def do_quit(self, line):
            raise SystemExit

    with pytest.raises(StateMachineError, match="Shell.apply raised SystemExit"):
        CheckedMachine(Shell()).apply(b"quit")
