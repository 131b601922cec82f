"""Rules to break by hand: the lab leaves one out, and the reader is the network until a property is lost (Fig. 3)."""

from typing import Any, NamedTuple


class Move(NamedTuple):
    """What to do, in words, when a hint does it (microseconds), and the act.

    A reader chooses other times, and the same acts then have other results. So a move is complete only once the events
    in `effects` have happened. It fails if the event `too_late` comes between the previous move and this one. Each
    event is a regular expression for its sentence.
    """

    text: str
    time: int
    act: list[Any]
    effects: tuple[str, ...] = ()
    too_late: str = ""


class Puzzle(NamedTuple):
    """A `rule` that is left out in `run`, a question, and the moves that answer it.

    The reader gets the cluster at the time at which it `begins`, after the acts that are `given`.
    """

    rule: str
    question: str
    run: dict[str, Any]
    moves: list[Move]
    given: list[list[Any]] = []
    begins: int = 1


THREE = {"servers": 3, "seed": 5}
# When our run of Figure 8 gets to (b) (microseconds).
FIGURE_8_B = 604000
WRITE = ["put", "x", "1", "n2"]


def time_out(server: str, time: int, too_late: str = "") -> Move:
    """Return the move that starts an election."""
    return Move(f"Let {server} time out.", time, ["timeout", server], too_late=too_late)


# n2 leads term 1. It is disconnected, and takes a command that no other server gets. The others elect a leader.
LEFT_BEHIND = [
    Move("Disconnect n2, the leader.", 400_000, ["cut-off", "n2"]),
    Move(
        "Write a value to n2. Wait until a new leader has committed another entry 2.",
        410_000,
        WRITE,
        ("n2 appends entry 2", "n[13] commits"),
    ),
    Move("Heal the partition.", 800_000, ["heal"]),
]

PUZZLES = [
    Puzzle(
        "F2.RequestVote.2.1",
        "A server votes as often as it is asked. Can a term have two leaders?",
        THREE,
        [time_out("n1", 10_000), time_out("n3", 10_001, too_late="n3 votes for n1")],
    ),
    Puzzle(
        "F2.RequestVote.2.2",
        "A voter does not look at the candidate's log. Can a new leader lack a committed entry?",
        THREE,
        [
            Move("Disconnect n3.", 400_000, ["cut-off", "n3"]),
            Move("Write a value. Wait until it is committed.", 410_000, WRITE, ("n2 commits entry 2",)),
            Move("Heal the partition.", 500_000, ["heal"]),
            time_out("n3", 500_001, too_late="n3 appends"),
        ],
        begins=300_000,
    ),
    Puzzle(
        "F2.AppendEntries.3",
        "A follower keeps entries that conflict with the leader's. Can two servers apply different commands?",
        THREE,
        LEFT_BEHIND,
        begins=300_000,
    ),
    Puzzle(
        "F2.AppendEntries.2",
        "A follower skips the consistency check. Can two logs share an entry, yet differ before it?",
        THREE,
        [
            *LEFT_BEHIND[:2],
            # This comes before the partition heals, because the first new leader would repair n2's log.
            Move(
                "Let the new leader's follower time out. Wait until it has committed entry 3.",
                700_000,
                ["timeout", "n3"],
                ("n[13] commits .*3",),
            ),
            LEFT_BEHIND[2],
        ],
        begins=300_000,
    ),
    Puzzle(
        "F2.State.2",
        "A server forgets its vote when it crashes, and n1 can't reach n3. Can a term have two leaders again?",
        THREE,
        [
            Move("Let n1 time out. Wait until it has won.", 10_000, ["timeout", "n1"], ("n1 has won",)),
            Move("Disconnect n1.", 45_000, ["cut-off", "n1"], too_late="n2 appends"),
            Move("Crash n2.", 46_000, ["crash", "n2"], too_late="n[23] starts an election"),
            Move("Restart n2.", 47_000, ["restart", "n2"], too_late="n3 starts an election"),
            time_out("n3", 48_000, too_late="n[23] starts an election"),
        ],
        given=[[1, "cut", ["n1", "n3"], ["n3", "n1"]]],
    ),
    Puzzle(
        "F2.Leaders.4",
        "Figure 8: a leader commits any entry on a majority, even from an old term. Can S5 overwrite such an entry?",
        {"play": "figure-8", "scene": 1},
        [
            Move("Restart S1.", FIGURE_8_B + 2, ["restart", "S1"]),
            Move(
                "Let S1 time out. Wait until a leader has committed entry 2.",
                FIGURE_8_B + 20_000,
                ["timeout", "S1"],
                ("S[12] commits .*2",),
            ),
            Move("Restart S5.", FIGURE_8_B + 400_000, ["restart", "S5"]),
            time_out("S5", FIGURE_8_B + 401_000, too_late="S5 deletes"),
            Move(
                "Let S5 time out again, until its term is the highest.",
                FIGURE_8_B + 405_000,
                ["timeout", "S5"],
                ("S5 has won",),
                too_late="S5 deletes",
            ),
        ],
        given=[[FIGURE_8_B, "crash", "S5"]],
        begins=FIGURE_8_B,
    ),
]
