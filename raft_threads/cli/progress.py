"""Shows the progress of a long run on standard error."""

import sys
import time

# Seconds between two updates: on a terminal, where one line is overwritten, and elsewhere, where each is a new line.
ON_A_TERMINAL, ELSEWHERE = 0.5, 15.0
WIDTH = 79


class Progress:
    """Counts the steps of a run, and estimates the time left."""

    def __init__(self, total: int, steps: str) -> None:
        """Prepare for `total` steps. `steps` is their name, e.g. "seeds"."""
        self._total = total
        self._steps = steps
        self._done = 0
        self._began = self._updated = time.monotonic()

    def advance(self, steps: int, note: str) -> None:
        """Count `steps` more. Print the progress and `note`, unless the last update was just before."""
        self._done += steps
        now = time.monotonic()
        on_a_terminal = sys.stderr.isatty()
        if now - self._updated >= (ON_A_TERMINAL if on_a_terminal else ELSEWHERE) or self._done == self._total:
            self._updated = now
            left = (now - self._began) / self._done * (self._total - self._done)
            line = f"{self._done} of {self._total} {self._steps}, {left:.0f} s left; {note}"
            print(f"\r{line[:WIDTH]:{WIDTH}}" if on_a_terminal else line + "\n", end="", file=sys.stderr, flush=True)

    def end_line(self) -> None:
        """End the line, so that other output can follow."""
        if sys.stderr.isatty():
            print(file=sys.stderr, flush=True)
