"""The faults and checks of `simulate`, with long timeouts and slow links (§5.6)."""

import random
from dataclasses import replace

import pytest

from raft_threads.learn.simulation import chaos, recovery, run, workload
from raft_threads.learn.simulation.disk import DiskBehaviour
from raft_threads.learn.simulation.policies import MILLISECOND
from raft_threads.timing import Timing

SCALE = 60


def slow_profile(name, dice):
    """Draw a profile as usual, and stretch its times. Many round trips then take more than half a second."""
    drawn = chaos.draw_profile(dice)
    times = [field for field in vars(drawn) if field.startswith(("between_", "longest_", "pause"))]
    longest = dice.choice([400, 700, 1000]) * MILLISECOND
    return replace(
        drawn,
        **{field: SCALE * getattr(drawn, field) for field in times},
        timing=Timing(10, 20, dice.choice([0.5, 3.3])),
        weather=replace(drawn.weather, shortest_delay_ns=100 * MILLISECOND, longest_delay_ns=longest),
        disk=DiskBehaviour(0, dice.choice([0, 300]) * MILLISECOND),
    )


def slow_run(seed):
    """Return the result of a seed."""
    times = {recovery: "RECOVERY QUIET PAUSE_AFTERWARDS", chaos: "AFTERMATH OPERATORS_PATIENCE", workload: "PATIENCE"}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(run, "profile_named", slow_profile)
        for module, names in times.items():
            for name in names.split():
                patch.setattr(module, name, SCALE * getattr(module, name))
        return run.run(run.Plan(seed, seconds=3 * SCALE))


@pytest.mark.timeout(600)
@pytest.mark.parametrize("runs", [5, pytest.param(100, marks=pytest.mark.soak)])
def test_all_checks_hold_on_slow_links(runs):
    first = random.SystemRandom().randrange(1_000_000)
    for seed in range(first, first + runs):
        print(f"slow_run({seed}) replays this run")
        result = slow_run(seed)
        assert result.failure is None, result.report.rpartition("replay: ")[0]
