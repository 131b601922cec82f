"""Mistakes that the lines of a single server prove (Fig. 2). Each has a sound twin, which raises no alarm."""

import json
import re

import pytest
from planted_rafts import rule_named
from small_raft import World


@pytest.fixture
def check(say, tmp_path):
    """Run check-trace on a file with these states."""

    def run(*states):
        (tmp_path / "all").write_text("\n".join(map(json.dumps, states)), encoding="utf-8")
        return say("check-trace", tmp_path / "all")

    return run


def state(server, term, role, vote, log=(), **more):
    return {"server": server, "term": term, "role": role, "voted_for": vote, "log": log, "first_index": 1, **more}


def elects(leader, voter, term, log=()):
    steps = [(leader, "candidate"), (voter, "follower"), (leader, "leader")]
    return [state(server, term, role, leader, log) for server, role in steps]


def leader(log, **more):
    return state(1, 2, "leader", 1, log, **more)


def behind(log, **more):
    return state(3, 1, "follower", 2, log, **more)


# S1 leads term 2, and has one entry. S3 is still in term 1, which S2 has led.
TWO_TERMS = [*elects(2, 3, 1), *elects(1, 2, 2), leader([2], commit_index=0)]
ADOPTS = state(3, 2, "follower", -1, [2])


# A follower that doesn't adopt the leader's term


def test_an_entry_that_is_newer_than_the_servers_term_is_wrong(check):
    said = check(*TWO_TERMS, behind([2]), leader([2, 2]), behind([2, 2]), state(3, 3, "follower", -1, [2, 2]))
    assert said.out.startswith("Wrong: S3 has entry 1 of term 2, but is still in term 1.")
    assert rule_named(said.out) == "F2.AllServers.2" and "And later" not in said.out


@pytest.mark.parametrize("then", [[], [state(3, 2, "candidate", 3, [2])]], ids=["the run ends", "it restarts"])
def test_a_server_that_may_have_been_killed_between_its_entries_and_its_term_gets_only_a_note(check, then):
    said = check(*TWO_TERMS, behind([2]), *then)
    assert said.code == 0 and "departs from F2.AllServers.2" in " ".join(said.out.split())


@pytest.mark.parametrize(
    "then",
    [[ADOPTS], [behind([2], commit_index=0), ADOPTS], [leader([2, 2]), ADOPTS], [state(3, 3, "candidate", 3, [2])]],
    ids=["at once", "after another line", "while the leader goes on", "without a line"],
)
def test_a_follower_may_save_the_entries_first_and_then_the_term(check, then):
    assert check(*TWO_TERMS, behind([2]), *then).code == 0


def test_whole_runs_of_a_program_that_saves_its_log_before_its_term_are_sound(check):
    halves = 0
    for seed in range(4):
        states, latest = [], {}
        for now in map(json.loads, World(seed, size=5, seconds=1.5).lines):
            before = latest.get(now["me"], now)
            now.pop("matchIndex", None)
            if now["currentTerm"] > before["currentTerm"] and (now["votedFor"], now["log"]) == (-1, before["log"]):
                continue  # as if the term had come with the first entries
            if now["state"] == "Follower" and now["log"][-1]["Term"] > before["currentTerm"]:
                states.append({**before, "log": now["log"], "time": now["time"]})
                halves += 1
            states.append(now)
            latest[now["me"]] = now
        said = check(*states)
        assert said.code == 0, f"seed {seed}: {said.out}"
    assert halves


@pytest.mark.parametrize("relies", [{"match_index": {"3": 1}}, {"commit_index": 1}], ids=str)
def test_a_leader_that_relies_on_such_a_follower_does_not_get_the_blame(check, relies):
    said = check(*TWO_TERMS, behind([2], time=1), leader([2], **relies, time=2), {**ADOPTS, "time": 3})
    assert "S3 is in term 1, and has not acknowledged it in term 2" in said.out
    assert rule_named(said.out) == "F2.AllServers.2"


def test_a_match_index_from_an_earlier_term_is_not_called_another_entry(check):
    first_term = [*elects(1, 3, 1), state(1, 1, "leader", 1, [1]), state(3, 1, "follower", 1, [1])]
    said = check(*first_term, *elects(1, 2, 2, [1]), leader([1], match_index={"3": 1}))
    assert "S3 is in term 1, and has not acknowledged it in term 2" in said.out
    assert rule_named(said.out) == "F2.State.7"


