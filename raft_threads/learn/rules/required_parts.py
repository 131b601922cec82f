"""What a learner's function must do, if neither the paper nor the docstring says it: a stub calls it required.

A reader of our function sees these things in its body, so they would only make its docstring longer.
"""

_OWN_DISK = "The leader counts itself only for what its own disk stores: state.match_index[state.id] (Diss. §10.2.1)."

REQUIRED_PARTS: dict[str, list[str]] = {
    # election.py
    "adopt_newer_term": [
        "In the new term, we have not voted and know no leader, so set voted_for and leader_id to None.",
        "Call `become_follower`, because it also empties what only candidates and leaders have.",
    ],
    "become_follower": [
        "Empty `votes`, next_index and match_index: only a candidate has the first, and only a leader the other two.",
        "Don't reset `reads.newest` unless you also empty `reads.answered`, or answers to old heartbeats could confirm "
        "a later read (§8).",
    ],
    "begin_election": ["The new term has no leader yet, so leader_id is None, and `votes` holds only our own vote."],
    "become_leader": [
        "The leader has no next_index of its own.",
        "Set leader_id to our own id, which clients ask for, and empty `votes`, because only a candidate has them.",
        "Call `append_no_op`, and don't append the entry yourself: the tests of Fig. 8 switch that function off.",
    ],
    # replication.py
    "handle_append_entries": ["Call `recognize_leader` unless the term is stale."],
    "recognize_leader": [
        "Note leader_id, so that we can redirect clients.",
        "Only a candidate has `votes`: `become_follower` empties them.",
    ],
    "append_entries_request": ["Send as many entries as the limits allow, counting the bytes of each `entry.line`."],
    "handle_append_entries_reply": [
        "Use the reply only if it `answers_our_leadership`.",
        "A success may complete a majority, so advance commit_index too.",
    ],
    "advance_commit_index": [_OWN_DISK],
    "index_stored_on_majority": [_OWN_DISK],
    "refusal_with_conflict": ["Set `conflict_term` and `conflict_index` as `AppendEntriesReply` describes them."],
    "record_saved": ["The write may complete a leader's majority, so call `record_own_disk` afterwards."],
    "record_own_disk": ["Do nothing unless we lead, because other servers have no match_index."],
    # membership.py
    "begin_change": [
        "Start to replicate to the new servers, and begin round 1 of each.",
        "Set `state.catch_up` even if there are no new servers, because `advance_change` takes the next step from "
        "there.",
    ],
    "refuse_impossible_change": [
        "`new_members` are invalid if there are none, if an id occurs twice, or if `parse_configuration` would reject "
        "their entry, because other servers could not read it."
    ],
    "record_catch_up": [
        "If the learner has caught up, just note that in `caught_up`, because `advance_change` takes the next step. "
        "After any other round before round MAX_ROUNDS, begin the next one.",
        "Any peer's reply may lead here, so also return -1 if no servers are catching up, or if `learner` is not one "
        "of them or has caught up already.",
    ],
    "give_up_change": [
        "Set `state.catch_up` to None, so that another change can begin, and let `follow_configuration` forget the new "
        "servers."
    ],
    "begin_joint_consensus_if_caught_up": [
        "C_old,new ends the catching up, so set `state.catch_up` to None. If it is None already, there is nothing to "
        "do."
    ],
    "step_down_if_removed": [
        "To step down, call `become_follower`, and set leader_id to None, or we would redirect clients to ourselves."
    ],
    "append_configuration": [
        "The entry's kind is CONFIGURATION, and `format_configuration` makes its command.",
        "Call `follow_configuration` afterwards, because the entry changes our peers.",
    ],
    "follow_configuration": [
        "We replicate to `state.peers`. A new one starts with our last index + 1 and with 0, as after an election.",
        "Delete a former peer from `state.reads.answered` too: if it is added again, it must not seem to have answered "
        "already.",
    ],
    # compaction.py
    "snapshot_is_due": ["A snapshot discards most entries if we have applied more than half of those in the log."],
    "has_too_many_entries": [
        "As in `snapshot_is_due`, the snapshot must discard most entries.",
        "If `limit` is None, the number of entries never makes a snapshot due.",
    ],
    "handle_install_snapshot_reply": [
        "`peer` has the snapshot if `bytes_stored` is None.",
        "As with AppendEntries, use the reply only if it `answers_our_leadership`, and decrease no index.",
    ],
    "handle_install_snapshot": [
        "Treat the term and the leader as for an AppendEntries.",
        "Reply with None as `bytes_stored` if the snapshot `is_known_already`, but with 0 to a stale term, because "
        "None says that we have the snapshot. Otherwise call `begin_receiving` if the request `begins_a_new_snapshot`, "
        "and reply with the bytes that we have of it so far, without this chunk.",
    ],
    "was_abandoned": ["Return False if no snapshot is arriving."],
    "record_reset": ["Use `metadata`, because a newer snapshot may have replaced the log during the reset."],
    # sessions.py
    "parse_session_command": [
        "Return None for a number that `is_number` rejects, and for numbers with which `session_command` would raise."
    ],
    "Sessions._execute_once": ["An empty answer is an answer, too, so its command is not executed again."],
    # state_machine.py
    "KeyValueStore.capture": ["Use `store_format.format_record`, so that `restore` reads any text back unchanged."],
}


def what_is_required(function: str) -> list[str]:
    """Return the notes that go with the docstring of `function`. A method is named like `Sessions.apply`."""
    return [f"Required: {says}" for says in REQUIRED_PARTS.get(function, ())]
