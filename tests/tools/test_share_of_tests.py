"""The share of the long tests that `.ci/run` runs is bounded, and its seed repeats it: helpers/share_of_tests.py."""

import re
import subprocess
import sys

import pytest
from pages import ROOT

pytestmark = pytest.mark.repeats
TESTS = """
import pytest
@pytest.mark.parametrize("case", range(100))
def test_many(case): pass
@pytest.mark.timeout(600)
def test_long(): pass
"""


def run_share(folder, *options):
    (folder / "test_some.py").write_text(TESTS, encoding="utf-8")
    plugin = ["-p", "tests.helpers.share_of_tests", "-o", "timeout=60"]
    command = [sys.executable, "-m", "pytest", "-v", *plugin, str(folder), *options]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout


def test_a_share_has_a_few_cases_of_each_bounded_test_and_its_seed_repeats_it(tmp_path):
    first = run_share(tmp_path)
    again = run_share(tmp_path, re.search(r"--share=\d+", first)[0])
    passed = re.findall(r"::(\S+) PASSED", first)
    assert len(passed) == 3 and "test_long" not in passed and passed == re.findall(r"::(\S+) PASSED", again)


def test_no_test_begins_if_its_time_limit_reaches_beyond_the_end(tmp_path):
    assert "3 skipped" in run_share(tmp_path, "--minutes=0.9")
