"""A pytest plugin that saves the tests some time. No test depends on it."""

import gc
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

# The packages of Python's library that tests need, and that pytest may not have loaded yet.
LOADED_LATER = "asyncio concurrent/futures ctypes email html http multiprocessing unittest urllib xml/etree".split()


def pytest_configure(config: pytest.Config) -> None:
    if sys.dont_write_bytecode:
        keep_bytecode(config)


def keep_bytecode(config: pytest.Config) -> None:
    """Keep bytecode in a temporary directory: tests start many interpreters, which would all compile the same."""
    directory = tempfile.mkdtemp(prefix="raft-bytecode-")
    config.add_cleanup(lambda: shutil.rmtree(directory, ignore_errors=True))
    link_installed_bytecode(directory)
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    patch.setattr(sys, "dont_write_bytecode", False)
    patch.setattr(sys, "pycache_prefix", directory)
    patch.setenv("PYTHONPYCACHEPREFIX", directory)
    patch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)


def link_installed_bytecode(directory: str) -> None:
    """Python looks for all bytecode in `directory`, so it would compile its own library and pytest again."""
    files = (getattr(module, "__file__", None) for module in list(sys.modules.values()))
    library = Path(os.__file__).parent
    for folder in {Path(file).parent for file in files if file} | {library / name for name in LOADED_LATER}:
        mirror = Path(directory, *folder.parts[1:])
        with suppress(OSError):  # there is no bytecode, or this system allows no links
            mirror.mkdir(parents=True, exist_ok=True)
            for compiled in (folder / "__pycache__").iterdir():
                (mirror / compiled.name).symlink_to(compiled)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection(session: pytest.Session) -> Iterator[None]:
    """Hide the tests and their modules from the garbage collector."""
    gc.disable()
    yield
    gc.freeze()
    gc.set_threshold(20_000)  # most objects of a test are gone by then
    gc.enable()
