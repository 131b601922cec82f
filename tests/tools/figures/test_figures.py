"""The companion's figures: what is drawn is what the servers hold, and it is what the paper's figures show."""

import dis
import re
from collections.abc import Iterator
from types import CodeType
from typing import Any

import pytest
from played_figures import Moment, played, printed
from simulated import transfer_flags_in

from raft_threads.cli.paragraphs import MARGIN, WIDTH
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.rules.find_code_and_tests import first_line_of_body
from raft_threads.learn.rules.story_player import Player


def scene(name: str, title: str) -> Moment:
    """Return the one scene of a figure whose title begins so."""
    (found,) = [moment for moment in played(name) if moment.title.startswith(title)]
    return found


# All of them


@pytest.mark.parametrize(
    "name", [name if name == "figure-7" else pytest.param(name, marks=pytest.mark.repeats) for name in FIGURES]
)
def test_a_figure_is_the_same_each_time_and_plain_text(name: str) -> None:
    text, _ = printed(name)
    for moment in played(name):
        picture = "".join(f"{MARGIN}{line}".rstrip() + "\n" for line in moment.picture)
        assert f"\n-- {moment.title}\n\n{picture}\n" in text
    assert FIGURES[name].apart in " ".join(text.split())
    assert text.startswith(f"== Figure {name[7:]}  [") and "\x1b" not in text
    assert max(len(line) for line in text.splitlines() if not line.startswith("      b ")) <= WIDTH


@pytest.mark.parametrize("name", FIGURES)
def test_the_play_comes_by_every_breakpoint_that_a_scene_names_and_fits_on_a_terminal(name: str) -> None:
    """Each scene has a file and a breakpoint for each step. Its function is called since the scene before it."""
    for moment in played(name):
        assert moment.stops and moment.passed_by == [], moment.title
        lines = [*(f"{MARGIN}{line}" for line in moment.picture), f"-- {moment.title}"]
        assert max(map(len, lines)) <= WIDTH == 80, moment.text()


@pytest.mark.parametrize("name", FIGURES)
def test_leaders_do_without_their_no_op_only_where_the_figure_says_so(name: str) -> None:
    """§8: the paper's boxes in Fig. 6, 7, 8 and 12 are older than that; everywhere else our servers are as always."""
    entries = [text for moment in played(name) for server in moment.servers.values() for text in server.commands]
    assert ("no-op" in entries) != ("no-op" in FIGURES[name].apart)


@pytest.mark.parametrize("name", FIGURES)
def test_no_inner_function_shares_the_line_of_a_breakpoint(name: str) -> None:
    """In a generator on that line, which lacks the names in its condition, pdb would stop whenever it comes by."""
    for stop in printed(name)[1]:
        function: Any = stop.function
        line = first_line_of_body(function)
        for code in codes_inside(function.__code__):
            assert line not in {number for _, number in dis.findlinestarts(code)}, f"{stop.command()}: {code.co_name}"


def codes_inside(code: CodeType) -> Iterator[CodeType]:
    """Yield the code of all generators, lambdas and the like inside a function."""
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield inner
            yield from codes_inside(inner)


@pytest.mark.parametrize("name", FIGURES)
def test_every_request_vote_is_that_of_figure_2(name: str) -> None:
    """§5.2: no leader hands over in a figure, so no candidate may say that it was asked to take over."""
    records: list[Any] = []

    class Listener(Player):
        def watch(self, cluster: Any) -> None:
            cluster.stream.record = records.append

    player = Listener()
    try:
        FIGURES[name].play(player)
    finally:
        player.stop()
    assert transfer_flags_in(records) == {False}


# §2


