"""Finds a line for a thread that is interrupted in an endless loop.

In some versions of Python, such as 3.11, the jump at the end of a `for` that ends in an `if` has no line number
(python/cpython#107901). A thread is often interrupted just there. We then take the first line of its function.
"""

from types import FrameType, TracebackType


def line_of(frame: FrameType) -> int:
    """Return the number of the line that `frame` is at."""
    return frame.f_lineno or frame.f_code.co_firstlineno


def fill_in_lines(error: BaseException | None) -> None:
    """Give a line to each entry in the tracebacks of `error`, and of the errors that have led to it."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        _fill_in(error.__traceback__)
        error = error.__cause__ or error.__context__


def _fill_in(traceback: TracebackType | None) -> None:
    """Replace the entries without a line. The first entry stays: it is that of the code that has caught the error."""
    while traceback is not None and (entry := traceback.tb_next) is not None:
        if entry.tb_lineno in (None, -1):  # which of the two depends on the version
            first_line = entry.tb_frame.f_code.co_firstlineno
            traceback.tb_next = TracebackType(entry.tb_next, entry.tb_frame, entry.tb_lasti, first_line)
        traceback = traceback.tb_next
