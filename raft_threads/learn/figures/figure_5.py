"""Fig. 5: time is divided into terms, and each begins with an election (§5.1, §5.2)."""

from itertools import chain

from raft_threads import election
from raft_threads.learn.figures.figure import FIVE, Figure, new_cluster
from raft_threads.learn.figures.timeline import Span, Track, draw_timeline
from raft_threads.learn.rules.story_player import Player, Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.learn.simulation.network import Weather
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.learn.simulation.timings import PAPER
from raft_threads.server.events.events import BecameCandidate, BecameLeader, Event, Restarted, VoteGranted

# As slow as in §9.3, so that an election is wide enough to see.
BROADCAST_NS = 15 * MILLISECOND
ELECTION, NORMAL, DOWN = "#", "=", "."
COLUMNS = 62

# When servers have crashed (seconds). They cannot report it themselves.
Crashes = list[tuple[float, str]]


def play(player: Player) -> None:
    """Play two terms whose leaders crash, one without a leader, and one more, with the paper's timeouts."""
    crashes: Crashes = []
    cluster = player.start(new_cluster(FIVE, timing=PAPER, seed=1))
    cluster.network.weather = Weather(BROADCAST_NS, BROADCAST_NS)
    first, second = play_two_terms(cluster, crashes)
    player.show(
        f"{first} led term 1, crashed and restarted; {second} leads term 2",
        draw(cluster, crashes),
        "A term begins when a server's election timeout elapses: it becomes a candidate and increments its term. "
        "The others discover the new term when a message arrives, each at a different time. The winner leads for "
        "the rest of the term, unless it crashes.",
        [Stop(election.begin_election), Stop(election.adopt_newer_term, "term > state.current_term")],
    )
    candidates = play_split_vote(cluster, crashes, second)
    player.show(
        "Term 3 ends without a leader",
        draw(cluster, crashes),
        f"{second} has crashed. {' and '.join(candidates)} become candidates at the same time, and each gets two "
        "votes of five: a split vote, and no majority. (We made both time out at once, and chose which request "
        "reaches each voter first.)",
        [Stop(election.has_not_voted_for_another, "state.voted_for not in (None, candidate_id)")],
    )
    cluster.wait_for_leader()
    cluster.run_for(0.3)
    elected = cluster.stream.events(BecameLeader)[2]
    player.show(
        f"Term {elected.state.term}: random timeouts decide",
        draw(cluster, crashes),
        f"{elected.server} was the first to time out again. It collected its votes before another "
        "server became a candidate.",
        [Stop(election.become_leader)],
    )


def play_two_terms(cluster: SimulatedCluster, crashes: Crashes) -> tuple[str, str]:
    """Return the leader of term 1, which crashes, and the leader of term 2."""
    first = cluster.wait_for_leader()
    cluster.run_for(0.35)
    crashes.append((cluster.now, first))
    cluster.crash(first)
    second = cluster.wait_for_leader()
    cluster.run_for(0.15)
    cluster.restart(first)
    cluster.run_for(0.25)
    return first, second


def play_split_vote(cluster: SimulatedCluster, crashes: Crashes, leader: str) -> list[str]:
    """Crash `leader`, and have two servers start an election at once; each first reaches one of the other two."""
    crashes.append((cluster.now, leader))
    cluster.crash(leader)
    one, other, voter, another_voter = cluster.running
    cluster.network.hold(one, another_voter)
    cluster.network.hold(other, voter)
    mark = cluster.stream.mark()
    cluster.time_out(one)
    cluster.time_out(other)
    cluster.run_until(lambda: len(cluster.stream.events(VoteGranted, since=mark)) == 2, "both have a vote")
    cluster.network.release(one, another_voter)
    cluster.network.release(other, voter)
    cluster.run_until(
        lambda: all(len(cluster.state(each).votes) == 4 for each in (one, other)), "both have heard from all"
    )
    return [one, other]


def draw(cluster: SimulatedCluster, crashes: Crashes) -> list[str]:
    """Return the figure: the terms along the time; below, the term that each server was in."""
    begins: dict[int, float] = {}
    for event in cluster.stream.events(BecameCandidate):
        begins.setdefault(event.state.term, event.when)
    elected = {event.state.term: event.when for event in cluster.stream.events(BecameLeader)}
    terms = [
        (f"term {term}" if term in elected else f"t{term}", begin, elected.get(term, end), end)
        for (term, begin), end in zip(begins.items(), [*list(begins.values())[1:], cluster.now])
    ]
    blocks = [(Span(begin, won, ELECTION), Span(won, end, NORMAL)) for _, begin, won, end in terms]
    tracks = [
        Track("", [Span(begin, end, " ", label) for label, begin, _, end in terms]),
        Track("terms", list(chain.from_iterable(blocks))),
        Track(""),
        *(Track(server, spans_of(cluster, crashes, server)) for server in FIVE),
    ]
    legend = [
        f"{ELECTION} election   {NORMAL} normal operation",
        f"1, 2, ... the term that a server is in   {DOWN} it is down",
    ]
    return [*legend, "", *draw_timeline(tracks, cluster.now, COLUMNS)]


def spans_of(cluster: SimulatedCluster, crashes: Crashes, server: str) -> list[Span]:
    """Return when `server` was in which term, and when it was down."""
    spans = [Span(when, cluster.now, DOWN) for when, crashed in crashes if crashed == server]
    term = 0
    for event in cluster.stream.events(Event, server):
        if event.state.term != term or isinstance(event, Restarted):
            term = event.state.term
            spans.append(Span(event.when, cluster.now, str(term)))
    return sorted(spans, key=lambda span: span.begin)


FIGURE = Figure(
    "Time is divided into terms, and each term begins with an election",
    "§5.1, §5.2",
    play,
    "§5.1, §5.2; raft_threads/election.py, `adopt_newer_term` and `begin_election`.",
)
