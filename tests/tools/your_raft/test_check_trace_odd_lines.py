"""`check-trace` on lines that were not made for it: snapshots, no line ends, gaps, other names, other clocks."""

import json
import os
import sys
from collections.abc import Callable
from itertools import accumulate, count
from pathlib import Path
from typing import Any

import pytest
import small_raft
from commands_in_process import Said, Say
from small_raft import SmallRaft, World
from systems import needs_pipes_with_paths, words_of

from raft_threads.learn.checks.states import UNKNOWN, Entry, ServerState
from raft_threads.learn.your_raft.read_printed_lines import BadLines, Place, seconds
from raft_threads.learn.your_raft.trace_from_states import trace_of

PRINTED = Path(__file__).parent / "printed"
Check = Callable[..., Said]


@pytest.fixture
def check(say: Say, tmp_path: Path) -> Check:
    """Run check-trace on a file with these lines."""

    def run(*lines: str) -> Said:
        (tmp_path / "all").write_text("\n".join(lines), encoding="utf-8")
        return say("check-trace", tmp_path / "all")

    return run


def line(server: Any, role: str = "follower", **fields: Any) -> str:
    """Return the line of a server in term 1, where all vote for S1."""
    return json.dumps({"server": server, "term": 1, "role": role, "voted_for": 1, **fields})


def sample(name: str) -> list[str]:
    return (PRINTED / name / "all.jsonl").read_text(encoding="utf-8").splitlines()


# Logs that begin later (§7)


def test_first_index_counts_in_the_first_line_of_a_server(check: Check) -> None:
    leader = line(1, "leader", commit_index=3, log=[1, 1, 1], first_index=1)
    assert check(leader, line(2, commit_index=3, log=[1, 1], first_index=2)).code == 0
    assert check(leader, line(2, commit_index=3, log=[1, 2], first_index=2)).code == 1


def test_a_log_that_is_only_a_snapshot_is_not_older_than_all_others(check: Check) -> None:
    said = check(line(1, "candidate", term=2, log=[], first_index=9), line(2, term=2, log=[1], first_index=1))
    assert said.code == 0 and "all:1: this log begins after a gap. Its entries up to 8 are not checked." in said.out


class CompactingRaft(SmallRaft):
    """Discards what is committed, and sends it as a snapshot. Only its lines lack these entries."""

    style = ""

    def show(self) -> None:
        super().show()
        last = self.disk["snapshot"] = max(self.disk.get("snapshot", 0), self.commit - self.commit % 2)
        state = json.loads(self.world.lines.pop())
        first = last + (self.style == "no placeholder")
        state.update(log=state["log"][first:], first_index=first)
        if self.style == "placeholder of term 0":
            state["log"][0] = 0
        if self.style == "first_index only after a snapshot" and not first:
            del state["first_index"]
        self.world.lines.append(json.dumps(state))

    def send(self, to: int, **message: Any) -> None:
        last = self.disk["snapshot"]
        if message["kind"] == "append" and message["prev"] < last:
            message.update(prev=0, prev_term=0, new=self.log[1 : last + 1])
        super().send(to, **message)


