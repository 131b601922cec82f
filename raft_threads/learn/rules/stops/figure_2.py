"""Where `step` stops for the rules of Fig. 2, in the order of the figure."""

from raft_threads.learn.rules.stops.stop import Stop

STOPS = (
    # State
    Stop(
        "F2.State.1",
        "test_a_new_term_is_saved_before_the_reply_and_survives_a_restart",
        "self.current_term; self.voted_for; self.saved_term_and_vote",
        "n1 has moved on to term 3, but its disk still says term 2. The function returns False, so n1 must write to "
        "its disk before it replies.",
    ),
    Stop(
        "F2.State.2",
        "test_no_server_votes_for_two_candidates_of_a_term[crashes and restarts]",
        "self._state.current_term; self._state.voted_for; self._state.saved_term_and_vote",
        "n3 has voted for n1, but so far only in memory. This write comes before the reply, so n3 still knows of its "
        "vote after the crash that follows.",
        when="self._state.id == 'n3' and self._state.voted_for == 'n1'",
    ),
    Stop(
        "F2.State.3",
        "test_a_changed_log_is_unsaved_until_the_disk_has_it",
        "self.last_index; self.saved_index",
        "Entry 2 is only in memory. The function returns False, so the server may not acknowledge that entry yet.",
        when="self.last_index == 2",
    ),
    Stop(
        "F2.State.4",
        "test_a_server_that_restarts_does_not_know_what_is_committed",
        "self.log.last_index; self.commit_index",
        "This is the end of the constructor, and the point is what it does not do. The disk held two entries, yet "
        "commit_index stays 0, because a leader may have replaced them in the meantime.",
    ),
    Stop(
        "F2.State.5",
        "test_committed_entries_are_applied_in_log_order_and_each_once",
        "state.last_applied; index; state.commit_index",
        "The state machine has just applied entries 1 and 2. Once last_applied says so, the server continues with "
        "entry 3 instead of applying them again.",
    ),
    Stop(
        "F2.State.6",
        "test_a_new_leader_expects_followers_to_match_and_knows_of_nothing_that_does",
        "state.log.last_index; state.next_index",
        "n1 knows nothing about the other logs, so it guesses that they match its own. Each next_index becomes 4, "
        "which is where its no-op entry will go.",
    ),
    Stop(
        "F2.State.7",
        "test_a_new_leader_expects_followers_to_match_and_knows_of_nothing_that_does",
        "state.log.last_index; state.match_index",
        "n2 has voted for n1, but a vote does not tell n1 which entries n2 stores. So match_index starts at 0 for n2 "
        "and n3. Only n1's own is 3.",
    ),
    # RequestVote RPC
    Stop(
        "F2.RequestVote.1",
        "test_a_vote_request_with_a_stale_term_is_rejected_with_the_current_one",
        "request.term; state.current_term; state.voted_for",
        "n1 has not voted yet, and the candidate's log is good enough. Only the old term makes n1 deny its vote.",
    ),
    Stop(
        "F2.RequestVote.2",
        "test_a_voter_denies_its_vote_to_a_candidate_with_an_older_log",
        "request.term; state.voted_for; request.last_log_term; state.log.last_term",
        "The candidate's term is current and n1 has not voted yet, so the first two conditions hold. The third one "
        "fails, because n1's log ends with a later term.",
    ),
    Stop(
        "F2.RequestVote.2.1",
        "test_a_server_votes_for_the_first_candidate_that_asks_in_a_term",
        "state.voted_for; candidate_id",
        "n1 has already voted for n2 in term 2, and now n3 asks in the same term. If n1 agreed, both could be elected.",
        when="candidate_id == 'n3'",
    ),
    Stop(
        "F2.RequestVote.2.2",
        "test_a_voter_denies_its_vote_to_a_candidate_with_an_older_log",
        "last_log_term; log.last_term; last_log_index; log.last_index",
        "The candidate has five entries and the voter only two. But the terms of the last entries are compared first, "
        "so the voter's shorter log is the more up-to-date one.",
    ),
    # AppendEntries RPC
    Stop(
        "F2.AppendEntries.1",
        "test_a_request_with_a_stale_term_is_rejected_with_the_current_one",
        "request.term; state.current_term; request.entries",
        "The new entry would fit this log, but it comes from the leader of term 2. The reply carries term 3, which "
        "makes that leader step down.",
    ),
    Stop(
        "F2.AppendEntries.2",
        "test_a_follower_refuses_entries_unless_it_has_the_one_before_them[another term]",
        "prev_log_index; prev_log_term; log.term_at(prev_log_index)",
        "Both logs have an entry 2, but the leader's is from term 2 and the follower's from term 1. These are "
        "different entries, so the follower must not append anything after its own.",
    ),
    Stop(
        "F2.AppendEntries.3",
        "test_a_conflicting_entry_and_all_that_follow_it_are_deleted",
        "entries; first_conflict(log, entries)",
        "Entry 2 matches the leader's and stays. Entry 3 has a different term, so the follower deletes it, along with "
        "entries 4 and 5, which the message does not even mention.",
    ),
    Stop(
        "F2.AppendEntries.4",
        "test_only_new_entries_are_appended_and_a_late_message_deletes_nothing[a late message]",
        "entries; log.last_index",
        "This message is late: the follower already has entry 2, and entry 3 as well. Nothing may change, because the "
        "leader may have counted the follower's copy of entry 3.",
    ),
    Stop(
        "F2.AppendEntries.5",
        "test_a_follower_commits_what_its_leader_has_committed_up_to_the_last_new_entry[leftover entries]",
        "leader_commit; last_new; state.commit_index",
        "The leader has committed four entries and n2 has four, but this heartbeat shows only that the logs match up "
        "to entry 1. The other three may differ from the leader's, so commit_index becomes 1.",
    ),
    # All Servers
    Stop(
        "F2.AllServers.1",
        "test_committed_entries_are_applied_in_log_order_and_each_once",
        "state.last_applied; state.commit_index; max_entries",
        "Entries 3 and 4 are not applied yet, but only entry 3 is returned. The follower doesn't know whether entry 4 "
        "is committed. If it isn't, a later leader might replace it.",
        when="state.last_applied == 2",
    ),
    Stop(
        "F2.AllServers.2",
        "test_a_leader_steps_down_when_a_reply_has_a_newer_term",
        "term; state.current_term; state.role",
        "n1 still thinks that it leads, but a reply shows that term 5 has begun. n1 steps down at once, without "
        "knowing whether that term has a leader.",
    ),
    # Followers
    Stop(
        "F2.Followers.1",
        "test_the_first_server_to_time_out_asks_the_others_and_they_answer",
        "peer; type(request); request.term",
        "A follower only reacts to requests. This thread takes the lock, and `_answer` calls the rule for the "
        "request, saves the vote, and returns the reply.",
    ),
    Stop(
        "F2.Followers.2",
        "test_the_current_leader_and_a_candidate_that_gets_the_vote_restart_the_election_timer"
        "[entries do not fit the log]",
        "type(reply); reply.success; reply.term; request_term",
        "The follower has rejected these entries, but the terms are equal, so they came from the current leader. That "
        "leader is alive, so the timer restarts and no election begins.",
    ),
    # Candidates
    Stop(
        "F2.Candidates.1",
        "test_the_first_server_to_time_out_asks_the_others_and_they_answer",
        "self._state.role; self.deadline; self._monitor.now()",
        "The election timeout has just elapsed. The first line increments the term and casts the server's own vote, "
        "and `restart_timer` resets the timer. The peer threads send RequestVote once `save` has finished.",
    ),
    Stop(
        "F2.Candidates.1.1",
        "test_after_a_split_vote_the_next_election_has_a_new_term",
        "state.current_term; state.votes",
        "All four servers have voted in term 2, and no candidate has three votes. Asking again would change nothing, "
        "but in term 3 every server can vote again.",
    ),
    Stop(
        "F2.Candidates.1.2",
        "test_to_begin_an_election_a_server_increments_its_term_and_votes_for_itself[Role.FOLLOWER]",
        "state.current_term; state.voted_for",
        "The vote for n3 belongs to term 3. For term 4, n1 counts its own vote in `votes`, and also records it in "
        "`voted_for`, so that it can't give the same vote to a rival.",
    ),
    Stop(
        "F2.Candidates.1.3",
        "test_each_candidate_draws_its_own_timeout_and_the_shortest_one_wins",
        "fraction; timing.election_timeout_min; timing.election_timeout_max",
        "All three servers time out together here, so the vote will be split. `fraction` is a new random number in "
        "each call, so next time one candidate starts before the others.",
        when="cluster.stream.counts['ElectionTimedOut'] == 3",
    ),
    Stop(
        "F2.Candidates.1.4",
        "test_a_candidate_asks_every_other_server_for_its_vote_until_it_has_an_answer[n3-True]",
        "peer; state.votes",
        "n2 has denied its vote, and is not asked again. n3 has not answered, so n1 keeps sending it RequestVote.",
    ),
    Stop(
        "F2.Candidates.2",
        "test_the_vote_that_completes_a_majority_makes_the_candidate_leader",
        "state.votes; state.configuration",
        "Every answer so far is a yes, but two of five servers are not a majority, so n1 remains a candidate. Type "
        "`when n1 becomes leader` to see the third vote decide.",
    ),
    Stop(
        "F2.Candidates.3",
        "test_a_candidate_that_hears_of_the_terms_leader_becomes_its_follower",
        "state.role; state.current_term; leader_id",
        "n3's term is not newer than n1's, so the rule for newer terms does not apply. But only the winner of term 2 "
        "sends AppendEntries in term 2, so n1 gives up.",
    ),
    Stop(
        "F2.Candidates.4",
        "test_when_all_time_out_together_random_timeouts_spread_them_the_next_time",
        "self._state.votes; self._monitor.now(); self.deadline",
        "All votes are in and this candidate has lost, but it does not retry yet. The function returns the deadline, "
        "and the thread sleeps until then. Without a deadline, term 1 would never end.",
        when="len(self._state.votes) == 5",
    ),
    # Leaders
    Stop(
        "F2.Leaders.1",
        "test_an_idle_leader_sends_a_heartbeat_in_every_interval",
        "self.peer; self._state.next_index; self.heartbeat_at; self._monitor.now()",
        "This follower has every entry, but a heartbeat is due. So `next_request` returns an AppendEntries without "
        "entries, which restarts the follower's election timer.",
        when="self._state.commit_index == 1 and not replication.has_entries_for(self._state, self.peer)",
    ),
    Stop(
        "F2.Leaders.2",
        "test_without_a_quorum_nothing_is_committed_and_with_it_the_entry_is",
        "self.monitor.state.log.last_index; self.monitor.state.commit_index; timeout",
        "`append_command` has put the command into n1's log as entry 2, and now the client waits for it to be "
        "applied. n1 is partitioned off, so the wait times out, and n1 never reports a success.",
        inside="raft_threads.server.node.Node.result_of",
    ),
    Stop(
        "F2.Leaders.3",
        "test_a_leader_sends_a_follower_the_entries_from_its_next_index_on",
        "peer; state.next_index[peer]; state.log.last_index",
        "The request will carry entries 3 and 4. It also names the index and term of entry 2, so that n2 can check "
        "that the new entries fit its log.",
    ),
    Stop(
        "F2.Leaders.3.1",
        "test_after_a_success_the_leader_knows_how_far_the_follower_matches",
        "peer; index; state.match_index[peer]; state.next_index[peer]",
        "match_index becomes 2, not 3. `index` is where the accepted request ended, and the leader's log can be "
        "longer than what it sent.",
    ),
    Stop(
        "F2.Leaders.3.2",
        "test_the_leader_retries_with_earlier_entries_until_the_follower_agrees",
        "state.next_index[peer]; request.prev_log_index; reply.success; reply.conflict_index",
        "n2 has rejected the request because it has no entry 5. next_index goes back to 5, so the next request "
        "checks entry 4, where the logs match.",
    ),
    Stop(
        "F2.Leaders.4",
        "test_an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas",
        "state.match_index; state.log.term_at(2); state.current_term; state.commit_index",
        "A majority stores index 2, which is above commit_index. But entry 2 is from term 2 and n1 leads term 4, so "
        "the second half of the `if` is false, and nothing is committed.",
    ),
)