def test_a_term_that_a_restart_loses_is_not_blamed_on_the_rule_for_new_terms(check):
    said = check(*TWO_TERMS, ADOPTS, ADOPTS, state(3, 0, "follower", -1, [2]))
    assert rule_named(said.out) == "F2.State.1" and "is still in term" not in said.out


# Logs


@pytest.mark.parametrize("log, rule", [([1, 3, 2], "F2.AppendEntries.2"), ([1, 3, 3], ""), ([1, 3, 0], "")])
def test_the_terms_in_a_log_never_fall_but_it_may_end_in_unused_places(check, log, rule):
    assert rule_named(check(state(1, 3, "follower", -1, [1, 3]), state(1, 3, "follower", -1, log)).out) == rule


def test_the_entries_that_a_snapshot_replaces_may_have_been_of_a_later_term(check):
    assert check(state(1, 3, "follower", -1, [1, 3]), state(1, 4, "follower", -1, [2, 2], first_index=3)).code == 0


@pytest.mark.parametrize("log, rule", [([1, 1], "F2.Leaders.2"), ([1, 1, 2], "F2.Leaders.2"), ([1, 2], "")])
def test_a_leader_appends_only_entries_of_its_own_term(check, log, rule):
    assert rule_named(check(*elects(1, 2, 2, [1]), leader(log)).out) == rule


@pytest.mark.parametrize("role, rule", [("leader", "F2.State.5"), ("follower", "")])
def test_last_applied_falls_only_in_a_restart_which_ends_a_leadership(check, role, rule):
    applied = state(1, 1, "leader", 1, [1, 1], last_applied=2)
    assert rule_named(check(applied, {**applied, "role": role, "last_applied": 1}).out) == rule


# Elections


@pytest.mark.parametrize("term, rule", [(0, "F2.Candidates.1.1"), (1, "")])
def test_no_server_leads_the_term_in_which_all_start(check, term, rule):
    starts = [state(server, 0, "follower", -1) for server in (1, 2, 3)]
    assert rule_named(check(*starts, *elects(1, 2, term)).out) == rule


# What departs from Figure 2 but may be safe gets a note. Public solutions of MIT's lab do all three.


def rules_in_notes(said):
    assert said.code == 0, said
    return re.findall(r"it departs from (\S+)\.$", said.out, re.MULTILINE)


@pytest.mark.parametrize("vote, rules", [(-1, ["F2.Candidates.1.2"]), (1, [])])
def test_a_candidate_may_save_its_own_vote_late_but_should_not_lead_without_it(check, vote, rules):
    runs = [state(1, 1, "candidate", -1), state(1, 1, "candidate", vote), state(2, 1, "follower", 1)]
    assert rules_in_notes(check(*runs, state(1, 1, "leader", vote))) == rules


@pytest.mark.parametrize("role, rules", [("candidate", ["F2.Candidates.3"]), ("follower", [])])
def test_a_candidate_may_save_a_leaders_entries_first_but_should_then_step_down(check, role, rules):
    accepts = [state(3, 2, "candidate", 3), state(3, 2, "candidate", 3, [2])]
    assert rules_in_notes(check(*TWO_TERMS, *accepts, leader([2, 2]), state(3, 2, role, 3, [2, 2]))) == rules


def test_a_candidate_may_save_the_entries_of_one_request_one_by_one_before_it_steps_down(check):
    accepts = [state(3, 2, "candidate", 3, log) for log in ([], [2], [2, 2])]
    assert rules_in_notes(check(*TWO_TERMS, leader([2, 2]), *accepts)) == []


@pytest.mark.parametrize("indexes, rules", [([2, 1], ["F2.State.7"]), ([1, 2], [])])
def test_a_late_reply_should_not_lower_a_match_index(check, indexes, rules):
    stored = [leader([2, 2]), state(2, 2, "follower", 1, [2, 2])]
    replies = [leader([2, 2], match_index={"2": index}) for index in indexes]
    assert rules_in_notes(check(*TWO_TERMS, *stored, *replies)) == rules
