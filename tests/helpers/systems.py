"""What differs on Windows and macOS, as far as the tests see it: words that they expect, and marks that skip them.

The package has its own `platforms.py`. The expected words don't come from there, or a mistake in it would fail no test.
"""

import ctypes
import os
import shlex
import subprocess
import sys

import pytest

IS_WINDOWS = sys.platform == "win32"
IS_MACOS = sys.platform == "darwin"
# Wine runs Windows programs on Linux. It lacks a few things that Windows has.
IS_WINE = IS_WINDOWS and hasattr(ctypes.windll.ntdll, "wine_get_version")

# What a user types to start Python, and to compare two files.
PYTHON = "py" if IS_WINDOWS else "python3"
DIFF = "fc.exe" if IS_WINDOWS else "diff"
# A pattern for the end of this path in a suggested command. It is in quotes if the project's path has a space.
RUN_DEMO = r"""run_demo\.py['"]?"""
# What the system says if a program opens a directory as a file.
IS_A_DIRECTORY = "Permission denied" if IS_WINDOWS else "Is a directory"
# Windows has its own words for these errors, in the user's language. The numbers are its codes for them.
ADDRESS_IN_USE = "WinError 10048" if IS_WINDOWS else "in use"
CONNECTION_REFUSED = ctypes.FormatError(10061).rstrip(".") if IS_WINDOWS else "Connection refused"
FILE_EXISTS = ctypes.FormatError(183).rstrip(".") if IS_WINDOWS else "File exists"


def quoted(word: object) -> str:
    """Return a word as a user types it into this system's shell."""
    return subprocess.list2cmdline([str(word)]) if IS_WINDOWS else shlex.quote(str(word))


def words_of(line: str) -> list[str]:
    """Return the words of a line for this system's shell. On Windows, a backslash escapes nothing."""
    return shlex.split(line.replace("\\", "\\\\") if IS_WINDOWS else line)


def with_slashes(text: str) -> str:
    """Return a text with its paths as Linux writes them."""
    return text.replace(os.sep, "/")


def windows_lacks(what: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test on Windows."""
    return pytest.mark.skipif(IS_WINDOWS, reason=f"Windows lacks {what}")


def wine_lacks(what: str) -> pytest.MarkDecorator:
    """Return a mark that skips a test under Wine, but not on Windows itself."""
    return pytest.mark.skipif(IS_WINE, reason=f"Wine lacks {what}")


needs_fork = windows_lacks("fork")
needs_signals = windows_lacks("POSIX signals")
needs_a_posix_shell = windows_lacks("a POSIX shell")
needs_pipes_with_paths = windows_lacks("pipes in the file system")
needs_to_replace_open_files = windows_lacks("a way to delete or replace an open file")
# Without it, `check-raft` can't stop its servers, and waits for them forever.
needs_taskkill = wine_lacks("taskkill /T")
