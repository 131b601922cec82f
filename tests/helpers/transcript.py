"""The page of a transcript: a test's docstring and comments, what each thread does, and pictures of the logs."""

import inspect
import sys
from traceback import walk_stack

from raft_threads.cli.paragraphs import wrapped

# After a `breakpoint()`, pdb's `s` passes through this module.
__tracebackhide__ = True

# The column in which the text begins, after the name of its thread.
MARGIN = len("n1/election-timer  ")
# `wrapped` does not break a line at this space.
GLUE = "\N{NO-BREAK SPACE}"
HOW_TO_READ = "(Left: a server's thread. It runs only when the test gives it a turn.)"
LEGEND = [
    "A box has an entry's term and command. ( ) is not committed yet. [ ] is, but a",
    "follower knows that only once its own commit_index gets there.",
]


class Transcript:
    """What happens during the function `test`. The cluster keeps `logs` current: a picture, and the lines below it."""

    def __init__(self, test, logs):
        self.logs = logs
        self.thread = None  # of the last line
        self._file = test.__code__.co_filename
        source, first = inspect.getsourcelines(test)
        self._source = dict(enumerate(source, first))
        self._comments = [number for number, line in self._source.items() if line.lstrip().startswith("#")]
        self._drawn = None
        self._lines = [test.__name__, "", *wrapped(inspect.getdoc(test) or "", first=""), HOW_TO_READ]
        self._draw()

    def begin_paragraph(self, heading=""):
        """Leave a blank line, and add the comments that the test has passed since the last paragraph."""
        frames = (each for each in walk_stack(sys._getframe()) if each[0].f_code.co_filename == self._file)
        for frame, line in reversed([(frame, line) for frame, line in frames if line in self._source]):
            passed = [each for each in self._comments if frame.f_code.co_firstlineno < each < line]
            # A comment that is indented further belongs to an inner function, which may run later.
            self._add_comments([each for each in passed if self._indent_of(each) <= self._indent_of(line)])
        self._lines += ["", heading] if heading else [""]
        self.thread = None

    def say(self, thread, text):
        """Add what `thread` does."""
        name = "" if thread == self.thread else thread
        self._lines += wrapped(text, first=name.ljust(MARGIN), indent=2)
        self.thread = thread

    def add_detail(self, text):
        """Add the fields of a message, or the reason, below the last line."""
        self._lines += wrapped(text, first=" " * (MARGIN + 2))

    def end(self):
        """Add the remaining comments, and the last picture."""
        self._add_comments(list(self._comments))
        self._draw()

    def text(self):
        return "".join(f"{line.replace(GLUE, ' ')}\n" for line in self._lines)

    def _add_comments(self, numbers):
        for number in numbers:
            self._comments.remove(number)
            if not self._source[number - 1].strip():  # a new part of the test begins
                self._draw()
            self._lines += ["", *(f"#{line[1:]}" for line in wrapped(self._source[number].strip("# \n"), first="  "))]

    def _draw(self):
        if self.logs == self._drawn:
            return
        picture, facts = self.logs
        has_entries = picture.partition("\n")[0] != "index"
        self._lines += ["", *picture.splitlines()[0 if has_entries else 1 :]]
        if has_entries and LEGEND[0] not in self._lines:
            self._lines += LEGEND
        self._lines += facts
        self._drawn = self.logs

    def _indent_of(self, number):
        return len(self._source[number]) - len(self._source[number].lstrip())
