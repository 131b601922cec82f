"""Why a majority serves no clients: `check-raft` names the first step that does not happen, and the rule."""

from pathlib import Path

import pytest
from planted_rafts import ANSWERS, NO_FLUSH, SOUND, STALLS, Variant, without_states
from virtual_rafts import check_virtually

from raft_threads.learn.your_raft.check_raft.exceptions import Exceptions
from raft_threads.learn.your_raft.check_raft.explain_stall import Stall
from raft_threads.learn.your_raft.check_raft.steps import Steps
from raft_threads.learn.your_raft.check_raft.traffic import SENT, Message, Rpc, Step
from raft_threads.messages import AppendEntries, AppendEntriesReply, RequestVote, RequestVoteReply

LATE_IN_A_RUN = "an old leader restarts the timer"


@pytest.fixture(autouse=True)
def little_patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Steps, "_progress_timeout", lambda self: 4.0)


def explanation(variant: Variant, folder: Path) -> str:
    said = check_virtually(without_states(variant), folder, seed=0)
    assert said.code == 2 and said.err.startswith("check-raft: a majority is connected, but has not served"), said
    return said.err


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=[pytest.mark.soak] * (name == LATE_IN_A_RUN)) for name in STALLS]
)
def test_a_planted_stall_is_explained_by_its_cause(tmp_path: Path, name: str) -> None:
    text = explanation(STALLS[name], tmp_path)
    assert STALLS[name].rule in text and "flush" not in text


def test_a_program_whose_first_lines_come_late_and_in_one_burst_is_first_asked_whether_it_flushes(tmp_path) -> None:
    text = explanation(Variant(NO_FLUSH), tmp_path)
    assert text.partition("?")[0].endswith("Does the program flush each message"), text


