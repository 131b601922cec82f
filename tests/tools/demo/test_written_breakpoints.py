"""A `breakpoint()` in the source stops the whole demo, and `q` ends each command without a traceback or any blame."""

import re
import signal
import subprocess
import sys

import pytest
from processes import ROOT
from raw_sockets import free_addresses, own_first_port
from terminals import Terminal
from walks import copy_project, copy_with

from raft_threads.learn.demo.scenarios import SCENARIOS
from raft_threads.learn.exercises.section_5.raft_file import SOLUTION
from raft_threads.learn.simulation.written_breakpoints import written_breakpoint
from raft_threads.server.network.addresses import format_cluster

BLAME = re.compile(r"Traceback|BdbQuit|FAILED|fail(ed|s)|rejects|Interrupted")


@pytest.fixture(autouse=True)
def _breakpoints_are_on(monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)


@pytest.fixture(scope="module")
def at_a_vote(tmp_path_factory):
    """A copy of the project with a breakpoint that two voters reach at the same time."""
    folder = tmp_path_factory.mktemp("copy")
    copy_with("breakpoint()", "handle_request_vote", folder)
    return folder


def demo(folder, *arguments):
    return Terminal([sys.executable, "run_demo.py", *arguments], folder)


def quit_without_blame(terminal):
    terminal.type("q")
    terminal.read_until("Quit anyway? [y/n] ")
    terminal.type("y")
    code = terminal.end()
    after = terminal.text.partition("Quit anyway?")[2]
    assert code != 0 and not BLAME.search(after) and "(Pdb)" not in after, terminal.text


def test_the_story_stands_still_at_the_first_stop_and_our_commands_work_there(at_a_vote):
    with demo(at_a_vote) as terminal:
        assert re.search(r"There is a breakpoint in election.py, line \d+.\n.* virtual", terminal.prompt())
        picture = terminal.ask("cluster.show()")
        assert "candidate, term 1" in picture and terminal.ask("cluster.show()") == picture
        assert "adopt_newer_term" in terminal.ask("s")
        assert re.search(r"^n\d/\S+ at [\d.]+ s$", terminal.ask("turn"), re.MULTILINE)
        terminal.ask("import sys; sys.breakpointhook = lambda: None")
        terminal.type("c")
        assert terminal.end() == 0 and "Read:" in terminal.text


@pytest.mark.parametrize(
    "command, arrives", [("turn", r"n\d/\S+ at "), ("when n1 gets a reply", r"handle_request_vote")]
)
def test_a_command_of_ours_may_be_the_first_one_typed(at_a_vote, command, arrives):
    with demo(at_a_vote) as terminal:
        terminal.prompt()
        assert re.search(arrives, terminal.ask(command))
        quit_without_blame(terminal)


OTHERS = ["figure-8", "break F2.Leaders.4", "simulate --seeds 0:4", "election --clock virtual"]


@pytest.mark.parametrize(
    "command",
    [
        pytest.param(name, marks=[pytest.mark.repeats] * (name not in ("story", "shell", *OTHERS)))
        for name in [*(name for name, each in SCENARIOS.items() if not each.is_real), *OTHERS]
    ],
)
def test_there_is_one_prompt_and_q_ends_the_command(at_a_vote, command):
    with demo(at_a_vote, *command.split()) as terminal:
        terminal.prompt()
        quit_without_blame(terminal)
        assert terminal.text.count("(Pdb)") == 1


def test_set_trace_in_a_thread_of_the_server_counts_too(tmp_path):
    copy_project(tmp_path)
    file = tmp_path / "raft_threads" / "server" / "election_thread.py"
    first_step = "        self.start_election()\n"
    text = file.read_text(encoding="utf-8").replace(first_step, f"        import pdb; pdb.set_trace()\n{first_step}", 1)
    file.write_text(text, encoding="utf-8")
    with demo(tmp_path, "election") as terminal:
        assert re.search(r"breakpoint in election_thread.py.*/election-timer at ", terminal.prompt(), re.DOTALL)
        quit_without_blame(terminal)


def test_in_real_time_the_prompts_take_turns_and_q_cleans_up(at_a_vote, tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with demo(at_a_vote, "--clock", "real", "--pace", "fast", own_first_port()) as terminal:
        assert "virtual" not in terminal.prompt()
        quit_without_blame(terminal)
        assert terminal.text.count("(Pdb)") == 1 and not list(tmp_path.iterdir())


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no SIGHUP")
def test_a_closed_terminal_ends_the_demo_at_a_prompt(at_a_vote, request):
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)  # under `nohup`, the demo would inherit that it is ignored
    request.addfinalizer(lambda: signal.signal(signal.SIGHUP, before))
    with demo(at_a_vote) as terminal:
        terminal.prompt()
        terminal.send(signal.SIGHUP)
        assert terminal.end() == -signal.SIGHUP


def copy_with_a_breakpoint(folder, file, function):
    copy_project(folder)
    path = folder / "raft_threads" / "server" / file
    source = path.read_text(encoding="utf-8")
    edited = re.sub(rf'(def {function}\(.*?""".*?"""\n)', r"\1        breakpoint()\n", source, count=1, flags=re.DOTALL)
    path.write_text(edited, encoding="utf-8")


@pytest.mark.parametrize("place", [("node.py", "stop"), ("network/rpc_server.py", "_read_request")], ids=str)
def test_the_demo_says_that_it_never_reached_a_breakpoint_and_names_the_clock_that_does(tmp_path, place):
    copy_with_a_breakpoint(tmp_path, *place)
    with demo(tmp_path, "election", "--pace", "fast") as terminal:
        assert terminal.end() == 0
        assert re.search(r"py, line \d+ was never reached in virtual time.\n.* --clock real.\n$", terminal.text)
    with demo(tmp_path, "election", "--pace", "fast", "--clock", "real", own_first_port()) as terminal:
        assert "virtual" not in terminal.prompt()


