"""What a student reads after a slip in a rule, in the shell, and at a prompt, is true and leads somewhere."""

import re
import shutil
import subprocess
import sys

import pytest
from processes import ROOT
from raw_sockets import own_first_port
from walks import copy_project

from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.scheduler import SECOND
from raft_threads.log import Log, LogEntry, SnapshotMetadata
from raft_threads.server.network.client_messages import TakeSnapshot
from raft_threads.state_machine import put_command

NAMES_THE_SLIP = "has votedFor, which State doesn't declare"


def output_of(*arguments, folder=ROOT, typed=""):
    done = subprocess.run([sys.executable, *arguments], cwd=folder, input=typed, capture_output=True, text=True)
    return " ".join((done.stdout + done.stderr).split())


@pytest.fixture(scope="module")
def with_the_papers_spelling(tmp_path_factory):
    folder = tmp_path_factory.mktemp("copy")
    copy_project(folder)
    shutil.copytree(ROOT / "tests" / "paper", folder / "tests" / "paper")
    file = folder / "raft_threads" / "election.py"
    text = file.read_text(encoding="utf-8").replace("voted_for = request.", "votedFor = request.")
    file.write_text(text, encoding="utf-8")
    return folder


@pytest.mark.parametrize(
    "command",
    [
        "run_demo.py election --clock virtual",
        "run_demo.py story --pace fast",
        "run_demo.py figure-8",
        "run_demo.py simulate --seed 1",
        "run_demo.py explore",
        "-m pytest -x tests/paper/test_section_5_2_leader_election.py",
        "-m pytest -x tests/cluster/test_section_5_2_elections_on_servers.py",
    ],
)
def test_a_failure_names_an_attribute_that_state_does_not_declare(
    with_the_papers_spelling, command, tmp_path, monkeypatch
):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    port = [own_first_port()] * ("story" in command)
    assert NAMES_THE_SLIP in output_of(*command.split(), *port, folder=with_the_papers_spelling)


def test_the_pictures_of_a_cluster_name_such_an_attribute_and_no_other(cluster, capsys):
    cluster.elect("n1")
    cluster.show()
    assert "declare" not in capsys.readouterr().out + cluster.picture()
    cluster.state("n2").votedFor = "n1"
    cluster.show()
    assert f"n2: {NAMES_THE_SLIP}" in capsys.readouterr().out and f"n2 {NAMES_THE_SLIP}" in cluster.picture()


def test_the_lab_names_such_an_attribute_when_a_property_is_violated(with_the_papers_spelling):
    program = """
from raft_threads.learn.lab.run import Run
from raft_threads.learn.lab.settings import Settings
run = Run(Settings(servers=3))
run.go_to(1000)
run.act("timeout", "n1", "n3")
run.go_to(100_000)
print(*[moment["how"] for moment in run.moments.told if "how" in moment])
run.close()
"""
    assert f"n2 {NAMES_THE_SLIP}" in output_of("-c", program, folder=with_the_papers_spelling)


def test_show_names_conditions_as_the_table_of_the_threads_page_does(cluster, capsys):
    cluster.elect("n1")
    cluster.put("x", "1")
    cluster.wait_until_applied_everywhere()
    for disk in cluster.disks.values():
        disk.behaviour = DiskBehaviour(SECOND, SECOND)
    cluster.propose(put_command("x", "2"), "n1")
    cluster.send(TakeSnapshot(60), "n1")
    cluster.run_for(0.5)
    cluster.show()
    shown = " ".join(capsys.readouterr().out.split())
    table = set(re.findall(r"^\| `(\w+\.\w+)`", (ROOT / "docs/threads.md").read_text(encoding="utf-8"), re.MULTILINE))
    named = set(re.findall(r"waits for ([A-Z]\w+\.\w+)", shown))
    assert {"Monitor.step_ended", "WakeUp._outcome_known"} <= named <= table and " condition " not in shown


@pytest.mark.parametrize("clock, has_sockets", [("virtual", False), ("real", True)])
def test_the_story_speaks_of_sockets_only_if_it_has_any(clock, has_sockets):
    told = output_of("run_demo.py", "story", "--pace", "fast", "--clock", clock, own_first_port())
    assert ("through sockets" in told) == has_sockets


@pytest.mark.parametrize(
    "typed, happens",
    [
        ("crash leader", r"crash.* It leads term [2-9]"),
        ("cut leader", r"no more messages.* It leads term [2-9]"),
        ("crash 1\ncrash 2\ncrash 3\nrestart 1\nrestart 2", r"starts as a follower in term [1-9].* It leads term"),
        ("crash leader\ncrash leader", r"It leads term [2-9].* crash.* times out"),
    ],
)
def test_after_a_command_the_virtual_clock_runs_until_the_cluster_has_settled_or_cannot(typed, happens):
    assert re.search(happens, output_of("run_demo.py", "shell", "--clock", "virtual", typed=f"{typed}\nquit\n"))


@pytest.mark.parametrize(
    "log, said",
    [(Log(), "the log is empty$"), (Log(start=SnapshotMetadata(7, 2)), "the log is empty after its snapshot up to 7$")],
)
def test_an_empty_log_says_that_it_is_empty(log, said):
    with pytest.raises(IndexError, match=said):
        log[1]


def test_len_of_a_log_names_last_index_and_a_log_can_still_be_listed():
    log = Log([entry := LogEntry(1, 1)])
    with pytest.raises(TypeError, match="log.last_index"):
        len(log)
    assert list(log) == [*log] == [entry] and Log()