def test_figure_1_follows_a_command_from_the_client_through_log_and_state_machine_and_back() -> None:
    """Fig. 1: an arrow has its number when it was taken, and not before."""
    appended, executed, answered = played("figure-1")
    arrows = [re.findall(r"-(\d)-|\| +(\d) +\|\n", moment.text()) for moment in (appended, executed, answered)]
    assert [{a or b for a, b in found} for found in arrows] == [{"1", "2"}, {"1", "2", "3"}, {"1", "2", "3", "4"}]
    log = ["no-op", "x=3", "y=1", "y=9"]
    assert [server.commands for server in appended.servers.values()] == [log, log[:3], log[:3]]
    assert [server.items["y"] for server in appended.servers.values()] == ["1", "1", "1"]
    assert [server.items["y"] for server in executed.servers.values()] == ["9", "1", "1"]
    assert [server.items for server in answered.servers.values()] == [{"x": "3", "y": "9"}] * 3
    assert answered.text().count(" [1 x=3] [1 y=1] [1 y=9]") == answered.text().count("x=3 y=9") == 4
    assert "| ok: true" in answered.text() and "| ok: true" not in executed.text()
    assert set(re.findall(r"ms  (\d)  ", answered.text())) == {"1", "2", "3", "4"}


# §5.1


def test_figure_4_counts_every_arrow_of_the_figure() -> None:
    """Fig. 4: each has been taken at the end; the numbers in the diagram are those of the list below it."""
    names = ["starts up", "times out, starts election", "times out, new election", "receives votes from majority of"]
    names += ["discovers current leader or new term", "discovers server with higher term"]
    listed = "\n".join(moment.text() for moment in played("figure-4"))
    counts = [len(re.findall(rf"ms  S\d {name}", listed)) for name in names]
    assert counts[0] == 3 and min(counts) >= 1
    last = played("figure-4")[-1]
    assert re.findall(r"- (\d) -", last.text()) == [str(counts[position]) for position in (1, 3, 4, 5)]
    assert [line.split()[0] for line in last.picture[1:3]] == [str(counts[0]), "|"]
    assert last.picture[2].split()[-1] == str(counts[2])
    assert sorted(server.role for server in last.servers.values()) == ["follower", "follower", "leader"]


def test_figure_5_draws_two_terms_with_leaders_one_without_and_one_with() -> None:
    """Fig. 5: each term begins with an election; some elections fail."""
    last = played("figure-5")[-1]
    labels = [line for line in last.picture if "term 1" in line]
    assert labels[0].split() == ["term", "1", "term", "2", "t3", "term", "4"]
    (blocks,) = [line for line in last.picture if line.startswith("terms")]
    assert re.fullmatch(r"terms +#+=+#+=+#{6,}=+", blocks)
    assert [server.term for server in last.servers.values() if server.role != "down"] == [4] * 4
    (leader,) = [name for name, server in last.servers.items() if server.role == "leader"]
    assert {server.voted_for for server in last.servers.values() if server.role != "down"} == {leader}
    assert last.look.startswith(f"{leader} was the first")


def test_figure_5_draws_the_term_of_each_server_at_each_time() -> None:
    """Fig. 5: "The transitions between terms may be observed at different times on different servers."."""
    for moment in played("figure-5"):
        for name, server in moment.servers.items():
            (row,) = [line for line in moment.picture if line.startswith(name)]
            assert row[-1] == ("." if server.role == "down" else str(server.term)), row
    drawn = {line[:2]: re.sub(r"(.)\1+", r"\1", line.split()[1]) for line in moment.picture if line.startswith("S")}
    assert (drawn["S1"], drawn["S4"]) == ("01234", "012.")
    assert re.fullmatch(r"01\.1?234", drawn["S3"])
    # §5.2, the third outcome: two candidates get two votes each, and no server has a majority
    split = played("figure-5")[1].servers
    votes = [server.voted_for for server in split.values() if server.term == 3]
    candidates = [name for name, server in split.items() if server.role == "candidate"]
    assert len(candidates) == 2 and sorted(votes, key=str) == sorted(candidates * 2)


# §5.3


