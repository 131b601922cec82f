"""§6: a peer may have moved since the operator's list was written, or since the configuration was."""

from contextlib import ExitStack, closing

import pytest
from raw_sockets import this_server

from raft_threads.configuration import Member
from raft_threads.messages import TimeoutNow, TimeoutNowReply
from raft_threads.server.network.addresses import Address
from raft_threads.server.network.peer_addresses import PeerAddresses
from raft_threads.server.network.tcp_transport import TcpTransport
from raft_threads.server.network.transport import PeerDidNotAnswer

HERE, OLD, NEW, NEWER = (Address(host, 1) for host in ("here", "old", "new", "newer"))
REQUEST = TimeoutNow(1, "n1")


@pytest.fixture
def listening():
    """Call it for a running transport on a free port. It answers each request with its `term`."""

    def start(server, term=1, **peers):
        transport = TcpTransport(
            this_server(server), {server: Address("127.0.0.1", 0), **peers}, lambda request: request
        )
        opened.enter_context(closing(transport)).start(lambda peer, request: TimeoutNowReply(term))
        return transport

    with ExitStack() as opened:
        yield start


def peers_at(given, configured):
    """Return what n1 knows of n2 after its start."""
    peers = PeerAddresses("n1", {"n1": HERE, "n2": given})
    peers.note_configuration({"n1": str(HERE), "n2": str(configured)})
    return peers


def failures_of(transport):
    """Call n2 until it answers; return how often that failed."""
    for failures in range(5):
        try:
            transport.call("n2", REQUEST, 20.0)
        except PeerDidNotAnswer:
            continue
        return failures
    raise AssertionError("n2 is not found")


@pytest.mark.parametrize("in_list, in_configuration, failures", [("n9", "n2", 1), ("n2", "n9", 0)])
def test_a_server_first_tries_the_address_in_its_list_and_then_that_in_the_configuration(
    listening, in_list, in_configuration, failures
):
    places = {server: listening(server).listens_at for server in ("n2", "n9")}
    n1 = listening("n1", n2=places[in_list])
    n1.use_addresses({"n2": str(places[in_configuration])})
    assert (failures_of(n1), failures_of(n1)) == (failures, 0)
    assert n1.peers.tell("n2") == n1.peers.tell("n2") == places["n2"]


def test_a_connection_to_a_former_address_is_no_longer_used(listening):
    n1 = listening("n1")
    for term in (1, 2):
        n1.use_addresses({"n2": str(listening("n2", term).listens_at)})
        assert n1.call("n2", REQUEST, 20.0).term == term


def test_a_later_configuration_moves_a_server_but_does_not_repeat_old_news():
    peers = peers_at(given=NEW, configured=OLD)
    peers.note_configuration({"n2": str(OLD), "n3": "there:1"})
    assert peers.in_use == {"n1": HERE, "n2": NEW, "n3": Address("there", 1)}
    peers.note_configuration({"n2": str(NEWER)})
    assert peers.in_use["n2"] == NEWER


def test_two_threads_that_fail_at_one_address_do_not_return_to_it():
    peers = peers_at(given=NEW, configured=OLD)
    for _ in range(2):
        peers.note_attempt("n2", NEW, answered=False)
    assert peers.in_use["n2"] == OLD


def test_clients_hear_both_addresses_in_turn_until_one_has_answered():
    peers = peers_at(given=NEW, configured=OLD)
    assert [peers.tell("n2") for _ in range(3)] == [NEW, OLD, NEW]
    assert peers.tell("n9") is None


def test_a_membership_change_gets_the_addresses_that_work():
    members = (Member("n1", "old:1"), Member("n2", "old:1"), Member("n3", "there:1"))
    peers = peers_at(given=NEW, configured=OLD)
    assert peers.renew(members) == (Member("n1", "here:1"), *members[1:])
    peers.note_attempt("n2", NEW, answered=True)
    assert peers.renew(members) == (Member("n1", "here:1"), Member("n2", "new:1"), members[2])


def test_servers_that_refuse_each_other_say_so_once_as_a_warning(listening, caplog):
    """An operator must act: it is no use to try again."""
    n1 = listening("n1", n2=listening("n9").listens_at)
    for _ in range(3):
        with pytest.raises(PeerDidNotAnswer):
            n1.call("n2", REQUEST, 20.0)
    assert [record.getMessage() for record in caplog.records if record.levelname == "WARNING"] == [
        "n9 rejects n1 at 127.0.0.1: this is server n9, not n2; check the addresses",
        "n2 rejects n1: this is server n9, not n2; check the addresses",
    ]
