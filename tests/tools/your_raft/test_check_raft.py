"""`check-raft` on real programs: sound ones, planted mistakes, and programs that can't be judged.

These runs are in real time, so no seed repeats one. A failed test leaves its run in its temporary folder.
"""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
from commands_in_process import Say
from planted_rafts import MISTAKES, MORE_MISTAKES, SOUND, check_raft, check_variant, rule_named
from processes import command_line, environment, heed_ctrl_c
from raw_sockets import PATIENCE

from raft_threads.learn.lab.recorded import moments_in
from raft_threads.learn.your_raft.check_raft import cluster, faults, server_process
from raft_threads.learn.your_raft.check_raft.report import Result
from raft_threads.learn.your_raft.check_raft.run_log import Record

Runs = dict[str, tuple[Path, Future]]
OUR_SERVER = (sys.executable, "-m", "raft_threads.learn.clusters.maelstrom")
pytestmark = pytest.mark.timeout(200)


@pytest.fixture(name="runs", scope="module")
def runs_side_by_side(tmp_path_factory: pytest.TempPathFactory) -> Runs:
    """They mostly wait. A mistake ends its run within seconds; the long --time is for bad luck on a busy machine."""
    folders = {name: tmp_path_factory.mktemp("run") for name in (*MISTAKES, "sound", "ours")}
    with ThreadPoolExecutor(len(folders)) as pool:
        runs = {name: pool.submit(check_variant, MISTAKES[name], folders[name], "--time=120") for name in MISTAKES}
        runs["sound"] = pool.submit(check_variant, SOUND["as it is"], folders["sound"], "--time=5", "-o", "my run")
        runs["ours"] = pool.submit(check_raft, folders["ours"], "--time=3", *OUR_SERVER)
    return {name: (folders[name], run) for name, run in runs.items()}


@pytest.mark.parametrize("name", MISTAKES)
def test_a_planted_mistake_is_named_by_its_rule(runs: Runs, name: str) -> None:
    ended = runs[name][1].result()
    assert (ended.returncode, rule_named(ended)) == (1, MISTAKES[name].rule), ended


@pytest.mark.parametrize("name", ["sound", "ours"])
def test_a_sound_program_gives_no_alarm_and_the_run_says_what_it_has_not_tried(runs: Runs, name: str) -> None:
    ended = runs[name][1].result()
    assert (ended.returncode, ended.stderr) == (0, ""), ended
    assert "Nothing is wrong in this run" in ended.stdout and "Not judged" not in ended.stdout
    assert "the leader cut off with a follower (--servers 5)" in ended.stdout
    assert ("killed servers (--kill)" in ended.stdout) == (name == "ours")


def test_other_commands_read_the_folder_of_a_run(runs: Runs, say: Say) -> None:
    folder, run = runs["sound"]
    run.result()
    assert say("check-history", folder / "my run" / "history.jsonl").code == 0
    assert say("diagram", folder / "my run" / "run.trace", "--text", "--to", "1").code == 0
    assert "was made to draw a run" in say("check-trace", folder / "my run" / "run.trace").err


def test_the_two_lines_of_a_second_vote_are_messages_in_the_log(runs: Runs) -> None:
    folder, run = runs["a second vote, and no states"]
    places = [line.split()[0] for line in run.result().stdout.splitlines() if line.startswith("   raft-run")]
    log = (folder / "raft-run" / "run.log").read_text().splitlines()
    first, second = (log[int(place.split(":")[1]) - 1] for place in places[:2])
    assert "request_vote" in first and '"vote_granted": true' in second and first.split()[1] == second.split()[1]


@pytest.mark.parametrize("name", ["a second vote, and no states", "an older log elected", "a stale read"])
def test_the_lab_plays_the_real_messages_and_ends_with_the_mistake(runs: Runs, name: str) -> None:
    folder, run = runs[name]
    said = run.result().stdout
    *moments, last = moments_in([str(folder / "raft-run" / "run.trace")])
    assert {"RequestVote", "RequestVoteReply"} <= {moment.get("kind") for moment in moments}
    assert last["lost_property"] and last["rule"] == MISTAKES[name].rule and last["why"] in said


def test_the_lab_counts_votes_and_the_leaders_own_entries_and_names_the_sender(runs: Runs) -> None:
    folder, run = runs["sound"]
    run.result()
    moments = moments_in([str(folder / "my run" / "run.trace")])
    changes = [(moment["s"], moment["set"]) for moment in moments if "set" in moment]
    assert any(len(changed.get("votes") or ()) > 1 for _, changed in changes)
    assert any(server in changed.get("match", ()) for server, changed in changes)
    assert not [
        moment for moment in moments if "None" in moment.get("why", "") or moment.get("what", "").endswith(": ")
    ]


def test_wrong_answers_without_a_read_do_not_point_to_the_rule_for_reads(tmp_path: Path) -> None:
    with (tmp_path / "run.log").open("w") as log:
        servers = cluster.Cluster([], tmp_path, Record(["n1"], log))
    client, request = servers.clients.ask("cas", 1, 0.0)
    servers.clients.answer(client, {"type": "cas_ok", "in_reply_to": request["msg_id"]}, 0.1)  # of an absent key
    assert Result(servers, PATIENCE).mistake.rules == ["F2.Leaders.2"]


