"""`break` marks the step in which a rule is missing, and shows that step, its effect, and what has gone wrong."""

import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest
from refresh_pages import output

from raft_threads.learn.rules import RULES
from raft_threads.learn.rules.break_command import perform
from raft_threads.learn.rules.play_schedule import first_loss
from raft_threads.learn.rules.rule import Missed
from raft_threads.server.events import events

# Each rule that has a schedule, and its marked line. A long one continues below.
MARKED = dict(
    line.split(" ", 1)
    for line in """\
F2.State.1 n2 starts
F2.State.2 n2 has forgotten its vote for n1
F2.State.3 n2 ->n1 AppendEntriesReply(term 1, success)
F2.State.4 n1 sets commit_index to 2
F2.State.5 n1 sets last_applied to 2, with an empty state machine
F2.State.7 n1 sets match_index to 1 for all servers
F2.RequestVote.1 n2 votes for n3
F2.RequestVote.2 n2 votes for n3
F2.RequestVote.2.1 n2 votes for n3
F2.RequestVote.2.2 n2 votes for n3
F2.AppendEntries.1 n3 follows n1 in term 2
F2.AppendEntries.2 n1 appends 3: no-op
F2.AppendEntries.3 n1 appends 3: no-op
F2.AppendEntries.4 n2 deletes 2
F2.AppendEntries.5 n1 gets n2's heartbeat, and commits up to entry 2
F2.AllServers.1 n1 applies 2: lost
F2.AllServers.2 n1 <-n3 AppendEntriesReply(term 2, rejected)
F2.Followers.1 n2 gets this request, and does not answer
F2.Followers.2 n2 does not restart its election timer
F2.Candidates.1 n1 starts no election
F2.Candidates.1.1 n2 candidate, term 1
F2.Candidates.1.2 n1 does not record its own vote in voted_for
F2.Candidates.1.3 n1's next timeout is 150 ms again, like all others
F2.Candidates.1.4 n1 sends no RequestVote
F2.Candidates.2 n1 leads term 1
F2.Candidates.3 n3 gets this, and remains a candidate
F2.Candidates.4 n1 has lost, and will start no other election
F2.Leaders.1 n1 is idle from now on, and sends no heartbeats
F2.Leaders.2 n1 ->client CommandResult({"ok":true})
F2.Leaders.3 n1 ->n3 AppendEntries(term 1, prev 0/0, [], commit 0)
F2.Leaders.3.1 n1 does not advance n3's next_index and match_index
F2.Leaders.3.2 n2 ->n3 AppendEntries(term 2, prev 1/1, [2/2 no-op], commit 0)
F2.Leaders.4 n1 commits 1
F13.1 n3 follows n1 in term 2
F13.2 n3 creates no file, so it can't store the chunk
F13.3 n3 ->n1 InstallSnapshotReply(term 1, 200 bytes stored)
F13.4 n3 takes this for the last chunk, finds the snapshot
F13.5 n3 ->n2 InstallSnapshotReply(term 2, 0 bytes stored)
F13.6 n3 discards its whole log, and so entry 3
F13.7 n1 keeps its entry 3
F13.8 n3 does not reset its state machine to the snapshot
F13.Leaders.1 n1 ->n3 InstallSnapshot(term 1, snapshot 2/1, bytes 331–431, done)
F13.Followers.1 n2 does not restart its election timer
S6.1 n3 appends 2: C_new
S6.2 n1 sends n2 only heartbeats, without entry 2
S6.3 n1's timeout elapses, but it starts no election, because
S6.4 n4 counts three votes of five, although only
S6.5 n3 appends 2: no-op
S6.6 n1 has C_new in its log, but has forgotten
S6.7 n3 appends 2–3
S6.8 n1 commits 2
S6.9 n1 appends 2: C_old,new
S6.10 n1 appends C_new, and steps down in the same step
S6.11 n1 commits 3–4
S6.12 n1 <-n2 RequestVote(term 2, last 0/0)
S7.1 n1 captures its state machine before it applies entry 2,
S7.2 n3's snapshot says that entry 1 is from term 3
S7.3 n1's snapshot has the first configuration, and
S7.4 n2 discards entry 1, and only then begins to write the
S7.5 n1 ->n3 AppendEntries(term 1, prev 2/1, [], commit 2)
S7.6 n1's log has reached 1000 bytes, but it takes no
S7.7 n1 has written the state as it is now, with the effect of
S8.2 n2 appends 2: x=1
S8.3 n1 <-client Command(#2 x=2)
S8.4 n1 <-client Command(#1 x+=a)
S8.5 n1 executes #2 a second time
S8.6 n2 reads at 1
S8.7 n2 appends no no-op
S8.8 n1 reads at 1
""".splitlines()
)
_COLUMNS = r"^(-->|   ) *[\d.]+ +(?:(?:[FCL]\d+|\|) +)*"


@cache
def screen_of(rule):
    """Return the output from the time line on, without the columns of the time line."""
    return re.sub(_COLUMNS, r"\1", output(f"break {rule}").partition("  seconds ")[2], flags=re.MULTILINE)


def has_in_order(text, parts):
    return re.search(".*".join(map(re.escape, parts.split("; "))), text, re.DOTALL)


def test_the_table_has_every_rule_that_has_a_run():
    assert list(MARKED) == [rule.id for rule in RULES.values() if rule.schedule]


