"""`check-raft` on whole programs: sound ones, planted mistakes, and programs that can't be judged.

Most programs run in virtual time, where a seed replays a run. A few are real processes in real time, and so are the
repeated runs at the end. A failed test leaves its run in its temporary folder.
"""

import json
import re
import signal
import socket
import subprocess
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest
from commands_in_process import Say
from planted_rafts import (
    COUNTS_OLD_REPLIES,
    DIALECTS,
    INDEXES_BY_NUMBER,
    MISTAKES,
    MORE_MISTAKES,
    NO_FLUSH,
    NO_STATES,
    SOUND,
    STALLS,
    SUBTLE_MISTAKES,
    VOTE_NOT_NOTED,
    Variant,
    check_raft,
    check_variant,
    program_of,
    rule_named,
    without_states,
)
from processes import command_line, environment, heed_ctrl_c
from raw_sockets import PATIENCE
from systems import needs_signals, needs_taskkill, windows_lacks
from virtual_rafts import check_virtually

from raft_threads.learn.lab.recorded import moments_in
from raft_threads.learn.your_raft.check_raft import cluster, server_process, steps
from raft_threads.learn.your_raft.check_raft.report import Result
from raft_threads.learn.your_raft.check_raft.run_log import Record

Runs = dict[str, tuple[Path, Future]]
OUR_SERVER = (sys.executable, "-m", "raft_threads.learn.clusters.maelstrom")
ALL = {**MISTAKES, **MORE_MISTAKES, **SUBTLE_MISTAKES, **SOUND}
pytestmark = pytest.mark.timeout(200)


@pytest.fixture(name="runs", scope="module")
def runs_side_by_side(tmp_path_factory: pytest.TempPathFactory) -> Runs:
    """They mostly wait."""
    folders = {name: tmp_path_factory.mktemp("run") for name in ("sound", "ours")}
    with ThreadPoolExecutor(len(folders)) as pool:
        runs = {
            "sound": pool.submit(check_variant, SOUND["as it is"], folders["sound"], "--time=5", "-o", "my run"),
            "ours": pool.submit(check_raft, folders["ours"], "--time=3", *OUR_SERVER),
        }
    return {name: (folders[name], run) for name, run in runs.items()}


@pytest.mark.repeats
@needs_taskkill
def test_real_processes_that_save_nothing_are_found_out_when_they_are_killed(tmp_path: Path) -> None:
    """The mistake ends the run within seconds; the long --time is for bad luck on a busy machine."""
    ended = check_variant(MISTAKES["nothing saved"], tmp_path, "--time=120")
    assert (ended.returncode, rule_named(ended.stdout)) == (1, "F2.State.1"), ended


@pytest.mark.parametrize("name", MISTAKES)
def test_a_planted_mistake_is_named_by_its_rule(tmp_path: Path, name: str) -> None:
    said = check_virtually(MISTAKES[name], tmp_path)
    assert (said.code, rule_named(said.out)) == (1, MISTAKES[name].rule), said


@pytest.mark.parametrize(
    "name",
    [
        "an older log elected",
        "entries of old terms counted",
        "entries deleted without a conflict",
        "two of five are a majority",
        *(name for name in SUBTLE_MISTAKES if name != "a command applied twice"),  # the next test has that one
    ],
)
def test_a_mistake_is_named_without_printed_states(tmp_path: Path, name: str) -> None:
    said = check_virtually(without_states(ALL[name]), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, ALL[name].rule), said


def test_a_vote_that_is_not_noted_is_found_in_nine_of_ten_runs_without_printed_states(tmp_path: Path) -> None:
    variant = MISTAKES["a vote not noted, and no states"]
    runs = [check_virtually(variant, tmp_path, seed=seed) for seed in range(10)]
    assert sum((said.code, rule_named(said.out)) == (1, variant.rule) for said in runs) >= 9


def test_printed_states_that_lack_a_vote_also_point_to_the_voter(tmp_path: Path) -> None:
    """The leader seems to lack a majority, unless the first election happens to show two votes of one server."""
    advice = r"If n\d did say yes, it has not noted that in voted_for \(F2.RequestVote.2.1\)"
    runs = [check_virtually(Variant(VOTE_NOT_NOTED), tmp_path, seed=seed) for seed in range(20)]
    assert {said.code for said in runs} == {1}
    blame_the_leader = [said for said in runs if rule_named(said.out) != "F2.RequestVote.2.1"]
    assert {rule_named(said.out) for said in blame_the_leader} == {"F2.Candidates.2"}
    assert all(re.search(advice, said.out) for said in blame_the_leader)


