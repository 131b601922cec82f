"""A pytest plugin that prints the transcript of each turn-by-turn test, and compares it with its file."""

import difflib
import sys
from itertools import takewhile
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
REWRITE = "--rewrite-transcripts"
# One changed rule can change all that follows. The first lines show where that begins.
MOST_LINES = 20


@pytest.hookimpl(hookwrapper=True)
def pytest_pyfunc_call(pyfuncitem):
    """Record while the test's own function runs. If one of its assertions fails, show the diff up to there."""
    cluster = recorded_cluster_of(pyfuncitem)
    if cluster is None:
        yield
        return
    cluster.begin_transcript(pyfuncitem.function)
    has_failed = (yield).excinfo is not None
    if not has_failed:
        cluster.transcript.end()
    text = cluster.transcript.text()
    if pyfuncitem.config.getoption("capture") in ("no", "tee-sys"):
        encoding = sys.stdout.encoding or "utf-8"  # on Windows, that of a pipe may lack §
        print("\n\n" + text.encode(encoding, "replace").decode(encoding))
    if has_failed and not is_exercise(pyfuncitem.config):
        if diff := difference(file_of(pyfuncitem), text, is_complete=False):
            pyfuncitem.add_report_section("call", "transcript", diff)


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item):
    """Compare or write the file. pytest calls this only if the test's own assertions have passed."""
    cluster = recorded_cluster_of(item)
    if cluster is None or is_exercise(item.config):
        return
    file, text = file_of(item), cluster.transcript.text()
    if item.config.getoption(REWRITE):
        file.write_bytes(text.encode())  # LF, also on Windows
    elif diff := difference(file, text, is_complete=True):
        pytest.fail(f"the transcript has changed\n{diff}\n\nIf you want that, run again with {REWRITE}", pytrace=False)


def recorded_cluster_of(item):
    cluster = getattr(item, "funcargs", {}).get("cluster")
    return cluster if hasattr(cluster, "begin_transcript") else None


def is_exercise(config):
    """Return whether the rules are a learner's. A right answer may send other messages than ours."""
    return config.getoption("--written", None) is not None or (ROOT / "exercise.json").exists()


def file_of(item):
    """Return the file of a test. Its name lacks `test_`, or pytest would take it for a doctest."""
    return item.path.parent / "transcripts" / f"{item.originalname.removeprefix('test_')}.txt"


def difference(file, text, is_complete):
    """Return the beginning of a diff from `file` to `text`. If the test has stopped early, ignore what it missed."""
    saved = file.read_text(encoding="utf-8").splitlines() if file.exists() else []
    lines = text.splitlines()
    if not is_complete:
        matches = difflib.SequenceMatcher(None, saved, lines).get_matching_blocks()
        reached = max((match.a + match.size for match in matches if match.size), default=0)
        saved[reached:] = takewhile(bool, saved[reached:])  # the rest of that paragraph
    diff = list(difflib.unified_diff(saved, lines, f"transcripts/{file.name}", "this run", n=2, lineterm=""))
    rest = [f"... and {len(diff) - MOST_LINES} more lines; -s prints the whole transcript"]
    return "\n".join(diff if len(diff) <= MOST_LINES + 1 else diff[:MOST_LINES] + rest)