@pytest.mark.parametrize("style", ["no placeholder", "placeholder of term 0", "first_index only after a snapshot"])
def test_sound_runs_with_snapshots_give_no_alarm(style: str, check: Check, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(small_raft, "SmallRaft", CompactingRaft)
    monkeypatch.setattr(CompactingRaft, "style", style)
    for seed in range(3):
        said = check(*World(seed, seconds=0.8).lines)
        assert said.code == 0, f"seed {seed}: {said}"


def test_a_snapshot_replaces_entries_that_conflict_with_it(check: Check) -> None:
    leader = line(1, "leader", term=2, commit_index=2, log=[1, 2])
    behind = line(2, term=2, commit_index=0, log=[1, 1, 1])
    assert check(behind, leader, line(2, term=2, commit_index=2, log=[], first_index=3)).code == 0


@pytest.mark.parametrize(
    "then, code",
    [({"log": [], "first_index": 4}, 0), (None, 0), ({"log": [1, 1, 1]}, 1), ({"log": [], "first_index": 3}, 1)],
    ids=["the snapshot", "the run ends", "entries instead", "a shorter snapshot"],
)
def test_a_follower_may_answer_install_snapshot_before_its_log_changes(
    then: dict[str, Any] | None, code: int, check: Check
) -> None:
    said = check(
        line(1, "leader", commit_index=3, log=[1, 1, 1], time=1),
        line(2, log=[1, 1, 1], time=1),
        line(3, log=[1], time=1),
        line(1, "leader", commit_index=3, log=[], first_index=4, match_index={3: 3}, time=2),
        line(3, log=[1], time=2.1),
        "" if then is None else line(3, time=2.2, **then),
    )
    assert said.code == code, said


# No state is lost without a word


@pytest.mark.parametrize("between", ["", ", ", ' {"level":"info"} ', " {} "])
def test_all_states_of_a_line_are_read(between: str, check: Check) -> None:
    states = sample("vote-forgotten")
    said = check(between.join(states))
    assert said.code == 1 and "forgets its vote" in said.out
    assert f"all:1:{len(between.join(states[:17]) + between) + 1} " in said.out


@pytest.mark.parametrize("title", ['{"run":"next"}', '{"run":2}', "=== RUN   TestNext\n", "Test (3A): next ..."])
def test_a_run_may_begin_within_a_line(title: str, check: Check) -> None:
    run = "".join(sample("sound"))
    assert check(run + title + run).out.startswith("Nothing is wrong in these 2 runs: 100 states")


def test_a_later_run_keeps_the_lines_before_a_server_loses_its_term(check: Check) -> None:
    begins = line(1, term=0, voted_for=None)
    said = check(begins, '{"run":"second"}', begins, line(1, "candidate"), line(1, "leader"), begins)
    assert said.code == 1 and "second: S1 was in term 1, but is now in term 0" in said.out


def test_an_id_beside_server_names_no_server(check: Check) -> None:
    assert check(*(f'{{"id":{vote},"server":1,"term":1,"voted_for":{vote}}}' for vote in (2, 3))).code == 1


@pytest.mark.parametrize("name", ["sound", "vote-forgotten"])
def test_numbers_in_quotes_give_the_same_report(check: Check, name: str) -> None:
    quoted = [json.dumps(json.loads(each, parse_int=str, parse_float=str)) for each in sample(name)]
    assert check(*quoted) == check(*sample(name))


def test_a_role_that_is_a_number_in_quotes_needs_a_name_too(check: Check) -> None:
    assert "--roles follower,candidate,leader" in check(line(1, "2"), line(2, "2")).err


@needs_pipes_with_paths
def test_a_pipe_with_a_name_is_read_from_its_beginning(say: Say) -> None:
    reading, writing = os.pipe()
    with open(reading, encoding="utf-8"), open(writing, "w", encoding="utf-8") as pipe:
        pipe.write(f"{line(1, 'leader')}\n{line(2, 'leader')}\n")
        pipe.close()
        assert say("check-trace", f"/dev/fd/{reading}").code == 1


def test_files_after_a_recorded_trace_are_not_ignored(say: Say, tmp_path: Path) -> None:
    sound, wrong = tmp_path / "sound.trace", tmp_path / "wrong.trace"
    say("simulate", "--seed", 1, "--seconds", 0.1, "--servers", 3, "--trace", sound)
    wrong.write_text(sound.read_text(encoding="utf-8").replace('"term":1', '"term":9', 1), encoding="utf-8")
    assert say("check-trace", sound, wrong).code == 1
    assert "without the other files" in say("check-trace", sound, PRINTED / "sound" / "all.jsonl").err


def test_a_recorded_trace_may_have_been_through_an_editor(say: Say, tmp_path: Path) -> None:
    trace = tmp_path / "run.trace"
    say("simulate", "--seed", 1, "--seconds", 0.1, "--servers", 3, "--trace", trace)
    text, expected = trace.read_text(encoding="utf-8"), say("check-trace", trace)
    trace.write_text(f"{text}\n \n", encoding="utf-8-sig")
    assert say("check-trace", trace) == expected
    trace.write_text(text, encoding="utf-16")
    assert "save it as UTF-8" in say("check-trace", trace).err


# What the reader must decide


@pytest.mark.parametrize(
    "field, values, name", [("term", (1, 2, 1), "term"), ("log", ([1], [1, 1], [1]), "last log index")]
)
def test_what_a_killed_server_may_not_have_saved_gets_a_note(field: str, values: Any, name: str, check: Check) -> None:
    said = check(*(line(1, **{field: value}) for value in values))
    assert (
        said.code == 0 and f"all:3: the {name} of S1 falls from 2 to 1. That is wrong, unless S1 restarted" in said.out
    )


def test_servers_that_change_their_names_get_a_note(check: Check) -> None:
    states = list(map(json.loads, sample("sound")))
    renamed = [{**state, "server": {0: 3, 1: 4, 2: 2}[state["server"]]} for state in states[25:]]
    said = check(*map(json.dumps, states[:25] + renamed))
    assert "The lines name 5 servers (S0, S1, S2, S3 and S4), but at most 3 print at the same time." in said.out


def test_five_servers_with_five_names_get_no_such_note(check: Check) -> None:
    assert "The lines name" not in check(*World(1, size=5, seconds=0.3).lines).out


def test_an_alarm_that_comes_from_a_missing_line_gets_a_note(check: Check) -> None:
    lines = [line(1, "leader", log=[1], commit_index=0), line(2, log=[]), line(2, log=[1])]
    commits = line(1, "leader", log=[1], commit_index=1)
    assert check(*lines, commits).code == 0
    assert "If a line is missing near " in check(*lines[:-1], commits).out
    assert "If a line is missing" not in check(*sample("vote-forgotten")).out


def test_a_state_that_another_thread_has_torn_gets_a_note(check: Check) -> None:
    torn = '{"server":1,"te'
    said = check(line(1), torn + line(2))
    assert "2 states of 2 servers" in said.out and "all:2: this state is not valid JSON" in said.out
    assert "all:1: this state is not valid JSON" in check(torn).err


@pytest.mark.parametrize("end", [",}", ', "log": [1, 1,], }', ', "log": [{"term": 1, "command": "a,]",},]}'])
def test_a_state_with_a_trailing_comma_is_read(check: Check, end: str) -> None:
    assert check(line(1, "leader"), line(2, "leader")[:-1] + end).code == 1


def test_a_comma_inside_a_command_stays_when_a_trailing_one_goes(check: Check) -> None:
    assert check(line(1, log=[[1, "a,]"]]), line(2, log=[[1, "a,]"]])[:-1] + ",}").code == 0


@pytest.mark.parametrize(
    "state",
    ['{"server":2,"term":1,"role":leader}', '{"log":[{"Term":1}],"role":leader,"server":2,"term":1}'],
)
def test_a_run_is_not_called_sound_if_one_of_its_states_is_not_json(check: Check, state: str) -> None:
    said = check(line(1, "leader"), state)
    assert (said.code, said.out) == (2, "") and "all:2: this state is not valid JSON" in said.err
    assert check(line(1, "leader"), state, line(3, "leader")).code == 1, "the others are enough to show a mistake"


def test_other_text_that_is_not_json_does_no_harm(check: Check) -> None:
    assert check('sent {"term": 1, "to": n2} ' + line(1), '{"server":1,"term":1,"ro').code == 0


def test_a_line_full_of_invalid_objects_takes_linear_time(check: Check) -> None:
    """Each error of `json` counts the line ends before it. This took minutes."""
    assert check(line(1), '{"' * 400_000).code == 0


def go_test(name: str, *events: str) -> list[str]:
    """Return what `go test -v` prints for these events of a test."""
    return [f"--- PASS: {name} (0.01s)" if event == "PASS" else f"=== {event:5} {name}" for event in events]


@pytest.mark.parametrize("one, other", [("TestA", "TestB"), ("Test/a", "Test/b")])
def test_parallel_tests_of_go_are_checked_only_if_they_ran_one_at_a_time(check: Check, one: str, other: str) -> None:
    paused = [*go_test(one, "RUN", "PAUSE"), *go_test(other, "RUN", "PAUSE"), *go_test(one, "CONT"), line(1, "leader")]
    second = line(2, "leader", voted_for=2)
    said = check(*paused, *go_test(other, "CONT"), second)
    assert said.code == 2 and f"all:8: {one} and {other} print at the same time" in said.err
    assert "go test -v -parallel 1" in said.err
    # Go may continue the next test just before it reports the end of the first one.
    for between in (go_test(one, "PASS") + go_test(other, "CONT"), go_test(other, "CONT") + go_test(one, "PASS")):
        assert "Nothing is wrong in these 2 runs" in check(*paused, *between, second).out


def test_servers_that_run_while_their_go_test_is_paused_are_not_mixed_with_others(check: Check) -> None:
    said = check(*go_test("TestA", "RUN"), line(1), *go_test("TestA", "PAUSE"), *go_test("TestB", "RUN"), line(1))
    assert said.code == 2 and "TestA and TestB print at the same time" in said.err


def test_the_steps_to_draw_a_run_grow_with_its_length_and_not_with_the_square() -> None:
    """The worst case: the log begins after a gap, and a follower gets its entries only at the end."""

    def steps(length: int) -> int:
        logs = list(accumulate(range(length), lambda log, _: log.then(1), initial=Entry(9, UNKNOWN)))
        states = [ServerState(role, 1, role, log=log) for role in ("leader", "follower") for log in logs]
        counter, before = count(), sys.gettrace()
        sys.settrace(lambda *_: (next(counter), sys.gettrace())[1])
        try:
            trace_of(states)
        finally:
            sys.settrace(before)
        return next(counter)

    assert steps(200) < 5.5 * steps(50)


def test_two_runs_without_a_title_get_a_note_even_if_no_term_falls(check: Check) -> None:
    first = [line(1, "candidate"), line(2), line(1, "leader")]
    second = [line(2, "candidate", voted_for=2), line(1, voted_for=2)]
    assert 'all:4: If a new run begins there, print {"run":"its name"} first' in check(*first, *second).out


# Times and paths


@pytest.mark.parametrize(
    "time",
    [
        "2026-11-10 23:00:00,125+01:00",
        "2026-11-10T23:00:00.125+0100",
        "2026-11-10T23:00:00.125+01",
        "2026-11-10T18:30:00.125000000-03:30",
        "20261110T220000.125Z",
        "2026-W46-2T22:00:00.125Z",
        "2026/11/10 22:00:00.125 UTC",
        "2026-11-10 23:00:00.125 +0100 CET m=+0.01",
        "2026-11-10T23:00:00.125+01:00[Europe/Paris]",
        "1794348000125",
    ],
)
def test_every_python_reads_the_same_times(time: str) -> None:
    assert seconds(time, Place("all", 1)) == 1794348000.125


@pytest.mark.parametrize("time", ["2026-13-10 23:00", "2026-11-10 11:00:00 PM", float("nan"), float("-inf"), [1]])
def test_what_is_not_a_time_is_refused(time: Any) -> None:
    with pytest.raises(BadLines, match="print it in seconds"):
        seconds(time, Place("all", 1))


def test_suggested_commands_quote_their_paths(say: Say, tmp_path: Path) -> None:
    trace = tmp_path / "my run.trace"
    *_, diagram, lab = say("check-trace", PRINTED / "sound" / "all.jsonl", "-o", trace).out.splitlines()
    assert str(trace) in words_of(diagram) and str(trace) in words_of(lab)
    folder = tmp_path / "my raft"
    folder.mkdir()
    assert str(folder) in words_of(say("run_demo.py", "exercise", "run", folder, "story").err.split("`")[1])
