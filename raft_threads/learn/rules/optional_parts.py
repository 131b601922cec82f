"""What our functions do, and a learner's need not: a stub calls it optional, and a test shows if theirs does it."""

from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from raft_threads.learn.rules import Rule, are_of_figure_2, rules_asked_with

# No exercise requires the tests in the first file. Only those of Fig. 2 leave out the second one.
_OURS = "tests/paper/test_additions_to_the_paper.py::test_"
_LATER = "tests/paper/test_section_6_to_8_in_rules_of_figure_2.py::test_"
_STEPPING_DOWN = ("adopt_newer_term", "become_follower")


class OptionalPart(NamedTuple):
    """Something that these `functions` do: what it is called, and a `test` that asserts nothing else."""

    functions: tuple[str, ...]
    says: str
    test: str


OPTIONAL_PARTS = [
    OptionalPart(
        ("handle_request_vote_reply",),
        "keeping a voter's first answer if a different one follows",
        f"{_OURS}the_first_answer_of_a_voter_counts",
    ),
    OptionalPart(
        ("answers_our_candidacy",),
        "ignoring a denial in our term if its request is from an earlier one",
        f"{_OURS}a_voter_that_denies_an_earlier_request_is_asked_again",
    ),
    OptionalPart(
        ("answers_our_candidacy",),
        "ignoring a denial from a voter that has not adopted our term (§6)",
        f"{_LATER}a_voter_that_disregards_the_request_is_asked_again",
    ),
    OptionalPart(
        ("back_up_next_index",),
        "ignoring the answer to an earlier request",
        f"{_OURS}a_rejection_of_an_earlier_request_changes_nothing",
    ),
    OptionalPart(
        ("back_up_next_index",),
        "keeping next_index above match_index",
        f"{_OURS}next_index_stays_above_match_index",
    ),
    OptionalPart(
        ("back_up_next_index", "index_to_try_next"),
        "skipping exactly the entries of the conflicting term",
        f"{_OURS}next_index_skips_the_conflicting_term",
    ),
    OptionalPart(
        ("index_to_try_next",),
        "staying in range if a follower's answer makes no sense",
        f"{_OURS}the_index_to_try_next_is_in_range_whatever_the_follower_answers",
    ),
    OptionalPart(
        ("handle_append_entries",),
        "telling the leader where the conflict begins (end of §5.3)",
        f"{_OURS}a_rejection_says_where_the_conflict_begins",
    ),
    OptionalPart(
        ("begin_election", "vote_request"),
        "passing on told_to_stand (Diss. §4.2.3)",
        f"{_OURS}a_candidate_says_that_the_leader_asked_it_to_take_over",
    ),
    OptionalPart(
        ("begin_election",), "ending a Pre-Vote in an election (Diss. §9.6)", f"{_OURS}an_election_ends_a_pre_vote"
    ),
    OptionalPart(
        ("recognize_leader",), "ending a Pre-Vote for a leader (Diss. §9.6)", f"{_OURS}a_leader_ends_a_pre_vote"
    ),
    OptionalPart(
        _STEPPING_DOWN, "ending a Pre-Vote in a newer term (Diss. §9.6)", f"{_OURS}a_newer_term_ends_a_pre_vote"
    ),
    OptionalPart(_STEPPING_DOWN, "ending a leadership transfer (Diss. §3.10)", f"{_OURS}a_newer_term_ends_a_transfer"),
    OptionalPart(
        ("follow_configuration",),
        "ending a leadership transfer when its target is removed (Diss. §3.10)",
        f"{_OURS}a_transfer_ends_if_its_target_is_removed",
    ),
    OptionalPart(
        ("restarts_election_timer",),
        "not restarting the timer for a Pre-Vote (Diss. §9.6)",
        f"{_OURS}a_pre_vote_does_not_restart_the_election_timer",
    ),
    OptionalPart(("append_no_op",), "putting state.no_op into the entry", f"{_OURS}the_no_op_carries_the_clusters_id"),
    OptionalPart(("snapshot_metadata",), "keeping the cluster's id", f"{_OURS}a_snapshot_carries_the_clusters_id"),
    OptionalPart(
        ("KeyValueStore.capture",),
        "returning LazyRecords, so that another thread makes the records",
        f"{_OURS}the_store_leaves_its_records_to_another_thread",
    ),
    OptionalPart(_STEPPING_DOWN, "giving up a membership change (§6)", f"{_LATER}a_newer_term_ends_the_catching_up"),
    OptionalPart(
        ("become_leader_if_elected",),
        "requiring votes from both majorities in joint consensus (§6)",
        f"{_LATER}a_candidate_needs_both_majorities",
    ),
    OptionalPart(
        ("advance_commit_index", "index_stored_on_majority"),
        "requiring copies on both majorities in joint consensus (§6)",
        f"{_LATER}a_commit_needs_both_majorities",
    ),
    OptionalPart(
        ("become_leader",),
        "dropping a partly received snapshot (§7)",
        f"{_LATER}a_new_leader_drops_a_partial_snapshot",
    ),
    OptionalPart(
        ("restarts_election_timer",),
        "restarting the timer for a chunk of a snapshot (Fig. 13)",
        f"{_LATER}a_chunk_restarts_the_election_timer",
    ),
    OptionalPart(
        ("matches_previous_entry",),
        "accepting a previous entry that a snapshot has replaced (§7)",
        f"{_LATER}an_entry_in_the_snapshot_passes_the_consistency_check",
    ),
    OptionalPart(
        ("delete_conflicting_entries", "first_conflict"),
        "finding no conflict in entries that a snapshot has replaced (§7)",
        f"{_LATER}entries_in_the_snapshot_do_not_conflict",
    ),
    OptionalPart(
        ("append_new_entries",),
        "not appending entries that a snapshot has replaced (§7)",
        f"{_LATER}entries_in_the_snapshot_are_not_new",
    ),
    OptionalPart(
        ("Log.is_saved",),
        "noticing discarded entries that are still on disk (§7)",
        f"{_LATER}a_log_is_not_saved_while_the_disk_has_discarded_entries",
    ),
    OptionalPart(
        ("entries_to_apply",),
        "applying from a log that starts after a snapshot (§7)",
        f"{_LATER}the_entries_to_apply_follow_the_snapshot",
    ),
    OptionalPart(
        ("append_command",), "giving the entry its `kind` (§8)", f"{_LATER}an_entry_has_the_kind_of_its_command"
    ),
    OptionalPart(
        _STEPPING_DOWN, "emptying state.reads.answered (§8)", f"{_LATER}a_deposed_leader_forgets_who_has_answered_it"
    ),
]


