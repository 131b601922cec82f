"""What sound solutions of MIT's Raft lab print raises no alarm. Each kind has a wrong twin, which still does."""

import json
import re

import pytest
from small_raft import World


@pytest.fixture(params=[r"\1", r'"\1"'], ids=["numbers", "numbers in quotes"])
def check(say, tmp_path, request):
    """Run check-trace on a file with these lines."""

    def run(*lines, options=()):
        text = re.sub(r"(?<=[ \[])(-?\d+)(?=[,\]}])", request.param, "\n".join(lines))
        (tmp_path / "all").write_text(text, encoding="utf-8")
        return say("check-trace", tmp_path / "all", *options)

    return run


def line(server, term, role, vote, log=(), commit=0, **more):
    state = {"server": server, "term": term, "role": role, "voted_for": vote}
    return json.dumps({**state, "log": log, "commit_index": commit, **more})


def elects(leader, voter, term):
    steps = [(leader, "candidate"), (voter, "follower"), (leader, "leader")]
    return [line(server, term, role, leader) for server, role in steps]


def commits(log, index, **more):
    """Return the lines in which S1, the leader of term 2, sends `log` to S2, and commits it up to `index`."""
    steps = [(1, "leader", 0), (2, "follower", 0), (1, "leader", index)]
    return [line(server, 2, role, 1, log, commit, **more) for server, role, commit in steps]


# Placeholders and snapshots (§7)


def test_a_placeholder_may_have_the_term_minus_one(check):
    assert check(line(1, 2, "leader", 1, [-1]), *commits([-1, 2, 2], 2)).code == 0
    assert "has entries up to 2, but" in check(*commits([-1, 2, 2], 4)).out


@pytest.mark.parametrize("log, code", [([[2, 0], [2, "c"]], 0), ([[1, 0]], 1), ([[2, 0], [2, "other"]], 1)])
def test_only_the_command_of_a_snapshots_placeholder_is_ignored(check, log, code):
    before = commits([[2, "a"], [2, "b"], [2, "c"]], 2, first_index=1)
    assert check(*before, line(3, 2, "follower", 1, log, 2, first_index=2)).code == code


@pytest.mark.parametrize("kept, code", [([2, 3], 0), ([0, 3], 0), ([1, 2], 1)])
def test_entries_may_carry_their_own_index(check, kept, code):
    log = [{"Index": index, "Term": term} for index, term in enumerate([0, 2, 2, 2])]
    assert check(*commits(log, 2), line(1, 2, "leader", 1, [log[index] for index in kept], 2)).code == code


@pytest.mark.parametrize("first, nothing", [(0, 0), (1, -1)])
def test_entries_may_count_from_another_number_than_commit_index(check, first, nothing):
    log = [{"index": first + position, "term": 2} for position in range(3)]
    stored = [line(1, 2, "leader", 1, log, nothing), line(2, 2, "follower", 1, log, nothing)]
    committed = [line(1, 2, "leader", 1, log, nothing + count) for count in (1, 3)]
    idle = [line(3, 2, "follower", 1, [], nothing)] * 1020
    assert check(*idle, *stored, *committed, line(1, 2, "leader", 1, log[2:], nothing + 3)).code == 0


@pytest.mark.parametrize(
    "log, rest",
    [
        ([1, 2], []),
        ([1, 2, 2], [2]),
        ([0, 1, 2, 2], [2, 2]),
        ([0, 1, 2, 2], [0, 2]),
        ([[1, "a"], [2, "b"]], [[2, "c"]]),
    ],
)
def test_a_log_that_a_snapshot_would_explain_needs_first_index(check, log, rest):
    said = check(*commits(log, 2), line(1, 2, "leader", 1, rest, 2))
    assert (said.code, said.out) == (2, "")
    assert "all:4: the log of S1 loses entries" in said.err and 'print "first_index"' in said.err


@pytest.mark.parametrize("rest", [[], [1, 2]], ids=["more than is committed", "its end"])
def test_no_snapshot_explains_a_log_that_loses(check, rest):
    assert check(*commits([1, 2, 2], 2), line(1, 2, "leader", 1, rest, 2)).code == 1


def test_a_follower_that_gets_the_whole_log_again_has_taken_no_snapshot(check):
    whole, short = (line(2, 2, "follower", 1, log, 2) for log in ([2, 2, 2], [2]))
    assert check(*commits([2, 2, 2], 2), whole, short).code == 2
    assert check(*commits([2, 2, 2], 2), whole, short, whole).code == 1


