"""A failed test ends with its servers, its rule and the commands to try. The run names the rule to look at first."""

import os
import subprocess
import sys

from lessons import suspects
from processes import ROOT

from raft_threads.learn.rules import RULES

BROKEN = """
from raft_threads.learn.rules import RULES

left_out = RULES["F2.Leaders.4"].left_out()
left_out.__enter__()
"""


def test_a_failed_test_teaches_its_rule(tmp_path):
    """Here the rule of §5.4.2 is left out."""
    (tmp_path / "broken.py").write_text(BROKEN)
    done = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "broken", "-p", "no:cacheprovider"]
        + ["tests/paper/test_section_5_4_2_committing_from_previous_terms.py"],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": f"{ROOT}:{tmp_path}"},
        capture_output=True,
        text=True,
    )

    assert "\nn1 leader, term 4  [1] [2]  commit_index 2\n" in done.stdout
    assert "run_demo.py step F2.Leaders.4\n" in done.stdout
    assert "run_demo.py break F2.Leaders.4\n" in done.stdout
    *_, first, _ = done.stdout.splitlines()
    assert first == f"   F2.Leaders.4: {RULES['F2.Leaders.4'].says}"


class Report:
    def __init__(self, nodeid, failed, *rules):
        self.nodeid, self.failed, self.user_properties = nodeid, failed, [("rules", rules)]


def test_a_rule_whose_tests_all_fail_is_named_before_one_that_is_needed_elsewhere():
    reports = [
        Report("tests/paper/test_section_5_2.py::test_a", True, "F2.Candidates.2"),
        Report("tests/paper/test_section_5_2.py::test_b", True, "F2.Leaders.3"),
        Report("tests/paper/test_section_5_2.py::test_c", False, "F2.Leaders.3"),
        Report("tests/cluster/test_figure_8.py::test_d", True, "F2.Leaders.4"),
    ]

    assert suspects(reports) == ["F2.Candidates.2"]
    assert suspects(reports[2:]) == ["F2.Leaders.4"]
    assert suspects(reports[2:3]) == []
