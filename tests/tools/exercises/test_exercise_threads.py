"""`exercise threads`: the learner writes five methods, the simulator checks them, and the same file runs for real."""

import re
import subprocess
import sys

import pytest
from one_file_servers import IDLES, PUT_WAITS

from raft_threads.learn.clusters.free_ports import free_ports
from raft_threads.learn.exercises.threads import command, optional_parts
from raft_threads.learn.exercises.threads.lone_server import Habits, habits_of, request_without_reply


@pytest.fixture
def server(tmp_path, say):
    assert say("run_demo.py", "exercise", "threads", tmp_path).code == 0
    return tmp_path / "server.py"


def solve(server, say, *edit):
    """Our methods come after the empty ones, and so replace them."""
    solution = say("run_demo.py exercise solution threads").out
    text = server.read_text(encoding="utf-8").replace("    def save(", f"{solution}\n    def save(")
    old, new = edit or ("", "")
    assert old in text
    server.write_text(text.replace(old, new), encoding="utf-8")


def test_a_new_file_has_five_empty_methods_and_is_never_overwritten(server, say):
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and re.findall(r"^   (\w+), ", out, re.MULTILINE) == list(command.DOCSTRINGS)
    assert "wait_for" not in server.read_text(encoding="utf-8")
    assert say("run_demo.py", "exercise", "threads", server.parent).code == 2


def test_our_solution_is_green(server, say, monkeypatch):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say)
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 0 and "All green" in out
    assert "Optional" not in out and "not checked" not in out


def test_a_file_that_uses_the_servers_of_an_earlier_state_is_still_green(server, say, monkeypatch):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say, "return reply", "return self.state.servers and reply")
    assert say("run_demo.py", "exercise", "check", server.parent).code == 0


def test_a_mistake_is_shown_with_its_rule(server, say):
    solve(server, say, "while self.state.commit_index", "if self.state.commit_index")
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and "T5, wait in a loop" in out and "simulate --server" in out


@pytest.mark.parametrize(
    ("gives_up", "seen"),
    [
        ("", "`self.state.commit_index <= entry.index and self.state.current_term == entry.term` stays true"),
        ("                if time.monotonic() > deadline: return False\n", "`put` returns False"),
    ],
    ids=["forever", "for a second"],
)
def test_a_put_that_waits_for_the_next_command_is_not_green(server, say, gives_up, seen):
    waits = f"deadline = time.monotonic() + 1\n            {PUT_WAITS.replace('<', '<=')}{gives_up}"
    solve(server, say, PUT_WAITS, waits)
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    said = " ".join(out.split())
    assert code == 1 and "even if no other one follows" in said and seen in said


@pytest.mark.parametrize(
    "ours, theirs, says",
    [
        (
            "return self.state.current_term ==",
            "self.state.current_term ==",
            r"put\(.*\) returned None, but .* True once",
        ),
        (
            "return reply",
            "reply",
            "`answer` returns None for the AppendEntries of a newer term. It must always return the reply",
        ),
        (
            "            self.save()\n            return reply",
            "                self.save()\n                return reply",
            "`answer` returns None for the AppendEntries of an old term",
        ),
    ],
    ids=["put", "answer", "answer, if the timer runs on"],
)
def test_a_forgotten_return_is_named_and_no_other_thread_is_blamed(server, say, ours, theirs, says):
    solve(server, say, ours, theirs)
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and re.search(says, " ".join(out.split())) and "ask_for_votes" not in out, out


def test_breakpoints_are_ignored_while_a_forgotten_reply_is_looked_for(server, say, monkeypatch):
    solve(server, say, "return reply", "breakpoint()")
    monkeypatch.setattr(sys, "breakpointhook", lambda: 1 / 0)
    assert request_without_reply(str(server)) == "AppendEntries of a newer term"


def test_a_bare_return_on_a_follower_is_green_and_is_not_blamed_for_another_mistake(server, say, monkeypatch):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say, "return False", "return")
    assert say("run_demo.py", "exercise", "check", server.parent).code == 0
    text = server.read_text(encoding="utf-8")
    server.write_text(text.replace("self.state.role is Role.LEADER)", "False)"), encoding="utf-8")
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and "None" not in out


def test_a_put_that_waits_for_later_commands_too_is_not_green(server, say):
    solve(server, say, "commit_index < entry.index", "commit_index < self.state.log.last_index")
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and "even if a later one is not committed" in " ".join(out.split())


RESTARTS = "if election.restarts_election_timer(reply, request_term=fields[0]):"
HAS_ENTRIES = "replication.has_entries_for(self.state, peer), TIMING"


@pytest.mark.parametrize(
    ("restarts", "seen"),
    [
        ("if True:", "never times out while a candidate of an old term"),
        ('if kind != "RequestVote" or reply.vote_granted:', "never times out while a leader of an old term"),
        ('if kind == "AppendEntries" and reply.term == fields[0]:', "to which it granted its vote"),
        ("if reply[1]:", "failed the consistency check"),
    ],
)
def test_a_timer_that_restarts_for_the_wrong_requests_is_not_green(server, say, monkeypatch, restarts, seen):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say, RESTARTS, restarts)
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and seen in " ".join(out.split()) and "rule F2.Followers.2" in out


def test_a_timeout_that_begins_again_at_each_notification_is_not_blamed_on_answer_alone(server, say):
    waits = "while not self.timer_restarted and self.changed.wait(timeout): pass"
    solve(server, say, "self.changed.wait_for(lambda: self.timer_restarted, timeout)", waits)
    assert "does `run_elections` begin a new timeout whenever it is notified?" in habits_of(str(server)).mistake


