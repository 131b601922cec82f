"""A fault of `check-raft` counts as tried only if the messages showed its situation. Otherwise it runs again."""

import re
from pathlib import Path

import pytest
from planted_rafts import (
    COUNTS_OLD_REPLIES,
    DIALECTS,
    FORWARDS,
    HEARTBEAT_TIMERS,
    MISTAKES,
    RECEIVES,
    REMEMBERS_ANSWERS,
    SOUND,
    Variant,
    rule_named,
    slow_raft,
    without_states,
)
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft import cluster, faults
from raft_threads.learn.your_raft.check_raft.faults import Faults

READ_AT_OLD_LEADER = "a read at an old leader, after the new one has written"
EQUAL_CANDIDATES = "a voter that two candidates with equal logs ask in one term"
TIMES_OUT = '        if self.role == "leader":\n            for other'
# The leader steps down as soon as one follower has missed three heartbeats. That is wasteful, but safe.
SOON_STEPS_DOWN = {
    "self.votes.add(sender)": "self.votes.add(sender); self.heard = dict.fromkeys(self.others, time.monotonic())",
    "= matches + 1": "= matches + 1; self.heard[sender] = time.monotonic()",
    TIMES_OUT: """        if self.role == "leader" and time.monotonic() > min(self.heard.values()) + 0.15:
            self.role = "follower"
        elif self.role == "leader":
            for other""",
}
# A server runs for election only in terms that are its own.
TAKES_TURNS = {"self.current_term += 1": "self.current_term += 1 + (int(self.id[1:]) - self.current_term - 1) % 3"}
NEVER_RETRIES = {**FORWARDS, **REMEMBERS_ANSWERS, "= time.monotonic() + 0.5,": "= time.monotonic() + 1000,"}
# A leader ignores candidates, and steps down only when it hears from the next leader.
LEADER_NEVER_VOTES = {
    RECEIVES: f"""        if self.role == "leader" and body["type"] == "request_vote":
            return
{RECEIVES}"""
}
# By fault: a sound program in which its situation can't arise.
OUT_OF_REACH = {
    READ_AT_OLD_LEADER: SOON_STEPS_DOWN,
    "an old leader that can send, but not receive": SOON_STEPS_DOWN,
    "old entries arrive late, and two candidates in one term": TAKES_TURNS,
    EQUAL_CANDIDATES: LEADER_NEVER_VOTES,
    "a forwarded write and its retry arrive late": NEVER_RETRIES,
    "a new leader that hears only of old entries on a majority": DIALECTS["a no-op after next_index is set"],
}


def untried_in(said) -> str:
    assert said.code == 0, said
    return said.out.partition("It has not tried:\n")[2].partition("\n\n")[0]


def keep_only(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a run have this one fault, and no time to spare."""
    all_faults = Faults._faults
    monkeypatch.setattr(Faults, "_faults", lambda self: {name: all_faults(self)[name]})
    monkeypatch.setattr(faults, "_SHORTEST_RUN", 0)


@pytest.mark.parametrize("timers", HEARTBEAT_TIMERS)
def test_a_stale_read_is_found_although_heartbeats_are_rare_and_the_leader_steps_down(
    timers: str, tmp_path: Path
) -> None:
    """The run has time for only one attempt."""
    stale = slow_raft(timers, MISTAKES["a stale read"])
    runs = [check_virtually(stale, tmp_path, "--time=25", seed=seed) for seed in range(10)]
    assert sum(rule_named(said.out) == "S8.8" for said in runs) >= 9


def test_a_read_that_the_old_leader_answers_is_not_taken_for_the_end_of_an_election(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keep_only("the next leader disconnected before the first one is repaired", monkeypatch)
    said = check_virtually(slow_raft("one for each follower", MISTAKES["a stale read"]), tmp_path)
    first, second = re.findall(r"partition: (n\d) ", said.out)[:2]
    assert first != second, said


@pytest.mark.parametrize("name", OUT_OF_REACH)
def test_a_fault_whose_situation_does_not_arise_runs_again_and_is_listed_as_not_tried(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keep_only(name, monkeypatch)
    said = check_virtually(without_states(Variant(OUT_OF_REACH[name])), tmp_path)
    assert f"{name} (the messages did not show it in 2 attempts)" in untried_in(said)
    assert "Nothing is wrong in this run: 0 faults" in said.out


def test_two_candidates_count_only_if_a_voter_that_notes_no_vote_would_say_yes_to_both(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Many requests are late here, and arrive when the winner has lengthened the voter's log."""
    keep_only(EQUAL_CANDIDATES, monkeypatch)
    monkeypatch.setattr(cluster, "LATE", 0.3)
    runs = [check_virtually(MISTAKES["a vote not noted, and no states"], tmp_path, seed=seed) for seed in range(20)]
    assert all(said.code == 1 or EQUAL_CANDIDATES in untried_in(said) for said in runs)


def test_a_fault_counts_as_tried_if_its_second_attempt_succeeds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    outcomes = [False, True]
    monkeypatch.setattr(Faults, "_any_half", lambda self: outcomes.pop(0))
    keep_only("any half disconnected", monkeypatch)
    assert "any half" not in untried_in(check_virtually(SOUND["never meant to restart"], tmp_path)) and not outcomes


@pytest.mark.soak
@pytest.mark.timeout(600)
def test_old_replies_count_only_if_they_would_mislead_the_leader(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """So a leader that believes them is found, or else the fault is listed. Only a lost message may save it."""
    keep_only("a leader that is elected again, and gets old replies", monkeypatch)
    runs = [check_virtually(without_states(COUNTS_OLD_REPLIES), tmp_path, seed=seed) for seed in range(50)]
    assert sum(said.code == 0 and "did not show" not in said.out for said in runs) <= 2


def test_no_attempt_begins_after_the_time_is_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Faults, "_any_half", lambda self: self._cluster.run_until(lambda: False, 10))
    keep_only("any half disconnected", monkeypatch)
    said = check_virtually(SOUND["no states"], tmp_path, "--time=10")
    assert "any half disconnected (the messages did not show it in 1 attempt)" in untried_in(said)


def test_every_situation_arises_in_my_raft_but_old_replies_need_five_servers(tmp_path: Path) -> None:
    untried = untried_in(check_virtually(SOUND["no states"], tmp_path))
    assert "did not show" not in untried and "old replies for a leader that is elected again (--servers 5)" in untried


def test_with_unknown_messages_no_fault_that_needs_a_leader_counts_and_none_prolongs_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(faults, "_SHORTEST_RUN", 0)
    said = check_virtually(SOUND["unknown messages"], tmp_path)
    assert set(re.findall(r"did not show it in (\d+)", untried_in(said))) == {"1"}
    assert "Nothing is wrong in this run: 1 fault." in said.out
