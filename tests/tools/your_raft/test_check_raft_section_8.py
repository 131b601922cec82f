"""The two classic mistakes of §8, in Rafts that forward requests: `check-raft` provokes them, and names the cause."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from forwarding_rafts import forwarding_raft
from planted_rafts import rule_named
from virtual_rafts import check_virtually


def line_of_log(folder: Path, number: str) -> str:
    return (folder / "run.log").read_text().splitlines()[int(number) - 1]


def test_a_stale_read_is_found_although_the_old_leader_soon_steps_down(tmp_path: Path) -> None:
    said = check_virtually(forwarding_raft("submit", "reads its own state"), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "S8.8"), said
    old, number = re.search(r"(n\d), the leader of term \d+, answered the read \(.*:(\d+)\) when n", said.out).groups()
    assert re.search(f"{old} -> c.*read_ok", line_of_log(tmp_path, number))
