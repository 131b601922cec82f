"""Text for a terminal with 80 columns, as lines with a margin: paragraphs are wrapped, pictures are not."""

import textwrap
from collections.abc import Iterable

WIDTH = 80
MARGIN = "   "


def wrapped(text: str, first: str = MARGIN, indent: int = 0) -> list[str]:
    """Return a paragraph as lines. It begins after `first`, and continues below that place, plus `indent`."""
    below = " " * (len(first) + indent)
    return textwrap.wrap(
        text, WIDTH, initial_indent=first, subsequent_indent=below, break_on_hyphens=False, break_long_words=False
    )


def indented(text: str) -> list[str]:
    """Return the lines of `text` with the margin."""
    return [(MARGIN + line).rstrip() for line in text.splitlines()]


def continued(lines: Iterable[str]) -> list[str]:
    """Return `lines` with the margin. A long one continues in the next line, indented."""
    return [row for line in lines for row in wrapped(line, indent=len(line) - len(line.lstrip()) + 6) or [""]]