def test_figure_6_has_the_logs_of_the_paper() -> None:
    """Fig. 6: terms, commands, and seven committed entries."""
    moment = scene("figure-6", "The logs")
    commands = ["x=3", "y=1", "y=9", "x=2", "x=0", "y=7", "x=5", "x=4"]
    terms = [1, 1, 1, 2, 3, 3, 3, 3]
    lengths = [8, 5, 8, 2, 7]
    assert moment.terms() == [terms[:length] for length in lengths]
    assert [server.commands for server in moment.servers.values()] == [commands[:length] for length in lengths]
    assert moment.commit_indexes()[0] == 7
    boxes = "[1 x=3] [1 y=1] [1 y=9] [2 x=2] [3 x=0] [3 y=7] [3 x=5] (3 x=4)"
    assert moment.picture[1] == f"S1 leader    {boxes}"


def test_figure_6_goes_on_to_commit_entry_8_with_s5() -> None:
    """§5.3: once it is on a majority."""
    moment = scene("figure-6", "What comes next")
    assert [len(terms) for terms in moment.terms()] == [8, 5, 8, 2, 8]
    assert [server.last_applied for server in moment.servers.values()][::2] == [8, 8, 8]


FIGURE_7 = ["1114455666", "111445566", "1114", "11144556666", "111445566677", "1114444", "11122233333"]


def test_figure_7_has_the_logs_of_the_paper_and_draws_who_voted_and_how_each_is_repaired() -> None:
    """§5.3: one refusal for each term in conflict. In the end all logs are the leader's, with an entry of term 8."""
    *_, elected, found, last = played("figure-7")
    assert ["".join(map(str, terms)) for terms in elected.terms()] == FIGURE_7
    assert ["".join(map(str, terms)) for terms in last.terms()] == [f"{FIGURE_7[0]}8"] * 7
    assert elected.picture[6] == "(e)    [1] [1] [1] [4] [4] (4) (4)                      voted for L"
    assert re.findall(r"^\((.)\).*voted", elected.text(), re.MULTILINE) == ["a", "b", "e", "f"]
    assert (
        re.findall(r"\) +(rejected \w+)$", found.text(), re.MULTILINE) == ["rejected once"] * 2 + ["rejected twice"] * 2
    )
    assert re.findall(r"^\((.)\).*deleted (.*)", last.text(), re.MULTILINE) == [
        ("c", "11"),
        ("d", "11–12"),
        ("e", "6–7"),
        ("f", "4–11"),
    ]


# §5.4


@pytest.mark.parametrize(
    "picture, logs, leader",
    [
        ("(a)", [[1, 2], [1, 2], [1], [1], [1]], ("S1", 2)),
        ("(b)", [[1, 2], [1, 2], [1], [1], [1, 3]], ("S5", 3)),
        ("(c)", [[1, 2, 4], [1, 2], [1, 2], [1], [1, 3]], ("S1", 4)),
        ("(d)", [[1, 3], [1, 3], [1, 3], [1, 3], [1, 3]], ("S5", 5)),
        ("(e) instead", [[1, 2, 4], [1, 2, 4], [1, 2, 4], [1], [1, 3]], ("S1", 4)),
    ],
    ids=["a", "b", "c", "d", "e"],
)
def test_figure_8_has_the_logs_of_the_paper(picture: str, logs: list[list[int]], leader: tuple[str, int]) -> None:
    """Fig. 8: each picture, exactly, and who leads in it."""
    moment = scene("figure-8", picture)
    assert moment.terms() == logs
    assert [(name, each.term) for name, each in moment.servers.items() if each.role == "leader"] == [leader]


