"""`s` shows both halves of a monitor, the lock and the predicate. No comment moves a stop unnoticed."""

import ast
import re
import sys

import pytest
from processes import ROOT
from terminals import Terminal
from walks import BY_HAND, ELECTION, TRACE, Walk, all_stops_of

from raft_threads.learn.simulation import worth_a_stop
from raft_threads.learn.simulation.when_a_call_matters import CONDITIONS

AN_ELECTION = f"{BY_HAND}::test_an_election"
# `s` would stop on these lines, if their comments did not begin with a later section or with "not in".
HIDDEN_BY_A_COMMENT = """\
server.apply_thread due_at: if self._restore_must_wait():
server.election_thread due_at: if self._need_not_wait():
server.election_thread work: if self._needs_pre_votes():
server.election_thread start_election: cluster_identity.name_new_cluster(self._state, self._monitor.runtime.random)
server.handlers _answer: reply = self._finish_other_rpc(request, reply)
server.handlers call_rule: if self._disregards(request):
server.peer_thread work: if request is None:
server.peer_thread work: check_whether_caught_up(self._monitor, self.peer)
server.peer_thread work: self._snapshot.close_if_over(request, reply)
server.peer_thread next_request: if self._tells_peer_to_take_over():
server.peer_thread next_request: if compaction.needs_snapshot(state, self.peer):
server.peer_thread request_for_vote: return extensions.pre_vote_request(state)
server.peer_thread exchange: read_round = monitor.state.reads.newest
server.peer_thread exchange: check_term_of_reply(monitor.state, reply)
server.peer_thread exchange: if reports_silence:
server.peer_thread exchange: if contact.is_dropped or monitor.stopping:
"""


def lines_that_s_may_show():
    """Yield module, function and line for all functions of the project in which `s` stops."""
    tables = (worth_a_stop.OWN_WORK, worth_a_stop.SLEEP_AND_WAKE, worth_a_stop._TAKE_THE_LOCK)
    package = ROOT / "raft_threads"
    for path in sorted([*package.glob("[!.]*.py"), *package.glob("server/**/[!.]*.py")]):
        module, source = ".".join(path.relative_to(package).with_suffix("").parts), path.read_text(encoding="utf-8")
        shown = ["due_at", *" ".join(table.get(module, "") for table in tables).split()]
        shown += [name.removeprefix(f"{module}.") for name in CONDITIONS]
        for function in ast.walk(ast.parse(source)):
            if isinstance(function, ast.FunctionDef) and (function.name in shown or module in worth_a_stop.RULES):
                for line in source.splitlines()[function.lineno : function.end_lineno]:
                    yield module, function.name, line.strip()


def test_comments_decide_about_exactly_these_stops():
    """If you have reworded a comment, restore its first word. If you want the change, correct the list."""
    found = set()
    for module, function, line in lines_that_s_may_show():
        code = line.partition("  # ")[0]
        if worth_a_stop.is_worth_a_stop(module, function, line) != worth_a_stop.is_worth_a_stop(module, function, code):
            found.add(f"{module} {function}: {code}")
    assert found == set(HIDDEN_BY_A_COMMENT.splitlines())


def test_s_stops_on_every_line_on_which_a_server_releases_its_lock_to_block():
    releases = re.compile(
        r"^ +with .*\.unlocked:|^ +[\w.]+\.(wake|is_free|step_ended|stopping_began)\.wait\(", re.MULTILINE
    )
    in_the_source = sum(
        len(releases.findall(path.read_text("utf-8"))) for path in ROOT.glob("raft_threads/server/**/*.py")
    )
    shown = [each for each in lines_that_s_may_show() if releases.match(f" {each[2]}")]
    assert len(shown) == in_the_source > 10
    assert [each for each in shown if not worth_a_stop.is_worth_a_stop(*each)] == []


@pytest.mark.parametrize("test", [AN_ELECTION, ELECTION], ids=["turn by turn", "simulated"])
def test_s_shows_that_a_thread_releases_the_lock_before_it_saves_or_sends(test):
    last_line_of, blocking = {}, set()
    for thread, _, line in all_stops_of(test):
        for call in re.findall(r"storage\.save|transport\.call", line):
            assert ".unlocked:" in last_line_of[thread]
            blocking.add(call)
        last_line_of[thread] = line
    assert len(blocking) == 2


