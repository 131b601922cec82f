"""Server processes under load, killed with SIGKILL: nothing acknowledged is lost or executed twice (§5.5, §8).

The long run: `.venv/bin/python -m pytest -m soak tests/parts/test_processes_survive_kill_9.py`.
"""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from processes import wait_until

from raft_threads.learn.clusters.process_cluster import PATIENCE, ProcessCluster
from raft_threads.server.client.client import Client
from raft_threads.server.network.rpc_server import CannotListen

SERVERS = ("n1", "n2", "n3")
# A busy machine may take ten times as long as an idle one.
pytestmark = pytest.mark.timeout(180)


class Counting:
    """Increments a counter until it is told to stop. A context manager.

    Four threads do that: with one, a leader would hardly ever be killed in the middle of a command.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._answers: list[int] = []
        self._grown = threading.Condition()  # there are more answers
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(4)
        self._threads = [self._pool.submit(self._count) for _ in range(4)]

    def __enter__(self) -> Counting:
        return self

    def __exit__(self, *exception: object) -> None:
        self._stop.set()
        self._pool.shutdown()

    def _count(self) -> None:
        while not self._stop.is_set():
            answer = self._client.increment("counter")
            with self._grown:
                self._answers.append(answer)
                self._grown.notify_all()

    def wait_for_more(self, count: int) -> None:
        """Return once `count` more increments were acknowledged."""
        with self._grown:
            wanted = len(self._answers) + count
            grown = self._grown.wait_for(lambda: len(self._answers) >= wanted, 2 * PATIENCE)
        assert grown, "counting does not go on"

    def stop_and_check(self) -> None:
        """Stop counting. Each number up to the counter's value must have been an answer, once."""
        self._stop.set()
        for thread in self._threads:
            thread.result()
        assert sorted(self._answers) == list(range(1, len(self._answers) + 1))
        assert self._client.get("counter") == str(len(self._answers))


@pytest.mark.parametrize(
    "kills, increments",
    [(1, 20), pytest.param(50, 200, marks=[pytest.mark.soak, pytest.mark.timeout(1200)])],
)
def test_each_increment_counts_once_through_kill_9_of_leaders_and_of_all(kills: int, increments: int) -> None:
    """§5.5, §8, while the logs are compacted again and again (§7)."""
    with ProcessCluster(SERVERS, "--snapshot-threshold", "2K") as cluster, cluster.client() as client:
        with Counting(client) as counting:
            for _ in range(kills):
                counting.wait_for_more(increments)
                victim = cluster.leader().id
                cluster.kill(victim)
                counting.wait_for_more(increments)
                cluster.restart(victim)
            counting.wait_for_more(increments)
            for server in SERVERS:
                cluster.kill(server)
            for server in SERVERS:
                cluster.restart(server)
            counting.wait_for_more(increments)
            counting.stop_and_check()
            for server in SERVERS:
                cluster.kill(server)
                assert sum(path.stat().st_size for path in (cluster.directory / server).iterdir()) < 15_000


@pytest.mark.repeats
def test_a_torn_record_is_cut_off_and_a_damaged_one_keeps_the_server_from_starting() -> None:
    """docs/storage-format.md. The others have what was cut off (§5.3)."""
    with ProcessCluster(SERVERS) as cluster, cluster.client() as client:
        client.put("x", "the last record")
        logs = [cluster.directory / server / "log" for server in SERVERS]
        wait_until(lambda: all(b"the last record" in log.read_bytes() for log in logs), "not all get the entry")
        for server in SERVERS:  # a leader that stays up would report that n1 has lost an entry that it acknowledged
            cluster.kill(server)
        log = logs[0]
        log.write_bytes(log.read_bytes()[:-7])
        for server in ("n1", "n2"):  # without n3, n1 is needed
            cluster.restart(server)
        assert cluster.running["n1"].wait_for_line(r"WARNING.*log line \d+: cut off an incomplete entry")
        assert client.get("x") == "the last record"

        cluster.restart("n3")
        cluster.kill("n1")
        lines = log.read_bytes().splitlines(keepends=True)
        damaged = b"".join([lines[0], lines[1][:12] + b"#" + lines[1][13:], *lines[2:]])
        log.write_bytes(damaged)
        with pytest.raises(CannotListen, match="log line 2 is damaged"):
            cluster.restart("n1")
        assert cluster.running["n1"].process.wait() == 1 and log.read_bytes() == damaged
        assert client.get("x") == "the last record"
