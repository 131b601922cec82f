"""What the demo says of events, and what it leaves out (docs/demo.md)."""

import io
import re

import pytest

from raft_threads.configuration import Configuration
from raft_threads.learn.demo.narration import Narration
from raft_threads.learn.demo.stage import Stage
from raft_threads.log import COMMAND, CONFIGURATION, SESSION_COMMAND, LogEntry, SnapshotMetadata
from raft_threads.messages import AppendEntries, InstallSnapshot, RequestVote, TimeoutNow
from raft_threads.server.events import events
from raft_threads.server.events.events import Event, summarize
from raft_threads.sessions import session_command
from raft_threads.state import Role, State

NOW = summarize(State(id="n1", servers=("n1", "n2", "n3"), current_term=3))


def told(*observed: Event) -> list[str]:
    """Return what is said of the events `observed`, without the times."""
    out = io.StringIO()
    stage = Stage("fast", out)
    narration = Narration(stage, closely=False)
    for event in observed:
        narration.observe(event)
    stage.open()
    stage.close()
    return re.findall(r"\d\d:\d\d:\d\d  (.*)\n", re.sub(r"\n {10,}", " ", out.getvalue()))


def applied(index: int, kind: str, body: bytes, result: bytes = b"1") -> events.Applied:
    """Return that n1 applied an entry."""
    return events.Applied("n1", 0.0, NOW, LogEntry(index, 3, kind, body), result)


def test_of_entries_only_commands_are_told() -> None:
    """A reader who sees a configuration in force needs no echo when it is applied."""
    configuration = applied(1, CONFIGURATION, b'{"servers":{"n1":""}}', b"")
    assert told(configuration, applied(2, COMMAND, b"something")) == ["n1  applies entry 2: something"]


def test_a_command_that_comes_again_in_its_session_is_told_as_such_until_the_server_restarts() -> None:
    """§8: after a restart the server executes its log again."""
    second, same = (applied(index, SESSION_COMMAND, session_command(1, 2, 2, b"inc")) for index in (5, 7))
    third = applied(8, SESSION_COMMAND, session_command(1, 3, 3, b"inc"))
    restarted = events.Restarted("n1", 0.0, NOW, (), SnapshotMetadata())
    lines = told(second, same, third, restarted, second)
    again = "applies entry 7: #2 inc again: a duplicate, so it returns the first answer"
    assert [line[4:] for line in lines if "starts" not in line] == [
        "applies entry 5: #2 inc",
        again,
        "applies entry 8: #3 inc",
        "applies entry 5: #2 inc",
    ]


def ignored_election(term: int) -> list[Event]:
    """Return the events of an election of n3 that n1 ignores. n3 asks again with every heartbeat interval."""
    candidate = NOW._replace(term=term)
    ignored = events.RequestVoteDisregarded("n1", 0.0, NOW._replace(leader_id="n2"), "n3", term)
    return [events.ElectionTimedOut("n3", 0.0, candidate), events.BecameCandidate("n3", 0.0, candidate), *[ignored] * 3]


def test_a_candidate_that_is_ignored_in_every_term_is_reported_once_with_the_reason() -> None:
    """§6: a removed server never stops."""
    lines = told(*(event for term in range(4, 20) for event in ignored_election(term)))
    assert lines == told(*ignored_election(4), *ignored_election(5))
    assert [line for line in lines if "ignores" in line] == [
        "n1  ignores n3's request for a vote in term 4: it heard from leader n2 less than an election timeout ago (§6)",
        "n1  ignores n3 again. As long as that continues, we hide n3's elections.",
    ]


def test_its_elections_are_reported_again_once_it_gets_an_answer() -> None:
    vote = events.VoteGranted("n1", 0.0, NOW._replace(term=5), "n3")
    lines = told(*ignored_election(4), *ignored_election(5), vote, *ignored_election(6)[:2])
    assert "n1  votes for n3 in term 5: it is asked again, and no longer hears from a leader (§6)" in lines
    assert lines[-1] == "n3  starts an election for term 6, and votes for itself"


@pytest.mark.parametrize(
    "request_term, mine, reason",
    [
        (2, {}, "the request is from term 2, which is stale (§5.1)"),
        (3, {"voted_for": "n3"}, "it has already voted for n3, and a server has one vote per term (§5.2)"),
        (3, {"last_log_index": 1, "last_log_term": 1}, "its own log is more up-to-date than n2's (§5.4.1)"),
        (3, {"leader_id": "n3"}, "it heard from leader n3 less than an election timeout ago (§6)"),
        (3, {}, "no rule of Figure 2 explains that (§5.2)"),
    ],
)
def test_a_denied_vote_comes_with_its_reason_and_section(request_term, mine, reason) -> None:
    state = NOW._replace(**mine)
    asked = events.MessageReceived("n1", 0.0, state, "n2", RequestVote(request_term, "n2", 0, 0))
    assert told(asked, events.VoteDenied("n1", 0.0, state, "n2")) == [f"n1  denies n2 its vote in term 3: {reason}"]


