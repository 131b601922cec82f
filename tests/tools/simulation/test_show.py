"""`cluster.show()`: the whole cluster on one screen, as you see it in a debugger (Fig. 2, Fig. 6)."""

import re
import sys

import by_hand
import pytest
from by_hand import ByHand
from own_programs import Counter
from red_tests import as_at_a_prompt

from raft_threads import election, membership
from raft_threads.configuration import Configuration, Member
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.rules.servers_on_the_stack import ServersOnTheStack
from raft_threads.learn.rules.story_player import Player
from raft_threads.learn.simulation import later_state
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.reports import activities
from raft_threads.learn.simulation.show import later
from raft_threads.log import REGISTER, SESSION_COMMAND, LogEntry
from raft_threads.messages import RequestVote
from raft_threads.server.safeguards.checked_machine import StateMachineError
from raft_threads.sessions import Sessions, session_command
from raft_threads.state import State
from raft_threads.state_machine import KeyValueStore, get_command, put_command


def shown(cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]) -> list[list[str]]:
    """Return the parts of what `show` prints, each as its lines: time, logs, states, threads, messages."""
    cluster.show()
    text = capsys.readouterr().out
    assert [line for line in text.splitlines() if len(line) > 80] == []
    parts = re.sub(r"(?<=.)\n    (?=\S)", " ", text).rstrip("\n").split("\n\n")  # a long line continues, indented
    return [[" ".join(line.split()) for line in part.splitlines()] for part in parts]


