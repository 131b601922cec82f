"""An answer that does what its stub and the paper say is green, however much it differs from ours.

Models wrote the files in `module_answers` without a look at our functions or at any test, and left out optional parts.
If a new test makes one of them red, that test probably demands something that no stub says.
"""

from pathlib import Path

import pytest
from scratch_copies import WHOLE_CHECK, checked, checked_with, copy_for, run_only_stage

from raft_threads.learn.exercises.exercise import MODULES

pytestmark = [WHOLE_CHECK, pytest.mark.usefixtures("say")]

BOTH_TERMS = "state.current_term == request.term == reply.term"
NEW_ENTRY = ("log.append(entry)", "log.append_new(entry.term, entry.kind, entry.command)")
# The exercise, our text and the learner's, and the optional part that is then missing.
SOUND_EDITS = {
    "the last answer counts": (
        "election",
        ("state.votes.setdefault(peer, reply.vote_granted)", "state.votes[peer] = reply.vote_granted"),
        "keeping a voter's first answer if a different one follows",
    ),
    "only the request's term": (
        "election",
        (BOTH_TERMS, "state.current_term == request.term"),
        "ignoring a denial from a voter that has not adopted our term (§6)",
    ),
    "only the reply's term": (
        "election",
        (BOTH_TERMS, "state.current_term == reply.term"),
        "ignoring a denial in our term if its request is from an earlier one",
    ),
    "read rounds stay": ("election", ("state.reads.answered = {}", ""), "emptying state.reads.answered (§8)"),
    "an equal session": ("sessions", ("        return session\n", "        return Session(*session)\n"), ""),
    "new entries in a rule": ("F2.AppendEntries.4", NEW_ENTRY, ""),
    "new entries in a module": ("replication", NEW_ENTRY, ""),
}


@pytest.mark.soak
@pytest.mark.parametrize("module", MODULES)
def test_a_module_that_was_written_from_its_stubs_is_green(module):
    answer = Path(__file__).with_name("module_answers") / f"{module}.py"
    copy_for(module).write_bytes(answer.read_bytes())
    passed, said = checked(module)
    assert passed, said


@pytest.mark.soak
@pytest.mark.parametrize("name, edit, missing", SOUND_EDITS.values(), ids=SOUND_EDITS)
def test_a_sound_difference_is_green_and_is_told_what_it_leaves_out(name, edit, missing):
    passed, said = checked_with(name, *edit)
    assert passed, said
    assert said.splitlines()[3:] == ([f"Optional, and missing from yours: {missing}."] if missing else [])


@pytest.mark.parametrize("compares", ["True", "request.term == reply.term"])
def test_a_candidate_that_compares_neither_term_with_its_own_is_red(compares, monkeypatch):
    run_only_stage(1, monkeypatch)
    passed, said = checked_with("election", BOTH_TERMS, compares)
    assert not passed and "test_a_vote_of_an_earlier_election_does_not_count" in said, said


def test_a_follower_that_keeps_old_answers_but_numbers_its_read_rounds_anew_is_red(monkeypatch):
    run_only_stage(2, monkeypatch)
    passed, said = checked_with("election", "state.reads.answered = {}", "state.reads.newest = 0")
    assert not passed and "the read may be stale" in " ".join(said.split()), said


def test_a_red_report_that_quotes_a_docstring_also_says_what_is_required():
    passed, said = checked_with("election", "state.voted_for = None", "pass")
    _, _, quoted = said.partition("Yours must do this:")
    assert not passed and "Required: In the new term, we have not voted" in quoted, said
