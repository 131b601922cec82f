"""Paths on the command line."""

import os
from pathlib import Path


def user_path(text: str) -> Path:
    """Return the path that a user means. Shells don't expand the `~` in `--trace=~/run`, and Windows' expand none."""
    return Path(os.path.expanduser(text))
