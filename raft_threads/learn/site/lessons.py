"""What the site adds to the project's texts: for each section a question, for some rules a title."""

from typing import NamedTuple


class Bet(NamedTuple):
    """A question beside a run that stands still at a `scene`. The run goes on when the reader has chosen."""

    run: str
    scene: int
    question: str
    choices: tuple[str, ...]
    right: int
    because: str


class Lesson(NamedTuple):
    """What a section is about, as a question, and a bet that answers it."""

    asks: str
    bet: Bet


# By the name of the section's page, in the order of the paper.
LESSONS = {
    "2-replicated-state-machines": Lesson(
        "How can three servers act as one, even while one of them is down?",
        Bet(
            "figure-1",
            0,
            "The leader has put a client's command into its log. When does it reply?",
            ("At once", "When two of three servers store it", "When all three have executed it"),
            1,
            "A majority is enough: any two of the three servers then include one that stores the command. The others "
            "execute it later.",
        ),
    ),
    "5.1-basics": Lesson(
        "Servers have no common clock. How do they know which message is old?",
        Bet(
            "figure-4",
            1,
            "S1 was disconnected, and its term has grown. Now it comes back. What does the leader, S3, do?",
            ("It steps down", "It goes on leading, and S1 follows"),
            0,
            "A newer term wins, even over a healthy leader. So no server needs a clock to tell what is old.",
        ),
    ),
    "5.2-leader-election": Lesson(
        "Two servers want to lead. What stops the second?",
        Bet(
            "split-vote",
            1,
            "Two candidates have split the votes, and neither has a majority. What breaks the tie?",
            ("The longer log wins", "Luck: one of them tries again sooner"),
            1,
            "Each server picks a new random timeout. The first one to try again finds the others still waiting.",
        ),
    ),
    "5.3-log-replication": Lesson(
        "A follower has missed entries, or has wrong ones. How is its log repaired?",
        Bet(
            "figure-7",
            4,
            "Followers (c) and (d) still have entries that the new leader lacks. What becomes of them?",
            ("The leader copies them", "They are deleted"),
            1,
            "A leader never copies from its followers. It makes their logs match its own. None of these entries was "
            "committed, so no client was told that they would stay.",
        ),
    ),
    "5.4-safety": Lesson(
        "A majority of the servers stores an entry. Can it still be lost?",
        Bet(
            "figure-8",
            2,
            "Three of five servers store entry 2, the yellow one. Can it still be lost?",
            ("No: a majority stores it", "Yes"),
            1,
            "S5 has an entry of a later term, so S2, S3 and S4 vote for it. Then it replaces the yellow entry "
            "everywhere. That is why S1 must not call it committed.",
        ),
    ),
    "5.4.3-safety-argument": Lesson(
        "Why can no order of crashes and lost messages ever undo a committed entry?",
        Bet(
            "figure-9",
            0,
            "S1 has committed entry 2, which S4 and S5 lack. Can S5 find three servers that vote for it?",
            ("Yes, if it asks the right ones", "No"),
            1,
            "Any three servers include one that stores the entry. Here that is S3, and it denies its vote.",
        ),
    ),
    "5.5-crashes": Lesson(
        "A server crashes and comes back. What must it still know?",
        Bet(
            "leader-crash",
            2,
            "n2 has crashed, and now it restarts. What does it still know?",
            ("Its term, its vote and its log", "Also which entries are committed"),
            0,
            "Only these three are on disk before a server answers. The leader will tell it what is committed.",
        ),
    ),
    "5.6-timing": Lesson(
        "How long should a server wait before it starts an election?",
        Bet(
            "figure-5",
            1,
            "S1 and S2 have two votes each. What if both wait the same time, and try again?",
            ("They may split the votes again", "The first one to answer wins"),
            0,
            "Each votes for itself again, and that may go on forever. So each waits for a random time: here S1 is "
            "first.",
        ),
    ),
    "6-membership": Lesson(
        "How do you replace servers while the cluster is running?",
        Bet(
            "figure-10",
            0,
            "S4 and S5 are new. S1 and S2 don't know them yet. No server votes twice. Can one term have two leaders?",
            ("No", "Yes"),
            1,
            "S1 and S2 are a majority of the old three servers. S3, S4 and S5 are a majority of the new five.",
        ),
    ),
    "7-log-compaction": Lesson(
        "The log grows forever. Which part of it can go?",
        Bet(
            "figure-12",
            0,
            "S1 takes a snapshot. Which entries can it replace?",
            ("All seven", "The first five"),
            1,
            "Entries 6 and 7 are not committed. Another leader may still replace them.",
        ),
    ),
    "8-clients": Lesson(
        "A client hears nothing, and asks again. Is its command executed twice?",
        Bet(
            "exactly-once",
            0,
            "A client adds 1 three times. Two replies get lost, so it sends these commands again. What is the sum?",
            ("3", "5"),
            1,
            "The servers had executed the two commands already. In a session, each command has a number, and the sum "
            "is 3.",
        ),
    ),
    "dissertation": Lesson(
        "What didn't fit in the paper?",
        Bet(
            "pre-vote",
            1,
            "Again, a server was disconnected and comes back. But now it asks first whether it would win. Does "
            "its return depose the leader?",
            ("Yes, as before", "No"),
            1,
            "All the others hear from the leader, so none would vote for it. Its term has not grown, and it follows.",
        ),
    ),
}


class Cut(NamedTuple):
    """A rule's `title`; and the part of its code that matters, with what stands there if the rule is left out."""

    title: str
    code: str = ""
    instead: str = ""


CUTS = {
    "F2.AllServers.2": Cut("The line that deposes an old leader", "\n        become_follower(state)"),
    "F2.RequestVote.2.1": Cut(
        "One line prevents two leaders", "state.voted_for is None or state.voted_for == candidate_id", "True"
    ),
    "F2.RequestVote.2.2": Cut(
        "The vote that protects committed entries",
        "(last_log_term, last_log_index) >= (log.last_term, log.last_index)",
        "True",
    ),
    "F2.AppendEntries.2": Cut(
        "The check that keeps logs consistent",
        "prev_log_index < log.start.last_included_index or log.term_at(prev_log_index) == prev_log_term",
        "True",
    ),
    "F2.Leaders.2": Cut("No reply before the commit"),
    "F2.Leaders.4": Cut("The condition that Figure 8 is about", " and state.log.term_at(n) == state.current_term"),
    "F2.State.2": Cut("Write the vote down before you give it"),
    "F2.Candidates.1.3": Cut(
        "A little randomness breaks the tie",
        " + fraction * (timing.election_timeout_max - timing.election_timeout_min)",
    ),
    "S6.4": Cut("Two majorities while servers change"),
    "F13.8": Cut("A snapshot replaces what was there"),
    "S8.5": Cut("Once is enough", "session.replies.get(sequence)", "None"),
    "S8.8": Cut("Ask before you answer", " and state.configuration.is_majority(answered | {state.id})"),
}