def test_a_report_that_asks_about_flush_does_not_go_on_to_say_that_it_cannot_tell(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(Stall, "cause", lambda self: None)
    text = explanation(Variant(NO_FLUSH), tmp_path)
    assert "flush each message" in text and "We can't tell why" not in text


# Its output waits until the clock shows 5 s.
STARTS_LATE = {
    "    def end_step(self):\n": "    def end_step(self):\n        if time.monotonic() < 5:\n            return\n",
    "self.shown = [], None\n        self.reset_timer()": "self.shown, self.deadline = [], None, 5",
}


@pytest.mark.parametrize(
    "changes",
    [
        {**STARTS_LATE, ANSWERS: "if False:"},
        {"random.uniform(0.15, 0.3)": "0.02", "granted = term": "granted = False and term"},
    ],
    ids=["a late start", "many terms at once"],
)
def test_neither_a_late_start_nor_hasty_elections_alone_are_taken_for_a_missing_flush(changes, tmp_path) -> None:
    assert "flush" not in explanation(Variant(changes), tmp_path)


@pytest.mark.parametrize(
    ("old", "new", "step", "evidence"),
    [
        (
            "self.id, {self.id}",
            "self.id, set(); self.votes.add(1); self.role = 0",
            "an election",
            "but sends no Append",
        ),
        ("granted = term", "granted = False and term", "an election", "votes are denied."),
        ('self.send(sender, "request_vote_reply"', 'dict(a="request_vote_reply"', "an election", "answers no Request"),
        ("random.uniform(0.15, 0.3)", "1000", "an election", "None of n1, n2 and n3 sends heartbeats or starts"),
        ("success = term", "success = False and term", "replication", "although prev_log_index is down to 0"),
        (
            "= prev_log_index < len",
            "= self.commit_index < 3 and prev_log_index < len",
            "replication",
            "has accepted that",
        ),
        ("self.log[prev + 1 :]", "[]", "replication", "leads, but sends no new entries"),
        ("max(self.match_index[sender], matches)", "0", "a commit", "but leader_commit stays at 0"),
        ('=request["msg_id"]', '=request["msg_id"] + 1000', "the answer to the client", "is their own msg_id: "),
    ],
)
def test_the_first_step_that_does_not_happen_is_named_with_its_evidence(
    tmp_path: Path, old: str, new: str, step: str, evidence: str
) -> None:
    text = explanation(Variant({old: new}), tmp_path)
    assert f"does not happen: {step}." in text and evidence in text


def test_a_leader_that_sends_only_to_the_server_that_is_cut_off_is_not_said_to_send_nothing(tmp_path: Path) -> None:
    # The leader goes on to the next follower only after a reply.
    waits = {
        "                prev = self": """                if other != self.others[self.turn % 2]:
                    continue
                prev = self""",
        "            self.next_index[sender] =": "            self.turn += 1\n            self.next_index[sender] =",
        "class Server:\n": "class Server:\n    turn = 0\n",
    }
    assert "Does it wait for one follower's reply before it sends to the next" in explanation(Variant(waits), tmp_path)


def test_a_server_that_runs_once_after_a_lost_message_is_still_the_one_whose_timer_is_restarted() -> None:
    traffic, denial = [], RequestVoteReply(0, False)
    for term in range(1, 21):
        candidate, voter = ("n3", "n2") if term == 10 else ("n2", "n3")
        request = RequestVote(term, candidate, 0, 0)
        traffic.append(Message(candidate, voter, "request_vote", Rpc(request)))
        traffic.append(Message(voter, candidate, "vote", Rpc(request, denial), answer=False))
    stall = Stall([Step(SENT, message, 0.0, None) for message in traffic], ["n1", "n2", "n3"], ["n2", "n3"], 0.0)
    assert stall.cause().evidence.endswith("n3 denies every vote but runs only 1 time itself.")


@pytest.mark.parametrize(
    "name", ["a leader does not count itself", "an answer is never sent", "a rejection is never sent"]
)
def test_the_few_elections_on_a_busy_machine_do_not_hide_the_cause(tmp_path, monkeypatch, name) -> None:
    monkeypatch.setattr(Steps, "_progress_timeout", lambda self: 18.0)
    pauses_every_3_seconds = {"0.05 if": "(0.5 if time.monotonic() % 3 > 2.9 else 0.05) if"}
    assert STALLS[name].rule in explanation(Variant({**STALLS[name].changes, **pauses_every_3_seconds}), tmp_path)


def cause_of(exchanges):
    """Each exchange has the term and prev_log_index of n1's request, and the term and success of n2's reply."""
    traffic = []
    for term, index, term_of_reply, success in exchanges:
        request, reply = AppendEntries(term, "n1", index, 1, (), 0), AppendEntriesReply(term_of_reply, success)
        traffic.append(Message("n1", "n2", "append", Rpc(request)))
        traffic.append(Message("n2", "n1", "reply", Rpc(request, reply), answer=success))
    steps = [Step(SENT, message, number / 100, None) for number, message in enumerate(traffic)]
    return Stall(steps, ["n1", "n2", "n3"], ["n1", "n2"], 0.0).cause()


@pytest.mark.parametrize(("newer", "rule"), [(1, "F2.Leaders.3.2"), (20, "F2.AllServers.2")])
def test_a_leader_is_said_to_ignore_a_newer_term_only_if_it_goes_on_after_that(newer, rule) -> None:
    assert cause_of([(1, 7, 1, False)] * 20 + [(1, 7, 2, False)] * newer).rules == rule


def test_a_leader_that_was_deposed_gets_no_more_time_to_move_next_index_back() -> None:
    going_back = [(1, index, 1, False) for index in range(40, 20, -1)]
    assert cause_of(going_back).may_pass
    assert not cause_of([*going_back, (1, 20, 2, False)]).may_pass


def test_a_dozen_leaders_in_turn_are_the_cause_however_much_each_one_sends() -> None:
    assert cause_of([(term, 0, term, True) for term in range(1, 13) for _ in range(60)]).step == "an election"


def test_leaders_that_do_not_last_are_not_blamed_for_the_few_rejections_that_they_get(tmp_path: Path) -> None:
    text = explanation(Variant({"0.05 if": "1 if"}), tmp_path)
    assert "does not happen: an election." in text and "slow to send heartbeats" in text


def test_a_leader_that_moves_next_index_back_slowly_gets_the_time_that_it_needs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Steps, "_progress_timeout", lambda self: 2.0)
    slowly = {"= matches + 1": "= matches + 1 if success else self.next_index[sender] - (random.random() < 0.15)"}
    said = check_virtually(without_states(Variant(slowly)), tmp_path, "--time=1")
    assert said.code == 0 and "a follower is still catching up" in said.out, said


def test_with_unknown_messages_it_says_that_it_cannot_tell_and_counts_them(tmp_path: Path) -> None:
    text = explanation(Variant({**SOUND["unknown messages"].changes, ANSWERS: "if False:"}), tmp_path)
    assert "We can't tell why" in text and " copy_reply; to clients: " in text and "(F2." not in text


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        (
            'Traceback (most recent call last):\n  File "a.py", line 1\n    g()\n  File "a.py", line 7, in g\nEmpty',
            'Empty (File "a.py", line 7, in g)',
        ),
        ('Exception in thread "main" java.lang.NullPointerException\n\tat A.f(A.java:3)', "NullPointerException"),
        ("thread 'main' panicked at src/main.rs:2:5:\nindex out of bounds", "src/main.rs:2:5: index out of bounds"),
        ("panic: runtime error: index out of range [3]", "index out of range [3]"),
        ("raft.rb:4:in `apply': undefined method `x' (NoMethodError)", "(NoMethodError)"),
        ("TypeError: x is \x1b[1mundefined", "x is \\x1b[1mundefined"),
    ],
)
def test_the_first_exception_is_found_in_many_languages(printed: str, shown: str) -> None:
    exceptions = Exceptions()
    for number, line in enumerate(["INFO no Error so far", *printed.splitlines(), "KeyError: the second one"]):
        exceptions.hear("n1", line, number)
    (line,) = exceptions.lines()
    assert line.endswith(shown)
