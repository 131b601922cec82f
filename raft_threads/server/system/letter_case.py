"""File names on systems that ignore letter case, as Windows and macOS usually do. Names in code never ignore it."""

import os
from collections.abc import Iterable
from pathlib import Path


def exists_as_spelled(folder: Path, path: str) -> bool:
    """Return whether `path` is in `folder`. Unlike `Path.exists`, never take rule.py for Rule.py."""
    if not os.path.exists(os.path.join(folder, path)):
        return False
    for name in Path(path).parts:
        if name not in os.listdir(folder):
            return False
        folder /= name
    return True


def own_directory(parent: Path, server: str, servers: Iterable[str]) -> Path:
    """Return the directory of `server`. If the system would give N1 that of an earlier n1, N1 gets `N1+1`."""
    alike = [each for each in servers if each.lower() == server.lower()]
    if server in alike[1:] and parent.with_name(parent.name.swapcase()).exists():
        return parent / f"{server}+{alike.index(server)}"
    return parent / server
