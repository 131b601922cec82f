"""The two classic mistakes of §8, in Rafts that forward requests: `check-raft` provokes them, and names the cause."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from forwarding_rafts import MISTAKES_OF_SECTION_8, STYLES, forwarding_raft
from planted_rafts import WRONG_ANSWERS, check_variant, rule_named, without_states
from raw_sockets import PATIENCE
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft.cluster import Cluster
from raft_threads.learn.your_raft.check_raft.faults import Faults
from raft_threads.learn.your_raft.check_raft.report import Result, entries_that_write
from raft_threads.learn.your_raft.check_raft.run_log import Record
from raft_threads.learn.your_raft.check_raft.traffic import ARRIVED, SENT, Message


def line_of_log(folder: Path, number: str) -> str:
    return (folder / "run.log").read_text(encoding="utf-8").splitlines()[int(number) - 1]


def test_a_stale_read_is_found_although_the_old_leader_soon_steps_down(tmp_path: Path) -> None:
    said = check_virtually(forwarding_raft("submit", "reads its own state"), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "S8.8"), said
    old, number = re.search(r"(n\d) answered the read \(.*:(\d+)\) as the leader.* when n", said.out).groups()
    assert re.search(f"{old} -> c.*read_ok", line_of_log(tmp_path, number))


@pytest.mark.parametrize("words", WRONG_ANSWERS)
def test_the_rule_for_a_wrong_answer_follows_from_what_the_messages_show(words: str, tmp_path: Path) -> None:
    said = check_virtually(without_states(WRONG_ANSWERS[words]), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, WRONG_ANSWERS[words].rule) and words in said.out, said


def test_a_follower_that_passes_on_a_new_leaders_stale_answer_is_not_blamed(tmp_path: Path) -> None:
    stale = forwarding_raft("forward", "reads its own state")
    only_for_others = {
        '["term"] == self.current_term:\n                return': '["term"] < self.current_term'
        ' and job["via"] != self.id:\n                return'
    }
    said = check_virtually(stale._replace(changes={**stale.changes, **only_for_others}), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "S8.6") and "It may have gotten that answer from" in said.out, said


@pytest.mark.parametrize(("term_of_copy", "rule"), [(1, "F2.AppendEntries.4"), (2, "S8.5")])
def test_a_value_that_comes_back_is_a_retry_only_if_a_leader_has_appended_the_copy(
    term_of_copy: int, rule: str, tmp_path: Path
) -> None:
    """n1 appends the writes of 0, 1 and 2 in term 1. In term 2, n2 has the write of 1 once more."""
    with (tmp_path / "run.log").open("w", encoding="utf-8") as log:
        cluster = Cluster([], tmp_path, Record(["n1", "n2", "n3"], log, clock=lambda: 0.0))
    entries = []
    for f in ("write", "write", "write", "read"):
        client, request = cluster.clients.ask(f, 1000, 0.0)
        cluster.record.note(ARRIVED, Message(client, "n2", f))
        cluster.record.note(SENT, Message("n2", client, f"{f}_ok"))
        cluster.clients.answer(client, {"type": f"{f}_ok", "in_reply_to": request["msg_id"], "value": 1}, 0.0)
        entries.append({"term": 1, "request": request})
    for leader, term, sent in (("n1", 1, entries[:3]), ("n2", 2, [*entries[:3], {**entries[1], "term": term_of_copy}])):
        body = {"type": "append_entries", "term": term, "prev_log_index": 0, "entries": sent}
        cluster.messages.describe(leader, "n3", body)
    mistake = Result(cluster, PATIENCE).mistake
    assert mistake.rules[0] == rule and ("retry" in " ".join(mistake.evidence)) == (rule == "S8.5")


def test_reads_with_an_unused_field_are_not_taken_for_repeated_writes_of_0() -> None:
    read = {"term": 1, "type": "read", "key": 1000, "value": 0}
    assert entries_that_write({(1, 1): read, (2, 1): read}, 1000, 0) == []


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
@pytest.mark.timeout(300)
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
