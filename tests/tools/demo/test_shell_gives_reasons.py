"""Whatever may surprise a learner in the shell has its reason on the screen."""

import io
import random
import re
import sys

import pytest

from raft_threads.cli.programs import main_of_demo

# In virtual time, each empty line lets a second pass.
A_WHILE = "\n" * 20
HIDES = "We hide them until something changes."


@pytest.fixture
def said_to(monkeypatch, capsys):
    """Return a function that runs a script in the shell, and returns what that prints, as one line."""

    def run(script, servers=3):
        monkeypatch.setattr(sys, "stdin", io.StringIO(script))
        assert main_of_demo(["shell", "--clock", "virtual", "--servers", str(servers)]) == 0
        return " ".join(capsys.readouterr().out.split())

    return run


@pytest.mark.parametrize(
    "script, reason",
    [
        (f"cut 1{A_WHILE}heal\n", r"n1's reply to its heartbeat carries this newer term \(§5.1\)"),
        (f"put x 1{A_WHILE}timeout 1\n", r"n1's RequestVote carries this newer term \(§5.1\)"),
        ("remove leader\n", r"C_new is committed, and does not include it \(§6\)"),
    ],
    ids=["a reply", "a request", "its removal"],
)
def test_a_leader_says_why_it_steps_down(said_to, script, reason):
    assert re.search(rf"n2 steps down: now a follower in term \d+, because {reason}", said_to(script))


def test_half_of_the_servers_are_told_how_many_votes_it_takes(said_to):
    said = said_to(f"crash leader\ncrash leader{A_WHILE}", servers=4)
    assert re.search(r"can't win: that takes a majority of all 4 servers, which is 3, and it reaches only n\d ", said)


def test_a_minority_shows_two_elections_and_then_says_once_that_they_go_on(said_to):
    said = said_to(f"timeout 3\npartition 1 2 | 3 4 5{A_WHILE}status\nlog\n", servers=5).partition("no more")[2]
    before, after = said.split(HIDES)
    assert before.count("starts an election") == 2 and "the elections of n1 and n2 go on" in before
    assert not re.search("times out|votes for|steps down", after)
    assert int(re.search(r"n1 \w+ (\d+)", after)[1]) > 8, "they do go on"


@pytest.mark.parametrize("change", ["heal", "crash 2", "cut 1 2", "timeout 1"])
def test_its_elections_are_shown_again_when_something_changes(said_to, change):
    said = said_to(f"timeout 3\npartition 1 2 | 3 4 5{A_WHILE}{change}{A_WHILE}", servers=5)
    assert re.search("starts an election|votes for", said.split(HIDES)[1])


def test_the_majoritys_elections_are_never_hidden(said_to):
    said = said_to(f"timeout 3\npartition 1 | 2 3 4 5{A_WHILE}crash leader{A_WHILE}", servers=5)
    assert re.search("starts an election.* votes for n.* has won", said.split(HIDES)[1])


@pytest.mark.parametrize("script", ["cut leader\nvia 2 put lost 1\n", "crash 1\ncrash 3\nput lost 1\n"])
def test_a_leader_without_a_majority_shows_the_entry_that_may_still_be_executed(said_to, script):
    said = said_to(script)
    assert "n2 appends entry 2: lost=1. It can't commit it yet: that takes a majority of all 3 servers" in said
    assert "outcome unknown: the command was not committed within 5 s. It may still be executed." in said


def test_cas_says_that_a_key_is_absent(said_to):
    assert "not swapped: x is absent" in said_to("cas x 1 2\n")


def test_a_new_server_does_not_call_the_configuration_before_the_change_c_new(said_to):
    said = said_to("put x 1\nsnapshot leader\nadd 4\n")
    assert "n4 uses the configuration n1 n2 n3, from the snapshot" in said
    assert "n2 uses C_new = n1 n2 n3 n4, from entry" in said


def test_nor_if_it_finds_that_configuration_in_the_log(said_to):
    assert "n5 uses the configuration n1 n2 n3 n4, from entry 3" in said_to("add 4\nadd 5\n")


def test_two_removed_servers_that_answer_each_other_are_each_hidden_once(said_to):
    said = said_to(f"timeout 1\nremove 4\nremove 5{A_WHILE}", servers=5)
    assert said.count("we hide n4's elections") == said.count("we hide n5's elections") == 1


def test_a_candidate_that_is_always_denied_is_hidden_too(said_to):
    """n3 doesn't know of its removal, so it believes that n1 and n2 could elect it."""
    said = said_to(f"timeout 1\nremove 3\ncut 1 2{A_WHILE}crash 1{A_WHILE}mark{A_WHILE}")
    assert "n3 has lost 4 elections in a row" in said
    assert "times out" not in said.partition("'mark'")[2]


def random_moves(seed):
    """Return a number of servers, and a script for them."""
    dice = random.Random(seed)
    servers = dice.randint(3, 5)
    moves = [
        "crash {}",
        "restart {}",
        "cut {}",
        "cut {} {}",
        "heal",
        "remove {}",
        "add {}",
        "timeout {}",
        "put x 1",
        "",
    ]
    moves += ["cut {} {}", "remove {}", "transfer {}"]
    script = [move.format(*dice.sample(range(1, servers + 1), 2)) for move in dice.choices(moves, k=dice.randint(1, 7))]
    return servers, "\n".join(script)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("runs", [5, pytest.param(300, marks=pytest.mark.soak)])
def test_after_random_moves_the_shell_falls_silent_unless_its_leader_keeps_changing(said_to, runs):
    first = random.SystemRandom().randrange(1_000_000)
    for seed in range(first, first + runs):
        servers, script = random_moves(seed)
        said = said_to(f"{script}{A_WHILE}" + f"mark{A_WHILE}" * 2, servers)
        spells = said.split("there is no command 'mark'")[1:]
        is_silent = any(not re.search(r"\d\d:\d\d:\d\d", spell) for spell in spells)  # a first time may come late
        assert is_silent or "has won" in "".join(spells), f"random_moves({seed}) replays this: {script!r}"


def test_timeout_shows_a_hidden_candidate_and_says_why_its_request_counts(said_to):
    said = said_to(f"timeout 1\ncut 1 2{A_WHILE}timeout 2\n").partition("we hide n2's elections")[2]
    assert re.search(
        "n2 is told to .* n2 starts an election .* n3 votes for n2 in term \\d+: this request is marked", said
    )


def test_timeout_does_not_claim_that_the_leader_was_silent(said_to):
    assert "without hearing" not in said_to("timeout 1\n").partition("has won")[2]


def test_timeout_says_why_a_removed_leader_starts_no_election(said_to):
    assert "n2 knows that it is not a member" in said_to("remove 2\ntimeout 2\n")


def test_a_removal_that_cannot_be_committed_says_why_and_ends_after_a_restart(said_to):
    said = said_to("timeout 1\ncrash 2\nremove 3\nrestart 2\nmembers\n")
    assert "needs a majority of C_new = n1 n2, but n1 can't reach n2" in said
    assert "members set" not in said
    assert re.search(r"00:00:[01]\d n1 uses C_new", said)


def test_wipe_warns_of_the_old_id_and_names_a_free_one_but_add_accepts_both(said_to):
    said = said_to("remove 3\ncrash 3\nwipe 3\nadd 4\nrestart 3\nadd 3\nmembers\n")
    assert re.search(r"n3's files are deleted. Its id is now unsafe to use again, .* add 4\.", said)
    assert " n1 n2 n4 n3 ok " in said