def optional_parts_of(functions: Collection[str], rules: Sequence[Rule]) -> list[OptionalPart]:
    """Return what these `functions` may leave out, if they are written to follow `rules`."""
    parts = [part for part in OPTIONAL_PARTS if not set(part.functions).isdisjoint(functions)]
    return [part for part in parts if part.test.startswith(_OURS) or are_of_figure_2(rules)]


def optional_parts_for(rule: Rule) -> list[OptionalPart]:
    """Return what the function of `rule` may leave out, if it is written for that rule."""
    _, _, function = rule.function.split(".", 2)
    return optional_parts_of([function], rules_asked_with(rule))


def what_is_left_out(parts: Sequence[OptionalPart], failures_of: Callable[..., Collection[str]]) -> str:
    """Return a line on what a right answer leaves out; nothing if it passes all tests that our functions pass.

    `failures_of` runs pytest with its arguments and the learner's functions, and returns the tests that fail. No list
    foresees all that an answer may leave out. So if it has all `parts`, try the other optional tests.
    """
    failed = failures_of(*(part.test for part in parts)) if parts else ()
    missing = [part.says for part in parts if part.test in failed]
    if missing:
        return leaves_out(missing)
    other = next(iter(failures_of("-x", "tests/paper")), None)
    return "" if other is None else f"Yours fails an optional test that ours passes: {other}"


def leaves_out(missing: Sequence[str]) -> str:
    """Return the line that names the optional parts that are `missing`."""
    return f"Optional, and missing from yours: {'; '.join(missing)}."