def test_a_green_answer_is_told_what_it_leaves_out(server, say, monkeypatch):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say, HAS_ENTRIES, "False, TIMING")
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 0 and "missing from yours: sending new entries without waiting for the next heartbeat.\n" in out


SHORTCUTS = [
    (optional_parts.NEW_TIMEOUTS, "TIMING, random.random())", "TIMING, random.Random(self.state.id).random())"),
    (optional_parts.ASKING_ONCE, "election.awaits_vote_of(self.state, peer))", "self.state.role is Role.CANDIDATE)"),
    (optional_parts.ENTRIES_AT_ONCE, HAS_ENTRIES, "False, TIMING"),
    (optional_parts.ENTRIES_AT_ONCE, f"self.save()\n            {PUT_WAITS}", PUT_WAITS),
    (optional_parts.STEADY_HEARTBEATS, IDLES, "self.changed.wait(TIMING.heartbeat_interval)"),
    (optional_parts.STEADY_HEARTBEATS, IDLES, IDLES.replace("TIMING", "2 * TIMING")),
    (optional_parts.TIMER_RUNS_ON, RESTARTS, "if reply.term == fields[0]:"),
    (optional_parts.GIVING_UP_AT_ONCE, " and self.state.current_term == entry.term:", ":"),
]


@pytest.mark.parametrize(("part", "old", "new"), SHORTCUTS, ids=[part for part, _, _ in SHORTCUTS])
def test_each_optional_part_is_named_in_the_stub_and_missed_on_its_own(server, say, part, old, new):
    assert f"# Optional: {part}\n" in server.read_text(encoding="utf-8")
    solve(server, say, old, new)
    assert habits_of(str(server)) == Habits(mistake="", missing=[part])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("Timing()", "Timing(1.5, 3.0, 0.5)"),
        ("Timing()", "Timing(0.150, 0.155, 0.05)"),
        ("Timing()", "Timing(0.012, 0.024, 0.006)"),
        ("self.changed.wait_for(lambda: self.timer_restarted, timeout)", "self.changed.wait_for(bool, timeout)"),
        ("self.save()  # also wakes", "self.changed.notify_all()  # also wakes"),
    ],
    ids=[
        "slow",
        "narrow (Fig. 16)",
        "fast (Fig. 16)",
        "it looks at the timer only when that runs out",
        "it saves later",
    ],
)
def test_another_right_answer_lacks_nothing(server, say, old, new):
    solve(server, say, old, new)
    assert habits_of(str(server)) == Habits(mistake="", missing=[])


def test_a_file_with_other_names_stays_green_and_is_told_what_was_not_checked(server, say, monkeypatch):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say, "call(peer", "send(peer")
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 0 and "The election timer and the optional parts were not checked." in out


@pytest.mark.parametrize("waits", ["pass", "self.changed.wait(timeout)"], ids=["not at all", "until a notification"])
def test_an_election_timer_that_does_not_wait_for_its_timeout_is_blamed_for_its_elections(server, say, waits):
    solve(server, say, "self.changed.wait_for(lambda: self.timer_restarted, timeout)", waits)
    code, out, _ = say("run_demo.py", "exercise", "check", server.parent)
    assert code == 1 and "starts an election every" in " ".join(out.split()), out
    assert "begin_election(" in out and "T6" not in out


@pytest.mark.parametrize("leave", ["exit()", "os._exit(0)"])
@pytest.mark.parametrize("method", ["__init__", *command.DOCSTRINGS])
def test_a_method_that_ends_the_program_does_not_pass(server, say, monkeypatch, method, leave):
    monkeypatch.setattr(command, "SEEDS", range(1))
    solve(server, say)
    text = re.sub(rf"(    def {method}\(.*\n)", rf"\1        {leave}\n", server.read_text(encoding="utf-8"))
    server.write_text(text, encoding="utf-8")
    assert say("run_demo.py", "exercise", "check", server.parent).code in (1, 2)


PRINTS = """
import logging
logging.basicConfig(stream=sys.stdout, level=logging.INFO)
print("loading", flush=True)
print("no end of line", end="")

class Server("""


@pytest.mark.parametrize("commands", [10, pytest.param(1000, marks=[pytest.mark.soak, pytest.mark.timeout(600)])])
def test_the_learners_file_runs_as_three_real_processes_whatever_it_prints(server, say, commands):
    ports = dict(zip(("n1", "n2", "n3"), free_ports(3)))
    solve(server, say, '{"n1": 3501, "n2": 3502, "n3": 3503}', str(ports))
    text = server.read_text(encoding="utf-8").replace("class Server(", PRINTS)
    debugging = 'print("committed", kind); logging.info("logged"); breakpoint(); return reply'
    shorter = (
        f"demo = first_cluster.demo; first_cluster.demo = lambda *how: demo(*how[:2], {commands}); first_cluster.main"
    )
    server.write_text(text.replace("return reply", debugging).replace("first_cluster.main", shorter), encoding="utf-8")
    ended = subprocess.run([sys.executable, server], capture_output=True, text=True, cwd=server.parent)
    assert f"n1 listens on port {ports['n1']}" in ended.stdout and "The three logs are equal" in ended.stdout
    assert all(each in ended.stderr for each in ("loading", "committed RequestVote", "logged"))
