"""`run_demo.py figure-8` and its like: play a figure of the paper, and show it scene by scene (Fig. 1, 4 to 13)."""

import argparse
import inspect
import sys
from collections.abc import Sequence
from contextlib import closing

from raft_threads.cli.commands import LEARNING
from raft_threads.cli.hints import for_this_place, hint, page, prog
from raft_threads.cli.notebooks import typed_lines
from raft_threads.cli.paragraphs import MARGIN, indented, wrapped
from raft_threads.cli.programs import INTERRUPTED
from raft_threads.learn.demo.narration import Narration
from raft_threads.learn.demo.stage import LETTERS_PER_SECOND, Stage
from raft_threads.learn.demo.virtual_time import StillStage
from raft_threads.learn.figures import FIGURES
from raft_threads.learn.rules.story_player import Stop
from raft_threads.learn.simulation.cluster import SimulatedCluster

# With --live: the time to read what a server does, and to look at a picture (seconds).
FOR_A_LINE, FOR_A_PICTURE = 0.25, 2.0


def main(name: str, argv: list[str]) -> int:
    """Play the figure `name` with the arguments `argv`; return 0, or 130 if it was interrupted."""
    figure = FIGURES[name]
    parser = argparse.ArgumentParser(
        prog=prog(name),
        description=f"{figure.title}: {LEARNING[name].shows}. Played by our own servers, in virtual time.",
    )
    parser.add_argument("--step", action="store_true", help="wait for Enter after each scene")
    parser.add_argument("--live", action="store_true", help="also narrate what the servers do, slowly enough to read")
    arguments = parser.parse_args(argv)
    stage = (LiveStage if arguments.live else FigureStage)("human" if sys.stdout.isatty() else "fast")
    stage.keys = typed_lines() if arguments.step else None
    try:
        stage.present(name)
    except KeyboardInterrupt:
        print()
        return INTERRUPTED
    return 0


class FigureStage(StillStage):
    """Plays a figure in the terminal."""

    def present(self, name: str) -> None:
        """Play the figure `name`, between its title and what to read."""
        figure = FIGURES[name]
        self.line(f"== {name.replace('figure-', 'Figure ')}  [{figure.sections}]")
        for text in filter(None, (f"{figure.title}.", figure.apart)):
            self.line()
            self.paragraph(text)
        with closing(self):
            figure.play(self)
        self.line()
        self.paragraph("To stop in one of these functions:")
        self.line(MARGIN * 2 + hint(name, pdb=True))
        self.paragraph(
            "At its prompt, type one of the lines with b above, and then c. All servers and their clock stand "
            f"still while you look, and cluster.show() draws them ({page('debugging.md')})."
        )
        self.paragraph(f"Read: {for_this_place(figure.read)}")

    def show(self, title: str, picture: Sequence[str], look: str, stops: Sequence[Stop]) -> None:
        """Print a scene."""
        self.line("\n".join(["", f"-- {title}", "", *indented("\n".join(picture)), "", *wrapped(look), ""]))
        # In an exercise, a learner's function stands for one or several of ours, and may not be written yet.
        functions = {stop.command(): inspect.unwrap(stop.function) for stop in stops}
        names = {line: each.__name__ for line, each in functions.items() if getattr(each, "is_written", True)}
        if names:
            self.paragraph(f"Stop in {', '.join(names.values())}:")
        for line in names:  # never wrapped: they are to be copied
            self.line(MARGIN * 2 + line)
        self.wait_for_enter()

    def line(self, text: str = "", style: str = "") -> None:
        """Print one line. Raises OSError: a figure has no checks, so it need not go on without a reader."""
        print(self.styled(text, style), file=self._out, flush=True)


class LiveStage(FigureStage):
    """Also tells what the servers do on the way to each scene, as a scenario does."""

    pause = Stage.pause

    def watch(self, cluster: SimulatedCluster) -> None:
        """Print the events and the crashes of `cluster`."""
        self.line()
        if self.now():
            self.aside("The figure starts over, with new servers.")
        super().watch(cluster)
        self._follows_a_scene = False
        cluster.stream.observers.append(Narration(self, closely=True))
        cluster.stream.record = self.note_crash

    def show(self, title: str, picture: Sequence[str], look: str, stops: Sequence[Stop]) -> None:
        """Print a scene, and leave time to read it."""
        super().show(title, picture, look, stops)
        self._follows_a_scene = True
        if self.keys is None:
            self.pause(FOR_A_PICTURE + len(look) / LETTERS_PER_SECOND)

    def note(self, server: str, text: str) -> None:
        """Print what a server does, and leave time to read it."""
        if self._follows_a_scene:
            self._follows_a_scene = False
            self.line()
        super().note(server, text)
        self.pause(FOR_A_LINE)

    def clock(self) -> str:
        """Return the virtual time in milliseconds, as the pictures have it."""
        return f"{self.now() * 1000:5.0f} ms"
