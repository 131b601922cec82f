"""The paper's figures, played in the simulator. It may import `learn` up to `rules`. Read `figure.py` first."""

from importlib import import_module

from raft_threads.learn.figures.figure import Figure

FIGURES: dict[str, Figure] = {
    f"figure-{number}": import_module(f"{__name__}.figure_{number}").FIGURE for number in (1, *range(4, 14))
}
