"""Where `step` stops for the rules of Fig. 13 and of §6 to §8, in the order of the rule book."""

from raft_threads.learn.rules.stops.stop import Stop

STOPS = (
    # Fig. 13
    Stop(
        "F13.1",
        "test_a_chunk_of_a_deposed_leader_is_refused_although_it_is_the_next_one",
        "request.term; state.current_term; request.offset; state.incoming.bytes_stored",
        "The chunk starts exactly where the stored bytes end. But term 4 has begun since the transfer started, so n2 "
        "rejects the chunk, and the reply tells its sender about the new term.",
    ),
    Stop(
        "F13.2",
        "test_chunks_are_stored_one_after_the_other",
        "request.offset; request.last_included_index; state.incoming",
        "Offset 0 marks the first chunk. n2 notes in `incoming` which snapshot it is receiving, and from then on "
        "accepts only chunks of that snapshot.",
    ),
    Stop(
        "F13.3",
        "test_after_a_lost_or_repeated_chunk_the_follower_says_where_to_continue[11-1-False]",
        "request.offset; len(request.data); state.incoming.bytes_stored",
        "n2 has already stored these six bytes, but the leader sent them again, as it does after a lost reply. "
        "Appending them a second time would corrupt the snapshot, so the function returns False.",
    ),
    Stop(
        "F13.4",
        "test_a_follower_that_is_far_behind_gets_the_snapshot_in_chunks",
        "request.done; request.offset; len(request.data); state.incoming.bytes_stored",
        "`done` is False, so n3 only notes how many bytes it has. Its log and its state machine stay as they are "
        "until the last chunk has arrived.",
    ),
    Stop(
        "F13.5",
        "test_a_newer_snapshot_of_the_same_leader_takes_the_place_of_an_earlier_one",
        "request.offset; request.last_included_index; state.incoming.last_included_index",
        "n2 has part of a snapshot up to entry 5, and now one up to entry 8 begins. The newer snapshot covers "
        "everything in the older one, so n2 drops the part that it has.",
    ),
    Stop(
        "F13.6",
        "test_entries_after_the_snapshot_are_kept_when_its_last_entry_is_in_the_log",
        "metadata.last_included_index; metadata.last_included_term; state.log.term_at(5)",
        "n2's entry 5 has the same term as the snapshot's last entry, so the snapshot covers a prefix of this log. "
        "Entries 6 and 7 stay, because n2 may have acknowledged them.",
    ),
    Stop(
        "F13.7",
        "test_the_entire_log_is_discarded_when_it_lacks_the_snapshots_last_entry[another term]",
        "metadata.last_included_index; metadata.last_included_term; state.log.term_at(5)",
        "n2's entry 5 is not the one that was committed. So entry 6, which was appended after it, is discarded too, "
        "although the snapshot does not reach that far.",
    ),
    Stop(
        "F13.8",
        "test_a_server_starts_from_its_snapshot_and_the_entries_after_it",
        "state.last_applied; state.log.start.last_included_index",
        "n2 has restarted with an empty state machine, and entries 1 to 6 are gone from its log. Only the snapshot "
        "has their effect, so n2 loads it, as after an InstallSnapshot. It has forgotten that entry 7 is committed.",
        when="state.last_applied < state.log.start.last_included_index",
    ),
    Stop(
        "F13.Leaders.1",
        "test_a_follower_that_is_far_behind_gets_the_snapshot_in_chunks",
        "self._offset; self._monitor.options.max_chunk_bytes; self._reader.size_bytes",
        "n3 has replied that it stores the first 100 bytes, so the second chunk starts there. `done` stays False "
        "until a chunk reaches the end of the snapshot.",
        when="self._offset > 0",
    ),
    Stop(
        "F13.Followers.1",
        "test_each_chunk_restarts_the_election_timer[more to come]",
        "type(reply); reply.bytes_stored; reply.term; request_term",
        "The snapshot is far from complete, but the terms are equal, so this chunk came from the current leader. It "
        "counts like a heartbeat.",
    ),
    # §6
    Stop(
        "S6.1",
        "test_the_leader_first_creates_c_old_new",
        "state.configuration; state.catch_up.new_members; state.catch_up.caught_up",
        "The new servers have caught up, but the leader does not switch to C_new yet. The entry in the last line "
        "contains both sets of servers: it is C_old,new.",
        when="state.catch_up is not None and len(state.catch_up.caught_up) == 2",
    ),
    Stop(
        "S6.2",
        "test_a_leader_replicates_to_all_servers_of_both_configurations",
        "self.configuration; self.next_index",
        "n1 has just appended C_old,new, and asks which servers need a next_index. The answer includes n4 and n5, "
        "because nothing can be committed without a majority of C_new.",
        when="self.configuration.is_joint",
    ),
    Stop(
        "S6.3",
        "test_a_server_of_either_configuration_may_start_an_election_in_joint_consensus[n1-True]",
        "state.id; state.configuration",
        "The change will remove n1, yet n1 may still run for election. It could be the only server whose log is "
        "up-to-date enough to win.",
    ),
    Stop(
        "S6.4",
        "test_joint_consensus_needs_a_majority_of_each_configuration[three of five]",
        "self.members; self.new_members; agreeing",
        "`members` is C_old, and `new_members` is C_new. Three of the five servers agree, and n1 and n2 are a "
        "majority of C_old. But only n4 belongs to C_new, and one out of three is not enough.",
    ),
    Stop(
        "S6.5",
        "test_a_configuration_is_an_entry_of_the_leaders_term",
        "state.configuration; configuration",
        "The new configuration becomes entry 3, with the leader's term. No special RPC is needed, because "
        "AppendEntries carries it like a command.",
    ),
    Stop(
        "S6.6",
        "test_the_latest_configuration_in_the_log_is_in_force_committed_or_not[C_old,new]",
        "self.log.configuration; self.log.configuration_index; self.commit_index",
        "Entry 1 contains C_old,new and is not committed. n1 uses it anyway: the function does not look at "
        "commit_index at all.",
    ),
    Stop(
        "S6.7",
        "test_the_leader_creates_c_new_once_c_old_new_is_committed[not committed]",
        "state.configuration; state.log.configuration_index; state.commit_index",
        "C_old,new is entry 2, which is not committed yet, so servers that know only C_old could still elect a "
        "leader. Appending C_new now would let two separate majorities decide, so n1 waits.",
    ),
    Stop(
        "S6.8",
        "test_new_servers_are_not_considered_for_majorities[only the new servers]",
        "state.match_index; state.configuration",
        "n4 and n5 are in match_index but not in the configuration, so their copies of entry 2 don't count. n2 and "
        "n3 could still elect a leader that lacks this entry.",
    ),
    Stop(
        "S6.9",
        "test_joint_consensus_begins_when_all_new_servers_have_caught_up[one of two]",
        "state.catch_up.learners; state.catch_up.caught_up",
        "`record_catch_up` has found that n4 keeps up, but not yet that n5 does. So the function returns early, and "
        "the cluster goes on committing with its old majority.",
        inside="raft_threads.membership.begin_joint_consensus_if_caught_up",
    ),
    Stop(
        "S6.10",
        "test_a_leader_that_is_not_in_c_new_steps_down_once_that_is_committed[not yet]",
        "state.configuration; state.log.configuration_index; state.commit_index",
        "n1 is not in C_new, but C_new is entry 2, which is not committed yet. n1 remains leader, because it still "
        "has to replicate that entry.",
    ),
    Stop(
        "S6.11",
        "test_a_leader_that_is_not_in_c_new_does_not_count_itself[the leader and n2]",
        "self.servers; values",
        "`values` is the leader's match_index. n1 and n2 store entry 2, but the loop looks only at the servers of "
        "the configuration. n1 is not one of them, and n2 alone is not a majority.",
    ),
    Stop(
        "S6.12",
        "test_a_server_that_hears_from_a_leader_disregards_requests_for_votes[True]",
        "request.candidate_id; request.term; hears_from_leader",
        "Normally a newer term would win, and depose the leader. But this server has just heard from that leader, so "
        "it neither votes nor adopts term 9.",
    ),
    # §7
    Stop(
        "S7.1",
        "test_a_snapshot_covers_just_what_was_applied",
        "state.last_applied; state.commit_index",
        "Entry 4 is committed, but the state machine has not applied it yet. So the snapshot must end at entry 3, or "
        "entry 4 would be skipped after a restart.",
    ),
    Stop(
        "S7.2",
        "test_a_snapshot_covers_just_what_was_applied",
        "index; self.term_at(index)",
        "The server is in term 9, but the snapshot records the term of entry 3, which is 2. Once that entry is "
        "discarded, the consistency check for entry 4 depends on this number.",
    ),
    Stop(
        "S7.3",
        "test_a_snapshot_has_the_configuration_that_was_the_latest_there[at the change]",
        "index; self.start.configuration; self.configuration",
        "The snapshot will replace entry 6, which changed the configuration. So it has to store that configuration, "
        "or the server would restart with the older one.",
    ),
    Stop(
        "S7.4",
        "test_a_server_keeps_its_entries_until_the_snapshot_is_on_disk",
        "self.captured.metadata.last_included_index; self._state.log.first_index",
        "The snapshot is still only in memory, and the log is complete. Step into `_write`: it calls "
        "`discard_what_it_replaces` only after the file is on disk and has replaced the old one.",
    ),
    Stop(
        "S7.5",
        "test_a_follower_needs_the_snapshot_when_its_next_entry_is_discarded[leader-5-True]",
        "peer; state.next_index[peer]; state.log.first_index",
        "n2 needs entry 5 next, but n1's log starts at entry 6. No AppendEntries can fill that gap, so n1 sends its "
        "snapshot.",
    ),
    Stop(
        "S7.6",
        "test_a_snapshot_is_due_when_the_log_reaches_a_fixed_size_in_bytes[0-True]",
        "state.log.size_bytes; threshold; state.last_applied",
        "The log has just reached the threshold. All three entries are applied, so a snapshot would free all of it, "
        "and the function returns True.",
    ),
    Stop(
        "S7.7",
        "test_a_snapshot_has_the_state_of_the_moment_when_it_was_taken",
        "self.items",
        "The records are made later, from a copy. The test changes the store in the meantime, and without `copy()` "
        "those changes would end up in a snapshot that claims to be older.",
    ),
    # §8
    Stop(
        "S8.1",
        "test_a_client_first_asks_a_randomly_chosen_server",
        "servers; runtime.random.random()",
        "The test has fixed the random number. The client does not know the leader yet, so it starts at position "
        "int(0.5 * 3) = 1, which is n2.",
    ),
    Stop(
        "S8.2",
        "test_a_follower_rejects_a_command_and_names_the_leader",
        "monitor.state.role; monitor.state.leader_id",
        "n2 is a follower, so it raises NotLeader before it appends anything. The error names n1, whose AppendEntries "
        "n2 has seen, so the client knows where to go next.",
    ),
    Stop(
        "S8.3",
        "test_a_client_forgets_a_leader_that_does_not_answer",
        "address; self._leader",
        "The request that failed went to the server that the client thought was the leader. Once `_leader` is None, "
        "the client asks the servers in turn again.",
    ),
    Stop(
        "S8.4",
        "test_two_equal_commands_of_a_client_get_different_numbers_and_both_are_executed",
        "self._newest",
        "The client's first increment had number 1, and `_begin` gives this one number 2. Both commands are the same "
        "bytes, so only the number tells the servers that this is not a retry.",
        when="self._newest == 1",
    ),
    Stop(
        "S8.5",
        "test_a_command_that_is_sent_again_gets_the_first_answer_and_is_not_executed_again",
        "sequence; session.replies",
        "Command 1 has arrived a second time, and the session still has its reply. The client gets that reply again, "
        "so the counter stays at 1.",
        when="sequence in session.replies",
    ),
    Stop(
        "S8.6",
        "test_before_its_no_op_is_committed_a_leader_cannot_know_what_is_committed_and_waits_for_that[0-3]",
        "state.commit_index; state.current_term; state.log.first_index_of_term(state.current_term)",
        "commit_index is 0, but the previous leader may have committed entries 1 and 2. So the read has to wait for "
        "entry 3, the first one of n1's own term.",
    ),
    Stop(
        "S8.7",
        "test_the_no_op_commits_what_earlier_leaders_left_behind",
        "state.current_term; state.log.last_term; state.commit_index",
        "n1 may not commit entries 1 and 2 by counting replicas, because they are from earlier terms. The no-op "
        "becomes entry 3, and committing it commits them too.",
    ),
    Stop(
        "S8.8",
        "test_a_read_is_answered_after_a_majority_has_answered_heartbeats_sent_after_it_arrived[one answer is old]",
        "read_round; state.reads.answered; state.configuration",
        "n3's answer is from round 1, which was sent before this read arrived, and n3 may have voted for a new leader "
        "since. That leaves n1 and n2, two out of five, so the read waits.",
    ),
)
