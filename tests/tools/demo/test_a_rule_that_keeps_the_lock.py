"""If an edited rule loops or is at a breakpoint, the demo says which server can't stop, and Ctrl-C then ends it."""

import re
import signal
import sys
import textwrap

import pytest
from raw_sockets import own_first_port
from terminals import Terminal

# Only the first call of the rule is edited, so that one server is stuck, and the others go on.
PROGRAM = """
import fcntl, os, signal, sys, termios, threading, time
from raft_threads import replication
from raft_threads.cli.programs import main_of_demo
from raft_threads.learn.demo import scenarios, stuck_servers
from raft_threads.learn.simulation import scheduler
from raft_threads.timing import Timing
fcntl.ioctl(0, termios.TIOCSCTTY, 0)
signal.signal(signal.SIGINT, signal.default_int_handler)
stuck_servers._PATIENCE = scheduler.INTERRUPTED_WAIT = 0.5
ours, is_first, has_begun = replication.advance_commit_index, threading.Lock(), threading.Event()
def edited(state):
    if is_due(state) and is_first.acquire(blocking=False):
        has_begun.set()
        keep_the_lock(state)
    ours(state)
def is_due(state):
    return True
def keep_the_lock(state):
    os.write(1, f"<{state.id} loops>".encode())
    for zero in iter(int, 1):
        if not zero:
            count = zero
def as_election(play):
    scenarios.SCENARIOS["election"] = scenarios.SCENARIOS["election"]._replace(play=play)
def lone_leader(show):
    cluster = show.prepare(["n1"], timing=Timing(600, 1200))
    show.start(cluster)
    cluster.time_out("n1")
    return cluster
replication.advance_commit_index = edited
"""
AT_A_BREAKPOINT = """
def keep_the_lock(state):
    breakpoint()
    pass
@as_election
def play(show):
    global stage
    stage = show.stage
    cluster = lone_leader(show)
    has_begun.wait()
    cluster.crash("n1")
    stage.line("n1 is down")
    while True:  # until Ctrl-C
        time.sleep(0.01)
"""
LAST_WORD = "directory.\n"


