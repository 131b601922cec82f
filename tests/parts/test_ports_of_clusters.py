"""Several clusters on one machine, such as two demos. A server that is down needs its own port again (§5.5, §6)."""

from __future__ import annotations

import pytest
from raw_sockets import free_ports

from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.clusters.process_cluster import ProcessCluster


@pytest.fixture(name="kind", params=[LocalCluster, ProcessCluster])
def kind_of_cluster(request):
    return request.param


@pytest.fixture(name="port")
def usual_port():
    """Return the port that all clusters of a test ask for."""
    return free_ports(1)[0]


def take_down(cluster):
    if isinstance(cluster, ProcessCluster):
        cluster.kill("n1")
    else:
        cluster.crash("n1")


@pytest.mark.parametrize("other_kind", [LocalCluster, ProcessCluster])
def test_a_new_cluster_leaves_the_port_of_a_server_that_is_down_alone(kind, other_kind, port):
    said = []
    with kind(["n1"], first_port=port) as first:
        take_down(first)
        with other_kind(["n1"], first_port=port, say=said.append) as second:
            first.restart("n1")
    assert first.addresses["n1"].port == port
    assert said == [f"Port {port} is in use; n1 takes {second.addresses['n1'].port}."]


def test_a_cluster_that_chose_its_port_earlier_but_starts_later_takes_another(kind, port):
    said = []
    late = kind(["n1"], first_port=port, say=said.append)
    with kind(["n1"], first_port=port) as first:
        take_down(first)
        with late:
            first.restart("n1")
    assert first.addresses["n1"].port == port != late.addresses["n1"].port
    assert len(said) == 1 and said[0].startswith("Another program took")


def test_the_port_of_a_cluster_that_has_stopped_goes_to_the_next_one(kind, port):
    with kind(["n1"], first_port=port) as first:
        take_down(first)
    with kind(["n1"], first_port=port) as second:
        assert first.addresses["n1"].port == second.addresses["n1"].port == port
