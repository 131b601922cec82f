"""§5.4.1, §7: a follower may time out while it saves a snapshot. Its log then changes although it is a candidate."""

from telling import Telling, broken

from raft_threads.configuration import Configuration
from raft_threads.log import SnapshotMetadata
from raft_threads.server.events import events

# n1 and n2 have two committed entries. n3 has none, and has become a candidate.
BEHIND = "three; elect n1 1 n2; append n1 2; replicate n1 n2; commit n1 2; campaign n3 2"


def n3_installs_a_snapshot(up_to):
    told = Telling(BEHIND)
    told.logs["n3"] = told.logs["n1"][:up_to]
    metadata = SnapshotMetadata(up_to, 1, Configuration.of(told.states))
    told.tell(events.SnapshotInstalled, "n3", {"commit_index": up_to}, metadata=metadata, retained=False)
    return told


def test_a_candidate_may_get_a_vote_once_its_snapshot_has_made_it_up_to_date():
    n3_installs_a_snapshot(up_to=2).go_on("vote n2 n3; win n3")


def test_a_vote_is_still_wrong_if_the_voter_has_more_than_the_snapshot():
    told = n3_installs_a_snapshot(up_to=1)
    with broken("Election Restriction: n2 n3 2 1"):
        told.go_on("vote n2 n3")