def test_a_command_that_is_applied_twice_is_shown_with_its_two_entries(tmp_path: Path) -> None:
    said = check_virtually(without_states(SUBTLE_MISTAKES["a command applied twice"]), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, ALL["a command applied twice"].rule), said
    assert re.search(r"appended the write of \d+ more than once: as entry \d+ of term \d+", said.out), said


def test_a_next_index_that_goes_back_beyond_the_start_of_the_log_is_a_mistake(tmp_path: Path) -> None:
    no_floor = {
        "= matches + 1": "= matches + 1 if success else self.next_index[sender] - 1",
        "self.log[prev][": "self.log[max(prev, 0)][",
    }
    said = check_virtually(without_states(Variant(no_floor)), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "F2.Leaders.3.2"), said
    index, number = re.search(r"sends prev_log_index (-\d+), .*?run.log:(\d+)", said.out, re.DOTALL).groups()
    assert f'"prev_log_index": {index},' in (tmp_path / "run.log").read_text("utf-8").splitlines()[int(number) - 1]


def test_without_a_time_a_slow_program_gets_every_fault(tmp_path: Path) -> None:
    slow = without_states(Variant({"uniform(0.15, 0.3)": "uniform(2, 4)", "0.05 if": "0.5 if"}))
    said = check_virtually(slow, tmp_path)
    # With bad luck, a fault's situation does not arise in two attempts. But no fault may wait for "a longer --time".
    assert said.code == 0 and "Nothing is wrong in this run" in said.out and "--time" not in said.out, said


def test_a_program_that_prints_no_line_where_a_follower_commits_is_told_so(tmp_path: Path) -> None:
    only_if_saved = 'if self.role == "leader" or not self.shown or state["log"] != self.shown["log"]: print('
    said = check_virtually(
        Variant({"print(json.dumps(state)": f"{only_if_saved}json.dumps(state)"}), tmp_path, "--time=0"
    )
    assert said.code == 0 and "Not checked:\n   followers' commits after a heartbeat" in said.out, said


def test_my_raft_prints_a_commit_before_it_applies_the_entry(tmp_path: Path) -> None:
    check_virtually(Variant({}), tmp_path, "--time=0")
    assert re.search(r'"commit_index": [1-9]\d*, "last_applied": 0', (tmp_path / "run.log").read_text("utf-8"))


def test_a_single_server_needs_no_other(tmp_path: Path) -> None:
    said = check_virtually(SOUND["one server"], tmp_path, "--time=2")
    assert (said.code, said.err) == (0, "") and "kill -9: n1" in said.out and "(--servers 3)" in said.out


def test_a_program_that_indexes_an_array_by_the_servers_number_is_told_the_option_that_helps(tmp_path: Path) -> None:
    said = check_virtually(Variant(INDEXES_BY_NUMBER), tmp_path)
    assert said.code == 2 and "n3: IndexError" in said.err and said.err.endswith("add --from-n0.\n")
    said = check_virtually(Variant(INDEXES_BY_NUMBER), tmp_path, "--from-n0", "--time=1")
    assert (said.code, said.err) == (0, "") and " n0" in said.out


