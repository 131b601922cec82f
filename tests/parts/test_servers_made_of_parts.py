"""A program may put its servers together itself. With the default `identity`, they never show a cluster id."""

from contextlib import ExitStack

import pytest
from doubles import NEVER
from processes import wait_until
from raw_sockets import PATIENCE, free_addresses

from raft_threads import Client
from raft_threads.server.network.client_messages import Hello
from raft_threads.server.network.connection import connect
from raft_threads.server.network.tcp_transport import TcpTransport
from raft_threads.server.node import Node
from raft_threads.server.process.client_service import ClientService
from raft_threads.server.process.raft_server import KeyValueServer
from raft_threads.server.storage.file_storage import FileStorage
from raft_threads.state_machine import KeyValueStore


def started_node(name, addresses, directory):
    transport = TcpTransport(name, "raft", addresses, lambda request: service.handle(request))
    storage = FileStorage(directory, "raft", name)
    node = Node(
        name, list(addresses), transport=transport, storage=storage, state_machine=KeyValueStore(), timing=NEVER
    )
    service = ClientService(node, addresses)
    node.start()
    return node


def test_a_client_keeps_an_unlisted_leader_that_never_shows_an_id(tmp_path):
    addresses = free_addresses("n1", "n2", "n3")
    nodes = {}
    with ExitStack() as cleanup:
        for name in addresses:
            nodes[name] = started_node(name, addresses, tmp_path / name)
            cleanup.callback(nodes[name].stop)
        nodes["n2"].expire_election_timer()
        wait_until(lambda: nodes["n1"].state.leader_id == "n2", "n1 does not follow n2")
        client = cleanup.enter_context(Client({"n1": addresses["n1"]}, timeout=PATIENCE))
        client.put("x", "1")
        nodes["n1"].stop()
        assert client.get("x") == "1"


@pytest.mark.parametrize("join", [True, False], ids=["for members add", "for its first commit"])
def test_the_welcome_of_a_server_that_only_waits_comes_too_early(tmp_path, join):
    addresses = free_addresses("n1", "n2")
    with KeyValueServer("n1", addresses, tmp_path, timing=NEVER, join=join):
        connection = connect(Hello("raft", first_servers=()), None, addresses["n1"], PATIENCE)
        connection.close()
    assert connection.welcome.comes_too_early
