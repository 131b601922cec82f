"""What our threads do, and a learner's need not: without it, a server is slower or sends more, but is still right."""

NEW_TIMEOUTS = "drawing a new timeout for each election (§5.2)"
ASKING_ONCE = "not asking a peer again once it has answered"
ENTRIES_AT_ONCE = "sending new entries without waiting for the next heartbeat"
STEADY_HEARTBEATS = "sending heartbeats neither faster nor slower than TIMING.heartbeat_interval"
TIMER_RUNS_ON = "not restarting the timer for a candidate of a newer term that is denied the vote"
GIVING_UP_AT_ONCE = "returning False as soon as the term changes, and not some time later"

BY_METHOD = {
    "run_elections": [NEW_TIMEOUTS],
    "ask_for_votes": [ASKING_ONCE],
    "replicate_to": [ENTRIES_AT_ONCE, STEADY_HEARTBEATS],
    "answer": [TIMER_RUNS_ON],
    "put": [GIVING_UP_AT_ONCE],
}
