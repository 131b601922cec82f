"""A block of a scenario under random faults (§5.5), in which any of its methods may fail on sound servers."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from raft_threads.learn.clusters.retries import ATTEMPTS, Attempt
from raft_threads.learn.clusters.servers import NotRunning
from raft_threads.learn.clusters.waits import NEVER_ELAPSES
from raft_threads.learn.simulation.chaos import AFTERMATH, PROFILES, Chaos, Target, profile_named
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.network import CLEAR, Weather
from raft_threads.learn.simulation.policies import CALM, Tendencies
from raft_threads.server.network.client_messages import NoResult, QueryFailed
from raft_threads.server.system.runtime import has_left_the_debugger


class RandomFaults:
    """Runs such blocks, and lets the scenario's methods outlast their faults."""

    def __init__(self, cluster: Target) -> None:
        self._cluster = cluster
        self._blocks: list[Chaos] = []
        self._before_all_blocks: tuple[Tendencies, Weather, dict[str, DiskBehaviour]] = CALM, CLEAR, {}
        # For each method that is running, when it will have used half of the cluster's patience.
        self._halfway: list[float] = []

    @property
    def are_on(self) -> bool:
        """Whether the scenario is in a block."""
        return bool(self._blocks)

    @property
    def to_be_restarted(self) -> list[str]:
        """The servers that the faults have crashed, and will restart."""
        return [server for chaos in self._blocks for server in chaos.crashed]

    def keep_trying[T](self, call: Callable[[Attempt], T], seconds: float) -> T:
        """Return the result of `call`. While the faults may be why it has none, repeat it for up to `seconds`.

        After half of the cluster's patience, the faults pause. Raft makes progress only if messages are quick and
        failures are rare (§5.6). A drawn profile may allow none, and sound servers would be blamed for that.
        """
        self._halfway.append(halfway := self._cluster.now + self._cluster.patience / 2)
        try:
            return self._repeat(call, seconds)
        finally:
            self._halfway.remove(halfway)

    def _a_method_is_late(self) -> bool:
        return any(self._cluster.now >= halfway for halfway in self._halfway)

    def _repeat[T](self, call: Callable[[Attempt], T], seconds: float) -> T:
        cluster, deadline, is_repeated = self._cluster, self._cluster.now + seconds, False
        while True:
            were_on = self.are_on  # another thread may end the block during the call
            try:
                return call(Attempt(is_repeated, seconds / ATTEMPTS if were_on else None))
            except QueryFailed:
                raise
            except NotRunning as error:
                if error.server not in self.to_be_restarted or cluster.now >= deadline:
                    raise
                self.wait_for_restart(error.server)
            except NoResult, TimeoutError:
                if not (were_on or self.are_on) or cluster.now >= deadline or cluster.why_nothing_runs:
                    raise
                cluster.run_for(cluster.timing.heartbeat_interval)  # in virtual time, nothing would change otherwise
            is_repeated = True

    def wait_for_restart(self, server: str) -> None:
        """If the faults have crashed `server`, wait until they restart it."""
        if server in self.to_be_restarted and server not in self._cluster.running:
            self._cluster.run_until(lambda: server in self._cluster.running, f"{server} restarts")

    @contextmanager
    def block(self, name: str) -> Iterator[None]:
        """Run a block under the faults of a profile, and then repair everything: see `SimulatedCluster.faults`."""
        cluster = self._cluster
        if name not in PROFILES:
            raise ValueError(f"a block can have the faults of {', '.join(PROFILES)}, but not of {name!r}")
        if cluster.timing.election_timeout_min >= NEVER_ELAPSES:
            advice = "pass timing=raft_threads.Timing() to SimulatedCluster"
            raise ValueError(f"no server of this cluster times out, so none would replace a crashed leader; {advice}")
        dice = cluster.dice(f"faults from {cluster.scheduler.now_ns}")
        profile = replace(profile_named(name, dice), between_changes=0.0, between_deaths=0.0)
        # Copies, so that a pause can tell this block's settings from those of another block with the same profile.
        profile = replace(profile, tendencies=replace(profile.tendencies), weather=replace(profile.weather))
        around, weather = list(self._blocks), cluster.network.weather
        if not around:
            behaviours = {server: disk.behaviour for server, disk in cluster.disks.items()}
            self._before_all_blocks = cluster.scheduler.policy.tendencies, weather, behaviours
        chaos = Chaos(cluster, profile, dice)

        def repair() -> None:
            chaos.stop()
            while chaos.faults_in_progress:  # such as a transfer, which would surprise the code after the block
                cluster.run_for(AFTERMATH)
            self._blocks.remove(chaos)
            tendencies, cluster.network.weather, behaviours = self._before_all_blocks
            cluster.scheduler.policy.become(tendencies)
            for server, disk in cluster.disks.items():
                disk.behaviour = behaviours.get(server, DiskBehaviour())
            if self._blocks:  # blocks may be nested, or overlap in two threads
                self._blocks[-1].set_up()
            if self._blocks == around:  # the scenario may have set this weather in the outer block
                cluster.network.weather = weather

        self._blocks.append(chaos)
        chaos.start()
        chaos.pause_while(self._a_method_is_late)
        try:
            yield
        except Exception as error:
            if cluster.scheduler.failed_task is None and not has_left_the_debugger(error):  # else the run has ended
                repair()
            raise
        repair()