@pytest.mark.parametrize(
    "was, cause, reason",
    [
        (
            Role.CANDIDATE,
            events.MessageReceived("n1", 0.0, NOW._replace(leader_id="n2"), "n2", AppendEntries(3, "n2", 0, 0, (), 0)),
            "n2 has won that term (§5.2)",
        ),
        (
            Role.LEADER,
            events.MessageReceived("n1", 0.0, NOW._replace(leader_id="n2"), "n2", AppendEntries(3, "n2", 0, 0, (), 0)),
            "n2's heartbeat carries this newer term (§5.1)",
        ),
        (
            Role.CANDIDATE,
            events.ElectionTimedOut("n1", 0.0, NOW._replace(role=Role.CANDIDATE)),
            "its election has timed out, and the next one needs pre-votes (Diss. §9.6)",
        ),
        (
            Role.LEADER,
            events.LostContact("n1", 0.0, NOW._replace(role=Role.LEADER)),
            "no majority has answered it for an election timeout (Diss. §6.2)",
        ),
    ],
)
def test_each_step_down_comes_with_its_reason_and_section(was, cause, reason) -> None:
    stepped_down = events.SteppedDown("n1", 0.0, cause.state._replace(role=Role.FOLLOWER), was)
    assert told(cause, stepped_down)[-1] == f"n1  steps down: now a follower in term 3, because {reason}"


@pytest.mark.parametrize("leader, section, rule", [("n3", "(§6)", "S6.12"), (None, "(not in the paper)", "")])
def test_only_a_server_that_hears_from_a_leader_cites_section_6_for_ignoring_a_candidate(leader, section, rule):
    ignored = events.RequestVoteDisregarded("n1", 0.0, NOW._replace(leader_id=leader), "n2", 4)
    assert ignored.reason().endswith(section)
    assert ignored.words().rule == rule


@pytest.mark.parametrize(
    "snapshot_index, entries, has",
    [
        (0, (), "an empty log"),
        (5, (), "a snapshot up to entry 5"),
        (5, (LogEntry(6, 3),), "a snapshot up to entry 5 and 1 entry on disk"),
    ],
)
def test_a_server_that_restarts_names_its_snapshot(snapshot_index, entries, has):
    restarted = events.Restarted("n1", 0.0, NOW, entries, SnapshotMetadata(snapshot_index))
    assert told(restarted) == [f"n1  starts as a follower in term 3, with {has}"]


@pytest.mark.parametrize("commit_index, source", [(5, "A snapshot"), (6, "n2's AppendEntries")])
def test_a_follower_learns_of_a_commit_from_a_snapshot_or_from_an_append_entries(commit_index, source):
    state = NOW._replace(leader_id="n2", commit_index=commit_index, last_included_index=5)
    assert events.CommitAdvanced("n1", 0.0, state, commit_index - 1).words().why.startswith(source)


def test_the_reason_for_a_commit_says_that_a_majority_is_enough_only_in_the_leaders_term():
    """Fig. 8. It does not say that this entry has that term, which is false where F2.Leaders.4 is left out."""
    state = NOW._replace(role=Role.LEADER, commit_index=2)
    assert events.CommitAdvanced("n1", 0.0, state, 1).words().why == (
        "A majority of the servers stores entry 2. That is enough only for an entry of the leader's own term."
    )


def test_of_messages_orders_and_chunks_are_told_and_heartbeats_are_not() -> None:
    """Diss. §3.10; §7, Fig. 13."""
    messages = (
        AppendEntries(3, "n2", 0, 0, (), 0),
        TimeoutNow(3, "n2"),
        InstallSnapshot(3, "n2", 20, 3, 100, b"12345", False),
    )
    assert told(*(events.MessageReceived("n1", 0.0, NOW, "n2", each) for each in messages)) == [
        "n1  is told by n2 to start an election at once",
        "n1  receives bytes 101 to 105 of n2's snapshot",
    ]


@pytest.mark.parametrize(
    "configuration, index, text",
    [
        (Configuration.of(["n1"]), 7, "n1  uses C_new = n1, from entry 7"),
        (Configuration.of(["n1"]), 0, "n1  uses the configuration n1, with which it started"),
        (
            Configuration(Configuration.of(["n1"]).members, Configuration.of(["n1", "n2"]).members),
            6,
            "n1  uses C_old,new = n1 and n1 n2, from entry 6",
        ),
    ],
)
def test_configurations_have_the_papers_names(configuration: Configuration, index: int, text: str) -> None:
    """§6, Fig. 11."""
    assert told(events.ConfigurationChanged("n1", 0.0, NOW, index, configuration)) == [text]
