"""Windows and macOS take Rule.py for rule.py. Names of modules and of servers must not get mixed up there."""

import os
from pathlib import Path

import pytest
from processes import ROOT

from raft_threads.learn.clusters.local_cluster import LocalCluster
from raft_threads.learn.simulation.timings import PATIENT
from raft_threads.learn.site.packages import project_files
from raft_threads.server.network import users_secret


@pytest.fixture
def ignoring_case(monkeypatch):
    """On Linux too, let a name with capitals find the file that has none."""

    def in_any_case(ask):
        def ask_twice(path):
            folder, name = os.path.split(path)
            return ask(path) or ask(Path(folder, name.lower()))

        return ask_twice

    for owner, name in ((os.path, "exists"), (Path, "exists"), (Path, "is_file")):
        monkeypatch.setattr(owner, name, in_any_case(getattr(owner, name)))


def test_the_site_takes_no_imported_class_for_a_module(ignoring_case):
    listed = {path.relative_to(ROOT).as_posix() for path in ROOT.glob("raft_threads/**/*.py")}
    assert "raft_threads/learn/rules/rule.py" in project_files()
    assert set(project_files()) <= listed


def test_a_simulated_server_imports_only_what_python_would(ignoring_case, say, tmp_path):
    (tmp_path / "settings.py").write_text("raise SystemExit('this is not Settings')", encoding="utf-8")
    source = (ROOT / "raft_threads/first_server.py").read_text(encoding="utf-8")
    optional_import = "try:\n    import Settings\nexcept ImportError:\n    pass\n"
    (tmp_path / "mine.py").write_text(source + optional_import, encoding="utf-8")
    code, _, errors = say("simulate", "--server", tmp_path / "mine.py", "--seed", "0")
    assert (code, errors) == (0, "")


def test_two_servers_whose_names_differ_only_in_case_share_no_directory(ignoring_case):
    """As after `add N1` in the shell. Otherwise `wipe N1` would delete the files of n1."""
    with LocalCluster(["n1"], timing=PATIENT, first_port=0) as cluster:
        cluster.join("N1")
        assert cluster.directory_of("n1") == cluster.directory / "n1"
        assert len({name.lower() for name in os.listdir(cluster.directory)} - {users_secret.FILE.parent.name}) == 2
