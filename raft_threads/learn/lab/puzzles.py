"""Rules to break by hand: the lab leaves one out, and the reader is the network until a property is lost (Fig. 3)."""

from __future__ import annotations

from typing import Any, NamedTuple


class Move(NamedTuple):
    """What to do, in words, when (microseconds), and the act."""

    text: str
    time: int
    act: list[Any]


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
FIGURE_8_B = 561000


def time_out(server: str, time: int) -> Move:
    """Return the move that starts an election."""
    return Move(f"Let {server} time out.", time, ["timeout", server])


# n2 leads term 1. It is cut off, and takes a command that no other server gets. n1 is elected.
LEFT_BEHIND = [
    Move("Disconnect n2, the leader.", 400_000, ["cut-off", "n2"]),
    Move("Write a value through n2.", 410_000, ["put", "x", "1", "n2"]),
    time_out("n1", 500_000),
    Move("Heal the partition.", 600_000, ["heal"]),
]

PUZZLES = [
    Puzzle(
        "F2.RequestVote.2.1",
        "A server votes as often as it is asked. Can a term have two leaders?",
        THREE,
        [time_out("n1", 10_000), time_out("n3", 10_001)],
    ),
    Puzzle(
        "F2.RequestVote.2.2",
        "A voter does not look at the candidate's log. Can a new leader lack a committed entry?",
        THREE,
        [
            Move("Disconnect n3.", 400_000, ["cut-off", "n3"]),
            Move("Write a value. Wait until it is committed.", 410_000, ["put", "x", "1", "n2"]),
            Move("Heal the partition.", 500_000, ["heal"]),
            time_out("n3", 500_001),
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
        [*LEFT_BEHIND, time_out("n3", 601_000)],
        begins=300_000,
    ),
    Puzzle(
        "F2.State.2",
        "A server forgets its vote when it crashes. Can a term have two leaders again?",
        THREE,
        [
            Move("Disconnect n1 from n3.", 9_000, ["cut", ["n1", "n3"], ["n3", "n1"]]),
            time_out("n1", 10_000),
            Move("Crash n2 once it has sent its vote.", 31_000, ["crash", "n2"]),
            Move("Restart n2.", 31_500, ["restart", "n2"]),
            time_out("n3", 32_000),
        ],
    ),
    Puzzle(
        "F2.Leaders.4",
        "Figure 8: a leader commits any entry on a majority, even from an old term. Can S5 overwrite such an entry?",
        {"play": "figure-8", "scene": 1},
        [
            Move("Restart S1.", FIGURE_8_B + 2, ["restart", "S1"]),
            time_out("S1", FIGURE_8_B + 20_000),
            Move("Wait until S1 has committed entry 2. Then restart S5.", FIGURE_8_B + 400_000, ["restart", "S5"]),
            time_out("S5", FIGURE_8_B + 401_000),
            Move("Let S5 time out again, in a newer term.", FIGURE_8_B + 405_000, ["timeout", "S5"]),
        ],
        given=[[FIGURE_8_B, "crash", "S5"]],
        begins=FIGURE_8_B,
    ),
]