@pytest.mark.parametrize("rule", MARKED)
def test_the_arrow_is_on_the_step_in_which_the_rule_is_missing(rule):
    assert re.findall(r"^-->(\S.*)", screen_of(rule), re.MULTILINE) == [MARKED[rule]]
    assert ".." not in screen_of(rule).replace("...", "")


@pytest.mark.parametrize(
    "rule, parts",
    [
        ("F2.State.2", "n2 votes for n1; n2 crashes; n2 starts; -->; n2 votes for n3"),
        ("F2.State.5", "n1 crashes; n1 starts, 2 entries; -->; n1 reads at 3"),
        ("S6.5", "-->; n1 crashes; n1 starts, 3 entries; n1 leads term 2"),
        ("F13.8", "n1 snapshot 1–2; n3 installs snapshot 1–2; -->; n3 leads term 2; n3 reads at 3"),
        ("S7.2", "n3 snapshot 1; -->; RequestVote(term 4, last 1/3); n3 leads term 4"),
        ("S7.7", "n1 snapshot 1; -->; n1 crashes; n1 starts, 1 entry; n1 reads at 3"),
        ("S8.5", '<-client Command(#2 x+=a); LOST; <-client Command(#2 x+=a); n1 applies 5; -->; "value":"aa"'),
        ("S8.8", 'n2 <-client Command(x=1); n2 ->client; n1 <-client Query(get x); -->; "value":null'),
    ],
)
def test_the_cause_and_its_effect_are_both_on_the_screen(rule, parts):
    assert has_in_order(screen_of(rule), parts), screen_of(rule)


@pytest.mark.parametrize("rule", [rule for rule in MARKED if rule.startswith("S8.")])
def test_each_run_of_section_8_shows_its_client(rule):
    assert " <-client " in screen_of(rule)


@pytest.mark.parametrize(
    "rule, facts",
    [
        ("S6.1", "n1 n2: members n1 n2 n3; n3 n4 n5: members n1 n2 n3 n4 n5"),
        ("S6.6", "n1 n2: members n1 n2 n3; n3 n4 n5: members n1 n2 n3 n4 n5"),
        ("F13.5", "n2: snapshot up to entry 2; n3: has received 100 bytes of n1's snapshot"),
        ("F13.8", "n1 n2: state machine x=1; n3: state machine is empty"),
        ("S7.2", "n3: snapshot up to entry 1 of term 3"),
        ("S7.6", "n1: its log has 2331 bytes, and the threshold for a snapshot is 1000"),
        ("S8.5", "n1 n2 n3: state machine y=1 x=aa; session 2"),
        ("S8.7", "n2: a read waits for entry 2, but commit_index is 0"),
    ],
)
def test_the_last_picture_has_what_went_wrong(rule, facts):
    assert has_in_order(screen_of(rule).partition("known to be committed")[2], facts), screen_of(rule)


def test_an_entry_that_is_in_a_snapshot_is_drawn_as_committed_in_the_other_logs():
    assert "n2 follower, term 1  [1 no-op] [1 x=a]\n" in screen_of("F13.6")


def test_a_server_whose_disk_is_full_is_drawn_as_stopped_and_the_verdict_names_it():
    screen = " ".join(screen_of("S7.6").split())
    assert "n1 stopped, term 1" in screen and "n1 fails: cannot write to data directory n1: the disk is full" in screen


@pytest.mark.parametrize("rule", MARKED)
def test_the_picture_and_the_verdict_fit_80_columns_and_earlier_states_are_called_so(rule):
    end = screen_of(rule).partition("the step in which the rule is missing")[2]
    before, *states = re.split(r"^   n\d: \w+ in term \d", end, flags=re.MULTILINE)
    assert max(map(len, before.splitlines())) <= 80
    assert before.endswith("may be earlier than those in the picture:\n") == bool(states)


def test_the_last_picture_of_an_election_has_nothing_of_later_sections():
    assert "( ) not yet\n\n" in screen_of("F2.RequestVote.2.1")


def test_a_server_that_waits_for_a_commit_is_not_said_to_use_a_configuration_before_that():
    records = first_loss(RULES["S6.6"]).recorded.records
    changes = [each for each in records if isinstance(each, events.ConfigurationChanged)]
    assert all(each.index <= each.state.commit_index for each in changes)
    assert [each.index for each in changes if each.server == "n1"] == [2, 3, 0], "a restart forgets what is committed"


def test_if_a_readers_edit_removes_the_named_step_the_first_difference_is_marked(capsys):
    rule = replace(RULES["F2.State.2"], missed=Missed("n2 crashes; n7 starts", "n7 is not there"))
    perform(rule, rule.schedule, None, whole=False)
    out = capsys.readouterr().out
    assert re.search(r"^-->.* n2 votes for n3$", out, re.MULTILINE) and "n7" not in out


def test_a_diagram_of_a_run_with_clients_can_be_drawn(say):
    assert say("break S8.5 --diagram run.svg").code == 0 and "<svg " in Path("run.svg").read_text(encoding="utf-8")


def test_the_snapshot_is_missed_at_the_entry_with_which_the_log_reaches_its_limit():
    index = int(re.findall(r"n1 appends (\d+).*\n-->", screen_of("S7.6"))[0])
    sizes = [len(entry.line) for entry in first_loss(RULES["S7.6"]).cluster.log_of("n1")]
    assert sum(sizes[: index - 1]) < 1000 <= sum(sizes[:index])
