"""What `exercise check` says of answers with decorators, experiments, endless loops or breakpoints."""

import shlex
import sys
from pathlib import Path

import pytest
from scratch_copies import EMPTY, EXERCISES, RIGHT, RULE, WHOLE_CHECK, checked, checked_with, copy_for, run_only_stage
from terminals import Terminal

from raft_threads.learn.exercises.exercise import read_source
from raft_threads.learn.exercises.rule_or_module import run_tests
from raft_threads.learn.exercises.rule_or_module.scratch_copy import make_scratch


def said_of(body: str, monkeypatch: pytest.MonkeyPatch, *edit: str) -> tuple[bool, str]:
    """Return what the first stage says of RULE's function with this body."""
    path = copy_for(RULE)
    path.write_text(read_source(path).replace(EMPTY, body).replace(*edit or ("", "")), encoding="utf-8")
    run_only_stage(1, monkeypatch)
    return checked(RULE)


@WHOLE_CHECK
@pytest.mark.usefixtures("say")
@pytest.mark.parametrize(
    "edit",
    [
        ("def is_at_least", "traced = lambda rule: lambda *these: rule(*these)\n@traced\ndef is_at_least"),
        ("last_log_term: int) ->", "last_log_term: int, verbose: bool = False) ->"),
        ("last(log)\n", f"last(log)\n{EMPTY}"),
        ("def last(", "term = int(input())\nimport unittest\nunittest.main()\ndef last("),
        pytest.param(("def last(", "while True: pass\ndef last("), marks=pytest.mark.soak),
        ("def last(log):", "is_at_least_as_up_to_date.n = 0\ndef last(log):\n    is_at_least_as_up_to_date.n += 1"),
    ],
    ids=["a decorator", "another argument", "the raise below", "experiments that fail", "a loop", "a counter"],
)
def test_what_python_would_run_correctly_is_green(edit: tuple[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    passed, said = said_of(RIGHT, monkeypatch, *edit)
    assert passed, said


@pytest.mark.usefixtures("say")
@pytest.mark.parametrize(
    ("body", "says"),
    [
        (f"    print(log)\n{EMPTY}", "Delete that line."),
        ("    exit()\n", "SystemExit"),
        ("    __import__('os')._exit(0)\n", "it stopped early"),
        ("    __import__('pytest').exit('done', 0)\n", "only 0 of "),
        ("    return True\nexit()\n", "failed: SystemExit"),
        ("    logger.info(1)\nlogger = logging.getLogger()\n", "failed: NameError: name 'logging' is not defined"),
        ("    return True\nimport nothing\n", "in `import nothing`, ModuleNotFoundError"),
        ("    while log is not None: pass\n", ": while log is not None: pass\n         your function does not return"),
    ],
)
def test_a_function_that_ends_in_another_way_is_red(body: str, says: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setattr(run_tests, "MOST_FAILURES", 1)
    passed, said = said_of(body, monkeypatch)
    assert not passed and ": RED, " in said and says in said, said


@pytest.mark.parametrize("stop", ["breakpoint()", pytest.param("import pdb; pdb.set_trace()", marks=pytest.mark.soak)])
def test_at_a_breakpoint_check_ends_at_once_with_a_command_that_gives_a_prompt(tmp_path: Path, stop: str) -> None:
    make_scratch(EXERCISES[RULE], tmp_path)
    path = tmp_path / EXERCISES[RULE].path
    path.write_text(read_source(path).replace(EMPTY, f"    {stop}\n{RIGHT}"), encoding="utf-8")
    with Terminal([sys.executable, "run_demo.py", "exercise", "check", str(tmp_path)]) as terminal:
        terminal.read_until("stopped at a breakpoint")
        assert terminal.end() == 1
    with Terminal(shlex.split(terminal.text.splitlines()[-1])) as terminal:
        assert f"{path.resolve()}(" in terminal.prompt()
        assert terminal.ask("p type(log).__name__") == "'Log'\n"


@WHOLE_CHECK
@pytest.mark.soak
@pytest.mark.usefixtures("say")
@pytest.mark.parametrize("name", ["F2.AppendEntries.1", "replication"])
@pytest.mark.parametrize(
    "conflicts", ["request.prev_log_index <= state.log.last_index", "state.log.last_term > request.prev_log_term"]
)
def test_a_follower_may_delete_a_conflict_while_it_rejects(name: str, conflicts: str) -> None:
    ours = "return refusal_with_conflict(state, request.prev_log_index)"
    theirs = f"""reply = refusal_with_conflict(state, request.prev_log_index)
        if {conflicts}:
            state.log.delete_from(min(request.prev_log_index, state.log.last_index))
        return reply"""
    passed, said = checked_with(name, ours, theirs)
    assert passed, said


@WHOLE_CHECK
@pytest.mark.soak
@pytest.mark.usefixtures("say")
def test_a_candidate_may_look_for_exactly_the_deciding_vote() -> None:
    ours, theirs = "state.configuration.is_majority(voters)", "len(voters) == len(state.configuration.servers) // 2 + 1"
    passed, said = checked_with("election", ours, theirs)
    assert passed, said


@pytest.mark.usefixtures("say")
def test_a_leader_that_always_counts_itself_is_told_of_its_own_disk() -> None:
    path = copy_for("F2.Leaders.4")
    before, empty, after = read_source(path).partition(
        'raise NotImplementedError("to be written: advance_commit_index")'
    )
    assert empty and "own disk" in before.rpartition("def ")[2]
    theirs = """for n in range(state.commit_index + 1, state.log.last_index + 1):
        count = 1 + sum(state.match_index[peer] >= n for peer in state.peers)
        if count > len(state.configuration.servers) / 2 and state.log.term_at(n) == state.current_term:
            state.commit_index = n"""
    path.write_text(before + theirs + after, encoding="utf-8")
    passed, said = checked("F2.Leaders.4")
    assert not passed and "not yet on its own disk" in " ".join(said.split()), said
