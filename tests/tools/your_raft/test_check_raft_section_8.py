"""The two classic mistakes of §8, in Rafts that forward requests: `check-raft` provokes them, and names the cause."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from forwarding_rafts import MISTAKES_OF_SECTION_8, STYLES, forwarding_raft
from planted_rafts import check_variant, rule_named
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft.faults import Faults


def line_of_log(folder: Path, number: str) -> str:
    return (folder / "run.log").read_text().splitlines()[int(number) - 1]


def test_a_stale_read_is_found_although_the_old_leader_soon_steps_down(tmp_path: Path) -> None:
    said = check_virtually(forwarding_raft("submit", "reads its own state"), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "S8.8"), said
    old, number = re.search(r"(n\d), the leader of term \d+, answered the read \(.*:(\d+)\) when n", said.out).groups()
    assert re.search(f"{old} -> c.*read_ok", line_of_log(tmp_path, number))


def test_a_write_that_is_executed_twice_is_found_whatever_the_messages_are_called(tmp_path: Path) -> None:
    said = check_virtually(forwarding_raft("relay", "forwards under a new name"), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "S8.5"), said
    value, *numbers = re.search(r"forwarded the write of (\d+) again: .*:(\d+) and .*:(\d+)\.", said.out).groups()
    assert all(re.search(rf'"relay".*\["write", \d+, {value}\]', line_of_log(tmp_path, each)) for each in numbers)


@pytest.mark.parametrize("fault", ["_write_forwarded_twice", "_leader_is_only_read"])
def test_a_retry_under_the_same_name_and_reads_through_the_log_raise_no_alarm(
    fault: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def run_one_fault(faults: Faults, seconds: float) -> None:
        getattr(faults, fault)()

    monkeypatch.setattr(Faults, "run", run_one_fault)
    said = check_virtually(forwarding_raft("submit"), tmp_path)
    assert (said.code, said.err) == (0, ""), said


@pytest.mark.soak
@pytest.mark.parametrize("mistake", MISTAKES_OF_SECTION_8)
@pytest.mark.parametrize("style", STYLES)
def test_nine_of_ten_runs_name_the_rule(style: str, mistake: str, tmp_path: Path) -> None:
    variant = forwarding_raft(style, mistake)
    runs = [check_virtually(variant, tmp_path, seed=seed) for seed in range(30)]
    assert sum((said.code, rule_named(said.out)) == (1, variant.rule) for said in runs) >= 27


@pytest.mark.soak
@pytest.mark.timeout(600)
@pytest.mark.parametrize("servers", ["3", "5"])
@pytest.mark.parametrize("style", STYLES)
def test_real_processes_that_forward_soundly_raise_no_alarm(
    style: str, servers: str, tmp_path_factory: pytest.TempPathFactory
) -> None:
    folders = [tmp_path_factory.mktemp("run") for _ in range(2)]
    with ThreadPoolExecutor(2) as pool:
        runs = list(pool.map(lambda each: check_variant(forwarding_raft(style), each, "--servers", servers), folders))
    assert [run for run in runs if run.returncode] == []