# Programs that can't be judged

BEGINS = """import json, sys
def send(to, type): print(json.dumps({"dest": to, "body": {"type": type}}), flush=True)
print("my last words", file=sys.stderr, flush=True)
"""


@pytest.mark.parametrize(
    ("program", "complaint"),
    [
        ("sys.exit(3)", "has ended by itself, with exit code 3"),
        ("print('hello', flush=True)", "printed 'hello'; standard output is for messages only"),
        ("print([1], flush=True)", "printed '[1]'; standard output is for messages only"),
        (
            "print(end=json.dumps({'dest': 'n1', 'body': {}})); send('lin-kv', 'read')",
            "asks Maelstrom's service lin-kv",
        ),
        ("while True: send('n1', 'hello')", "has printed more than 500 lines"),
        ("while True: print(end='no end of line')", "has printed more than 500 lines or 0.1 MB"),
        ("for _ in range(600): print('my last words', file=sys.stderr)", "has printed more than 500 lines"),
    ],
)
def test_a_program_that_misbehaves_gets_one_line_and_its_last_words(
    say: Say, monkeypatch: pytest.MonkeyPatch, program: str, complaint: str
) -> None:
    monkeypatch.setattr(server_process, "MOST_LINES", 500)
    monkeypatch.setattr(server_process, "MOST_BYTES", 100_000)
    said = say("check-raft", sys.executable, "-S", "-c", f"{BEGINS}{program}\nsys.stdin.read()")
    first, *rest = said.err.splitlines()
    assert (said.code, said.out) == (2, "") and complaint in first
    assert rest[0].endswith(": my last words")


def test_messages_that_have_waited_too_long_for_us_are_lost(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster, "LONG_DELAY", -1.0)
    program = f"{BEGINS}send('c0', 'init_ok'); send('n1', 'x'); send('n2', 'x'); print('end', flush=True)"
    say("check-raft", sys.executable, "-S", "-c", f"{program}; sys.stdin.read()")
    assert " lost: x from " in Path("raft-run", "run.log").read_text()


def test_a_program_that_never_answers_init_is_told_to_flush(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(faults, "TIME_TO_START", 0.1)
    said = say("check-raft", sys.executable, "-S", "-c", "input(); input()")
    assert said.code == 2 and "n1 has not answered init" in said.err and "flush" in said.err


def test_a_program_that_serves_no_client_is_not_called_sound(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(faults, "PATIENCE", 0.1)
    said = say("check-raft", sys.executable, "-S", "-c", f"{BEGINS}send('c0', 'init_ok'); sys.stdin.read()")
    assert (said.code, said.out) == (2, "") and "has not served its clients" in said.err


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        ("", "name the program to run"),
        ("./missing", "cannot start ./missing"),
        ("./file", "cannot start ./file"),
        ("-o file ./missing", "file: "),
        ("--time nan ./missing", "--time is 0 to 120 seconds"),
        ("--servers 2 ./missing", "invalid choice"),
        ("./missing --kill", "put --kill before the program"),
        ("-- ./missing --kill", "cannot start ./missing"),
    ],
)
def test_wrong_arguments_are_refused(say: Say, arguments: str, complaint: str) -> None:
    Path("file").write_text("no program")
    said = say(f"check-raft {arguments}")
    assert (said.code, said.out) == (2, "") and complaint in said.err.splitlines()[-1]


@pytest.mark.skipif(sys.platform == "win32", reason="needs signals and fork")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_after_an_interrupt_all_servers_and_their_children_are_gone(tmp_path: Path, number: int) -> None:
    """Each of the six processes has a connection to this test, which ends when the process does."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        program = f"import os, socket; os.fork(); socket.create_connection({listener.getsockname()}).recv(1)"
        command = command_line("check-raft", sys.executable, "-S", "-c", program)
        with subprocess.Popen(command, cwd=tmp_path, env=environment(), preexec_fn=heed_ctrl_c) as run:
            connections = [listener.accept()[0] for _ in range(6)]
            run.send_signal(number)
    assert run.returncode == 130
    for connection in connections:
        with connection:
            connection.settimeout(PATIENCE)
            assert connection.recv(1) == b""


# How often is it right?


@pytest.mark.soak
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("name", [*MISTAKES, *MORE_MISTAKES, *SOUND])
def test_nine_of_ten_runs_name_a_mistake_and_none_blames_a_sound_program(
    name: str, tmp_path_factory: pytest.TempPathFactory
) -> None:
    variant = {**MISTAKES, **MORE_MISTAKES, **SOUND}[name]
    folders = [tmp_path_factory.mktemp("run") for _ in range(50 if name == "as it is" else 10)]
    with ThreadPoolExecutor(5) as pool:
        runs = list(pool.map(lambda folder: check_variant(variant, folder), folders))
    misses = [run for run in runs if (run.returncode, rule_named(run)) != (bool(variant.rule), variant.rule)]
    assert len(misses) <= (1 if variant.rule else 0), misses
