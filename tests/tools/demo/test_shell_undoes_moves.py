"""After a move and a pause, the obvious undo works, or the shell names a remedy that does."""

import random
import re

import pytest
from shells import shell_on

# n1 leads at first.
UNDOS = {
    "crash 3": "restart 3",
    "crash 1": "restart 1",
    "cut 3": "heal",
    "cut 1": "heal",
    "cut 1 2": "heal",
    "partition 1 | 2 | 3": "heal",
    "transfer 2": "transfer 1",
    "timeout 2": "timeout 1",
    "put x 1": "delete x",
    "add 4": "remove 4",
    "remove 3": "add 3",
    "remove 1": "add 1",
    "crash 3, remove 3": "restart 3, add 3",
    "cut 3, remove 3": "heal, add 3",
    "remove 3, remove 2": "add 2, add 3",
    "remove 3, crash 3, wipe 3": "restart 3, add 3",
}


@pytest.mark.parametrize("moves, undo", UNDOS.items())
def test_the_undo_works_or_names_a_remedy_that_does(moves, undo):
    seed = random.SystemRandom().randrange(1_000_000)
    print(f"shell_on(seed={seed}) replays this")
    with shell_on(seed=seed) as (cluster, type_in):

        def type_slowly(line):
            cluster.run_for(5)
            return " ".join(type_in(line).split())

        members = {"n1", "n2", "n3"}
        type_slowly("timeout 1")
        for line in f"{moves}, {undo}".split(", "):
            said = type_slowly(line)
            if remedy := re.search(r"new server instead: (crash (\d), add (\d))\.", said):
                assert f"n{remedy[3]}" not in cluster.servers
                members ^= {f"n{remedy[2]}", f"n{remedy[3]}"}
                said = " ".join(map(type_slowly, remedy[1].split(", ")))
            assert not re.search("not executed|outcome unknown", said)
        assert "x is absent" in type_slowly("get x")
        assert set(cluster.members()) == members
        cluster.put("y", "1")
        cluster.wait_until_applied_everywhere(cluster.members())


@pytest.mark.parametrize("then, deposes", [("heal", True), ("cut 3", False)])
def test_the_term_of_a_removed_server_is_blamed_only_if_it_has_reached_the_leader(then, deposes):
    with shell_on() as (cluster, type_in):
        for line in ("timeout 1", "remove 3", then):
            type_in(line)
            cluster.run_for(5)
        said = " ".join(type_in("add 3").split())
    assert "not executed" in said
    assert ("n3 has a newer term" in said) == deposes


def test_a_former_leader_whose_term_another_removed_server_has_raised_gets_the_remedy_too():
    seed = random.SystemRandom().randrange(1_000_000)
    print(f"shell_on(5, seed={seed}) replays this")
    with shell_on(5, seed) as (cluster, type_in):
        for line in ("timeout 2", "cut 1", "remove 1", "remove leader"):
            type_in(line)
            cluster.run_for(5)
        type_in("heal")
        cluster.run_for(5)
        said = " ".join(type_in("add 2").split())
        assert "n2 has a newer term" in said and "raised" not in said
        for line in re.search(r"new server instead: (.*?)\.", said)[1].split(", "):
            cluster.run_for(5)
            type_in(line)
        assert sorted(cluster.members()) == ["n3", "n4", "n5", "n6"]