def test_figure_8_commits_nothing_but_entry_1_until_e() -> None:
    """§5.4.2: entry 2 is on a majority in (c), and S1 has not committed it; in (e) it has."""
    moments = played("figure-8")
    assert [max(moment.commit_indexes()) for moment in moments[:4]] == [1, 1, 1, 1]
    assert scene("figure-8", "(e) instead").commit_indexes()[0] == 3
    refused = scene("figure-8", "After (e)")
    assert re.findall(r"^(S\d).*votes for S5", refused.text(), re.MULTILINE) == ["S4", "S5"]
    assert refused.servers["S5"].role == "candidate"


def test_figure_8_draws_the_state_machine_that_its_caption_mentions() -> None:
    moment = scene("figure-8", "(c)")
    assert "S1's state machine is empty" in moment.look
    assert moment.servers["S1"].items == {}
    assert moment.picture[-1] == "state machine of S1: empty"


def test_in_figure_9_the_voter_in_both_majorities_refuses() -> None:
    """Fig. 9, §5.4.3: S3 has accepted the entry, and S5 asks it; only a server that has the entry is elected."""
    committed, refused, elected = played("figure-9")
    assert committed.terms() == [[1, 2], [1, 2], [1, 2], [1], [1]] and committed.commit_indexes()[0] == 2
    assert [server.voted_for for server in refused.servers.values()][2:] == [None, "S5", "S5"]
    assert (refused.servers["S5"].role, refused.servers["S3"].term) == ("candidate", 3)
    assert re.findall(r"(S\d) follower.*  (.*) vote$", refused.text(), re.MULTILINE) == [("S3", "denies S5 its")]
    assert elected.servers["S5"].role == "leader" and elected.servers["S5"].terms[:2] == [1, 2]
    assert re.findall(r"^(S\d).*votes for S5$", elected.text(), re.MULTILINE) == ["S3", "S4"]


# §6


def test_figure_10_has_two_leaders_in_one_term_without_the_rule_and_one_with_it() -> None:
    """Fig. 10: by disjoint majorities of C_old and of C_new; with C_old,new the same votes elect S1 alone."""
    _, without, with_it = played("figure-10")
    leaders = [
        [(name, server.term) for name, server in moment.servers.items() if server.role == "leader"]
        for moment in (without, with_it)
    ]
    assert leaders == [[("S1", 2), ("S5", 2)], [("S1", 2)]]
    votes = ["S1", "S1", "S5", "S5", "S5"]
    for moment in (without, with_it):
        assert [server.voted_for for server in moment.servers.values()] == votes
        drawn = re.findall(r"^(S\d).*, term (\d), votes of (.*)", moment.text(), re.MULTILINE)
        assert drawn == [("S1", "2", "S1, S2"), ("S5", "2", "S3, S4, S5")]
    assert list(without.joint.values()) == [False] * 5
    assert list(with_it.joint.values()) == [False, False, True, True, True]
    assert re.findall(r"^S\d +(\S+)", with_it.text(), re.MULTILINE)[2].strip("o").strip("b") == ""


def test_figure_11_draws_three_lines_and_nobody_can_decide_alone_while_the_other_can() -> None:
    """Fig. 11: dashed while an entry is not committed, solid while it is the latest that is; §6: never both."""
    created, committed, over = played("figure-11")
    line = {row[:19].strip(): row[21:] for row in over.picture if row[:1] == "C"}
    assert re.fullmatch(r"=+", line["C_old"])
    assert re.fullmatch(r" +(- )+-?=+", line["C_old,new"])
    assert re.fullmatch(r" +(- )+-?=+", line["C_new"])
    ends = [len(line["C_old"]), line["C_old,new"].index("=")]
    assert ends[0] == ends[1] and len(line["C_old,new"]) == line["C_new"].index("=")
    old, new = line["C_old decides alone"], line["C_new decides alone"]
    assert re.fullmatch(r"#+", old) and re.fullmatch(r" +#+", new)
    assert len(old) == line["C_old,new"].index("=") and new.index("#") == line["C_new"].index("-")
    assert [moment.servers["S1"].role for moment in (created, committed, over)] == ["leader", "leader", "follower"]
    assert [moment.servers["S1"].commit_index for moment in (created, committed, over)] == [1, 2, 3]
    assert over.servers["S4"].role == "leader"


