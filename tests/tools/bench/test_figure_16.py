"""Fig. 16 (§9.3), reproduced: what a trial is, what its seed decides, what is shown of it, and wrong arguments."""

import importlib.util
import json
import math
from pathlib import Path

import pytest
from commands_in_process import Say

from raft_threads.learn.bench.figure_16.graphs import GRAPHS, percent_by, text_plot
from raft_threads.learn.bench.figure_16.lines import LINES, LOWER, UPPER
from raft_threads.learn.bench.figure_16.real import measure_real
from raft_threads.learn.bench.figure_16.results import Measured, Results, Sample, read_results, write_results
from raft_threads.learn.bench.figure_16.simulated import (
    FOLLOWERS,
    LEADER,
    SERVERS,
    Conditions,
    give_logs_of_different_lengths,
    measure,
    run_trial,
    send_to_all_at_once,
)
from raft_threads.learn.bench.figure_16.table import table
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import AppendEntries
from raft_threads.server.events.events import Event, EventKinds, MessageReceived
from raft_threads.state import Role

BY_NAME = {line.name: line for line in LINES}
WIDE = BY_NAME["150-300"]


def downtimes(name: str, trials: int) -> list[float]:
    """Return the times without a leader of some trials of a line, in seconds, the shortest first."""
    samples = [run_trial(BY_NAME[name], number, 0, Conditions()) for number in range(trials)]
    return sorted(math.inf if each.downtime is None else each.downtime for each in samples)


# A trial


def test_the_leader_crashes_when_all_have_just_been_sent_a_heartbeat_and_logs_differ() -> None:
    """§9.3: "the leader was crashed [...] after synchronizing", and "some servers were not eligible"."""
    heard: list[tuple[str, float]] = []

    class Ears:
        kinds: EventKinds | None = None

        def observe(self, event: Event) -> None:
            if isinstance(event, MessageReceived) and isinstance(event.message, AppendEntries):
                heard.append((event.server, event.when))

    cluster = SimulatedCluster(SERVERS, seed="heartbeat", timing=WIDE.timing(), observers=[Ears()], remember=False)
    give_logs_of_different_lengths(cluster)
    with cluster:
        send_to_all_at_once(cluster, Conditions())
        assert cluster.state(LEADER).role is Role.LEADER
        cluster.run_for(WIDE.heartbeat_interval)
        assert {server for server, _ in heard} == set(FOLLOWERS)
        arrived = [when for _, when in heard]
        assert max(arrived) - min(arrived) <= 0.002, "only the network tells them apart"
        assert [cluster.state(server).log.last_index for server in SERVERS] == [6, 4, 3, 2, 1]


def test_nobody_leads_before_the_shortest_election_timeout_is_over() -> None:
    """§9.3: the least is about half the shortest timeout, as the leader crashes within a heartbeat interval."""
    for line in (WIDE, BY_NAME["12-24"]):
        least = line.shortest / 1000 - line.heartbeat_interval
        assert all(least <= time for time in downtimes(line.name, 3))


def test_without_randomness_votes_are_split_again_and_again() -> None:
    """§9.3: with no randomness consistently longer than 10 seconds; a little of it is enough."""
    assert run_trial(BY_NAME["150-150"], 0, 0, Conditions(limit=3.0)).downtime is None
    assert downtimes("150-155", 3)[1] > 1.5 * downtimes("150-200", 3)[1]


def test_the_same_seed_gives_the_same_samples_in_any_number_of_processes() -> None:
    runs = [measure([WIDE], 2, seed, Conditions(), jobs) for seed, jobs in ((3, 1), (3, 2), (4, 1))]
    assert runs[0] == runs[1] != runs[2]


@pytest.mark.soak
def test_real_processes_elect_another_leader_after_kill_9() -> None:
    """§9.3 with real clocks, sockets and disks: one trial."""
    (measured,) = measure_real([WIDE], 1, 10.0).measured
    (sample,) = measured.samples
    assert sample.downtime is not None and sample.downtime > 0.02 and sample.elections >= 1


# What is shown


def results_of(*downtimes_ms: float) -> Results:
    """Return results of one line; infinite for a trial without a leader."""
    samples = [Sample(None if math.isinf(ms) else ms / 1000, 2) for ms in downtimes_ms]
    return Results("made up", 20.0, [Measured(WIDE, samples)])


def test_the_table_shows_what_was_measured_above_what_the_paper_says() -> None:
    """§9.3: medians, means and the worst, beside the figures that the text gives."""
    text = table(results_of(100, 200, 300, 400)).splitlines()
    ours, papers = text[3].split(), text[4].split()
    assert ours == ["150-300", "4", "100", "200", "250", "400", "400", "2.0", "-"]
    assert papers[0] == "paper" and papers[-1] == "603"
    assert "513 ms at worst" in table(Results("", 20.0, [Measured(BY_NAME["150-200"], [Sample(0.1, 1)])]))


def test_a_trial_without_a_leader_counts_as_longer_than_it_lasted() -> None:
    ours = table(results_of(100, math.inf)).splitlines()[3].split()
    assert ours[5:] == [">20000", ">20000", "2.0", "1"]


def test_the_graphs_are_those_of_the_paper() -> None:
    """Fig. 16's axes: cumulative percent over the time without a leader."""
    assert [percent_by([100.0, 200.0], at) for at in (99, 100, 150, 200)] == [0, 50, 50, 100]
    drawn = text_plot(GRAPHS[1], results_of(100, 200, 300, 400))
    assert "100% |" in drawn and "a 150-300 ms" in drawn and "ms without a leader" in drawn
    assert text_plot(GRAPHS[0], Results("", 20.0, [])) == ""
    assert [line.name for line in UPPER] == ["150-150", "150-151", "150-155", "150-175", "150-200", "150-300"]
    assert [line.name for line in LOWER] == ["12-24", "25-50", "50-100", "100-200", "150-300"]


# The command


def test_what_was_measured_can_be_kept_and_shown_again(say: Say) -> None:
    first = say("figure-16 --trials 2 --lines 12-24,150-300 --jobs 1 --json kept.json")
    assert first.code == 0 and "4 of 4 trials" in first.err
    assert say("figure-16 --from kept.json") == (0, first.out, "")
    write_results(read_results(Path("kept.json")), Path("again.json"))
    assert json.loads(Path("again.json").read_text("utf-8")) == json.loads(Path("kept.json").read_text("utf-8"))


def test_without_matplotlib_the_plot_says_how_to_get_it(say: Say, monkeypatch: pytest.MonkeyPatch) -> None:
    """And nothing is measured."""
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    code, out, err = say("figure-16 --trials 1 --plot .")
    assert (code, out, err.count("\n")) == (1, "", 1) and "pip install" in err


@pytest.mark.parametrize("content", ["", "{}", '{"format": "raft_threads figure 16, 2"}'])
def test_a_file_that_holds_no_results_is_refused_in_one_line(content: str, say: Say) -> None:
    Path("results.json").write_text(content, encoding="utf-8")
    code, _, err = say("figure-16 --from results.json")
    assert (code, err.count("\n")) == (1, 1)
