"""What the quiz says about a follower's options is true. Each is worked out here from the question's text alone."""

import re
from functools import cache
from typing import NamedTuple

from raft_threads.learn.quiz.asking import draw_question

SEEDS = range(150)
LOWERS = "To the letter, the rule would lower commit_index from {} to {}, but commit_index never decreases."
# What the quiz says that a follower does, by the receiver's rule that it gets wrong.
MISTAKES = {
    1: "accepts entries from a leader of any term.",
    2: "appends new entries without checking the entry before them.",
    3: "keeps entries that conflict with the leader's.",
    4: "truncates its log at the first entry of each message, even if there is no conflict.",
    5: "commits up to leader_commit, even where its log may differ from the leader's.",
}


class Option(NamedTuple):
    success: bool
    log: list[int]
    commit_index: int


class Asked:
    """The question of one seed, as a student reads it."""

    def __init__(self, seed: int) -> None:
        question = draw_question(seed, 1, "follower")
        text = "\n".join(block if isinstance(block, str) else "\n".join(block) for block in question.asked)
        (follower,) = re.findall(r"reaches (S\d)", text)
        (row,) = re.findall(rf"^{follower} \w+, term .*", text, re.MULTILINE)
        _, self.current_term, *self.log, self.commit_index = numbers_in(row)
        (request,) = re.findall(r"^term .*\nentries .*", text, re.MULTILINE)
        self.term, self.prev_index, self.prev_term, *self.entries, self.leader_commit = numbers_in(request)
        self.last_new = self.prev_index + len(self.entries)
        self.options = {}
        for letter, (option,) in zip(question.answers.labels, question.answers.options):
            *log, commit_index = numbers_in(option)
            self.options[letter] = Option("success = true" in option, log, commit_index)
        self.verdict, *reasons = question.why
        self.reasons = dict(reason.split(" ", 1) for reason in reasons)

    def outcome(self, mistake: int = 0) -> Option:
        """Return what a follower does by Fig. 2, if it makes one of the `MISTAKES`, or none."""
        log = list(self.log)
        is_stale = self.term < self.current_term
        matches = self.prev_index == 0 or log[self.prev_index - 1 : self.prev_index] == [self.prev_term]
        if (is_stale and mistake != 1) or (not matches and mistake != 2):
            return Option(False, log, self.commit_index)
        if mistake == 4 and self.entries:
            del log[self.prev_index :]
        for index, term in enumerate(self.entries, self.prev_index + 1):
            if index <= len(log) and log[index - 1] != term and mistake != 3:
                del log[index - 1 :]
            if index > len(log):
                log.append(term)
        reached = self.leader_commit if mistake == 5 else min(self.leader_commit, self.last_new)
        return Option(True, log, max(self.commit_index, reached))

    def true_of(self, option: Option) -> list[str]:
        """Return all that may be said against `option`."""
        true = [
            f"comes from this mistake in F2.AppendEntries.{number}: A follower {does}"
            for number, does in MISTAKES.items()
            if option == self.outcome(number)
        ]
        must_reject = not self.outcome().success
        if must_reject and not option.success and len(option.log) < len(self.log):
            true.append("deletes entries, but a follower that rejects a request leaves its log alone.")
        if must_reject and option.success:
            true.append("would tell the leader that the follower has accepted the request.")
        return true


def numbers_in(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)]


@cache
def questions() -> dict[int, Asked]:
    return {seed: Asked(seed) for seed in SEEDS}


def test_each_wrong_option_has_a_reason_that_is_true_of_it() -> None:
    given = set()
    for seed, asked in questions().items():
        wrong = {letter: option for letter, option in asked.options.items() if option != asked.outcome()}
        assert asked.reasons.keys() == wrong.keys(), f"seed {seed}"
        for letter, option in wrong.items():
            assert asked.reasons[letter] in asked.true_of(option), f"seed {seed}, option {letter}"
        given.update(asked.reasons.values())
    assert len(given) > len(MISTAKES), "the seeds must bring up most reasons; that of rule 3 is rare"


def test_where_rule_5_to_the_letter_would_lower_commit_index_the_quiz_says_so_and_nowhere_else() -> None:
    """Fig. 2: "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)"."""
    endings = set()
    for seed, asked in questions().items():
        if not asked.outcome().success:
            continue
        before = asked.commit_index
        reached = min(asked.leader_commit, asked.last_new)
        to_the_letter = reached if asked.leader_commit > before else before
        if to_the_letter < before:
            ending = f". {LOWERS.format(before, reached)}"
        elif to_the_letter > before:
            ending = ", the new commit_index."
        else:
            ending = f", and commit_index is already {before}."
        assert asked.verdict.endswith(f"index of last new entry) is {reached}{ending}"), f"seed {seed}"
        endings.add(re.sub(r"\d+", "N", ending))
    assert len(endings) == 3, "the seeds must bring up every case"
