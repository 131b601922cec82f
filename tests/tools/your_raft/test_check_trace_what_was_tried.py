"""What `check-trace` says that a run has tried, and what it has not checked, is what the lines show."""

import json

import pytest

STALE_FOLLOWER = "a follower with entries that the leader doesn't have"
WHERE_TO_PRINT = "print wherever commit_index rises, before applying"


@pytest.fixture
def check(say, tmp_path):
    """Run check-trace on a file with these states, but without some fields."""

    def run(*states, without=()):
        lines = [json.dumps({name: state[name] for name in state if name not in without}) for state in states]
        (tmp_path / "all").write_text("\n".join(lines), encoding="utf-8")
        return say("check-trace", tmp_path / "all")

    return run


def state(server, term, role, vote, log=(), commit=0):
    return {"server": server, "term": term, "role": role, "voted_for": vote, "log": log, "commit_index": commit}


def elects(leader, voter, term, log=(), commit=0):
    steps = [(leader, "candidate"), (voter, "follower"), (leader, "leader")]
    return [state(server, term, role, leader, log, commit) for server, role in steps]


def listed_under(title, said):
    assert said.code == 0, said
    return said.out.partition(f"{title}:\n")[2].partition("\n\n")[0]


S1_COMMITS = [
    *elects(1, 2, 1),
    state(1, 1, "leader", 1, [1]),
    state(2, 1, "follower", 1, [1]),
    state(3, 1, "follower", None, [1]),
    state(1, 1, "leader", 1, [1], 1),
]
# S1 is disconnected, and appends an entry. S2 commits another one at that index. Then S1 hears of term 2.
S1_RETURNS = [
    *S1_COMMITS,
    state(1, 1, "leader", 1, [1, 1], 1),
    *elects(2, 3, 2, [1]),
    state(2, 2, "leader", 2, [1, 2]),
    state(3, 2, "follower", 2, [1, 2]),
    state(2, 2, "leader", 2, [1, 2], 2),
    state(1, 2, "follower", None, [1, 1], 1),
]


def test_a_follower_that_commits_a_stale_entry_is_found_only_with_a_line_for_that(check):
    assert f"followers' commits: no line shows one; {WHERE_TO_PRINT}" in listed_under("Not checked", check(*S1_RETURNS))
    said = check(*S1_RETURNS, state(1, 2, "follower", None, [1, 1], 2))
    assert said.code == 1 and "State Machine Safety is violated" in said.out


def test_a_commit_that_shows_only_where_a_follower_saves_does_not_cover_heartbeats(check):
    saves = [state(1, 1, "leader", 1, [1, 1], 1), state(2, 1, "follower", 1, [1, 1], 1)]
    unchecked = listed_under("Not checked", check(*S1_COMMITS, *saves))
    assert f"followers' commits after a heartbeat: no line shows one; {WHERE_TO_PRINT}" in unchecked


def test_a_program_that_prints_where_a_follower_commits_gets_no_advice(check):
    assert WHERE_TO_PRINT not in check(*S1_COMMITS, state(2, 1, "follower", 1, [1], 1)).out


def test_a_single_server_has_no_followers_to_check(check):
    assert WHERE_TO_PRINT not in check(state(1, 1, "leader", 1, [1]), state(1, 1, "leader", 1, [1], 1)).out


@pytest.mark.parametrize("then", [[], [state(1, 2, "follower", None, [1, 2], 1)]], ids=["as it is", "repaired"])
def test_a_follower_with_stale_entries_counts_as_tried(check, then):
    assert STALE_FOLLOWER not in listed_under("not tried", check(*S1_RETURNS, *then))


def test_an_old_leader_that_never_hears_of_the_new_one_is_not_its_follower(check):
    assert STALE_FOLLOWER in listed_under("not tried", check(*S1_RETURNS[:-1]))


def test_a_leader_that_is_elected_again_is_no_second_leader(check):
    assert "a second leader" in listed_under("not tried", check(*elects(1, 2, 1), *elects(1, 2, 2)))


def test_a_second_leader_counts_even_if_only_its_votes_are_printed(check):
    assert "a second leader" not in listed_under("not tried", check(*elects(1, 2, 1), *elects(2, 1, 2)[:2]))


@pytest.mark.parametrize(
    "field, words",
    [
        ("commit_index", "committed entries"),
        ("commit_index", "a restart"),
        ("log", "committed entries"),
        ("log", STALE_FOLLOWER),
        ("role", "a second leader"),
        ("role", STALE_FOLLOWER),
    ],
)
def test_what_only_a_missing_field_could_show_is_not_called_untried(check, field, words):
    said = check(*S1_RETURNS, without=[field])
    assert words not in listed_under("not tried", said) and f"print {field}" in listed_under("Not checked", said)
    assert "It had" not in said.out


def test_the_report_admits_that_a_restart_may_not_show(check):
    assert "a restart (lines show one only if" in listed_under("not tried", check(*S1_COMMITS))