def test_logs_come_first_then_the_rest_of_figure_2_and_what_each_thread_does(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    """Of a server that is down there is what its disk holds. Idle threads are only counted."""
    cluster.elect("n1")
    cluster.crash("n3")
    cluster.put("x", "1", via="n1")
    cluster.run_for(1)
    (time,), logs, states, threads, *_ = shown(cluster, capsys)
    assert time == f"{cluster.now:.6f} s, seed 0"
    assert logs == [
        "index 1 2",
        "n1 leader, term 1 [1 no-op] [1 x=1]",
        "n2 follower, term 1 [1 no-op] [1 x=1]",
        "n3 down, term 1 (1 no-op)" if cluster.terms_of("n3") else "n3 down, term 1",
        "[ ] known to be committed ( ) not yet",
    ]
    leader = cluster.state("n1")
    assert states == [
        "role current_term voted_for commit_index last_applied",
        "n1 leader 1 n1 2 2",
        "n2 follower 1 n1 2 2",
        "n3 down 1 n1",
        f"n1: next_index n2=3 n3={leader.next_index['n3']}",
        f"n1: match_index n1=2 n2=2 n3={leader.match_index['n3']}",
    ]
    busy = {line.split()[0]: line for line in threads[:-1]}
    assert "runs" in busy["main"] and "test_show.py:" in busy["main"]
    assert threads[-1] == f"{len(cluster.scheduler.tasks) - len(busy)} threads wait for something to do"
    does = {activity.thread: activity.does for activity in activities(cluster.scheduler)}
    assert does["n2/election-timer"] == "waits until the election timeout elapses"


def test_a_candidates_votes_and_what_is_not_saved_yet(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    """It votes for itself, and may not say so before that is on disk (Fig. 2)."""
    cluster.disks["n2"].behaviour = DiskBehaviour(10**9, 10**9)
    cluster.network.hold("n2", "n1")
    cluster.network.hold("n2", "n3")
    cluster.run_until(lambda: cluster.stream.is_up("n2"), "n2 is up")
    cluster.time_out("n2")
    cluster.run_for(0.5)
    states = shown(cluster, capsys)[2]
    assert states[2] == "n2 candidate 1 n2 0 0"
    assert states[4:] == ["n2: votes n2=yes", "n2: term and vote are not saved yet"]
    cluster.run_for(2)
    assert shown(cluster, capsys)[2][4:] == ["n2: votes n2=yes"]


def test_messages_under_way_held_back_and_cut_off_and_why_a_server_has_stopped(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.network.hold("n1", "n3", lambda message: isinstance(message, RequestVote))
    cluster.run_until(lambda: cluster.stream.is_up("n1"), "n1 is up")
    cluster.time_out("n1")
    cluster.run_until(lambda: cluster.network.held("n1", "n3"), "a message is held back")
    cluster.run_until(lambda: cluster.network.under_way(), "a message is under way")
    cluster.cut_one_way([("n3", "n2")])
    request = "RequestVote(term 1, last 0/0)"
    assert shown(cluster, capsys)[4] == [
        f"n1 -> n2 {request}, arrives at {cluster.network.under_way()[0].arrives_ns / 1e9:.6f} s",
        f"n1 -> n3 {request}, held back",
        "partition: n3→n2",
    ]
    cluster.disks["n2"].behaviour = DiskBehaviour(failing=True)
    cluster.run_for(1)
    assert "n2: has stopped: cannot write to data directory n2: fsync failed" in shown(cluster, capsys)[2]
    _, logs, states, *_ = shown(cluster, capsys)
    assert logs[2].startswith("n2 stopped, term ") and states[2].startswith("n2 stopped ")


def test_a_leader_whose_state_machine_has_failed_is_drawn_as_stopped(capsys) -> None:
    class Broken(Counter):
        def apply(self, command: bytes) -> bytes:
            raise KeyError(command)

    with pytest.raises(StateMachineError), SimulatedCluster(state_machine=Broken) as cluster:
        try:
            cluster.put("x", "1", via=cluster.elect("n1"))
        finally:
            logs = shown(cluster, capsys)[1]
    assert logs[1].startswith("n1 stopped, term 1")


def test_without_checks_an_entry_still_counts_as_committed_when_only_a_snapshot_knows_it(capsys) -> None:
    with SimulatedCluster(checks=False) as cluster:
        cluster.put("x", "1", via=cluster.elect("n1"))
        cluster.reach("n2", last_index=2)
        cluster.crash("n2")
        cluster.crash("n3")
        cluster.take_snapshot("n1")
        assert shown(cluster, capsys)[1][2] == "n2 down, term 1 [1 no-op] [1 x=1]"


def test_of_a_long_log_it_draws_the_last_entries_that_fit(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.elect("n1")
    for number in range(8):
        cluster.put("colour", str(number))
    assert shown(cluster, capsys)[1][0] == "index 6 7 8 9"


def test_turn_by_turn_it_draws_commands_as_the_demo_does(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = ByHand()
    cluster.wait_for_timeout_of("n1")
    cluster.turn("n1/election-timer")
    cluster.turn("n1/peer-n2")
    cluster.node("n1").submit(put_command("x", "1"))
    logs, states, threads = shown(cluster, capsys)
    assert logs[1] == "n1 leader, term 1 (1 no-op) (1 x=1)"
    assert "n1: entries from 1 on are not saved yet" in states
    assert threads == ["At 0.150 s, these threads have work: n1/disk, n1/peer-n2, n1/peer-n3"]


def test_it_names_a_waiting_read_its_round_and_who_has_answered_that_round(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = ByHand()
    cluster.wait_for_timeout_of("n1")
    for thread in ("n1/election-timer", "n1/peer-n2", "n1/disk", "n1/peer-n2", "n1/apply"):
        cluster.turn(thread)

    def about_reads() -> list[str]:
        return [line for line in shown(cluster, capsys)[1] if "read" in line or "heartbeats" in line]

    assert about_reads() == []
    cluster.node("n1")._begin_read(get_command("x"))
    waits = "n1: a read needs a majority for round 1, and last_applied >= 1"
    assert about_reads() == ["n1: heartbeats: round 1, answered n2=0 n3=0", waits]
    cluster.turn("n1/peer-n2")
    assert about_reads() == ["n1: heartbeats: round 1, answered n2=1 n3=0", waits]
    cluster.turn("n1/apply")
    assert waits not in about_reads()


def test_of_many_waiting_reads_it_names_the_oldest(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.put("x", "1", via=cluster.elect("n1"))
    cluster.cut_one_way([("n2", "n1"), ("n3", "n1")])
    for _ in range(5):
        cluster.node("n1")._begin_read(get_command("x"))
    assert [line for line in shown(cluster, capsys)[2] if "state machine" not in line][-5:] == [
        "n1: heartbeats: round 5, answered n2=0 n3=0",
        *(f"n1: a read needs a majority for round {number}, and last_applied >= 2" for number in (1, 2, 3)),
        "n1: and 2 more",
    ]


def test_the_legend_names_the_entries_that_do_not_fit(
    cluster: SimulatedCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    """Otherwise n3, which has only the first entries, would look empty."""
    cluster.put("x", "1", via=cluster.elect("n1"))
    cluster.wait_until_applied_everywhere()
    cluster.crash("n3")
    for number in range(9):
        cluster.put("x", str(number))
    _, (indexes, _, _, n3, legend), *_ = shown(cluster, capsys)
    assert n3 == "n3 down, term 1" and legend.endswith(f"Not shown: entries 1 to {int(indexes.split()[1]) - 1}")


def test_so_does_the_legend_of_a_cluster_that_runs_turn_by_turn(capsys: pytest.CaptureFixture[str]) -> None:
    cluster = ByHand()
    for _ in range(11):
        cluster.state("n1").log.append_new(0, "command", put_command("x", "1"))
    cluster.show()
    first, hidden = re.findall(r"(?s)^index +(\d+).*Not shown: entries 1 to (\d+)\n", capsys.readouterr().out)[0]
    assert int(hidden) == int(first) - 1


# §6 to §8. test_s_shows_what_a_test_is_about.py has the screens of the turn-by-turn tests.


def test_servers_that_agree_share_a_line_for_members_snapshot_state_machine_and_sessions(capsys) -> None:
    with SimulatedCluster(["n1", "n2", "n3", "n4"], bootstrap=["n1", "n2", "n3"]) as cluster:
        cluster.elect("n1")
        with cluster.client() as client:
            client.put("x", "two\nlines")
        cluster.change_members("n1", "n2", "n4")
        cluster.reach("n1", "n2", "n4", last_applied=5)
        cluster.take_snapshot("n2")
        lines = shown(cluster, capsys)[2]
    assert {
        "n1 n4: members n1 n2 n4 (C_new)",
        "n2: members n1 n2 n4",
        "n2: snapshot up to entry 5 of term 1, with members n1 n2 n4",
        "n1 n2 n3 n4: state machine x=two\\nlines",
        "n1 n2 n3 n4: session 2 remembers the reply to #1",
    } <= set(lines), lines


def test_a_time_that_a_figure_has_moved_back_is_not_shown(monkeypatch) -> None:
    """S5 is a candidate, and no member for S1 and S2. `time_out` has made their last contact 1000 s old."""

    class Looker(Player):
        def watch(self, cluster: SimulatedCluster) -> None:
            self.cluster = cluster

    def look_and_lead(state: State) -> None:
        if state.id == "S5":
            with as_at_a_prompt():
                lines.extend(later(player.cluster))
        become_leader(state)

    lines, player, become_leader = [], Looker(), election.become_leader
    monkeypatch.setattr(election, "become_leader", look_and_lead)
    try:
        FIGURES["figure-10"].play(player)
    finally:
        player.stop()
    assert "S1 S2: members S1 S2 S3" in lines and not [line for line in lines if " ms" in line]


def test_a_new_leader_is_not_said_to_have_heard_from_a_server_that_is_down(capsys) -> None:
    """n4 is no member, and a candidate. n2 counts the silence of its peers from its election on."""
    cluster = ByHand()
    cluster.start_new("n4")
    election.begin_election(cluster.state("n4"))
    cluster.crash("n1")
    cluster.now = 1.0
    cluster.turn("n2/election-timer")
    cluster.turn("n2/peer-n3")
    cluster.now += 0.010
    (line,) = (line for line in shown(cluster, capsys)[1] if " ms" in line)
    assert line.startswith("n2: counts n1 as in contact 10 ms ago, n3 as in contact 10 ms ago (")


def test_a_state_machine_of_ones_own_is_not_called(capsys) -> None:
    calls = []

    class Mine(Counter):
        def __repr__(self) -> str:
            return calls.append("repr")

    with SimulatedCluster(state_machine=Mine) as cluster:
        cluster.elect("n1")
        with cluster.client() as client:
            client.execute(b"count")
        lines = shown(cluster, capsys)[2]
    assert "n1: session 2 remembers the reply to #1" in lines
    assert not calls and not [line for line in lines if "state machine" in line]


def test_a_subclass_of_the_store_may_keep_something_else_in_its_items() -> None:
    store = KeyValueStore()
    store.items = []
    assert later_state.contents(store) == []


def test_turn_by_turn_it_works_while_a_new_server_is_being_made(capsys, monkeypatch) -> None:
    cluster = ByHand()
    monkeypatch.setattr(by_hand, "KeyValueStore", lambda: cluster.show() or KeyValueStore())
    cluster.start_new("n4")
    assert "n3 follower" in capsys.readouterr().out


@pytest.mark.parametrize("name", ["figure-1", *(f"figure-{number}" for number in range(4, 10))])
def test_no_figure_of_section_5_has_a_line_about_a_later_section(name: str) -> None:
    class Looker(Player):
        def watch(self, cluster: SimulatedCluster) -> None:
            self.cluster = cluster

        def show(self, *scene: object) -> None:
            lines.append(later(self.cluster))

    lines, player = [], Looker()
    try:
        FIGURES[name].play(player)
    finally:
        player.stop()
    assert lines and not any(lines)


def test_without_a_cluster_it_shows_the_same_lines_for_what_the_variables_hold(capsys) -> None:
    def show(state, sessions) -> None:
        ServersOnTheStack([sys._getframe()]).show()

    state = State("n1", ["n1", "n2"])
    membership.append_configuration(state, Configuration(*(Configuration.of(ids).members for ids in ("ab", "bc"))))
    store = KeyValueStore()
    sessions = Sessions(store)
    sessions.apply(LogEntry(1, 1, REGISTER))
    show(state, {"sessions": sessions, "store": store})
    expected = ["n1: members a b (C_old) and b c (C_new)", "state machine is empty", "session 1 remembers no reply"]
    assert set(expected) <= set(capsys.readouterr().out.splitlines())
    show(None, sessions)
    assert capsys.readouterr().out.startswith("session 1 remembers no reply\n")


def test_configurations_sessions_and_stores_have_a_short_repr_however_large_they_are() -> None:
    old, new = (tuple(Member(each, "127.0.0.1:3300") for each in ids.split()) for ids in ("n1 n2", "n2 n3"))
    assert repr(Configuration(old, new)) == "<Configuration: n1 n2 (C_old) and n2 n3 (C_new)>"
    assert (repr(Configuration(old)), repr(Configuration())) == ("<Configuration: n1 n2>", "<Configuration: none>")
    store = KeyValueStore()
    sessions = Sessions(store)
    assert (repr(sessions), repr(store)) == ("<Sessions: none>", "<KeyValueStore: {}>")
    sessions.apply(LogEntry(1, 1, REGISTER))
    sessions.apply(LogEntry(2, 1, SESSION_COMMAND, session_command(1, 1, 1, put_command("x", "1"))))
    assert repr(sessions) == "<Sessions: session 1 remembers the reply to #1>"
    assert repr(store) == "<KeyValueStore: {'x': '1'}>"
    for number in range(3, 100):
        sessions.apply(LogEntry(number, 1, REGISTER))
        command = put_command(f"key {number}", "x" * 1000)
        sessions.apply(LogEntry(number, 1, SESSION_COMMAND, session_command(1, number, 1, command)))
    assert len(repr(sessions)) < 170 and repr(sessions).endswith("98 sessions in all>") and len(repr(store)) < 200


def test_a_woken_thread_that_finds_the_lock_taken_waits_for_the_lock_and_not_for_its_condition(
    cluster: SimulatedCluster,
) -> None:
    cluster.elect("n1")
    cluster.wait_until_applied_everywhere()
    node = cluster.node("n1")
    node.monitor.lock.watcher = None  # or the guard would object to this wait with the lock held
    with node.monitor.lock:
        node.applier.wake_up()
        cluster.run_for(1e-6)
        does = {activity.thread: activity.does for activity in activities(cluster.scheduler)}
    assert does["n1/apply"] == "waits for n1's lock, held by main"