@pytest.mark.parametrize("test, most", [(AN_ELECTION, 103), (ELECTION, 396)], ids=["turn by turn", "simulated"])
def test_in_an_election_each_thread_begins_with_its_predicate_or_the_lock(test, most):
    stops = all_stops_of(test)
    first = {thread: (function, line) for thread, function, line in reversed(stops)}
    assert first["n1/election-timer"][0] == first["n1/peer-n2"][0] == "due_at"
    assert first["n2/rpc-from-n1"] == ("handle", "with self._monitor.lock:")
    timer = [function for thread, function, _ in stops if thread == "n1/election-timer"]
    assert "due_at" not in timer[timer.index("work") :], "neither after its work, nor when `react` asks the others"
    assert {thread for thread, _, line in stops if "record_saved" in line} <= {"n1/disk"}, "only a leader counts it"
    assert len(stops) <= most


def test_in_a_write_the_caller_takes_the_lock_and_the_leader_counts_its_own_disk():
    stops = all_stops_of(f"{BY_HAND}::test_a_write")
    assert ("main", "_submit", "with monitor.lock:") in stops
    assert {thread for thread, function, _ in stops if function == "record_own_disk"} == {"n1/disk"}


A_WIN = (
    "tests/paper/test_section_5_2_leader_election.py::"
    "test_the_vote_that_completes_a_majority_makes_the_candidate_leader"
)


@pytest.mark.parametrize("test, key", [(AN_ELECTION, "s"), (AN_ELECTION, "n"), (A_WIN, "n")])
def test_a_line_with_a_comprehension_is_one_stop(test, key):
    with Terminal([*TRACE, test]) as terminal:
        walk = Walk(terminal)
        terminal.ask("tbreak election.become_leader")
        walk.until("c", "become_leader")
        while "state.next_index = {" not in walk.line:
            walk.type(key)
        walk.type(key)
        assert "state.match_index = {" in walk.line


def test_n_at_the_end_of_the_predicate_does_not_miss_the_work():
    with Terminal([*TRACE, AN_ELECTION]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "due_at")
        while walk.type("n")[2] == "due_at":
            pass
        assert walk.stops[-1][2] == "work"


@pytest.mark.parametrize("test", [AN_ELECTION, ELECTION], ids=["turn by turn", "simulated"])
@pytest.mark.parametrize("options", [[], ["--pdbcls=pdb:Pdb"]], ids=["our pdb", "plain pdb"])
def test_with_the_filter_off_s_stops_in_the_bookkeeping_until_it_is_on_again(test, options):
    with Terminal([*TRACE, *options, test]) as terminal:
        walk = Walk(terminal)
        walk.until("s", "start_election")
        assert "filter off" in terminal.ask("filter of")
        assert "[1]" in terminal.ask("filter(None, []) and [1]"), "Python's own filter still works"
        terminal.ask("filter off")
        walk.until("s", "react")
        assert walk.passes(r".* restart_timer", r".* randomized_election_timeout", r".* emit")
        assert walk.type("turn")[2] != "react"
        terminal.ask("filter on")
        del walk.stops[:]
        walk.until("s", "grants_vote")
        assert not walk.passes(r".* react")


def test_with_the_filter_off_s_enters_the_helpers_of_a_test_of_one_rule():
    with Terminal([*TRACE, "tests/paper/test_section_5_4_1_election_restriction.py"]) as terminal:
        walk = Walk(terminal)
        terminal.ask("filter off")
        assert "drawing" in {walk.type("s")[1] for _ in range(3)}


def test_no_key_leads_into_the_recording_of_a_transcript(monkeypatch):
    monkeypatch.setenv("PYTEST_ADDOPTS", "-s -p no:cacheprovider")
    for start in (TRACE, [sys.executable, "-m", "pdb", "-m", "pytest"]):
        with Terminal([*start, AN_ELECTION]) as terminal:
            terminal.prompt()
            terminal.ask("b election.begin_election")
            terminal.ask("c")
            assert terminal.ask("p type(cluster).__name__").startswith("'ByHand'")