def test_a_breakpoint_in_the_clients_service_gets_a_prompt_in_a_sweep_of_seeds(tmp_path):
    copy_with_a_breakpoint(tmp_path, "process/client_service.py", "handle")
    with demo(tmp_path, "simulate", "--seeds", "0:2", "--jobs", "2") as terminal:
        terminal.prompt()
        assert "ClientService" in terminal.ask("p self")
        quit_without_blame(terminal)


def test_in_the_shell_a_crash_of_the_leader_leads_to_an_election_without_another_line(tmp_path):
    copy_with("if request.term == 2: breakpoint()", "handle_request_vote", tmp_path)
    with demo(tmp_path, "shell") as terminal:
        assert "The clock stands still while you type" in terminal.read_until("raft> ")
        terminal.type("put x 1")
        terminal.type("crash leader")
        terminal.prompt()
        assert terminal.ask("p request.term") == "2\n"
        quit_without_blame(terminal)


def test_in_the_shell_back_says_that_it_cannot_and_keeps_the_prompt(tmp_path):
    copy_with("if command.startswith(b'{'): breakpoint()", "append_command", tmp_path)
    with demo(tmp_path, "shell") as terminal:
        terminal.read_until("raft> ")
        terminal.type("put x 1")
        terminal.prompt()
        terminal.ask("s")
        terminal.ask("s")
        before = terminal.ask("w")
        assert "can't go back" in terminal.ask("back") and terminal.ask("w") == before
        quit_without_blame(terminal)


def test_the_pages_condition_passes_over_heartbeats_and_its_line_switches_the_breakpoint_off(tmp_path):
    opening = (ROOT / "docs" / "debugging.md").read_text(encoding="utf-8").partition("\n## ")[0]
    written, typed = (re.search(f"`({start} .*?)`", opening)[1] for start in ("if", "import"))
    copy_with(written, "handle_append_entries", tmp_path)
    with demo(tmp_path) as terminal:
        for _ in range(5):
            terminal.prompt()
            assert terminal.ask("p bool(request.entries)") == "True\n"
            terminal.type("c")
        terminal.prompt()
        terminal.ask(typed)
        terminal.type("c")
        assert terminal.end() == 0 and "never reached" not in terminal.text


def test_with_breakpoints_turned_off_time_is_real(at_a_vote, monkeypatch):
    monkeypatch.setenv("PYTHONBREAKPOINT", "0")
    with demo(at_a_vote, "election", "--pace", "fast", own_first_port()) as terminal:
        assert terminal.end() == 0 and "virtual" not in terminal.text


@pytest.mark.parametrize("clock", [[], ["--clock", "real"]], ids=["by default", "in real time"])
def test_q_in_the_apply_of_an_exercise_ends_the_shell(tmp_path, clock):
    applies = "state_machine.apply(me.log[me.last_applied])"
    stops = "b'x' in me.log[me.last_applied].command and breakpoint()"
    text = SOLUTION.read_text(encoding="utf-8").replace(applies, f"{stops}; {applies}")
    (tmp_path / "raft.py").write_text(text, encoding="utf-8")
    command = [sys.executable, str(ROOT / "run_demo.py"), "exercise", "run", str(tmp_path), "shell", own_first_port()]
    with Terminal([*command, "--pace", "fast", *clock]) as terminal:
        assert ("There is a breakpoint in raft.py" in terminal.read_until("raft> ")) == (not clock)
        terminal.type("put x 1")
        terminal.prompt()
        quit_without_blame(terminal)


def test_under_serve_the_first_stop_shows_the_state_and_a_client_is_told_of_no_failure(tmp_path):
    copy_with("breakpoint()", "append_command", tmp_path)
    cluster = ["--cluster", format_cluster(free_addresses("n1"))]
    ours = [sys.executable, "-m", "raft_threads"]
    with Terminal([*ours, "serve", "--id", "n1", *cluster, "--data-dir", "data"], tmp_path) as terminal:
        terminal.read_until("has won")
        with subprocess.Popen([*ours, "put", *cluster, "x", "1"], cwd=ROOT, stderr=subprocess.PIPE, text=True) as put:
            terminal.prompt()
            shown = terminal.ask("cluster.show()")
            assert "n1 leader, term 1" in shown and "No simulated cluster runs" in shown
            quit_without_blame(terminal)
            assert not BLAME.search(put.communicate()[1])


@pytest.mark.parametrize(
    "line, counts",
    [
        ("breakpoint ()", True),
        ("if x: __import__('pdb').set_trace()", True),
        ("# breakpoint()", False),
        ("'breakpoint()'", False),
        ("def set_trace(): pass", False),
        ("breakpoint(", False),
    ],
)
def test_only_a_call_is_a_breakpoint(line, counts, tmp_path):
    (tmp_path / "mine.py").write_text(f"\ufeffx = 1\r\n{line}\r\n", encoding="utf-8", newline="")
    assert written_breakpoint([tmp_path / "mine.py"]) == ("mine.py, line 2" if counts else None)


def test_in_figure_8_the_logs_and_the_working_threads_fit_on_a_screen_of_24_lines():
    with Terminal([sys.executable, "-m", "pdb", "run_demo.py", "figure-8"]) as terminal:
        terminal.prompt()
        terminal.ask("b replication.delete_conflicting_entries, first_conflict(log, entries)")
        terminal.ask("c")
        screen = "\n".join(terminal.ask("cluster.show()").split("\n")[-24:])
    assert "S1 follower, term 4" in screen and "S5/peer-S1,S2,S3,S4" in screen and "rpc-from-S5" in screen
