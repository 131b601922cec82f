"""`run_demo.py step` opens pdb in a rule. There, `back` and `when` go where they say; also in `python3 -m pdb`."""

import re
import sys

import pytest
from drawing import leader
from processes import ROOT
from terminals import Terminal

from raft_threads import election
from raft_threads.learn.rules import step_command
from raft_threads.learn.rules.find_code_and_tests import place_of
from raft_threads.learn.rules.pdb_commands import changes_something
from raft_threads.state import Role


def place_in(text):
    """Return the last place at which pdb has stopped: the function's name and the line."""
    line, function = re.findall(r"^> .*\((\d+)\)(\w+)\(\)", text, re.MULTILINE)[-1]
    return function, int(line)


def test_step_stops_in_the_first_line_of_a_rule_and_back_leads_to_the_first_stop_in_the_test():
    """`back` to a stop in a rule is on docs/debugging.md, and so tried there."""
    first = place_of("raft_threads.election.has_not_voted_for_another").breakpoint
    with Terminal([sys.executable, "run_demo.py", "step", "f2.requestvote.2.1"]) as terminal:
        assert place_in(terminal.prompt()) == ("has_not_voted_for_another", first)
        assert place_in(terminal.ask("back"))[0].startswith("test_")
        assert "this is the first stop" in terminal.ask("back")


def test_when_goes_on_to_a_moment_of_one_server_and_back_repeats_the_run():
    """The same seed again: the moment is the same, to the microsecond."""
    with Terminal([sys.executable, "-m", "pdb", "run_demo.py", "figure-8"]) as terminal:
        terminal.prompt()
        assert "when S3 becomes leader" in terminal.ask("when S3 wakes up")
        terminal.ask("when s5 becomes leader")
        moment = terminal.ask("p state.id, cluster.now")
        assert "there is no server S9, only S1, S2, S3, S4, S5" in terminal.ask("when S9 gets a message")
        assert place_in(terminal.ask("when S3 gets a message"))[0] == "handle_request_vote"
        assert terminal.ask("p state.id").startswith("'S3'")
        assert place_in(terminal.ask("back"))[0] == "become_leader"
        assert terminal.ask("p state.id, cluster.now") == moment


def test_where_the_tests_are_not_installed_one_line_says_so(monkeypatch, capsys):
    monkeypatch.setattr(step_command, "marked_tests", dict)

    assert step_command.main(["F2.Leaders.4"]) == 1

    assert capsys.readouterr().err.count("\n") == 1


@pytest.mark.parametrize("line", ["l", "list 3", "p state", "_pdbcmd_print_frame_status"])
def test_back_types_no_command_again_that_only_looks(line):
    assert not changes_something(line)


def test_the_words_are_there_in_every_pdb_that_starts_at_the_top_of_the_project():
    assert "pdb_commands" in (ROOT / ".pdbrc").read_text()


def test_a_state_is_printed_with_what_tells_servers_apart_first():
    assert repr(leader(1, 2, current_term=3)).startswith("State(id='n1', role=leader, current_term=3, voted_for='n1'")


def test_an_error_amid_a_rule_is_reported_and_not_its_consequences(simulated, monkeypatch):
    """So is `q` amid a rule. The state is half changed: a leader without next_index has no work to tell of."""

    def become_half_a_leader(state):
        state.role = Role.LEADER
        raise ValueError("amid the rule")

    monkeypatch.setattr(election, "become_leader", become_half_a_leader)

    with pytest.raises(ValueError, match="amid the rule"):
        simulated(5).elect("n1")