# §7


def test_figure_12_has_the_log_and_the_snapshot_of_the_paper() -> None:
    """Fig. 12: seven entries, five of them committed; then last included index 5, term 3, x=0, y=9 and two entries."""
    before, after, restarted = played("figure-12")
    server = before.servers["S1"]
    assert server.terms == [1, 1, 1, 2, 3, 3, 3] and (server.commit_index, server.last_applied) == (5, 5)
    assert server.commands == ["x=3", "y=1", "y=9", "x=2", "x=0", "y=7", "x=5"]
    for moment in (after, restarted):
        server = moment.servers["S1"]
        assert (server.snapshot_index, server.terms, server.commands) == (5, [3, 3], ["y=7", "x=5"])
        assert server.items == {"x": "0", "y": "9"} and (server.commit_index, server.last_applied) == (5, 5)
        assert "[=====] (3 y=7) (3 x=5)" in moment.text()
    for text in ("last included index: 5", "last included term: 3", "configuration: S1 S2 S3", "state: x=0 y=9"):
        assert text in after.text()
    assert restarted.servers["S1"].role == "follower"


def test_figure_13_shows_the_chunks_as_they_were_sent() -> None:
    """Fig. 13: the arguments by the figure's names; each chunk begins where the one before it ended."""
    arguments, results = chunks_in(scene("figure-13", "S1 sends its snapshot"))
    constant = {"term": "2", "leaderId": "S1", "lastIncludedIndex": "5", "lastIncludedTerm": "2"}
    assert [*arguments] == ["InstallSnapshot RPC", *constant, "offset", "data[]", "done"]
    assert {name: arguments[name] for name in constant} == {name: [value] * 3 for name, value in constant.items()}
    assert arguments["offset"] == ["0", "100", "200"] and arguments["done"] == ["false", "false", "true"]
    *full, last = [int(size.split()[0]) for size in arguments["data[]"]]
    assert full == [100, 100] and 0 < last < 100
    assert results == {"term": ["2", "2", "2"], "bytes_stored": ["100", "200", "all"]}
    arguments, results = chunks_in(scene("figure-13", "S3 rejects a chunk"))
    assert arguments["term"] == ["1"] and results == {"term": ["2"], "bytes_stored": ["0"]}


def chunks_in(moment: Moment) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """Return the arguments and the results that are drawn, by name: a value for each chunk."""
    lines = [re.split(r" {2,}", line.strip()) for line in moment.picture]
    results = lines.index(["Results"])
    end = lines.index([""])
    return (
        {name: values for name, *values in lines[:results]},
        {name: values for name, *values in lines[results + 1 : end]},
    )


def test_figure_13_plays_a_log_that_is_discarded_one_whose_tail_is_kept_and_a_refusal() -> None:
    """Fig. 13, rules 7, 6 and 1."""
    discarded = scene("figure-13", "S1 sends its snapshot").servers["S3"]
    assert (discarded.snapshot_index, discarded.terms) == (5, [])
    assert discarded.items == {"x": "9", "y": "9", "z": "9"}
    kept = scene("figure-13", "The snapshot describes a prefix").servers["S3"]
    assert (kept.snapshot_index, kept.terms, kept.commands) == (3, [1], ["x=2"])
    refused = scene("figure-13", "S3 rejects a chunk")
    assert refused.servers["S3"].snapshot_index == 0 and refused.servers["S1"].role == "follower"
    assert [server.term for server in refused.servers.values()] == [2, 2, 2]


def test_figure_13_says_where_a_new_run_begins() -> None:
    """Otherwise terms seem to go back, and logs to lose committed entries."""
    assert [number for number, moment in enumerate(played("figure-13"), 1) if "a new run" in moment.look] == [3, 5]