@pytest.mark.parametrize("title", ["", '{"run":"next"}'])
def test_a_missing_first_index_does_not_hide_a_second_vote(check, title):
    votes = [line(3, 3, "follower", vote) for vote in (1, 2)]
    said = check(*commits([2], 1), line(1, 2, "leader", 1, [], 1), title, *votes)
    assert said.code == 1 and "Wrong: S3 votes for S1" in said.out and "the log of S1 loses entries" in said.out


def test_an_entry_whose_term_is_hidden_from_json_gets_advice(check):
    assert "with a capital T" in check(line(1, 1, "leader", 1, [{}])).err


# Deletions


@pytest.mark.parametrize("leaders_log, code", [([1, 3], 0), ([1, 2], 1), ([1], 1)])
def test_a_follower_may_delete_a_conflict_while_it_rejects_a_request(check, leaders_log, code):
    elected = [line(2, 4, "follower", 1), line(1, 4, "leader", 1, leaders_log)]
    assert check(*elected, *(line(3, 4, "follower", -1, log) for log in ([1, 2, 2], [1]))).code == code


# Votes, and steps that are printed in two lines


def test_any_negative_number_is_no_vote(check):
    assert check(line(2, 1, "follower", -7), *elects(1, 2, 1)).code == 0


@pytest.mark.parametrize(
    "then, code",
    [
        ([], 0),
        ([line(1, 2, "follower", -1)], 0),
        ([line(1, 2, "leader", -1), line(1, 2, "follower", -1)], 0),
        ([line(1, 2, "leader", 1, [2])], 1),
        ([line(1, 2, "leader", -1), line(1, 2, "leader", -1)], 1),
    ],
)
def test_a_leader_may_save_a_new_term_before_it_steps_down(check, then, code):
    assert check(*elects(1, 2, 1), *elects(3, 2, 2), line(1, 2, "leader", 1), *then).code == code


@pytest.mark.parametrize("candidates, code", [([3], 0), ([1, 3], 1)])
def test_a_vote_for_the_same_server_as_before_counts_only_if_that_one_runs_again(check, candidates, code):
    run = [line(server, 2, "candidate", server) for server in candidates]
    assert check(*elects(1, 2, 1), *run, line(2, 2, "follower", 1), line(2, 2, "follower", 3)).code == code


def test_a_candidate_that_begins_a_term_must_keep_its_own_vote(check):
    runs_twice = [line(1, term, "candidate", 1) for term in (1, 2)]
    assert check(*runs_twice, line(2, 2, "candidate", 2), line(1, 2, "follower", 2)).code == 1


@pytest.mark.parametrize("seconds, code", [(0.001, 0), (0.5, 1)])
def test_a_vote_that_lasts_is_no_half_step_even_if_the_term_has_a_leader(check, seconds, code):
    forgets = [line(1, 2, "candidate", 1, time=1), line(1, 2, "follower", -1, time=1 + seconds)]
    assert check(line(1, 1, "candidate", 1), *elects(3, 2, 2), *forgets).code == code


def with_half_steps(lines, saves):
    """Yield the lines of a program that prints a new term first with each of these groups of fields."""
    latest = {}
    states = list(map(json.loads, lines))
    for position, state in enumerate(states):
        after = next((each for each in states[position + 1 :] if each["me"] == state["me"]), state)
        if after["currentTerm"] < state["currentTerm"]:
            continue  # it was killed before it saved anything
        before = latest.get(state["me"], state)
        if state["currentTerm"] > before["currentTerm"]:
            for fields in saves:
                yield json.dumps({**before, **{name: state[name] for name in ("time", "currentTerm", *fields)}})
        latest[state["me"]] = state
        yield json.dumps(state)


@pytest.mark.parametrize("saves", [[[]], [["state"]], [["votedFor"]], [[], ["state"]], [[], ["votedFor"]]], ids=str)
def test_term_role_and_vote_may_be_saved_one_after_the_other(check, saves):
    for seed in range(4):
        said = check(*with_half_steps(World(seed, size=3 + 2 * (seed % 2), seconds=0.7).lines, saves))
        assert said.code == 0, f"seed {seed}: {said.out}"


# Titles and roles


@pytest.mark.parametrize("gos_title", ["=== RUN   TestElection3A", ""], ids=["go test -v", "go test"])
def test_servers_may_print_before_the_labs_title(check, gos_title):
    starts = [line(server, 0, "follower", -1) for server in range(5)]
    votes = [line(server, 1, "follower", 1) for server in (0, 3, 4)]
    test = [gos_title, *starts, "Test (3A): election ...", *votes, *elects(1, 2, 1), "  ... Passed --   3.1  5"]
    said = check(*test, *test)
    assert said.out.startswith("Nothing is wrong in these 2 runs: 22 states") and "The lines name" not in said.out
    assert "the first run, Test (3A): election," in said.out


