"""Checks early that a command can write its output file."""

import argparse
from pathlib import Path


def refuse_unwritable(parser: argparse.ArgumentParser, option: str, path: Path) -> None:
    """Exit with 2 if the command can't write `path`, which the user gave with `option`.

    Check that now, and not after minutes of work. This creates no file.
    """
    is_new = not path.exists()
    try:
        open(path, "ab").close()
        if is_new:
            path.unlink()
    except OSError as error:
        parser.error(f"cannot write {path}: {error.strerror}; name another file with {option}")
