"""Pictures for the chapters. Each function plays a scene on simulated servers, and returns what it looks like."""

from raft_threads import Timing
from raft_threads.learn.diagrams.run import Run
from raft_threads.learn.diagrams.text import draw_text
from raft_threads.learn.simulation.cluster import SimulatedCluster
from raft_threads.messages import RequestVoteReply
from raft_threads.server.events.trace import Header, Trace
from raft_threads.server.network.client_messages import Command, CommandResult
from raft_threads.server.system.streams import aligned
from raft_threads.state_machine import put_command

# The links on which messages are held back, so that a write gets no further than this.
MOMENTS_OF_A_WRITE = {
    "1. before it gets the command": [("main", "n1")],
    "2. after it appends the entry": [("n1", "n2"), ("n1", "n3")],
    "3. after n2 stores the entry": [("n2", "n1"), ("n1", "n3")],
    "4. after it commits the entry": [("n1", "main"), ("n1", "n3")],
    "5. after it replies": [("n1", "n3")],
}


def crashes_during_a_write():
    rows = [("n1 crashes", "entry on", "the client hears", "next leader", "x is then")]
    for moment, links in MOMENTS_OF_A_WRITE.items():
        with SimulatedCluster() as cluster:
            cluster.elect("n1")
            cluster.put("x", "old")
            cluster.wait_until_applied_everywhere()
            for link in links:
                cluster.network.hold(*link)
            call = cluster.send(Command(put_command("x", "new"), 1.0), "n1")
            heard = "ok" if isinstance(call.wait(20_000_000), CommandResult) else "nothing"
            stored = [server for server in cluster.servers if cluster.state(server).log.last_index == 3]
            cluster.crash("n1")
            leader = next(server for server in ("n3", "n2") if cluster.start_election(server, tries=2))
            rows.append((moment, " ".join(stored) or "-", heard, leader, cluster.read("x")))
    return "\n".join(aligned(rows))


def late_vote():
    records = []
    with SimulatedCluster() as cluster:
        cluster.stream.record = records.append
        cluster.cut_one_way([("n1", "n3"), ("n3", "n1")])
        cluster.network.hold("n2", "n1", lambda message: isinstance(message, RequestVoteReply))
        cluster.time_out("n1")
        cluster.run_for(0.01)
        cluster.network.cut_one_way("n1", "n2")
        cluster.time_out("n1")
        for _ in range(2):  # in term 1, n2 has voted already
            cluster.run_for(0.01)
            cluster.time_out("n3")
        cluster.run_for(0.01)
        cluster.network.release("n2", "n1")
        cluster.run_for(0.01)
        assert cluster.state("n1").votes == {"n1": True}
    heading, *lines = draw_text(Run(Trace(Header(tuple(cluster.servers)), records)))
    shown = ("n1 candidate", "n3 candidate, term 2", "votes for", "n3 leads", "n1 <-n2 RequestVoteReply")
    return "\n".join([heading, *(line for line in lines if any(words in line for words in shown))])


def stale_read():
    with SimulatedCluster() as cluster:
        cluster.elect("n1")
        cluster.put("x", "old")
        cluster.isolate("n1")
        cluster.elect("n2")
        cluster.put("x", "new", via="n2")
        cluster.run_for(0.1)
        heading, *logs = cluster.picture().splitlines()
        values = [cluster.running[server].store.items["x"] for server in cluster.servers]
    width = max(map(len, logs))
    return "\n".join([heading, *(f"{log:{width}}  state machine: x={value}" for log, value in zip(logs, values))])


def who_reaches_whom():
    with SimulatedCluster(["n1", "n2", "n3", "n4", "n5"], timing=Timing()) as cluster:
        cluster.elect("n1")
        cluster.wait_until_applied_everywhere()
        cluster.crash("n5")
        cluster.partition(["n1"], ["n3", "n4"])
        cluster.run_for(1.0)
        rows = [("", *(f"reaches {server}" if server == "n1" else server for server in cluster.running))]
        for status in cluster.statuses():
            links = [(status.id, server) for server in cluster.running]
            marks = [
                "" if len(set(link)) == 1 else "no" if link in cluster.network.cut_links() else "yes" for link in links
            ]
            rows.append((f"{status.id} {status.role}, term {status.term}", *marks))
    return "\n".join([*aligned(rows), "n5 down"])


def logs_of_figure_7():
    """Without the votes beside them, which would give the answer away."""
    from refresh_pages import picture

    heading, *rows = picture("figure-7 scene 4").splitlines()
    return "\n".join([heading, *(row[: len(heading) + 1] for row in rows)])