@pytest.mark.parametrize("options", [[], ["--roles", "follower,candidate,leader"]])
def test_the_message_shows_how_to_name_roles_that_count_from_one(check, options):
    lines = [line(1, 1, 3, 1), line(2, 1, 1, 1), line(1, 1, 2, 1)]
    assert "--roles none,follower,leader,candidate" in check(*lines, options=options).err
    assert "It had 1 leader" in check(*lines, options=["--roles", "none,follower,leader,candidate"]).out


# Tests that fail. The endings are what Go 1.26 prints, with shorter stack traces.

STACK = ["", "goroutine 55 [running]:", "6.5840/raft.(*Raft).ticker(0xc000110000)", "\t/src/raft/raft.go:88 +0x1d"]
FAILED = ["--- FAIL: TestAgree3B (0.73s)", "    config.go:594: one(101) failed to reach agreement"]
EXITED = ["exit status 2", "FAIL\t6.5840/raft\t0.777s"]
ENDINGS = {
    "a failure": FAILED,
    "a panic in the test": [FAILED[0], "panic: runtime error: index out of range [3] with length 0", *STACK, *EXITED],
    "a panic in a server": ["panic: runtime error: index out of range [3] with length 0", *STACK, *EXITED],
    "a timeout": ["panic: test timed out after 10m0s", "\trunning tests:", "\t\tTestAgree3B (10m0s)", *STACK, *EXITED],
    "log.Fatal": ["2026/01/02 04:20:38 apply error", *EXITED],
    "no failure": ["PASS", "ok  \t6.5840/raft\t0.759s"],
}
STARTS = [line(server, 0, "follower", -1) for server in range(3)]


@pytest.mark.parametrize("gos_title", ["=== RUN   TestAgree3B", ""], ids=["go test -v", "go test"])
@pytest.mark.parametrize("labs_title", ["Test (3B): agreement ...", ""], ids=["the lab's test", "one's own test"])
@pytest.mark.parametrize("ending", ENDINGS)
def test_the_servers_of_the_next_test_do_not_count_for_one_that_has_ended(check, gos_title, labs_title, ending):
    test = [gos_title, *STARTS, labs_title, *elects(1, 2, 1), *ENDINGS[ending]]
    assert check(*test, *test, *test).out.startswith("Nothing is wrong in these 3 runs: 18 states")


PASSED = "  ... Passed --  15.1  5  9198 2556"


@pytest.mark.parametrize("gos_title", ["=== RUN   TestBasic4A", ""], ids=["go test -v", "go test"])
@pytest.mark.parametrize("before", [[], ["=== RUN   TestBefore", *ENDINGS["no failure"]]], ids=["alone", "appended"])
def test_each_test_of_the_key_value_lab_is_a_run(check, gos_title, before):
    test = [gos_title, *STARTS, "Test: one client (4A) ...", *elects(1, 2, 1), PASSED]
    assert check(*before, *test, *test, *test).out.startswith("Nothing is wrong in these 3 runs: 18 states")


@pytest.mark.parametrize("gos_title", ["=== RUN   TestOnePartition4A", ""], ids=["go test -v", "go test"])
def test_a_test_that_passes_several_parts_on_one_cluster_is_one_run(check, gos_title):
    first = [gos_title, *STARTS, "Test: progress in majority (4A) ...", *elects(1, 2, 1), PASSED]
    assert "Election Safety is violated" in check(*first, "Test: no progress (4A) ...", line(0, 1, "leader", 0)).out


def test_a_server_that_is_still_in_term_0_after_a_part_has_passed_begins_no_run(check):
    first = [*STARTS, "Test: progress in majority (4A) ...", *elects(1, 2, 2), PASSED]
    said = check(*first, "Test: completion after heal (4A) ...", STARTS[0], *commits([2], 1), PASSED)
    assert said.out.startswith("Nothing is wrong in this run")


def test_with_v_a_term_that_is_lost_between_two_parts_of_a_test_is_wrong(check):
    first = ["=== RUN   TestBasic", *STARTS, "Test: Basic leave/join ...", *elects(1, 2, 1), *elects(1, 2, 2), PASSED]
    said = check(*first, "Test: Historical queries ...", STARTS[1], *elects(2, 0, 3), PASSED)
    assert said.code == 1 and "S1 was in term 2, but is now in term 0" in said.out


