"""§6: what a configuration decides, which one a server uses, and how it is written in the log."""

import pytest
from drawing import FIVE, THREE, configuration_entry, configured, joint, subsets_of

from raft_threads.configuration import Configuration, Member, format_configuration, parse_configuration
from raft_threads.entry_format import BadLine
from raft_threads.log import CONFIGURATION, LogEntry
from raft_threads.state import State

NEW = ("n3", "n4", "n5")
C_OLD, C_OLD_NEW, C_NEW, BLANK = Configuration.of(THREE), joint(THREE, NEW), Configuration.of(NEW), Configuration()


# The third point of joint consensus: agreement requires separate majorities from both configurations


@pytest.mark.rule("S6.4")
@pytest.mark.parametrize(
    "servers, decide",
    [(("n1", "n2"), False), (("n4", "n5"), False), (("n1", "n2", "n4"), False), (("n1", "n2", "n4", "n5"), True)]
    + [(("n1", "n3", "n4"), True)],
    ids=["only C_old", "only C_new", "three of five", "two of each", "n3 counts in both"],
)
def test_joint_consensus_needs_a_majority_of_each_configuration(servers, decide):
    """S6.4: A decision needs two of the three servers of C_old, and two of the three servers of C_new."""
    is_majority = C_OLD_NEW.is_majority(servers)

    why = "C_old,new needs a majority of each, or one term could have two leaders (Fig. 10)"
    assert is_majority == decide, why


@pytest.mark.rule("S6.4")
@pytest.mark.parametrize("configuration", [C_OLD, C_OLD_NEW, C_NEW], ids=["C_old", "C_old,new", "C_new"])
def test_any_set_that_decides_in_joint_consensus_meets_any_that_decides_in_either_configuration(configuration):
    """S6.4: So there is no time at which two sets can decide without a server in common (Fig. 11)."""
    sets = subsets_of(*FIVE)

    joint_majorities = list(filter(C_OLD_NEW.is_majority, sets))
    majorities = list(filter(configuration.is_majority, sets))

    assert joint_majorities
    assert all(set(one) & set(other) for one in joint_majorities for other in majorities)


@pytest.mark.rule("S6.4")
@pytest.mark.parametrize("servers", [("n1",), FIVE[:2], FIVE[:4], FIVE], ids=len)
def test_a_majority_has_reached_an_index_if_the_servers_there_are_a_majority(servers):
    """S6.4: For elections, votes are counted. For commitment, indexes are compared. Both must agree."""
    configuration = Configuration.of(servers)

    for present in subsets_of(*servers):
        reached = configuration.reached_by_majority({**dict.fromkeys(servers, 0), **dict.fromkeys(present, 1)})
        assert (reached == 1) == configuration.is_majority(present)


# "A server always uses the latest configuration in its log, regardless of whether the entry is committed"


@pytest.mark.rule("S6.6")
@pytest.mark.parametrize("latest", [(), (C_OLD_NEW,), (C_OLD_NEW, C_NEW)], ids=["C_old", "C_old,new", "C_new"])
def test_the_latest_configuration_in_the_log_is_in_force_committed_or_not(latest):
    """S6.6: A server uses a configuration as soon as its log has the entry."""
    n1 = configured(*latest, commit_index=0)

    configuration = n1.configuration

    assert configuration == [C_OLD, *latest][-1]
    assert n1.log.configuration_index == len(latest)
    assert n1.commit_index == 0


@pytest.mark.rule("S6.6")
def test_a_server_uses_a_configuration_as_soon_as_it_is_appended():
    """S6.6: From then on, the server's peers are those of that configuration."""
    n1 = configured(C_OLD_NEW)
    assert n1.peers == ["n2", "n3", "n4", "n5"]

    n1.log.append(configuration_entry(2, 1, C_NEW))
    assert n1.peers == ["n3", "n4", "n5"]


# Configurations "are stored and communicated using special entries in the replicated log"


@pytest.mark.parametrize(
    "configuration",
    [
        BLANK,
        C_OLD_NEW,
        Configuration((Member("n1", "127.0.0.1:3300"),), (Member("ü", "[::1]:1"),)),
        Configuration.of(f"{'n' * 250}{number:05}" for number in range(1000)),
    ],
    ids=["blank", "joint", "addresses", "the largest"],
)
def test_a_configuration_is_read_as_it_was_written(configuration):
    """S6.5: Every server reads the same configuration from the entry."""
    written = format_configuration(configuration)

    read = parse_configuration(written)

    assert read == configuration


# Not in the paper: addresses, the configuration of a server that waits to be added, and damaged entries


def test_during_a_change_a_server_is_reached_where_the_new_configuration_says():
    """Ours, not the paper's: a change can move a server to another address."""
    configuration = Configuration((Member("n1", "a:1"), Member("n2", "b:2")), (Member("n1", "c:3"),))

    addresses = configuration.addresses

    assert addresses == {"n1": "c:3", "n2": "b:2"}


def test_a_blank_configuration_decides_nothing(our_words):
    """Ours, not the paper's: a server that waits to be added cannot elect a leader, not even itself."""
    is_majority = BLANK.is_majority({"n1"})

    assert not is_majority
    assert BLANK.servers == ()
    with pytest.raises(ValueError, match=our_words("has no majority")):
        BLANK.reached_by_majority({"n1": 5})


@pytest.mark.parametrize(
    "data",
    [b"", b"[]", b"\xff", b"[" * 100_000, b"{}", b'{"servers":[]}', b'{"servers":{},"new_servers":null}']
    + [b'{"servers":{},"learners":{}}', b'{"servers":{"":"a:1"}}', b'{"servers":{"n1":1}}']
    + [b'{"servers":{"n\\n1":"a:1"}}', b'{"servers":{"n1":"a\\u0000"}}']
    + [b'{"servers":{"%s":""}}' % (b"n" * 256), b'{"servers":{"n1":"%s"}}' % (b"a" * 256)]
    + [b'{"servers":{%s}}' % b",".join(b'"n%d":""' % number for number in range(1001))],
)
def test_an_entry_without_a_valid_configuration_is_refused(data):
    """Ours, not the paper's: the entry comes from a socket or a disk."""
    entry = LogEntry(1, 1, CONFIGURATION, data)

    with pytest.raises(BadLine):
        parse_configuration(data)
    with pytest.raises(BadLine):
        LogEntry.from_line(entry.line)


# The servers of a State


@pytest.mark.beyond_the_paper
def test_the_servers_of_a_state_are_those_of_its_latest_configuration():
    """§6: Until the log contains a configuration, they are the servers with which the cluster began."""
    n1 = State(id="n1", servers=["n1", "n2", "n3"])
    assert n1.configuration.servers == THREE

    n1.log.append(configuration_entry(1, 1, C_NEW))
    assert n1.configuration.servers == NEW
