"""What a reader types into the shell after the story: `via`, `partition` with groups, `leader`, and files."""

import re
import subprocess
import sys

import pytest
from processes import ROOT, environment
from shells import shell_on

from raft_threads import state_machine
from raft_threads.learn.demo.shell import ClusterShell


def test_a_write_through_the_disconnected_leader_fails_and_its_entry_is_replaced():
    with shell_on() as (cluster, type_in):
        old = cluster.find_leader()
        assert f"between {{{old}}} and" in type_in("cut leader")
        assert "outcome unknown: the command was not committed" in type_in(f"via {old} put lost 1")
        assert "not executed: no majority confirmed" in type_in(f"via {old} get lost")
        assert "(1 lost=1" in type_in("log")
        type_in("heal")
        cluster.run_for(5)
        assert "lost" not in type_in("log") and "lost is absent" in type_in("get lost")


def test_a_follower_names_the_leader_and_the_next_command_goes_there_again():
    with shell_on() as (cluster, type_in):
        leader = cluster.find_leader()
        follower = next(server for server in cluster.servers if server != leader)
        assert re.search(f"not executed: .*{leader}", type_in(f"via {follower} increment x"))
        assert "   1" in type_in("increment x").splitlines()


@pytest.mark.parametrize("line", ["partition 1 2 | 3 4 5", "cut n1,n2|n3, n4, n5"])
def test_one_line_splits_five_servers(line):
    with shell_on(5) as (cluster, type_in):
        assert "between {n1, n2} and {n3, n4, n5}" in type_in(line)
        assert len(cluster.network.cut_links()) == 2 * 2 * 3
        assert cluster.delivers("n1", "n2") and cluster.delivers("n3", "n5")


@pytest.mark.parametrize(
    "line, said",
    [
        ("partition 1 2 |", "name servers on both sides"),
        ("partition 1 2 | 2 3", "n2 is named twice"),
        ("partition 1 | 9", "there is no server 9"),
        ("via 1", "write: via SERVER COMMAND"),
        ("via 1 cut 2", "where the command is one of put, get"),
        ("via 1 put x", "write: put KEY VALUE"),
    ],
)
def test_a_slip_changes_nothing_and_says_what_to_type(line, said):
    with shell_on() as (cluster, type_in):
        assert said in type_in(line)
        assert not cluster.network.cut_links()


def test_an_operation_that_is_added_to_the_store_works_after_via(monkeypatch):
    def do_clear(self, key):
        """clear KEY: remove a key."""
        self._execute(state_machine.format_command({"op": "clear", "key": key}))

    monkeypatch.setitem(state_machine.OPERATIONS, "clear", state_machine.OPERATIONS["delete"])
    monkeypatch.setattr(ClusterShell, "do_clear", do_clear, raising=False)
    with shell_on() as (cluster, type_in):
        type_in("put x 1")
        type_in("via leader clear x")
        assert cluster.read("x") is None


def test_the_word_leader_waits_for_the_next_election():
    with shell_on(5) as (cluster, type_in):
        for _ in range(3):
            type_in("crash leader")
        assert len(cluster.running) == 2
        assert "there is no leader" in type_in("crash leader")


def test_lines_that_worked_before_keep_their_meaning():
    with shell_on() as (cluster, type_in):
        type_in("put leader 1 via 2 | 3 # no comment")
        assert "   1 via 2 | 3 # no comment" in type_in("get leader").splitlines()
        type_in("add leader")
        type_in("crash leader")
        assert cluster.servers[-1] == "leader" and list(cluster.running) == ["n1", "n2", "n3"]


def test_all_help_fits_80_columns(capsys):
    with shell_on() as (_, type_in):
        for name in ["", *(name[3:] for name in vars(ClusterShell) if name.startswith("do_"))]:
            type_in(f"help {name}")
    said = capsys.readouterr().out
    assert "via SERVER COMMAND" in said and max(map(len, said.splitlines())) <= 80


def printed_for(script):
    command = [sys.executable, "run_demo.py", "shell", "--clock", "virtual"]
    return subprocess.run(command, input=script, cwd=ROOT, env=environment(), capture_output=True, check=True).stdout


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_with_a_byte_order_mark_and_comments_gives_the_same_as_a_clean_one(encoding):
    saved = "put x 1\r\n# Now the leader fails.\r\ncrash leader\r\n  # indented\r\nget x\r\n".encode(encoding)
    assert printed_for(saved) == printed_for(b"put x 1\ncrash leader\nget x\n")