def test_the_servers_that_start_just_before_a_title_belong_to_it_even_if_no_test_has_ended(check):
    """Without -v, Go reports a failed subtest only after the last one, and a skipped test not at all."""
    test = [*STARTS, "Test (3B): agreement ...", *elects(1, 2, 1)]
    assert check(*test, *test, *FAILED).out.startswith("Nothing is wrong in these 2 runs: 12 states")


@pytest.mark.parametrize("term", [1, 7])
def test_a_server_of_the_failed_test_may_print_once_more_after_its_successor_has_started(check, term):
    late = line(2, term, "follower", 0, [term], 1)
    next_test = [*STARTS, "Test (3B): next ...", late, *elects(1, 2, 1), *elects(1, 2, 2), *commits([2], 1)]
    assert check(*STARTS, late, *FAILED, *next_test).code == 0


@pytest.mark.parametrize("first", [[], elects(0, 1, 1), elects(0, 1, 2), elects(0, 1, 7)], ids=range(4))
def test_two_leaders_are_found_although_a_slow_server_prints_term_1_after_them(check, first):
    second = [*STARTS, line(0, 2, "leader", 0), line(1, 2, "leader", 1), line(2, 1, "candidate", 2)]
    said = check(*STARTS, *first, '{"run":"second"}', *second)
    assert said.code == 1 and "Election Safety is violated" in said.out and "ignored" not in said.out


@pytest.mark.parametrize(
    "first, then",
    [(elects(0, 1, 2), []), (elects(0, 1, 2)[:2], []), ([], [line(0, 1, "follower", 1)])],
    ids=["it has led", "it was about to win", "its successor is in an earlier term"],
)
def test_a_killed_leaders_late_line_is_ignored_and_the_report_says_so(check, first, then):
    before = [*STARTS, *first, '{"run":"second"}', *STARTS]
    said = check(*before, line(0, 2, "leader", 0, [2], 1), *elects(1, 2, 1), *then, *elects(1, 2, 2))
    assert said.code == 0 and f"all:{len(before) + 1}: 1 state from here on was ignored" in said.out


def test_a_server_that_only_the_larger_cluster_before_had_may_win_late(check):
    before = [*STARTS, line(4, 0, "follower", -1), '{"run":"second"}', *STARTS]
    said = check(*before, line(4, 2, "leader", 4), *elects(0, 1, 1), *elects(1, 2, 2))
    assert said.code == 0 and "1 state from here on was ignored" in said.out


def test_the_report_mentions_late_lines_that_come_before_the_new_servers_first_ones(check):
    said = check(*STARTS, '{"run":"second"}', *elects(0, 1, 2), *STARTS)
    assert said.code == 0 and "all:5: 3 states from here on were ignored" in said.out


def test_a_term_that_is_lost_just_before_a_test_fails_is_still_wrong(check):
    test = [*STARTS, "Test (3C): persistence ...", *elects(1, 2, 1), *elects(1, 2, 2), STARTS[1], *FAILED]
    said = check(*test, *STARTS, "Test (3C): next ...", *elects(1, 2, 1))
    assert said.out.startswith("1 of 2 runs is wrong.\n   Test (3C): persistence: S1 was in term 2, but ")


def test_a_title_does_not_name_a_test_that_has_failed_before_its_own_title(check):
    said = check('{"run":"first"}', *elects(0, 2, 1), *FAILED, "Test (3A): next ...", *elects(1, 2, 1))
    assert said.out.startswith("Nothing is wrong in these 2 runs")


def test_a_failure_that_go_reports_late_does_not_split_the_next_parallel_test(check):
    continues = ["=== CONT  TestAgree3B", *STARTS, "=== CONT  TestNext"]
    said = check(*continues, *FAILED, *STARTS, *elects(1, 2, 1))
    assert said.out.startswith("Nothing is wrong in these 2 runs")


def test_a_parallel_test_that_has_timed_out_does_not_go_on_beside_the_next_go_test(check):
    timed_out = ["=== CONT  TestAgree3B", *STARTS, *ENDINGS["a timeout"]]
    assert check(*timed_out, "=== RUN   TestNext", *STARTS).code == 0


def test_a_note_asks_for_v_if_nothing_shows_where_a_test_ends(check):
    test = [*STARTS, *elects(1, 2, 1)]
    assert "use go test -v" in check(*test, *test).out
