"""`check-raft` on programs that leave out fields: 0, false and [] as with Go's `omitempty`, or first_index."""

import pytest
from planted_rafts import MISTAKES, OMITS_EMPTY, Variant, rule_named, without_states
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft.recognize_rpcs import Messages
from raft_threads.messages import AppendEntries, RequestVote

ASKS = {"type": "request_vote", "term": 1}
APPENDS = {"type": "append_entries", "term": 1}


def test_the_mistake_of_figure_8_is_found_although_empty_fields_are_left_out(tmp_path):
    changes = {**MISTAKES["entries of old terms counted"].changes, **OMITS_EMPTY}
    said = check_virtually(without_states(Variant(changes)), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "F2.Leaders.4"), said


def test_an_index_that_is_left_out_is_0():
    assert Messages().read("n1", "n2", ASKS).request == RequestVote(1, "n1", 0, 0)
    assert Messages().read("n1", "n2", APPENDS).request == AppendEntries(1, "n1", 0, 0, (), 0)


@pytest.mark.parametrize("body", [ASKS, APPENDS])
@pytest.mark.parametrize("unknown", [{"log_length": 4}, {"position": "4/1"}, {"last": {"at": 4}}])
def test_an_index_that_may_have_another_name_is_not_taken_for_0(body, unknown):
    messages = Messages()
    assert messages.read("n1", "n2", {**body, **unknown}) is None
    assert messages.read("n1", "n2", body) is None


def test_a_program_that_sends_an_index_of_0_means_something_else_by_none():
    messages = Messages()
    messages.read("n1", "n2", {**APPENDS, "prev_log_index": 0})
    assert messages.read("n1", "n2", APPENDS) is None


def test_a_reply_without_a_flag_says_no_once_another_has_shown_how_to_say_yes():
    messages = Messages()
    messages.read("n1", "n2", ASKS)
    replies = [{"type": "vote", "term": 1, **flag} for flag in ({}, {"vote_granted": True}, {})]
    assert [messages.describe("n2", "n1", reply).answer for reply in replies] == [None, True, False]


def test_a_program_that_prints_a_compacted_log_is_asked_for_first_index(tmp_path):
    compacts = Variant({"self.log[1:]], first_index=1": "self.log[1 + self.commit_index // 5 * 5 :]]"})
    said = check_virtually(compacts, tmp_path, "--time=1")
    assert said.code == 2 and 'print "first_index"' in said.err, said
