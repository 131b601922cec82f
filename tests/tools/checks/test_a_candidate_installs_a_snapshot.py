"""§5.4.1, §7: a follower may time out while it saves a snapshot. Its log then changes although it is a candidate."""

import json
from pathlib import Path

import pytest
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


def verdict_on_lines(say, begins_at=1, **late):
    """S3 runs for election without entries, then prints `late`, and gets the vote of S2, which has two."""
    first = {"term": 1, "role": "follower", "voted_for": 1, "commit_index": 0, "log": [], "first_index": 1}
    candidate = {"server": 3, "term": 2, "role": "candidate", "voted_for": 3, "first_index": begins_at}
    lines = [
        {"server": 1, "role": "candidate"},
        *({"server": server} for server in (2, 4, 5)),
        {"server": 1, "role": "leader", "log": [1, 1]},
        *({"server": server, "log": [1, 1]} for server in (2, 4)),
        {"server": 1, "role": "leader", "log": [1, 1], "commit_index": 2},
        candidate,
        {**candidate, **late},
        {"server": 2, "term": 2, "voted_for": 3, "log": [1, 1]},
    ]
    Path("run.jsonl").write_text("".join(json.dumps({**first, **line}) + "\n" for line in lines), encoding="utf-8")
    return say("check-trace run.jsonl")


@pytest.mark.parametrize("commit_index", [0, 2])
def test_entries_that_a_candidate_takes_from_an_old_leader_are_no_snapshot_even_if_committed(say, commit_index):
    said = verdict_on_lines(say, log=[1, 1], commit_index=commit_index)
    assert said.code == 1 and "F2.RequestVote.2.2" in said.out


@pytest.mark.parametrize("snapshot", [{"log": [], "first_index": 3}, {"log": [1], "first_index": 2}])
def test_a_printed_line_shows_a_snapshot_by_its_first_index_with_or_without_a_placeholder(say, snapshot):
    said = verdict_on_lines(say, commit_index=2, **snapshot)
    assert said.code == 0, said.out


def test_an_entry_right_after_an_earlier_snapshot_is_no_snapshot_either(say):
    said = verdict_on_lines(say, begins_at=2, log=[1], commit_index=2)
    assert said.code == 1 and "F2.RequestVote.2.2" in said.out


def test_our_events_show_a_snapshot_only_by_its_own_event():
    told = Telling(BEHIND)
    entries = told.logs["n3"] = told.logs["n1"][:2]
    told.tell(events.EntriesAppended, "n3", {"commit_index": 2}, entries=tuple(entries))
    with broken("Election Restriction: n2 n3 2 1"):
        told.go_on("vote n2 n3")
