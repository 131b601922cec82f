"""The paper's figures: each played in the simulator up to the situation that it shows, and drawn from there."""

from importlib import import_module

from raft_threads.learn.figures.figure import Figure

FIGURES: dict[str, Figure] = {
    f"figure-{number}": import_module(f"{__name__}.figure_{number}").FIGURE for number in (1, *range(4, 14))
}
