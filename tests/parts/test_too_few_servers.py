"""Only one of three servers is running, so there can be no leader (§5.2). Clients say what they have seen."""

import pytest
from raw_sockets import free_addresses

from raft_threads import NotExecuted
from raft_threads.cli.programs import main
from raft_threads.server.process.raft_server import KeyValueServer

MAJORITY = "and 1 answered; a leader needs a majority of the whole cluster"


def test_a_client_says_how_many_servers_have_answered(cluster):
    cluster.crash("n2")
    cluster.crash("n3")
    with pytest.raises(NotExecuted, match=f"no leader answered .* we asked 3 servers, {MAJORITY}"):
        cluster.client().put("x", "1")


@pytest.mark.parametrize("known, asked", [("n1 n2 n3", "3 servers"), ("n1", "1 server")])
def test_status_says_so_too_and_counts_only_the_servers_that_it_knows(tmp_path, capsys, known, asked):
    addresses = free_addresses("n1", "n2", "n3")
    listed = ",".join(f"{name}={addresses[name]}" for name in known.split())
    with KeyValueServer("n1", addresses, tmp_path):
        assert main(["status", "--cluster", listed, "--timeout", "60"]) == 0
    assert capsys.readouterr().err == f"we asked {asked}, {MAJORITY}\n"
