"""docs/debugging.md: servers without a terminal ignore `breakpoint()`, and `serve` in a terminal gives a prompt."""

import sys

from raw_sockets import free_addresses
from terminals import Terminal

from raft_threads.learn.clusters import process_cluster
from raft_threads.learn.clusters.process_cluster import ServerProcess
from raft_threads.server.network.addresses import format_cluster

WITH_A_BREAKPOINT = """
import runpy
from raft_threads import election

def become_leader(state, ours=election.become_leader):
    breakpoint()
    ours(state)

election.become_leader = become_leader
runpy.run_module("raft_threads", run_name="__main__")
"""


def outcome_of_an_election(directory, monkeypatch):
    monkeypatch.setattr(process_cluster, "PROGRAM", ["-c", WITH_A_BREAKPOINT])
    with ServerProcess("n1", free_addresses("n1"), directory) as server:
        return server.wait_for_line("n1 (must stop|has won)")


def test_a_server_of_the_demo_ignores_a_breakpoint(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)
    assert "has won" in outcome_of_an_election(tmp_path, monkeypatch)


def test_the_users_own_setting_counts_and_the_server_says_why_it_stops(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONBREAKPOINT", "pdb.set_trace")
    assert "must stop: the debugger has quit" in outcome_of_an_election(tmp_path, monkeypatch)


def test_serve_in_a_terminal_gives_a_prompt(tmp_path, monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)
    serve = ["serve", "--id", "n1", "--cluster", format_cluster(free_addresses("n1")), "--data-dir", str(tmp_path)]
    with Terminal([sys.executable, "-c", WITH_A_BREAKPOINT, *serve]) as terminal:
        terminal.prompt()
        terminal.type("continue")
        terminal.read_until("n1 has won")