@pytest.fixture
def demo(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def start(*arguments, code=""):
        program = f"{PROGRAM}{textwrap.dedent(code)}\nsys.exit(main_of_demo())"
        (tmp_path / "edited.py").write_text(program, encoding="utf-8")
        return Terminal([sys.executable, str(tmp_path / "edited.py"), *arguments, "--pace", "fast", own_first_port()])

    return start


def looping_server(terminal):
    return re.search(r"<(\w+) loops>", terminal.read_until(" loops>"))[1]


@pytest.mark.parametrize(
    "scenario, number", [("story", signal.SIGINT), ("election", signal.SIGTERM), ("shell", signal.SIGINT)]
)
def test_after_the_message_a_signal_ends_the_demo(demo, scenario, number):
    with demo(scenario, code="stuck_servers._PATIENCE = 2") as terminal:
        server = looping_server(terminal)
        terminal.interrupt_prompt(LAST_WORD)
        terminal.send(number)
        assert terminal.end() == 130
    said = " ".join(terminal.text.split())
    assert re.search(f"{server} can't stop.* endless loop, or at a breakpoint.* --clock virtual", said)
    assert said.count(f"{server} can't stop") == 1 and terminal.text.endswith(LAST_WORD)


@pytest.mark.parametrize("scenario", ["leader-crash", "membership", "pre-vote", "check-quorum", "transfer"])
def test_ctrl_c_ends_a_scenario_that_writes_as_soon_as_it_has_a_leader(demo, scenario):
    code = """
    from raft_threads.learn.demo import show
    show._PATIENCE_FOR_THE_NO_OP = 600
    is_writing = threading.Event()
    def execute(*arguments, execute=show._RealCluster.execute, **named):
        is_writing.set()
        return execute(*arguments, **named)
    show._RealCluster.execute = execute
    def edited(state):
        "The no-op is not committed before the scenario wants to write, however quick the disk is."
        if is_writing.is_set():
            keep_the_lock(state)
    replication.advance_commit_index = edited
    """
    with demo(scenario, code=code) as terminal:
        looping_server(terminal)
        terminal.interrupt_prompt(LAST_WORD)
        terminal.send(signal.SIGINT)
        assert terminal.end() == 130


def test_the_first_write_is_sent_even_if_the_no_op_is_not_committed(demo):
    code = """
    from raft_threads.learn.demo import show
    show._PATIENCE_FOR_THE_NO_OP = 0.1
    replication.advance_commit_index = lambda state: state.log.last_index > 1 and ours(state)
    @as_election
    def play(show):
        cluster = lone_leader(show)
        cluster.put("x", "1", cluster.wait_for_leader())
    """
    with demo("election", code=code) as terminal:
        assert terminal.end() == 0, terminal.text


def test_the_demo_ends_by_itself_if_its_terminal_is_closed_while_a_rule_loops(demo):
    code = """
    @as_election
    def play(show):
        lone_leader(show)
        while True:  # until the terminal is closed
            time.sleep(0.01)
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    """
    with demo("election", code=code) as terminal:
        looping_server(terminal)
        assert terminal.hang_up() == 130


def test_the_settings_of_a_pager_do_not_come_back_when_the_demo_ends(demo):
    termios = pytest.importorskip("termios")
    code = """
    usual, of_pager = termios.tcgetattr(0), termios.tcgetattr(0)
    of_pager[3] &= ~termios.ECHO
    termios.tcsetattr(0, termios.TCSANOW, of_pager)
    os.dup2(os.pipe()[1], 1)
    @as_election
    def play(show):
        lone_leader(show)
        has_begun.wait()
        termios.tcsetattr(0, termios.TCSANOW, usual)  # the reader leaves the pager
    """
    with demo("election", code=code) as terminal:
        terminal.read_until(LAST_WORD)
        terminal.send(signal.SIGINT)
        assert terminal.end() == 130
        assert termios.tcgetattr(terminal)[3] & termios.ECHO


def test_ctrl_c_ends_a_shell_that_cannot_crash_a_server(demo):
    code = """
    from raft_threads.learn.demo.shell import ClusterShell
    def is_due(state):
        return state.log.last_index == 2
    def submit_and_crash(shell, server, crash=ClusterShell.do_crash):
        "The shell itself would wait for the lock after a put."
        shell._cluster.node(server).submit(b"x")
        has_begun.wait()
        crash(shell, server)
    ClusterShell.do_crash = submit_and_crash
    """
    with demo("shell", "--servers", "1", code=code) as terminal:
        terminal.read_until("raft> ")
        terminal.type("crash n1")
        assert "n1 can't stop" in terminal.read_until(LAST_WORD)
        terminal.send(signal.SIGINT)
        assert terminal.end() == 130


def wait_for_prompt_and_message(terminal):
    if "(Pdb) " not in terminal.read_until(LAST_WORD):
        terminal.prompt()


def test_after_a_breakpoint_the_held_lines_appear_and_ctrl_c_cleans_up_again(demo, tmp_path):
    with demo("election", code=AT_A_BREAKPOINT) as terminal:
        wait_for_prompt_and_message(terminal)
        terminal.ask("stage.line('narration'.upper()); stage.flush()")
        assert terminal.ask("p state.id") == "'n1'\n" and "NARRATION" not in terminal.text
        terminal.type("c")
        assert "NARRATION" in terminal.read_until("n1 is down")
        terminal.send(signal.SIGINT)
        assert terminal.end() == 130
    assert not list(tmp_path.glob("raft_threads-*"))


def test_the_terminal_echoes_after_ctrl_c_at_a_breakpoint(demo):
    termios = pytest.importorskip("termios")
    pytest.importorskip("readline")  # which turns the echo off
    with demo("election", code=AT_A_BREAKPOINT) as terminal:
        wait_for_prompt_and_message(terminal)
        terminal.send(signal.SIGINT)
        assert terminal.end() == 130
        assert termios.tcgetattr(terminal)[3] & termios.ECHO


def test_a_log_handler_may_crash_a_server_whose_lock_is_held_by_a_thread_that_waits_to_log(demo):
    code = """
    import logging
    def keep_the_lock(state):
        handler.handle(logging.makeLogRecord({}))
    @as_election
    def play(show):
        global handler
        def emit(record):
            if record.msg == "fatal":
                cluster = lone_leader(show)
                has_begun.wait()
                cluster.crash("n1")
        handler = logging.Handler()
        handler.emit = emit
        handler.handle(logging.makeLogRecord({"msg": "fatal"}))
    """
    with demo("election", code=code) as terminal:
        assert terminal.end() == 0, terminal.text


def test_a_forked_child_may_stop_its_copy_of_the_cluster(demo):
    code = """
    def is_due(state):
        return False
    @as_election
    def play(show):
        cluster = show.start_cluster(show.timing)
        if not os.fork():
            cluster.stop()
            os._exit(7)
        show.stage.line(f"the child's exit code is {os.waitstatus_to_exitcode(os.wait()[1])}")
    """
    with demo("election", code=code) as terminal:
        terminal.end()
    assert "the child's exit code is 7" in terminal.text


def test_the_cluster_of_a_programs_own_show_does_not_wait_for_the_lock_before_a_crash(demo):
    code = """
    from contextlib import ExitStack
    from raft_threads.learn.demo.show import Show
    from raft_threads.learn.demo.stage import Stage
    from processes import wait_until
    def keep_the_lock(state):
        wait_until(lambda: not cluster.running, "n1 does not crash")
    with ExitStack() as cleanup:
        cluster = Show(Stage("fast"), 1, 1, cleanup, first_port=0).prepare(["n1"])
        cluster.start()
        has_begun.wait()
        cluster.crash("n1")
    sys.exit()
    """
    with demo(code=code) as terminal:
        assert (terminal.end(), terminal.text) == (0, "")


def test_with_the_virtual_clock_ctrl_c_shows_where_the_loop_is(demo):
    with demo("election", "--clock", "virtual") as terminal:
        looping_server(terminal)
        terminal.interrupt_prompt("keeps running")
        terminal.end()
    assert re.search(r"edited\.py:\d+ in keep_the_lock", "\n".join(terminal.text.splitlines()[-5:]))