@pytest.mark.parametrize(("lookup", "helps"), [("[][0]", False), ("{}['n0']", True)])
def test_after_clients_were_served_only_the_name_n0_points_to_that_option(
    tmp_path: Path, lookup: str, helps: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(steps.Steps, "_progress_timeout", lambda self: 2.0)
    fails_late = {"self.current_term += 1": f"self.current_term += 1 if self.commit_index < 3 else {lookup}"}
    said = check_virtually(Variant(fails_late), tmp_path, "--time=0.6")
    assert "Error: " in said.out + said.err and ("--from-n0" in said.out + said.err) == helps, said


def test_an_exception_is_shown_even_if_nothing_is_wrong(tmp_path: Path) -> None:
    timer_ends = {"self.current_term += 1": "self.current_term += {'n1': 1, 'n2': 1}[self.id]"}
    said = check_virtually(Variant(timer_ends), tmp_path, "--time=0")
    assert said.code == 0 and "n3: KeyError: 'n3' (File \"my_raft.py\", line" in said.out, said


def test_a_program_that_offers_no_cas_is_not_called_sound(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps.Steps, "_progress_timeout", lambda self: 2.0)
    no_cas = {'elif self.role == "leader":': 'elif self.role == "leader" and body["type"] != "cas":', **NO_STATES}
    said = check_virtually(Variant(no_cas), tmp_path)
    assert said.code == 2 and "clients can write and read, but no cas succeeds" in said.err


@needs_taskkill
@pytest.mark.parametrize("name", ["sound", "ours"])
def test_a_sound_program_gives_no_alarm_and_the_run_says_what_it_has_not_tried(runs: Runs, name: str) -> None:
    ended = runs[name][1].result()
    assert (ended.returncode, ended.stderr) == (0, ""), ended
    assert "Nothing is wrong in this run" in ended.stdout and "Not checked" not in ended.stdout
    assert "the leader disconnected with a follower (--servers 5)" in ended.stdout
    assert ("killed servers (--kill)" in ended.stdout) == (name == "ours")


@needs_taskkill
def test_other_commands_read_the_folder_of_a_run(runs: Runs, say: Say) -> None:
    folder, run = runs["sound"]
    run.result()
    assert say("check-history", folder / "my run" / "history.jsonl").code == 0
    assert say("diagram", folder / "my run" / "run.trace", "--text", "--to", "1").code == 0
    assert "is only for drawing a run" in say("check-trace", folder / "my run" / "run.trace").err


def test_the_two_lines_of_a_second_vote_are_messages_in_the_log(tmp_path: Path) -> None:
    said = check_virtually(MISTAKES["a second vote, and no states"], tmp_path)
    log = (tmp_path / "run.log").read_text(encoding="utf-8").splitlines()
    first, second = (log[int(number) - 1] for number in re.findall(r"run.log:(\d+)", said.out)[:2])
    assert "request_vote" in first and '"vote_granted": true' in second and first.split()[1] == second.split()[1]


@pytest.mark.parametrize(
    "variant",
    [
        MISTAKES["a second vote, and no states"],
        MISTAKES["an older log elected"],
        without_states(MISTAKES["an older log elected"]),
        MISTAKES["a stale read"],
    ],
)
def test_the_lab_plays_the_real_messages_and_ends_with_the_mistake(tmp_path: Path, variant: Variant) -> None:
    said = check_virtually(variant, tmp_path).out
    *moments, last = moments_in([str(tmp_path / "run.trace")])
    assert {"RequestVote", "RequestVoteReply"} <= {moment.get("kind") for moment in moments}
    assert last["lost_property"] and last["rule"] == variant.rule and last["why"] in said


@needs_taskkill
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
    with (tmp_path / "run.log").open("w", encoding="utf-8") as log:
        servers = cluster.Cluster([], tmp_path, Record(["n1"], log))
    client, request = servers.clients.ask("cas", 1, 0.0)
    servers.clients.answer(client, {"type": "cas_ok", "in_reply_to": request["msg_id"]}, 0.1)  # of an absent key
    assert Result(servers, PATIENCE).mistake.rules == ["F2.Leaders.2"]


# Programs that can't be judged

BEGINS = """import json, sys
def send(to, type, **more): print(json.dumps({"dest": to, "body": {"type": type, **more}}), flush=True)
print("my last words", file=sys.stderr, flush=True)
"""


@needs_taskkill
@pytest.mark.parametrize(
    ("program", "complaint"),
    [
        ("sys.exit(3)", "has exited on its own, with exit code 3"),
        ("print('hello', flush=True)", "printed 'hello'; standard output is for messages only"),
        ("send('c0', 'ok', in_reply_to=1)", "must answer init with the type init_ok"),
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
    assert any(line.endswith(": my last words") for line in rest[:2])


@pytest.mark.parametrize(
    ("old", "new", "complaint"),
    [
        (', in_reply_to=request["msg_id"]', "", "answers a client without in_reply_to"),
        ('=request["msg_id"]', '=str(request["msg_id"])', "; it must be a JSON integer"),
        ('=request["msg_id"]', '=float(request["msg_id"])', "; it must be a JSON integer"),
        ('f"{type}_ok"', '"ok"', 'with the type "ok"; send '),
        ('answer["value"] =', 'answer["val"] =', "answers read_ok without a value"),
        ('"dest": to', '"dest": "n9" if to == "n2" else to', 'sends to "n9", which is neither a client nor one of'),
        ("self.send(client,", "self.send(None,", "sends to null, which is neither"),
    ],
)
def test_a_message_that_maelstrom_would_reject_is_named_with_its_line(
    tmp_path: Path, old: str, new: str, complaint: str
) -> None:
    said = check_virtually(Variant({old: new}), tmp_path)
    first, second = said.err.splitlines()[:2]
    number, line = re.search(r"run.log:(\d+)  (.*)", second).groups()
    assert said.code == 2 and complaint in first
    assert (tmp_path / "run.log").read_text(encoding="utf-8").splitlines()[int(number) - 1].endswith(line)


def test_the_answer_to_another_kind_of_request_is_wrong(tmp_path: Path) -> None:
    said = check_virtually(Variant({'f"{type}_ok"': '"write_ok"'}), tmp_path)
    assert (said.code, rule_named(said.out)) == (1, "F2.Leaders.2") and "with write_ok" in said.out


def test_each_client_counts_from_1_and_each_key_starts_with_0(tmp_path: Path) -> None:
    check_virtually(SOUND["no states"], tmp_path, "--time=1")
    lines = (line.split(": ", 1) for line in (tmp_path / "run.log").read_text("utf-8").splitlines() if " <- c" in line)
    requests = [json.loads(text) for _, text in lines if '"init"' not in text]
    for client in {request["src"] for request in requests}:
        ids = [request["body"]["msg_id"] for request in requests if request["src"] == client]
        assert ids == list(range(1, len(ids) + 1))
    writes = [request["body"] for request in reversed(requests) if request["body"]["type"] == "write"]
    assert list({write["key"]: write["value"] for write in writes}.values()) == [0, 0]


@windows_lacks("#! lines")
@pytest.mark.parametrize(
    ("first_line", "complaint"),
    [(b"#!/no/such/python\n", "#!/no/such/python, does not exist"), (b"#!/bin/sh\r\n", "ends with CR LF")],
)
def test_a_script_without_its_interpreter_is_not_called_missing(say: Say, first_line: bytes, complaint: str) -> None:
    Path("script").write_bytes(first_line)
    Path("script").chmod(0o755)
    said = say("check-raft ./script")
    assert said.code == 2 and complaint in said.err and "No such file" not in said.err


@needs_taskkill
def test_messages_that_have_waited_too_long_for_us_are_lost(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster, "LONG_DELAY", -1.0)
    program = (
        f"{BEGINS}send('c0', 'init_ok', in_reply_to=1); send('n1', 'x'); send('n2', 'x'); print('end', flush=True)"
    )
    say("check-raft", sys.executable, "-S", "-c", f"{program}; sys.stdin.read()")
    assert " lost: x from " in Path("raft-run", "run.log").read_text(encoding="utf-8")


@needs_taskkill
def test_a_program_that_never_answers_init_is_told_to_flush(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "TIME_TO_START", 0.1)
    said = say("check-raft", sys.executable, "-S", "-c", "input(); input()")
    assert said.code == 2 and "n1 has not answered init" in said.err and "flush" in said.err


@needs_taskkill
def test_a_program_that_serves_no_client_is_not_called_sound(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "PROGRESS_TIMEOUT", 0.1)
    said = say(
        "check-raft", sys.executable, "-S", "-c", f"{BEGINS}send('c0', 'init_ok', in_reply_to=1); sys.stdin.read()"
    )
    assert (said.code, said.out) == (2, "") and "has not served its clients" in said.err


@pytest.mark.parametrize(
    ("arguments", "complaint"),
    [
        ("", "name the program to run"),
        ("./missing", "cannot start ./missing"),
        ("./file", "cannot start ./file"),
        ("-o file ./missing", "file: "),
        ("--time nan ./missing", "--time must be 0 to 120 seconds"),
        ("--servers 2 ./missing", "invalid choice"),
        ("./missing --kill", "put --kill before the program"),
        ("-- ./missing --kill", "cannot start ./missing"),
    ],
)
def test_wrong_arguments_are_refused(say: Say, arguments: str, complaint: str) -> None:
    Path("file").write_text("no program", encoding="utf-8")
    said = say(f"check-raft {arguments}")
    assert (said.code, said.out) == (2, "") and complaint in said.err.splitlines()[-1]


@needs_signals
@pytest.mark.parametrize("number", [pytest.param(signal.SIGINT, marks=pytest.mark.repeats), signal.SIGTERM])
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


def rule_without_states(name: str) -> str:
    """Messages show that a leader commits too early, but not that its match_index is to blame."""
    return "F2.Leaders.4" if name == "a reply counted twice" else ALL[name].rule


@pytest.mark.soak
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("prints", [True, False])
@pytest.mark.parametrize("name", [*MISTAKES, *MORE_MISTAKES, *SOUND])
def test_nine_of_ten_runs_name_a_mistake_and_none_blames_a_sound_program(
    name: str, prints: bool, tmp_path_factory: pytest.TempPathFactory
) -> None:
    variant = ALL[name] if prints else without_states(ALL[name])._replace(rule=rule_without_states(name))
    folders = [tmp_path_factory.mktemp("run") for _ in range(10 if variant.rule else 5)]
    with ThreadPoolExecutor(2) as pool:
        runs = list(pool.map(lambda folder: check_variant(variant, folder), folders))
    # The first mistake is reported, and the messages may show one before the printed states do.
    right = {(bool(variant.rule), rule) for rule in (variant.rule, rule_without_states(name))}
    misses = [run for run in runs if (run.returncode, rule_named(run.stdout)) not in right]
    if variant.rule:  # a mistake may stall the servers before it shows; then the explanation must name the rule
        misses = [run for run in misses if f"{variant.rule})" not in run.stderr]
    assert len(misses) <= (1 if variant.rule else 0), misses


@pytest.mark.soak
@pytest.mark.parametrize("name", SUBTLE_MISTAKES)
def test_nineteen_of_twenty_runs_find_a_subtle_mistake(name: str, tmp_path: Path) -> None:
    runs = [check_virtually(without_states(ALL[name]), tmp_path, seed=seed) for seed in range(20)]
    assert sum(said.code == 1 for said in runs) >= 19


@pytest.mark.soak
@pytest.mark.parametrize("seed", [0, 1, 2])
def test_a_leader_that_is_elected_again_must_not_count_the_replies_of_its_earlier_term(
    seed: int, tmp_path: Path
) -> None:
    said = check_virtually(without_states(COUNTS_OLD_REPLIES), tmp_path, "--time=120", seed=seed)
    assert (said.code, rule_named(said.out)) == (1, COUNTS_OLD_REPLIES.rule), said


@pytest.mark.soak
@pytest.mark.parametrize("name", STALLS)
def test_real_processes_that_stall_are_explained(name: str, tmp_path: Path) -> None:
    ended = check_variant(without_states(STALLS[name]), tmp_path, "--time=120")
    assert ended.returncode == 2 and STALLS[name].rule in ended.stderr, ended


@pytest.mark.soak
@needs_taskkill
def test_real_processes_that_do_not_flush_are_asked_about_that(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """If Python has a larger buffer, as from 3.14 on, it is not full before the time for init is over."""
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    monkeypatch.setattr(steps.Steps, "_progress_timeout", lambda self: 4.0)
    said = say("check-raft", sys.executable, "-S", "-c", program_of(Variant(NO_FLUSH)))
    assert said.code == 2 and re.search("flush each message|not answered init.* flush", said.err), said


@pytest.mark.soak
@pytest.mark.parametrize("options", ["--servers 3", "--servers 3 --kill", "--servers 5", "--servers 5 --kill"])
@pytest.mark.parametrize("name", DIALECTS)
def test_the_logs_of_sound_dialects_are_understood_and_raise_no_alarm(name: str, options: str, tmp_path: Path) -> None:
    said = check_virtually(without_states(Variant(DIALECTS[name], options=options)), tmp_path)
    assert said.code == 0 and "what messages don't show" in said.out, said
